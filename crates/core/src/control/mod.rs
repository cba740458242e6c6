//! Control properties: the user properties that have a meaning in Banyan, over MQTT and HTTP.
//!
//! A control property is named `banyan-NAME`. Every other name belongs to the clients, with two exceptions on a write:
//!
//! - `timestamp` is the time of the value if it is a plausible one, because the clients of flespi send it.
//! - `if-revision`, `if-absent` and `if-present` are refused, so that a missing prefix cannot make a write unconditional.
//!
//! The settings of a node can leave these names to the clients too ([`ControlNames`]).

mod marks;
mod sequence;
mod tie;
mod write;

pub use self::marks::{WITHHELD, as_read};
pub(crate) use self::marks::{drop_first_tie, has_marks, take_withheld};
pub use self::sequence::{SEQUENCE, refuse_sequence, sequence_of};
pub use self::tie::{TIE, VIA, is_carried, tie_of, with_tie};
pub use self::write::{WriteProperties, both_conditions, of_write};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::spelling;
use crate::timestamp::TimestampError;

const PREFIX: &str = "banyan-";

/// The user properties that a client with [`Control::Cursors`] receives: the cursor of a message, its time, its publisher, and its key
/// in an ordered group.
pub const CURSOR_PROPERTIES: [&str; 4] = ["banyan-cursor", "banyan-time", "banyan-publisher", "banyan-key"];

/// The user property with the authenticated user of the publisher. Clients get it with [`Control::Annotate`] or [`Control::Cursors`].
pub const USER_PROPERTY: &str = "banyan-user";

/// The user property of the empty message that replaces an expired value.
pub const EXPIRED: &str = "banyan-expired";

/// The user properties of a message whose failure a client with [`Control::Failures`] can report: the number of this delivery, and the
/// most that its group permits.
pub const ATTEMPT_PROPERTIES: [&str; 2] = ["banyan-attempt", "banyan-max-attempts"];

/// A control property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// CONNECT: deliveries and acknowledgements contain revisions.
    Annotate,
    /// Write: the time of the value ([`crate::timestamp`]).
    Timestamp,
    /// Write: only at this revision.
    IfRevision,
    /// Write: only if there is no value.
    IfAbsent,
    /// Write: only if there is a value.
    IfPresent,
    /// Write, event or transaction: an idempotency key for its topic.
    WriteId,
    /// SUBSCRIBE: only the changes after this revision.
    Since,
    /// SUBSCRIBE: a marker follows the retained messages.
    Marker,
    /// SUBSCRIBE: whether the state of this node suffices.
    Consistency,
    /// SUBSCRIBE: whether the latest message of each topic suffices.
    Deliver,
    /// SUBSCRIBE: a condition on the messages.
    Where,
    /// Write or event over MQTT: its writer and its number.
    Sequence,
    /// CONNECT: annotated values also contain those of the writer's properties whose names Banyan uses.
    OwnProperties,
    /// CONNECT: messages of the log contain the [`CURSOR_PROPERTIES`].
    Cursors,
    /// CONNECT: a PUBACK with an error code is a failed delivery, if the message has the [`ATTEMPT_PROPERTIES`].
    Failures,
    /// SUBSCRIBE: the parameters of a query of objects.
    Query,
    /// Write: the value does not expire, although its subtree has a default expiry.
    Expiry,
}

impl Control {
    /// The control properties whose names the setting `plain_user_properties` can list.
    pub const LISTABLE: [Self; 11] = [
        Self::Annotate,
        Self::Timestamp,
        Self::IfRevision,
        Self::IfAbsent,
        Self::IfPresent,
        Self::WriteId,
        Self::Since,
        Self::Marker,
        Self::Consistency,
        Self::Deliver,
        Self::Where,
    ];

    fn all() -> impl Iterator<Item = Self> {
        Self::LISTABLE.into_iter().chain([
            Self::Sequence,
            Self::OwnProperties,
            Self::Cursors,
            Self::Failures,
            Self::Query,
            Self::Expiry,
        ])
    }

