//! Follows groups. The follower keeps the totals that its reader has, and sends those that differ.
//!
//! No node stores the groups that have gone. So a reader can resume only where the history of the index reaches back to its cursor, or
//! where the view has the same groups as its copy, which a digest in the cursor shows.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::position::MessagePosition;
use banyan_core::store::{Direction, StoreError};
use banyan_document::key;
use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Change, CopyState, FeedCursor, FeedItem, FollowError, Ranges};
use crate::format;
use crate::query::{Content, Query, Subject};
use crate::range::KeyRange;
use crate::snapshot::IndexSnapshot;
use crate::summary::{Summary, Totals};

/// Most groups of one follower, which keeps them in memory.
pub const FOLLOWED_GROUPS_MAX: usize = 10_000;
/// Most bytes of their keys.
const FOLLOWED_BYTES_MAX: usize = 1024 * 1024;

/// Totals by the encoded elements of their group.
type Groups = BTreeMap<Bytes, Totals>;

#[derive(Debug)]
pub(super) struct GroupFollower {
    ranges: Ranges,
    level: usize,
    /// `None` before the first call.
    known: Option<KnownGroups>,
}

/// The groups of a reader, with order-independent digests.
#[derive(Debug, Default)]
struct KnownGroups {
    groups: Groups,
    key_bytes: usize,
    keys_digest: u64,
    totals_digest: u64,
}

impl KnownGroups {
    /// Returns whether the group has changed.
    fn set(&mut self, prefix: &Bytes, totals: Totals) -> bool {
        let new = Some(totals).filter(|totals| totals.count > 0);
        let old = match new {
            Some(totals) => self.groups.insert(prefix.clone(), totals),
            None => self.groups.remove(prefix),
        };
        let key_hash = xxh3_64(prefix);
        for totals in old.iter().chain(&new) {
            self.keys_digest ^= key_hash;
            self.totals_digest ^= xxh3_64_with_seed(&format::encode(totals), key_hash);
        }
        self.key_bytes = self.key_bytes + new.map_or(0, |_| prefix.len()) - old.map_or(0, |_| prefix.len());
        old != new
    }

    fn check_size(&self) -> Result<(), FollowError> {
        match self.groups.len() <= FOLLOWED_GROUPS_MAX && self.key_bytes <= FOLLOWED_BYTES_MAX {
            true => Ok(()),
            false => Err(FollowError::TooManyGroups),
        }
    }
}

impl GroupFollower {
    pub(super) const fn new(ranges: Ranges, level: usize) -> Self {
        Self {
            ranges,
            level,
            known: None,
        }
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.known.is_some()
    }

    pub(super) fn read(
        &mut self,
        snapshot: &IndexSnapshot,
        cursor: &mut FeedCursor,
        out: &mut Vec<FeedItem>,
    ) -> Result<(), FollowError> {
        let touched = self.touched(snapshot, cursor)?;
        let (known, mut changed) = match self.known.take() {
            Some(known) => self.update(snapshot, known, touched)?,
            None => self.resume(snapshot, cursor, touched)?,
        };
        let (revision, keys) = (snapshot.revision(), Some(known.keys_digest));
        // Between the items, the reader's set of groups is known only if none comes or goes.
        let is_same_set = matches!(cursor.copy, CopyState::Groups { keys: former, .. } if former == keys);
        let between = FeedCursor {
            revision,
            copy: CopyState::Groups {
                keys: keys.filter(|_| is_same_set),
                totals: None,
            },
        };
        *cursor = FeedCursor {
            revision,
            copy: CopyState::Groups {
                keys,
                totals: Some(known.totals_digest),
            },
        };
        while let Some((prefix, totals)) = changed.pop_first() {
            let cursor = if changed.is_empty() {
                cursor.clone()
            } else {
                between.clone()
            };
            out.push(FeedItem {
                cursor,
                revision,
                change: Change::Group(prefix, totals),
            });
        }
        self.known = Some(known);
        Ok(())
    }

