//! A *judge* is one alert of a fleet, with its conditions compiled. It decides about one object at a time.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::command::{AlertState, Transition};
use banyan_core::feature::RECORDS_CAUSES;
use banyan_core::keyspace::TopicRecord;
use banyan_core::keyspace::job::alert::{AlertJob, alert_topic};
use banyan_core::keyspace::job::lapse::{LapseKind, Lapses};
use banyan_core::planted::{Bug, planted};
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_document::alert::{Judgement, Loss, Moment, Rule, Verdict, Wait, next_state};
use banyan_document::columns::Row;
use banyan_document::{Condition, Folded};
use xxhash_rust::xxh3::xxh3_64;

use super::AlertKind;
use super::schedule::NEVER;
use crate::jobs::JobKind;
use crate::objects::{Needs, ObjectRows};

/// The time of a turn is an estimate, which may be ahead of the next entries by this. Microseconds.
const CLOCK_SLACK_US: u64 = 2_000_000;

/// The moment of a turn, and its result so far.
pub(super) struct Turn {
    pub snapshot: StateSnapshot,
    /// The snapshot has all writes before this log time, microseconds.
    pub now_us: u64,
    /// The times that are no part of an age.
    pub lapses: Lapses,
    /// The transitions, by alert and root. An object can be judged twice in a turn, with the same result.
    pub transitions: BTreeMap<String, BTreeMap<String, Transition>>,
    /// The size of `transitions`.
    pub bytes: usize,
}

/// The writer of the value at an alert topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    Nobody,
    Alert,
    Other,
}

/// See the module.
pub(super) struct Judge {
    pub name: String,
    /// [`AlertPlace::below`](banyan_core::command::AlertPlace::below).
    pub below: String,
    pub rule: Rule,
    pub wait: Wait,
    /// The objects that a query would count as mismatched.
    pub mismatched: RootSet,
    /// The pending and the raised objects that it cannot judge.
    unknown_pending: RootSet,
    pub unknown_raised: RootSet,
    /// The pending objects whose condition has ended for a moment, each with the start of the wait that has ended then.
    pub interrupted: BTreeMap<String, u64>,
    begun_us: u64,
}

/// Some roots, by their hashes.
#[derive(Default)]
pub(super) struct RootSet(BTreeSet<u64>);

/// The stored facts about one object of an alert.
pub(super) struct Stored {
    /// `false` if the object is known to have no row.
    pub may_have_row: bool,
    pub written: Written,
}

impl Turn {
    pub fn push(&mut self, name: &str, transition: Transition) {
        self.bytes += transition.bytes();
        let of_alert = self.transitions.entry(name.to_owned()).or_default();
        of_alert.insert(transition.root.clone(), transition);
    }

    pub fn moment(&self) -> Moment<'_> {
        Moment {
            now_us: self.now_us,
            lapses: &self.lapses.list,
        }
    }
}

impl RootSet {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    fn has(&self, root: &str) -> bool {
        !self.0.is_empty() && self.0.contains(&xxh3_64(root.as_bytes()))
    }

    fn set(&mut self, root: &str, is_member: bool) {
        if is_member {
            self.0.insert(xxh3_64(root.as_bytes()));
        } else if !self.0.is_empty() {
            self.0.remove(&xxh3_64(root.as_bytes()));
        }
    }
}

impl Judge {
    /// Compiles the conditions, so it may block. The error is for operators.
    pub fn new(name: &str, alert: &AlertJob, now_us: u64) -> Result<Self, String> {
        let settings = AlertKind::definition(alert)?;
        let parse = |text: &str| Condition::parse_of_query(text).map_err(|error| error.to_string());
        let until = settings.until.as_deref().map(parse).transpose()?;
        Ok(Self {
            name: name.to_owned(),
            below: alert.input.place.below.clone(),
            rule: Rule::new(parse(&settings.condition)?, until, &settings.select)?,
            wait: Wait {
                duration_us: u64::from(settings.for_s) * 1_000_000,
                pending_from_us: alert.input.pending_from_us.min(now_us),
                outage_end_us: alert.input.ages_from_us,
            },
            mismatched: RootSet::default(),
            unknown_pending: RootSet::default(),
            unknown_raised: RootSet::default(),
            interrupted: BTreeMap::new(),
            begun_us: now_us,
        })
    }

