//! The invariants, one file each, and the [`Checker`] that checks them for a run.
//!
//! A check accepts everything that the design allows, and reports a violation in one sentence. Its tests are hand-made
//! histories, correct and incorrect ones. Six checks have a name instead of a number.
//!
//! | id | invariant | compares |
//! |---|---|---|
//! | I-1 | one leader in force at a time | every moment, the log |
//! | I-2 | committed logs agree | every moment |
//! | I-3 | a later leader has everything committed earlier | every moment |
//! | I-4 | committed entries stay in the log | every moment, the log |
//! | I-5 | committed entries are durable on a quorum | disks |
//! | I-6 | a node's log indexes are in order and never decrease | every moment |
//! | I-7 | nodes with the same applied index have the same state, which matches the log | every moment, the log |
//! | I-8 | maintained digest = scanned digest = digest of the model | the end |
//! | I-9 | a snapshot contains exactly the state at its index | snapshots |
//! | I-10 | clients see no change before it is durable on a quorum | disks, history |
//! | I-11 | linearizability | history |
//! | I-12 | no acknowledged write is lost | history, the end |
//! | I-13 | clients read only values that were written | history |
//! | I-14 | a request is applied at most once | history |
//! | I-15 | reads with `at_least` return that revision or a later one | history |
//! | I-16 | every list and local read returns a state that existed | history |
//! | I-17 | the newest timestamp wins | the log, the end |
//! | I-18 | apply is a pure function of the log | the log, the end |
//! | I-19 | a deleted topic stays deleted | history, the end |
//! | I-20 | a session has received all its messages at the end | history |
//! | I-21 | a QoS 2 message is delivered exactly once on both hops | history |
//! | I-22 | a publisher's writes of a topic keep their order | history |
//! | I-23 | a session has no gap, whichever node it resumes on | history |
//! | I-24 | a session exists if and only if CONNACK reports it | history |
//! | I-25 | a session has one connection in force | history |
//! | I-26 | a will that is due is published once | history, the end |
//! | I-27 | a message of a shared subscription is delivered to one member | history |
//! | I-28 | a subscriber receives the state at one revision, then later changes in order, of each topic the newest | history, every moment |
//! | I-29 | the cause of a disconnect is what has happened to the connection | history, the log |
//! | I-30 | an acknowledged message reaches its session or group, or lies in a gap of which that was notified | the scenario [`fleet`](crate::fleet) |
//! | I-31 | the traffic of others causes no gap | the same |
//! | I-32 | also around gaps, messages arrive in order, and those of QoS 2 once | the same |
//! | I-33 | in an ordered group, no message is done before an earlier one of its key | the scenario `workers` |
//! | I-34 | the target of a sink in the mode `state` ends with every acknowledged value | the scenario `sinks` |
//! | I-35 | each message of a sink, a group or a persistent session is counted once: as delivered, as a dead letter, or as dropped with its cause | the log; the scenarios `fleet`, `workers` and `sinks` |
//! | I-36 | a command of a replaced connection has no effect | the [reference replica](mod@crate::reference) |
//! | I-42 | the vote is on disk before entries of its term | every moment |
//! | I-45 | a damaged log is refused, never treated as a shorter one | every moment, disks |
//! | I-46 | a failed sync ends the process | every moment |
//! | I-47 | a linearizable read has every acknowledged write that some disk still has | the scenario [`founding`](crate::founding) |
//! | I-48 | listed nodes become the voters, an absent one stays, and ready ones have one cluster | the scenario `listed` |
//! | I-50 | no byte that a client receives shows what it may not read | history, every moment, the log |
//! | I-51 | nothing is delivered against the rules that a node has applied | history, every moment, the log |
//! | I-52 | every write in the log was permitted at its index, wills included | the log, history |
//! | I-56 | a client with limited rights receives everything that it may read | history, every moment, the log |
//! | I-57 | only one user ever uses a session | history, the log |
//! | I-58 | all nodes decide alike at the same log index, as the log's rules say | every moment, the log |
//! | I-60 | there is a leader soon after healing | every moment |
//! | I-61 | requests are answered after healing | history |
//! | I-62 | nodes converge | the end |
//! | I-63 | a node behind the purged log catches up | every moment, the end |
//! | I-64 | queues, buffers and tasks stay bounded | every moment |
//! | I-65 | a set of seeds has covered the expected events | [`coverage`] |
//! | I-66 | with a majority of right clocks, log time is never ahead, and catches up | every moment, the end |
//! | I-70 | rows and groups are what the definition makes of the state at their revision | history, the log |
//! | I-71 | nodes return equal rows at equal revisions | history |
//! | I-72 | a query of a view contains every write acknowledged before it | history |
//! | I-73 | a follower's copy equals the view | history, the log |
//! | I-74 | one definition answers at each revision | history, the log |
//! | I-75 | indexes catch up after healing | history |
//! | I-76 | each state of a live result was true at its revision, with the rights of that revision | the scenario [`queries`](crate::queries) |
//! | I-77 | a live result ends with the current one | the same |
//! | I-80 | linked clusters end with equal digests, leaves and records | the [mesh](crate::mesh) |
//! | I-81 | an edit wins, is listed as a conflict, is continued, or was ended on request | the mesh |
//! | I-82 | a revision has one content and one parent everywhere | the mesh |
//! | I-83 | the record is the winner, and only a newer value replaces a value | the mesh |
//! | I-84 | a resumed feed ends with the database's leaves; no checkpoint survives a restore | the mesh |
//! | I-85 | links fall silent, and carry a revision once | the mesh |
//! | I-90 | a kept message reaches sessions, and is the value of its topic | the mesh |
//! | I-91 | a message crosses a link in order, between Banyans once, or its loss is announced; none circles, and only one that has arrived counts as delivered | the scenario [`links`](crate::mesh::links); for a source, also `combined` |
//! | I-92 | a quota counts the stored values, and refuses exactly the writes that would exceed it | the scenario [`combined`](crate::combined) |
//! | I-93 | sessions, groups and dead letters of one tenant never reach another | the scenario `combined` |
//! | I-94 | once all is quiet, both ends of a link have equal values, or an alarm says why not | the scenario `links` |
//! | I-95 | no link stays stopped after the faults; a refusal of everything makes no dead letters | the same |
//! | I-96 | an alert is raised once and cleared once, each time with a cause in the values; an outage is no such cause | the scenarios `alerts` and `combined` |
//! | I-97 | in a healthy cluster, each alert topic follows its values within 2 s, also after a client has written it | the same |
//! | I-98 | a change wins a tie; a failing job becomes a dead letter; attachments and the presence of users stay | the scenario `combined` |
//! | membership | nodes at the same log index have the same membership | every moment |
//! | goals | the membership reaches the desired one after healing | the end of the [run](crate::run) |
//! | refused | refused requests have no effect | history |
//! | bank | a transaction takes effect once, and is seen whole or not at all | history |
//! | history | reads of the past and reverts agree with the log | history, the log |
//! | protocol | nodes comply with MQTT | history |

