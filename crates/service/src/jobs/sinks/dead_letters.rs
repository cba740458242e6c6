//! Finds the dead letters of a sink or a group.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::dead_letter::LetterOwner;
use banyan_core::delivery_outcome::DeliveryOutcome;
use banyan_core::keyspace::Selection;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};

use super::SinkKind;
use crate::jobs::JobKind;

/// The most dead letters that one request counts or sends again.
pub const DEAD_LETTERS_MAX: usize = 10_000;
/// Approximate size of one read, bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// Topics of one read, at most.
const CHUNK_ROWS: usize = 256;
/// Other values in the subtree that a search passes, at most.
const OTHERS_MAX: usize = 10_000;

/// The topic beneath which the sink `name` writes its dead letters now.
#[must_use]
pub fn subtree_of_sink(snapshot: &StateSnapshot, name: &str) -> String {
    let sink = snapshot.sinks().get(name);
    let root = sink.and_then(|sink| SinkKind::definition(sink).ok()?.settings.dead_letters);
    LetterOwner::Sink(name.to_owned()).subtree(root.as_deref())
}

/// The topics beneath which `owner` may write its dead letters now.
fn subtrees_of(snapshot: &StateSnapshot, owner: &LetterOwner) -> BTreeSet<String> {
    let name = match owner {
        LetterOwner::Group(name) => name,
        LetterOwner::Sink(name) => return [subtree_of_sink(snapshot, name)].into(),
    };
    let policies = Vec::from_iter(snapshot.policies_named(name));
    let has_default = policies.first().is_none_or(|(scope, _)| scope.filter.is_some());
    let of_policies = policies.iter().map(|(_, policy)| policy.dead_letters_of(name));
    let default = has_default.then(|| owner.subtree(None));
    of_policies
        .chain(default)
        .chain([LetterOwner::private_subtree(name)])
        .collect()
}

/// Up to `count_max` dead letters of `owner` that were written up to the revision `through`, in the order of their writing. Blocks.
///
/// # Errors
/// The store could not be read.
pub fn find(
    snapshot: &StateSnapshot,
    owner: &LetterOwner,
    through: u64,
    count_max: usize,
) -> Result<Vec<TopicName>, StoreError> {
    let mut dead_letters = BTreeMap::new();
    let mut other_count = 0;
    let subtrees = subtrees_of(snapshot, owner).into_iter();
    // No dead letter fits beneath a subtree that is no valid filter.
    for filter in subtrees.filter_map(|subtree| TopicFilter::parse(&format!("{subtree}/#")).ok()) {
        let mut scan = snapshot.scan(Selection::Filter(filter), Direction::Ascending);
        let mut has_more = true;
        while has_more && dead_letters.len() < count_max && other_count < OTHERS_MAX {
            let mut rows = Vec::new();
            has_more = scan.next_chunk((count_max - dead_letters.len()).min(CHUNK_ROWS), CHUNK_BYTES, &mut rows)?;
            for (topic, record) in rows {
                match owner.has_written(&record) {
                    true if record.revision() <= through => {
                        dead_letters.insert(record.position(), topic.detach());
                    }
                    true => {}
                    false => other_count += 1,
                }
            }
        }
    }
    Ok(dead_letters.into_values().collect())
}

/// The sinks and groups that have dead letters. Blocks.
pub(crate) fn owners(snapshot: &StateSnapshot) -> Vec<LetterOwner> {
    let counted = snapshot
        .groups_after(None)
        .filter(|group| group.counters().of(DeliveryOutcome::DeadLetter) > 0);
    let names = snapshot
        .group_policies()
        .map(|(scope, _)| scope.name)
        .chain(counted.map(|group| group.filter().group()));
    let groups = BTreeSet::from_iter(names)
        .into_iter()
        .map(|name| LetterOwner::Group(name.to_owned()));
    let all = snapshot.sinks().keys().cloned().map(LetterOwner::Sink).chain(groups);
    all.filter(|owner| find(snapshot, owner, u64::MAX, 1).is_ok_and(|dead_letters| !dead_letters.is_empty()))
        .collect()
}
