//! The quota of the subtree `b`.

use std::assert_matches;

use banyan_core::command::{Condition, Delete, Put, Quota, SetQuota, Step, Transaction, Will};

use super::*;

fn put(text: &str, payload_bytes: usize) -> Operation {
    Operation::from(Put {
        topic: topic(text),
        payload: vec![b'x'; payload_bytes].into(),
        metadata: Metadata::empty(),
        publisher: Bytes::new(),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    })
}

fn delete(text: &str) -> Operation {
    Operation::from(Delete {
        topic: topic(text),
        publisher: Bytes::new(),
        timestamp_us: None,
        condition: Condition::None,
        metadata: Metadata::empty(),
        qos: 1,
        is_publish: false,
    })
}

fn together(writes: [Operation; 2]) -> Operation {
    Operation::from(Transaction {
        tests: Vec::new(),
        then: writes.map(Step::Write).into(),
        otherwise: Vec::new(),
    })
}

impl Customers {
    /// `b/1` and `b/2` take 20 bytes each, with their topics.
    fn with_two_values() -> Self {
        let mut customers = Self::without_tenants();
        for text in ["b/1", "b/2"] {
            customers.change(put(text, 17));
        }
        customers
    }

    /// A limit of 0 is none.
    fn set_quota(&mut self, topics: u64, bytes: u64) {
        let (topics, bytes) = (topics.try_into().ok(), bytes.try_into().ok());
        self.change(SetQuota {
            topic: topic("b"),
            quota: Some(Quota { bytes, topics }),
        });
    }

    #[track_caller]
    fn assert_refused(&mut self, operation: Operation) {
        let (outcome, applied) = self.run(operation);
        assert_matches!(outcome, Outcome::OverQuota(_));
        assert_eq!(applied.changes.len(), 0);
    }
}

#[test]
fn bytes_include_the_topics_and_a_replaced_value_makes_room() {
    let mut customers = Customers::with_two_values();
    customers.set_quota(0, 50);
    customers.assert_refused(put("b/3", 8));
    customers.assert_refused(put("b/2", 28));
    customers.change(put("b/2", 27));
}

#[test]
fn a_full_quota_passes_events_and_the_writes_of_other_subtrees() {
    let mut customers = Customers::with_two_values();
    customers.set_quota(2, 0);
    customers.assert_refused(put("b/3", 1));
    customers.publish("b/3");
    customers.change(put("a/3", 1));
    customers.change(put("bb", 1));
}

#[test]
fn a_transaction_is_judged_as_a_whole() {
    let mut customers = Customers::with_two_values();
    customers.set_quota(2, 0);
    customers.assert_refused(together([put("b/1", 1), put("b/3", 1)]));
    customers.change(together([put("b/3", 1), delete("b/1")]));
}

#[test]
fn a_subtree_above_its_quota_can_only_shrink() {
    let mut customers = Customers::with_two_values();
    customers.set_quota(1, 1);
    customers.assert_refused(put("b/1", 18));
    customers.change(put("b/1", 16));
    customers.change(delete("b/2"));
    customers.assert_refused(put("b/2", 1));
}

#[test]
fn a_retained_will_is_stored_only_within_the_quota() {
    for (topics, is_stored) in [(2, false), (3, true)] {
        let mut customers = Customers::with_two_values();
        customers.set_quota(topics, 0);
        let will = Will {
            topic: topic("b/will"),
            payload: Bytes::from_static(b"gone"),
            metadata: Metadata::empty(),
            qos: 1,
            retain: true,
            delay_s: 0,
            expiry_s: None,
        };
        let connect = Connect {
            will: Some(will),
            ..customers.connecting("b", "device")
        };
        let (Outcome::Connected { fence, .. }, _) = customers.run(Operation::from(connect)) else {
            panic!("the client is refused")
        };
        customers.leave(fence, Some(0));
        let stored = customers.state.snapshot().get(&topic("b/will")).unwrap();
        assert_eq!(stored.is_some(), is_stored);
    }
}
