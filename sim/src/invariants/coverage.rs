//! I-65: a set of seeds without the expected events proves nothing.
//!
//! Each run counts its events. Over a set of seeds none of the [`REQUIRED`] may be zero.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::i71_equal_rows::pairs;
use crate::combined;
use crate::history::{Answer, Finished, Operation, PastContent};
use crate::model::{Outcome, Replay, SessionWhat, What};

/// Events that a set of seeds must contain.
pub const REQUIRED: &[&str] = &[
    LEADER_CHANGES,
    SNAPSHOT_INSTALLS,
    ORIGIN_RESENDS,
    TORN_TAILS,
    FAILPOINTS,
    RARE,
    REPEATS,
    REFUSED_CORRUPTIONS,
    REFUSED_READS,
    "unknown writes",
    "resent messages",
    "superseded writes",
    "failed conditions",
    "expired topics",
    "deletes forgotten",
    "resumed subscriptions",
    "takeovers",
    "sessions resumed",
    "fenced commands",
    "numbers repeated",
    RECEIPTS,
    LATE_RECEIPTS,
    SHARED_RECEIPTS,
    "wills published",
    "sessions ended",
    "learners added",
    "voters added",
    "votes taken away",
    "members removed",
    "two sets of voters",
    JOINT_CRASHES,
    SNAPSHOT_BEGINNINGS,
    TRANSFERS,
    ELECTIONS,
    BLANK_RETURNS,
    REFUSED_ROLLBACKS,
    REPLACED_STATES,
    REFUSED_CLONES,
    MEMBER_ACCEPTANCES,
    MEMBER_REFUSALS,
    MEMBER_GOALS,
    REMOVALS,
    "changes of rules",
    "batches judged again",
    "wills refused",
    "limited copies",
    "limited lists",
    FAILOVER_REVOCATIONS,
];

/// The same for the scenario `views`.
pub const REQUIRED_OF_VIEWS: &[&str] = &[
    LEADER_CHANGES,
    SNAPSHOT_INSTALLS,
    SNAPSHOT_BEGINNINGS,
    "deletes forgotten",
    VIEW_QUERIES,
    VIEW_PAIRS,
    VIEW_COPIES,
    VIEW_CHANGE_OVERS,
    VIEW_PAGES_ELSEWHERE,
    VIEW_FEEDS_MOVED[0],
    VIEW_FEEDS_MOVED[1],
    VIEW_FEEDS_RESET[0],
    VIEW_FEEDS_RESET[1],
    VIEW_REMOVALS,
    VIEW_PAUSES,
];

/// The same for the scenario `history`.
pub const REQUIRED_OF_HISTORY: &[&str] = &[
    LEADER_CHANGES,
    SNAPSHOT_INSTALLS,
    "deletes forgotten",
    "expired topics",
    HISTORY_LISTS,
    HISTORY_CHANGES,
    HISTORY_LATE,
    HISTORY_TRIMS,
    HISTORY_CHARTS,
    HISTORY_REVERTS,
    HISTORY_OVERTAKEN,
];

/// The same for the scenario `mesh`.
pub const REQUIRED_OF_MESH: &[&str] = &[
    LEADER_CHANGES,
    SNAPSHOT_INSTALLS,
    MESH_VALUES,
    MESH_EXPIRING,
    MESH_DELETIONS,
    MESH_EDITS,
    MESH_OFFLINE_EDITS,
    MESH_RESOLUTIONS,
    MESH_CONFLICTS,
    MESH_LOST_EDITS,
    MESH_LONG_HISTORIES,
    MESH_RESUMED_SYNCS,
    MESH_FEED_ROWS,
    MESH_LIMITED_ROWS,
    MESH_TRANSFERS,
    MESH_RESTORES,
];

/// The same for the scenario `links`.
pub const REQUIRED_OF_LINKS: &[&str] = &[
    LEADER_CHANGES,
    LINKS_KEPT,
    LINKS_CARRIED,
    LINKS_ECHOES,
    LINKS_LETTERS,
    LINKS_CLONES,
    LINKS_ROLLBACKS,
    LINKS_CUTS,
    LINKS_FORGETTINGS,
    LINKS_WITHDRAWALS,
];

