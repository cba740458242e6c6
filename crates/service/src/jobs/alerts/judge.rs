//! A *judge* is one alert of a fleet, with its conditions compiled. It decides about one object at a time.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::command::{AlertState, Transition};
use banyan_core::keyspace::TopicRecord;
use banyan_core::keyspace::job::alert::{AlertJob, alert_topic};
use banyan_core::planted::{Bug, planted};
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_document::alert::{Judgement, Rule, Verdict, Wait, next_state};
use banyan_document::{Condition, Folded};
use xxhash_rust::xxh3::xxh3_64;

use super::AlertKind;
use super::fleet::Gathered;
use super::schedule::NEVER;
use crate::jobs::JobKind;
use crate::objects::Needs;

/// The moment of a turn, and its result so far.
pub(super) struct Turn {
    pub snapshot: StateSnapshot,
    /// The snapshot has all writes before this log time, microseconds.
    pub now_us: u64,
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
    wait: Wait,
    /// The hashes of the roots that it cannot judge.
    pub doubts: BTreeSet<u64>,
    begun_us: u64,
}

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
            doubts: BTreeSet::new(),
            begun_us: now_us,
        })
    }

    pub fn written(&self, record: &TopicRecord) -> Written {
        match record.alert() == Some(&self.name) {
            true => Written::Alert,
            false => Written::Other,
        }
    }

    /// Adds the transition of the object at `root` to `turn`, if it needs one. Returns when it must be judged again. `object` is `None` if it
    /// has no topics but those of alerts. `read` reads it again, for its values.
    pub fn decide(
        &mut self,
        turn: &mut Turn,
        (root, object): (&str, Option<&Folded>),
        Stored { may_have_row, written }: Stored,
        read: impl FnOnce(&StateSnapshot, &Needs) -> Result<Gathered, StoreError>,
    ) -> Result<u64, StoreError> {
        let row = match may_have_row {
            true => turn.snapshot.alert_object(&self.name, root)?,
            false => None,
        };
        let state = row.as_ref().map(|row| row.state);
        let continued = state
            .filter(|state| state.is_raised || state.since_us >= self.begun_us || !planted(Bug::RestartedDuration));
        let Judgement {
            verdict,
            is_mismatched,
            review_at_us,
        } = self.judgement(turn, root, object, state)?;
        if is_mismatched || verdict == Verdict::Doubt {
            self.doubts.insert(xxh3_64(root.as_bytes()));
        } else if !self.doubts.is_empty() {
            self.doubts.remove(&xxh3_64(root.as_bytes()));
        }
        let next = next_state(continued, verdict, turn.now_us, self.wait);
        let raised = next.filter(|next| next.is_raised);
        let is_moved = row.is_some_and(|row| row.below != self.below);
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
                (Some(raised), Some(children)) => {
                    let values = read(&turn.snapshot, &Needs::only(children))?;
                    Some(values.with_object(|object| self.rule.payload(raised.since_us, object)))
                }
            };
            let transition = Transition {
                root: root.to_owned(),
                state: next,
                payload: payload.map(Into::into),
            };
            turn.push(&self.name, transition);
        }
        let due_us = match next {
            Some(next) if verdict == Verdict::Holds => self.wait.due_us(next),
            _ => None,
        };
        Ok(review_at_us.into_iter().chain(due_us).min().unwrap_or(NEVER))
    }

    fn judgement(
        &self,
        turn: &Turn,
        root: &str,
        object: Option<&Folded>,
        state: Option<AlertState>,
    ) -> Result<Judgement, StoreError> {
        let Some(object) = object else {
            return Ok(Judgement {
                verdict: Verdict::Ends,
                is_mismatched: false,
                review_at_us: None,
            });
        };
        let is_raised = state.is_some_and(|state| state.is_raised);
        let mut judgement = self.rule.judge(object, is_raised, turn.now_us, self.wait.outage_end_us);
        match (judgement.verdict, state) {
            (Verdict::Holds, None) if alert_topic(root, &self.below).is_none() => judgement.verdict = Verdict::Doubt,
            (Verdict::Holds, _) if !is_raised && self.wait.outage_end_us > 0 => {
                if let Some(at_us) = self.expiry_after_outage(turn, root, object)? {
                    judgement.verdict = Verdict::Ends;
                    judgement.review_at_us = Some(at_us);
                }
            }
            (Verdict::Ends | Verdict::Lingers, Some(state)) => {
                for names in self.rule.missing_paths(object, true) {
                    let tombstone = turn.snapshot.last_deletion_at(root, &names)?;
                    // A withdrawn value has the time 0.
                    if tombstone.map_or(state.has_expired, |tombstone| tombstone.expired_at_us > Some(0)) {
                        judgement.verdict = Verdict::Expired;
                    }
                }
            }
            _ => {}
        }
        Ok(judgement)
    }

    /// A value that the conditions read may have expired because of the last outage. Its lifetime then counts from the end of that outage, as
    /// its age would. Returns the end of such a lifetime, if it is still to come.
    fn expiry_after_outage(&self, turn: &Turn, root: &str, object: &Folded) -> Result<Option<u64>, StoreError> {
        let end_us = self.wait.outage_end_us;
        let mut latest_us = 0;
        for names in self.rule.missing_paths(object, false) {
            if let Some(tombstone) = turn.snapshot.last_deletion_at(root, &names)?
                && (tombstone.timestamp_us..=tombstone.deleted_at_us).contains(&end_us)
            {
                let lifetime_us = (tombstone.expired_at_us.unwrap_or(0)).saturating_sub(tombstone.timestamp_us);
                latest_us = latest_us.max(end_us.saturating_add(lifetime_us));
            }
        }
        Ok(Some(latest_us).filter(|at_us| *at_us > turn.now_us))
    }
}
