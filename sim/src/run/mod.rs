//! Runs one seed: first it checks safety, under all faults; then the faults end, a quorum keeps running, and every
//! request must complete.

pub mod clients;
mod combined;
mod fleet;
mod founding;
pub(crate) mod lasting;
mod listed;
mod mesh;
mod queries;
mod thread;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use banyan_runtime::simulation;
use rand::RngExt;

use self::clients::Clients;
pub(crate) use self::thread::PANIC_MARK;
pub use self::thread::keep_panics;
use crate::bugs::{self, PlantedBug};
use crate::cluster::log::LogCollector;
use crate::cluster::{Cluster, ClusterCounters, ClusterSettings, members, observe};
use crate::components::random::stream;
use crate::faults::Faults;
use crate::faults::plan::{Class, ClientSet, Plan};
use crate::history::{
    FinalState, Finished, History, NodeObservation, Observation, RunSettings, SnapshotSeen, Time, Violation,
};
use crate::invariants::coverage::{self as seen, Coverage as Seen};
use crate::invariants::{Checker, SETTLED_US};
use crate::model::Replay;
use crate::reference::Reference;
use crate::trace::event::{Event, Timed};
use crate::trace::{self, Line, Trace};

/// Simulated time between two observations of the nodes.
const OBSERVE_US: u64 = 50_000;
/// Disks are observed once per this many observations.
const DISKS_EVERY: u64 = 10;
/// Simulated time between two checks for due faults.
const FAULTS_US: u64 = 5_000;
/// Time limit, from the end of the faults, until every request has completed and all core nodes have the same state.
const LIVENESS_US: u64 = 60_000_000;

/// What to run.
#[derive(Debug, Clone)]
pub struct RunConfig {
    /// The faults and settings.
    pub plan: Plan,
    /// Duration of the faults.
    pub safety_us: Time,
    /// The bug that is planted in all nodes.
    pub bug: Option<&'static PlantedBug>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// Its faults and settings.
    pub plan: Plan,
    /// The violated invariant, if any.
    pub violation: Option<Violation>,
    /// The log of the run.
    pub trace: Vec<Line>,
    /// The same events, for a diagram.
    pub events: Vec<Timed>,
    /// The requests of clients and their results.
    pub history: History,
    /// Duration in simulated time.
    pub simulated_us: Time,
    /// Processor time, seconds.
    pub cpu_s: f64,
    /// Number of injected faults of each class.
    pub injected: Vec<(Class, u64)>,
    /// Counters of the cluster.
    pub counters: ClusterCounters,
    /// Counts of the rare events that runs must cover.
    pub coverage: Seen,
}

/// Shows to another thread that a run makes progress: a task that never waits stops simulated time forever.
#[derive(Debug, Default)]
pub struct Pulse {
    seed: AtomicU64,
    steps: AtomicU64,
    running: AtomicBool,
}

impl Pulse {
    /// The current seed, and the number of steps of all runs.
    #[must_use]
    pub fn read(&self) -> (u64, u64) {
        (self.seed.load(Ordering::Relaxed), self.steps.load(Ordering::Relaxed))
    }

    /// Whether no seed is running.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        !self.running.load(Ordering::Relaxed)
    }
}

/// Runs one seed, on a thread of its own: libraries keep random state in thread-local variables, and the state of an
/// earlier seed would change this run.
///
/// # Panics
/// If the simulator itself panics.
#[must_use]
pub fn run(config: &RunConfig, pulse: &Pulse) -> Outcome {
    std::thread::scope(|scope| scope.spawn(|| run_here(config, pulse)).join())
        .expect("panics of a run are caught where they are")
}

