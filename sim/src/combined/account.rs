//! The messages of one session, group or sink, and their fates (I-30, I-32, I-35).
//!
//! The journal determines the messages. Each is received, becomes a dead letter, or lies in a gap, and the counts that the cluster
//! shows add up to them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use banyan_api::counts::Counts;
use serde_json::Value;

use super::Breach;
use super::journal::{Entry, Form, Logged, is_within};
use super::world::World;
use crate::client::http::elements;
use crate::fleet::Phase;
use crate::model::matches;

/// The coverage of accounts.
pub(super) const RECEIVED: &str = "messages of consumers";
pub(super) const GAPS: &str = "gaps of consumers";
pub(super) const LETTERS: &str = "dead letters";
pub(super) const RETRIES: &str = "dead letters sent again";

/// A message as its receiver sees it: the topic, and the number in the payload.
pub(super) type Key = (String, Option<u64>);

/// The kind of a consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consumer {
    Session,
    Group,
    Webhook,
    /// A sink to a broker. MQTT cannot notify the broker of a gap.
    Link,
}

pub(super) struct Account {
    consumer: Consumer,
    /// The target of the request for its counts.
    target: String,
    filters: Vec<String>,
    /// The subtree of its dead letters.
    letters: Option<String>,
    book: RefCell<Book>,
}

#[derive(Default)]
struct Book {
    /// Whether the consumer existed before the next entry.
    is_open: bool,
    messages: BTreeMap<Key, Fates>,
    /// The revision in the SUBACK of a session. Its node need not send an event that was committed before.
    subscribed_at: u64,
    /// The revision of each message that the cluster may have counted, and whether it must have.
    counted: Vec<(u64, bool)>,
    /// The number of dead letters in the log.
    letter_count: u64,
    /// The keys in the order of their first receipt.
    arrivals: Vec<Key>,
    gaps: Vec<RangeInclusive<u64>>,
    /// The counts that the cluster has shown last, with the number of messages that waited.
    shown: Option<(Counts, u64)>,
}

/// The messages with one key. There are several after a revert, a retry, or a repetition by a source.
#[derive(Debug, Default)]
struct Fates {
    /// The revisions of those that must have a fate that the receiver can see.
    owed: Vec<u64>,
    /// The number of those that need none: they have QoS 0, expire, or came in the entry that created the consumer.
    optional_count: u64,
    expires: bool,
    /// Whether the receiver has failed on one, and may have taken later ones meanwhile.
    has_failed: bool,
    has_arrived: bool,
    receipt_count: u64,
    letter_count: u64,
}

impl Account {
    pub(super) fn new(consumer: Consumer, target: String, filters: Vec<String>, letters: Option<String>) -> Self {
        Self {
            consumer,
            target,
            filters,
            letters,
            book: RefCell::default(),
        }
    }

    pub(super) fn filters(&self) -> &[String] {
        &self.filters
    }

    const fn is_sink(&self) -> bool {
        matches!(self.consumer, Consumer::Webhook | Consumer::Link)
    }

    /// Adds the messages of `entry`. `exists`: the entry has created the consumer, or an earlier one has.
    pub(super) fn follow(&self, world: &World, entry: &Entry, exists: bool) {
        let (journal, book) = (world.journal.borrow(), &mut *self.book.borrow_mut());
        let is_letter = |change: &Logged| self.letters.as_ref().is_some_and(|root| is_within(root, &change.topic));
        let exists = exists || book.is_open;
        for change in journal.changes_of(entry).iter().filter(|_| exists) {
            if !is_letter(change) {
                if self.filters.iter().any(|filter| matches(filter, &change.topic)) {
                    self.add(book, change);
                }
            } else if let Some(topic) = &change.dead_topic {
                book.messages
                    .entry((topic.clone(), change.number()))
                    .or_default()
                    .letter_count += 1;
                book.letter_count += 1;
                world.count(LETTERS, 1);
            } else if let Some(letter) = journal.value_at(&change.topic, change.revision - 1) {
                // Only a retry deletes a letter. Its message takes the revision before.
                let message = Logged {
                    revision: change.revision - 1,
                    topic: letter.dead_topic.clone().expect("a dead letter"),
                    ..letter.clone()
                };
                self.add(book, &message);
                world.count(RETRIES, 1);
            }
        }
        book.is_open = exists;
    }

    fn add(&self, book: &mut Book, message: &Logged) {
        let fates = book
            .messages
            .entry((message.topic.clone(), message.number()))
            .or_default();
        // Only sinks get the deletions of `keep clean`. Other consumers count them as expired.
        let expires = message.expires || message.is_withdrawal && !self.is_sink();
        match book.is_open && message.qos > 0 && !expires && message.form != Form::Expiry {
            true => fates.owed.push(message.revision),
            false => fates.optional_count += 1,
        }
        fates.expires |= expires;
        if message.qos > 0 || self.consumer != Consumer::Session {
            book.counted.push((message.revision, book.is_open));
        }
    }

