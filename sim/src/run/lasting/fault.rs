//! The faults that stay, and the first line of `health` that names each.

use std::sync::Arc;

use banyan_peer::Channel;
use banyan_runtime::simulation;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::Clients;
use crate::cluster::Cluster;
use crate::cluster::links::host;
use crate::components::random::stream;
use crate::components::uplink::Impairment;

/// Of a thin link, bytes per second; and a value that takes eight seconds on it.
const THIN_RATE: u32 = 64 * 1024;
const LARGE_BYTES: usize = 8 * THIN_RATE as usize;

/// A fault of each node of a minority, the *victims*.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// There is no fault, and no victim.
    Absent,
    /// Its packets above 1,450 bytes are lost.
    LossBySize,
    /// Its uplink is thin, and its client writes one large value.
    Thin,
    /// It is a follower, and its link to the leader is cut.
    SingleLink,
    /// The same in one direction.
    OneWay,
    /// The same for the connections that one of the two opens.
    OneOpener,
    /// Its links to all sound nodes are cut. The victims still reach each other.
    Isolated,
    /// Connections to its peer port are dropped, while its own work.
    ClosedPort,
    /// Its own connections are dropped, while those to its peer port work.
    NoWayOut,
    /// Its connections for log entries are dropped, while heartbeats and probes pass.
    NoEntries,
    /// Its disk takes a minute for each sync.
    SlowDisk,
    /// Syncs of its state hang, while its log is fine.
    HungState,
    /// A bit flips in stored bytes that no client reads.
    BitRot,
}

impl Kind {
    const ALL: [Self; 13] = [
        Self::Absent,
        Self::LossBySize,
        Self::Thin,
        Self::SingleLink,
        Self::OneWay,
        Self::OneOpener,
        Self::Isolated,
        Self::ClosedPort,
        Self::NoWayOut,
        Self::NoEntries,
        Self::SlowDisk,
        Self::HungState,
        Self::BitRot,
    ];

    pub(crate) const fn of(seed: u64) -> Self {
        Self::ALL[(seed % Self::ALL.len() as u64) as usize]
    }

    const fn is_of_link(self) -> bool {
        matches!(self, Self::SingleLink | Self::OneWay | Self::OneOpener)
    }

    /// Whether some leader can serve the victims too.
    pub(super) const fn can_be_bypassed(self) -> bool {
        self.is_of_link() || matches!(self, Self::Thin)
    }
}

/// The fault of a run.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) victims: Vec<u64>,
    /// The leader at its beginning.
    leader: u64,
}

impl Fault {
    /// Begins the fault of `seed`. The rounds through the kinds take turns in hitting the leader, and in the size of the minority.
    pub(super) fn inject(seed: u64, cluster: &mut Cluster, clients: &Clients) -> Self {
        let (kind, round, mut random) = (Kind::of(seed), seed / Kind::ALL.len() as u64, stream(seed, "lasting"));
        let leader = cluster.leader().expect("writes were acknowledged");
        let mut victims = Vec::from_iter(clients.keys().copied().filter(|node| *node != leader));
        victims.shuffle(&mut random);
        if round % 2 == 0 && !kind.is_of_link() {
            victims.insert(0, leader);
        }
        victims.truncate(match kind {
            Kind::Absent => 0,
            Kind::Thin | Kind::HungState | Kind::BitRot => 1,
            _ if round % 4 < 2 => (clients.len() - 1) / 2,
            _ => 1,
        });
        cluster.note(format!("{kind:?} of {victims:?} for good; n{leader} leads"));
        let (fault, is_outbound) = (Self { kind, victims, leader }, random.random_bool(0.5));
        for victim in &fault.victims {
            fault.hit(*victim, is_outbound, cluster, clients);
        }
        fault
    }