fn run_here(config: &RunConfig, pulse: &Pulse) -> Outcome {
    pulse.seed.store(config.plan.seed, Ordering::Relaxed);
    pulse.running.store(true, Ordering::Relaxed);
    let started_s = thread::cpu_s();
    let trace = Trace::new();
    trace.add(0, "-", format!("seed {}: {}", config.plan.seed, config.plan.describe()));
    trace::follow(Some(trace.clone()));
    thread::align_task_ids();
    simulation::begin(stream(config.plan.seed, "consensus").random(), config.plan.blocking_max);
    thread::enable_fault_points(&config.plan);
    bugs::plant(config.bug);
    banyan_core::state::force_interruptions(config.plan.knobs.interrupts_batches);
    // No history of a run is large enough for partitions.
    banyan_core::state::force_partitions(!config.plan.seed.is_multiple_of(3));
    thread::first_panic();
    let mut run = Run::new(config, trace.clone(), pulse);
    let result = catch_unwind(AssertUnwindSafe(|| run.whole()));
    let violation = match result {
        Ok(result) => result.err(),
        Err(_) => Some(Violation {
            invariant: "panic",
            at: run.cluster.now(),
            message: thread::first_panic().unwrap_or_else(|| "without a message".to_owned()),
        }),
    };
    for violation in violation.iter().chain(&run.others) {
        trace.add(
            violation.at,
            "-",
            format!("VIOLATED {}: {}", violation.invariant, violation.message),
        );
    }
    run.disable_fault_points();
    let (digest, bytes) = run.cluster.wire().sent();
    trace.add(
        run.cluster.now(),
        "-",
        format!("end: {bytes} bytes sent, digest {digest:016x}"),
    );
    let outcome = Outcome {
        seed: config.plan.seed,
        plan: config.plan.clone(),
        simulated_us: run.cluster.now(),
        injected: run.faults.injected().into_iter().collect(),
        counters: run.cluster.counters(),
        coverage: coverage(&run, &trace.lines()),
        trace: Vec::new(),
        events: trace.events(),
        history: run.clients.recorder().history(),
        cpu_s: 0.0,
        violation,
    };
    // Nodes are dropped while this thread is still a simulation. After a violation they are not dropped, since their
    // state may not allow it.
    match outcome.violation {
        Some(_) => std::mem::forget(run),
        None => drop(catch_unwind(AssertUnwindSafe(|| drop(run)))),
    }
    bugs::plant(None);
    simulation::end();
    trace::follow(None);
    pulse.running.store(false, Ordering::Relaxed);
    Outcome {
        trace: trace.lines(),
        cpu_s: thread::cpu_s() - started_s,
        ..outcome
    }
}

/// The rare events that the run has covered, from clients, the log and the cluster.
fn coverage(run: &Run<'_>, trace: &[Line]) -> Seen {
    let mut coverage = run.seen.clone();
    let count = |text: &str| trace.iter().filter(|line| line.text.contains(text)).count() as u64;
    coverage.add(seen::SNAPSHOT_INSTALLS, count("snapshot installed"));
    coverage.add(seen::ORIGIN_RESENDS, count("sent the batches in flight again"));
    coverage.add(seen::TORN_TAILS, count("removed a torn last append"));
    coverage.add(seen::VIEW_PAUSES, count("index paused"));
    coverage.add(seen::RARE, run.rare.rare);
    coverage.add(seen::REPEATS, run.rare.repeats);
    coverage.add(seen::FAILPOINTS, run.cluster.counters().failpoints);
    let counters = run.cluster.counters();
    coverage.add(seen::REFUSED_CORRUPTIONS, counters.refusals);
    coverage.add(seen::JOINT_CRASHES, counters.joint_crashes);
    coverage.add(seen::TRANSFERS, counters.transfers);
    coverage.add(seen::ELECTIONS, counters.elections);
    coverage.add(seen::BLANK_RETURNS, counters.blank_returns);
    coverage.add(
        seen::REFUSED_ROLLBACKS,
        count("acknowledged votes or log entries are missing"),
    );
    coverage.add(seen::REPLACED_STATES, count("damaged state replaced"));
    coverage.add(seen::REFUSED_CLONES, count("already runs at another address"));
    coverage.add(seen::MEMBER_REQUESTS, counters.member_requests);
    coverage.add(seen::MEMBER_ACCEPTANCES, counters.member_acceptances);
    coverage.add(seen::MEMBER_REFUSALS, counters.member_refusals);
    coverage.add(seen::MEMBER_GOALS, counters.member_goals);
    coverage.add(seen::REMOVALS, counters.removals);
    // A node that was added later starts with a snapshot, so its first one does not count.
    let later = (run.config.plan.node_count + 1..).take(run.config.plan.spare_count() as usize);
    let began = later.filter(|id| {
        let place = format!("n{id}");
        trace
            .iter()
            .any(|line| line.place == place && line.text.contains("snapshot installed"))
    });
    coverage.add(seen::SNAPSHOT_BEGINNINGS, began.count() as u64);
    coverage
}

