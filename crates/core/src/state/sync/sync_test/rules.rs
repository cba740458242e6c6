//! The rules for values and edits, case by case.

use super::*;
use crate::command::Put;
use crate::limits::{LIVE_BRANCHES_MAX, PACE_INTERVAL_S};
use crate::state::{SyncRefusal, TombstoneBounds};

/// A cluster and a page that have the same first value.
fn pair() -> (Harness, Page) {
    let (mut cluster, mut page) = (cluster(), Page::default());
    cluster.offer("first");
    page.pull(&mut cluster);
    (cluster, page)
}

/// The page's edit has lost to the value `2`, and is still live.
fn conflict() -> (Harness, Rev) {
    let (mut cluster, mut page) = pair();
    let edited = page.edit("edited");
    cluster.offer("1");
    cluster.offer("2");
    let revision = cluster.state.revision();
    cluster.pull(&mut page);
    assert_eq!(cluster.state.revision(), revision, "subscribers get nothing");
    assert_eq!(cluster.tree().live().nth(1), Some(&edited));
    (cluster, edited)
}

#[test]
fn unread_and_equal_values_make_no_revision() {
    let mut cluster = cluster();
    cluster.run(put(LAMP, "gone"));
    cluster.run(delete(LAMP));
    assert_eq!(cluster.tree(), RevTree::default());
    cluster.run(put(LAMP, "unread"));
    assert_eq!(
        ["on", "on", "off"].map(|payload| cluster.offer(payload).generation),
        [1, 1, 2]
    );
}

#[test]
fn repeated_value_beats_an_older_one_of_another_cluster_and_spares_an_edit() {
    let (mut one, mut page) = pair();
    let mut other = cluster();
    other.pull(&mut one);
    other.pass(2);
    other.offer("older");
    one.pass(5);
    one.offer("first");
    one.pull(&mut other);
    other.pull(&mut one);
    assert_eq!([one.lamp(), other.lamp()], ["first"; 2]);

    page.pull(&mut one);
    page.edit("edited");
    one.offer("first");
    one.pull(&mut page);
    assert_eq!((one.lamp(), one.document().is_in_conflict()), ("edited".into(), false));
}

#[test]
fn edit_stays_when_the_value_that_it_has_seen_leaves_its_history() {
    let (mut one, mut other) = (cluster(), cluster());
    [&mut one, &mut other]
        .into_iter()
        .for_each(|side| side.verifies = false);
    let mut parent = Rev::new(5_000, "a").unwrap();
    one.receive(vec![edit(Some(&parent), "high")]);
    one.offer("1");
    one.offer("2");
    other.pass(3);
    parent = other.offer("newest");
    one.pull(&mut other);
    for number in 0..HISTORY_REVS + 2 {
        let revision = edit(Some(&parent), &number.to_string());
        parent = revision.rev.clone();
        one.receive(vec![revision]);
    }
    assert_eq!(one.tree().live().collect::<Vec<_>>(), [&parent]);
}

#[test]
fn merge_keeps_the_unread_value_as_a_conflict() {
    let (mut cluster, mut page) = pair();
    page.edit("edited");
    cluster.run(put(LAMP, "unread"));
    let before = cluster.get(LAMP).unwrap();
    cluster.pull(&mut page);
    let contents: Vec<_> = cluster.tree().live().map(|rev| cluster.content(rev).payload).collect();
    assert_eq!(contents, ["edited", "unread"]);
    assert!(cluster.get(LAMP).unwrap().timestamp_us() > before.timestamp_us());
    cluster.offer("next");
    assert!(!cluster.document().is_in_conflict());
}

#[test]
fn edit_replaces_unread_values_but_no_offered_value_or_deletion() {
    let mut cluster = cluster();
    let attempt = |cluster: &mut Harness, parent| cluster.write_lamp(DocumentWrite::Edit(edit(parent, "edited"))).0;
    cluster.run(put(LAMP, "unread"));
    assert_eq!(attempt(&mut cluster, None), SyncRefusal::Conflict.into());
    let (old, current) = (cluster.offer("1"), cluster.offer("2"));
    cluster.run(put(LAMP, "unread"));
    assert_eq!(attempt(&mut cluster, Some(&old)), SyncRefusal::Conflict.into());
    assert_eq!(attempt(&mut cluster, Some(&current)), Outcome::Done);
    assert_eq!((cluster.lamp(), cluster.tree().leaves().count()), ("edited".into(), 1));
    let last = cluster.offer("3");
    cluster.run(delete(LAMP));
    assert_eq!(attempt(&mut cluster, Some(&last)), SyncRefusal::Conflict.into());
}

#[test]
fn lost_edit_does_not_replace_a_newer_value_of_another_cluster() {
    let ((mut cluster, edited), mut other) = (conflict(), cluster());
    other.pass(6);
    other.offer("newest");
    cluster.pull(&mut other);
    assert_eq!((cluster.lamp(), cluster.tree().live().count()), ("newest".into(), 1));
    cluster.pass(29 * DAY_S);
    assert_eq!(cluster.document().lost[0].rev, edited);
    assert_eq!(cluster.content(&edited).payload, "edited");
    cluster.pass(DAY_S);
    assert_eq!((cluster.document().lost, cluster.content(&edited)), Default::default());
}

