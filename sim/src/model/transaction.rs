//! The transactions of the bank test: tests of revisions and JSON, puts, and patches of flat objects.

use banyan_core::command::{Condition, Expectation, Operation, Patch, Put, RequestKey, Step, Test, Transaction};
use serde_json::{Map, Value};

use super::Replay;

impl Replay {
    pub(super) fn transaction(&mut self, index: u64, transaction: Transaction, key: Option<&RequestKey>) {
        // No client repeats a request for as long as receipts last.
        if key.is_some_and(|key| !self.keys.insert(key.id)) {
            return;
        }
        let succeeded = transaction.tests.iter().all(|test| self.passes(test));
        let steps = if succeeded {
            transaction.then
        } else {
            transaction.otherwise
        };
        let puts = steps.into_iter().filter_map(|step| match step {
            Step::Write(Operation::Put(put)) => Some(Some(put)),
            Step::Patch(patch) => Some(self.patched(patch)),
            Step::Get(_) | Step::List(_) => None,
            Step::Write(other) => unreachable!("no client sends {other:?} in a transaction"),
        });
        let all_or_none: Vec<Put> = puts.collect::<Option<_>>().unwrap_or_default();
        for (ordinal, put) in (0..).zip(all_or_none) {
            self.put(index, put, ordinal);
        }
    }

    fn passes(&self, test: &Test) -> bool {
        let value = self.value_of(&test.topic);
        match &test.expects {
            Expectation::Revision(revision) => value.map_or(0, |value| value.revision) == *revision,
            Expectation::Json(json) => value.is_some_and(|value| object(&value.payload) == object(json)),
            other => unreachable!("no client tests {other:?}"),
        }
    }

    fn patched(&self, patch: Patch) -> Option<Put> {
        let value = self.value_of(&patch.topic)?;
        let mut members = object(&value.payload)?;
        members.extend(object(&patch.changes)?);
        Some(Put {
            topic: patch.topic,
            payload: Value::from(members).to_string().into(),
            metadata: value.metadata.clone(),
            publisher: patch.publisher,
            timestamp_us: None,
            expiry_s: patch.expiry_s,
            condition: Condition::None,
            qos: patch.qos,
        })
    }
}

fn object(json: &[u8]) -> Option<Map<String, Value>> {
    serde_json::from_slice(json).ok()
}
