//! The [control properties](banyan_core::control) of CONNECT and SUBSCRIBE, and the names of annotations.

use banyan_core::control::{Control, ControlError, ControlNames, PropertyCarrier, check_name, parse_whole};
use banyan_core::metadata::Metadata;
use banyan_core::timestamp::parse_timestamp_us;
use thiserror::Error;

use crate::packet::UserProperties;

/// Time of a delivered value, a decimal number ([`banyan_core::timestamp`]).
pub(super) const TIMESTAMP: &str = "timestamp";
/// Revision of a write, of a delivered value, or of the state that a SUBSCRIBE reads.
pub(super) const REVISION: &str = "revision";
/// Client identifier or user that has written a delivered value.
pub(super) const PUBLISHER: &str = "publisher";
/// In CONNACK, the id of the cluster.
pub(super) const CLUSTER: &str = "cluster";
/// In CONNACK, the cluster's clock, written like a timestamp.
pub(super) const TIME: &str = "time";
/// In CONNACK, the number of messages with `banyan-sequence` that a writer can have in flight.
pub(super) const SEQUENCE_WINDOW: &str = "sequence-window";
/// In CONNACK, for links: a random id of this start of the node.
pub(super) const START: &str = "banyan-start";
/// In CONNACK and AUTH, the end of the token that the client can renew.
pub(super) const EXPIRES: &str = "banyan-expires";
/// In SUBACK, a filter of which the client may read only a part.
pub(super) const NARROWED: &str = "narrowed";
/// Revision of the current value, if a write was not applied because its timestamp is older.
pub(super) const SUPERSEDED: &str = "superseded";
/// The properties of a replay that replaces the client's copy.
pub(super) const RESET: [&str; 2] = ["reset", "reset-revision"];
/// Precedes the name of a writer's property, for a client with `banyan-own-properties=on`.
pub(super) const OWN_PREFIX: &str = "banyan-own-";

fn texts(user_properties: &UserProperties) -> impl Iterator<Item = (&str, &str)> {
    user_properties
        .iter()
        .filter_map(|(name, value)| str::from_utf8(name).ok().zip(str::from_utf8(value).ok()))
}

/// Whether CONNECT switches `control` on.
pub(super) fn is_on(control: Control, user_properties: &UserProperties) -> bool {
    texts(user_properties).any(|(name, value)| Control::prefixed(name) == Some(control) && value == "on")
}

/// The writer's properties that a client could take for Banyan's, each as `banyan-own-NAME`.
pub(super) fn own_of(metadata: &Metadata, names: ControlNames) -> Vec<(String, String)> {
    let is_ambiguous = |&(name, value): &(&str, &str)| match names.meaning(name) {
        // A number is the time of that one write.
        Some(Control::Timestamp) => matches!(parse_timestamp_us(value), Ok(None)),
        Some(_) => false,
        None => {
            name.starts_with("banyan-") && banyan_core::control::is_delivered(name)
                // A condition that is not listed is left out: a copy that contains it would be refused.
                || Control::named(name).is_some_and(|control| control.is_condition() && names.leaves(control))
                || [TIMESTAMP, REVISION, PUBLISHER].contains(&name)
                || RESET.contains(&name)
        }
    };
    let own = metadata.user_properties().filter(is_ambiguous);
    own.map(|(name, value)| (format!("{OWN_PREFIX}{name}"), value.to_owned()))
        .collect()
}

/// Refuses control properties of CONNECT that would be ignored although their names begin with `banyan-`.
pub(super) fn check_connect(user_properties: &UserProperties) -> Result<(), String> {
    for (name, value) in texts(user_properties) {
        check_name(name, PropertyCarrier::Connect).map_err(|error| error.to_string())?;
        if let Some(control @ ("annotate" | "own-properties" | "cursors" | "failures")) = name.strip_prefix("banyan-")
            && !matches!(value, "on" | "off")
        {
            return Err(format!("{control}-invalid: write {name}=on, or omit it"));
        }
    }
    Ok(())
}

/// The user properties of a SUBSCRIBE.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct SubscribeProperties {
    pub(super) consistency_local: bool,
    pub(super) since: Option<u64>,
    pub(super) marker: bool,
    pub(super) latest: bool,
}

/// Invalid user properties of a SUBSCRIBE; the response is 0x83 for each filter, with this text as reason string.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(super) enum SubscribePropertiesError {
    #[error(transparent)]
    Name(#[from] ControlError),
    #[error("since-invalid: write banyan-since=N, where N is the last revision you received, a whole number")]
    Since,
    #[error("marker-invalid: write banyan-marker=on, or omit it")]
    Marker,
    #[error("consistency-invalid: write banyan-consistency=local, or omit it for linearizable")]
    Consistency,
    #[error("deliver-invalid: write banyan-deliver=latest, or omit it to receive every message")]
    Deliver,
}

/// Parses the user properties of a SUBSCRIBE; if a name occurs several times, the last one applies.
pub(super) fn of_subscribe(user_properties: &UserProperties) -> Result<SubscribeProperties, SubscribePropertiesError> {
    let mut properties = SubscribeProperties::default();
    for (name, value) in texts(user_properties) {
        check_name(name, PropertyCarrier::Subscribe)?;
        let Some(control) = Control::prefixed(name) else {
            continue;
        };
        match (control, value) {
            (Control::Since, revision) => {
                properties.since = Some(parse_whole(revision).ok_or(SubscribePropertiesError::Since)?);
            }
            (Control::Marker, "on") => properties.marker = true,
            (Control::Marker, "off") => properties.marker = false,
            (Control::Marker, _) => return Err(SubscribePropertiesError::Marker),
            (Control::Consistency, "local") => properties.consistency_local = true,
            (Control::Consistency, "linearizable") => properties.consistency_local = false,
            (Control::Consistency, _) => return Err(SubscribePropertiesError::Consistency),
            (Control::Deliver, "latest") => properties.latest = true,
            (Control::Deliver, "all") => properties.latest = false,
            (Control::Deliver, _) => return Err(SubscribePropertiesError::Deliver),
            _ => {}
        }
    }
    Ok(properties)
}

/// The text of the last `control` of a SUBSCRIBE.
pub(super) fn text_of(control: Control, user_properties: &UserProperties) -> Option<Box<str>> {
    let given = texts(user_properties).filter(|(name, _)| Control::prefixed(name) == Some(control));
    given.last().map(|(_, text)| text.into())
}

#[cfg(test)]
#[path = "properties_test.rs"]
mod properties_test;
