//! Common parts of the checks of clients with limited rights: the rules that a node may have applied at a time.

use std::collections::BTreeMap;

use crate::history::{Finished, Observation, Time};
use crate::model::{Principal, Replay};

/// The revisions that nodes have been seen with. A node that restarts may begin with an older one.
#[derive(Debug, Default)]
pub(super) struct AppliedRevisions {
    /// By node: time, number of restarts, and revision.
    by_node: BTreeMap<u64, Vec<(Time, u32, u64)>>,
    /// The time of the last observation, and its nodes with their number of restarts.
    previous: (Time, Vec<(u64, u32)>),
    /// When a node was last seen before it stopped, and the longest log afterwards: it may have applied that much unobserved.
    stops: Vec<(Time, u64)>,
    starts: Vec<Start>,
    /// The nodes that have stopped and were not observed again, with the time at which they were first missing.
    missing_since: BTreeMap<u64, Time>,
}

/// A start of a node.
#[derive(Debug)]
struct Start {
    node: u64,
    /// The observations before and after it.
    between: (Time, Time),
    revision: u64,
}

impl AppliedRevisions {
    /// Adds the revisions of a moment.
    pub(super) fn add(&mut self, observation: &Observation<'_>) {
        let running: Vec<_> = observation.nodes.iter().map(|node| (node.node, node.life)).collect();
        let (seen_at, former) = &self.previous;
        if former.iter().any(|node| !running.contains(node)) {
            let longest = observation.nodes.iter().map(|node| node.last_log.index).max();
            self.stops.extend(longest.map(|index| (*seen_at, index)));
        }
        let started = observation
            .nodes
            .iter()
            .filter(|node| !former.contains(&(node.node, node.life)));
        self.starts.extend(started.map(|node| Start {
            node: node.node,
            between: (*seen_at, observation.at),
            revision: node.opened_revision,
        }));
        self.missing_since
            .extend(former.iter().map(|(node, _)| (*node, observation.at)));
        self.previous = (observation.at, running);
        for node in observation.nodes {
            self.missing_since.remove(&node.node);
            let seen = self.by_node.entry(node.node).or_default();
            if seen
                .last()
                .is_none_or(|(_, life, revision)| (*life, *revision) != (node.life, node.revision))
            {
                seen.push((observation.at, node.life, node.revision));
            }
        }
    }

    /// The least revision that `node` had at `at`, if it has not restarted since `began`.
    pub(super) fn least(&self, node: u64, began: Time, at: Time) -> u64 {
        let seen = self.by_node.get(&node).map_or(&[][..], Vec::as_slice);
        let at = seen.partition_point(|(time, ..)| *time <= at);
        let began = seen.partition_point(|(time, ..)| *time <= began);
        match (seen[..at].last(), seen[..began].last()) {
            (Some((_, life, revision)), Some((_, former, _))) if life == former => *revision,
            _ => 0,
        }
    }

    /// The least revision that `node` had between `from` and `to`. A client of HTTP outlasts restarts of its node.
    pub(super) fn least_between(&self, node: u64, from: Time, to: Time) -> u64 {
        // A node that has lost its disk is not observed any more, but answers from its empty state until it is refused.
        if self.missing_since.get(&node).is_some_and(|since| *since < to) {
            return 0;
        }
        let is_within = |start: &&Start| start.node == node && from < start.between.1 && start.between.0 < to;
        let revisions = self.starts.iter().filter(is_within).map(|start| start.revision);
        revisions.fold(self.least(node, from, from), u64::min)
    }

