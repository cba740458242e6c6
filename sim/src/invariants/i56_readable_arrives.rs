//! I-56: a client with limited rights receives everything that it may read. A list contains exactly the readable topics of
//! its revision, and the copy of a subscriber that stays until the end contains the latest value of each.

use std::collections::BTreeMap;

use super::limited::AppliedRevisions;
use crate::history::{Finished, Invariant, LimitedList, Observation, Reception, Time, Violation};
use crate::model::{Replay, Rules};

const ID: &str = "I-56";
/// Changes that a node has applied this long before a client has received everything must be among it, microseconds.
const ARRIVAL_US: Time = 2_000_000;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct ReadableArrives {
    applied: AppliedRevisions,
}

impl Invariant for ReadableArrives {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        self.applied.add(observation);
        Ok(())
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else {
            return Ok(());
        };
        for list in finished.history.limited_lists.iter().filter(|list| list.is_whole) {
            self.check_list(replay, list)?;
        }
        for reception in &finished.history.receptions {
            if let Some(at) = reception.complete_at {
                self.check_copy(replay, reception, at)?;
            }
        }
        Ok(())
    }
}

impl ReadableArrives {
    fn check_list(&self, replay: &Replay, list: &LimitedList) -> Result<(), Violation> {
        let rows: BTreeMap<&str, u64> = list
            .rows
            .iter()
            .map(|(topic, seen)| (&**topic, seen.revision))
            .collect();
        let state = replay.latest_changes(0, list.revision, &list.filter);
        let held = || state.iter().filter(|(_, change)| crate::model::seen(change).is_some());
        // The rules may have changed while the list was read.
        let floor = self.applied.least_between(list.node, list.asked_at, list.at);
        let mut missing = None;
        for rules in replay.rules_within(floor, self.applied.greatest(replay, list.at)) {
            let is_readable = |topic: &str| may_read(rules, &list.who, "", topic);
            let lacks = held().find(|(topic, change)| {
                !change.expires() && is_readable(topic) && rows.get(*topic) != Some(&change.revision)
            });
            match lacks {
                Some((topic, change)) => missing = Some((*topic, change.revision)),
                None => return Ok(()),
            }
        }
        let (topic, revision) = missing.unwrap_or_default();
        Err(Violation {
            invariant: ID,
            at: list.at,
            message: format!(
                "the list {} of {} at revision {} lacks {topic} of revision {revision}",
                list.filter, list.who, list.revision
            ),
        })
    }

    fn check_copy(&self, replay: &Replay, reception: &Reception, at: Time) -> Result<(), Violation> {
        let Reception { who, client_id, .. } = reception;
        let mut copy: BTreeMap<&str, u64> = BTreeMap::new();
        for message in &reception.messages {
            let latest = copy.entry(&message.topic).or_default();
            *latest = message.revision.unwrap_or(0).max(*latest);
        }
        let revision = self.applied.least(reception.node, reception.began_at, at - ARRIVAL_US);
        let rules = replay.rules_within(revision, revision).last().flatten();
        let changed_since = replay.rules_within(revision, self.applied.greatest(replay, at)).count() > 1;
        let state = replay.latest_changes(0, revision, "#");
        let missing = state.iter().find(|(topic, change)| {
            let is_held = crate::model::seen(change).is_some() && !change.expires();
            let has_it = copy.get(*topic).is_some_and(|latest| *latest >= change.revision);
            is_held && !has_it && may_read(rules, who, client_id, topic)
        });
        match missing.filter(|_| !changed_since) {
            Some((topic, change)) => Err(Violation {
                invariant: ID,
                at,
                message: format!("{who} has not received {topic} of revision {}", change.revision),
            }),
            None => Ok(()),
        }
    }
}

fn may_read(rules: Option<&Rules>, who: &crate::model::Principal, client_id: &str, topic: &str) -> bool {
    rules.is_none_or(|rules| rules.permit(Some(who), client_id, "read", topic))
}

#[cfg(test)]
mod tests {
    use super::super::limited::testing::*;
    use super::super::testing::*;
    use super::*;
    use crate::model::testing::{IntoOperation, put};

    /// 5: a, 6: b, 7: a, 8: c, which `ann` may not read.
    fn run() -> (Run, ReadableArrives) {
        let mut run = secured(&["allow read a", "allow read b"]);
        let writes = [("a", 1), ("b", 2), ("a", 3), ("c", 4)];
        let writes = writes.map(|(topic, counter)| put(topic, counter).into_operation().into());
        run.log.judged_by(ENFORCED, &writes);
        let mut invariant = ReadableArrives::default();
        invariant.observe(&moment(1, &[node(1, 1, 8)], &[])).unwrap();
        (run, invariant)
    }

    #[test]
    fn lists_are_complete() {
        let (a, b) = (("a".to_owned(), seen(3, 7)), ("b".to_owned(), seen(2, 6)));
        let old = ("a".to_owned(), seen(1, 5));
        for (rows, ok) in [
            (vec![a.clone(), b.clone()], true),
            (vec![a], false),
            (vec![old, b], false),
        ] {
            let (mut run, mut invariant) = run();
            run.history.limited_lists = vec![LimitedList {
                who: ann(),
                node: 1,
                asked_at: 1,
                at: 2,
                filter: "#".to_owned(),
                revision: 8,
                rows,
                is_whole: true,
            }];
            assert_eq!(run.finish(&mut invariant).is_ok(), ok);
        }
    }

    #[test]
    fn copies_are_complete() {
        for (messages, ok) in [
            (&[("a", 3, 7), ("b", 2, 6)][..], true),
            (&[("a", 1, 5), ("b", 2, 6), ("a", 3, 7)], true),
            (&[("a", 1, 5), ("b", 2, 6)], false),
            (&[("a", 3, 7)], false),
        ] {
            let (mut run, mut invariant) = run();
            run.history.receptions = vec![reception(messages)];
            assert!(run.finish(&mut invariant).is_ok(), "left before the end");
            run.history.receptions[0].complete_at = Some(ARRIVAL_US + 1);
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{messages:?}");
        }
    }
}
