//! The changes that were dispatched last, for one reader that needs each version of a value. The state has only the latest.
//!
//! Its memory is shared along the tree of topics: once it is full, each level divides its share evenly among the branches that need more
//! than their part. So a flood of writes costs only the branch that it is in.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use banyan_consensus::changes::{ChangeBatch, bytes_of, is_event};
use banyan_core::state::{Change, ChangeKind};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Beyond this size, it is thinned out to half. Bytes.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The memory of an entry without its changes, and of a lost branch without its name. Bytes.
const BATCH_BYTES: usize = 128;
const BRANCH_BYTES: usize = 48;

/// See the module. It keeps nothing unless it is [told to](Self::keep).
#[derive(Default)]
pub struct Recent {
    inner: Mutex<Inner>,
    advanced: Notify,
}

/// The entries between two revisions.
pub struct RecentEntries {
    /// In their order. They may lack events, and the changes of `lost`.
    pub batches: Vec<Arc<ChangeBatch>>,
    /// See [`LostBranches`].
    pub lost: LostBranches,
}

/// The topics at and beneath which changes were discarded for lack of memory.
#[derive(Clone, Default)]
pub struct LostBranches {
    topics: Arc<BTreeSet<String>>,
    /// No later change was discarded.
    revision: u64,
    bytes: usize,
}

#[derive(Default)]
struct Inner {
    is_kept: bool,
    /// Invariant: apart from `lost`, these have all changes of topics after the revision `complete_after`, and through `revision`.
    batches: VecDeque<(Arc<ChangeBatch>, usize)>,
    lost: LostBranches,
    complete_after: u64,
    revision: u64,
    /// Those of `batches`.
    bytes: usize,
}

/// A change or a lost branch that needs memory.
#[derive(Clone, Copy)]
struct Claim<'a> {
    topic: &'a str,
    bytes: usize,
    is_lost: bool,
}

impl LostBranches {
    /// Whether one of them contains `topic`.
    #[must_use]
    pub fn contain(&self, topic: &str) -> bool {
        let mut ends = topic.match_indices('/').map(|(end, _)| end).chain([topic.len()]);
        !self.topics.is_empty()
            && (self.topics.contains(EVERYTHING) || ends.any(|end| self.topics.contains(&topic[..end])))
    }

    /// Those that lie beneath `topic`.
    pub fn beneath(&self, topic: &str) -> impl Iterator<Item = &str> {
        // `0` follows `/`.
        let bounds = (
            Bound::Included(format!("{topic}/")),
            Bound::Excluded(format!("{topic}0")),
        );
        self.topics.range(bounds).map(String::as_str)
    }
}

/// The branch above all topics. No topic has this character.
const EVERYTHING: &str = "#";

impl Inner {
    fn push(&mut self, batch: Arc<ChangeBatch>) {
        let bytes = BATCH_BYTES + batch.bytes();
        self.bytes += bytes;
        self.batches.push_back((batch, bytes));
    }

    fn pop_through(&mut self, revision: u64) -> Option<Arc<ChangeBatch>> {
        let (batch, bytes) = self.batches.pop_front_if(|(batch, _)| batch.revision <= revision)?;
        self.bytes -= bytes;
        Some(batch)
    }

    fn forget_through(&mut self, revision: u64) {
        *self = Self {
            is_kept: self.is_kept,
            complete_after: revision,
            revision,
            ..Self::default()
        };
    }