pub mod bank;
pub mod coverage;
mod divergence;
pub mod history;

#[cfg(test)]
mod checker_test;
mod i01_election_safety;
mod i02_log_matching;
mod i03_leader_completeness;
mod i04_committed_stays;
mod i05_durable_on_quorum;
mod i06_order_of_indexes;
pub(crate) mod i07_equal_state;
mod i08_digests;
mod i09_snapshots;
mod i10_visible_is_durable;
mod i11_linearizable;
mod i12_nothing_lost;
mod i13_no_phantom;
mod i14_at_most_once;
mod i15_at_least;
mod i16_states_that_were;
mod i17_newest_wins;
mod i18_pure_apply;
mod i19_deleted_stays;
mod i20_sessions_have_all;
mod i21_exactly_once;
mod i22_publisher_order;
mod i23_no_gap;
mod i24_session_present;
mod i25_one_connection;
mod i26_wills;
mod i27_shared;
mod i28_subscriptions;
mod i29_causes;
mod i36_replaced_connections;
mod i42_vote_before_entries;
mod i45_nothing_shorter;
mod i46_errors_end;
mod i50_canary;
mod i51_rules_applied;
mod i52_writes_permitted;
mod i56_readable_arrives;
mod i57_one_user;
mod i58_same_decisions;
mod i60_leader_after_healing;
mod i61_requests_answered;
mod i62_convergence;
mod i63_catch_up;
mod i64_bounded;
mod i66_right_time;
mod i70_exact_rows;
mod i71_equal_rows;
mod i72_fresh_queries;
mod i73_copies_of_views;
mod i74_one_definition;
mod i75_indexes_catch_up;
mod limited;
mod membership;
mod protocol;
mod quorum;
mod refused;
mod sessions;
#[cfg(test)]
mod testing;

pub(crate) use i06_order_of_indexes::STATES_GIVEN_UP;
pub(crate) use i26_wills::SETTLED_US;
pub(crate) use i46_errors_end::SYNC_ERRORS;

use crate::history::{CommittedLog, Finished, Invariant, Observation, Violation};
use crate::model::{Replay, ReplayError};

/// Invariants that are compared with the log's rules by their revision.
const BY_REVISION_OF_RULES: [&str; 4] = ["I-50", "I-51", "I-56", "I-58"];

/// Checks all invariants for one run.
pub struct Checker {
    invariants: Vec<Box<dyn Invariant>>,
    revisions: divergence::Revisions,
}

