//! The sequence of a run.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::cluster::Member;
use banyan_core::state::TombstoneBounds;
use banyan_runtime::clock::SystemClock;
use banyan_runtime::net::Tcp;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::cluster::{Cluster, SETTLE_TIMEOUT};
use super::committed::Harvest;
use super::error::RealError;
use super::failover::{self, Probes};
use super::faults::{self, Kind};
use super::judge::{self, Observations, Verdict};
use super::machine::Machine;
use super::patience::Patience;
use super::report::Report;
use super::scene::{Phase, Scene};
use super::stage::Stage;
use super::{Options, gaps, observer};
use crate::client::http::{HttpClient, Listing};
use crate::client::{Keys, Login};
use crate::history::{
    Answer, Call, CommittedLog, Consistency, FinalState, Finished, History, LogIdSeen, Recorder, RunSettings, Time,
};
use crate::model::Replay;
use crate::workload::{self, Behaviour, Context, Ending, NodeAddresses, Stop, Workload, WorkloadPlan};

/// Time without faults at the beginning, so that later delays are not caused by the start.
const WARM_UP: Duration = Duration::from_secs(3);
/// Duration of each phase with faults.
const CHAOS: Duration = Duration::from_secs(35);
/// Time without faults after all nodes are ready again, so that clients also make progress.
const CALM: Duration = Duration::from_secs(2);
/// Time limit for undoing faults.
const UNDO_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of client requests. Longer than the nodes' own timeouts.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(7);
/// Time for subscribers to receive the last messages at the end.
const DRAIN: Duration = Duration::from_secs(6);
/// Divisor of the clients' simulated pauses.
const HURRY: u32 = 3;
/// Mean time between the transfers of one teller.
const TELLER_PAUSE: Duration = Duration::from_millis(30);
/// Minimum rate of acknowledged writes before the first fault. With fewer writes, a run is not meaningful.
const WRITES_PER_SECOND_MIN: f64 = 5.0;
/// Longest election timeout of the nodes, with a margin for machines that run builds at the same time.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Runs everything from the first start to the last check.
pub(super) async fn play(
    options: &Options,
    stage: &Stage,
    machine: &Machine,
    kinds: &[Kind],
    binary: &Path,
) -> Result<Report, RealError> {
    let cluster = Arc::new(Cluster::new(
        stage,
        machine,
        usize::from(options.nodes),
        binary,
        options.volume_mib,
    )?);
    cluster.start_all().await?;
    cluster.wait_until_ready().await.map_err(RealError::Start)?;

    let scene = Arc::new(Scene::new(cluster));
    let observations = Observations::default();
    let harvest = Arc::new(Mutex::new(Harvest::new(stage.dir())));
    let mut watchers = JoinSet::new();
    watchers.spawn(observer::watch_nodes(Arc::clone(&scene), observations.clone()));
    watchers.spawn(observer::watch_processes(Arc::clone(&scene)));
    watchers.spawn(observer::watch_time(Arc::clone(&scene)));
    watchers.spawn(observer::watch_logs(Arc::clone(&scene), Arc::clone(&harvest)));

    let context = context(&scene);
    let mut kills = Vec::new();
    let healed_at;
    match options.measure_failover {
        Some(count) => {
            let probes = Probes::start(&context);
            kills = failover::kill_leaders(&scene, count).await?;
            healed_at = scene.now();
            heal(&scene).await;
            probes.finish().await;
        }
        None => {
            let clients = workload::spawn(&plan(options), &context);
            warm_up(&scene, &context.recorder).await?;
            chaos(&scene, &context, kinds, options).await;
            healed_at = scene.now();
            heal(&scene).await;
            finish_clients(&scene, clients).await;
        }
    }
    let finals = final_states(&scene, &context).await;
    watchers.shutdown().await;
    if let Some(error) = scene.take_failure() {
        return Err(error);
    }
    if scene.violations().is_empty() {
        for wrong in scene.cluster.stop_all().await {
            scene.violated("I-61", wrong);
        }
    }
    let ended = Ended {
        finals,
        healed_at,
        kills,
    };
    Ok(judge_run(
        options,
        stage,
        &scene,
        &context.recorder,
        &observations,
        &harvest,
        &ended,
    ))
}

/// Results available after the nodes have stopped.
struct Ended {
    finals: Vec<FinalState>,
    healed_at: Time,
    kills: Vec<Time>,
}

