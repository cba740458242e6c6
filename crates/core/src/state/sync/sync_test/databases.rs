//! Rows come and go with their database, and topics are not affected.

use super::*;
use crate::keyspace::KeyKind;
use crate::keyspace::sync::{Database, Row, Subtree};
use crate::limits::READER_CHECKPOINTS_MAX;
use crate::state::SyncRefusal;
use crate::store::{Direction, StoreSnapshot};
use crate::sync::{Attachment, LocalKind, LocalName};
use crate::topic::TopicFilter;

const BLOB: [u8; 32] = [7; 32];
const KINDS: [LocalKind; 3] = [LocalKind::Own, LocalKind::Reader, LocalKind::Shared];

impl Harness {
    fn home(&self) -> Database {
        self.state.definitions().databases.get(&topic("home")).unwrap().clone()
    }

    fn totals(&mut self, subtree: &str) -> Subtree {
        self.state.snapshot().subtree(&self.home(), &topic(subtree)).unwrap()
    }

    fn sync_row_count(&mut self) -> usize {
        let (lower, upper) = KeyKind::Sync.range();
        self.state
            .snapshot()
            .store()
            .range(&lower, Some(&upper), Direction::Ascending)
            .count()
    }

    fn put_checkpoint(&mut self) -> Outcome {
        self.put_local(LocalKind::Own, "id")
    }

    fn put_local(&mut self, kind: LocalKind, id: &str) -> Outcome {
        let name = LocalName::new("user".into(), id.into()).unwrap().of_kind(kind);
        let members = Some("{}".into());
        self.sync(
            "home/kitchen",
            SyncChange::PutLocal {
                name,
                version: 0,
                members,
            },
        )
        .0
    }

    fn put_piece(&mut self) {
        self.sync(
            LAMP,
            SyncChange::PutPiece {
                blob: BLOB,
                index: 0,
                bytes: "photo".into(),
            },
        );
    }

    fn put_photo(&mut self) -> Outcome {
        let mut revision = edit(None, "{}");
        revision.content.attachments.push(Attachment {
            name: "photo".into(),
            content_type: "image/png".into(),
            revpos: 1,
            length: 5,
            md5: [0; 16],
            blob: BLOB,
        });
        self.write_lamp(DocumentWrite::Edit(revision)).0
    }
}

#[test]
fn databases_do_not_overlap() {
    let mut cluster = cluster();
    let overlaps = |name| cluster.put_database(name, Default::default()) == SyncRefusal::Overlaps.into();
    assert_eq!(
        ["home/kitchen", "homes", "a/b", "a"].map(overlaps),
        [true, false, false, true]
    );
}

#[test]
fn large_drop_continues_by_itself_and_leaves_no_row() {
    for (deletes_topics, topic_count) in [(false, 1_502), (true, 1)] {
        let mut cluster = cluster();
        cluster.verifies = false;
        let names: Vec<_> = (0..1_500)
            .map(|number| format!("home/{}/{number}", number % 7))
            .collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        names
            .iter()
            .for_each(|name| drop(cluster.batch(&[put(name, "1").into()])));
        let Outcome::Revised { count: count @ ..1_500 } = cluster.revise(&names) else {
            panic!("unlimited work")
        };
        cluster.revise(&names[count..]);
        cluster.put_piece();
        cluster.put_photo();
        for kind in KINDS {
            cluster.put_local(kind, "id");
        }
        cluster.checkpoint();
        let instance = cluster.home().instance;
        assert_eq!(
            cluster
                .sync(
                    "home",
                    SyncChange::DropDatabase {
                        instance,
                        deletes_topics
                    }
                )
                .0,
            Outcome::Deferred
        );
        cluster.run(put("home/later", "1"));
        cluster.pass(0);
        cluster.pass(3600);
        assert_eq!(
            (cluster.sync_row_count(), cluster.state.topic_count()),
            (0, topic_count)
        );
        verify(&mut cluster.state);
    }
}