    /// `is_outbound`: a fault of one direction concerns that from the victim.
    fn hit(&self, victim: u64, is_outbound: bool, cluster: &mut Cluster, clients: &Clients) {
        let (node, wire) = (Arc::clone(&cluster.nodes()[&victim]), Arc::clone(cluster.wire()));
        let others = clients.keys().copied().filter(|node| *node != victim);
        let both_ways = |other: u64| [(other, victim), (victim, other)];
        let one_way = both_ways(self.leader)[usize::from(is_outbound)];
        let mut cut = |(from, to)| cluster.change_links(|links| links.cut(&host(from), &host(to)));
        let block = |(from, to)| wire.firewall().block(from, to, &Channel::ALL);
        match self.kind {
            Kind::Absent => {}
            Kind::LossBySize => node.net().uplink().impair(Impairment::LosesAbove(1_450)),
            Kind::Thin => {
                // A leader sends the value to each follower.
                let copies = if victim == self.leader { others.count() } else { 1 };
                node.net().uplink().impair(Impairment::Thin(THIN_RATE * copies as u32));
                clients[&victim].next_bytes.set(Some(LARGE_BYTES));
            }
            Kind::SingleLink => both_ways(self.leader).into_iter().for_each(cut),
            Kind::OneWay => cut(one_way),
            Kind::OneOpener => block(one_way),
            Kind::Isolated => {
                let sound = others.filter(|other| !self.victims.contains(other));
                sound.flat_map(both_ways).for_each(cut);
            }
            Kind::ClosedPort => others.for_each(|other| block((other, victim))),
            Kind::NoWayOut => others.for_each(|other| block((victim, other))),
            Kind::NoEntries => {
                let links = others.flat_map(both_ways);
                links.for_each(|(from, to)| wire.firewall().block(from, to, &[Channel::Append]));
            }
            Kind::SlowDisk => node.disk().set_latency(Some((60_000_000, 60_000_001))),
            Kind::HungState => simulation::hang_state(victim),
            Kind::BitRot => node.stores().rot(),
        }
    }

    /// The number of further victims that may be elected, each to show that it cannot serve. While nothing is committed, their logs are as
    /// good as any.
    pub(super) fn wrong_leader_count(&self) -> usize {
        match self.kind == Kind::NoEntries && self.victims.contains(&self.leader) {
            true => self.victims.len() - 1,
            false => 0,
        }
    }

    /// Whether a victim still hears from all others, and so can name the fault.
    pub(super) const fn is_visible_to_victims(&self) -> bool {
        match self.kind {
            Kind::LossBySize | Kind::Isolated | Kind::BitRot => false,
            Kind::NoWayOut => self.victims.len() == 1,
            _ => true,
        }
    }

    /// Whether nothing is wrong any more: there was no fault, or a damaged state is replaced.
    pub(super) fn is_over(&self, cluster: &Cluster) -> bool {
        match self.kind {
            Kind::Absent => true,
            Kind::BitRot => !cluster.nodes()[&self.victims[0]].stores().is_rotten(),
            _ => false,
        }
    }

    /// Whether `line`, the first of `health`, names this fault and one of its victims.
    pub(super) fn is_named_by(&self, line: &str) -> bool {
        let leader = self.leader;
        self.victims.iter().any(|victim| {
            let names = |alarm: &str, detail: &str| {
                line.contains(&format!("; {alarm} at node {victim}: ")) && line.contains(detail)
            };
            match self.kind {
                Kind::Absent => false,
                // It shows only while probes delay the status.
                Kind::Thin => {
                    line.starts_with("healthy: ") || line.contains(&format!("; node {victim} does not answer"))
                }
                Kind::LossBySize => names("unreachable", "MTU"),
                Kind::SingleLink | Kind::OneWay | Kind::OneOpener => [
                    format!("link between nodes {leader} and {victim}"),
                    format!("link between nodes {victim} and {leader}"),
                    format!("; unreachable at node {leader}: it cannot connect to nodes"),
                ]
                .iter()
                .any(|text| line.contains(text)),
                Kind::Isolated => names("unreachable", "it has not answered"),
                Kind::ClosedPort => names("unreachable", "its peer port"),
                Kind::NoWayOut => names("unreachable", "it cannot connect to nodes"),
                Kind::NoEntries | Kind::HungState => names("lagging", ""),
                Kind::SlowDisk => names("disk-slow", ""),
                Kind::BitRot => names("damaged", ""),
            }
        })
    }
}