    pub(super) fn on_subscribed(&self, revision: u64) {
        if self.consumer == Consumer::Session {
            self.book.borrow_mut().subscribed_at = revision;
        }
    }

    /// The receiver has a message. If it leaves that unanswered and takes later ones, the next connection rightly repeats it after those.
    pub(super) fn on_arrived(&self, key: &Key) {
        let book = &mut *self.book.borrow_mut();
        if !std::mem::replace(&mut book.messages.entry(key.clone()).or_default().has_arrived, true) {
            book.arrivals.push(key.clone());
        }
    }

    /// The receiver is about to acknowledge a message.
    pub(super) fn on_received(&self, world: &World, key: Key) {
        self.on_arrived(&key);
        let book = &mut *self.book.borrow_mut();
        let fates = book.messages.entry(key).or_default();
        fates.receipt_count += 1;
        if fates.receipt_count == 1 {
            world.count(RECEIVED, 1);
        }
    }

    pub(super) fn on_gap(&self, world: &World, revisions: RangeInclusive<u64>) {
        self.book.borrow_mut().gaps.push(revisions);
        world.count(GAPS, 1);
    }

    /// Whether the receiver fails on a message: on one in `every`, until that has been a dead letter, and while the traffic lasts.
    pub(super) fn is_poison(&self, world: &World, key: &Key, every: u64) -> bool {
        if !(key.1.is_some_and(|number| number.is_multiple_of(every)) && world.has_traffic()) {
            return false;
        }
        let book = &mut *self.book.borrow_mut();
        let fates = book.messages.entry(key.clone()).or_default();
        fates.has_failed = true;
        fates.letter_count == 0
    }

    /// Reads the counts again and again, once the traffic has ended.
    pub(super) async fn audit(&self, world: &World) {
        let mut operator = world.operator(&self.target);
        world.until(|| world.phase.get() == Phase::Ending).await;
        loop {
            if let Some(answer) = operator.get(&self.target).await {
                self.book.borrow_mut().shown = Some(shown_in(&answer));
            }
            operator.pause(300..=600).await;
        }
    }

    pub(super) fn check_end(&self, world: &World) -> Result<(), Breach> {
        let book = self.book.borrow();
        let checked = match &book.shown {
            Some((counts, 0)) if book.is_open => self.check_fates(world, &book, counts),
            shown => Err(("I-30", format!("is absent, or has messages that wait: {shown:?}"))),
        };
        checked.map_err(|(invariant, fault)| (invariant, format!("the consumer {} {fault}", self.target)))
    }

    fn check_fates(&self, world: &World, book: &Book, counts: &Counts) -> Result<(), Breach> {
        if counts.dead_letters != book.letter_count {
            return Err((
                "I-35",
                format!(
                    "counts {} dead letters, and has written {}",
                    counts.dead_letters, book.letter_count
                ),
            ));
        }
        let unlogged_count = book.check_receipts(world)?;
        let unannounced = match self.consumer {
            Consumer::Link => counts.dropped.get("retention").copied().unwrap_or(0),
            _ => 0,
        };
        if let Some((key, fates)) = book.missing().nth(unannounced as usize) {
            let message = format!("has neither {key:?} nor a notice of its loss: {fates:?}; {counts:?}");
            return Err(("I-30", message));
        }
        if self.consumer != Consumer::Group {
            book.check_order()?;
        }
        let fault = self.fault_of(world, book, counts, unlogged_count);
        fault.map_or(Ok(()), |fault| {
            Err(("I-35", format!("{fault}: {counts:?} of {:?}", book.count_bounds())))
        })
    }

    fn fault_of(&self, world: &World, book: &Book, counts: &Counts, unlogged_count: u64) -> Option<&'static str> {
        let dropped = |cause| counts.dropped.get(cause).copied().unwrap_or(0);
        let sum = |count: fn(&Fates) -> u64| book.messages.values().map(count).sum::<u64>();
        let is_sink = self.is_sink();
        let qos_0_count = world.unacknowledged.borrow().len() as u64;
        // Without a leader, events of QoS 0 bypass the log, and a sink counts those too.
        let surplus = if is_sink {
            unlogged_count + dropped("qos0").min(qos_0_count)
        } else {
            0
        } + dropped("not-stored").min(qos_0_count);
        let [fewest, most] = book.count_bounds();
        let total = counts.delivered + counts.dead_letters + counts.dropped_sum();
        let arrived = sum(|fates| fates.receipt_count.min(fates.owed.len() as u64) + fates.optional_count);
        let explained = dropped("retention")
            + dropped("not-stored").min(qos_0_count)
            + dropped("expired").min(sum(|fates| u64::from(fates.expires) * fates.optional_count))
            + dropped("qos0").min(sum(|fates| fates.optional_count) + qos_0_count)
            // Retention has removed a refused message before its dead letter was written.
            + if is_sink { dropped("refused") } else { 0 };
        let faults = [
            (total < fewest, "has messages without a count"),
            (total > most + surplus, "counts more messages than it has had"),
            (
                counts.delivered > arrived + surplus,
                "counts messages as delivered that have not arrived",
            ),
            (
                counts.dropped_sum() > explained,
                "has dropped messages without a cause for that",
            ),
            (
                dropped("retention") > 0 && book.gaps.is_empty() && self.consumer != Consumer::Link,
                "has lost messages without a gap",
            ),
        ];
        faults
            .into_iter()
            .find_map(|(is_broken, fault)| is_broken.then_some(fault))
    }
}

