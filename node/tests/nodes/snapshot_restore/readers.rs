//! Readers with positions from before a restore or recovery of the cluster.

use std::io::{BufRead, BufReader};

use serde_json::Value;

use super::*;

/// Positions from which readers of a cluster can resume, in every form that it returns.
struct Positions {
    revision: u64,
    /// Cursors of the change feed.
    cursors: Vec<String>,
    /// Cursors of lists.
    list_cursors: Vec<String>,
}

impl Positions {
    fn of(cluster: &Cluster, index: usize) -> Self {
        let json = |path: &str| -> Value {
            let (status, body) = cluster.get(index, path).expect("an answer");
            assert_eq!(status, 200, "{path}: {body}");
            serde_json::from_str(&body).expect("JSON")
        };
        let text = |value: &Value| value.as_str().expect("a cursor").to_owned();
        let (all, part) = (json("/v1/changes"), json("/v1/changes?limit=1"));
        Self {
            revision: all["revision"].as_u64().expect("a revision"),
            cursors: vec![
                text(&all["next"]),
                text(&all["items"][0]["cursor"]),
                text(&part["next"]),
            ],
            list_cursors: vec![
                text(&json("/v1/topics?limit=1")["next"]),
                text(&json("/v1/topics?limit=1&filter=%23&values=false&order=desc")["next"]),
            ],
        }
    }

    /// Asserts that `cluster` makes readers with any of these positions, or any of `revisions`, start again.
    fn assert_refused(&self, cluster: &Cluster, indexes: &[usize], revisions: &[u64]) {
        let revisions = || revisions.iter().copied().chain([self.revision]);
        let forms = revisions().flat_map(|revision| {
            [
                format!("{revision}"),
                format!("0.{revision}"),
                format!("0.{revision}.0"),
            ]
        });
        let since: Vec<String> = forms.chain(self.cursors.iter().cloned()).collect();
        for index in indexes.iter().copied() {
            for since in &since {
                for feed in ["normal", "longpoll", "continuous", "eventsource"] {
                    let path = format!("/v1/changes?since={since}&feed={feed}");
                    let answer = status_and_line(cluster, index, &path, None);
                    assert_eq!(answer.0, 410, "{path}: {}", answer.1);
                }
                let answer = status_and_line(cluster, index, "/v1/changes?feed=eventsource", Some(since));
                let is_told = answer.0 == 410 || answer.1 == "event: reset";
                assert!(is_told, "Last-Event-ID: {since}: {answer:?}");
            }
            for cursor in &self.list_cursors {
                let (status, body) = cluster
                    .get(index, &format!("/v1/topics?cursor={cursor}"))
                    .expect("an answer");
                assert!(status == 410 && body.contains("cursor-expired"), "{status} {body}");
            }
            for revision in revisions() {
                assert!(is_reset(cluster, index, revision), "MQTT since={revision}");
            }
        }
    }

    /// Asserts that `cluster` accepts these positions.
    fn assert_served(&self, cluster: &Cluster, index: usize) {
        for since in self.cursors.iter().cloned().chain([self.revision.to_string()]) {
            let (status, body) = cluster
                .get(index, &format!("/v1/changes?since={since}"))
                .expect("an answer");
            assert_eq!(status, 200, "since={since}: {body}");
        }
        assert!(!is_reset(cluster, index, self.revision));
    }
}

/// The status of a response, and its first line that names an event or ends one: the stream itself never ends.
fn status_and_line(cluster: &Cluster, index: usize, path: &str, last_event_id: Option<&str>) -> (u16, String) {
    let request = ureq::get(cluster.url(index, path))
        .config()
        .http_status_as_error(false)
        .build();
    let request = match last_event_id {
        Some(id) => request.header("Last-Event-ID", id),
        None => request,
    };
    let answer = request.call().expect("an answer");
    let status = answer.status().as_u16();
    let mut lines = BufReader::new(answer.into_body().into_reader())
        .lines()
        .map_while(Result::ok);
    let line = lines.find(|line| line.starts_with("event:") || line.starts_with('{'));
    (status, line.unwrap_or_default())
}

/// Whether a subscriber with `since=revision` receives a reset and all messages again.
fn is_reset(cluster: &Cluster, index: usize, revision: u64) -> bool {
    let mut client = Client::connect_soon(cluster.mqtt(index), &ConnectOptions::v5("reader"));
    let options = SubscribeOptions::new("#")
        .property("banyan-since", &revision.to_string())
        .property("banyan-marker", "on");
    client.subscribe(&options).expect("subscribed");
    loop {
        let message = client.next_message(TIMEOUT).expect("a message");
        if message.topic == "$SYS/marker" {
            return message.metadata.user_property("reset") == Some("on");
        }
    }
}

