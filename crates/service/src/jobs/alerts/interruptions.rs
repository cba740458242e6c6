//! Finds the pending objects whose condition has ended between two turns, and holds again at the second.
//!
//! The state has only the last version of each value. So this takes an object as it was at the first turn, and repeats the writes that
//! the node has dispatched since. An object with a single write needs none of that.

use std::collections::BTreeMap;
use std::convert::Infallible;

use banyan_broker::RecentEntries;
use banyan_consensus::changes::is_event;
use banyan_core::command::AlertState;
use banyan_core::keyspace::topic_key;
use banyan_core::planted::{Bug, planted};
use banyan_core::state::{Change, ChangeKind, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use banyan_document::Fit;
use banyan_document::alert::{Loss, Moment, Verdict};
use bytes::Bytes;

use super::fleet::{Fleet, read};
use super::judge::Turn;
use crate::objects::ObjectRows;
use crate::read::lists::{Row, row_bytes};

/// Each repeated write parses its object again. Beyond this much in one turn, the present state decides, so that one object delays no
/// other. Bytes.
const PARSED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The most memory of the rows of one object, bytes. An age reads all topics beneath its path.
const HELD_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The cost of a topic that the conditions do not read, as bytes.
const UNREAD_ROW_BYTES: usize = 16;

/// The state at the turn before, and all entries since.
pub(super) struct Between {
    pub former: StateSnapshot,
    pub entries: RecentEntries,
}

/// A change, with its root and the log time of its entry.
#[derive(Clone, Copy)]
struct Step<'a> {
    root: &'a str,
    change: &'a Change,
    at_us: u64,
}

impl Fleet {
    /// Whether one of its alerts has a duration.
    pub fn has_durations(&self) -> bool {
        self.judges.iter().any(|judge| judge.wait.duration_us > 0)
    }

    /// Starts the wait again of each pending object whose condition has ended `between` the last turn and this one.
    pub fn restart_interrupted(&mut self, turn: &mut Turn, between: Option<&Between>) -> Result<(), StoreError> {
        for judge in &mut self.judges {
            for (root, since_us) in std::mem::take(&mut judge.interrupted) {
                // The transition that ends this wait may have failed.
                let object = turn.snapshot.alert_object(&judge.name, &root)?;
                if object.is_some_and(|object| object.state.since_us == since_us) {
                    judge.interrupted.insert(root, since_us);
                }
            }
        }
        let alerts = &turn.snapshot.definitions().alerts;
        let has_pending = |name| alerts.get(name).is_some_and(|alert| alert.input.pending > 0);
        let waiting = Vec::from_iter(
            (0..)
                .zip(&self.judges)
                .filter_map(|(at, judge)| has_pending(&judge.name).then_some(at)),
        );
        let Some(between) = between.filter(|_| !waiting.is_empty()) else {
            return Ok(());
        };
        let mut steps = Vec::new();
        for batch in &between.entries.batches {
            let changes = batch.changes.iter();
            let changes = changes.filter(|change| !is_event(change) && self.roots.subtrees.matches(&change.topic));
            steps.extend(changes.map(|change| Step {
                root: self.roots.root_of(&change.topic),
                change,
                at_us: batch.log_time_us,
            }));
        }
        steps.sort_by_key(|step| step.root);
        for steps in steps.chunk_by(|one, other| one.root == other.root) {
            if let [first, _, ..] = steps
                && self.repeat(turn, between, steps, &waiting)?
            {
                self.judge_object(turn, first.root)?;
            }
        }
        Ok(())
    }

