//! Quotas count what documents store beside their values. The harness compares their use with the rows after each entry.

use std::num::NonZeroU64;

use super::*;
use crate::command::{Operation, Quota, SetQuota};
use crate::feature::{COUNTS_DOCUMENTS, FeatureLevel};
use crate::limits::BLOB_PIECE_BYTES;

const LOSER_BYTES: usize = 256 * 1024;

fn set_quota(bytes: u64) -> Operation {
    let quota = Some(Quota {
        bytes: NonZeroU64::new(bytes),
        topics: None,
    });
    let topic = topic("home");
    SetQuota { topic, quota }.into()
}

impl Harness {
    /// Gives the document `number` two large revisions.
    fn add_conflict(&mut self, number: usize) {
        let revisions = ["a", "b"].map(|letter| edit(None, &letter.repeat(LOSER_BYTES)));
        let (publisher, write) = ("page".into(), DocumentWrite::Merge(revisions.into()));
        let (outcome, _) = self.sync(&format!("home/{number:02}"), SyncChange::Write { publisher, write });
        assert_eq!(outcome, Outcome::Done);
    }

    fn used_bytes(&self) -> u64 {
        self.state.definitions().quotas["home"].bytes
    }
}

#[test]
fn the_raise_counts_documents_in_steps_and_their_deletion_makes_room() {
    let mut cluster = Harness::at(FeatureLevel::FLOOR);
    cluster.put_database("home", DatabaseSettings::default());
    cluster.batch(&[set_quota(0)]);
    cluster.verifies = false;
    (1..40).for_each(|number| cluster.add_conflict(number));
    cluster.verifies = true;
    let document_bytes = |revision_count: usize| ("home/00".len() + revision_count * LOSER_BYTES) as u64;
    assert_eq!(cluster.used_bytes(), 39 * document_bytes(1));

    cluster.items(&[Item::RaiseLevel(COUNTS_DOCUMENTS)]);
    assert!(cluster.state.quotas_due());
    // The count has passed the first of these, and not the second.
    cluster.add_conflict(0);
    cluster.add_conflict(40);
    while cluster.state.quotas_due() {
        cluster.items(&[Item::CountQuotas]);
    }
    assert_eq!(cluster.used_bytes(), 41 * document_bytes(2));

    cluster.batch(&[delete_filter("home/#", 100)]);
    assert!(cluster.used_bytes() > 0, "one entry cannot revise them all");
    cluster.pass(0);
    assert_eq!(cluster.used_bytes(), 0);
}

#[test]
fn a_piece_beyond_the_quota_is_not_stored() {
    let mut cluster = cluster();
    cluster.batch(&[set_quota(BLOB_PIECE_BYTES as u64)]);
    let mut put_piece = |index| {
        let (blob, bytes) = ([1; 32], vec![0_u8; BLOB_PIECE_BYTES].into());
        cluster.sync(LAMP, SyncChange::PutPiece { blob, index, bytes }).0
    };
    assert_eq!(put_piece(0), Outcome::Done);
    assert_matches!(put_piece(1), Outcome::OverQuota(_));
}
