//! Planted bugs, which prove that the checks find them: the effect of each, the invariant that must detect it, and the
//! maximum number of seeds.
//!
//! | module | bugs that are planted in |
//! |---|---|
//! | [`disk`] | the disks of the nodes |
//! | [`entries`] | the entries that nodes apply |
//! | `index` | the stores of indexes |
//! | [`log`] | the recovery of a damaged log |
//! | [`store`] | the stores of the nodes' state |
//!
//! The other bugs are single lines of the node's code (`crates/core/src/planted.rs`).

pub mod disk;
pub mod entries;
mod index;
pub mod log;
pub mod store;

use banyan_core::planted;
use banyan_core::planted::Bug;
use banyan_core::state::Alter;

use self::disk::DiskBug;
use self::store::StoreBug;
use crate::faults::plan::{Class, ClientSet, Plan};
use crate::invariants::{bank, history};
use crate::mesh::Topology;
use crate::scenario;

/// A place where a bug is planted.
#[derive(Debug, Clone, Copy)]
pub enum PlantedIn {
    /// A line of the node's code.
    Code(Bug),
    /// The entries that nodes apply.
    Entries(Alter),
    /// The disks of the nodes.
    Disks(DiskBug),
    /// The stores of the nodes' state or indexes.
    Stores(StoreBug),
    /// Another part of the simulator.
    Simulator(Part),
}

/// A part of the simulator that can have one bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The answers to clients: every put is acknowledged.
    Answers,
    /// The settings: a majority of the members founds a cluster.
    Founding,
    /// The engine of functions: a variable outlives the record.
    Functions,
    /// The network between the nodes: snapshots do not get through.
    Network,
    /// The recovery of a damaged log: the log ends too early, and the node starts.
    Recovery,
    /// The retention of tombstones: none are kept.
    Retention,
}

/// One planted bug.
#[derive(Debug, Clone, Copy)]
pub struct PlantedBug {
    /// Its id. Numbered bugs come from a list of typical faults in replicated systems; named ones are specific to Banyan.
    pub id: &'static str,
    /// Its places.
    pub planted_in: &'static [PlantedIn],
    /// Its effect, in one sentence.
    pub what: &'static str,
    /// The invariants of which one must be reported first.
    pub invariants: &'static [&'static str],
    /// Number of seeds within which it must be found.
    pub budget: u64,
    /// Fault classes without which it rarely shows: added to those of each seed.
    pub needs: &'static [Class],
}

impl PlantedBug {
    /// Adds the fault classes and clients that the bug needs to the plan of a seed.
    pub fn turn(&self, plan: &mut Plan) {
        plan.classes.extend(self.needs);
        match self.invariants {
            ["I-96" | "I-97", ..] => scenario::alerts(plan),
            ["I-98", ..] => scenario::combined(plan),
            _ if self.is_of_two_features() => scenario::combined(plan),
            [bank::ID] => plan.clients = ClientSet::Bank,
            ["I-70" | "I-71" | "I-72" | "I-73" | "I-74" | "I-75", ..] => scenario::views(plan),
            [history::ID, ..] => scenario::history(plan),
            _ if matches!(self.id, "twice" | "repetition") => scenario::fleet(plan),
            ["I-30", "I-34"] | ["I-35"] => scenario::sinks(plan),
            ["I-30", ..] => scenario::fleet(plan),
            ["I-33", ..] => scenario::workers(plan),
            ["I-48", ..] => scenario::listed(plan),
            ["I-47", ..] => scenario::founding(plan),
            _ if self.is_of_sync() => scenario::mesh(plan),
            _ => {}
        }
        if let ClientSet::Mesh(mesh) = &mut plan.clients {
            match self.id {
                "P45" => mesh.topology = Topology::Chain,
                "P46" => mesh.restored = Some(0),
                // These need many concurrent branches, or values that stay unrevised.
                "P42" | "P43" | "P48" => mesh.topology = Topology::Islands,
                _ => {}
            }
        }
    }

