//! Decides whether a broker objects to one message, or to all.
//!
//! `Not authorized` and a closed connection look the same in both cases. A refusal is *proven* once the broker has refused a message,
//! has then accepted a later one, the *witness*, and refuses the first again.
//!
//! A line that fails also closes connections. So the end of a connection counts as a refusal only in a *trial*: the connection works
//! while it is idle, and ends in a fraction of that time once the message is sent. The idle time changes, so no periodic failure fits.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_mqtt::ReasonCode;
use banyan_service::jobs::sinks::{Item, ItemKey};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::sinks::target::Blame;

/// The idle time of the first trial, and its increase for the next.
const IDLE_STEP: Duration = Duration::from_secs(1);
/// The longest time for which the last trial waits for a rate limit to pass.
const QUIET_MAX: Duration = Duration::from_secs(60);
/// The trials in a row that must fail before the message counts as refused.
const STRIKES: u32 = 2;
/// The number of remembered topics above which those of passed messages are discarded.
const TOPICS_MAX: usize = 1_024;
/// The time after which the last message is given up without a witness. It is shorter than that of the alarm `sink-behind`.
const LONE_TIME: Duration = Duration::from_secs(240);
/// An unlike message that the broker has accepted so shortly before stands in for that witness.
const RECENT: Duration = Duration::from_secs(60);

/// How a broker has failed a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// By PUBACK or DISCONNECT.
    Code(ReasonCode),
    Closed,
    /// It answers pings, but not the message.
    Ignored,
}

/// A hash of the topic, and the retain flag, which may need a right of its own.
pub(super) type Class = (u64, bool);

/// The facts of a message on which a refusal may depend.
#[derive(Debug, Clone, Copy)]
pub(super) struct Traits {
    pub(super) key: ItemKey,
    pub(super) class: Class,
    pub(super) bytes: usize,
}

impl Traits {
    pub(super) fn of(item: &Item) -> Option<Self> {
        let message = item.message()?;
        Some(Self {
            key: item.key?,
            class: (xxh3_64(message.topic().as_str().as_bytes()), message.retain()),
            bytes: item.bytes(),
        })
    }
}

struct Refusal {
    message: Traits,
    cause: Cause,
    since: Instant,
    witness: Option<ItemKey>,
    /// Whether it concerns the topic, whatever the content.
    is_of_topic: bool,
}

impl Refusal {
    fn covers(&self, other: Traits) -> bool {
        let is_alike = 2 * other.bytes > self.message.bytes && self.witness.is_none_or(|witness| other.key < witness);
        other.class == self.message.class && (self.is_of_topic || is_alike)
    }
}

struct Trial {
    key: ItemKey,
    since: Instant,
    idle: Duration,
    strikes: u32,
}

/// The refusals that one runner has seen.
#[derive(Default)]
pub(super) struct Evidence {
    refusals: BTreeMap<Class, Refusal>,
    trial: Option<Trial>,
    last_accepted: Option<(Traits, Instant)>,
    /// Whether the broker has accepted a topic since `invalid`.
    has_valid_topic: bool,
    /// The last message whose topic counts as invalid without a witness.
    invalid: Option<ItemKey>,
}

impl Evidence {
    /// Discards the facts about the messages up to `previous`, except for forbidden topics.
    pub(super) fn pass(&mut self, previous: ItemKey) {
        let has_room = self.refusals.len() <= TOPICS_MAX;
        self.refusals.retain(|_, refusal| match refusal.witness {
            Some(witness) => witness > previous || has_room && refusal.is_of_topic,
            None => refusal.message.key > previous,
        });
    }

    pub(super) fn note_accepted(&mut self, message: Traits) {
        (self.last_accepted, self.has_valid_topic) = (Some((message, Instant::now())), true);
        self.refusals.retain(|class, refusal| {
            if refusal.message.key < message.key {
                refusal.witness.get_or_insert(message.key);
                refusal.is_of_topic &= *class != message.class;
            }
            *class != message.class || !refusal.is_of_topic && refusal.message.key != message.key
        });
        self.trial.take_if(|trial| trial.key == message.key);
    }

