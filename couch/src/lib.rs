//! The formats of the CouchDB protocol, translated to and from topics and revisions. Synchronous, and without state.
//!
//! | file | concept |
//! |---|---|
//! | [`id`] | ids of documents as topics |
//! | [`mapping`] | members of documents as payload and metadata |
//! | `members` | JSON objects in their original spelling |
//! | `edit` | the revision that CouchDB gives an edit |
//! | `scanner` | JSON of any size, in constant memory |
//! | `incoming`, `attached` | a document and its attachments, as a client sends them |
//! | `outgoing` | a document as a client receives it |
//! | [`multipart`] | the parts of a request |
//! | `selector` | the filter `_selector` |
//! | `seq` | sequence numbers |
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod attached;
mod edit;
pub mod id;
mod incoming;
pub mod mapping;
mod members;
pub mod multipart;
mod outgoing;
mod scanner;
mod selector;
mod seq;

pub use attached::{ATTACHMENTS_MAX, Attached, Data, digest_of};
pub use edit::edit_rev;
pub use incoming::Incoming;
pub use outgoing::{Outgoing, Part, Parts, Shown};
pub use scanner::Scanner;
pub use selector::Selector;
pub use seq::{FirstPass, Seq};

/// Input that cannot be translated. The text is meant for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The id of a document.
    #[error("{0}")]
    Id(String),
    /// A document or attachment exceeds a limit.
    #[error("{0}")]
    TooLarge(String),
    /// Anything else.
    #[error("{0}")]
    Form(String),
}

impl Invalid {
    fn form(reason: impl std::fmt::Display) -> Self {
        Self::Form(format!("{reason}"))
    }
}
