//! The branches of a document and their winner, as in CouchDB.
//!
//! ```text
//! tree      count u32 | revision*, ascending
//! revision  flags u8: bit 0 live leaf, bit 1 deleted leaf, bit 2 child of the previous revision, bit 3 child of another
//!           | generation u64 unless bit 2 | id | id of the parent if bit 3
//! ```

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Rev, RevId};
use crate::limits::{ENDED_BRANCHES_MAX, HISTORY_REVS, LIVE_BRANCHES_MAX, TREE_REVS_MAX};
use crate::wire::{DecodeError, FieldReader};

const LIVE: u8 = 1;
const DELETED: u8 = 2;
const FOLLOWS: u8 = 4;
const HAS_PARENT: u8 = 8;

/// The known revisions of a document. Where history was cut or never shared, it has several roots.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RevTree {
    /// Invariant: every parent is a key too.
    parents: BTreeMap<Rev, Option<RevId>>,
    /// The revisions without a child, and whether each is live.
    leaves: BTreeMap<Rev, bool>,
}

/// The last revision of a branch. The greatest wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leaf<'a> {
    /// `false` for a deletion.
    pub is_live: bool,
    /// The revision.
    pub rev: &'a Rev,
}

impl RevTree {
    /// Whether `rev` is a leaf or one of their known ancestors.
    #[must_use]
    pub fn contains(&self, rev: &Rev) -> bool {
        self.parents.contains_key(rev)
    }

    /// All revisions, ascending.
    pub fn revs(&self) -> impl ExactSizeIterator<Item = &Rev> {
        self.parents.keys()
    }

