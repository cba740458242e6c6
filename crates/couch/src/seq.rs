//! Sequence numbers: `REVISION.ORDINAL-TOKEN`, the same on every node.
//!
//! ```text
//! TOKEN  the feed, 8 hexadecimal digits | during a first pass: `n` for a new reader or else `r`, then the end of the pass as REVISION.ORDINAL
//! ```

use std::fmt;

use banyan_core::position::MessagePosition;

/// The position of a reader in a feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seq {
    /// The reader has all changes up to here.
    pub position: MessagePosition,
    /// A hash of cluster, instance of the database, subtree and rights. A reader of another feed starts from the beginning.
    pub feed: u32,
    /// Not written once `position` has reached its end.
    pub first_pass: FirstPass,
}

/// The changes that existed when a reader started from the beginning. It needs none of the deletions among them, so its low position
/// does not mean that it was away for long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FirstPass {
    /// The position of the last of them.
    pub end: MessagePosition,
    /// Whether the reader came without a sequence number, and so without documents.
    pub is_new_reader: bool,
}

impl Seq {
    /// The inverse of `to_string`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (position, token) = text.split_once('-')?;
        let (feed, pass) = token.split_at_checked(8)?;
        let first_pass = match pass {
            "" => FirstPass::default(),
            _ => FirstPass {
                end: position_of(pass.strip_prefix(['n', 'r'])?)?,
                is_new_reader: pass.starts_with('n'),
            },
        };
        Some(Self {
            position: position_of(position)?,
            feed: u32::from_str_radix(feed, 16).ok()?,
            first_pass,
        })
    }

    /// Whether the reader may need one of the deletions up to `position`.
    #[must_use]
    pub fn needs_deletions_through(&self, position: MessagePosition) -> bool {
        self.position.max(self.first_pass.end) < position
    }
}

fn position_of(text: &str) -> Option<MessagePosition> {
    let (revision, ordinal) = text.split_once('.')?;
    Some(MessagePosition {
        revision: revision.parse().ok()?,
        ordinal: ordinal.parse().ok()?,
    })
}

impl fmt::Display for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}-{:08x}",
            self.position.revision, self.position.ordinal, self.feed
        )?;
        let FirstPass { end, is_new_reader } = self.first_pass;
        if self.position < end {
            let reader = if is_new_reader { 'n' } else { 'r' };
            write!(f, "{reader}{}.{}", end.revision, end.ordinal)?;
        }
        Ok(())
    }
}