    /// Returns the blame that the refusal deserves.
    pub(super) fn note_refused(&mut self, message: Traits, cause: Cause) -> Blame {
        if self.has_invalid_topic(message, cause) {
            return Blame::Content;
        }
        let known = self.refusals.get_mut(&message.class);
        match known.filter(|known| known.cause == cause) {
            Some(known) if known.witness.is_some() && known.covers(message) => return Blame::Content,
            Some(known) if known.witness.is_none() => {
                known.message.key = known.message.key.min(message.key);
                known.message.bytes = known.message.bytes.min(message.bytes);
            }
            _ => {
                let trial = self.trial.as_ref().filter(|trial| trial.key == message.key);
                let refusal = Refusal {
                    message,
                    cause,
                    since: trial.map_or_else(Instant::now, |trial| trial.since),
                    witness: None,
                    is_of_topic: cause == Cause::Code(ReasonCode::NotAuthorized),
                };
                self.refusals.insert(message.class, refusal);
            }
        }
        Blame::Unproven
    }

    /// Records that the connection has ended `took` after `message` was sent alone. Returns the blame.
    pub(super) fn note_end(&mut self, message: Traits, cause: Cause, took: Duration) -> Blame {
        if self.has_invalid_topic(message, cause) {
            return Blame::Content;
        }
        let is_proven = self.proof_of(message).is_some_and(|known| known.cause == cause);
        let Some(trial) = self.trial.as_mut().filter(|trial| trial.key == message.key) else {
            if is_proven {
                return Blame::Content;
            }
            self.trial = Some(Trial {
                key: message.key,
                since: Instant::now(),
                idle: IDLE_STEP.max(5 * took),
                strikes: 0,
            });
            return Blame::Unknown;
        };
        trial.strikes = if 4 * took <= trial.idle { trial.strikes + 1 } else { 0 };
        if trial.strikes < STRIKES {
            trial.idle = (trial.idle + IDLE_STEP).max(5 * took);
            return Blame::Unknown;
        }
        self.note_refused(message, cause)
    }

    /// The first invalid topic after a valid one needs no witness.
    fn has_invalid_topic(&mut self, message: Traits, cause: Cause) -> bool {
        let is_named = cause == Cause::Code(ReasonCode::TopicNameInvalid);
        if is_named && std::mem::take(&mut self.has_valid_topic) {
            self.invalid = Some(message.key);
        }
        is_named && self.invalid == Some(message.key)
    }

    /// Records a failure that no message has caused. Earlier ends of connections may have had the same cause.
    pub(super) fn note_outage(&mut self) {
        self.trial = None;
        self.refusals.retain(|_, refusal| refusal.is_of_topic);
    }

    /// The time for which a connection must work before `message` is sent, if that is on trial.
    pub(super) fn idle_before(&self, message: Traits) -> Option<Duration> {
        let trial = self.trial.as_ref().filter(|trial| trial.key == message.key)?;
        // The witness may have used up what a rate limit has granted in the meantime.
        let quiet = self.proof_of(message).map(|_| trial.since.elapsed().min(QUIET_MAX));
        Some(trial.idle.max(quiet.unwrap_or_default()))
    }

    fn proof_of(&self, message: Traits) -> Option<&Refusal> {
        let known = self.refusals.get(&message.class);
        known.filter(|known| known.witness.is_some() && known.covers(message))
    }

    /// Whether the broker has refused the topic of `message`, whatever the content.
    pub(super) fn is_forbidden(&self, message: Traits) -> bool {
        self.refusals
            .get(&message.class)
            .is_some_and(|refusal| refusal.is_of_topic)
    }

    /// Whether `message`, behind which none waits, is given up without a witness.
    pub(super) fn gives_up_last(&mut self, message: Traits) -> bool {
        let Some(refusal) = self.refusals.get(&message.class) else {
            return false;
        };
        let stands_in = |(accepted, at): &mut (Traits, Instant)| {
            refusal.since.elapsed() >= LONE_TIME && refusal.since <= *at + RECENT && !refusal.covers(*accepted)
        };
        self.last_accepted.take_if(stands_in).is_some()
    }
}
