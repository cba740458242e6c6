//! What each reader must receive, what it has received, and the gaps of which it was notified.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::history::Serial;
use crate::invariants::coverage::{
    Coverage, FLEET_DROPPED, FLEET_GROUP_GAPS, FLEET_RECEIPTS, FLEET_SESSION_GAPS, WORKERS_DEAD_LETTERS, WORKERS_DONE,
};

/// The number of a tenant; 0 in scenarios without tenants.
pub(super) type Side = usize;

/// One or several sessions that together must receive each of their messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reader {
    /// It has so few messages that none may be dropped.
    Device(Side, u32),
    /// One session, or the webhook of a sink, that reads all readings.
    Archive(Side),
    /// The members of a shared subscription of all readings.
    Group(Side),
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    accounts: BTreeMap<Reader, Account>,
    /// Of the acknowledged messages. Only its publisher learns the revision of an event.
    revisions: BTreeMap<Serial, u64>,
    /// The latest message of each key that a worker has done.
    last_done: BTreeMap<(u32, u32), Serial>,
    /// Messages that were first done after a later one of their key. That is right only for a dead letter: a worker that was cut off
    /// may still finish it.
    overtaken: BTreeSet<Serial>,
    dead_letters: BTreeSet<Serial>,
    done_count: u64,
    /// The first broken invariant, and how.
    pub(crate) failure: Option<(&'static str, String)>,
}

#[derive(Debug, Default)]
struct Account {
    /// Acknowledged messages that it has not received, with their revisions.
    owed: BTreeMap<Serial, u64>,
    received: BTreeSet<Serial>,
    last_revision: u64,
    gaps: Vec<RangeInclusive<u64>>,
}

impl Ledger {
    pub(super) fn on_acknowledged(&mut self, serial: Serial, revision: u64, readers: &[Reader]) {
        self.revisions.insert(serial, revision);
        for reader in readers {
            let account = self.accounts.entry(*reader).or_default();
            if !account.received.contains(&serial) {
                account.owed.insert(serial, revision);
            }
        }
    }

    /// `is_exact`: it arrived with QoS 2, under an identifier that was free, or with a new cursor.
    pub(super) fn on_received(&mut self, reader: Reader, serial: Serial, is_exact: bool) {
        let account = self.accounts.entry(reader).or_default();
        account.owed.remove(&serial);
        let last = account.last_revision;
        let revision = self.revisions.get(&serial).copied().unwrap_or(last);
        account.last_revision = last.max(revision);
        let fault = match account.received.insert(serial) {
            false if is_exact => "twice".to_owned(),
            true if revision < last && !matches!(reader, Reader::Group(_)) => format!("after revision {last}"),
            _ => return,
        };
        let message = format!("{reader:?} has received the message {serial} {fault}");
        self.failure.get_or_insert(("I-32", message));
    }

    /// A member of the group with a policy is about to acknowledge a message. `key`: that of the message, if the group has an order.
    pub(super) fn on_done(&mut self, serial: Serial, key: Option<(u32, u32)>) {
        let account = self.accounts.entry(Reader::Group(0)).or_default();
        account.owed.remove(&serial);
        self.done_count += 1;
        if let (true, Some(key)) = (account.received.insert(serial), key) {
            let last = self.last_done.entry(key).or_insert(serial);
            self.overtaken.extend((serial < *last).then_some(serial));
            *last = serial.max(*last);
        }
    }

    pub(super) fn on_dead_letter(&mut self, serial: Serial) {
        self.dead_letters.insert(serial);
        self.overtaken.remove(&serial);
        self.on_received(Reader::Group(0), serial, false);
    }

    /// Describes a message that a later one of its key has overtaken.
    pub(crate) fn disorder(&self) -> Option<String> {
        let serial = self.overtaken.first()?;
        Some(format!("the message {serial} was done after a later one of its key"))
    }

    pub(super) fn on_gap(&mut self, reader: Reader, revisions: RangeInclusive<u64>) {
        if let Reader::Device(..) = reader {
            let message = format!("{reader:?} has a gap in {revisions:?}, although others have filled the storage");
            self.failure.get_or_insert(("I-31", message));
        }
        self.accounts.entry(reader).or_default().gaps.push(revisions);
    }