    /// Returns the present groups, and those that differ from the `known` ones.
    fn update(
        &self,
        snapshot: &IndexSnapshot,
        mut known: KnownGroups,
        touched: Option<Groups>,
    ) -> Result<(KnownGroups, Groups), FollowError> {
        let mut changed = match touched {
            Some(touched) => touched,
            None => {
                let mut all: Groups = known
                    .groups
                    .keys()
                    .map(|prefix| (prefix.clone(), Totals::default()))
                    .collect();
                all.extend(self.all(snapshot)?.groups);
                all
            }
        };
        changed.retain(|prefix, totals| known.set(prefix, *totals));
        known.check_size().map(|()| (known, changed))
    }

    /// Returns the present groups, and those that may differ in the copy that `cursor` describes.
    fn resume(
        &self,
        snapshot: &IndexSnapshot,
        cursor: &FeedCursor,
        touched: Option<Groups>,
    ) -> Result<(KnownGroups, Groups), FollowError> {
        let all = self.all(snapshot)?;
        let changed = match (&cursor.copy, touched) {
            (CopyState::Groups { totals, .. }, _) if *totals == Some(all.totals_digest) => Groups::new(),
            (_, Some(touched)) => touched,
            (CopyState::Groups { keys, .. }, _) if *keys == Some(all.keys_digest) => all.groups.clone(),
            (CopyState::Empty, _) => all.groups.clone(),
            _ => return Err(FollowError::TooOld),
        };
        Ok((all, changed))
    }

    /// The groups with a row that has changed since `cursor`, if the history shows them.
    fn touched(&self, snapshot: &IndexSnapshot, cursor: &FeedCursor) -> Result<Option<Groups>, StoreError> {
        let is_exact = cursor.is_exact() || *cursor == FeedCursor::after(cursor.revision);
        let differences = snapshot.history.after(MessagePosition::end_of(cursor.revision));
        let Some(differences) = differences.filter(|_| is_exact && snapshot.history.has_stopped_at(cursor.revision))
        else {
            return Ok(None);
        };
        let rows = differences.flat_map(|difference| difference.old.iter().chain(&difference.new));
        let prefixes: BTreeSet<_> = rows
            .filter(|row| self.ranges.contain(row))
            .map(|row| key::group(&row.key, self.level))
            .collect();
        let groups = prefixes
            .into_iter()
            .map(Bytes::copy_from_slice)
            .map(|prefix| self.totals(snapshot, &prefix).map(|totals| (prefix, totals)));
        groups.collect::<Result<_, _>>().map(Some)
    }

    fn all(&self, snapshot: &IndexSnapshot) -> Result<KnownGroups, FollowError> {
        let mut query = Query::new(Subject::Groups(self.level), self.ranges.0.clone(), Direction::Ascending);
        let (mut all, mut spread, mut more) = (KnownGroups::default(), BTreeSet::new(), true);
        while more {
            let chunk = query.read(snapshot, FOLLOWED_GROUPS_MAX + 1)?;
            for item in &chunk.items {
                if all.groups.contains_key(&item.place) {
                    spread.insert(item.place.clone());
                } else if let Content::Group(totals) = item.content {
                    all.set(&item.place, totals);
                }
            }
            all.check_size()?;
            chunk.items.last().inspect(|last| query.skip_through(last));
            more = chunk.more;
        }
        // A query returns a group once for each range that it has rows in.
        for prefix in spread {
            all.set(&prefix, self.totals(snapshot, &prefix)?);
        }
        Ok(all)
    }

    fn totals(&self, snapshot: &IndexSnapshot, prefix: &Bytes) -> Result<Totals, StoreError> {
        let group = KeyRange::beginning_with(prefix.clone());
        let mut summary = Summary::default();
        for range in self
            .ranges
            .0
            .iter()
            .filter(|range| range.contains(prefix) || group.contains(&range.lower))
        {
            summary.merge(&snapshot.summarize(&range.intersection(&group))?);
        }
        Ok(summary.totals())
    }
}
