//! Keeps a reader's copy of rows or groups equal to an index.
//!
//! A follower holds no snapshot: each call may read a newer one. Its cursor is valid for the index of the same definition on any node.
//!
//! | file | concept |
//! |---|---|
//! | `rows` | the present rows, then the topics that change |
//! | `groups` | the groups whose totals differ from the reader's |

mod groups;
mod rows;

use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::groups::FOLLOWED_GROUPS_MAX;
use self::groups::GroupFollower;
use self::rows::RowFollower;
use crate::format::Emitted;
use crate::range::KeyRange;
use crate::snapshot::IndexSnapshot;
use crate::summary::Totals;

/// The part of a view that a reader follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Followed {
    /// The keys. Any two ranges are equal or disjoint.
    pub ranges: Vec<KeyRange>,
    /// Groups of this level instead of rows.
    pub group_level: Option<usize>,
}

/// Describes the copy of a reader. The default is that of a reader without data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedCursor {
    /// The revision of the newest snapshot that has contributed to the copy. Older ones must not be read.
    pub revision: u64,
    copy: CopyState,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
enum CopyState {
    #[default]
    Empty,
    /// Correct for the rows up to `last`, except for topics that have changed after the revision `base`.
    Loading { base: u64, last: Option<Bytes> },
    /// Correct except for topics that have changed after this position.
    Behind { revision: u64, ordinal: u32 },
    /// Equal to the index at the revision of the cursor.
    Exact,
    /// Has the groups with the digest `keys`, if that is known; with `totals`, exactly as at the revision of the cursor.
    Groups { keys: Option<u64>, totals: Option<u64> },
}

impl FeedCursor {
    /// The cursor of a reader that has received every change up to `revision`.
    #[must_use]
    pub const fn after(revision: u64) -> Self {
        Self {
            revision,
            copy: CopyState::Behind {
                revision,
                ordinal: u32::MAX,
            },
        }
    }

    /// The cursor of a reader that wants only the differences from `snapshot`.
    #[must_use]
    pub const fn at(snapshot: &IndexSnapshot) -> Self {
        Self {
            revision: snapshot.revision(),
            copy: CopyState::Exact,
        }
    }

    /// Whether its reader may get deletions from before `revision`.
    #[must_use]
    pub const fn is_behind(&self, revision: u64) -> bool {
        match self.copy {
            CopyState::Empty => false,
            CopyState::Loading { base: known, .. } | CopyState::Behind { revision: known, .. } => known < revision,
            CopyState::Exact | CopyState::Groups { .. } => self.revision < revision,
        }
    }

    const fn is_exact(&self) -> bool {
        matches!(self.copy, CopyState::Exact | CopyState::Groups { totals: Some(_), .. })
    }
}

/// One change of a reader's copy.
#[derive(Debug, Clone, PartialEq)]
pub struct FeedItem {
    /// The copy after this change.
    pub cursor: FeedCursor,
    /// A revision at which the view has these rows or totals.
    pub revision: u64,
    /// The change.
    pub change: Change,
}

/// Replaces a part of a reader's copy.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// All followed rows of a topic, in the order of emission.
    Rows(TopicName, Vec<Emitted>),
    /// The encoded elements and the totals of a group; it is gone if it has no rows.
    Group(Bytes, Totals),
}

/// Why a follower cannot continue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FollowError {
    /// The reader must discard its copy and begin again.
    #[error("the rows or groups that have gone since the cursor are unknown")]
    TooOld,
    /// See [`FOLLOWED_GROUPS_MAX`].
    #[error(
        "at most {FOLLOWED_GROUPS_MAX} groups with 1 MiB of keys can be followed; narrow the range, or lower the level"
    )]
    TooManyGroups,
    /// The index or the state cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Computes the changes for one reader.
#[derive(Debug)]
pub struct Follower {
    cursor: FeedCursor,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Rows(RowFollower),
    Groups(GroupFollower),
}

impl Follower {
    /// Continues at `cursor`.
    #[must_use]
    pub fn new(
        Followed {
            mut ranges,
            group_level,
        }: Followed,
        cursor: FeedCursor,
    ) -> Self {
        ranges.sort();
        ranges.dedup();
        let kind = match group_level {
            Some(level) => Kind::Groups(GroupFollower::new(Ranges(ranges), level)),
            None => Kind::Rows(RowFollower::new(Ranges(ranges))),
        };
        Self { cursor, kind }
    }

    /// The copy after all items that were returned.
    #[must_use]
    pub const fn cursor(&self) -> &FeedCursor {
        &self.cursor
    }

    /// Advances to `snapshot` if no row of the view has changed, which reads nothing. Returns whether it has.
    pub fn skip_to(&mut self, snapshot: &IndexSnapshot) -> bool {
        let is_unchanged = self.cursor.is_exact() && snapshot.is_unchanged_since(self.cursor.revision);
        // A follower of groups must first learn which ones its reader has.
        let skips = is_unchanged && !matches!(&self.kind, Kind::Groups(groups) if !groups.has_begun());
        if skips {
            self.cursor.revision = snapshot.revision();
        }
        skips
    }

    /// Appends the next changes to `out`, possibly none: the rows of at most `topics_max` topics that are `visible`, or all groups that
    /// differ. Returns whether more may follow; otherwise the copy equals `snapshot`.
    ///
    /// # Errors
    /// See [`FollowError`].
    ///
    /// # Panics
    /// If `snapshot` is older than the cursor.
    pub fn read(
        &mut self,
        snapshot: &IndexSnapshot,
        visible: &dyn Fn(&TopicName) -> bool,
        topics_max: usize,
        out: &mut Vec<FeedItem>,
    ) -> Result<bool, FollowError> {
        assert!(
            snapshot.revision() >= self.cursor.revision,
            "the snapshot is older than the copy"
        );
        match &mut self.kind {
            Kind::Rows(rows) => rows.read(rows::Reading::new(snapshot, visible, topics_max, &mut self.cursor, out))?,
            Kind::Groups(groups) => groups.read(snapshot, &mut self.cursor, out)?,
        }
        Ok(!self.cursor.is_exact())
    }
}

/// Disjoint ranges, in order.
#[derive(Debug)]
struct Ranges(Vec<KeyRange>);

impl Ranges {
    fn contain(&self, row: &Emitted) -> bool {
        let candidates = &self.0[..self.0.partition_point(|range| range.lower <= row.key)];
        candidates.last().is_some_and(|range| range.contains(&row.key))
    }

    fn select<'a>(&self, rows: &'a [Emitted]) -> impl Iterator<Item = &'a Emitted> {
        rows.iter().filter(|row| self.contain(row))
    }
}