    /// The number of distinct messages with a serial that have reached `reader`, or its dead letters.
    pub(super) fn received_count(&self, reader: Reader) -> u64 {
        self.accounts
            .get(&reader)
            .map_or(0, |account| account.received.len() as u64)
    }

    pub(super) fn has_gaps(&self, reader: Reader) -> bool {
        self.accounts
            .get(&reader)
            .is_some_and(|account| !account.gaps.is_empty())
    }

    /// Describes a message that was acknowledged, has not arrived, and lies in no gap of its reader.
    pub(crate) fn missing(&self) -> Option<String> {
        self.accounts.iter().find_map(|(reader, account)| {
            let is_announced = |revision: &u64| account.gaps.iter().any(|gap| gap.contains(revision));
            let revision = account.owed.values().find(|revision| !is_announced(revision))?;
            Some(format!(
                "{reader:?} has neither the message of revision {revision} nor a notice of its loss"
            ))
        })
    }

    pub(crate) fn count_in(&self, coverage: &mut Coverage) {
        coverage.add(WORKERS_DONE, self.done_count);
        coverage.add(WORKERS_DEAD_LETTERS, self.dead_letters.len() as u64);
        for (reader, account) in &self.accounts {
            coverage.add(FLEET_RECEIPTS, account.received.len() as u64);
            coverage.add(FLEET_DROPPED, account.owed.len() as u64);
            let gaps = if matches!(reader, Reader::Group(_)) {
                FLEET_GROUP_GAPS
            } else {
                FLEET_SESSION_GAPS
            };
            coverage.add(gaps, account.gaps.len() as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Serial = Serial { client: 1, counter: 1 };
    const SECOND: Serial = Serial { client: 1, counter: 2 };

    #[test]
    fn a_message_is_missing_until_it_arrives_or_lies_in_a_gap_of_its_reader() {
        let mut ledger = Ledger::default();
        ledger.on_received(Reader::Archive(0), FIRST, true);
        ledger.on_acknowledged(FIRST, 5, &[Reader::Archive(0), Reader::Group(0)]);
        ledger.on_gap(Reader::Archive(0), 1..=9);
        ledger.on_gap(Reader::Group(0), 1..=4);
        assert!(ledger.missing().is_some_and(|message| message.starts_with("Group")));
        ledger.on_gap(Reader::Group(0), 4..=5);
        assert_eq!((ledger.missing(), ledger.failure), (None, None));
    }

    #[test]
    fn only_a_repetition_or_a_dead_letter_may_follow_a_later_message_of_its_key() {
        let mut ledger = Ledger::default();
        [FIRST, SECOND, FIRST]
            .into_iter()
            .for_each(|serial| ledger.on_done(serial, Some((1, 0))));
        assert_eq!(ledger.disorder(), None);
        let mut ledger = Ledger::default();
        [SECOND, FIRST]
            .into_iter()
            .for_each(|serial| ledger.on_done(serial, Some((1, 0))));
        assert!(ledger.disorder().is_some());
        ledger.on_dead_letter(FIRST);
        assert_eq!(ledger.disorder(), None);
    }

    #[test]
    fn duplicates_disorder_and_gaps_of_devices_are_faults() {
        let fault = |reader, again: Serial, is_exact| {
            let mut ledger = Ledger::default();
            ledger.on_acknowledged(FIRST, 1, &[reader]);
            ledger.on_acknowledged(SECOND, 2, &[reader]);
            ledger.on_received(reader, SECOND, is_exact);
            ledger.on_received(reader, again, is_exact);
            ledger.failure.is_some()
        };
        assert!(fault(Reader::Group(0), SECOND, true) && !fault(Reader::Group(0), SECOND, false));
        assert!(fault(Reader::Archive(0), FIRST, false) && !fault(Reader::Group(0), FIRST, true));
        let mut ledger = Ledger::default();
        ledger.on_gap(Reader::Device(0, 1), 1..=2);
        assert!(ledger.failure.is_some());
    }
}