fn context(scene: &Arc<Scene>) -> Context {
    let address = |node: &Arc<super::node::Node>| NodeAddresses {
        node: node.id,
        mqtt: node.mqtt().to_string(),
        http: node.http().to_string(),
    };
    let started = scene.started();
    Context {
        net: Arc::new(Tcp),
        nodes: scene.cluster.nodes().iter().map(address).collect(),
        recorder: Recorder::new(),
        now: Arc::new(move || started.elapsed().as_micros() as Time),
        wall: Arc::new(SystemClock),
        timeout: CLIENT_TIMEOUT,
        stop: Stop::default(),
        ending: Ending::default(),
        login: Login::default(),
        keys: Keys::default(),
    }
}

/// The simulator's clients with shorter pauses, because real time is more expensive than simulated time.
fn plan(options: &Options) -> WorkloadPlan {
    let mut rng = StdRng::seed_from_u64(options.seed);
    if options.bank {
        return WorkloadPlan::bank(TELLER_PAUSE, &mut rng);
    }
    let mut plan = WorkloadPlan::draw(&mut rng);
    // The cluster stays open, so all clients may do everything.
    plan.clients.retain(|client| !client.behaviour.needs_rules());
    for client in &mut plan.clients {
        match &mut client.behaviour {
            Behaviour::Publisher(publisher) => publisher.pause /= HURRY,
            Behaviour::Requester(requester) => requester.pause /= HURRY,
            _ => {}
        }
    }
    plan
}

async fn warm_up(scene: &Scene, recorder: &Recorder) -> Result<(), RealError> {
    tokio::time::sleep(WARM_UP).await;
    let writes = recorder.with(gaps::acknowledged);
    let per_second = writes as f64 / WARM_UP.as_secs_f64();
    scene.note(format!(
        "{per_second:.0} acknowledged writes a second before the first fault"
    ));
    if per_second < WRITES_PER_SECOND_MIN {
        return Err(RealError::Start(format!(
            "only {per_second:.1} writes a second are acknowledged without faults, at least {WRITES_PER_SECOND_MIN} are needed: use a faster or less busy machine"
        )));
    }
    Ok(())
}

/// Alternates between phases with and without faults for the requested time.
async fn chaos(scene: &Arc<Scene>, context: &Context, kinds: &[Kind], options: &Options) {
    let mut nemesis = faults::start(scene, context, kinds, options.seed);
    let end = Instant::now() + Duration::from_secs_f64(options.minutes * 60.0);
    while Instant::now() < end && !scene.stop.is_cancelled() {
        scene.enter(Phase::Chaos);
        let until = end.min(Instant::now() + CHAOS);
        tokio::select! {
            () = tokio::time::sleep_until(until) => {}
            () = scene.stop.cancelled() => {}
        }
        scene.enter(Phase::Calm);
        if scene.stop.is_cancelled() {
            break;
        }
        calm(scene).await;
    }
    scene.enter(Phase::Over);
    let undone = timeout(UNDO_TIMEOUT, async {
        while let Some(joined) = nemesis.join_next().await {
            if let Err(error) = joined
                && error.is_panic()
            {
                scene.fail(RealError::Usage(format!("a fault panicked: {error}")));
            }
        }
    });
    if undone.await.is_err() {
        scene.fail(RealError::Usage("faults were not undone in time".to_owned()));
    }
}

/// Waits until all faults have ended; then every node must become ready again.
async fn calm(scene: &Scene) {
    let mut patience = Patience::new(UNDO_TIMEOUT);
    while scene.is_at_work() && !patience.is_over() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let healed = Instant::now();
    let ready = tokio::select! {
        ready = scene.cluster.wait_until_ready() => ready,
        () = scene.stop.cancelled() => return,
    };
    match ready {
        Ok(()) => {
            let time = healed.elapsed();
            scene.healed_in(time);
            scene.note(format!(
                "recovery: all nodes are ready {:.1} s after the last fault",
                time.as_secs_f64()
            ));
            tokio::time::sleep(CALM).await;
        }
        Err(message) => scene.violated("I-60", format!("without faults, {message}")),
    }
}

/// Starts all stopped nodes and waits until they are ready. Usually the last fault-free phase has done that, unless the
/// run was aborted.
async fn heal(scene: &Scene) {
    if !scene.violations().is_empty() {
        return;
    }
    if let Err(error) = scene.cluster.start_all().await {
        scene.fail(error);
        return;
    }
    if let Err(message) = scene.cluster.wait_until_ready().await {
        scene.violated("I-60", format!("without faults, {message}"));
    }
}

async fn finish_clients(scene: &Scene, clients: Workload) {
    let stood_still = scene.tally().outcomes.get(observer::STOOD_STILL).copied();
    let aborted = clients.finish(DRAIN, CLIENT_TIMEOUT * 2).await;
    if stood_still != scene.tally().outcomes.get(observer::STOOD_STILL).copied() {
        return; // their time was over before they had it
    }
    if aborted > 0 && scene.violations().is_empty() {
        scene.violated(
            "I-61",
            format!("{aborted} clients did not finish although there are no more faults"),
        );
    }
}

