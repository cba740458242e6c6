//! Distinguishes the checkpoints of replicators from the `_local` documents of applications, by the form of their ids.

/// A program that keeps checkpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replicator {
    /// A hash in hexadecimal. Unlike the others, it stops if the source refuses its checkpoint.
    CouchDb,
    /// MD5 in base64.
    PouchDb,
    /// A job of a cluster.
    Banyan,
}

impl Replicator {
    /// The owner of the document `_local/NAME`; `None` if that is not a checkpoint.
    #[must_use]
    pub fn of_checkpoint(name: &str) -> Option<Self> {
        if name.len() >= 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            Some(Self::CouchDb)
        } else if name.len() == 24 && name.ends_with("==") {
            Some(Self::PouchDb)
        } else {
            let has_direction = name.ends_with("-push") || name.ends_with("-pull");
            (name.starts_with("banyan-") && has_direction).then_some(Self::Banyan)
        }
    }
}
