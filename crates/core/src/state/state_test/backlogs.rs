//! Retention by filter, and reading by topic.

use super::*;
use crate::command::Connect;
use crate::feature::FeatureLevel;
use crate::limits::MESSAGE_BACKLOGS_MAX;
use crate::security::Credential;
use crate::state::former::HAS_BACKLOGS;

/// Room for some 25 events.
const KEEP_BYTES: u64 = 1_000;

fn filter(text: &str) -> TopicFilter {
    TopicFilter::parse(text).unwrap()
}

fn session(h: &mut Harness, client: &str, filters: &[&str]) -> Connection {
    let connection = h.connect(client, false, 3_600);
    filters.iter().for_each(|filter| h.subscribe(connection, filter, 1));
    connection
}

fn publish(h: &mut Harness, topic: &str, count: usize) {
    h.batch(&vec![event(topic); count]);
}

fn receive_all(h: &mut Harness, connection: Connection) {
    let progress = Progress {
        cursor: Some(MessagePosition::END),
        ..Progress::default()
    };
    h.commands(&[Command::of(connection.fence, progress)]);
}

fn trim(h: &mut Harness, limit: u32, keep_bytes: u64) {
    let keep_us = u64::MAX;
    while h.state.trim_due(Retention { keep_bytes, keep_us }) {
        h.items(&[Item::Trim {
            limit,
            keep_bytes,
            keep_us,
        }]);
        verify_interest(&mut h.state);
    }
}

/// The filters with their numbers of messages, the largest first; `*` is the common backlog.
fn backlogs(h: &mut Harness) -> String {
    let text = |size: &BacklogSize| format!("{} {}", size.name.as_ref().map_or("*", TopicFilter::as_str), size.count);
    h.state
        .snapshot()
        .largest_backlogs()
        .map(text)
        .collect::<Vec<_>>()
        .join(", ")
}

fn has_gap(h: &mut Harness, text: &str) -> bool {
    h.state.snapshot().dropped_through(&filter(text)) > MessagePosition::default()
}

/// The revisions of the messages of a filter, if they can be read by topic.
fn by_topic(h: &mut Harness, text: &str) -> Option<Vec<u64>> {
    let snapshot = h.state.snapshot();
    let waiting = snapshot.waiting_by_topic(
        &[filter(text)],
        None,
        MessagePosition::default(),
        usize::MAX,
        usize::MAX,
    );
    Some(waiting.unwrap()?.rows.iter().map(|row| row.change.revision).collect())
}

#[test]
fn messages_that_their_subscribers_have_received_are_not_stored_for_others() {
    let mut h = Harness::new();
    session(&mut h, "device", &["cmd/1"]);
    let back_end = session(&mut h, "back end", &["data/#"]);
    publish(&mut h, "cmd/1", 1);
    publish(&mut h, "data/1", 100);
    receive_all(&mut h, back_end);
    trim(&mut h, 30, u64::MAX);
    assert_eq!((backlogs(&mut h), h.state.message_count()), ("cmd/1 1".to_owned(), 1));
}

#[test]
fn long_backlog_is_trimmed_around_the_messages_of_others_whenever_snapshots_are_taken() {
    let digests = [false, true].map(|takes_snapshots| {
        let mut h = Harness::new();
        h.verifies = false;
        session(&mut h, "device", &["cmd/1", "data/2"]);
        let back_end = session(&mut h, "back end", &["data/#"]);
        for round in 0..100 {
            publish(&mut h, "data/1", 200);
            h.batch(&[event("cmd/1"), event("data/2")]);
            if takes_snapshots {
                drop(h.state.snapshot());
            } else if round == 10 {
                h.checkpoint();
            }
        }
        receive_all(&mut h, back_end);
        trim(&mut h, 10_000, u64::MAX);
        assert_eq!(
            (backlogs(&mut h), h.state.message_count()),
            ("data/2 100, cmd/1 100".to_owned(), 200)
        );
        h.state.digest()
    });
    assert_eq!(digests[0], digests[1]);
}