/// The final state of every node after all have applied the same log. Empty if the nodes do not converge.
async fn final_states(scene: &Scene, context: &Context) -> Vec<FinalState> {
    if !scene.violations().is_empty() {
        return Vec::new();
    }
    let members = match scene.cluster.wait_until_equal(SETTLE_TIMEOUT).await {
        Ok(members) => members,
        Err(told) => {
            scene.violated("I-62", format!("nodes do not converge: {told}"));
            return Vec::new();
        }
    };
    let mut finals = Vec::new();
    for (member, address) in members.iter().zip(context.nodes.iter()) {
        let call = Call::List {
            filter: "#".to_owned(),
            consistency: Consistency::Linearizable,
        };
        let mut client = HttpClient::new(Arc::clone(&context.net), &address.http, &context.login);
        let answer = client.call(&call, 0, Listing::Stream, CLIENT_TIMEOUT).await;
        let Answer::Rows { rows, .. } = answer else {
            scene.violated(
                "I-61",
                format!("node {} does not list its topics at the end: {answer}", member.id),
            );
            continue;
        };
        finals.push(FinalState {
            topics: Some(rows.into_iter().collect()),
            ..final_state(member)
        });
    }
    finals
}

fn final_state(member: &Member) -> FinalState {
    FinalState {
        node: member.id,
        applied: member.applied_index.map(|index| LogIdSeen {
            term: 0,
            leader: 0,
            index,
        }),
        revision: member.revision.unwrap_or(0),
        digest: observer::digest(member.digest.as_deref()),
        topics_digest: None,
        scanned_digest: None,
        topics: None,
    }
}

fn judge_run(
    options: &Options,
    stage: &Stage,
    scene: &Scene,
    recorder: &Recorder,
    observations: &Observations,
    harvest: &Mutex<Harvest>,
    ended: &Ended,
) -> Report {
    let mut harvest = harvest.lock();
    let complete = scene.violations().is_empty();
    if complete {
        for node in scene.cluster.nodes() {
            if let Err(message) = harvest.gather_stopped(node) {
                scene.violated("I-4", message);
            }
        }
    }
    let history = recorder.history();
    let mut verdict = Verdict::default();
    let mut unchecked = harvest
        .gap()
        .map(|(first, last)| format!("the committed log is missing entries from index {first} to {last}"));
    if complete && unchecked.is_none() {
        let voters = scene.cluster.voters();
        let settings = RunSettings {
            core: voters.clone(),
            voters,
            healed_at: Some(ended.healed_at),
            disks_healed_at: None,
            tombstone_bounds: TombstoneBounds::default(),
            begins_restored: false,
            is_calm: false,
            election_timeout_us: ELECTION_TIMEOUT.as_micros() as Time,
            client_timeout_us: CLIENT_TIMEOUT.as_micros() as Time,
            black_box: false, // on a sample only
        };
        let finished = Finished::new(scene.now(), &history, &harvest.log, &ended.finals, &settings);
        verdict = judge::judge(observations, &finished);
        for violation in &verdict.violations {
            scene.report(violation.clone());
        }
    } else if !complete {
        unchecked = Some("the run was aborted".to_owned());
    }
    if !scene.violations().is_empty()
        && let Err(error) = write_history(&stage.dir().join("history.txt"), &history, &harvest.log)
    {
        scene.note(error);
    }
    Report::new(options, scene, &history, &harvest, &ended.kills, verdict, unchecked)
}

/// Writes the client operations and the decisions in the log to a file, for the analysis of a violation.
fn write_history(path: &Path, history: &History, log: &CommittedLog) -> Result<(), RealError> {
    let in_s = |time: Time| time as f64 / 1e6;
    let mut text = String::new();
    for operation in &history.operations {
        let answer = operation.answer.as_ref().map_or_else(String::new, ToString::to_string);
        let _infallible = writeln!(
            text,
            "{:.6} .. {:.6} c{} at node {}: {} -> {answer}",
            in_s(operation.invoked_at),
            operation.returned_at.map_or(f64::INFINITY, in_s),
            operation.client,
            operation.node,
            operation.call
        );
    }
    if let Ok(replay) = Replay::of(log) {
        for decision in replay.decisions() {
            let _infallible = writeln!(
                text,
                "entry {} of {}: {:?} -> {:?}",
                decision.index, decision.publisher, decision.request, decision.outcome
            );
        }
    }
    fs::write(path, text).map_err(RealError::file(path))
}
