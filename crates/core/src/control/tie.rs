//! The *tie number* orders the changes of a topic that have the same timestamp.
//!
//! Apply raises the number when a client's change ties with the stored one, so the later change wins. Links and sync carry the number,
//! and never raise it, so all clusters choose the same winner. It is a user property that only they receive.

use super::parse_whole;
use crate::metadata::Metadata;

/// The user property with the tie number. It is absent for 0.
pub const TIE: &str = "banyan-tie";
/// The user property with which a link marks the messages that it passes on.
pub const VIA: &str = "banyan-via";

/// The tie number of a change with `metadata`.
#[must_use]
pub fn tie_of(metadata: &Metadata) -> u32 {
    let number = metadata.user_property(TIE).and_then(parse_whole);
    number.and_then(|number| number.try_into().ok()).unwrap_or(0)
}

/// Whether another cluster has given the change with `metadata` its tie number.
#[must_use]
pub fn is_carried(metadata: &Metadata) -> bool {
    metadata.user_properties().any(|(name, _)| name == TIE || name == VIA)
}

/// `metadata` with the tie number `tie`. Metadata that has no room for it gets none.
#[must_use]
pub fn with_tie(metadata: &Metadata, tie: u32) -> Metadata {
    let without = metadata.without_user_properties(|name| name == TIE);
    if tie == 0 {
        return without;
    }
    without
        .with_user_properties(&[(TIE, &tie.to_string())])
        .unwrap_or(without)
}