    /// The name without `banyan-`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Annotate => "annotate",
            Self::Timestamp => "timestamp",
            Self::IfRevision => "if-revision",
            Self::IfAbsent => "if-absent",
            Self::IfPresent => "if-present",
            Self::WriteId => "write-id",
            Self::Since => "since",
            Self::Marker => "marker",
            Self::Consistency => "consistency",
            Self::Deliver => "deliver",
            Self::Where => "where",
            Self::Sequence => "sequence",
            Self::OwnProperties => "own-properties",
            Self::Cursors => "cursors",
            Self::Failures => "failures",
            Self::Query => "query",
            Self::Expiry => "expiry",
        }
    }

    /// The [listable](Self::LISTABLE) property whose name without `banyan-` is `name`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::LISTABLE.into_iter().find(|control| control.name() == name)
    }

    /// The property whose name with `banyan-` is `name`.
    #[must_use]
    pub fn prefixed(name: &str) -> Option<Self> {
        let name = name.strip_prefix(PREFIX)?;
        Self::all().find(|control| control.name() == name)
    }

    /// Whether it is a condition of a write.
    #[must_use]
    pub const fn is_condition(self) -> bool {
        matches!(self, Self::IfRevision | Self::IfAbsent | Self::IfPresent)
    }

    const fn places(self) -> &'static [PropertyCarrier] {
        match self {
            Self::Annotate | Self::OwnProperties | Self::Cursors | Self::Failures => &[PropertyCarrier::Connect],
            Self::Timestamp | Self::IfRevision | Self::IfAbsent | Self::IfPresent | Self::Expiry => {
                &[PropertyCarrier::Write]
            }
            Self::WriteId | Self::Sequence => &[PropertyCarrier::Write, PropertyCarrier::Event],
            Self::Since | Self::Marker | Self::Consistency | Self::Deliver | Self::Where | Self::Query => {
                &[PropertyCarrier::Subscribe]
            }
        }
    }

    const fn place_text(self) -> &'static str {
        match self.places() {
            [PropertyCarrier::Connect] => "CONNECT",
            [PropertyCarrier::Subscribe] => "SUBSCRIBE",
            [PropertyCarrier::Write] => "a PUBLISH with retain",
            _ => "a PUBLISH",
        }
    }
}

/// The request that contains a user property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PropertyCarrier {
    /// CONNECT itself.
    Connect,
    /// The will of a CONNECT.
    Will,
    /// A retained message.
    Write,
    /// A message without retain.
    Event,
    /// SUBSCRIBE.
    Subscribe,
}

/// The names without `banyan-` that a node leaves to its clients: the setting `plain_user_properties`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ControlNames {
    /// One bit for each listed [`Control`].
    plain: u16,
}

impl ControlNames {
    /// The same names, and that of `control`.
    #[must_use]
    pub const fn leaving(self, control: Control) -> Self {
        Self {
            plain: self.plain | 1 << control as u16,
        }
    }

    /// Whether the name of `control` without `banyan-` is listed.
    #[must_use]
    pub const fn leaves(self, control: Control) -> bool {
        self.plain & 1 << control as u16 != 0
    }

    /// The meaning of the user property `name`; `None` if it has none.
    #[must_use]
    pub fn meaning(self, name: &str) -> Option<Control> {
        if name == Control::Timestamp.name() && !self.leaves(Control::Timestamp) {
            return Some(Control::Timestamp);
        }
        Control::prefixed(name)
    }

    /// The condition that `name` would be with `banyan-`, unless it is listed. A write with such a property is refused.
    #[must_use]
    pub fn bare_condition(self, name: &str) -> Option<Control> {
        Control::named(name).filter(|control| control.is_condition() && !self.leaves(*control))
    }
}

/// Whether readers receive the user property `name`. A write-id or number is withheld, because a program that republishes it
/// would have its message taken for a repetition. An import can have stored one. With a tie number, its message could lose.
#[must_use]
pub fn is_delivered(name: &str) -> bool {
    !is_key(name) && name != TIE
}

fn is_key(name: &str) -> bool {
    matches!(Control::prefixed(name), Some(Control::WriteId | Control::Sequence))
}

/// Removes every write-id and number from `metadata`, and returns the first unless it is empty.
pub fn take_write_id(metadata: &mut Metadata) -> Option<String> {
    let (_, id) = metadata.user_properties().find(|(name, _)| is_key(name))?;
    let id = id.to_owned();
    *metadata = metadata.without_user_properties(is_key);
    Some(id).filter(|id| !id.is_empty())
}

