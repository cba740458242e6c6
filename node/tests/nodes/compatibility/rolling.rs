//! A rolling upgrade under writes, from the program of the previous version:
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::rolling -- --ignored --nocapture
//! ```

use std::collections::BTreeSet;

use banyan_core::feature::FeatureLevel;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions, WriterLog};
use banyan_testing::packets::{event, state};
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::releases::{LEVEL_BEFORE, Release, await_level, replace_program, upgrade};
use super::{SETTINGS, contents};
use crate::sessions::{next_unacknowledged, session};

/// One term shows that the voters have understood the transfer, and have not waited for the lease.
fn hand_over(cluster: &Cluster, to: usize) {
    let from = cluster.wait_for_leader();
    let term = |index| cluster.member(index).and_then(|member| member.term).expect("a term");
    if from != to {
        let before = term(from);
        banyanctl::ok(cluster, &[from], &format!("leader transfer --to {}", cluster.id(to)));
        assert_eq!((cluster.wait_for_leader(), term(to)), (to, before + 1));
        println!(
            "node {} has passed the lead to node {}",
            cluster.id(from),
            cluster.id(to)
        );
    }
}

/// Restarts a follower after so many writes that it needs a snapshot.
fn return_by_snapshot(cluster: &Cluster, index: usize) {
    let leader = cluster.wait_for_leader();
    let installs = || cluster.log(index).matches("snapshot installed").count();
    let (before, url) = (installs(), cluster.url(leader, "/v1/topics/filler"));
    assert!(cluster.stop(index).success());
    let held = cluster.member(leader).and_then(|member| member.last_log_index);
    wait::until("a purged log", READY_TIMEOUT, || {
        ureq::put(&url).send(vec![b'x'; 200_000]).expect("a write");
        (cluster.member(leader)?.purged_index > held).then_some(())
    });
    cluster.start_node(index);
    wait::until("a snapshot", READY_TIMEOUT, || (installs() > before).then_some(()));
    println!("node {} has installed a snapshot", cluster.id(index));
}

#[test]
#[ignore = "needs released programs"]
fn nodes_are_upgraded_under_writes_and_can_go_back_until_the_level_rises() {
    let release = Release::of(LEVEL_BEFORE);
    let cluster = release.start(3, SETTINGS);
    drop(contents::write(cluster.mqtt(0)));
    let options = LoadOptions {
        window: 4,
        surplus_writes: 300,
        ..LoadOptions::default()
    };
    let writers = Load::run(&cluster, options, |load| {
        let write_on = || load.wait_until_acknowledged(load.acknowledged() + 300, READY_TIMEOUT);
        for index in [0, 1] {
            upgrade(&cluster, index);
            write_on();
        }
        // Each has led and taken a checkpoint with today's program before it goes back.
        for index in [1, 0] {
            hand_over(&cluster, index);
            write_on();
            replace_program(&cluster, index, &release.node);
            cluster.wait_until_ready(index);
            write_on();
            await_level(&cluster, LEVEL_BEFORE);
        }
        for index in cluster.indexes() {
            await_level(&cluster, LEVEL_BEFORE);
            upgrade(&cluster, index);
            write_on();
        }
        await_level(&cluster, FeatureLevel::KNOWN.number());
        write_on();
    });
    check_writes(&cluster, &writers);
    contents::check(&cluster);

    replace_program(&cluster, 0, &release.node);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
}

/// Verifies that all nodes have the same state, and that it contains every acknowledged write.
fn check_writes(cluster: &Cluster, writers: &[WriterLog]) {
    cluster.wait_until_equal();
    let evidence = Evidence {
        writers,
        observers: &[],
        state: &read_state(cluster, 0),
    };
    println!("{}", evidence.check());
}

#[test]
#[ignore = "needs released programs"]
fn lead_and_snapshots_pass_both_ways_between_the_versions() {
    let cluster = Release::of(LEVEL_BEFORE).start(3, SETTINGS);
    let (new, old) = (0, 2);
    let options = LoadOptions {
        window: 1,
        ..LoadOptions::default()
    };
    let writers = Load::run(&cluster, options, |load| {
        for upgraded in cluster.indexes() {
            upgrade(&cluster, upgraded);
            println!("node {} is upgraded", cluster.id(upgraded));
            for leader in [old, new, old] {
                load.wait_until_acknowledged(load.acknowledged() + 300, READY_TIMEOUT);
                hand_over(&cluster, leader);
                if upgraded == new {
                    return_by_snapshot(&cluster, if leader == old { new } else { old });
                }
            }
        }
        await_level(&cluster, FeatureLevel::KNOWN.number());
    });
    check_writes(&cluster, &writers);
}

