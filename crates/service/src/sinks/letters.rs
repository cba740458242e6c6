//! Finds the dead letters of a sink or a group.

use std::collections::BTreeSet;

use banyan_core::dead_letter::LetterOwner;
use banyan_core::keyspace::Selection;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::tally::Fate;
use banyan_core::topic::{TopicFilter, TopicName};

use super::Definition;

/// The most letters that one request counts or sends again.
pub const LETTERS_MAX: usize = 10_000;
/// Approximate size of one read, bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// Topics of one read, at most.
const CHUNK_ROWS: usize = 256;
/// Other values in the subtree that a search passes, at most.
const OTHERS_MAX: usize = 10_000;

/// The topic beneath which `owner` writes its letters now.
#[must_use]
pub fn subtree_of(snapshot: &StateSnapshot, owner: &LetterOwner) -> String {
    let root = match owner {
        LetterOwner::Group(name) => snapshot
            .group_policy(name)
            .and_then(|policy| Some(policy.dead_letters.as_ref()?.to_string())),
        LetterOwner::Sink(name) => snapshot
            .sinks()
            .get(name)
            .and_then(|sink| Definition::of(sink).ok()?.settings.dead_letters),
    };
    owner.subtree(root.as_deref())
}

/// Up to `count_max` letters of `owner` that were written up to the revision `through`, in the order of their writing. Blocks.
///
/// # Errors
/// The store could not be read.
pub fn find(
    snapshot: &StateSnapshot,
    owner: &LetterOwner,
    through: u64,
    count_max: usize,
) -> Result<Vec<TopicName>, StoreError> {
    // No letter fits beneath a subtree that is no valid filter.
    let Ok(filter) = TopicFilter::parse(&format!("{}/#", subtree_of(snapshot, owner))) else {
        return Ok(Vec::new());
    };
    let mut scan = snapshot.scan(Selection::Filter(filter), Direction::Ascending);
    let (mut letters, mut other_count, mut has_more) = (Vec::new(), 0, true);
    while has_more && letters.len() < count_max && other_count < OTHERS_MAX {
        let mut rows = Vec::new();
        has_more = scan.next_chunk((count_max - letters.len()).min(CHUNK_ROWS), CHUNK_BYTES, &mut rows)?;
        for (topic, record) in rows {
            match owner.has_written(&record) {
                true if record.revision() <= through => letters.push((record.position(), topic.detach())),
                true => {}
                false => other_count += 1,
            }
        }
    }
    letters.sort_by_key(|(position, _)| *position);
    Ok(letters.into_iter().map(|(_, topic)| topic).collect())
}

/// The sinks and groups that have letters. Blocks.
pub(crate) fn owners(snapshot: &StateSnapshot) -> Vec<LetterOwner> {
    let counted = snapshot
        .groups_after(None)
        .filter(|group| group.tally().of(Fate::DeadLetter) > 0);
    let names = snapshot
        .group_policies()
        .map(|(name, _)| name)
        .chain(counted.map(|group| group.filter().group()));
    let groups = BTreeSet::from_iter(names)
        .into_iter()
        .map(|name| LetterOwner::Group(name.to_owned()));
    let all = snapshot.sinks().keys().cloned().map(LetterOwner::Sink).chain(groups);
    all.filter(|owner| find(snapshot, owner, u64::MAX, 1).is_ok_and(|letters| !letters.is_empty()))
        .collect()
}
