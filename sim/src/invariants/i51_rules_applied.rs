//! I-51: nothing is delivered against the rules that a node has applied: no message of a subscription, no retained or shared
//! one, no value and no list.
//!
//! A node that sends a change has applied all rules before it in the log. It has also applied what it had when it
//! received something that it has answered since, and what it had when it sent earlier messages of the connection. An
//! event with QoS 0 is not in the log, but its publisher's node has judged it, and it follows the rules there.

use std::collections::BTreeMap;

use super::limited::{AppliedRevisions, might_read, writes};
use crate::history::{Answer, Call, Finished, Invariant, Observation, Reception, Serial, Time, Violation};
use crate::model::{Principal, Replay};
use crate::workload::WHISPER_TOPICS;

const ID: &str = "I-51";

/// See the module.
#[derive(Debug, Default)]
pub(super) struct RulesApplied {
    applied: AppliedRevisions,
}

impl Invariant for RulesApplied {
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
        let written = writes(finished);
        let events = replay.changes().iter().rev().filter(|change| !change.is_state());
        let published: BTreeMap<Serial, u64> = events
            .filter_map(|change| Some((change.serial()?, change.revision)))
            .collect();
        for reception in &finished.history.receptions {
            // Whatever was sent before shows what the node had applied.
            let mut known = 0;
            for message in &reception.messages {
                let judged = message
                    .serial
                    .and_then(|serial| match message.topic.starts_with(WHISPER_TOPICS) {
                        true => written
                            .get(&serial.to_string())
                            .map(|(_, node, at)| self.applied.least_between(*node, *at, message.at)),
                        false => published.get(&serial).copied(),
                    });
                let judged = judged.unwrap_or(0);
                known = known.max(message.revision.unwrap_or(0));
                let floor = self.applied.least(reception.node, reception.began_at, message.after);
                let floor = floor.max(known).max(judged);
                self.check(replay, reception, &message.topic, floor, message.at)?;
            }
        }
        for list in &finished.history.limited_lists {
            let floor = self.applied.least_between(list.node, list.asked_at, list.at);
            let (who, node) = (&list.who, list.node);
            for (topic, seen) in list.rows.iter().filter(|(_, seen)| seen.serial.is_some()) {
                let floor = floor.max(seen.revision);
                self.check_read(replay, who, node, topic, floor, list.at)?;
            }
        }
        for (place, who) in &finished.history.limited {
            let operation = &finished.history.operations[*place];
            if let (Call::Get { topic, .. }, Some(Answer::Value(value)), Some(at)) =
                (&operation.call, &operation.answer, operation.returned_at)
            {
                let floor = self.applied.least_between(operation.node, operation.invoked_at, at);
                let floor = floor.max(value.map_or(0, |seen| seen.revision));
                self.check_read(replay, who, operation.node, topic, floor, at)?;
            }
        }
        Ok(())
    }
}

impl RulesApplied {
    fn check(
        &self,
        replay: &Replay,
        reception: &Reception,
        topic: &str,
        floor: u64,
        at: Time,
    ) -> Result<(), Violation> {
        let Reception { who, client_id, .. } = reception;
        let range = (floor, self.applied.greatest(replay, at));
        match might_read(replay, who, client_id, topic, range) || topic.starts_with("$SYS/") {
            true => Ok(()),
            false => Err(violation(who, reception.node, topic, floor, at)),
        }
    }

    fn check_read(
        &self,
        replay: &Replay,
        who: &Principal,
        node: u64,
        topic: &str,
        floor: u64,
        at: Time,
    ) -> Result<(), Violation> {
        match might_read(replay, who, "", topic, (floor, self.applied.greatest(replay, at))) {
            true => Ok(()),
            false => Err(violation(who, node, topic, floor, at)),
        }
    }
}

fn violation(who: &Principal, node: u64, topic: &str, floor: u64, at: Time) -> Violation {
    Violation {
        invariant: ID,
        at,
        message: format!("node {node} sent {topic} to {who}, who might not read it any more at revision {floor}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::limited::testing::*;
    use super::super::testing::*;
    use super::*;
    use crate::history::{Consistency, LimitedList, NodeObservation};
    use crate::model::testing::{IntoOperation, event, put};

    /// `ann` may read `a` up to revision 6. 5: a, 6: b, 7: other rules, 8: a, 9: an event.
    fn run() -> Run {
        let mut run = secured(&["allow read a"]);
        let write = |topic, counter| put(topic, counter).into_operation().into();
        run.log.judged_by(ENFORCED, &[write("a", 1), write("b", 2)]);
        run.log.judged_by(ENFORCED, &[role(&["allow read b"])]);
        run.log.judged_by(7, &[write("a", 3), event("a", 4).into()]);
        run
    }

    fn accepts(messages: &[(&str, u32, u64)]) -> bool {
        let mut run = run();
        run.history.receptions = vec![reception(messages)];
        run.finish(&mut RulesApplied::default()).is_ok()
    }

    #[test]
    fn messages_follow_the_rules_of_their_revision() {
        assert!(accepts(&[("a", 1, 5)]));
        assert!(!accepts(&[("b", 2, 6)]), "not readable yet");
        assert!(!accepts(&[("a", 3, 8)]), "not readable any more");
        assert!(accepts(&[("b", 2, 7)]));
    }

    #[test]
    fn earlier_messages_show_what_the_node_has_applied() {
        assert!(!accepts(&[("b", 2, 8), ("a", 1, 5)]));
        let mut run = run();
        let mut of_event = reception(&[("a", 4, 0)]);
        of_event.messages[0].revision = None;
        run.history.receptions = vec![of_event];
        assert!(
            run.finish(&mut RulesApplied::default()).is_err(),
            "an event of revision 9"
        );
    }

    #[test]
    fn a_node_that_stops_may_have_applied_what_is_in_the_logs() {
        for (running, ok) in [(&[1, 2][..], false), (&[2], true)] {
            let mut invariant = RulesApplied::default();
            let mut run = run();
            let behind = |id: &u64| NodeObservation {
                revision: 6,
                ..node(*id, 1, 100)
            };
            for (at, ids) in [(0, &[1, 2][..]), (Time::MAX, running)] {
                let nodes: Vec<_> = ids.iter().map(behind).collect();
                invariant.observe(&moment(at, &nodes, &[])).unwrap();
            }
            run.history.receptions = vec![reception(&[("b", 2, 6)])];
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "readable from revision 7 on");
        }
    }

    #[test]
    fn a_node_follows_the_rules_that_it_had_when_it_was_asked() {
        let mut invariant = RulesApplied::default();
        let applied = |revision| NodeObservation {
            revision,
            ..node(1, 1, revision)
        };
        for (at, revision) in [(1, 6), (10, 8)] {
            invariant.observe(&moment(at, &[applied(revision)], &[])).unwrap();
        }
        for (asked_at, ok) in [(5, true), (10, false)] {
            let mut run = run();
            run.operation(get_call("a", Consistency::Local), asked_at, 20, value(1, 5));
            run.history.limited.insert(0, ann());
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{asked_at}");
            let mut run = self::run();
            run.history.limited_lists = vec![LimitedList {
                who: ann(),
                node: 1,
                asked_at,
                at: 20,
                filter: "#".to_owned(),
                revision: 6,
                rows: vec![("a".to_owned(), seen(1, 5))],
                is_whole: true,
            }];
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{asked_at}");
        }
    }
}