/// The same for the scenario `founding`.
pub const REQUIRED_OF_FOUNDING: &[&str] = &[
    FOUNDINGS,
    FOUNDING_READS,
    FOUNDING_MINORITIES_EMPTIED,
    FOUNDING_MAJORITIES_EMPTIED,
    FOUNDING_DIRECTORIES_OF_0_2,
];

/// The same for the scenario `listed`: the names of its events.
pub const REQUIRED_OF_LISTED: &[&str] = &[
    LISTED_FOUNDINGS,
    LISTED_ADOPTIONS,
    LISTED_GROWTHS,
    LISTED_SHRINKS,
    LISTED_OLD_DISKS,
    LISTED_OVERLAPS,
    LISTED_REPLACEMENTS,
    LISTED_REPAIRS,
    LISTED_ABSENCES,
    LISTED_ROLLING_RESTARTS,
    LISTED_RECOVERIES,
];

/// The same for the scenario `fleet`.
pub const REQUIRED_OF_FLEET: &[&str] = &[FLEET_RECEIPTS, FLEET_DROPPED, FLEET_SESSION_GAPS, FLEET_GROUP_GAPS];

/// The same for the scenario `workers`.
pub const REQUIRED_OF_WORKERS: &[&str] = &[WORKERS_DONE, WORKERS_DEAD_LETTERS, FLEET_GROUP_GAPS];

/// The same for the scenario `sinks`.
pub const REQUIRED_OF_SINKS: &[&str] = &[FLEET_RECEIPTS, FLEET_SESSION_GAPS, SINK_REPETITIONS];

/// The same for the scenario `alerts`.
pub const REQUIRED_OF_ALERTS: &[&str] = &[ALERTS_ON_TIME, ALERTS_KEPT, ALERTS_UNKNOWN, ALERT_OUTAGES];
/// The same for the scenario `queries`.
pub const REQUIRED_OF_QUERIES: &[&str] = &[QUERY_STATES, QUERY_RIGHTS_CHANGES];

/// Runs of the scenario `combined`, whose features name their own [events](combined::required_events).
pub const COMBINED_RUNS: &str = "combined runs";

/// States of live results that were checked.
pub const QUERY_STATES: &str = "states of live results";
/// Changes of the rights of their readers.
pub const QUERY_RIGHTS_CHANGES: &str = "changes of rights beside live results";

/// Items that a webhook has got more than once.
pub const SINK_REPETITIONS: &str = "items repeated by sinks";

/// Messages that members of a group with a policy have acknowledged.
pub const WORKERS_DONE: &str = "messages done by workers";
/// Messages that this group has given up.
pub const WORKERS_DEAD_LETTERS: &str = "dead letters";

/// Messages that devices, the archive and the group have received.
pub const FLEET_RECEIPTS: &str = "fleet messages received";
/// Those that retention has dropped instead.
pub const FLEET_DROPPED: &str = "fleet messages dropped";
/// Notices of that to the archive.
pub const FLEET_SESSION_GAPS: &str = "gaps of a session";
/// Notices of that to members of the group.
pub const FLEET_GROUP_GAPS: &str = "gaps of a group";

/// Clusters that were founded under faults, and then served at every node.
pub const FOUNDINGS: &str = "foundings";
/// Linearizable reads that had to contain a write.
pub const FOUNDING_READS: &str = "founding reads checked";
/// Clusters that lost the disks of a minority.
pub const FOUNDING_MINORITIES_EMPTIED: &str = "minorities emptied";
/// Clusters that lost the disks of a majority.
pub const FOUNDING_MAJORITIES_EMPTIED: &str = "majorities emptied";
/// Clusters whose directories had the form of version 0.2 at that time.
pub const FOUNDING_DIRECTORIES_OF_0_2: &str = "directories of 0.2";

