//! The `publisher` of commands, records and messages: a [qualified](crate::tenant) client identifier, or over HTTP the name of a user.

use crate::tenant::Qualified;

/// The publisher as its client has written it.
#[must_use]
pub fn name(publisher: &[u8]) -> &str {
    Qualified::of_bytes(publisher).name
}