impl Book {
    /// The fewest and the most messages that the cluster has counted.
    fn count_bounds(&self) -> [u64; 2] {
        let certain = self
            .counted
            .iter()
            .filter(|(revision, is_certain)| *is_certain && *revision > self.subscribed_at);
        [certain.count() as u64, self.counted.len() as u64]
    }

    /// I-13: each received message is one of the consumer. Returns the number of receipts of QoS 0 that the log lacks.
    fn check_receipts(&self, world: &World) -> Result<u64, Breach> {
        let unlogged = self.messages.iter();
        let mut unlogged = unlogged.filter(|(_, fates)| fates.owed.is_empty() && fates.optional_count == 0);
        unlogged.try_fold(0, |count, (key, fates)| {
            match key
                .1
                .is_some_and(|number| world.unacknowledged.borrow().contains(&number))
            {
                true => Ok(count + fates.receipt_count),
                false => Err((
                    "I-13",
                    format!("has {key:?}, which is none of its messages in the log: {fates:?}"),
                )),
            }
        })
    }

    /// The messages that were neither received nor given up, and lie in no gap.
    fn missing(&self) -> impl Iterator<Item = (&Key, &Fates)> {
        self.messages.iter().flat_map(|(key, fates)| {
            let unannounced = fates.owed.iter().filter(|revision| **revision > self.subscribed_at);
            let unannounced = unannounced.filter(|revision| !self.gaps.iter().any(|gap| gap.contains(revision)));
            let ended_count = (fates.receipt_count + fates.letter_count) as usize;
            unannounced.skip(ended_count).map(move |_| (key, fates))
        })
    }

    /// I-32: messages first arrive in the order of the log. Those with an ambiguous key are left out.
    fn check_order(&self) -> Result<(), Breach> {
        let mut last = 0;
        for key in &self.arrivals {
            let fates = &self.messages[key];
            if let ([revision], 0, false) = (&fates.owed[..], fates.optional_count, fates.has_failed) {
                if *revision < last {
                    return Err((
                        "I-32",
                        format!("has received {key:?} of revision {revision} after revision {last}"),
                    ));
                }
                last = *revision;
            }
        }
        Ok(())
    }
}

/// The counts in the answer about a session, a sink, or the groups of one name, and the number of messages that wait.
fn shown_in(answer: &Value) -> (Counts, u64) {
    let (mut sum, mut open_count) = (Counts::default(), 0);
    for item in answer.get("items").map_or(std::slice::from_ref(answer), elements) {
        let counts: Counts = serde_json::from_value(item["counts"].clone()).unwrap_or_default();
        sum.delivered += counts.delivered;
        sum.dead_letters += counts.dead_letters;
        for (cause, count) in counts.dropped {
            *sum.dropped.entry(cause).or_default() += count;
        }
        let open = ["waiting", "waiting_messages", "paused_messages", "lag_messages"].map(|name| &item[name]);
        let held = elements(&item["members"])
            .iter()
            .map(|member| &member["unacknowledged"]);
        open_count += open.into_iter().chain(held).filter_map(Value::as_u64).sum::<u64>();
    }
    (sum, open_count)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A book that owes the messages with the numbers 1 to 3, each at the revision of its number.
    fn book_with(arrivals: &[u64]) -> Book {
        let key = |number: &u64| ("a".to_owned(), Some(*number));
        let fates = |number: &u64| Fates {
            owed: vec![*number],
            receipt_count: arrivals.contains(number).into(),
            ..Fates::default()
        };
        Book {
            messages: [1, 2, 3].iter().map(|number| (key(number), fates(number))).collect(),
            arrivals: arrivals.iter().map(key).collect(),
            ..Book::default()
        }
    }

    #[test]
    fn a_message_is_missing_until_it_arrives_is_given_up_or_lies_in_a_gap() {
        let mut book = book_with(&[1]);
        book.gaps.push(2..=2);
        assert_eq!(Vec::from_iter(book.missing().map(|(key, _)| key.1)), [Some(3)]);
        book.messages.last_entry().unwrap().get_mut().letter_count = 1;
        assert_eq!(book.missing().count(), 0);
        // A retry makes it due again.
        book.messages.last_entry().unwrap().get_mut().owed.push(9);
        assert_eq!(book.missing().count(), 1);
    }

    #[test]
    fn messages_arrive_in_the_order_of_the_log() {
        assert!(book_with(&[1, 3]).check_order().is_ok());
        assert!(book_with(&[1, 3, 2]).check_order().is_err());
    }
}
