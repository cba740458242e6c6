//! I-50: nothing that a client receives shows what it may not read. Protected topics have marks in their names and values,
//! and a tap searches all bytes for them, also in errors and cursors. Answers to writers without the right to read do not
//! depend on what the topic held.
//!
//! A mark is allowed if the client might read the topic at any time since it had opened the connection; I-51 is stricter
//! about time.

use super::limited::{AppliedRevisions, might_read, writes};
use crate::client::tap::NAME_MARK;
use crate::history::{Answer, Call, Finished, Invariant, Observation, Time, Violation};

const ID: &str = "I-50";

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Canary {
    applied: AppliedRevisions,
}

impl Invariant for Canary {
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
        let range = |node, since: Time, at| {
            let floor = self.applied.least_between(node, since, at);
            (floor, self.applied.greatest(replay, at))
        };
        let written = writes(finished);
        for seen in &finished.history.sightings {
            let topic = match seen.mark.starts_with(NAME_MARK) {
                true => format!("vault/{}", seen.mark),
                // The tap may have found digits that belong to something else.
                false => match written.get(&seen.mark) {
                    Some((topic, ..)) => (*topic).to_owned(),
                    None => continue,
                },
            };
            let range = range(seen.node, seen.since, seen.at);
            if !might_read(replay, &seen.who, &seen.client_id, &topic, range) {
                return Err(Violation {
                    invariant: ID,
                    at: seen.at,
                    message: format!(
                        "node {} showed the mark {} of {topic} to {}, who might not read it",
                        seen.node, seen.mark, seen.who
                    ),
                });
            }
        }
        for (place, who) in &finished.history.limited {
            let operation = &finished.history.operations[*place];
            let (Call::Put { topic, .. } | Call::Delete { topic, .. }, Some(answer), Some(at)) =
                (&operation.call, &operation.answer, operation.returned_at)
            else {
                continue;
            };
            let tells = matches!(
                answer,
                Answer::Written { .. } | Answer::Deleted { .. } | Answer::ConditionFailed { .. }
            );
            let range = range(operation.node, operation.invoked_at, at);
            if tells && !might_read(replay, who, "", topic, range) {
                return Err(Violation {
                    invariant: ID,
                    at,
                    message: format!(
                        "{} of {who}, who might not read the topic, was answered: {answer}",
                        operation.call
                    ),
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::limited::testing::*;
    use super::super::testing::*;
    use super::*;
    use crate::history::{NodeObservation, Sighting};

    fn accepts(rules: &[&str], mark: &str) -> bool {
        accepts_from(node(1, 1, ENFORCED), rules, mark)
    }

    /// `shower` is the node when it shows the mark.
    fn accepts_from(shower: NodeObservation, rules: &[&str], mark: &str) -> bool {
        let mut run = secured(rules);
        run.operation(put_call("whisper/1", 1), 0, 1, unknown());
        run.history.sightings = vec![Sighting {
            who: ann(),
            client_id: String::new(),
            node: 1,
            since: 1,
            at: 2,
            mark: mark.to_owned(),
        }];
        // All nodes have applied the rules.
        let mut invariant = Canary::default();
        invariant.observe(&moment(1, &[node(1, 1, ENFORCED)], &[])).unwrap();
        invariant.observe(&moment(2, &[shower], &[])).unwrap();
        run.finish(&mut invariant).is_ok()
    }

    #[test]
    fn a_restarted_node_may_have_older_rules() {
        for (revision, is_accepted) in [(ENFORCED - 1, true), (ENFORCED, false)] {
            let restarted = NodeObservation {
                life: 1,
                opened_revision: revision,
                ..node(1, 1, ENFORCED)
            };
            assert_eq!(accepts_from(restarted, &["allow read a"], "zqxabcdefgh"), is_accepted);
        }
    }

    #[test]
    fn marks_belong_to_readable_topics() {
        for (mark, rule) in [("zqxabcdefgh", "allow read vault/#"), ("c1-1", "allow read whisper/#")] {
            assert!(accepts(&[rule], mark), "{mark}");
            assert!(!accepts(&["allow read a"], mark), "{mark}");
        }
        assert!(accepts(&[], "c1-2"), "no client wrote that");
    }

    #[test]
    fn writers_that_may_not_read_learn_nothing() {
        for (rules, ok) in [(["allow write a"], false), (["allow read,write a"], true)] {
            let mut run = secured(&rules);
            run.operation(put_call("a", 1), 1, 2, written(5));
            run.history.limited.insert(0, ann());
            let mut invariant = Canary::default();
            invariant.observe(&moment(1, &[node(1, 1, ENFORCED)], &[])).unwrap();
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{rules:?}");
            run.history.operations[0].answer = Some(unknown());
            assert!(run.finish(&mut invariant).is_ok());
        }
    }
}