    /// Discards the events, and the changes of the branches that exceed their share.
    fn thin_out(&mut self) {
        let batches = std::mem::take(&mut self.batches);
        let changes = batches.iter().flat_map(|(batch, _)| &batch.changes);
        let changes = changes.filter(|change| !is_event(change) && !self.lost.contain(change.topic.as_str()));
        let mut claims = Vec::from_iter(changes.map(|change| Claim {
            topic: change.topic.as_str(),
            bytes: BATCH_BYTES + bytes_of(change),
            is_lost: false,
        }));
        claims.extend(self.lost.topics.iter().map(|topic| Claim {
            topic,
            bytes: BRANCH_BYTES + topic.len(),
            is_lost: true,
        }));
        claims.sort_unstable_by(|one, other| one.topic.split('/').cmp(other.topic.split('/')));
        let mut topics = BTreeSet::new();
        share(&claims, None, BYTES_MAX / 2, &mut topics);
        self.lost = LostBranches {
            bytes: topics.iter().map(|topic| BRANCH_BYTES + topic.len()).sum(),
            topics: Arc::new(topics),
            revision: self.revision,
        };
        self.bytes = 0;
        for (batch, _) in batches {
            let kept =
                (batch.changes.iter()).filter(|change| !is_event(change) && !self.lost.contain(change.topic.as_str()));
            let changes = Vec::from_iter(kept.map(detached));
            if !changes.is_empty() {
                self.push(Arc::new(ChangeBatch { changes, ..*batch }));
            }
        }
    }
}