#[test]
#[ignore = "needs released programs"]
fn messages_in_flight_keep_their_identifiers_through_an_upgrade_and_kills() {
    let cluster = Release::of(LEVEL_BEFORE).start(3, SETTINGS);
    let connect = |node, client_id| Client::connect_soon(cluster.mqtt(node), &session(client_id));
    let (mut device, mut in_flight) = (connect(0, "device"), Vec::new());
    device.follow("commands");
    // The last two rounds are at the new feature level.
    for round in 0..5 {
        let (node, next) = (round % 3, (round + 1) % 3);
        connect(next, "publisher").put(event("commands", round.to_string()));
        let sent = next_unacknowledged(&mut device);
        in_flight.push((sent.packet_id, sent.payload));
        cluster.kill(node);
        cluster.use_program(node, env!("CARGO_BIN_EXE_banyan"));
        cluster.start_node(node);
        wait::until("the last feature level", READY_TIMEOUT, || {
            (round < 2 || cluster.member(next)?.feature_level == Some(FeatureLevel::KNOWN.number())).then_some(())
        });
        device = connect(next, "device");
        for (packet_id, payload) in &in_flight {
            let again = next_unacknowledged(&mut device);
            assert_eq!((again.packet_id, &again.payload), (*packet_id, payload));
        }
    }
    cluster.wait_until_equal();
}

/// Writes 40 values of 1 MiB, each with a document of `plant`, and returns the revision after them.
fn write_plant(cluster: &Cluster, round: usize) -> Value {
    let mut client = Client::connect_soon(cluster.mqtt(cluster.wait_for_leader()), &ConnectOptions::v5("writer"));
    for number in 0..40 {
        client.put(state("plant/bulk", vec![b'v'; 1 << 20]));
        let document = json!({"site": (number + round) % 3, "level": 100 * round + number});
        client.write(&format!("plant/{}/tank", number % 7), &document.to_string());
    }
    read(cluster, 0, "topics?filter=none")["revision"].take()
}

/// The answer of a node, once it has one: its index may still be built.
fn read(cluster: &Cluster, node: usize, path: &str) -> Value {
    wait::until(path, READY_TIMEOUT, || {
        let answer = ureq::get(cluster.url(node, &format!("/v1/{path}"))).call();
        answer.ok()?.body_mut().read_json().ok()
    })
}

#[test]
#[ignore = "needs released programs"]
fn histories_and_views_answer_as_before_through_an_upgrade_and_kills() {
    let cluster = Release::of(LEVEL_BEFORE).start(3, &[SETTINGS, &[("write_timeout_ms", "60000")]].concat());
    let view = json!({"filter": "plant/+/tank", "key": "$.site", "value": "$.level"});
    for (path, body) in [
        (
            "/v1/histories/plant",
            json!({"filter": "plant/#", "keep_bytes": 100 << 20}),
        ),
        ("/v1/views/sites", view),
    ] {
        wait::until(path, READY_TIMEOUT, || {
            ureq::put(cluster.url(0, path)).send_json(&body).ok()
        });
    }
    let first = write_plant(&cluster, 0);
    let second = write_plant(&cluster, 1);
    let paths = [
        format!("topics?filter=plant/%2B/tank&as_of={first}"),
        format!("topics?filter=plant/%2B/tank&as_of={second}"),
        "history?filter=plant/%2B/tank".to_owned(),
        "views/sites/rows".to_owned(),
        "views/sites/rows?group_level=1".to_owned(),
    ];
    let answers = |node: usize| {
        paths.each_ref().map(|path| {
            let mut page = read(&cluster, node, path);
            assert!(page["items"][0].is_object(), "{path}: {page}");
            page["items"].take()
        })
    };
    let expected = answers(0);
    for upgraded in cluster.indexes() {
        upgrade(&cluster, upgraded);
        for killed in [upgraded, (upgraded + 1) % 3] {
            cluster.kill(killed);
            cluster.start_node(killed);
        }
        cluster
            .indexes()
            .for_each(|node| assert_eq!(answers(node), expected, "node {node}"));
    }
    await_level(&cluster, FeatureLevel::KNOWN.number());
    // These values push the oldest ones out of the history.
    write_plant(&cluster, 2);
    cluster.kill(1);
    cluster.start_node(1);
    cluster.wait_until_equal();
    for node in cluster.indexes() {
        let [at_first, at_second, values, ..] = answers(node);
        assert_eq!([&at_first, &at_second], [&expected[0], &expected[1]]);
        let levels = values
            .as_array()
            .unwrap()
            .iter()
            .map(|item| serde_json::from_str::<Value>(item["payload"].as_str().unwrap()).unwrap())
            .map(|document| document["level"].as_u64().unwrap());
        let levels = BTreeSet::from_iter(levels);
        assert!(!levels.contains(&0), "the oldest value is still there: {levels:?}");
        let missing = (100..140).chain(200..240).find(|level| !levels.contains(level));
        assert_eq!(missing, None, "{levels:?}");
    }
}
