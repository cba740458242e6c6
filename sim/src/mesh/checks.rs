//! The checks of a quiet mesh. An error describes the violation.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::contents::{Contents, Leaves};
use super::ledger::Ledger;
use super::tree::{Rev, Tree};

/// I-80: all clusters have the same for each topic.
pub(super) fn equal<'a, T: PartialEq + Debug + 'a>(
    clusters: impl IntoIterator<Item = &'a BTreeMap<String, T>>,
) -> Result<(), String> {
    let clusters = Vec::from_iter(clusters);
    for (number, other) in clusters.iter().enumerate().skip(1) {
        for topic in clusters[0].keys().chain(other.keys()) {
            let (first, other) = (clusters[0].get(topic), other.get(topic));
            if first != other {
                return Err(format!(
                    "{topic} is {first:?} in cluster 0, and {other:?} in cluster {number}"
                ));
            }
        }
    }
    Ok(())
}

/// I-81: an edit wins, is listed as a conflict, is continued, or was ended on request.
pub(super) fn edits_are_kept(ledger: &Ledger, clusters: &[Contents]) -> Result<(), String> {
    for (topic, written) in &ledger.topics {
        let edits = written
            .edits
            .iter()
            .filter(|(_, by)| by.is_none_or(|by| ledger.is_durable(by)));
        for (edit, _) in edits {
            let lists = |contents: &Contents| {
                contents
                    .conflicts
                    .get(topic)
                    .is_some_and(|listed| listed.contains(edit))
            };
            for (number, contents) in clusters.iter().enumerate() {
                let Some(tree) = contents.trees.get(topic).filter(|tree| tree.contains(edit)) else {
                    return Err(format!("cluster {number} lacks the edit {edit} of {topic}"));
                };
                if tree.live().any(|rev| rev == edit) && tree.winner() != Some(edit) && !lists(contents) {
                    return Err(format!("cluster {number} does not list the conflict {edit} of {topic}"));
                }
            }
            // Only clusters that had the edit as a leaf list it, and a restore may discard that list.
            let may_be_unlisted = written.may_be_ended || ledger.restore.is_some();
            if written.tree.is_ended(edit) && !may_be_unlisted && !clusters.iter().any(lists) {
                return Err(format!(
                    "the edit {edit} of {topic} was closed, and no cluster lists it"
                ));
            }
        }
    }
    Ok(())
}

/// I-83: each record is the winner of its document, now and whenever a client read one with its revision.
pub(super) fn records_are_winners(ledger: &Ledger, contents: &Contents) -> Result<(), String> {
    for (topic, written) in &ledger.topics {
        let winner = contents
            .trees
            .get(topic)
            .and_then(|tree| tree.payload(tree.live().last()?));
        let record = contents.records.get(topic).map(|record| record["payload"].clone());
        if winner != record {
            let [record, winner] = [record, winner].map(Option::unwrap_or_default);
            return Err(format!("the record of {topic} is {record}, and its winner {winner}"));
        }
        for (rev, record) in &written.records {
            if let Some(winner) = written.tree.payload(rev).filter(|winner| winner != record) {
                return Err(format!(
                    "the record of {topic} was {record}, and its winner {rev} {winner}"
                ));
            }
        }
    }
    Ok(())
}

/// I-83: only a newer value replaces a value. Edits from elsewhere compete with it as a revision.
pub(super) fn newest_values_win(ledger: &Ledger, contents: &Contents) -> Result<(), String> {
    let empty = Tree::default();
    for (topic, written) in &ledger.topics {
        let tree = contents.trees.get(topic).unwrap_or(&empty);
        let times = |leaf| tree.path(leaf).filter_map(Rev::value_time_us);
        if let Some(leaf) = tree
            .leaves()
            .find(|leaf| !times(leaf).is_sorted_by(|child, parent| child > parent))
        {
            return Err(format!(
                "a value on the branch {leaf} of {topic} is not newer than its ancestors"
            ));
        }
        let newest_us = tree.leaves().flat_map(times).max();
        if let Some(old) = tree
            .live()
            .find(|rev| rev.value_time_us().is_some_and(|time_us| Some(time_us) < newest_us))
        {
            return Err(format!("the value {old} of {topic} is live beside a newer one"));
        }
        if written.may_be_ended || written.may_be_replaced {
            continue;
        }
        for (timestamp_us, by) in written.values.iter().filter(|(_, by)| ledger.is_durable(*by)) {
            if newest_us < Some(*timestamp_us) {
                return Err(format!(
                    "cluster {} acknowledged a value of {topic} with the timestamp {timestamp_us}, and all revisions are older",
                    by.0
                ));
            }
            if tree.live().next().is_none() {
                return Err(format!("{topic} has no live branch, although no client deleted it"));
            }
        }
    }
    Ok(())
}

/// I-84: a reader has the leaves of every document that it follows.
pub(super) fn copy_is_complete(
    reader: &str,
    copy: &Leaves,
    contents: &Contents,
    follows: impl Fn(&str) -> bool,
) -> Result<(), String> {
    let mut followed = contents.leaves.iter().filter(|(topic, _)| follows(topic));
    match followed.find(|(topic, leaves)| copy.get(*topic) != Some(leaves)) {
        Some((topic, leaves)) => Err(format!(
            "{reader} ends with {:?} of {topic} instead of {leaves:?}",
            copy.get(topic)
        )),
        None => Ok(()),
    }
}