/// Clusters that listed nodes have founded.
pub const LISTED_FOUNDINGS: &str = "foundings from a list";
/// Clusters with `bootstrap` whose nodes got a list one at a time.
pub const LISTED_ADOPTIONS: &str = "changes to a list";
/// Lists that gained nodes.
pub const LISTED_GROWTHS: &str = "longer lists";
/// Lists that lost nodes.
pub const LISTED_SHRINKS: &str = "shorter lists";
/// Removed nodes that started on their old data.
pub const LISTED_OLD_DISKS: &str = "returns with old data";
/// Lists that changed again before the members had followed.
pub const LISTED_OVERLAPS: &str = "overlapping lists";
/// Minorities that lost their disks.
pub const LISTED_REPLACEMENTS: &str = "replaced minorities";
/// Minorities whose stored bytes rotted.
pub const LISTED_REPAIRS: &str = "repaired minorities";
/// Listed members that were down for long.
pub const LISTED_ABSENCES: &str = "long absences";
/// Restarts of all nodes with a drain, one at a time.
pub const LISTED_ROLLING_RESTARTS: &str = "rolling restarts";
/// Clusters that were recovered after a majority had lost its disks.
pub const LISTED_RECOVERIES: &str = "recoveries";

/// Acknowledged values without expiry.
pub const MESH_VALUES: &str = "mesh values";
/// Acknowledged values with expiry.
pub const MESH_EXPIRING: &str = "mesh expiring values";
/// Deleted topics.
pub const MESH_DELETIONS: &str = "mesh deletions";
/// Acknowledged edits over `/couch`.
pub const MESH_EDITS: &str = "mesh edits";
/// Edits of roamers.
pub const MESH_OFFLINE_EDITS: &str = "mesh offline edits";
/// Resolved conflicts.
pub const MESH_RESOLUTIONS: &str = "mesh resolutions";
/// Documents in conflict at the end, in the first cluster.
pub const MESH_CONFLICTS: &str = "mesh conflicts";
/// Listed edits that values have closed, in the first cluster.
pub const MESH_LOST_EDITS: &str = "mesh lost edits";
/// Revisions with more ancestors than a cluster keeps.
pub const MESH_LONG_HISTORIES: &str = "mesh long histories";
/// Syncs of roamers that began at a checkpoint.
pub const MESH_RESUMED_SYNCS: &str = "mesh resumed syncs";
/// Rows that the follower with all rights has read.
pub const MESH_FEED_ROWS: &str = "mesh feed rows";
/// Rows that the follower with limited rights has read.
pub const MESH_LIMITED_ROWS: &str = "mesh limited rows";
/// Requests with which jobs sent or fetched revisions.
pub const MESH_TRANSFERS: &str = "mesh job transfers";
/// Clusters that were replaced by their backup.
pub const MESH_RESTORES: &str = "mesh restores";

/// Acknowledged messages that a rule has kept.
pub const LINKS_KEPT: &str = "kept messages";
/// Messages that sources have written.
pub const LINKS_CARRIED: &str = "source messages";
/// Messages that the sinks of sites have set aside.
pub const LINKS_LETTERS: &str = "dead letters of links";
/// Sites that have started from the image of another.
pub const LINKS_CLONES: &str = "cloned sites";
/// Clusters that were put back to their images.
pub const LINKS_ROLLBACKS: &str = "rolled-back clusters";
/// Times that the other broker has closed all connections.
pub const LINKS_CUTS: &str = "cuts by the other broker";
/// Times that it has lost its sessions and retained messages.
pub const LINKS_FORGETTINGS: &str = "losses of the other broker";
/// Times that it has refused everything.
pub const LINKS_WITHDRAWALS: &str = "withdrawn rights";
/// Messages that sources have recognized as those of their own cluster.
pub const LINKS_ECHOES: &str = "source echoes";

/// Lists as of an earlier moment.
const HISTORY_LISTS: &str = "history lists";
/// Items of the feed of every change.
const HISTORY_CHANGES: &str = "history changes followed";
/// Late values among them.
const HISTORY_LATE: &str = "history late values";
/// Feeds that began again at a horizon which had moved.
const HISTORY_TRIMS: &str = "history feeds after trims";
/// Charts, each of a random order of arrival.
const HISTORY_CHARTS: &str = "history charts";
/// Answered reverts that changed topics.
const HISTORY_REVERTS: &str = "history reverts";
/// Topics that changed between the comparison of a revert and its commit.
const HISTORY_OVERTAKEN: &str = "history reverts overtaken";

