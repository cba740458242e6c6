//! The results that were true, computed from the acknowledged changes without the code of the nodes, and the checks against them.

use std::collections::BTreeMap;

use banyan_api::object::ObjectPage;
use serde_json::{Value, json};

use crate::invariants::coverage::{Coverage, QUERY_RIGHTS_CHANGES, QUERY_STATES};
use crate::model::matches;

/// The filters that the customer may read, in each of its roles.
pub(super) const RIGHTS: [&[&str]; 4] = [&["f/a/#"], &["f/+/+/state"], &["f/b/#", "f/a/+/meta"], &["f/#"]];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Question {
    Lowest,
    Different,
    ByCity,
    WithoutState,
    Behind,
}

/// A question, and whether the customer asks it; otherwise the administrator does.
pub(super) type Reader = (Question, bool);

pub(super) enum Change {
    /// The batteries that a transaction writes, in its order; `None` deletes.
    Topics(Vec<(String, Option<u32>)>),
    /// An index of [`RIGHTS`].
    Rights(usize),
}

/// The batteries in `meta` and `state` of one object.
type Device = [Option<u32>; 2];

/// The changes, and the results that readers have seen, by revision.
#[derive(Default)]
pub(crate) struct Ledger {
    changes: BTreeMap<u64, Change>,
    seen: BTreeMap<u64, Vec<(Reader, Value)>>,
    latest: BTreeMap<Reader, Value>,
    /// A violation of I-76 that needs no comparison.
    pub(crate) failure: Option<String>,
}

/// The state at one revision.
#[derive(Default)]
struct World {
    batteries: BTreeMap<String, u32>,
    rights: usize,
}

impl Question {
    pub(super) const ALL: [Self; 5] = [
        Self::Lowest,
        Self::Different,
        Self::ByCity,
        Self::WithoutState,
        Self::Behind,
    ];

    pub(super) fn parameters(self) -> Value {
        let mut parameters = match self {
            Self::Lowest => json!({ "where": "$.state.battery < 8", "order_by": "$.state.battery", "limit": 4 }),
            Self::Different => json!({ "where": "$.state != $.meta", "limit": 6 }),
            Self::ByCity => json!({ "group_by": "topic[1]", "total": "$.state.battery" }),
            Self::WithoutState => json!({ "where": "!$.state", "count": true }),
            Self::Behind => json!({
                "where": "$.state.battery <= $.meta.battery || length($) == 2 && $.state.battery > 8 || $.meta.battery == '11'",
                "select": ["$.meta.battery", "$.state.battery"],
                "limit": 300,
            }),
        };
        parameters["filter"] = "f/+/+".into();
        parameters
    }

    /// `count`, `items` and `groups`.
    fn answer(self, devices: &BTreeMap<&str, Device>) -> Value {
        let mut found = Vec::from_iter(devices.iter().filter(|(_, [meta, state])| match self {
            Self::Lowest => state.is_some_and(|battery| battery < 8),
            Self::Different => meta != state,
            Self::ByCity => true,
            Self::WithoutState => state.is_none(),
            Self::Behind => {
                meta.zip(*state).is_some_and(|(meta, state)| state <= meta || state > 8) || *meta == Some(11)
            }
        }));
        found.sort_by_key(|(_, [_, state])| state.filter(|_| self == Self::Lowest));
        let limit = self.parameters()["limit"].as_u64().unwrap_or(0) as usize;
        let items = found.iter().take(limit).map(|(root, device)| {
            let members = ["meta", "state"].into_iter().zip(**device);
            let members = members.filter_map(|(name, battery)| Some((name, json!({ "battery": battery? }))));
            json!({ "topic": root, "json": Value::from_iter(members) })
        });
        let groups = ["a", "b"].into_iter().filter_map(|city| {
            let of_city = Vec::from_iter(found.iter().filter(|(root, _)| root[2..].starts_with(city)));
            let numbers = Vec::from_iter(of_city.iter().filter_map(|(_, [_, state])| *state));
            let mut group = json!({ "key": city, "count": of_city.len() });
            if let (Some(min), Some(max)) = (numbers.iter().min(), numbers.iter().max()) {
                (group["sum"], group["min"], group["max"]) =
                    (json!(numbers.iter().sum::<u32>()), json!(min), json!(max));
            }
            (!of_city.is_empty()).then_some(group)
        });
        json!([
            found.len(),
            Vec::from_iter(items),
            (self == Self::ByCity).then(|| Vec::from_iter(groups))
        ])
    }
}