    /// The number of objects that it remembers.
    pub fn root_count(&self) -> usize {
        self.mismatched.len() + self.unknown_pending.len() + self.unknown_raised.len() + self.interrupted.len()
    }

    pub fn has_objects(&self, snapshot: &StateSnapshot) -> bool {
        let alert = snapshot.definitions().alerts.get(&self.name);
        alert.is_some_and(|alert| alert.input.has_objects())
    }

    pub fn written(&self, record: &TopicRecord) -> Written {
        match record.alert() == Some(&self.name) {
            true => Written::Alert,
            false => Written::Other,
        }
    }

    /// If the change of an object from one row to the other needs no [decision](Self::decide), returns when it must be judged again.
    pub fn pass_change(&self, rows: [Row<'_, '_>; 2], moment: Moment<'_>) -> Option<u64> {
        let review_at_us = self.rule.is_unaffected(rows, moment)?;
        // The columns do not show why a value is missing.
        let is_unknown =
            [&self.unknown_pending, &self.unknown_raised].map(|set| set.len() > 0 && set.has(rows[1].root()));
        (is_unknown == [false; 2]).then(|| review_at_us.unwrap_or(NEVER))
    }

    /// If `row` shows that its object keeps its `state`, returns when it must be judged again.
    pub fn pass_row(&mut self, turn: &Turn, row: Row<'_, '_>, state: Option<AlertState>) -> Option<u64> {
        let judgement = self.rule.judge_row(row, state, turn.moment())?;
        let next = self.next_state(turn, row.root(), state, &judgement);
        (next == state).then(|| self.note(row.root(), next, &judgement))
    }

    /// Adds the transition of the object at `root` to `turn`, if it needs one. Returns when it must be judged again. `object` is `None` if it
    /// has no topics but those of alerts. `read` reads it again, for its values.
    pub fn decide(
        &mut self,
        turn: &mut Turn,
        (root, object): (&str, Option<&Folded>),
        Stored { may_have_row, written }: Stored,
        read: impl FnOnce(&StateSnapshot, &Needs) -> Result<ObjectRows, StoreError>,
    ) -> Result<u64, StoreError> {
        let row = match may_have_row {
            true => turn.snapshot.alert_object(&self.name, root)?,
            false => None,
        };
        let state = row.as_ref().map(|row| row.state);
        let is_moved = row.is_some_and(|row| row.below != self.below);
        let mut judgement = self.judgement(turn, root, object, state)?;
        let is_dismissed = state.is_some_and(|state| state.is_raised) && written == Written::Nobody && !is_moved;
        if judgement.verdict == Verdict::Unknown && is_dismissed {
            judgement.verdict = Verdict::Ends;
        }
        let next = self.next_state(turn, root, state, &judgement);
        let raised = next.filter(|next| next.is_raised);
        let is_right = match written {
            Written::Nobody => raised.is_none(),
            Written::Alert => raised.is_some(),
            Written::Other => planted(Bug::UnseenForgery),
        };
        if next != state || is_moved || !is_right {
            let payload = match (raised, self.rule.selected()) {
                // A topic that the alert has written keeps its first values.
                _ if written == Written::Alert => None,
                (None, _) => None,
                (Some(raised), None) => Some(self.rule.payload(raised.since_us, None)),
                (Some(raised), Some(reach)) => {
                    let values = read(&turn.snapshot, &Needs::only(reach))?;
                    Some(values.with_object(root, |object| self.rule.payload(raised.since_us, object)))
                }
            };
            let transition = Transition {
                root: root.to_owned(),
                state: next,
                payload: payload.map(Into::into),
            };
            turn.push(&self.name, transition);
        }
        Ok(self.note(root, next, &judgement))
    }

