//! The formats of the CouchDB protocol, translated to and from topics and revisions. Synchronous, and without state.
//!
//! | file | concept |
//! |---|---|
//! | [`id`] | ids of documents as topics |
//! | [`mapping`] | members of documents as payload and metadata |
//! | `order` | documents in the order of their ids |
//! | `portable` | JSON that every parser accepts |
//! | `members` | JSON objects in their original spelling |
//! | `edit` | the revision that CouchDB gives an edit |
//! | `scanner` | JSON of any size, in constant memory |
//! | `incoming`, `attached` | a document and its attachments, as a client sends them |
//! | `outgoing` | a document as a client receives it |
//! | [`multipart`] | the parts of a request |
//! | `selector`, `collation`, `fields` | the filter `_selector`, its order of values, and the members that it shows |
//! | `find` | a request to `_find`, and the documents that it selects |
//! | `checkpoint` | the `_local` documents of replicators |
//! | `seq` | sequence numbers |
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod attached;
mod checkpoint;
mod collation;
mod edit;
mod fields;
mod find;
pub mod id;
mod incoming;
pub mod mapping;
mod members;
pub mod multipart;
mod order;
mod outgoing;
mod portable;
mod scanner;
mod selector;
mod seq;

pub use attached::{ATTACHMENTS_MAX, Attached, Data, digest_of};
pub use checkpoint::Replicator;
pub use edit::edit_rev;
pub use fields::Fields;
pub use find::{Find, FindRequest};
pub use incoming::Incoming;
pub use order::{IdOrder, Keys};
pub use outgoing::{Outgoing, Part, Parts, Shown};
pub use portable::check_portable;
pub use scanner::Scanner;
pub use selector::Selector;
pub use seq::{FirstPass, Seq};

/// Input that cannot be translated. The text is meant for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The id of a document.
    #[error("{0}")]
    Id(String),
    /// A member has a reserved name.
    #[error("{0}")]
    Reserved(String),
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