/// Runs of the scenario `alerts`.
pub const ALERT_RUNS: &str = "runs with alerts";
/// Checks of an alert topic in a healthy cluster, whose values decide about it.
pub const ALERTS_ON_TIME: &str = "alerts that were on time";
/// The same for a raised alert whose values decide nothing.
pub const ALERTS_KEPT: &str = "alerts that have kept their state";
/// Transitions to a state that a lost value keeps.
pub const ALERTS_UNKNOWN: &str = "unknown alerts";
/// Outages of a cluster that has alerts.
pub const ALERT_OUTAGES: &str = "outages with alerts";
/// Answered queries of views.
pub const VIEW_QUERIES: &str = "view queries";
/// Answers that were compared with another node's.
pub const VIEW_PAIRS: &str = "view answers paired";
/// Complete copies of followers.
pub const VIEW_COPIES: &str = "view copies";
/// Replacements that became active.
pub const VIEW_CHANGE_OVERS: &str = "view change-overs";
/// Pages from another node than the first page.
pub const VIEW_PAGES_ELSEWHERE: &str = "view pages elsewhere";
/// Followers of rows, and of groups, that resumed at another node.
pub const VIEW_FEEDS_MOVED: [&str; 2] = ["view row feeds moved", "view group feeds moved"];
/// Followers of rows, and of groups, that had to discard their copy.
pub const VIEW_FEEDS_RESET: [&str; 2] = ["view row feeds reset", "view group feeds reset"];
/// Topics and groups that left the copy of a follower.
pub const VIEW_REMOVALS: &str = "view removals followed";
/// Interrupted builds and steps of indexes. Counted by the run.
pub const VIEW_PAUSES: &str = "view indexes paused";

/// Changes that took rights away, during which a new leader was elected. Counted by the run.
pub const FAILOVER_REVOCATIONS: &str = "failover revocations";

/// Crashes while one set of voters was replacing another. Counted by the cluster.
pub const JOINT_CRASHES: &str = "crashes in between";
/// Nodes that joined later and started with a snapshot. Counted by the run.
pub const SNAPSHOT_BEGINNINGS: &str = "learners by snapshot";
/// Leadership transfers. Counted by the cluster.
pub const TRANSFERS: &str = "leaders told to go";
/// Triggered elections. Counted by the cluster.
pub const ELECTIONS: &str = "elections forced";
/// Nodes that restarted without their data. Counted by the cluster.
pub const BLANK_RETURNS: &str = "blank returns";
/// Nodes that found their disk rolled back.
pub const REFUSED_ROLLBACKS: &str = "refused rollbacks";
/// Damaged states that were replaced while their nodes voted.
pub const REPLACED_STATES: &str = "replaced states";
/// Clones that found their original running.
pub const REFUSED_CLONES: &str = "refused clones";

/// Membership requests of the run. Counted by the cluster, like the following ones.
pub const MEMBER_REQUESTS: &str = "members requests";
/// Accepted membership requests; each part of a request counts separately.
pub const MEMBER_ACCEPTANCES: &str = "members accepted";
/// Refused membership requests.
pub const MEMBER_REFUSALS: &str = "members refused";
/// Accepted membership changes that took effect while faults occurred.
pub const MEMBER_GOALS: &str = "members goals reached";
/// Nodes that stopped because they were removed.
pub const REMOVALS: &str = "members stopped";

/// Runs in which an entry of the log was not read in time, so nothing was checked against the log.
pub const UNREAD_LOGS: &str = "logs not read in full";
/// Messages on a connection that its client had already replaced.
pub const LATE_RECEIPTS: &str = "receipts too late";
/// Messages that members of the shared subscription received.
pub const SHARED_RECEIPTS: &str = "shared receipts";
/// Messages that sessions received.
pub const RECEIPTS: &str = "session receipts";
/// Leaders that committed an entry, except the first of a run.
pub const LEADER_CHANGES: &str = "leader changes";
/// Snapshots that a follower installed. Counted by the cluster.
pub const SNAPSHOT_INSTALLS: &str = "snapshot installs";
/// Number of times an origin resent its batches in flight. Counted by the cluster.
pub const ORIGIN_RESENDS: &str = "origin resends";
/// Batches that an entry has applied in part.
pub const SPLIT_BATCHES: &str = "batches split";
/// Logs that ended with a torn record. Counted by the cluster.
pub const TORN_TAILS: &str = "torn tails";
/// Crashes just before or after a named step. Counted by the cluster.
pub const FAILPOINTS: &str = "failpoint crashes";
/// Rare behaviours triggered at fault points. Counted by the run.
pub const RARE: &str = "rare things";
/// Repeated requests and messages. Counted by the run.
pub const REPEATS: &str = "repeated requests";
/// Nodes that refused to start on a damaged log. Counted by the cluster.
pub const REFUSED_CORRUPTIONS: &str = "refused corruptions";
/// Successful transfers of the bank test.
pub const BANK_TRANSFERS: &str = "bank transfers";
/// Linearizable reads that were refused without a quorum.
pub const REFUSED_READS: &str = "minority reads refused";