    fn next_state(
        &self,
        turn: &Turn,
        root: &str,
        state: Option<AlertState>,
        judgement: &Judgement,
    ) -> Option<AlertState> {
        let is_interrupted = |state: &AlertState| {
            self.interrupted.get(root) == Some(&state.since_us)
                || state.since_us < self.begun_us && planted(Bug::RestartedDuration)
        };
        let continued = state.filter(|state| state.is_raised || !is_interrupted(state));
        let causes = judgement
            .causes
            .filter(|_| turn.snapshot.feature_level >= RECORDS_CAUSES);
        next_state(continued, (judgement.verdict, causes), turn.now_us, self.wait)
    }

    /// Counts the object at `root`, whose state becomes `next`. Returns when it must be judged again.
    fn note(&mut self, root: &str, next: Option<AlertState>, judgement: &Judgement) -> u64 {
        self.mismatched.set(root, judgement.is_mismatched);
        let unknown = next.filter(|next| next.is_unknown).map(|next| next.is_raised);
        self.unknown_pending.set(root, unknown == Some(false));
        self.unknown_raised.set(root, unknown == Some(true));
        let due_us = next
            .filter(|_| judgement.verdict == Verdict::Holds)
            .and_then(|next| self.wait.due_us(next));
        judgement.review_at_us.into_iter().chain(due_us).min().unwrap_or(NEVER)
    }

    fn judgement(
        &self,
        turn: &Turn,
        root: &str,
        object: Option<&Folded>,
        state: Option<AlertState>,
    ) -> Result<Judgement, StoreError> {
        // After a reset of the time, the start of a state may be in the future.
        let since_us = state.map(|state| state.since_us.saturating_sub(CLOCK_SLACK_US));
        let since_us = since_us.filter(|since_us| *since_us <= turn.now_us).unwrap_or(0);
        let loss = |names: &[&str]| {
            Ok::<_, StoreError>(match turn.snapshot.last_deletion_at(root, names, since_us)? {
                // A withdrawn value has the time 0.
                Some(tombstone) if tombstone.expired_at_us > Some(0) && !planted(Bug::ExpiryAsEvidence) => {
                    Loss::Expired
                }
                Some(_) => Loss::Deleted,
                None => Loss::Unexplained,
            })
        };
        let mut judgement = self.rule.judge((root, object), state, turn.moment(), loss)?;
        if let Some(object) = object.filter(|_| judgement.verdict == Verdict::Holds) {
            if state.is_none() && alert_topic(root, &self.below).is_none() {
                (judgement.verdict, judgement.is_mismatched) = (Verdict::Unknown, true);
            } else if !state.is_some_and(|state| state.is_raised)
                && let Some(at_us) = self.expiry_after_lapse(turn, root, object)?
            {
                (judgement.verdict, judgement.review_at_us) = (Verdict::Ends, Some(at_us));
            }
        }
        Ok(judgement)
    }

    /// A value that the conditions read may have expired because of the last lapse. Its lifetime then counts as its age would. Returns
    /// the end of such a lifetime, if it is still to come.
    fn expiry_after_lapse(&self, turn: &Turn, root: &str, object: &Folded) -> Result<Option<u64>, StoreError> {
        let Some(lapse) = turn
            .moment()
            .lapses
            .iter()
            .rfind(|lapse| lapse.kind != LapseKind::Reset)
        else {
            return Ok(None);
        };
        let mut latest_us = 0;
        for names in self.rule.missing_paths(object) {
            if let Some(tombstone) = turn.snapshot.last_deletion_at(root, &names, lapse.from_us)?
                && let Some(expired_at_us) = tombstone.expired_at_us.filter(|at_us| *at_us > lapse.from_us)
            {
                let lifetime_us = expired_at_us.saturating_sub(tombstone.timestamp_us);
                let from_us = lapse.counts_from_us(tombstone.timestamp_us, lifetime_us);
                if from_us > tombstone.timestamp_us {
                    latest_us = latest_us.max(from_us.saturating_add(lifetime_us));
                }
            }
        }
        Ok(Some(latest_us).filter(|at_us| *at_us > turn.now_us))
    }
}
