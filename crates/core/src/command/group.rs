//! Changes of groups of shared subscriptions.
//!
//! ```text
//! ChangeGroup  kind u8 | body         1 SetPolicy: scope | flag u8 | policy if it is 1      2 Skip: filter | position
//! policy       key_levels u8 | ack_timeout_s u32 | max_deliveries u32 | flags u8 | topic if flag 1 is set      numbers: 0 for none
//!              | idle_timeout_s u32, if it is set                                                           flag 2: shared
//!                                                                          flag 4: the mark of 0.4; flag 8: that of 0.5
//! ```

use std::fmt;
use std::num::{NonZeroU8, NonZeroU32};

use super::body::Body;
use crate::dead_letter::LetterOwner;
use crate::feature::{DROPS_MARKS, FeatureLevel};
use crate::position::MessagePosition;
use crate::tenant::Qualified;
use crate::topic::{SharedFilter, SubscriptionFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_field, put_option, put_position};

const SET_POLICY: u8 = 1;
const SKIP: u8 = 2;

const HAS_TOPIC: u8 = 1;
const IS_SHARED: u8 = 2;
const MARK_0_4: u8 = 4;
const MARK_0_5: u8 = 8;

/// One member that hangs stops a whole ordered group.
const ORDERED_ACK_TIMEOUT_S: u32 = 60;
/// Long enough for workers that fail overnight.
const IDLE_TIMEOUT_S: u32 = 24 * 3_600;

/// The settings of the groups in one [`PolicyScope`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupPolicy {
    /// This many levels of a topic are its *key*. All unacknowledged messages of a key are with one member, in the order of the log.
    pub key_levels: Option<NonZeroU8>,
    /// A member that holds messages and acknowledges none for this many seconds is disconnected.
    pub ack_timeout_s: Option<NonZeroU32>,
    /// A message that fails alone becomes a dead letter if it has had this many deliveries.
    pub max_deliveries: Option<NonZeroU32>,
    /// Dead letters are written beneath this topic.
    pub dead_letters: Option<TopicName>,
    /// A group ends this many seconds after its last member has left; `None` for the default.
    pub idle_timeout_s: Option<u32>,
    /// An administrator has confirmed that the readers of its dead letters may see the messages of all its groups.
    pub is_shared: bool,
    /// Only at feature level 7. There, a command without a mark keeps that of the stored policy.
    pub mark: Option<PolicyMark>,
}

/// The version whose defaults apply to a policy, below [`DROPS_MARKS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PolicyMark {
    /// A group ends with its last member, and its dead letters are shared.
    V0_4,
    /// The present defaults.
    V0_5,
}

/// The groups that a policy is for. Its text is `NAME` or `NAME/FILTER`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PolicyScope<'a> {
    /// Their [qualified](crate::tenant) Share Name.
    pub name: &'a str,
    /// Only the groups whose filter this one covers.
    pub filter: Option<&'a str>,
}

impl<'a> PolicyScope<'a> {
    /// The parts of `text`.
    #[must_use]
    pub fn of(text: &'a str) -> Self {
        let (name, filter) = text.split_once('/').unzip();
        Self {
            name: name.unwrap_or(text),
            filter,
        }
    }

    /// Its text.
    #[must_use]
    pub fn text(self) -> String {
        self.filter
            .map_or_else(|| self.name.to_owned(), |filter| format!("{}/{filter}", self.name))
    }
}

impl fmt::Display for PolicyScope<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Qualified::of(self.name).fmt(f)?;
        self.filter.map_or(Ok(()), |filter| write!(f, " for {filter}"))
    }
}

/// A request of an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeGroup {
    /// Sets or removes a policy. No group of that name needs to exist.
    SetPolicy {
        /// The text of its [`PolicyScope`].
        scope: String,
        /// `None` removes it.
        policy: Option<GroupPolicy>,
    },
    /// Makes a dead letter of a message that was assigned to a member, and is not acknowledged.
    Skip {
        /// The subscription of the group.
        filter: SharedFilter,
        /// The message.
        position: MessagePosition,
    },
}

impl GroupPolicy {
    /// The policy that has the same effect without a mark.
    #[must_use]
    pub fn unmarked(&self) -> Self {
        let is_of_0_4 = self.mark == Some(PolicyMark::V0_4);
        Self {
            idle_timeout_s: self.idle_timeout_s.or(is_of_0_4.then_some(0)),
            is_shared: self.is_shared || is_of_0_4,
            mark: None,
            ..self.clone()
        }
    }

    /// The timeout that applies, seconds.
    #[must_use]
    pub fn effective_ack_timeout_s(&self) -> Option<u32> {
        let default = self.key_levels.map(|_| ORDERED_ACK_TIMEOUT_S);
        self.ack_timeout_s.map(NonZeroU32::get).or(default)
    }