    /// Whether this program can plant it. Bugs inside the node need the feature `planted-bugs`.
    #[must_use]
    pub fn is_built_in(&self) -> bool {
        let is_in_node = |place: &PlantedIn| matches!(place, PlantedIn::Code(_) | PlantedIn::Entries(_));
        cfg!(feature = "planted-bugs") || !self.planted_in.iter().any(is_in_node)
    }

    /// Whether it needs the scenario `mesh`.
    #[must_use]
    pub fn is_of_sync(&self) -> bool {
        ("P41"..="P49").contains(&self.id)
    }

    /// Whether it needs two features at once, and thus the scenario `combined`. The id of such a bug names both.
    #[must_use]
    pub fn is_of_two_features(&self) -> bool {
        self.id.contains('+')
    }

    /// Its part in the disks of the nodes.
    #[must_use]
    pub fn of_disks(&self) -> Option<DiskBug> {
        self.planted_in.iter().find_map(|place| match place {
            PlantedIn::Disks(bug) => Some(*bug),
            _ => None,
        })
    }

    /// Its part in the stores of the nodes' state.
    #[must_use]
    pub fn of_stores(&self) -> Option<StoreBug> {
        self.planted_in.iter().find_map(|place| match place {
            PlantedIn::Stores(bug) => Some(*bug),
            _ => None,
        })
    }

    /// Whether it is in `part`.
    #[must_use]
    pub fn is_in(&self, part: Part) -> bool {
        let is_there = |place: &PlantedIn| matches!(place, PlantedIn::Simulator(other) if *other == part);
        self.planted_in.iter().any(is_there)
    }
}

/// Plants the parts of `bug` that are in the code of the nodes of this thread, in place of earlier ones.
pub fn plant(bug: Option<&PlantedBug>) {
    planted::plant(None);
    banyan_core::state::alter_entries(None);
    for place in bug.map_or(&[][..], |bug| bug.planted_in) {
        match place {
            PlantedIn::Code(bug) => planted::plant(Some(*bug)),
            PlantedIn::Entries(alter) => banyan_core::state::alter_entries(Some(*alter)),
            _ => {}
        }
    }
}