#[test]
fn attachment_is_stored_until_an_hour_after_its_last_revision() {
    let mut cluster = cluster();
    assert_eq!(cluster.put_photo(), SyncRefusal::MissingAttachment.into());
    cluster.put_piece();
    assert_eq!(cluster.put_photo(), Outcome::Done);
    cluster.pass(DAY_S);
    cluster.offer("keeps the attachment");
    cluster.pass(DAY_S);
    cluster.run(delete(LAMP));
    cluster.offer("replaces the document");
    for (seconds, is_stored) in [(3599, true), (1, false)] {
        cluster.pass(seconds);
        assert_eq!(cluster.state.snapshot().piece(&BLOB, 0).unwrap().is_some(), is_stored);
    }
}

#[test]
fn new_settings_apply_to_existing_documents() {
    let mut cluster = cluster();
    cluster.offer("on");
    cluster.run(delete(LAMP));
    cluster.run(put("home/hall/lamp", "on"));
    cluster.run(put("home/hall/debug", "1"));
    cluster.revise(&[LAMP, "home/hall/lamp", "home/hall/debug"]);
    let deleted_at = cluster.document().position;
    cluster.pass(60);
    let skip = [TopicFilter::parse("home/+/debug").unwrap()].into();
    cluster.put_database(
        "home",
        DatabaseSettings {
            skip,
            keep_deletions_s: 60,
            pace_s: 0,
            shares_locals: false,
        },
    );
    assert_eq!(
        (cluster.totals("home").live_count, cluster.totals("home").deleted_count),
        (1, 0)
    );
    let dropped = ["home", "home/kitchen", "home/hall"].map(|subtree| cluster.totals(subtree).dropped_through);
    assert_eq!(dropped, [deleted_at, deleted_at, Default::default()]);
}

#[test]
fn restore_voids_checkpoints_and_a_roll_back_undoes_a_deletion() {
    for (rolled_back_at_us, expected) in [(0, ""), (Database::ROLLS_BACK, "on")] {
        let (mut restored, mut partner) = (cluster(), cluster());
        restored.offer("on");
        restored.put_checkpoint();
        assert_eq!(restored.put_checkpoint(), SyncRefusal::Conflict.into());
        partner.pull(&mut restored);
        partner.run(delete(LAMP));
        let database = Database {
            rolled_back_at_us,
            ..restored.home()
        };
        restored.state.sync.store_database(&mut restored.state.rows, database);
        restored.restore();
        restored.pass(3);
        assert_eq!(restored.put_checkpoint(), Outcome::Done);
        restored.pull(&mut partner);
        partner.pull(&mut restored);
        assert_eq!([restored.lamp(), partner.lamp()], [expected; 2]);
    }
}

#[test]
fn checkpoints_of_readers_displace_only_each_other() {
    let mut cluster = cluster();
    cluster.verifies = false;
    let are_new = |cluster: &mut Harness| KINDS.map(|kind| cluster.put_local(kind, "id") == Outcome::Done);
    assert_eq!(are_new(&mut cluster), [true; 3]);
    for id in 0..READER_CHECKPOINTS_MAX {
        cluster.put_local(LocalKind::Reader, &id.to_string());
    }
    assert_eq!(are_new(&mut cluster), [false, true, false]);
    assert_eq!(cluster.home().local_count, READER_CHECKPOINTS_MAX + 2);
    verify(&mut cluster.state);
}

#[test]
fn shared_local_documents_outlast_a_restore() {
    let mut cluster = cluster();
    cluster.put_database(
        "home",
        DatabaseSettings {
            shares_locals: true,
            ..Default::default()
        },
    );
    for kind in KINDS {
        cluster.put_local(kind, "id");
    }
    cluster.restore();
    cluster.pass(3);
    assert_eq!(
        KINDS.map(|kind| cluster.put_local(kind, "id") == Outcome::Done),
        [true, true, false]
    );
    assert!(cluster.home().settings.shares_locals);
    assert_eq!(Database::from_row(&cluster.home().to_row()).unwrap(), cluster.home());
}