    /// Judges one object after each revision of its `steps`, by those of the `waiting` judges for which it is pending. Returns whether
    /// a wait has ended.
    fn repeat(
        &mut self,
        turn: &Turn,
        between: &Between,
        steps: &[Step<'_>],
        waiting: &[usize],
    ) -> Result<bool, StoreError> {
        let matters = |step: &&Step<'_>| {
            matches!(step.change.kind, ChangeKind::Delete(_)) || self.needs.include(step.root.len(), &step.change.topic)
        };
        let mut mattering = steps.iter().filter(matters);
        let (Some(first), Some(last)) = (mattering.next(), mattering.next_back()) else {
            return Ok(false);
        };
        let (root, last_revision) = (first.root, last.change.revision);
        let mut pending = Vec::<(usize, AlertState)>::new();
        for (at, judge) in waiting.iter().filter_map(|at| Some((*at, self.judges.get(*at)?))) {
            if first.change.revision < last_revision
                && let Some(object) = turn.snapshot.alert_object(&judge.name, root)?
            {
                pending.extend((!object.state.is_raised).then_some((at, object.state)));
            }
        }
        if pending.is_empty() || self.has_lost_writes(between, root) {
            return Ok(false);
        }
        let Some(mut rows) = self.rows_before(between, root)? else {
            return Ok(false);
        };
        let (pending_count, mut loss) = (pending.len(), Loss::Unexplained);
        let mut parsed_bytes = 0;
        for steps in steps.chunk_by(|one, other| one.change.revision == other.change.revision) {
            let Some(step) = steps
                .first()
                .filter(|step| step.change.revision < last_revision && !pending.is_empty())
            else {
                break;
            };
            for Change { topic, kind, .. } in steps.iter().map(|step| step.change) {
                rows.remove(&topic_key(topic));
                match kind {
                    ChangeKind::Put { record, .. } => {
                        let row = Some((topic.clone(), record.clone())).filter(|row| self.sees(row, root));
                        rows.extend(row.map(|row| (topic_key(topic), row)));
                    }
                    ChangeKind::Delete(deletion) if deletion.cause.expired_at_us().is_some() => loss = Loss::Expired,
                    _ => loss = Loss::Deleted,
                }
            }
            if !steps.iter().any(|step| matters(&step)) {
                continue;
            }
            if parsed_bytes > PARSED_BYTES_MAX {
                break;
            }
            let mut object = ObjectRows::after(&turn.snapshot.definitions().lapses);
            for row in rows.values() {
                parsed_bytes += match self.needs.include_payload(root.len(), &row.0) {
                    true => row_bytes(row),
                    false => UNREAD_ROW_BYTES,
                };
                object.push(row.clone(), root.len(), &self.needs);
            }
            let parsed = object.with_object(root, |object| Some(object?.parse_alone(self.needs.deciding())));
            let moment = Moment {
                now_us: step.at_us,
                ..turn.moment()
            };
            pending.retain(|(at, state)| {
                let Some(judge) = self.judges.get_mut(*at) else {
                    return false;
                };
                // The time of the turn that began the wait may be ahead of this entry.
                let now_us = moment.now_us.max(state.since_us);
                let Ok(judgement) = (judge.rule).judge(
                    (root, parsed.as_ref()),
                    Some(*state),
                    Moment { now_us, ..moment },
                    |_| Ok::<_, Infallible>(loss),
                );
                let goes_on =
                    matches!(judgement.verdict, Verdict::Holds | Verdict::Unknown) || planted(Bug::UnseenInterruption);
                if !goes_on {
                    judge.interrupted.insert(root.to_owned(), state.since_us);
                }
                goes_on
            });
        }
        Ok(pending.len() < pending_count)
    }

    /// Whether the conditions read a branch of the object at `root` that has written more than the node could keep.
    fn has_lost_writes(&self, between: &Between, root: &str) -> bool {
        let lost = &between.entries.lost;
        let is_read = |branch| TopicName::parse(branch).is_ok_and(|topic| self.needs.include(root.len(), &topic));
        lost.contain(root) || lost.beneath(root).any(is_read)
    }

    /// The rows of the object at `root` at the last turn, by their keys. `None` if it was too large to be judged.
    fn rows_before(&self, between: &Between, root: &str) -> Result<Option<BTreeMap<Bytes, Row>>, StoreError> {
        let (mut rows, mut bytes) = (BTreeMap::new(), 0);
        let object = read(&between.former, root, &self.needs, |row| {
            let is_seen = self.sees(row, root);
            if is_seen {
                bytes += row_bytes(row);
                if bytes <= HELD_BYTES_MAX {
                    rows.insert(topic_key(&row.0), row.clone());
                }
            }
            is_seen
        })?;
        let is_read = object.with_object(root, |object| object.is_none_or(|object| object.fit() != Fit::Nothing));
        Ok((is_read && bytes <= HELD_BYTES_MAX).then_some(rows))
    }
}