#[test]
fn trim_can_wait_only_within_the_limits() {
    let mut h = Harness::new();
    session(&mut h, "device", &["cmd/1"]);
    publish(&mut h, "cmd/1", 100);
    let limits = [(u64::MAX, u64::MAX), (KEEP_BYTES, u64::MAX), (u64::MAX, 0)];
    let can_wait = limits.map(|(keep_bytes, keep_us)| h.state.trim_can_wait(Retention { keep_bytes, keep_us }));
    assert_eq!(can_wait, [true, false, false]);
}

#[test]
fn size_limit_shortens_the_largest_backlogs_and_marks_only_them() {
    let mut h = Harness::new();
    session(&mut h, "device", &["cmd/1"]);
    let back_end = session(&mut h, "back end", &["data/#", "logs/#"]);
    publish(&mut h, "cmd/1", 1);
    publish(&mut h, "data/1", 100);
    publish(&mut h, "logs/1", 60);
    trim(&mut h, 30, KEEP_BYTES);
    assert_eq!(backlogs(&mut h), "logs/# 12, data/# 12, cmd/1 1");
    assert_eq!(
        ["cmd/1", "data/#", "logs/#"].map(|text| has_gap(&mut h, text)),
        [false, true, true]
    );
    receive_all(&mut h, back_end);
    trim(&mut h, 30, KEEP_BYTES);
    assert_eq!(
        (backlogs(&mut h), has_gap(&mut h, "data/#")),
        ("cmd/1 1".to_owned(), false)
    );
}

#[test]
fn message_that_a_large_backlog_loses_stays_in_a_small_one() {
    let mut h = Harness::new();
    session(&mut h, "device", &["cmd/1"]);
    session(&mut h, "archive", &["#"]);
    publish(&mut h, "cmd/1", 1);
    publish(&mut h, "data/1", 100);
    trim(&mut h, 30, KEEP_BYTES);
    assert_eq!(
        (by_topic(&mut h, "cmd/1"), has_gap(&mut h, "cmd/1")),
        (Some(vec![1]), false)
    );
    assert!(has_gap(&mut h, "#"));
}

#[test]
fn message_of_very_many_filters_has_one_entry() {
    let mut h = Harness::new();
    let level = |number: usize, bit: usize| if number >> bit & 1 == 0 { "a" } else { "+" };
    let filters = (0..=MESSAGE_BACKLOGS_MAX).map(|number| [0, 1, 2, 3].map(|bit| level(number, bit)).join("/"));
    let filters: Vec<_> = filters.collect();
    let connection = session(&mut h, "many", &Vec::from_iter(filters.iter().map(String::as_str)));
    publish(&mut h, "a/a/a/a", 2);
    assert_eq!(
        (backlogs(&mut h), by_topic(&mut h, "a/+/a/+")),
        ("* 2".to_owned(), Some(vec![1, 2]))
    );
    trim(&mut h, 30, 50);
    assert!(has_gap(&mut h, "a/+/a/+"));
    receive_all(&mut h, connection);
    trim(&mut h, 30, KEEP_BYTES);
    assert_eq!((h.state.message_count(), has_gap(&mut h, "a/+/a/+")), (0, false));
}

#[test]
fn backlogs_of_a_session_with_many_subscriptions_follow_it_in_steps() {
    let mut h = Harness::new();
    let filters: Vec<_> = (0..20).map(|number| format!("t/{number}")).collect();
    let connection = session(&mut h, "gateway", &Vec::from_iter(filters.iter().map(String::as_str)));
    publish(&mut h, "t/7", 70);
    receive_all(&mut h, connection);
    trim(&mut h, 30, u64::MAX);
    assert_eq!(by_topic(&mut h, "t/7"), Some((64..=70).collect()));
}