fn put(cluster: &Cluster, index: usize, topic: &str, payload: &str) {
    let answer = ureq::put(cluster.url(index, &format!("/v1/topics/{topic}"))).send(payload);
    assert!(answer.expect("an answer").status().is_success());
}

/// A backup of one topic, and the positions of readers after 50 more writes.
fn backup_and_writes(cluster: &Cluster) -> (Vec<u8>, Positions) {
    put(cluster, 0, "first", "kept");
    let file = save(cluster, 0, "");
    assert_eq!(verified(&file).0.position.revision, 1);
    for number in 0..50 {
        put(
            cluster,
            number % cluster.size(),
            &format!("lost/{}", number % 7),
            "lost",
        );
    }
    let positions = Positions::of(cluster, 0);
    assert_eq!(positions.revision, 51);
    (file, positions)
}

#[test]
#[ignore = "slow"]
fn readers_from_before_a_restore_always_get_a_reset() {
    let old = Cluster::start(3, &[]);
    let (file, former) = backup_and_writes(&old);
    let path = written(&old, "first.snapshot", &file);
    old.kill_all();

    let new = Cluster::new(3, &[]);
    for index in new.indexes() {
        restore(&new, index, &path, None).expect("restored");
    }
    new.start_all();
    former.assert_refused(&new, &[0, 1, 2], &[1, 2, 50]);
    // Once the new cluster has written more than the old one, the old revisions look like its own.
    put(&new, 0, "second", "new");
    for number in 0..60 {
        put(&new, number % 3, "third", "new");
    }
    former.assert_refused(&new, &[1], &[1, 52, 60]);

    let own = Positions::of(&new, 1);
    assert!(own.revision < 1 << 53, "exact in JavaScript");
    own.assert_served(&new, 2);
    new.kill_all();
    new.start_all();
    own.assert_served(&new, 0);
    former.assert_refused(&new, &[2], &[1]);
}

#[test]
fn readers_from_before_a_recovery_get_a_reset() {
    let cluster = Cluster::start(3, &[]);
    let (_, former) = backup_and_writes(&cluster);
    cluster.wait_until_equal();
    cluster.kill_all();
    let recovery = Recovery::open(&cluster.data_dir(1)).expect("opened");
    let address = recovery.peer_address(None).expect("known");
    recovery.run(&address, 1_000_000, &mut |_, _| {}).expect("recovered");
    cluster.start_node(1);
    former.assert_refused(&cluster, &[1], &[1, 50, 52]);
    put(&cluster, 1, "new", "new");
    Positions::of(&cluster, 1).assert_served(&cluster, 1);
}

#[test]
fn two_clusters_from_one_backup_refuse_each_others_cursors() {
    let old = Cluster::start(1, &[]);
    let (file, _) = backup_and_writes(&old);
    let path = written(&old, "first.snapshot", &file);
    old.kill_all();
    let [(one, of_one), (other, of_other)] = [(); 2].map(|()| {
        let cluster = Cluster::new(1, &[]);
        restore(&cluster, 0, &path, None).expect("restored");
        cluster.start_all();
        put(&cluster, 0, "second", "new");
        let positions = Positions::of(&cluster, 0);
        (cluster, positions)
    });
    assert!(of_one.revision < of_other.revision);
    of_one.assert_refused(&other, &[0], &[]);
    of_other.assert_refused(&one, &[0], &[]);
    of_one.assert_served(&one, 0);
    of_other.assert_served(&other, 0);
}

#[test]
fn queued_shared_messages_survive_restore() {
    let old = Cluster::start(1, &[]);
    let mut worker = Client::connect_soon(old.mqtt(0), &persistent("worker"));
    worker
        .subscribe(&SubscribeOptions::new("$share/workers/jobs"))
        .expect("subscribed");
    drop(worker);
    let publish = |cluster: &Cluster, numbers: std::ops::Range<u32>| {
        let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
        for number in numbers {
            let job = message("jobs", format!("job {number}"), QoS::AtLeastOnce, false);
            writer.publish(job).expect("published");
        }
    };
    wait::until("the end of the worker's connection", TIMEOUT, || {
        let (_, body) = old.get(0, "/v1/sessions/worker")?;
        body.contains("\"connected\":false").then_some(())
    });
    publish(&old, 0..3);
    let path = written(&old, "jobs.snapshot", &save(&old, 0, ""));
    old.kill_all();

    let new = Cluster::new(1, &[]);
    restore(&new, 0, &path, None).expect("restored");
    new.start_all();
    publish(&new, 3..6);
    let mut worker = Client::connect_soon(new.mqtt(0), &persistent("worker"));
    for number in 0..6 {
        let job = worker.next_message(TIMEOUT).expect("a job");
        assert_eq!(job.payload, format!("job {number}"));
    }
}
