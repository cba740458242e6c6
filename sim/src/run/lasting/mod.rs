//! The scenario `lasting`: one fault of a minority stays for good (I-67).
//!
//! A node *works* if it acknowledges writes and delivers changes. The sound nodes must work again within [`RESUME_US`]. Later, each node
//! either works, or is not ready and has no subscriber. The leader changes at most once.

mod clients;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use banyan_runtime::simulation;
use rand::Rng;

use self::clients::NodeClients;
use super::Run;
use crate::cluster::links::host;
use crate::components::net::SimNet;
use crate::components::random::stream;
use crate::components::uplink::Impairment;
use crate::history::{Time, Violation};

const INVARIANT: &str = "I-67";
/// The longest time for which a sound node may not work.
const RESUME_US: Time = 15_000_000;
/// The time after the fault from which each node must be in its final condition.
const SETTLED_US: Time = 30_000_000;
/// A node in its final condition works in each period of this length, or in none.
const PERIOD_US: Time = 4_000_000;
const PERIOD_COUNT: usize = 4;
/// Of a thin link, bytes per second; and a value that takes eight seconds on it.
const THIN_RATE: u32 = 64 * 1024;
const LARGE_BYTES: usize = 8 * THIN_RATE as usize;

/// A fault of one node, the *victim*.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// Its packets above 1,450 bytes are lost.
    LossBySize,
    /// Its uplink is thin, and its client writes one large value.
    Thin,
    /// It is a follower, and its link to the leader is cut.
    SingleLink,
    /// The same in one direction.
    OneWay,
    /// Its links to all other nodes are cut.
    Isolated,
    /// Its disk takes a minute for each sync.
    SlowDisk,
    /// Syncs of its state hang, while its log is fine.
    HungState,
    /// A bit flips in stored bytes that no client reads.
    BitRot,
}

impl Fault {
    const ALL: [Self; 8] = [
        Self::LossBySize,
        Self::Thin,
        Self::SingleLink,
        Self::OneWay,
        Self::Isolated,
        Self::SlowDisk,
        Self::HungState,
        Self::BitRot,
    ];

    /// Whether some leader can serve the victim too.
    const fn can_be_bypassed(self) -> bool {
        matches!(self, Self::Thin | Self::SingleLink | Self::OneWay)
    }
}

type Clients = BTreeMap<u64, NodeClients>;

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let nodes = run.cluster.nodes().keys();
    let clients: Rc<Clients> = Rc::new(nodes.map(|node| (*node, NodeClients::default())).collect());
    let (net, running) = (SimNet::new(Arc::clone(run.cluster.wire())), Rc::clone(&clients));
    run.cluster.start_clients(async move {
        futures_util::future::join_all(running.iter().map(|(node, clients)| clients.run(&net, *node))).await;
    });
    while !clients
        .values()
        .all(|clients| clients.acknowledged_count.get() > 2 && clients.is_subscribed.get())
    {
        run.check_time(0, "I-61", "not all nodes work")?;
        run.step()?;
    }
    let (fault, victim) = inject(run, &clients);
    let (begun, leader_count) = (run.cluster.now(), run.led_since.len());
    let sound = Vec::from_iter(clients.keys().copied().filter(|node| *node != victim));
    while run.cluster.now() < begun + SETTLED_US {
        require_work(run, &clients, &sound, RESUME_US)?;
    }
    let is_served = fault.can_be_bypassed() || run.cluster.nodes()[&victim].check_readiness().is_ok();
    if is_served && fault == Fault::BitRot {
        return Err(run.violation(INVARIANT, format!("node {victim} is damaged, and still ready")));
    }
    let working = if is_served {
        clients.keys().copied().collect()
    } else {
        sound
    };
    let end = run.cluster.now() + PERIOD_COUNT as Time * PERIOD_US;
    while run.cluster.now() < end {
        require_work(run, &clients, &working, PERIOD_US)?;
        let is_ready = run.cluster.nodes()[&victim].check_readiness().is_ok();
        if !is_served && (is_ready || clients[&victim].is_subscribed.get()) {
            let message = format!("node {victim} was not ready, and is now ready or has a subscriber");
            return Err(run.violation(INVARIANT, message));
        }
    }
    match run.led_since.len() - leader_count {
        0 | 1 => Ok(()),
        count => Err(run.violation(
            INVARIANT,
            format!("one lasting fault has changed the leader {count} times"),
        )),
    }
}

/// Begins the fault of the seed. Returns it with its victim.
fn inject(run: &mut Run<'_>, clients: &Clients) -> (Fault, u64) {
    let seed = run.config.plan.seed;
    let (fault, mut random) = (Fault::ALL[seed as usize % Fault::ALL.len()], stream(seed, "lasting"));
    let leader = run.cluster.leader().expect("writes were acknowledged");
    let followers = Vec::from_iter(clients.keys().copied().filter(|node| *node != leader));
    let follower = followers[random.random_range(0..followers.len())];
    let hits_leader = random.random_bool(0.5);
    let is_of_link = matches!(fault, Fault::SingleLink | Fault::OneWay);
    let victim = if hits_leader && !is_of_link { leader } else { follower };
    let cluster = &mut run.cluster;
    cluster.note(format!("{fault:?} of n{victim} for good; n{leader} leads"));
    let node = Arc::clone(&cluster.nodes()[&victim]);
    let both_ways = |other: u64| [(victim, other), (other, victim)];
    let cuts = match fault {
        Fault::SingleLink => both_ways(leader).into(),
        Fault::OneWay => vec![both_ways(leader)[usize::from(hits_leader)]],
        Fault::Isolated => clients
            .keys()
            .copied()
            .filter(|node| *node != victim)
            .flat_map(both_ways)
            .collect(),
        _ => Vec::new(),
    };
    cluster.change_links(|links| cuts.iter().for_each(|(from, to)| links.cut(&host(*from), &host(*to))));
    match fault {
        Fault::LossBySize => node.net().uplink().impair(Impairment::LosesAbove(1_450)),
        Fault::Thin => {
            // A leader sends the value to each follower.
            let copies = if victim == leader { followers.len() } else { 1 };
            node.net().uplink().impair(Impairment::Thin(THIN_RATE * copies as u32));
            clients[&victim].next_bytes.set(Some(LARGE_BYTES));
        }
        Fault::SlowDisk => node.disk().set_latency(Some((60_000_000, 60_000_001))),
        Fault::HungState => simulation::hang_state(victim),
        Fault::BitRot => node.stores().rot(),
        Fault::SingleLink | Fault::OneWay | Fault::Isolated => {}
    }
    (fault, victim)
}

/// Runs until each of `nodes` has acknowledged a write and delivered a change, for at most `time_us`.
fn require_work(run: &mut Run<'_>, clients: &Clients, nodes: &[u64], time_us: Time) -> Result<(), Violation> {
    let counts = |node: &u64| {
        (
            clients[node].acknowledged_count.get(),
            clients[node].received_count.get(),
        )
    };
    let (former, until) = (Vec::from_iter(nodes.iter().map(counts)), run.cluster.now() + time_us);
    let is_idle = |(node, former): &(&u64, &(u64, u64))| counts(node).0 == former.0 || counts(node).1 == former.1;
    while let Some((node, _)) = nodes.iter().zip(&former).find(is_idle) {
        if run.cluster.now() >= until {
            let (seconds, readiness) = (time_us / 1_000_000, run.cluster.nodes()[node].check_readiness());
            let message = format!("node {node} has not worked for {seconds} s; its readiness: {readiness:?}");
            return Err(run.violation(INVARIANT, message));
        }
        run.step()?;
    }
    Ok(())
}