/// Number of occurrences by event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage(BTreeMap<Cow<'static, str>, u64>);

impl Coverage {
    /// Counts the events in the records of clients and in the log.
    #[must_use]
    pub fn of(finished: &Finished<'_>) -> Self {
        let mut coverage = Self::default();
        let ids = finished
            .committed
            .values()
            .map(|entry| (entry.id.term, entry.id.leader));
        let changes = ids.clone().zip(ids.skip(1)).filter(|(one, next)| one != next).count();
        coverage.add(LEADER_CHANGES, changes as u64);
        coverage.count_members(finished);
        coverage.count_views(finished);
        coverage.count_past(finished);
        for operation in &finished.history.operations {
            coverage.count_answer(operation);
        }
        let mut serials: Vec<_> = finished
            .history
            .operations
            .iter()
            .filter_map(|one| one.call.serial())
            .collect();
        serials.sort_unstable();
        coverage.add(
            "resent messages",
            serials.windows(2).filter(|pair| pair[0] == pair[1]).count() as u64,
        );
        coverage.add("takeovers", finished.history.takeovers);
        for subscription in &finished.history.subscriptions {
            let resumed = subscription.since.is_some() && subscription.granted.is_some();
            coverage.add("resumed subscriptions", u64::from(resumed));
            coverage.add("replays begun anew", subscription.resets.len() as u64);
            coverage.add("deliveries", subscription.deliveries.len() as u64);
        }
        coverage.add(RECEIPTS, finished.history.receipts.len() as u64);
        let receipts = || finished.history.receipts.iter();
        coverage.add(LATE_RECEIPTS, receipts().filter(|one| one.is_late).count() as u64);
        coverage.add(SHARED_RECEIPTS, receipts().filter(|one| one.shared).count() as u64);
        coverage.add("receipts again", receipts().filter(|one| one.dup).count() as u64);
        let history = finished.history;
        coverage.add(BANK_TRANSFERS, history.transfers.len() as u64);
        coverage.add("bank audits", history.audits.len() as u64);
        let messages = history
            .receptions
            .iter()
            .map(|reception| reception.messages.len() as u64);
        coverage.add("limited deliveries", messages.sum());
        coverage.add("limited lists", history.limited_lists.len() as u64);
        coverage.add("limited marks", history.sightings.len() as u64);
        coverage.add("limited requests", history.limited.len() as u64);
        let complete = history
            .receptions
            .iter()
            .filter(|reception| reception.complete_at.is_some());
        coverage.add("limited copies", complete.count() as u64);
        coverage.add("sessions drained", finished.history.drained.len() as u64);
        if finished.replay.is_none() && !finished.committed.is_empty() {
            coverage.add(UNREAD_LOGS, 1);
        }
        if let Some(replay) = finished.replay {
            for step in replay.session_steps() {
                match step.what {
                    SessionWhat::Connected {
                        session_present: true, ..
                    } => coverage.add("sessions resumed", 1),
                    SessionWhat::Connected { .. } => coverage.add("sessions begun", 1),
                    SessionWhat::Ended => coverage.add("sessions ended", 1),
                    SessionWhat::Will { .. } => coverage.add("wills published", 1),
                    _ => {}
                }
            }
            coverage.add("batches not taken", replay.skipped().len() as u64);
            coverage.add(SPLIT_BATCHES, replay.split_count());
            coverage.add("batches judged again", replay.returned_at().len() as u64);
            coverage.add("changes of rules", replay.rules().len() as u64);
            coverage.add("wills refused", replay.refused_wills().len() as u64);
            coverage.add("deletes forgotten", replay.forgotten().len() as u64);
            coverage.add("origins opened", replay.origins_opened());
            for decision in replay.decisions() {
                match decision.outcome {
                    Outcome::TooLate => coverage.add("commands too late", 1),
                    Outcome::Fenced => coverage.add("fenced commands", 1),
                    Outcome::Repeated => coverage.add("numbers repeated", 1),
                    Outcome::Duplicate => coverage.add("QoS 2 duplicates refused", 1),
                    Outcome::Unchanged { .. } => coverage.add("identical writes", 1),
                    _ => {}
                }
            }
            let expired = replay
                .changes()
                .iter()
                .filter(|change| matches!(change.what, What::Expired { .. }));
            coverage.add("expired topics", expired.count() as u64);
        }
        coverage
    }

