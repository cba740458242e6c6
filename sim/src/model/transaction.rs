//! The transactions that clients send: tests of revisions and JSON, puts, deletes, and patches of flat objects.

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
        let writes = steps.into_iter().filter_map(|step| match step {
            Step::Write(write) => Some(Some(write)),
            Step::Patch(patch) => Some(self.patched(patch).map(Operation::Put)),
            Step::Get(_) | Step::List(_) => None,
        });
        let all_or_none: Vec<Operation> = writes.collect::<Option<_>>().unwrap_or_default();
        let first_change = self.changes.len();
        for write in all_or_none {
            let ordinal = (self.changes.len() - first_change) as u32;
            match write {
                Operation::Put(put) => self.put(index, put, ordinal),
                Operation::Delete(delete) => self.delete(index, &delete, ordinal),
                other => unreachable!("no client sends {other:?} in a transaction"),
            };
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
            never_expires: false,
            condition: Condition::None,
            qos: patch.qos,
        })
    }
}

fn object(json: &[u8]) -> Option<Map<String, Value>> {
    serde_json::from_slice(json).ok()
}
