//! I-58: all nodes decide alike at equal applied index, as the log's rules say.
//!
//! Each version of the rules on each node answers the same questions: about every user and token, and some topics.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::security::{Action, Directory};
use banyan_core::topic::TopicName;

use crate::history::{Finished, Invariant, NodeObservation, Observation, Violation};
use crate::model::Principal;

const ID: &str = "I-58";
/// The topics of the questions.
const TOPICS: &[&str] = &[
    "hot/0",
    "hot/1",
    "cold/0/0",
    "cold/2/1",
    "event/1",
    "vault/x",
    "whisper/0",
    "will/guest18",
    "$SYS/x",
];
/// Number of log indexes whose rules are compared.
const INDEXES_MAX: usize = 1_000;

/// Client and topic of a question, and for each action whether it is permitted.
type Decisions = BTreeMap<(Option<Principal>, &'static str), [bool; Action::ALL.len()]>;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct SameDecisions {
    /// By revision of the rules: the first node that had it, and its decisions.
    decisions: BTreeMap<u64, (u64, Decisions)>,
    /// Nodes, their numbers of restarts, and the revisions of their rules.
    compared: BTreeSet<(u64, u32, u64)>,
    /// By applied index: the first node that had it, and the revision of its rules.
    revisions: BTreeMap<u64, (u64, u64)>,
}

impl Invariant for SameDecisions {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        for node in observation.nodes {
            let (Some(rules), Some(applied)) = (&node.rules, node.applied) else {
                continue;
            };
            let revision = rules.0.revision();
            let (first, of_first) = *self.revisions.entry(applied.index).or_insert((node.node, revision));
            if of_first != revision {
                let message = format!("rules of revision {revision}, and node {first} those of {of_first}");
                return Err(violation(
                    node,
                    &format!("has {message}, both at log index {}", applied.index),
                ));
            }
            while self.revisions.len() > INDEXES_MAX {
                self.revisions.pop_first();
            }
            if !self.compared.insert((node.node, node.life, revision)) {
                continue;
            }
            let decisions = decide(&rules.0);
            let (first, expected) = self.decisions.entry(revision).or_insert((node.node, decisions.clone()));
            if *expected != decisions {
                let message = format!("decides otherwise than node {first} by the rules of revision {revision}");
                return Err(violation(node, &message));
            }
        }
        Ok(())
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else {
            return Ok(());
        };
        for (revision, (node, decisions)) in &self.decisions {
            let Some((_, rules)) = replay.rules().iter().find(|(one, _)| one == revision) else {
                continue;
            };
            for ((who, topic), decided) in decisions {
                let expected = Action::ALL.map(|action| rules.decide(who.as_ref(), "", action.name(), topic));
                if expected != *decided {
                    let who = who
                        .as_ref()
                        .map_or_else(|| "a client without credentials".to_owned(), ToString::to_string);
                    return Err(Violation {
                        invariant: ID,
                        at: finished.at,
                        message: format!(
                            "by the rules of revision {revision}, node {node} permits {who} to read, put, delete, event, join {topic}: \
                             {decided:?}, but the rules say {expected:?}"
                        ),
                    });
                }
            }
        }
        Ok(())
    }
}

fn violation(node: &NodeObservation, message: &str) -> Violation {
    Violation {
        invariant: ID,
        at: node.at,
        message: format!("node {} {message}", node.node),
    }
}

fn decide(directory: &Directory) -> Decisions {
    let users = directory.users().keys().map(|user| directory.credential(user, None));
    let tokens = directory.tokens().iter();
    let tokens = tokens.map(|(id, token)| directory.credential(&token.user, Some(id)));
    let mut decisions = Decisions::new();
    for credential in users.chain(tokens).chain([None]) {
        for text in TOPICS {
            let topic = TopicName::parse(text).expect("a valid topic");
            let decided = Action::ALL.map(|action| directory.permits(credential.as_ref(), "", action, &topic));
            decisions.insert((credential.as_ref().map(Principal::from), *text), decided);
        }
    }
    decisions
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use banyan_core::state::{AppliedId, State};
    use banyan_core::store::MemoryStore;

    use super::super::limited::testing::*;
    use super::super::testing::*;
    use super::*;
    use crate::history::{CommittedLog, RulesSeen};

    /// The rules of a node that has applied `log`.
    fn applied(log: &CommittedLog) -> Option<RulesSeen> {
        let mut state = State::open(Arc::new(MemoryStore::new())).unwrap();
        for entry in log.values() {
            let id = AppliedId {
                term: 1,
                node_id: 1,
                index: entry.index,
            };
            match &entry.payload {
                Some(payload) => drop(state.apply(id, payload).unwrap()),
                None => state.apply_blank(id),
            }
        }
        Some(RulesSeen(Arc::clone(state.directory())))
    }

    #[test]
    fn decisions_follow_from_the_log() {
        let run = secured(&["allow read hot/#", "deny put,delete hot/%{none}", "allow write #"]);
        let other = secured(&["allow read,write #"]);
        let node = |number, index, run: &Run| NodeObservation {
            rules: applied(&run.log.log),
            ..node(number, 1, index)
        };
        let mut same = SameDecisions::default();
        assert!(observe(&mut same, &[vec![node(1, 5, &run), node(2, 5, &run)]]).is_ok());
        assert!(run.finish(&mut same).is_ok());
        assert!(other.finish(&mut same).is_err(), "the log has other rules");
        let differing = vec![node(1, 5, &run), node(2, 6, &other)];
        assert!(observe(&mut SameDecisions::default(), &[differing]).is_err());
        let mut behind = secured(&[]);
        behind.log.judged_by(ENFORCED, &[role(&["allow read a"])]);
        let differing = vec![node(1, 5, &run), node(2, 5, &behind)];
        assert!(observe(&mut SameDecisions::default(), &[differing]).is_err());
    }
}
