//! The marks of a record as user properties, with which an export, a revert or a patch writes them back.

use super::tie::{TIE, tie_of};
use crate::metadata::Metadata;

/// The user property of a value that [no ordinary subscription gets](crate::keyspace::TopicRecord::is_withheld). Apply turns it into the mark.
pub const WITHHELD: (&str, &str) = ("banyan-replay", "off");

/// `metadata` of a value that was read earlier. It names its tie number even if that is 0, so that it wins against no later change.
#[must_use]
pub fn as_read(metadata: Metadata) -> Metadata {
    let named = metadata
        .user_property(TIE)
        .is_none()
        .then(|| metadata.with_user_properties(&[(TIE, "0")]).ok());
    named.flatten().unwrap_or(metadata)
}

/// Whether `metadata` may have a property that the next two functions remove.
pub(crate) fn has_marks(metadata: &Metadata) -> bool {
    metadata
        .user_properties()
        .any(|(name, _)| name == TIE || name == WITHHELD.0)
}

/// Removes [`WITHHELD`], and returns whether it was there.
pub(crate) fn take_withheld(metadata: &mut Metadata) -> bool {
    let is_withheld = metadata.user_property(WITHHELD.0) == Some(WITHHELD.1);
    if is_withheld {
        *metadata = metadata.without_user_properties(|name| name == WITHHELD.0);
    }
    is_withheld
}

/// Removes the tie number 0, which is not stored.
pub(crate) fn drop_first_tie(metadata: &mut Metadata) {
    if tie_of(metadata) == 0 {
        *metadata = metadata.without_user_properties(|name| name == TIE);
    }
}