struct Run<'a> {
    config: &'a RunConfig,
    pulse: &'a Pulse,
    cluster: Cluster,
    faults: Faults,
    clients: Clients,
    log: LogCollector,
    checker: Checker,
    others: Vec<Violation>,
    seen: Seen,
    settings: RunSettings,
    rare: simulation::Counts,
    looks: u64,
    leading: BTreeMap<u64, u64>,
    /// When new leaders were observed.
    led_since: Vec<Time>,
    snapshots: Vec<(u64, u32, u64)>,
}

impl<'a> Run<'a> {
    fn new(config: &'a RunConfig, trace: Trace, pulse: &'a Pulse) -> Self {
        let plan = &config.plan;
        let settings = ClusterSettings {
            seed: plan.seed,
            node_count: plan.node_count,
            cluster_count: plan.cluster_count(),
            spare_count: plan.spare_count(),
            latency: plan.latency,
            knobs: plan.knobs,
            tick: plan.tick,
            bug: config.bug,
        };
        let mut cluster = Cluster::new(&settings, trace);
        let clients = Clients::start(&mut cluster, plan);
        let settings = RunSettings {
            voters: (1..=plan.node_count).collect(),
            tombstone_bounds: plan.knobs.tombstone_bounds,
            begins_restored: plan.knobs.begins_restored,
            election_timeout_us: plan.election_timeout().as_micros() as u64,
            client_timeout_us: clients.timeout().as_micros() as u64,
            black_box: true,
            is_calm: plan.classes.is_empty(),
            ..RunSettings::default()
        };
        Self {
            config,
            pulse,
            cluster,
            faults: Faults::new(plan),
            clients,
            log: LogCollector::default(),
            checker: Checker::new(),
            others: Vec::new(),
            seen: Seen::default(),
            settings,
            rare: simulation::Counts::default(),
            looks: 0,
            leading: BTreeMap::new(),
            led_since: Vec::new(),
            snapshots: Vec::new(),
        }
    }

    fn whole(&mut self) -> Result<(), Violation> {
        match self.config.plan.clients {
            ClientSet::Mesh(plan) => return mesh::whole(self, plan),
            ClientSet::Founding => return founding::whole(self),
            ClientSet::Lasting => return lasting::whole(self),
            ClientSet::Queries => return queries::whole(self),
            ClientSet::Combined | ClientSet::Alerts => return combined::whole(self),
            ClientSet::Listed => return listed::whole(self),
            ClientSet::Fleet | ClientSet::Tenants | ClientSet::Workers | ClientSet::Sinks => return fleet::whole(self),
            ClientSet::Mixed | ClientSet::Bank | ClientSet::Views | ClientSet::History => {}
        }
        // A founding needs all members, and faults may keep one down for good. The scenario `founding` has faults at this time.
        while !self.cluster.is_founded() {
            self.check_time(0, "I-60", "the cluster is not founded")?;
            self.step()?;
        }
        while self.cluster.now() < self.config.safety_us {
            self.step()?;
            if self.cluster.now().is_multiple_of(FAULTS_US) {
                self.faults.tick(&mut self.cluster);
            }
        }
        self.settings.core = self.faults.heal(&mut self.cluster);
        self.disable_fault_points();
        self.settings.healed_at = Some(self.cluster.now());
        let healed_at = self.cluster.now();
        let core = self.settings.core.iter().map(|id| &self.cluster.nodes()[id]);
        let disks_healed_at = core.map(|node| node.disk().busy_until_us()).max();
        self.settings.disks_healed_at = disks_healed_at.max(Some(healed_at));
        while self.cluster.now() < healed_at + self.config.plan.after_healing_us {
            self.step_healed()?;
        }
        self.clients.finish(&self.settings.core);
        while !self.clients.are_done() {
            match self.why_not_agreed() {
                ("I-63", message) => self.check_time(healed_at, "I-63", message)?,
                _ => self.check_time(healed_at, "I-61", "clients still wait for responses")?,
            }
            self.step_healed()?;
        }
        let has_wills = !matches!(self.config.plan.clients, ClientSet::Views | ClientSet::History);
        while self.cluster.now() < healed_at + SETTLED_US && has_wills {
            self.step_healed()?;
        }
        while !self.core_agrees() {
            let (invariant, message) = self.why_not_agreed();
            self.check_time(healed_at, invariant, message)?;
            self.step_healed()?;
        }
        while let Some(message) = self.unreached() {
            self.check_time(healed_at, "goals", &message)?;
            self.step_healed()?;
        }
        // All nodes have also applied the last membership change.
        while !self.core_agrees() {
            let (invariant, message) = self.why_not_agreed();
            self.check_time(healed_at, invariant, message)?;
            self.step_healed()?;
        }
        if let Some(failed) = self.clients.failure() {
            return Err(self.violation("I-61", failed));
        }
        self.finish()
    }

