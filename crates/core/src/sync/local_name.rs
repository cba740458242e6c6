//! The name of a `_local` document, in commands as in keys.

use crate::limits::{SECURITY_TEXT_BYTES_MAX, TOPIC_BYTES_MAX};

/// The kinds of `_local` documents. Each has a limit of its own, so that one cannot displace another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalKind {
    /// Belongs to a user that may write.
    Own = 0,
    /// A checkpoint of a user that may only read.
    Reader = 1,
    /// Belongs to all users. It is never displaced, and outlasts a restore.
    Shared = 2,
}

/// Names a `_local` document within a subtree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalName {
    pub(crate) kind: LocalKind,
    pub(crate) user: String,
    pub(crate) id: String,
}

impl LocalName {
    /// `user` is empty for anonymous clients. `None` if the id is empty, or one of both is too long.
    #[must_use]
    pub fn new(user: String, id: String) -> Option<Self> {
        let is_valid = user.len() <= SECURITY_TEXT_BYTES_MAX && (1..=TOPIC_BYTES_MAX).contains(&id.len());
        is_valid.then_some(Self {
            kind: LocalKind::Own,
            user,
            id,
        })
    }

    /// The name with the same id among the documents of `kind`.
    #[must_use]
    pub fn of_kind(mut self, kind: LocalKind) -> Self {
        if kind == LocalKind::Shared {
            self.user.clear();
        }
        Self { kind, ..self }
    }

    /// The id, without `_local/`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }
}