    /// The time for which a group outlives its members, seconds.
    #[must_use]
    pub fn effective_idle_timeout_s(&self) -> u32 {
        let default = match self.mark {
            Some(PolicyMark::V0_4) => 0,
            Some(PolicyMark::V0_5) | None => IDLE_TIMEOUT_S,
        };
        self.idle_timeout_s.unwrap_or(default)
    }

    /// Whether a dead letter goes to a private topic if the members of another group could read it.
    #[must_use]
    pub fn guards_letters(&self) -> bool {
        !self.is_shared && self.mark != Some(PolicyMark::V0_4)
    }

    /// The topic beneath which the groups called `name` write their dead letters.
    #[must_use]
    pub fn dead_letters_of(&self, name: &str) -> String {
        LetterOwner::Group(name.to_owned()).subtree(self.dead_letters.as_ref().map(TopicName::as_str))
    }

    /// The topic of one of these dead letters; `None` if it would be too long.
    #[must_use]
    pub fn dead_letter_topic(&self, name: &str, position: MessagePosition) -> Option<TopicName> {
        TopicName::parse(&format!("{}/{position}", self.dead_letters_of(name))).ok()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.key_levels.map_or(0, NonZeroU8::get));
        for number in [self.ack_timeout_s, self.max_deliveries] {
            out.extend(number.map_or(0, NonZeroU32::get).to_be_bytes());
        }
        let mark = match self.mark {
            None => 0,
            Some(PolicyMark::V0_4) => MARK_0_4,
            Some(PolicyMark::V0_5) => MARK_0_5,
        };
        out.push(u8::from(self.dead_letters.is_some()) * HAS_TOPIC + u8::from(self.is_shared) * IS_SHARED + mark);
        if let Some(topic) = &self.dead_letters {
            put_field(out, topic.as_bytes());
        }
        out.extend(self.idle_timeout_s.into_iter().flat_map(u32::to_be_bytes));
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (key_levels, ack_timeout_s, max_deliveries) = (reader.u8()?, reader.u32()?, reader.u32()?);
        let flags = reader.flags(HAS_TOPIC | IS_SHARED | MARK_0_4 | MARK_0_5)?;
        let topic = (flags & HAS_TOPIC != 0).then(|| reader.topic()).transpose()?;
        Ok(Self {
            key_levels: NonZeroU8::new(key_levels),
            ack_timeout_s: NonZeroU32::new(ack_timeout_s),
            max_deliveries: NonZeroU32::new(max_deliveries),
            dead_letters: topic.as_ref().map(TopicName::detach),
            is_shared: flags & IS_SHARED != 0,
            mark: match flags & (MARK_0_4 | MARK_0_5) {
                0 => None,
                MARK_0_4 => Some(PolicyMark::V0_4),
                MARK_0_5 => Some(PolicyMark::V0_5),
                _ => return Err(DecodeError::Flags(flags)),
            },
            idle_timeout_s: (!reader.is_at_end()).then(|| reader.u32()).transpose()?,
        })
    }
}

impl Body for ChangeGroup {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::SetPolicy { scope, policy } => {
                out.push(SET_POLICY);
                put_field(out, scope.as_bytes());
                put_option(out, policy.as_ref(), GroupPolicy::encode);
            }
            Self::Skip { filter, position } => {
                out.push(SKIP);
                put_field(out, filter.as_bytes());
                put_position(out, *position);
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let change = match reader.u8()? {
            SET_POLICY => Self::SetPolicy {
                scope: reader.policy_scope()?,
                policy: reader.option(GroupPolicy::decode)?,
            },
            SKIP => match (reader.subscription_filter()?, reader.position()?) {
                (SubscriptionFilter::Shared(filter), position) => Self::Skip { filter, position },
                (SubscriptionFilter::Plain(_), _) => return Err(DecodeError::Kind(SKIP)),
            },
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish()?;
        Ok(change)
    }

    fn lower_to(&mut self, level: FeatureLevel) {
        // Otherwise the stored policy would keep the mark of 0.4.
        if let Self::SetPolicy {
            policy: Some(policy), ..
        } = self
            && level < DROPS_MARKS
        {
            policy.mark.get_or_insert(PolicyMark::V0_5);
        }
    }

    fn held_bytes(&self) -> usize {
        match self {
            Self::SetPolicy { scope, policy } => {
                let topic = policy.as_ref().and_then(|policy| policy.dead_letters.as_ref());
                scope.len() + topic.map_or(0, TopicName::len)
            }
            Self::Skip { filter, .. } => filter.as_bytes().len(),
        }
    }
}