#[test]
fn messages_of_the_former_level_enter_the_backlogs() {
    let mut h = Harness::at(FeatureLevel::new(3).unwrap());
    session(&mut h, "device", &["cmd/1"]);
    let back_end = session(&mut h, "back end", &["data/#"]);
    h.run(put("cmd/1", "superseded later"));
    publish(&mut h, "cmd/1", 1);
    publish(&mut h, "data/1", 50);
    receive_all(&mut h, back_end);
    let trim_once = Item::Trim {
        limit: 10,
        keep_bytes: u64::MAX,
        keep_us: u64::MAX,
    };
    h.items(std::slice::from_ref(&trim_once));
    assert_eq!(h.state.message_count(), 51);
    h.items(&[Item::RaiseLevel(FeatureLevel::KNOWN), trim_once]);
    h.run(put("cmd/1", "latest"));
    publish(&mut h, "cmd/1", 1);
    assert_eq!(by_topic(&mut h, "cmd/1"), None);
    trim(&mut h, 10, u64::MAX);
    assert_eq!(
        (backlogs(&mut h), by_topic(&mut h, "cmd/1")),
        ("cmd/1 3".to_owned(), Some(vec![1, 2, 53, 54]))
    );
    h.restore();
    assert_eq!(by_topic(&mut h, "cmd/1"), Some(vec![1, 2, 53, 54]));
}

#[test]
fn small_subtree_is_read_without_the_changes_of_others() {
    let mut h = Harness::new();
    h.verifies = false;
    for chunk in 0..80 {
        h.batch(&Vec::from_iter(
            (0..256).map(|number| put(&format!("other/{chunk}/{number}"), "x").into()),
        ));
    }
    h.batch(&[
        put("own/a", "x").into(),
        put("own/b", "x").into(),
        delete("own/a").into(),
    ]);
    assert_eq!(by_topic(&mut h, "own/#"), Some(vec![20_482, 20_483]));
    assert_eq!(by_topic(&mut h, "other/#"), None, "it has too many topics");
    let changes = h
        .state
        .snapshot()
        .changes_of(&[filter("own/+")], MessagePosition::default(), 10, usize::MAX)
        .unwrap();
    assert_eq!((changes.rows.len(), changes.next), (2, None));
}

fn session_of(h: &mut Harness, user: &str, client: &str, filter: &str) {
    let connect = Connect {
        client_id: Bytes::copy_from_slice(client.as_bytes()),
        clean_start: false,
        expiry_s: 3_600,
        will: None,
        credential: Some(Credential {
            user: user.into(),
            created: 1,
            token: None,
            tenant: None,
            claims: None,
        }),
        reads: 0,
    };
    let Outcome::Connected { fence, session_present } = h.batch(&[connect.into()]).0[0] else {
        panic!("not connected")
    };
    h.subscribe(
        Connection {
            fence,
            present: session_present,
        },
        filter,
        1,
    );
}

#[test]
fn the_user_with_most_messages_gives_way() {
    for (level, is_fair) in [(FeatureLevel::KNOWN, true), (HAS_BACKLOGS, false)] {
        let digests = [false, true].map(|reopens| {
            let mut h = Harness::at(level);
            session_of(&mut h, "a", "a", "a/#");
            publish(&mut h, "a/1", 10);
            for number in 0..20 {
                let topic = format!("b/{number}");
                session_of(&mut h, "b", &topic, &topic);
                publish(&mut h, &topic, 3);
            }
            if reopens {
                h.checkpoint();
                h.state = open(&h.store);
            }
            trim(&mut h, 30, KEEP_BYTES);
            assert_eq!(backlogs(&mut h).starts_with("a/# 10,"), is_fair, "{level}");
            assert_eq!(has_gap(&mut h, "a/#"), !is_fair, "{level}");
            h.state.digest()
        });
        assert_eq!(digests[0], digests[1]);
    }
}

#[test]
fn a_filter_of_several_users_counts_for_none_of_them() {
    let mut h = Harness::new();
    session_of(&mut h, "a", "a", "a/#");
    session_of(&mut h, "a", "reader of a", "news");
    publish(&mut h, "a/1", 10);
    publish(&mut h, "news", 12);
    session_of(&mut h, "b", "reader of b", "news");
    for topic in ["b/1", "b/2", "b/3", "b/4"] {
        session_of(&mut h, "b", topic, topic);
        publish(&mut h, topic, 4);
    }
    let keep_bytes = h.state.consumers.waiting_bytes() - 1;
    trim(&mut h, 30, keep_bytes);
    assert_eq!(backlogs(&mut h), "news 12, a/# 10, b/3 4, b/2 4, b/1 4, b/4 3");
}