    fn count_past(&mut self, finished: &Finished<'_>) {
        let Some(replay) = finished.replay.filter(|_| !finished.history.past.is_empty()) else {
            return;
        };
        self.add("history runs", 1);
        self.add(HISTORY_OVERTAKEN, replay.overtaken_reverts());
        let (mut first_horizon, mut reached) = (None, 0);
        for answer in &finished.history.past {
            match &answer.content {
                PastContent::List { .. } => self.add(HISTORY_LISTS, 1),
                PastContent::Chart(_) => self.add(HISTORY_CHARTS, 1),
                PastContent::Revert { .. } => self.add(HISTORY_REVERTS, 1),
                PastContent::Feed { since, items } => {
                    self.add(HISTORY_CHANGES, items.len() as u64);
                    self.add(HISTORY_LATE, items.iter().filter(|item| item.is_late).count() as u64);
                    let is_trimmed = *since > *first_horizon.get_or_insert(*since) && *since != reached;
                    self.add(HISTORY_TRIMS, is_trimmed.into());
                    reached = answer.revision;
                }
            }
        }
    }

    fn count_views(&mut self, finished: &Finished<'_>) {
        let views = &finished.history.views;
        if views.queries.is_empty() {
            return;
        }
        views.events.iter().for_each(|event| self.add(event, 1));
        self.add("view runs", 1);
        self.add("view writes", views.writes.len() as u64);
        self.add(VIEW_QUERIES, views.queries.len() as u64);
        let healed_at = finished.settings.healed_at;
        let early = views
            .queries
            .iter()
            .filter(|query| Some(query.contents.invoked_at) < healed_at);
        self.add("view queries under faults", early.count() as u64);
        self.add(VIEW_PAIRS, pairs(&views.queries).count() as u64);
        self.add(VIEW_COPIES, views.copies.len() as u64);
        self.add(
            VIEW_CHANGE_OVERS,
            finished.replay.map_or(0, Replay::change_overs) as u64,
        );
    }

    /// Counts membership changes, from one settled membership to the next.
    fn count_members(&mut self, finished: &Finished<'_>) {
        let memberships = || {
            finished
                .committed
                .values()
                .filter_map(|entry| entry.membership.as_ref())
        };
        self.add(
            "two sets of voters",
            memberships().filter(|one| one.is_joint()).count() as u64,
        );
        let settled = || memberships().filter(|one| !one.is_joint());
        for (one, next) in settled().zip(settled().skip(1)) {
            let (were, are) = (one.members(), next.members());
            self.add("members removed", were.difference(&are).count() as u64);
            self.add("learners added", next.learners.difference(&were).count() as u64);
            let voted = were
                .iter()
                .filter(|id| one.has_vote(**id) && next.learners.contains(id));
            self.add("votes taken away", voted.count() as u64);
            let votes = are.iter().filter(|id| next.has_vote(**id) && !one.has_vote(**id));
            self.add("voters added", votes.count() as u64);
        }
    }

