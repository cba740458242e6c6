//! The name of a `_local` document, in commands as in keys.

use crate::limits::{SECURITY_TEXT_BYTES_MAX, TOPIC_BYTES_MAX};

/// Names a `_local` document within a subtree. Each user has its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalName {
    pub(crate) user: String,
    pub(crate) id: String,
}

impl LocalName {
    /// `user` is empty for anonymous clients. `None` if the id is empty, or one of both is too long.
    #[must_use]
    pub fn new(user: String, id: String) -> Option<Self> {
        let is_valid = user.len() <= SECURITY_TEXT_BYTES_MAX && (1..=TOPIC_BYTES_MAX).contains(&id.len());
        is_valid.then_some(Self { user, id })
    }
}
