//! The revisions of a document, and the rules by which every side of a replication arrives at the same winner.
//!
//! A *value* is a revision that MQTT or `/v1` wrote, an *edit* one that a client of the CouchDB protocol wrote. Everything here is a
//! pure function; [`crate::state`] applies it to stored documents.
//!
//! | file | concept |
//! |---|---|
//! | `rev` | names of revisions, and how values and edits get theirs |
//! | `content` | payload, metadata and attachments of a revision |
//! | `tree` | the branches of a document and their winner, as in CouchDB |
//! | `closing` | the branches that values end |
//! | `pace` | how often a topic that never rests gets a revision |
//! | `settings` | the settings of a database |
//! | `local_name` | the names of `_local` documents |

mod closing;
mod content;
mod local_name;
mod pace;
mod rev;
mod settings;
mod tree;

#[cfg(test)]
mod sync_test;

pub use content::{Attachment, BlobId, Content};
pub use local_name::{LocalKind, LocalName};
pub use pace::Pace;
pub use rev::{InvalidRev, Rev, RevId};
pub use settings::DatabaseSettings;
pub use tree::{Leaf, RevTree};