    fn count_answer(&mut self, operation: &Operation) {
        self.add("operations", 1);
        let is_read = operation.call.is_read();
        match &operation.answer {
            None | Some(Answer::Unknown(_)) if !is_read => self.add("unknown writes", 1),
            Some(Answer::Refused(reason)) if is_read && reason.starts_with("503") => self.add(REFUSED_READS, 1),
            Some(Answer::Refused(_)) if !is_read => self.add("refused writes", 1),
            Some(Answer::Written {
                superseded_by: Some(_), ..
            }) => self.add("superseded writes", 1),
            Some(Answer::ConditionFailed { .. }) => self.add("failed conditions", 1),
            Some(answer) if answer.is_certain() && !is_read => self.add("acknowledged writes", 1),
            _ => {}
        }
    }

    /// Counts `count` more of `name`.
    pub fn add(&mut self, name: &'static str, count: u64) {
        *self.0.entry(Cow::Borrowed(name)).or_default() += count;
    }

    /// As [`add`](Self::add), for an event whose name is computed.
    pub fn add_named(&mut self, name: String, count: u64) {
        *self.0.entry(Cow::Owned(name)).or_default() += count;
    }

    /// Adds the counters of another run.
    pub fn merge(&mut self, other: &Self) {
        for (name, count) in &other.0 {
            *self.0.entry(name.clone()).or_default() += count;
        }
    }

    /// Number of occurrences of `name`.
    #[must_use]
    pub fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// All counters by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(name, count)| (&**name, *count))
    }

    /// The required events that never occurred. If empty, the set of seeds counts.
    #[must_use]
    pub fn missing(&self) -> Vec<String> {
        let mut required = match self.get(COMBINED_RUNS) {
            0 => self.required().iter().map(ToString::to_string).collect(),
            _ => combined::required_events(),
        };
        required.retain(|name| self.get(name) == 0);
        required
    }

    /// The required events of the scenario that these counters come from.
    fn required(&self) -> &'static [&'static str] {
        if self.get(VIEW_QUERIES) > 0 {
            REQUIRED_OF_VIEWS
        } else if self.get(HISTORY_CHANGES) > 0 {
            REQUIRED_OF_HISTORY
        } else if self.get(MESH_OFFLINE_EDITS) > 0 {
            REQUIRED_OF_MESH
        } else if self.get(QUERY_RIGHTS_CHANGES) > 0 {
            REQUIRED_OF_QUERIES
        } else if self.get(ALERT_RUNS) > 0 {
            REQUIRED_OF_ALERTS
        } else if self.get(LINKS_KEPT) > 0 {
            REQUIRED_OF_LINKS
        } else if self.get(LISTED_FOUNDINGS) + self.get(LISTED_ADOPTIONS) > 0 {
            REQUIRED_OF_LISTED
        } else if self.get(FOUNDING_READS) > 0 {
            REQUIRED_OF_FOUNDING
        } else if self.get(SINK_REPETITIONS) > 0 {
            REQUIRED_OF_SINKS
        } else if self.get(WORKERS_DONE) > 0 {
            REQUIRED_OF_WORKERS
        } else if self.get(FLEET_RECEIPTS) > 0 {
            REQUIRED_OF_FLEET
        } else {
            REQUIRED
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::history::Consistency;

    #[test]
    fn a_run_is_counted() {
        let mut run = Run::new();
        run.log.term = 2;
        run.log.push(None);
        run.operation(put_call("a", 1), 0, 1, unknown());
        run.operation(put_call("a", 1), 0, 1, written(1));
        run.operation(get_call("a", Consistency::Linearizable), 0, 1, refused());
        let replay = Replay::of(&run.log.log).unwrap();
        let finished = Finished {
            replay: Some(&replay),
            ..Finished::new(run.at, &run.history, &run.log.log, &run.nodes, &run.settings)
        };
        let coverage = Coverage::of(&finished);
        for name in [
            LEADER_CHANGES,
            REFUSED_READS,
            "unknown writes",
            "resent messages",
            "acknowledged writes",
        ] {
            assert_eq!(coverage.get(name), 1, "{name}");
        }
    }

    #[test]
    fn what_never_happened_is_told() {
        let mut coverage = Coverage::default();
        assert_eq!(coverage.missing(), REQUIRED);
        let mut other = Coverage::default();
        REQUIRED.iter().for_each(|name| other.add(name, 1));
        coverage.merge(&other);
        assert!(coverage.missing().is_empty());
    }
}
