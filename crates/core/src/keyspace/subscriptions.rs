//! The subscriptions of one session, in memory.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::SubscriptionRow;

/// Largest number of subscriptions in a slice.
const FEW_MAX: usize = 16;

/// Subscriptions by the text of their filters. Cloning is O(1), and so is comparing a clone with its original.
#[derive(Debug, Clone)]
pub struct Subscriptions(Rows);

#[derive(Debug, Clone)]
enum Rows {
    /// Sorted by text. The smallest `OrdMap` takes several KB, and every node has the sessions of all devices.
    Few(Arc<[SubscriptionRow]>),
    Many(OrdMap<Bytes, SubscriptionRow>),
}

impl Default for Subscriptions {
    fn default() -> Self {
        Self(Rows::Few(Arc::default()))
    }
}

impl PartialEq for Subscriptions {
    fn eq(&self, other: &Self) -> bool {
        self.values().eq(other.values())
    }
}

impl Eq for Subscriptions {}

impl Subscriptions {
    /// Their number.
    #[must_use]
    pub fn len(&self) -> usize {
        match &self.0 {
            Rows::Few(few) => few.len(),
            Rows::Many(many) => many.len(),
        }
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All of them, by text.
    pub fn values(&self) -> impl Iterator<Item = &SubscriptionRow> {
        let (few, many) = match &self.0 {
            Rows::Few(few) => (&few[..], None),
            Rows::Many(many) => (&[][..], Some(many.values())),
        };
        few.iter().chain(many.into_iter().flatten())
    }

    /// The texts of their filters, in order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.values().map(SubscriptionRow::text)
    }

    /// The subscription whose filter has this text.
    #[must_use]
    pub fn get(&self, text: &[u8]) -> Option<&SubscriptionRow> {
        match &self.0 {
            Rows::Few(few) => few.iter().find(|row| row.text() == text),
            Rows::Many(many) => many.get(text),
        }
    }

    /// Adds a subscription, or replaces the one with its filter.
    pub fn insert(&mut self, row: SubscriptionRow) {
        match &mut self.0 {
            Rows::Few(few) if few.len() < FEW_MAX => {
                let (before, rest) = few.split_at(few.partition_point(|other| other.text() < row.text()));
                let after = &rest[usize::from(rest.first().is_some_and(|first| first.text() == row.text()))..];
                *few = (before.iter().cloned().chain([row]).chain(after.iter().cloned())).collect();
            }
            Rows::Few(few) => {
                let rows = few.iter().cloned().chain([row]);
                self.0 = Rows::Many(rows.map(|row| (row.text().clone(), row)).collect());
            }
            Rows::Many(many) => drop(many.insert(row.text().clone(), row)),
        }
    }

    /// Removes the subscription whose filter has this text.
    pub fn remove(&mut self, text: &[u8]) {
        match &mut self.0 {
            Rows::Few(few) => *few = few.iter().filter(|row| row.text() != text).cloned().collect(),
            Rows::Many(many) => drop(many.remove(text)),
        }
    }

    /// Calls `visit` for each filter whose subscription differs in `new`, in order, with its text and both subscriptions.
    pub fn for_each_difference(
        &self,
        new: &Self,
        mut visit: impl FnMut(&Bytes, Option<&SubscriptionRow>, Option<&SubscriptionRow>),
    ) {
        match (&self.0, &new.0) {
            (Rows::Few(old), Rows::Few(new)) if Arc::ptr_eq(old, new) => {}
            (Rows::Many(old), Rows::Many(new)) if old.ptr_eq(new) => {}
            (Rows::Many(old), Rows::Many(new)) => old.diff(new).for_each(|difference| match difference {
                DiffItem::Add(text, new) => visit(text, None, Some(new)),
                DiffItem::Update { old, new } => visit(old.0, Some(old.1), Some(new.1)),
                DiffItem::Remove(text, old) => visit(text, Some(old), None),
            }),
            _ => {
                let (mut old, mut new) = (self.values().peekable(), new.values().peekable());
                while let Some(first) = [old.peek(), new.peek()]
                    .into_iter()
                    .flatten()
                    .map(|row| row.text())
                    .min()
                {
                    let is_first = |row: &&SubscriptionRow| row.text() == first;
                    let (old, new) = (old.next_if(is_first), new.next_if(is_first));
                    if old != new {
                        visit(first, old, new);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::command::{SessionSubscription, StoredOptions};
    use crate::topic::SubscriptionFilter;

    fn row(number: u8, since: u64) -> SubscriptionRow {
        let subscription = SessionSubscription {
            filter: SubscriptionFilter::parse(&number.to_string()).unwrap(),
            options: StoredOptions {
                qos: 1,
                no_local: false,
                retain_as_published: false,
            },
            latest: false,
            subscription_id: None,
            replay: None,
        };
        SubscriptionRow { subscription, since }
    }

    proptest! {
        #[test]
        fn they_equal_a_map_and_report_each_change(steps in prop::collection::vec((0..24_u8, 0..4_u64), 0..200)) {
            let (mut subscriptions, mut model) = (Subscriptions::default(), BTreeMap::new());
            for (number, since) in steps {
                let (before, text) = (subscriptions.clone(), row(number, 0).text().clone());
                let new = (since > 0).then(|| row(number, since));
                let old = match new.clone() {
                    Some(row) => {
                        subscriptions.insert(row.clone());
                        model.insert(text.clone(), row)
                    }
                    None => {
                        subscriptions.remove(&text);
                        model.remove(&text)
                    }
                };
                prop_assert!(subscriptions.values().eq(model.values()));
                prop_assert_eq!(subscriptions.get(&text), new.as_ref());
                let mut differences = Vec::new();
                before.for_each_difference(&subscriptions, |_, old, new| differences.push((old.cloned(), new.cloned())));
                prop_assert_eq!(differences, Vec::from_iter((old != new).then_some((old, new))));
            }
        }
    }
}