impl World {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Rights(rights) => self.rights = *rights,
            Change::Topics(steps) => {
                for (topic, battery) in steps {
                    match battery {
                        Some(battery) => self.batteries.insert(topic.clone(), *battery),
                        None => self.batteries.remove(topic),
                    };
                }
            }
        }
    }

    /// Describes how `result` differs from the true one.
    fn difference(&self, (question, is_customer): Reader, result: &Value) -> Option<String> {
        let mut devices = BTreeMap::<&str, Device>::new();
        for (topic, battery) in &self.batteries {
            if let Some((root, member)) = topic.rsplit_once('/')
                && (!is_customer || RIGHTS[self.rights].iter().any(|filter| matches(filter, topic)))
            {
                devices.entry(root).or_default()[usize::from(member == "state")] = Some(*battery);
            }
        }
        let (expected, who) = (
            question.answer(&devices),
            if is_customer { "customer" } else { "administrator" },
        );
        (expected != *result).then(|| format!("the {who} has {result} for {question:?}, instead of {expected}"))
    }
}

impl Ledger {
    /// The latest acknowledged revision.
    pub(super) fn revision(&self) -> u64 {
        self.changes.keys().next_back().copied().unwrap_or(0)
    }

    pub(super) fn record(&mut self, revision: u64, change: Change) {
        if self.changes.insert(revision, change).is_some() {
            self.fail(format!("two changes have revision {revision}"));
        }
    }

    pub(super) fn fail(&mut self, message: String) {
        self.failure.get_or_insert(message);
    }

    pub(super) fn observe(&mut self, reader: Reader, result: &ObjectPage, revision_min: u64) {
        if result.revision < revision_min {
            self.fail(format!(
                "{reader:?} has gone back from revision {revision_min} to {}",
                result.revision
            ));
        }
        let state = json!([result.count, result.items, result.groups]);
        self.seen
            .entry(result.revision)
            .or_default()
            .push((reader, state.clone()));
        self.latest.insert(reader, state);
    }

    /// I-76, once all changes are acknowledged: a result that was not true at its revision.
    pub(crate) fn falsehood(&self) -> Option<String> {
        let (mut world, mut changes) = (World::default(), self.changes.iter().peekable());
        self.seen.iter().find_map(|(revision, results)| {
            while let Some((_, change)) = changes.next_if(|(changed, _)| *changed <= revision) {
                world.apply(change);
            }
            let difference = results
                .iter()
                .find_map(|(reader, result)| world.difference(*reader, result))?;
            Some(format!("at revision {revision}, {difference}"))
        })
    }

    /// I-77: a reader that lacks the last result.
    pub(crate) fn laggard(&self) -> Option<String> {
        let mut world = World::default();
        self.changes.values().for_each(|change| world.apply(change));
        let mut readers = Question::ALL
            .into_iter()
            .flat_map(|question| [(question, true), (question, false)]);
        readers.find_map(|reader| world.difference(reader, self.latest.get(&reader).unwrap_or(&Value::Null)))
    }

    pub(crate) fn count_in(&self, coverage: &mut Coverage) {
        let of_rights = self
            .changes
            .values()
            .filter(|change| matches!(change, Change::Rights(_)));
        coverage.add(QUERY_RIGHTS_CHANGES, of_rights.count() as u64);
        coverage.add(QUERY_STATES, self.seen.values().map(Vec::len).sum::<usize>() as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_transaction_a_hidden_topic_and_a_stale_result_are_noticed() {
        let with = |is_customer, revision, count| {
            let mut ledger = Ledger::default();
            ledger.record(
                2,
                Change::Topics(vec![("f/a/1/meta".into(), Some(1)), ("f/b/1/meta".into(), Some(1))]),
            );
            let result = ObjectPage {
                revision,
                count: Some(count),
                ..ObjectPage::default()
            };
            ledger.observe((Question::WithoutState, is_customer), &result, 0);
            assert!(ledger.laggard().is_some());
            ledger.falsehood().is_none()
        };
        assert!(with(false, 2, 2) && with(false, 1, 0) && with(true, 2, 1));
        assert!(!with(false, 2, 1) && !with(false, 2, 0) && !with(true, 2, 2));
    }
}