    /// The greatest revision that any node can have had at `at`.
    pub(super) fn greatest(&self, replay: &Replay, at: Time) -> u64 {
        let of_node = |seen: &Vec<(Time, u32, u64)>| {
            let next = seen.partition_point(|(time, ..)| *time < at);
            // A revision that was reached before `at` may have been observed only later.
            seen.get(next).or(seen.last()).map_or(0, |(_, _, revision)| *revision)
        };
        let stops = self.stops.iter().take_while(|(seen_at, _)| *seen_at < at);
        let unobserved = stops.map(|(_, index)| replay.revision_at_index(*index).unwrap_or(replay.last_revision()));
        self.by_node.values().map(of_node).chain(unobserved).max().unwrap_or(0)
    }
}

/// Whether `who` might read `topic` by any rules that were in force between the revisions `floor` and `ceiling`.
pub(super) fn might_read(
    replay: &Replay,
    who: &Principal,
    client_id: &str,
    topic: &str,
    (floor, ceiling): (u64, u64),
) -> bool {
    let mut rules = replay.rules_within(floor, ceiling);
    rules.any(|rules| rules.is_none_or(|rules| rules.permit(Some(who), client_id, "read", topic)))
}

/// The topics of clients' writes by serial, with the node and the time of sending.
pub(super) fn writes<'a>(finished: &Finished<'a>) -> BTreeMap<String, (&'a str, u64, Time)> {
    let operations = finished.history.operations.iter();
    let written = operations.filter_map(|operation| {
        let (serial, topic) = (operation.call.serial()?, operation.call.topic()?);
        Some((serial.to_string(), (topic, operation.node, operation.invoked_at)))
    });
    written.collect()
}

#[cfg(test)]
pub(super) mod testing {
    use std::sync::Arc;

    use banyan_core::command::{ChangeSecurity, Command, Condition, Operation, SecurityChange};
    use banyan_core::security::{Mode, User};

    use super::super::testing::Run;
    use super::Principal;
    use crate::history::{Received, Reception};
    use crate::model::testing::serial;

    /// Revision from which the rules of [`secured`] apply.
    pub(in crate::invariants) const ENFORCED: u64 = 4;

    pub(in crate::invariants) fn change(change: SecurityChange) -> Command {
        let condition = Condition::None;
        Command::from(Operation::Security(Box::new(ChangeSecurity { condition, change })))
    }

    /// The rules of the user `ann`.
    pub(in crate::invariants) fn role(rules: &[&str]) -> Command {
        change(SecurityChange::PutRole {
            limits: None,
            name: "ann".into(),
            rules: rules.iter().map(|rule| rule.parse().unwrap()).collect(),
        })
    }

    fn user(name: &str, role: &str, password: Option<&str>) -> Command {
        change(SecurityChange::PutUser {
            name: name.into(),
            user: User {
                roles: [Arc::from(role)].into(),
                password: password.map(Into::into),
                ..User::default()
            },
            keeps_password: true,
        })
    }

    /// A cluster in which the user `ann` has these rules, from revision [`ENFORCED`] on.
    pub(in crate::invariants) fn secured(rules: &[&str]) -> Run {
        let mut run = Run::new();
        let enforce = change(SecurityChange::SetMode(Mode::Enforce));
        for command in [
            user("admin", "admin", Some("hash")),
            role(rules),
            user("ann", "ann", None),
            enforce,
        ] {
            run.log.judged_by(0, &[command]);
        }
        run
    }

    pub(in crate::invariants) fn ann() -> Principal {
        Principal {
            user: "ann".to_owned(),
            created: None,
            token: None,
        }
    }

    /// A connection of `ann` with these messages: topic, number and revision.
    pub(in crate::invariants) fn reception(messages: &[(&str, u32, u64)]) -> Reception {
        let messages = messages.iter().map(|(topic, counter, revision)| Received {
            after: 1,
            at: 2,
            topic: (*topic).to_owned(),
            serial: Some(serial(*counter)),
            revision: Some(*revision),
        });
        Reception {
            who: ann(),
            client_id: "a".to_owned(),
            node: 1,
            began_at: 1,
            will: None,
            session_present: false,
            messages: messages.collect(),
            complete_at: None,
        }
    }
}