/// All planted bugs.
pub const BUGS: &[PlantedBug] = &[
    PlantedBug {
        id: "P01",
        planted_in: &[PlantedIn::Simulator(Part::Answers)],
        what: "writes are acknowledged before they are committed",
        invariants: &["I-12"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P02",
        planted_in: &[PlantedIn::Disks(DiskBug::VoteNotSynced)],
        what: "the vote is not synced",
        // A disk that tears what was not synced may leave two slots that no crash of a right node leaves.
        invariants: &["I-6", "I-1", "I-45"],
        budget: 500,
        needs: &[Class::Crash],
    },
    PlantedBug {
        id: "P03",
        planted_in: &[PlantedIn::Disks(DiskBug::LogNotSynced)],
        what: "appended entries are not synced",
        invariants: &["I-5", "I-12"],
        budget: 200,
        needs: &[],
    },
    PlantedBug {
        id: "P04",
        planted_in: &[PlantedIn::Code(Bug::P04)],
        what: "a vote is stored with an older term than the entries that came with it",
        invariants: &["I-42", "I-4"],
        budget: 1_000,
        needs: &[Class::SlowDisk, Class::Partition],
    },
    PlantedBug {
        id: "P05",
        planted_in: &[PlantedIn::Code(Bug::P05)],
        what: "a deposed leader reports the commit index",
        invariants: &["I-11"],
        budget: 100,
        needs: &[Class::Partition],
    },
    PlantedBug {
        id: "P06",
        planted_in: &[PlantedIn::Code(Bug::P06)],
        what: "reads are served before committed entries are applied",
        invariants: &["I-11", "I-6"],
        budget: 200,
        needs: &[],
    },
    PlantedBug {
        id: "P07",
        planted_in: &[PlantedIn::Entries(entries::writes_swapped)],
        what: "two commands of a batch change places on one replica",
        // The state is correct again once both topics are rewritten: between two observations only a client may see the
        // difference.
        invariants: &["I-7", "I-13"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P08",
        planted_in: &[PlantedIn::Stores(StoreBug::PositionLast)],
        what: "a checkpoint's rows and its position are written one after the other",
        // A node refuses to start on rows without a position. With an older position it stops at their digest, again and again.
        invariants: &["I-9", "I-7", "I-14", "I-45", "I-63"],
        budget: 200,
        needs: &[Class::Crash],
    },
    PlantedBug {
        id: "P09",
        planted_in: &[PlantedIn::Stores(StoreBug::PacketIdsLost)],
        what: "a loaded checkpoint lacks the packet identifiers of sessions",
        invariants: &["I-7", "I-9", "I-21", "I-23"],
        budget: 100,
        needs: &[Class::Crash],
    },
    PlantedBug {
        id: "P10",
        planted_in: &[PlantedIn::Simulator(Part::Retention)],
        what: "tombstones are dropped while older writes may still arrive",
        // Without a required tombstone the state differs from the log's, even before an older write arrives that the
        // tombstone would have stopped. With one extra revision, the messages in flight according to the log differ
        // from those of the nodes, and so do the rules that decide on wills.
        invariants: &["I-19", "I-7", "I-25", "I-26"],
        budget: 200,
        needs: &[],
    },
    PlantedBug {
        id: "P11",
        planted_in: &[PlantedIn::Entries(entries::packet_ids_dropped)],
        what: "the packet identifier of a QoS 2 message is not stored with it",
        // The model stores the identifier. With one extra revision the nodes' state differs from the log's, and the
        // messages in flight according to the log differ from those of the nodes, and so do the rules that decide on wills.
        invariants: &["I-21", "I-7", "I-18", "I-25", "I-26"],
        budget: 100,
        needs: &[],
    },
    PlantedBug {
        id: "P12",
        planted_in: &[PlantedIn::Entries(entries::sent_messages_dropped)],
        what: "a session's cursor passes messages that are not acknowledged",
        // A message of a shared subscription is then in flight for no member, and goes to a second one.
        invariants: &["I-23", "I-27"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P13",
        planted_in: &[PlantedIn::Entries(entries::replaced_connections_continue)],
        what: "a connection continues after another one has taken its session over",
        invariants: &["I-36"],
        budget: 200,
        needs: &[],
    },
    PlantedBug {
        id: "P14",
        planted_in: &[PlantedIn::Code(Bug::P14)],
        what: "a client still receives messages that were queued before it lost the right to read them",
        invariants: &["I-51"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P15",
        planted_in: &[PlantedIn::Simulator(Part::Recovery)],
        what: "damage in the middle of the log is taken for its end",
        invariants: &["I-45", "I-12"],
        budget: 300,
        needs: &[Class::Damage],
    },
    PlantedBug {
        id: "P17",
        planted_in: &[PlantedIn::Code(Bug::P17)],
        what: "the dispatcher silently continues after a gap",
        invariants: &["I-28", "I-23"],
        budget: 100,
        needs: &[],
    },
    PlantedBug {
        id: "P19",
        planted_in: &[PlantedIn::Disks(DiskBug::LogSyncedLate)],
        what: "entries count for the quorum before they are on disk",
        // A node that lacks acknowledged entries stops, which can happen before the next observation of the disks.
        invariants: &["I-5", "I-45"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P20",
        planted_in: &[PlantedIn::Code(Bug::P20)],
        what: "a node that has lost its data is readmitted under its id",
        invariants: &["I-45"],
        budget: 50,
        needs: &[Class::Lost],
    },
    PlantedBug {
        id: "notice",
        planted_in: &[PlantedIn::Code(Bug::Notice)],
        what: "the notice of a gap is lost with its connection",
        invariants: &["I-30"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "identifiers",
        planted_in: &[PlantedIn::Code(Bug::RestartedIdentifiers)],
        what: "a late acknowledgement finishes another message, since each connection numbers its messages from 1",
        invariants: &["I-30", "I-35"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "idle",
        planted_in: &[PlantedIn::Code(Bug::IdleInFlight)],
        what: "the cursor of a session passes unrecorded messages that are not acknowledged",
        invariants: &["I-30", "I-32", "I-35"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "twice",
        planted_in: &[PlantedIn::Code(Bug::CountedTwice)],
        what: "a delivered message counts in the command of its node, and in that of its connection",
        invariants: &["I-35"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "repetition",
        planted_in: &[PlantedIn::Code(Bug::UnmarkedRepetition)],
        what: "an unrecorded message is sent to a link again without DUP",
        invariants: &["I-32"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "handover",
        planted_in: &[PlantedIn::Code(Bug::Handover)],
        what: "a new member of an ordered group gets keys of which others still have messages",
        invariants: &["I-33"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "unstored",
        planted_in: &[PlantedIn::Code(Bug::Unstored)],
        what: "messages of QoS 0 are not stored for sinks",
        invariants: &["I-35"],
        budget: 3,
        needs: &[],
    },
    PlantedBug {
        id: "unconfirmed",
        planted_in: &[PlantedIn::Code(Bug::Unconfirmed)],
        what: "a sink moves its cursor before its target has confirmed the batch",
        invariants: &["I-30", "I-34"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "refounding",
        planted_in: &[PlantedIn::Simulator(Part::Founding)],
        what: "nodes with empty disks found a cluster without an answer of the node that has the data",
        // Two majorities may also found a cluster each during a partition, which leaves a member outside.
        invariants: &["I-47", "I-61"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "unanswered",
        planted_in: &[PlantedIn::Code(Bug::Unanswered)],
        what: "listed nodes found a cluster although one of them has not answered",
        invariants: &["I-48", "I-47"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P21",
        planted_in: &[PlantedIn::Disks(DiskBug::LogSyncRepeated)],
        what: "a failed sync is retried",
        // If power fails before the error is detected, the node starts on a log with a gap, and refuses.
        invariants: &["I-46", "I-5", "I-45"],
        budget: 100,
        needs: &[Class::SyncError],
    },
    PlantedBug {
        id: "P23",
        planted_in: &[PlantedIn::Entries(entries::wills_always_published)],
        what: "a will is published although its client disconnected normally or reconnected in time",
        invariants: &["I-26"],
        budget: 100,
        needs: &[],
    },
    PlantedBug {
        id: "P24",
        planted_in: &[PlantedIn::Simulator(Part::Network)],
        what: "a follower behind the purged log gets no snapshot",
        // A new member needs a snapshot too.
        invariants: &["I-63", "goals"],
        budget: 100,
        needs: &[Class::Crash],
    },
    PlantedBug {
        id: "P25",
        planted_in: &[PlantedIn::Entries(entries::resent_batches_applied)],
        what: "a batch that its origin resends is applied again",
        // If the batch changes no topic, only the position of its origin differs from the log's.
        invariants: &["I-14", "I-7"],
        budget: 100,
        needs: &[Class::Partition],
    },
    PlantedBug {
        id: "P26",
        planted_in: &[PlantedIn::Stores(StoreBug::MembershipKept)],
        what: "a node that starts from a checkpoint or a snapshot uses its first membership",
        // Between two observations it may have been elected, or have committed, by a majority of the old membership.
        invariants: &["membership", "I-4", "I-3", "I-1"],
        budget: 100,
        needs: &[Class::Churn],
    },
    PlantedBug {
        id: "P27",
        planted_in: &[PlantedIn::Code(Bug::P27)],
        what: "a will is published although its client has lost the right",
        invariants: &["I-52"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P28",
        planted_in: &[PlantedIn::Code(Bug::P28)],
        what: "requests between nodes have no deadline, and wait for a lost answer",
        invariants: &["I-61"],
        budget: 200,
        needs: &[Class::OneWay],
    },
    PlantedBug {
        id: "P31",
        planted_in: &[PlantedIn::Stores(StoreBug::IndexRowsKept)],
        what: "the row of a former key stays in the index",
        // In the view with a function, a difference between nodes is reported first.
        invariants: &["I-70", "I-71"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P32",
        planted_in: &[PlantedIn::Stores(StoreBug::IndexPositionFirst)],
        what: "the position of an index is saved before its rows",
        // In the view with a function, a difference between nodes is reported first.
        invariants: &["I-70", "I-71"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P33",
        planted_in: &[PlantedIn::Code(Bug::P33)],
        what: "an index misses deletions whose tombstones are gone, as after an installed snapshot",
        // In the view with a function, a difference between nodes is reported first.
        invariants: &["I-70", "I-71"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P34",
        planted_in: &[PlantedIn::Code(Bug::P34)],
        what: "a removed value stays in the sum",
        invariants: &["I-70"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P35",
        planted_in: &[PlantedIn::Simulator(Part::Functions)],
        what: "a function's variable outlives the record",
        invariants: &["I-71"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P36",
        planted_in: &[PlantedIn::Code(Bug::P36)],
        what: "a query does not wait for the index",
        invariants: &["I-72"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P37",
        planted_in: &[PlantedIn::Code(Bug::P37)],
        what: "a lagging follower of a view does not receive deletions",
        invariants: &["I-73"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P38",
        planted_in: &[PlantedIn::Code(Bug::P38)],
        what: "a node changes over to a replacement as soon as it has built it",
        invariants: &["I-74"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P39",
        planted_in: &[PlantedIn::Code(Bug::P39)],
        what: "an interrupted step of an index is not repeated",
        invariants: &["I-75"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P41",
        planted_in: &[PlantedIn::Code(Bug::P41)],
        what: "the last revision to arrive becomes the value of the topic",
        invariants: &["I-83"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P42",
        planted_in: &[PlantedIn::Code(Bug::P42)],
        what: "a merge discards a branch that loses",
        // The clusters are equal if all of them discard it.
        invariants: &["I-80", "I-81"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P43",
        planted_in: &[PlantedIn::Code(Bug::P43)],
        what: "the id of a value does not depend on its parent",
        // Two branches get the same deletion. A tree keeps one parent, so the other branch vanishes, or stays live in
        // another cluster or at a reader.
        invariants: &["I-82", "I-81", "I-80", "I-84"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P44",
        planted_in: &[PlantedIn::Code(Bug::P44)],
        what: "the time of a value may be earlier than that of another branch",
        invariants: &["I-83"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P45",
        planted_in: &[PlantedIn::Code(Bug::P45)],
        what: "a job writes its checkpoint before the documents are committed",
        invariants: &["I-80"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P46",
        planted_in: &[PlantedIn::Code(Bug::P46)],
        what: "checkpoints survive a restore",
        invariants: &["I-84"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P47",
        planted_in: &[PlantedIn::Code(Bug::P47)],
        what: "history is cut before the merge instead of after it",
        invariants: &["I-81"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P48",
        planted_in: &[PlantedIn::Code(Bug::P48)],
        what: "a merge does not revise first, and overwrites the value of a device",
        invariants: &["I-83"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P49",
        planted_in: &[PlantedIn::Code(Bug::P49)],
        what: "the right to read is checked for the database, and not for each document",
        invariants: &["I-50"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P50",
        planted_in: &[PlantedIn::Code(Bug::P50)],
        what: "a connection keeps the decisions of former rules",
        // It may read or write first.
        invariants: &["I-52", "I-51"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P51",
        planted_in: &[PlantedIn::Code(Bug::P51)],
        what: "stored values are selected by the client's filter, not by its rights",
        invariants: &["I-51"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P53",
        planted_in: &[PlantedIn::Code(Bug::P53)],
        what: "the answer to a writer without the right to read depends on the stored value",
        invariants: &["I-50"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P54",
        planted_in: &[PlantedIn::Code(Bug::P54)],
        what: "a shared subscription gives messages to a member that has lost the right to read them",
        invariants: &["I-51"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P56",
        planted_in: &[PlantedIn::Code(Bug::P56)],
        what: "a batch that was judged by older rules is applied",
        invariants: &["I-52"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P57",
        planted_in: &[PlantedIn::Code(Bug::P57)],
        what: "after a restart or a snapshot, the rules do not apply until they change",
        // Everything is permitted.
        invariants: &["I-51", "I-52", "I-50"],
        budget: 50,
        needs: &[Class::Crash],
    },
    PlantedBug {
        id: "P58",
        planted_in: &[PlantedIn::Code(Bug::P58)],
        what: "a `deny` whose placeholder has no value matches nothing",
        // A client may make use of it before the end, when the decisions are compared with the log's.
        invariants: &["I-58", "I-52"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P59",
        planted_in: &[PlantedIn::Code(Bug::P59)],
        what: "a session is resumed by another user",
        // Whether a session is resumed or replaced also decides on its will.
        invariants: &["I-57", "I-26"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P-sequence",
        planted_in: &[PlantedIn::Code(Bug::Sequence)],
        what: "only the highest number of a writer is recognised as a repetition",
        invariants: &["I-14"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "P-tie",
        planted_in: &[PlantedIn::Code(Bug::UnbrokenTie)],
        what: "a client's write loses against a greater payload with the same timestamp",
        invariants: &["I-17", "I-7"],
        budget: 100,
        needs: &[],
    },
    PlantedBug {
        id: "P-late",
        planted_in: &[PlantedIn::Entries(entries::deadlines_ignored)],
        what: "a batch is applied after its deadline",
        // Its client got no answer, and has meanwhile resent the command to another node. If the batch only ends a connection,
        // it changes which wills are due.
        invariants: &["refused", "I-14", "I-26"],
        budget: 100,
        needs: &[Class::Partition],
    },
    PlantedBug {
        id: "P-gap",
        planted_in: &[
            PlantedIn::Code(Bug::Gap),
            PlantedIn::Entries(entries::batches_applied_after_gap),
        ],
        what: "a batch is applied although one before it is missing",
        // If the batch changes no topic, only the position of its origin differs from the log's.
        invariants: &["I-14", "I-7"],
        budget: 200,
        needs: &[Class::Partition],
    },
    PlantedBug {
        id: "P-half",
        planted_in: &[PlantedIn::Stores(StoreBug::ChangeMissing)],
        what: "a checkpoint covers half a batch",
        // A node that restarts from it before it is observed has another state than the others.
        invariants: &["I-9", "I-7"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "P-joint",
        planted_in: &[PlantedIn::Code(Bug::Joint)],
        what: "a change of voters that a previous leader began is not finished",
        invariants: &["goals"],
        budget: 100,
        needs: &[Class::Churn],
    },
    PlantedBug {
        id: "P-receipt",
        planted_in: &[PlantedIn::Entries(entries::keys_dropped)],
        what: "a repeated request with an idempotency key is decided again",
        invariants: &["bank"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "P-isolation",
        planted_in: &[PlantedIn::Entries(entries::later_conditions_dropped)],
        what: "a transaction decides only its first condition",
        invariants: &["bank"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "unrecorded",
        planted_in: &[PlantedIn::Code(Bug::Unrecorded)],
        what: "a history misses the deletions that are not the first change of their revision",
        // The deleted value is lost too, so a feed that reaches it gets status 500.
        invariants: &["history", "protocol"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "overtrim",
        planted_in: &[PlantedIn::Code(Bug::Overtrim)],
        what: "a trim drops one change after the horizon",
        invariants: &["history"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "clobber",
        planted_in: &[PlantedIn::Code(Bug::Clobber)],
        what: "a revert replaces a change that its client has not seen",
        // If no answer shows it before the end, the state still differs from the log's.
        invariants: &["history", "I-7"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "rollback",
        planted_in: &[PlantedIn::Code(Bug::Rollback)],
        what: "a node takes part on an earlier copy of its disk",
        // It lacks entries that it has acknowledged, so a node without them can be elected.
        invariants: &["I-45", "I-3"],
        budget: 50,
        needs: &[Class::Rollback],
    },
    PlantedBug {
        id: "duplicate",
        planted_in: &[PlantedIn::Code(Bug::Duplicate)],
        what: "a clone is taken for a node that has moved",
        invariants: &["I-45"],
        budget: 50,
        needs: &[Class::Clone],
    },
    PlantedBug {
        id: "leader-clock",
        planted_in: &[PlantedIn::Code(Bug::LeaderClock)],
        what: "log time follows the clock of each new leader",
        invariants: &["I-66"],
        budget: 50,
        needs: &[Class::ClockJump, Class::Pause],
    },
    PlantedBug {
        id: "failures",
        planted_in: &[PlantedIn::Code(Bug::EndlessFailures)],
        what: "a group without a limit of deliveries repeats a failing message for ever",
        invariants: &["I-98"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "replay",
        planted_in: &[PlantedIn::Code(Bug::ReplayedCommand)],
        what: "a command that a keep rule has stored is replayed",
        invariants: &["I-98", "I-90"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "attachments",
        planted_in: &[PlantedIn::Code(Bug::DroppedAttachments)],
        what: "a value replaces a document together with its attachments",
        invariants: &["I-98"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "presence",
        planted_in: &[PlantedIn::Code(Bug::ExpiringPresence)],
        what: "the presence of an offline user expires",
        invariants: &["I-98"],
        budget: 50,
        needs: &[],
    },
    PlantedBug {
        id: "keep+quota",
        planted_in: &[PlantedIn::Code(Bug::KeepOverQuota)],
        what: "a keep rule stores a value although a quota is full",
        invariants: &["I-92"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "letter+quota",
        planted_in: &[PlantedIn::Code(Bug::LetterOverQuota)],
        what: "a full quota refuses a dead letter, whose message is lost",
        invariants: &["I-35"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "source+keep",
        planted_in: &[PlantedIn::Code(Bug::UnkeptImport)],
        what: "keep rules do not apply to the messages of a source",
        invariants: &["I-90"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "retry+tenant",
        planted_in: &[PlantedIn::Code(Bug::RetryAcrossTenants)],
        what: "a dead letter is sent again to the group of that name in another tenant",
        invariants: &["I-93"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "keep+rights",
        planted_in: &[PlantedIn::Code(Bug::UnauthorizedCopy)],
        what: "a message is not authorized if a keep rule needs the placeholders of its client",
        invariants: &["I-52"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "keep+deny",
        planted_in: &[PlantedIn::Code(Bug::KeepDespiteDeny)],
        what: "a keep rule stores an event under a topic that a deny rule excludes for its publisher",
        invariants: &["I-52"],
        budget: 30,
        needs: &[],
    },
    PlantedBug {
        id: "outage",
        planted_in: &[PlantedIn::Code(Bug::OutageAsSilence)],
        what: "alerts count an outage of the cluster as the silence of devices",
        invariants: &["I-96"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "duration",
        planted_in: &[PlantedIn::Code(Bug::RestartedDuration)],
        what: "a node that takes over an alert starts the durations of its pending objects again",
        invariants: &["I-96"],
        budget: 20,
        needs: &[],
    },
    PlantedBug {
        id: "forgery",
        planted_in: &[PlantedIn::Code(Bug::UnseenForgery)],
        what: "an alert does not notice that a client has written its topic",
        invariants: &["I-97"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "evidence",
        planted_in: &[PlantedIn::Code(Bug::ExpiryAsEvidence)],
        what: "an expired value clears the alert that it has raised",
        invariants: &["I-96"],
        budget: 10,
        needs: &[],
    },
    PlantedBug {
        id: "interruption",
        planted_in: &[PlantedIn::Code(Bug::UnseenInterruption)],
        what: "the duration of an alert goes on after a short state that ends its condition",
        invariants: &["I-96"],
        budget: 40,
        needs: &[],
    },
    PlantedBug {
        id: "row",
        planted_in: &[PlantedIn::Code(Bug::UnjudgedRow)],
        what: "alerts that follow a table do not judge a changed row",
        invariants: &["I-97"],
        // Few nodes still follow a table of so few rooms when the cluster is healthy again.
        budget: 200,
        needs: &[],
    },
    PlantedBug {
        id: "cell",
        planted_in: &[PlantedIn::Code(Bug::PatchedSharedCell)],
        what: "a record replaces a cell that also comes from other topics",
        invariants: &["I-76", "I-77", "I-23"],
        budget: 30,
        needs: &[],
    },
];

/// Finds a bug by its id.
#[must_use]
pub fn find(id: &str) -> Option<&'static PlantedBug> {
    BUGS.iter().find(|bug| bug.id.eq_ignore_ascii_case(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_tell_bugs_apart() {
        for bug in BUGS {
            assert_eq!(find(bug.id).map(|found| found.what), Some(bug.what), "{}", bug.id);
            let is_complete = bug.budget > 0 && !bug.invariants.is_empty() && !bug.planted_in.is_empty();
            assert!(is_complete, "{}", bug.id);
        }
    }
}