/// Gives at most `bytes_max` to the sorted `claims`, which are those at and beneath `branch`; `None` is the whole tree. Adds the branches that
/// get nothing to `lost`, and returns the memory that the claims then need.
fn share(claims: &[Claim<'_>], branch: Option<&str>, bytes_max: usize, lost: &mut BTreeSet<String>) -> usize {
    let bytes_of = |claims: &[Claim<'_>]| claims.iter().map(|claim| claim.bytes).sum::<usize>();
    if bytes_of(claims) <= bytes_max {
        lost.extend(
            claims
                .iter()
                .filter(|claim| claim.is_lost)
                .map(|claim| claim.topic.to_owned()),
        );
        return bytes_of(claims);
    }
    let start = branch.map_or(0, |branch| branch.len() + 1);
    let (own, beneath) = claims.split_at(claims.partition_point(|claim| claim.topic.len() < start));
    let children = beneath.chunk_by(|one, other| child(one.topic, start) == child(other.topic, start));
    let mut children = Vec::from_iter(children.map(|claims| (bytes_of(claims), child(claims[0].topic, start), claims)));
    // Each child needs at least the room to be marked as lost.
    let mark_bytes = |topic: &str| BRANCH_BYTES + topic.len();
    let marks_bytes = children.iter().map(|(_, topic, _)| mark_bytes(topic)).sum::<usize>();
    let Some(mut spare_bytes) = bytes_max.checked_sub(bytes_of(own) + marks_bytes) else {
        let branch = branch.unwrap_or(EVERYTHING);
        lost.insert(branch.to_owned());
        return mark_bytes(branch);
    };
    // A child that needs less than its part leaves the rest to the larger ones.
    children.sort_unstable_by_key(|(bytes, ..)| *bytes);
    for (done, (_, topic, claims)) in children.iter().enumerate() {
        let part = mark_bytes(topic) + spare_bytes / (children.len() - done);
        spare_bytes = spare_bytes + mark_bytes(topic) - share(claims, Some(topic), part, lost);
    }
    bytes_max - spare_bytes
}

/// `topic` up to the end of the level that begins at `start`.
fn child(topic: &str, start: usize) -> &str {
    topic[start..]
        .find('/')
        .map_or(topic, |length| &topic[..start + length])
}

/// A copy of `change` that does not keep its log entry in memory.
fn detached(change: &Change) -> Change {
    let mut kind = change.kind.clone();
    if let ChangeKind::Delete(deletion) = &mut kind {
        deletion.publisher = deletion.publisher.to_vec().into();
        deletion.metadata = deletion.metadata.detach();
    }
    Change {
        topic: change.topic.detach(),
        kind,
        ..*change
    }
}

impl Recent {
    /// Begins or ends the keeping of entries.
    pub fn keep(&self, is_kept: bool) {
        let mut inner = self.inner.lock();
        inner.is_kept = is_kept;
        if !is_kept {
            let revision = inner.revision;
            inner.forget_through(revision);
        }
    }

    /// Its approximate memory, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let inner = self.inner.lock();
        inner.bytes + inner.lost.bytes
    }

    /// Waits for the entries through the revision `through`, and takes them. `None` unless it has got all of them after the revision `after`.
    pub async fn take(&self, after: u64, through: u64) -> Option<RecentEntries> {
        loop {
            let advanced = self.advanced.notified();
            if let inner = &mut *self.inner.lock()
                && (inner.revision >= through || !inner.is_kept)
            {
                let is_complete = inner.is_kept && inner.complete_after <= after;
                inner.complete_after = inner.complete_after.max(through);
                let batches = std::iter::from_fn(|| inner.pop_through(through));
                let batches = batches.filter(|batch| batch.revision > after).collect();
                let lost = match inner.lost.revision <= through {
                    true => std::mem::take(&mut inner.lost),
                    false => inner.lost.clone(),
                };
                return is_complete.then_some(RecentEntries { batches, lost });
            }
            advanced.await;
        }
    }

    pub(crate) fn dispatch(&self, batches: &[Arc<ChangeBatch>]) {
        let Some(last) = batches.last() else { return };
        let mut inner = self.inner.lock();
        inner.revision = last.revision;
        if !inner.is_kept {
            inner.complete_after = last.revision;
            return;
        }
        for batch in batches {
            inner.push(Arc::clone(batch));
        }
        if inner.bytes + inner.lost.bytes > BYTES_MAX {
            inner.thin_out();
        }
        self.advanced.notify_waiters();
    }

    /// Records that the changes up to `revision` are not dispatched.
    pub(crate) fn skip_through(&self, revision: u64) {
        self.inner.lock().forget_through(revision);
        self.advanced.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::metadata::Metadata;
    use banyan_core::state::{DeleteCause, Deletion};

    use super::*;

    /// Dispatches one entry for each topic, and returns the topics that are left, and the lost branches.
    async fn after(topics: impl Iterator<Item = String>) -> (Vec<String>, LostBranches) {
        let recent = Recent::default();
        recent.keep(true);
        let mut last = 0;
        for (topic, revision) in topics.zip(1..) {
            let deletion = Deletion {
                timestamp_us: 0,
                publisher: bytes::Bytes::new(),
                metadata: Metadata::default(),
                qos: 0,
                cause: DeleteCause::Client,
            };
            let change = Change {
                revision,
                ordinal: 0,
                topic: topic.parse().unwrap(),
                kind: ChangeKind::Delete(deletion.into()),
            };
            recent.dispatch(&[Arc::new(ChangeBatch {
                revision,
                log_time_us: 0,
                changes: vec![change],
            })]);
            assert!(recent.bytes() <= BYTES_MAX);
            last = revision;
        }
        let RecentEntries { batches, lost } = recent.take(0, last).await.unwrap();
        assert_eq!(recent.bytes(), 0);
        let changes = batches.iter().flat_map(|batch| &batch.changes);
        (changes.map(|change| change.topic.to_string()).collect(), lost)
    }

    #[tokio::test]
    async fn a_flood_costs_only_its_own_branch() {
        let padding = "x".repeat(900);
        for (flooded, lost_topic) in [
            ("other/PAD", "other/PAD"),
            ("cold/other/N/PAD", "cold/other/7/PAD"),
            ("cold/other/N-PAD", "cold/other/7-PAD"),
            ("cold/acme/loud/PAD", "cold/acme/loud/PAD"),
            ("cold/acme/quiet/picture/PAD", "cold/acme/quiet/picture/PAD"),
            ("cold/acme/quiet/presence-PAD", "cold/acme/quiet/presence-PAD"),
        ] {
            let quiet = "cold/acme/quiet/presence";
            let topics = (0..20_000).map(|number: u32| match number.is_multiple_of(1_000) {
                true => quiet.to_owned(),
                false => flooded.replace('N', &number.to_string()).replace("PAD", &padding),
            });
            let (left, lost) = after(topics).await;
            assert_eq!(left.iter().filter(|topic| *topic == quiet).count(), 20, "{flooded}");
            assert!(!lost.contain(quiet), "{flooded}");
            assert!(lost.contain(&lost_topic.replace("PAD", &padding)), "{flooded}");
            let is_beneath = lost.beneath("cold/acme/quiet").next().is_some();
            assert_eq!(is_beneath, flooded.contains("quiet"), "{flooded}");
        }
    }
}
