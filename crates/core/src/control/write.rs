//! The timestamp and the condition in the user properties of a write.

use super::{Control, ControlError, ControlNames, PropertyCarrier, check_name, parse_whole};
use crate::command::Condition;
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::metadata::Metadata;
use crate::timestamp::{TimestampError, parse_timestamp_us};

/// The user properties of a write or deletion.
#[derive(Debug, PartialEq, Eq)]
pub struct WriteProperties {
    /// The time of the value, microseconds since the Unix epoch.
    pub timestamp_us: Option<u64>,
    /// All conditions as one.
    pub condition: Condition,
    /// Whether a value without an expiry of its own gets none from its subtree.
    pub never_expires: bool,
    /// The metadata without conditions, `banyan-expiry` and `banyan-timestamp`, in a buffer of exact size. `timestamp` stays in it.
    pub metadata: Metadata,
}

/// The start of the year 2001, microseconds. A device that has restarted without the time counts from 1970 or 2000.
const PLAUSIBLE_FROM_US: u64 = 978_307_200_000_000;

/// Parses the user properties of a write or deletion. A `timestamp` that is no plausible time belongs to the client, whose program may
/// not know that the name has a meaning. Only that property needs the cluster's time, which `now_us` reads.
///
/// # Errors
/// A control property is invalid, misspelt or misplaced, or a condition lacks `banyan-`.
pub fn of_write(
    metadata: &Metadata,
    names: ControlNames,
    now_us: impl Fn() -> u64,
) -> Result<WriteProperties, ControlError> {
    let (mut own_us, mut prefixed_us, mut condition) = (None, None, Condition::None);
    let is_removed = |name: &str| match names.meaning(name) {
        Some(Control::Timestamp) => name != Control::Timestamp.name(),
        Some(Control::Expiry) => true,
        other => other.is_some_and(Control::is_condition),
    };
    let (mut removes, mut never_expires) = (false, false);
    for (name, value) in metadata.user_properties() {
        check_name(name, PropertyCarrier::Write)?;
        if let Some(condition) = names.bare_condition(name) {
            return Err(ControlError::BareCondition(condition.name()));
        }
        let Some(control) = names.meaning(name) else { continue };
        removes |= is_removed(name);
        let flag = |condition| match value {
            "" | "on" | "true" | "1" => Ok(condition),
            _ => Err(ControlError::Flag(control.name())),
        };
        match control {
            Control::Timestamp if is_removed(name) => {
                prefixed_us = prefixed_us.or(Some(timestamp_us(value)?.ok_or(ControlError::TimestampForm)?));
            }
            Control::Timestamp if own_us.is_none() => {
                let plausible = PLAUSIBLE_FROM_US..=now_us().saturating_add(TIMESTAMP_AHEAD_MAX_US);
                own_us = parse_timestamp_us(value)
                    .ok()
                    .flatten()
                    .filter(|time_us| plausible.contains(time_us));
            }
            Control::Expiry if value == "never" => never_expires = true,
            Control::Expiry => return Err(ControlError::ExpiryForm),
            Control::IfRevision => {
                let revision = parse_whole(value).ok_or(ControlError::IfRevision)?;
                condition = both_conditions(condition, Condition::Revision(revision))?;
            }
            Control::IfAbsent => condition = both_conditions(condition, flag(Condition::Absent)?)?,
            Control::IfPresent => condition = both_conditions(condition, flag(Condition::Present)?)?,
            _ => {}
        }
    }
    Ok(WriteProperties {
        timestamp_us: prefixed_us.or(own_us),
        condition,
        never_expires,
        metadata: match removes {
            true => metadata.without_user_properties(is_removed),
            false => metadata.detach(),
        },
    })
}

fn timestamp_us(text: &str) -> Result<Option<u64>, ControlError> {
    parse_timestamp_us(text).map_err(|error| match error {
        TimestampError::BeforeEpoch => ControlError::Timestamp(error),
        TimestampError::TooLarge => ControlError::TimestampAhead(error),
    })
}

/// Combines two conditions into one. Revision 0 means that the topic has no value.
///
/// # Errors
/// [`ControlError::Contradiction`].
pub fn both_conditions(one: Condition, other: Condition) -> Result<Condition, ControlError> {
    let plain = |condition| match condition {
        Condition::Revision(0) => Condition::Absent,
        condition => condition,
    };
    match (plain(one), plain(other)) {
        (Condition::None, condition) | (condition, Condition::None) => Ok(condition),
        (Condition::Present, Condition::Revision(revision)) | (Condition::Revision(revision), Condition::Present) => {
            Ok(Condition::Revision(revision))
        }
        (one, other) if one == other => Ok(one),
        _ => Err(ControlError::Contradiction),
    }
}

#[cfg(test)]
#[path = "write_test.rs"]
mod write_test;