    /// Ends rare behaviour, and counts how often it occurred.
    fn disable_fault_points(&mut self) {
        let counts = simulation::disable_fault_points();
        self.rare.rare += counts.rare;
        self.rare.repeats += counts.repeats;
    }

    fn step_cluster(&mut self) {
        self.cluster.step();
        self.pulse.steps.fetch_add(1, Ordering::Relaxed);
    }

    /// One step, without observations.
    fn advance(&mut self) -> Result<(), Violation> {
        self.step_cluster();
        if let Err(message) = self.cluster.check_clone() {
            return Err(self.violation("I-45", message));
        }
        if let Some(message) = self.cluster.wrong_state() {
            return Err(self.violation("I-7", message.to_owned()));
        }
        if let Some(id) = self.faults.damage_budget().refused_without_cause().first() {
            let message = format!("node {id} refuses to start although power loss was the only fault of its disk");
            return Err(self.violation("I-45", message));
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.advance()?;
        self.log.collect(&self.cluster);
        if self.cluster.now().is_multiple_of(OBSERVE_US) {
            self.observe()?;
        }
        Ok(())
    }

    fn step_healed(&mut self) -> Result<(), Violation> {
        self.step()?;
        if self.cluster.now().is_multiple_of(FAULTS_US) {
            self.faults.keep_up(&mut self.cluster);
        }
        Ok(())
    }

    fn observe(&mut self) -> Result<(), Violation> {
        let mut nodes = observe::nodes(&self.cluster);
        let wiped = self.faults.damage_budget().wiped();
        let back = nodes
            .iter()
            .find(|node| wiped.get(&node.node).is_some_and(|last| node.last_log.index > *last));
        if let Some(back) = back {
            let message = format!(
                "node {} takes part again after it lost its data: its log ends at {}",
                back.node, back.last_log
            );
            return Err(self.violation("I-45", message));
        }
        nodes.retain(|node| !wiped.contains_key(&node.node));
        let disks = match self.looks.is_multiple_of(DISKS_EVERY) {
            true => observe::disks(&self.cluster),
            false => Vec::new(),
        };
        self.mark_leaders(&nodes);
        let snapshots = self.new_snapshots();
        self.looks += 1;
        if self.looks.is_multiple_of(20) {
            let (digest, bytes) = self.cluster.wire().sent();
            let places: Vec<_> = nodes
                .iter()
                .map(|node| {
                    let applied = node.applied.map_or(0, |applied| applied.index);
                    format!(
                        "n{} {} of {} in term {}",
                        node.node, applied, node.last_log.index, node.term
                    )
                })
                .collect();
            self.cluster
                .note(format!("{}; {bytes} bytes, {digest:016x}", places.join(", ")));
        }
        let observation = Observation {
            // Clients' operations at this very moment belong to the next step.
            at: self.cluster.now() - 1,
            nodes: &nodes,
            disks: &disks,
            snapshots: &snapshots,
            memberships: self.cluster.memberships().unreplaced(),
        };
        self.checker.observe(&observation)
    }

    fn mark_leaders(&mut self, nodes: &[NodeObservation]) {
        let leading = nodes.iter().filter(|node| node.leads());
        let leading: BTreeMap<_, _> = leading.map(|node| (node.node, node.term)).collect();
        for node in self.leading.keys().filter(|node| !leading.contains_key(node)) {
            self.cluster.mark(Event::Leaves { node: *node });
        }
        for (node, term) in &leading {
            if self.leading.get(node) != Some(term) {
                self.led_since.push(self.cluster.now());
                self.cluster.mark(Event::Leads {
                    node: *node,
                    term: *term,
                });
            }
        }
        self.leading = leading;
    }

    /// Checkpoints since the last observation.
    fn new_snapshots(&mut self) -> Vec<SnapshotSeen> {
        let mut new = Vec::new();
        if self.looks.is_multiple_of(DISKS_EVERY) {
            for node in self.cluster.nodes().values() {
                // A crash may have changed the files.
                let life = node.life();
                if let Some(snapshot) = observe::snapshot(node)
                    && !self.snapshots.contains(&(snapshot.node, life, snapshot.id.index))
                {
                    self.snapshots.retain(|(node, ..)| *node != snapshot.node);
                    self.snapshots.push((snapshot.node, life, snapshot.id.index));
                    new.push(snapshot);
                }
            }
        }
        new
    }

    fn core_agrees(&self) -> bool {
        let core = self.settings.core.iter().map(|id| &self.cluster.nodes()[id]);
        let mut states = core.map(|node| {
            node.server().map(|server| {
                let snapshot = server.replica().snapshot();
                (
                    snapshot.applied,
                    snapshot.digest().as_u128(),
                    server.replica().log_ids().last,
                )
            })
        });
        let Some(Some(first)) = states.next() else { return false };
        self.cluster.leader().is_some()
            && first.0.map(|applied| applied.index) == first.2.map(|last| last.index)
            && states.all(|state| state == Some(first))
    }

    /// Describes a difference between the current and the desired membership, although all required nodes are running.
    fn unreached(&self) -> Option<String> {
        members::unreached(&self.cluster, &self.settings.core)
    }

    /// A node that needs entries which the others have purged is reported as a separate invariant.
    fn why_not_agreed(&self) -> (&'static str, &'static str) {
        let core = self.settings.core.iter().map(|id| &self.cluster.nodes()[id]);
        let ids: Vec<_> = core
            .filter_map(|node| Some(node.server()?.replica().log_ids()))
            .collect();
        let purged = ids.iter().filter_map(|ids| ids.purged).map(|id| id.index).max();
        if ids.iter().any(|ids| ids.applied.map(|id| id.index) < purged) {
            (
                "I-63",
                "a node does not catch up after the others have purged entries that it needs",
            )
        } else {
            ("I-62", "the running nodes do not reach the same state")
        }
    }

    fn check_time(&self, healed_at: Time, invariant: &'static str, message: &str) -> Result<(), Violation> {
        if self.cluster.now() < healed_at + LIVENESS_US {
            return Ok(());
        }
        Err(self.violation(invariant, format!("60 s after the healing {message}")))
    }

    fn finish(&mut self) -> Result<(), Violation> {
        let core = self.settings.core.iter().map(|id| &self.cluster.nodes()[id]);
        let nodes: Vec<FinalState> = core.filter_map(|node| observe::final_state(node)).collect();
        for node in &nodes {
            let applied = node.applied.map_or(0, |applied| applied.index);
            self.cluster
                .note(format!("n{} ends at {applied}, digest {:032x}", node.node, node.digest));
        }
        let history = self.clients.recorder().history();
        let committed = self.log.committed();
        let finished = Finished {
            effects: &Reference::effects_of(committed, &self.settings),
            ..Finished::new(self.cluster.now(), &history, committed, &nodes, &self.settings)
        };
        let replay = Replay::under(self.log.committed(), &self.settings).ok();
        self.seen = Seen::of(&Finished {
            replay: replay.as_ref(),
            ..finished
        });
        if let Some(replay) = &replay {
            let revokes = |revision| {
                replay
                    .rules()
                    .iter()
                    .any(|(one, rules)| *one == revision && rules.revoked() == revision)
            };
            let changes = history.rule_changes.iter().filter(|change| {
                let mut leaders = self.led_since.iter();
                leaders.any(|at| (change.asked_at..=change.at).contains(at)) && revokes(change.revision)
            });
            self.seen.add(seen::FAILOVER_REVOCATIONS, changes.count() as u64);
        }
        self.checker.finish(&finished).map_err(|mut violations| {
            self.others = violations.split_off(1);
            violations.remove(0)
        })
    }

    fn violation(&self, invariant: &'static str, message: impl Into<String>) -> Violation {
        Violation {
            invariant,
            at: self.cluster.now(),
            message: message.into(),
        }
    }
}