    /// All leaves, from the winner down.
    pub fn leaves(&self) -> impl Iterator<Item = Leaf<'_>> {
        [true, false].into_iter().flat_map(move |is_live| {
            let leaves = self.leaves.iter().rev().filter(move |(_, state)| **state == is_live);
            leaves.map(move |(rev, _)| Leaf { is_live, rev })
        })
    }

    /// The live leaves, from the winner down.
    pub fn live(&self) -> impl Iterator<Item = &Rev> {
        self.leaves().map_while(|leaf| leaf.is_live.then_some(leaf.rev))
    }

    /// The winner; `None` if the tree is empty.
    #[must_use]
    pub fn winner(&self) -> Option<Leaf<'_>> {
        self.leaves().next()
    }

    /// `rev`, if it is a leaf.
    #[must_use]
    pub fn leaf(&self, rev: &Rev) -> Option<Leaf<'_>> {
        let (rev, &is_live) = self.leaves.get_key_value(rev)?;
        Some(Leaf { is_live, rev })
    }

    /// `rev` and its known ancestors, newest first; empty if it is unknown.
    pub fn path(&self, rev: &Rev) -> impl Iterator<Item = &Rev> + use<'_> {
        let nodes = std::iter::successors(self.parents.get_key_value(rev), |(child, parent)| {
            self.parents.get_key_value(&parent_of(child, parent.as_ref())?)
        });
        nodes.map(|(rev, _)| rev)
    }

    /// The leaves of the branches that contain `rev`, from the winner down.
    #[must_use]
    pub fn leaves_after(&self, rev: &Rev) -> Vec<Leaf<'_>> {
        let mut descendants = vec![rev];
        for (child, parent) in self.parents.range(rev..) {
            if parent_of(child, parent.as_ref()).is_some_and(|parent| descendants.binary_search(&&parent).is_ok()) {
                descendants.push(child);
            }
        }
        let descends = |leaf: &Leaf<'_>| descendants.binary_search(&leaf.rev).is_ok();
        self.leaves().filter(descends).collect()
    }

    /// Adds `rev` with the ids of its `ancestors`, newest first. A known revision keeps its parent, or gains one.
    pub fn add(&mut self, rev: &Rev, ancestors: &[RevId], is_live: bool) {
        if !self.contains(rev) {
            self.leaves.insert(rev.clone(), is_live);
        }
        let mut child = rev.clone();
        for id in ancestors {
            let Some(parent) = parent_of(&child, Some(id)) else {
                break;
            };
            if self.parents.entry(child).or_default().get_or_insert_with(|| id.clone()) != id {
                return;
            }
            self.leaves.remove(&parent);
            child = parent;
        }
        self.parents.entry(child).or_default();
    }

    /// Adds `rev` as the child of `parent`, or as a root.
    pub fn add_child(&mut self, parent: Option<&Rev>, rev: &Rev, is_live: bool) {
        self.add(rev, parent.map(|parent| parent.id.clone()).as_slice(), is_live);
        // Also if a client has brought `rev` with another parent, which must not keep this branch open.
        if let Some(parent) = parent {
            self.leaves.remove(parent);
        }
    }

    /// Removes the history and the ended branches that exceed the limits.
    pub fn cut(&mut self) {
        if self.drop_ended_branches() || self.parents.len() > HISTORY_REVS {
            self.keep_history(|_| HISTORY_REVS);
        }
        if self.parents.len() > TREE_REVS_MAX {
            // Clients continue the live branches, or else the deletion that wins.
            let open_count = self.live().count().max(1);
            let ended_count = self.leaves.len() - open_count;
            self.keep_history(|rank| {
                let count = if rank < open_count { open_count } else { ended_count };
                (TREE_REVS_MAX / 2 / count).clamp(1, HISTORY_REVS)
            });
        }
    }

    /// Drops the leaves of the lowest ended branches, first those that end an old value: it is closed again if a client brings it back. The
    /// choice depends on the tree alone, so two clusters do not return branches to each other forever.
    fn drop_ended_branches(&mut self) -> bool {
        if self.leaves.len() - self.live().count() <= ENDED_BRANCHES_MAX {
            return false;
        }
        let value_time_us = |rev: &Rev| self.path(rev).take(2).find_map(Rev::value_time_us);
        let ended = self.leaves().filter(|leaf| !leaf.is_live).map(|leaf| leaf.rev.clone());
        let (mut kept, of_edits): (Vec<_>, Vec<_>) = ended.partition(|rev| value_time_us(rev).is_some());
        kept.sort_by_cached_key(|rev| Reverse(value_time_us(rev)));
        // The deletion of the topic may have just ended all live branches, and must still reach the other sides.
        let recent_count = kept.len().min(LIVE_BRANCHES_MAX);
        kept.splice(recent_count..recent_count, of_edits);
        for rev in &kept[ENDED_BRANCHES_MAX..] {
            self.leaves.remove(rev);
        }
        true
    }

    /// Keeps the last revisions of each branch: as many as `length_of` returns for its rank among the [`leaves`](Self::leaves).
    fn keep_history(&mut self, length_of: impl Fn(usize) -> usize) {
        let ranked = self.leaves().enumerate();
        let mut lengths: BTreeMap<_, _> = ranked.map(|(rank, leaf)| (leaf.rev.clone(), length_of(rank))).collect();
        let mut dropped = Vec::new();
        // Children come before their parents.
        for (rev, parent) in self.parents.iter().rev() {
            match (lengths.remove(rev), parent_of(rev, parent.as_ref())) {
                (None, _) => dropped.push(rev.clone()),
                (Some(length @ 2..), Some(parent)) => {
                    let longest = lengths.entry(parent).or_default();
                    *longest = (length - 1).max(*longest);
                }
                _ => {}
            }
        }
        dropped.reverse();
        let is_dropped = |rev: &Rev| dropped.binary_search(rev).is_ok();
        self.parents.retain(|rev, parent| {
            parent.take_if(|id| parent_of(rev, Some(id)).as_ref().is_some_and(is_dropped));
            !is_dropped(rev)
        });
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend((self.parents.len() as u32).to_be_bytes());
        let mut previous = None;
        for (rev, parent) in &self.parents {
            let state = self
                .leaves
                .get(rev)
                .map_or(0, |&is_live| if is_live { LIVE } else { DELETED });
            if parent.is_some() && parent_of(rev, parent.as_ref()).as_ref() == previous {
                out.push(state | FOLLOWS);
                rev.id.encode(out);
            } else {
                out.push(state | parent.as_ref().map_or(0, |_| HAS_PARENT));
                rev.encode(out);
                parent.iter().for_each(|id| id.encode(out));
            }
            previous = Some(rev);
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (mut nodes, mut leaves) = (Vec::<(Rev, _)>::new(), BTreeMap::new());
        for _ in 0..reader.u32()? {
            let flags = reader.flags(LIVE | DELETED | FOLLOWS | HAS_PARENT)?;
            let (rev, parent) = match (flags & (FOLLOWS | HAS_PARENT), nodes.last()) {
                (0, _) => (Rev::decode(reader)?, None),
                (HAS_PARENT, _) => (Rev::decode(reader)?, Some(RevId::decode(reader)?)),
                (FOLLOWS, Some((previous, _))) => {
                    let (generation, id) = (previous.generation + 1, RevId::decode(reader)?);
                    (Rev { generation, id }, Some(previous.id.clone()))
                }
                _ => return Err(DecodeError::Flags(flags)),
            };
            if flags & (LIVE | DELETED) != 0 {
                leaves.insert(rev.clone(), flags & LIVE != 0);
            }
            nodes.push((rev, parent));
        }
        let parents = nodes.into_iter().collect();
        Ok(Self { parents, leaves })
    }
}

/// The parent of `child` that has `id`. The first generation has none.
fn parent_of(child: &Rev, id: Option<&RevId>) -> Option<Rev> {
    id.filter(|_| child.generation > 1).map(|id| Rev {
        generation: child.generation - 1,
        id: id.clone(),
    })
}
