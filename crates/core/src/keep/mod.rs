//! Keep rules: they turn the messages of devices that cannot set retain or a QoS into values, or copy them to other topics.

mod leftovers;
mod template;

use std::collections::BTreeMap;

pub use self::leftovers::FormerRule;
pub use self::template::{TemplateError, TopicTemplate};
use crate::security::Subject;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_option};

/// Added to the byte of the form.
const FOLLOWS_DELETES: u8 = 0x80;
const WITHHOLDS: u8 = 0x40;

/// The form in which a rule keeps a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeptAs {
    /// Merged into the value of its topic, as a merge patch.
    Merged = 0,
    /// As the value of its topic.
    Value = 1,
    /// As an event of QoS 1.
    Event = 2,
}

/// One rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepRule {
    /// The topics of its messages.
    pub filter: TopicFilter,
    /// Exceptions from `filter`.
    pub skip: Vec<TopicFilter>,
    /// The topic of a copy; `None` keeps the message itself.
    pub to: Option<TopicTemplate>,
    /// The form of the message, or of its copy.
    pub form: KeptAs,
    /// The expiry of a message that has none, seconds.
    pub expiry_s: Option<u32>,
    /// Whether the deletion of an original deletes its copy.
    pub follows_deletes: bool,
    /// Whether the values that it makes of events are [withheld](crate::keyspace::TopicRecord::is_withheld).
    pub withholds: bool,
}

/// All rules, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeepRules(pub BTreeMap<String, KeepRule>);

/// Why a message was only delivered. The numbers are positions in [`KeepCounts::unkept`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unkept {
    /// It has no payload, and so would have deleted a value.
    Empty = 0,
    /// A merge needs a JSON object.
    NotObject = 1,
    /// The merged value would exceed [`MERGED_BYTES_MAX`](crate::limits::MERGED_BYTES_MAX).
    TooLarge = 2,
    /// A placeholder has no usable value, or the result is no topic that clients may write.
    NoTopic = 3,
    /// A quota is full.
    Quota = 4,
    /// A `deny` excludes that its publisher writes the value of the topic.
    Denied = 5,
    /// It had QoS 0, and the log could not take it.
    NotStored = 6,
}

/// The messages that a rule has matched since it was set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeepCounts {
    /// Those that it has kept.
    pub kept: u64,
    /// The others, by [`Unkept`].
    pub unkept: [u64; Unkept::ALL.len()],
    /// The topic of the last of those that was not empty.
    pub last_unkept: Option<TopicName>,
}

impl Unkept {
    /// All causes.
    pub const ALL: [Self; 7] = [
        Self::Empty,
        Self::NotObject,
        Self::TooLarge,
        Self::NoTopic,
        Self::Quota,
        Self::Denied,
        Self::NotStored,
    ];

    /// The name in answers and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::NotObject => "not-an-object",
            Self::TooLarge => "too-large",
            Self::NoTopic => "no-topic",
            Self::Quota => "quota",
            Self::Denied => "denied",
            Self::NotStored => "not-stored",
        }
    }

    /// Whether an operator must act. Otherwise the cluster has done what its definitions say.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        !matches!(self, Self::Empty | Self::Denied)
    }
}

impl KeepRules {
    /// The rules for `topic`, with their names.
    pub fn matching<'a>(&'a self, topic: &TopicName) -> impl Iterator<Item = (&'a String, &'a KeepRule)> {
        let is_skipped = |rule: &KeepRule| rule.skip.iter().any(|skip| skip.matches(topic));
        self.0
            .iter()
            .filter(move |(_, rule)| rule.filter.matches(topic) && !is_skipped(rule))
    }

    /// The topics of the copies that the deletion of `original` deletes.
    pub(crate) fn following_copies(&self, original: &TopicName) -> Vec<TopicName> {
        let rules = self.matching(original).filter(|(_, rule)| rule.follows_deletes);
        let copies = rules.filter_map(|(_, rule)| rule.to.as_ref()?.fill(original, &Subject::default()));
        copies.filter(|copy| copy != original).collect()
    }
}

impl KeepRule {
    /// Whether it makes a message of `topic`, from a client with `subject`, the value of that same topic.
    #[must_use]
    pub fn stores_under(&self, topic: &TopicName, subject: &Subject) -> bool {
        let is_same = |to: &TopicTemplate| to.fill(topic, subject).as_ref() == Some(topic);
        self.form != KeptAs::Event && self.to.as_ref().is_none_or(is_same)
    }

    /// Whether it makes events the values of their own topics, where a device may be subscribed.
    #[must_use]
    pub fn stores_in_place(&self) -> bool {
        self.to.is_none() && self.form != KeptAs::Event
    }

    /// ```text
    /// filter | count u16 | skipped filter* | flag u8 | template if it is 1 | form u8 | flag u8 | expiry_s u32 if it is 1
    /// ```
    ///
    /// The form has bit 7 if the rule follows deletes, and bit 6 if it withholds its values.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.filter.as_bytes());
        put_count(out, self.skip.len());
        self.skip.iter().for_each(|skip| put_field(out, skip.as_bytes()));
        put_option(out, self.to.as_ref(), |to, out| put_field(out, to.as_str().as_bytes()));
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        out.push(self.form as u8 | flag(self.follows_deletes, FOLLOWS_DELETES) | flag(self.withholds, WITHHOLDS));
        put_option(out, self.expiry_s, |expiry_s, out| out.extend(expiry_s.to_be_bytes()));
    }

    /// The rule owns its bytes.
    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let filter = reader.filter()?.detach();
        let skip = reader.list(|reader| Ok(reader.filter()?.detach()))?;
        let to = reader.option(|reader| TopicTemplate::parse(&reader.text()?).map_err(|_| DecodeError::Name))?;
        let form = reader.u8()?;
        Ok(Self {
            filter,
            skip,
            to,
            follows_deletes: form & FOLLOWS_DELETES != 0,
            withholds: form & WITHHOLDS != 0,
            form: match form & !(FOLLOWS_DELETES | WITHHOLDS) {
                0 => KeptAs::Merged,
                1 => KeptAs::Value,
                2 => KeptAs::Event,
                other => return Err(DecodeError::Kind(other)),
            },
            expiry_s: reader.option(FieldReader::u32)?,
        })
    }
}