/// Refuses a name with `banyan-` that would be ignored at `place` although its sender expects an effect: a control property
/// of another place, or a misspelt one.
///
/// # Errors
/// [`ControlError::Misplaced`], [`ControlError::Misspelt`].
pub fn check_name(name: &str, place: PropertyCarrier) -> Result<(), ControlError> {
    let bare_prefix = PREFIX.trim_end_matches('-');
    let Some((_, rest)) = name
        .split_at_checked(bare_prefix.len())
        .filter(|(prefix, _)| prefix.eq_ignore_ascii_case(bare_prefix))
    else {
        return Ok(());
    };
    match Control::prefixed(name) {
        Some(control) if control.places().contains(&place) => Ok(()),
        Some(control) => Err(ControlError::Misplaced(control)),
        // A program may pass a message on with the properties that it has received.
        None if place != PropertyCarrier::Connect
            && (CURSOR_PROPERTIES.contains(&name) || [USER_PROPERTY, EXPIRED].contains(&name)) =>
        {
            Ok(())
        }
        None => spelling::meant(rest, Control::all().map(Control::name))
            .map_or(Ok(()), |meant| Err(ControlError::Misspelt(name.to_owned(), meant))),
    }
}

/// [`check_name`] for all user properties of `metadata`.
///
/// # Errors
/// The first error of [`check_name`].
pub fn check_names(metadata: &Metadata, place: PropertyCarrier) -> Result<(), ControlError> {
    metadata
        .user_properties()
        .try_for_each(|(name, _)| check_name(name, place))
}

/// Invalid control properties. Over MQTT the response is 0x83 with this text as reason string.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// A timestamp before 1970.
    #[error("timestamp-invalid: {0}")]
    Timestamp(TimestampError),
    /// So far ahead that no configured limit permits it.
    #[error("timestamp-ahead: {0}")]
    TimestampAhead(TimestampError),
    /// `banyan-timestamp` is not a number.
    #[error("timestamp-invalid: write Unix time as a decimal number, such as 1490347944.893743")]
    TimestampForm,
    /// `banyan-if-revision` is not a number.
    #[error("condition-invalid: write {PREFIX}if-revision=N with a whole number, 0 for a topic that must not exist")]
    IfRevision,
    /// The condition of this name has an unknown value.
    #[error("condition-invalid: {PREFIX}{0} accepts only the value on; omit it to write without a condition")]
    Flag(&'static str),
    /// The condition of this name lacks `banyan-`.
    #[error("condition-invalid: write {PREFIX}{0}; to store {0} as data, list it in the setting plain_user_properties")]
    BareCondition(&'static str),
    /// No value can meet all conditions.
    #[error(
        "condition-invalid: banyan-if-absent, banyan-if-present and banyan-if-revision contradict each other; write one of them"
    )]
    Contradiction,
    /// `banyan-expiry` has another value than `never`.
    #[error(
        "property-invalid: {PREFIX}expiry accepts only the value never; give a duration as Message Expiry Interval"
    )]
    ExpiryForm,
    /// `banyan-sequence` is malformed.
    #[error("property-invalid: write {SEQUENCE}=WRITER:NUMBER with a random name and a whole number from 1")]
    SequenceForm,
    /// `banyan-sequence` is repeated, or stands beside a write-id.
    #[error("property-invalid: write either one {SEQUENCE} or one {PREFIX}write-id")]
    SequenceBesideKey,
    /// `banyan-sequence` in a transaction, or over HTTP.
    #[error("property-invalid: {SEQUENCE} applies only to single messages over MQTT; use {PREFIX}write-id instead")]
    SequenceMisplaced,
    /// The sink of another cluster returns a message that has the mark with this id of this cluster.
    #[error("came-from-here: {0}")]
    CameFromHere(u32),
    /// The property has no effect in this request.
    #[error("property-invalid: {PREFIX}{} applies only to {}; remove it", .0.name(), .0.place_text())]
    Misplaced(Control),
    /// The first name is nearly the second with `banyan-`.
    #[error("property-invalid: `{0}` is unknown; write {PREFIX}{1}")]
    Misspelt(String, &'static str),
}

/// Parses the cursor of a message, as [`MessagePosition`] displays it.
#[must_use]
pub fn parse_cursor(text: &str) -> Option<MessagePosition> {
    let (revision, ordinal) = text.strip_prefix("0.")?.split_once('.')?;
    Some(MessagePosition {
        revision: parse_whole(revision)?,
        ordinal: parse_whole(ordinal)?.try_into().ok()?,
    })
}

/// Parses a whole number that consists only of digits: no sign, no space.
pub fn parse_whole(text: &str) -> Option<u64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().ok()
    } else {
        None
    }
}