#[test]
fn lost_edit_is_listed_and_resolved_on_all_clusters() {
    let ((mut cluster, edited), mut other) = (conflict(), cluster());
    other.pull(&mut cluster);
    other.offer("next");
    cluster.pull(&mut other);
    assert_eq!(
        [&mut cluster, &mut other].map(|one| one.document().lost[0].rev == edited),
        [true; 2]
    );
    let keep = cluster.tree().winner().unwrap().rev.clone();
    cluster.write_lamp(DocumentWrite::Resolve { keep, result: None });
    other.pull(&mut cluster);
    assert_eq!(other.document().lost, []);
}

#[test]
fn resolution_is_published_only_if_the_value_changes() {
    for (rank, payload, change_count) in [(0, "2", 0), (1, "edited", 1)] {
        let (mut cluster, _) = conflict();
        let keep = cluster.tree().live().nth(rank).unwrap().clone();
        let (_, changes) = cluster.write_lamp(DocumentWrite::Resolve { keep, result: None });
        assert_eq!((cluster.lamp(), changes.len()), (payload.into(), change_count));
        assert!(!cluster.document().is_in_conflict());
    }
}

#[test]
fn deleting_the_topic_ends_all_branches_even_if_no_client_reads_it() {
    let (mut cluster, _) = conflict();
    cluster.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 0,
    });
    cluster.run(delete(LAMP));
    cluster.items(&[Item::Compact { limit: 1 }]);
    assert_eq!((cluster.tombstone(LAMP), cluster.tree().live().count()), (None, 0));

    let (mut cluster, _) = conflict();
    cluster.run(delete(LAMP));
    cluster.offer("2");
    assert!(!cluster.document().is_in_conflict());
}

#[test]
fn expiry_ends_a_value_by_one_revision_everywhere_and_spares_edits() {
    let (mut one, mut other, mut third) = (cluster(), cluster(), cluster());
    one.run(Put {
        expiry_s: Some(60),
        ..put(LAMP, "on")
    });
    // Its record gets a later timestamp than the value has.
    other.pass(3);
    other.run(put(LAMP, "unread"));
    other.run(delete(LAMP));
    other.pull(&mut one);
    let mut edited = edit(None, "edited");
    edited.content.expires_at_us = Some(1);
    third.receive(vec![edited]);
    [&mut one, &mut other, &mut third]
        .into_iter()
        .for_each(|cluster| cluster.pass(60));
    assert_eq!(
        (one.tree(), other.lamp(), third.lamp()),
        (other.tree(), "".into(), "edited".into())
    );
}

#[test]
fn value_from_the_future_is_refused() {
    let (mut slow, mut fast) = (cluster(), cluster());
    fast.pass(10);
    fast.offer("early");
    for expected in ["", "early"] {
        slow.pull(&mut fast);
        assert_eq!(slow.lamp(), expected);
        slow.pass(6);
    }
}

#[test]
fn lowest_branches_beyond_the_limit_are_closed_and_counted() {
    let mut cluster = cluster();
    let edits = (0..LIVE_BRANCHES_MAX + 3).map(|number| edit(None, &number.to_string()));
    let (_, changes) = cluster.write_lamp(DocumentWrite::Merge(edits.collect()));
    assert_eq!((changes.len(), cluster.tree().live().count()), (1, LIVE_BRANCHES_MAX));
    assert_eq!(
        cluster
            .state
            .definitions()
            .databases
            .iter()
            .next()
            .unwrap()
            .discarded_count,
        3
    );
}

/// A device writes every second while one client reads. Returns the revisions that this made, and the live branches of a second client
/// that returns afterwards, before and after it has pushed.
fn restless(seconds: u64, pace_s: u32) -> (u64, [usize; 2]) {
    let (mut cluster, mut absent) = pair();
    cluster.put_database(
        "home",
        DatabaseSettings {
            pace_s,
            ..Default::default()
        },
    );
    cluster.verifies = false;
    let mut last = None;
    for second in 1..=seconds {
        cluster.pass(1);
        cluster.batch(&[put(LAMP, &second.to_string()).into()]);
        // As a node does, which proposes nothing for a document that waits already.
        let position = cluster
            .state
            .definitions()
            .databases
            .iter()
            .next()
            .map(|database| database.last);
        if std::mem::replace(&mut last, position) != position {
            cluster.revise(&[LAMP]);
        }
    }
    let made = cluster.document().tree.winner().unwrap().rev.generation - 1;
    assert!(cluster.document().tree.revs().len() <= HISTORY_REVS);
    cluster.pass(pace_s.into());
    let winner = cluster.document().tree.winner().unwrap().rev.clone();
    assert_eq!(
        cluster.content(&winner).payload,
        seconds.to_string(),
        "the last value is offered"
    );
    let branches = [(); 2].map(|()| {
        absent.pull(&mut cluster);
        cluster.pull(&mut absent);
        assert!(!cluster.document().is_in_conflict());
        absent.tree.live().count()
    });
    (made, branches)
}

#[test]
fn client_that_returns_after_a_day_meets_no_conflict() {
    assert_eq!(restless(DAY_S, PACE_INTERVAL_S), (969, [1, 1]));
}

#[test]
fn without_pace_a_false_conflict_appears_until_the_client_has_pushed() {
    assert_eq!(restless(1_100, 0), (1_100, [2, 1]));
}

#[test]
#[ignore = "long; use --release"]
fn without_pace_a_day_makes_a_revision_of_every_value() {
    assert_eq!(restless(DAY_S, 0), (DAY_S, [2, 1]));
}
