//! The user property `banyan-via`: the clusters that a message has passed.
//!
//! | form | content | written |
//! |---|---|---|
//! | short | 18 digits of base 64: cluster 24 bits, link 24, topic 28, content 32 | always |
//! | long | `CLUSTER:CONTENT`, each 16 hexadecimal digits | also, for another cluster that reads no short marks |
//!
//! Stored values and the messages of such a cluster may have only the long form.
//!
//! The content is the hash of the payload, and between Banyans also the timestamp. So a mark does not apply to a later value that has
//! inherited the properties, as that of a patch or a revert has. A long mark counts only if its cluster has no short one, because it
//! is the same for copies of a cluster, and for copies of a message under other topics.

use banyan_core::control::VIA;
use banyan_core::metadata::{Metadata, MetadataError};
use banyan_service::jobs::sinks::short_id;
use xxhash_rust::xxh3::xxh3_64;

const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const SHORT_DIGITS: usize = 18;

/// The lowest `count` digits of `number` in base 64.
pub(crate) fn digits_of(number: u128, count: usize) -> String {
    let digit = |at: usize| DIGITS.get((number >> (6 * at)) as usize % 64).copied().map(char::from);
    (0..count).rev().filter_map(digit).collect()
}

/// One passage of a message from a cluster to a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    cluster: u32,
    /// The id of the sink. If a source has fetched the message, that of the start of the node that has served it.
    pub(crate) link: u32,
    /// The hash of the topic on that connection.
    topic: u32,
}

impl Mark {
    pub(crate) fn new(cluster: u64, link: u32, topic: &str) -> Self {
        Self {
            cluster: short_id(cluster),
            link,
            topic: hash_of_topic(topic),
        }
    }

    pub(crate) fn has_topic(self, topic: &str) -> bool {
        self.topic == hash_of_topic(topic)
    }

    fn format(self, content: u64) -> String {
        let [cluster, link, topic] = [self.cluster, self.link, self.topic].map(u128::from);
        digits_of(
            cluster << 84 | link << 60 | topic << 32 | u128::from(fold(content)),
            SHORT_DIGITS,
        )
    }

    /// The mark and its content.
    fn parse(text: &str) -> Option<(Self, u32)> {
        let append = |number: u128, digit| Some(number << 6 | DIGITS.iter().position(|other| *other == digit)? as u128);
        let number = (text.len() == SHORT_DIGITS).then(|| text.bytes().try_fold(0, append))??;
        let mark = Self {
            cluster: (number >> 84) as u32,
            link: (number >> 60) as u32 & 0xFF_FFFF,
            topic: (number >> 32) as u32 & 0xFFF_FFFF,
        };
        Some((mark, number as u32))
    }
}

fn hash_of_topic(topic: &str) -> u32 {
    (xxh3_64(topic.as_bytes()) >> 36) as u32
}

const fn fold(content: u64) -> u32 {
    (content ^ content >> 32) as u32
}

/// The marks of one message.
#[derive(Clone)]
pub(crate) struct Marks {
    short: Vec<Mark>,
    long: Vec<u64>,
    payload_hash: u64,
    is_present: bool,
}

impl Marks {
    /// The marks in `metadata` that apply to this payload and timestamp.
    pub(crate) fn of(metadata: &Metadata, payload: &[u8], timestamp_us: Option<u64>) -> Self {
        let payload_hash = xxh3_64(payload);
        let contents = [payload_hash, payload_hash ^ timestamp_us.unwrap_or(0)];
        let values = || metadata.user_properties().filter(|(name, _)| *name == VIA);
        let parse = |hex| u64::from_str_radix(hex, 16).ok();
        let long = values().filter_map(|(_, value)| {
            let (cluster, content) = value.split_once(':')?;
            contents.contains(&parse(content)?).then(|| parse(cluster))?
        });
        let short = values().filter_map(|(_, value)| {
            let (mark, content) = Mark::parse(value)?;
            contents.map(fold).contains(&content).then_some(mark)
        });
        Self {
            short: short.collect(),
            long: long.collect(),
            payload_hash,
            is_present: values().next().is_some(),
        }
    }

    /// The short marks of `cluster` and of its copies.
    pub(crate) fn short_of(&self, cluster: u64) -> impl Iterator<Item = Mark> {
        let cluster = short_id(cluster);
        self.short.iter().copied().filter(move |mark| mark.cluster == cluster)
    }

    /// Whether `cluster` has a long mark that counts.
    pub(crate) fn has_long(&self, cluster: u64) -> bool {
        self.long.contains(&cluster) && self.short_of(cluster).next().is_none()
    }

    /// Adds the passage from `cluster` over `link`. With `needs_long`, it also adds the long form.
    pub(crate) fn add(&mut self, cluster: u64, link: u32, topic: &str, needs_long: bool) {
        let mark = Mark::new(cluster, link, topic);
        if !self.short.contains(&mark) {
            self.short.push(mark);
        }
        if needs_long && !self.long.contains(&cluster) {
            self.long.push(cluster);
        }
    }

    /// `metadata` with just these marks, and with the `further` properties. The marks include `timestamp_us`.
    pub(crate) fn write(
        &self,
        metadata: &Metadata,
        timestamp_us: Option<u64>,
        further: &[(&str, &str)],
    ) -> Result<Metadata, MetadataError> {
        let content = self.payload_hash ^ timestamp_us.unwrap_or(0);
        let long = self.long.iter().map(|cluster| format!("{cluster:016x}:{content:016x}"));
        let values = Vec::from_iter(long.chain(self.short.iter().map(|mark| mark.format(content))));
        let marks = values.iter().map(|value| (VIA, value.as_str()));
        let properties = Vec::from_iter(marks.chain(further.iter().copied()));
        match self.is_present {
            true => metadata
                .without_user_properties(|name| name == VIA)
                .with_user_properties(&properties),
            false => metadata.with_user_properties(&properties),
        }
    }
}