impl Checker {
    /// Creates all checks, in the order in which violations are reported: specific invariants before those that depend
    /// on them.
    #[must_use]
    pub fn new() -> Self {
        let invariants: Vec<Box<dyn Invariant>> = vec![
            Box::<i01_election_safety::ElectionSafety>::default(),
            Box::<i06_order_of_indexes::OrderOfIndexes>::default(),
            Box::<i02_log_matching::LogMatching>::default(),
            Box::<i04_committed_stays::CommittedStays>::default(),
            Box::<membership::SameMembers>::default(),
            Box::<i03_leader_completeness::LeaderCompleteness>::default(),
            Box::new(i42_vote_before_entries::VoteBeforeEntries),
            Box::<i45_nothing_shorter::NothingShorter>::default(),
            Box::<i46_errors_end::ErrorsEnd>::default(),
            Box::<i05_durable_on_quorum::DurableOnQuorum>::default(),
            Box::new(protocol::Protocol),
            Box::new(i36_replaced_connections::ReplacedConnections),
            Box::new(bank::Bank),
            Box::new(history::ExactPast),
            Box::<refused::Refused>::default(),
            Box::<i52_writes_permitted::WritesPermitted>::default(),
            Box::<i58_same_decisions::SameDecisions>::default(),
            Box::<i57_one_user::OneUser>::default(),
            Box::<i51_rules_applied::RulesApplied>::default(),
            Box::<i50_canary::Canary>::default(),
            Box::<i56_readable_arrives::ReadableArrives>::default(),
            Box::<i14_at_most_once::AtMostOnce>::default(),
            Box::new(i26_wills::Wills),
            Box::new(i29_causes::Causes),
            Box::new(i21_exactly_once::ExactlyOnce),
            Box::new(i25_one_connection::OneConnection),
            Box::new(i19_deleted_stays::DeletedStays),
            Box::<i07_equal_state::EqualState>::default(),
            Box::new(i12_nothing_lost::NothingLost),
            Box::new(i17_newest_wins::NewestWins),
            Box::new(i13_no_phantom::NoPhantom),
            Box::<i10_visible_is_durable::VisibleIsDurable>::default(),
            Box::new(i11_linearizable::Linearizable),
            Box::new(i15_at_least::AtLeast),
            Box::new(i16_states_that_were::StatesThatWere),
            Box::new(i24_session_present::SessionPresent),
            Box::new(i23_no_gap::NoGap),
            Box::new(i27_shared::Shared),
            Box::new(i20_sessions_have_all::SessionsHaveAll),
            Box::new(i22_publisher_order::PublisherOrder),
            Box::<i28_subscriptions::Subscriptions>::default(),
            Box::<i09_snapshots::Snapshots>::default(),
            Box::new(i08_digests::Digests),
            Box::new(i18_pure_apply::PureApply),
            Box::<i60_leader_after_healing::LeaderAfterHealing>::default(),
            Box::new(i61_requests_answered::RequestsAnswered),
            Box::new(i62_convergence::Convergence),
            Box::<i63_catch_up::CatchUp>::default(),
            Box::new(i74_one_definition::OneDefinition),
            Box::new(i70_exact_rows::ExactRows),
            Box::new(i71_equal_rows::EqualRows),
            Box::new(i72_fresh_queries::FreshQueries),
            Box::new(i75_indexes_catch_up::IndexesCatchUp),
            Box::new(i73_copies_of_views::CopiesOfViews),
            Box::<i64_bounded::Bounded>::default(),
            Box::<i66_right_time::RightTime>::default(),
        ];
        Self {
            invariants,
            revisions: divergence::Revisions::default(),
        }
    }

    /// Checks one moment. Moments must be passed in order.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        self.revisions.add(observation);
        self.invariants
            .iter_mut()
            .try_for_each(|invariant| invariant.observe(observation))
    }

    /// Checks the whole run, with its committed log replayed through the model. If all nodes purged an entry before it
    /// was read, the log cannot be replayed, and the observations of nodes and clients are only compared with each
    /// other.
    ///
    /// # Errors
    /// Every violated invariant, in the order of [`new`](Self::new), but those last that may follow from others; at least
    /// one.
    pub fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Vec<Violation>> {
        let replay = match Replay::under(finished.committed, finished.settings) {
            Ok(replay) => Some(replay),
            Err(ReplayError::Missing(_)) => None,
            Err(error) => return Err(vec![not_replayable(finished, &error)]),
        };
        let unread = CommittedLog::new();
        let finished = Finished {
            committed: if replay.is_some() { finished.committed } else { &unread },
            replay: replay.as_ref().filter(|_| !finished.committed.is_empty()),
            ..*finished
        };
        let invariants = self.invariants.iter_mut();
        let mut violations: Vec<_> = invariants
            .filter_map(|invariant| invariant.finish(&finished).err())
            .collect();
        if !self.revisions.agreement(&finished).is_whole() {
            // These violations may only follow from the one that has made the nodes differ from the log.
            violations.sort_by_key(|violation| BY_REVISION_OF_RULES.contains(&violation.invariant));
        }
        if violations.is_empty() { Ok(()) } else { Err(violations) }
    }

    /// The ids of all invariants.
    pub fn ids(&self) -> impl Iterator<Item = &'static str> {
        self.invariants.iter().map(|invariant| invariant.id())
    }
}

impl Default for Checker {
    fn default() -> Self {
        Self::new()
    }
}

fn not_replayable(finished: &Finished<'_>, error: &ReplayError) -> Violation {
    Violation {
        invariant: "I-4",
        at: finished.at,
        message: format!("the committed log cannot be replayed: {error}"),
    }
}
