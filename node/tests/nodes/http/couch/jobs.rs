//! Jobs between clusters. `crates/outbound/tests` has the rules of attempts and checkpoints.

use std::sync::Arc;

use banyan_runtime::clock::{Clock, SystemClock};
use banyan_service::components::Components;
use banyan_settings::Remotes;
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};

use super::*;
use crate::in_process;
use crate::in_process::components;

const JOB: &str = "/v1/sync/jobs/link";

impl Endpoint {
    /// Sets the job that links `home` with that of `other`, unless `settings` name another remote.
    pub(crate) fn link(&self, other: &Self, mut settings: Value) -> Answer {
        let members = settings.as_object_mut().unwrap();
        members.entry("database").or_insert("home".into());
        members
            .entry("remote")
            .or_insert(format!("{}/couch/home", other.url).into());
        self.send_json("PUT", JOB, &settings)
    }

    /// Waits until the member of the job at `pointer` has `value`.
    #[track_caller]
    pub(crate) fn job_with(&self, pointer: &str, value: impl Into<Value>) -> Value {
        let value = value.into();
        let look = || Some(self.get(JOB).json()).filter(|job| job.pointer(pointer) == Some(&value));
        wait::until(&format!("{pointer}: {value}"), PATIENCE, look)
    }

    #[track_caller]
    pub(super) fn wait_for(&self, topic: &str, payload: Option<&str>) {
        wait::until(topic, PATIENCE, || {
            (self.payload(topic).as_deref() == payload).then_some(())
        });
    }
}

#[test]
fn both_sides_end_alike() {
    let (a, b) = (home(), home());
    a.put("home/lamp", "older");
    b.put("home/lamp", "newer");
    a.put_all((0..300).map(|number| format!("home/{number}")), "1");
    b.call("PUT", "/couch/home/album/photo", &[], &vec![7; 600_000]).ok();
    assert_eq!(a.link(&b, json!({"token": "hush-hush"})).status, 201);
    let before = a.job_with("/in_sync", true);
    assert_eq!([&a, &b].map(|side| side.payload("home/lamp").unwrap()), ["newer"; 2]);
    assert!(a.get("/couch/home/album/photo").body == vec![7; 600_000]);

    let mut album = b.couch("home/album");
    album["n"] = 1.into();
    b.edit("home/album", &album);
    let after = a.job_with("/pull/revisions", before["pull"]["revisions"].as_u64().unwrap() + 1);
    assert!(
        after["pull"]["bytes"].as_u64() < Some(1_000_000),
        "the photo is sent once"
    );
    a.delete("home/299");
    b.wait_for("home/299", None);

    assert!(
        a.get("/metrics")
            .text()
            .contains(r#"banyan_sync_waiting{link="link"} 0"#)
    );
    for path in [JOB, "/v1/topics/$SYS/sync/jobs/link", "/v1/cluster/snapshot"] {
        let shown = String::from_utf8_lossy(&a.get(path).body).into_owned();
        assert!(shown.contains(&b.url) && !shown.contains("hush-hush"), "{path}");
    }
    a.send_json("DELETE", JOB, &json!({})).ok();
    a.wait_for("$SYS/sync/jobs/link", None);
}

#[test]
fn single_run_keeps_to_its_direction_and_filter() {
    let (a, b) = (home(), home());
    a.put_all(["home/a/lamp", "home/a/fan"].map(String::from).into_iter(), "1");
    b.put("home/b/lamp", "1");
    a.link(
        &b,
        json!({"direction": "push", "filter": "+/lamp", "continuous": false}),
    )
    .ok();
    a.job_with("/state", "done");
    a.put("home/c/lamp", "1");
    assert_eq!(b.get("/v1/topics").topics(), ["home/a/lamp", "home/b/lamp"]);
    assert_eq!(
        banyanctl::run_at(&a.url, "sync job run link").stdout,
        "job link started\n"
    );
    assert_eq!(a.job_with("/state", "done")["push"]["revisions"], 2);
    assert_eq!(a.payload("home/b/lamp"), None);
}

#[test]
fn refused_document_is_listed_until_it_is_copied() {
    let (a, b) = (
        home(),
        Node::start_with(|settings| settings.packet_bytes_max = 32 * 1024),
    );
    b.create("home", &json!({}));
    a.put("home/large", &"x".repeat(40_000));
    a.put("home/small", "1");
    a.link(&b, json!({})).ok();
    a.job_with("/in_sync", false);
    assert_eq!(b.get("/v1/topics").topics(), ["home/small"]);
    assert_eq!(banyanctl::run_at(&a.url, "sync status").code, 1);
    assert!(
        banyanctl::run_at(&a.url, "sync job show link")
            .stdout
            .contains("large: the document has 40000 bytes")
    );
    a.put("home/large", "x");
    assert_eq!(a.job_with("/in_sync", true)["push"]["refused"], json!([]));
}

#[test]
fn mistakes_are_explained() {
    let (a, b) = (home(), home());
    for (settings, advice) in [
        (json!({"remote": b.url}), "URL of a database"),
        (
            json!({"remote": b.url.replace("//", "//user:secret@")}),
            "apart from it",
        ),
        (json!({"database": "home/hall"}), "part of the database home"),
        (json!({"user": "user"}), "password"),
    ] {
        assert!(
            text(&a.link(&b, settings).json()["detail"]).contains(advice),
            "{advice}"
        );
    }
    let confined = Node::start_with(|settings| settings.sync_remotes = Remotes::parse(["b.example".into()]).unwrap());
    confined.create("home", &json!({}));
    for (node, rest, error) in [
        (&a, "/couch/other", "404 Database does not exist"),
        (&a, "/couch/home%2Fhall", "a part of the database home"),
        (&confined, "/couch/home", "sync_remotes"),
    ] {
        node.put("home/lamp", "1");
        node.link(&b, json!({"remote": b.url.clone() + rest})).ok();
        let job = node.job_with("/push/pending", 1);
        assert!(
            job["state"] == "waiting" && text(&job["error"]).contains(error),
            "{job}"
        );
    }
}

/// A clock that is behind by 12 s.
struct Late;

impl Clock for Late {
    fn now_us(&self) -> u64 {
        SystemClock.now_us() - 12_000_000
    }
}

#[test]
fn value_from_the_future_waits_for_the_clock() {
    let [b] = in_process::Node::cluster_on(
        |_| {},
        |_| Components {
            clock: Arc::new(Late),
            ..components()
        },
    )
    .map(Node::of);
    b.create("home", &json!({}));
    let a = home();
    a.link(&b, json!({})).ok();
    a.job_with("/in_sync", true);
    a.put("home/lamp", "1");
    assert!(text(&a.job_with("/state", "waiting")["error"]).contains("ahead of this clock"));
    assert_eq!(a.job_with("/in_sync", true)["state"], "running");
}

#[test]
fn another_node_takes_over() {
    let (cluster, b) = (Cluster::start(3, &[]), home());
    let first = Endpoint::at(cluster.http(0));
    first.create("home", &json!({}));
    first.link(&b, json!({})).ok();
    let runner = first.job_with("/in_sync", true)["node"].take();
    let victim = cluster.indexes().find(|index| runner == cluster.id(*index)).unwrap();
    cluster.kill(victim);
    b.put("home/lamp", "1");
    Endpoint::at(cluster.http((victim + 1) % 3)).wait_for("home/lamp", Some("1"));
}

#[test]
fn failing_job_gets_a_notice_at_every_node_and_the_cluster_stays_healthy() {
    let (cluster, b) = (Cluster::start(3, &[]), home());
    let nodes = Vec::from_iter(cluster.indexes().map(|index| Endpoint::at(cluster.http(index))));
    nodes[0].create("home", &json!({}));
    let settings = json!({"remote": format!("{}/couch/other", b.url), "user": "ann", "password": "hush-hush"});
    nodes[0].link(&b, settings).ok();
    let await_notices = |node: &Endpoint, count| {
        wait::until("the notices as awaited, and no alarm", PATIENCE, || {
            let status = node.get("/v1/cluster").json();
            let notices = status["notices"].as_array().cloned().unwrap_or_default();
            (notices.len() == count && status["alarms"] == json!([])).then_some(notices)
        })
    };
    for node in &nodes {
        let notice = &await_notices(node, 1)[0];
        assert_eq!(notice["kind"], "sync-failing");
        assert_eq!(notice["detail"], "the sync job link waits after an error");
        assert_eq!(node.get("/health/ready").status, 200);
        assert!(!node.get("/metrics").text().contains("sync-failing"));
        assert_eq!(node.payload("$SYS/broker/alarms/sync-failing"), None);
        let health = banyanctl::run_at(&node.url, "health");
        assert_eq!(health.code, 0, "{}", health.stdout);
        assert!(health.stdout.contains("sync-failing (notice)"), "{}", health.stdout);
        for hidden in ["hush-hush", b.url.trim_start_matches("http://")] {
            assert!(!health.stdout.contains(hidden), "{}", health.stdout);
        }
    }
    nodes[0].link(&b, json!({})).ok();
    nodes[0].job_with("/in_sync", true);
    for node in &nodes {
        await_notices(node, 0);
    }
}

#[test]
fn single_run_waits_for_paced_values() {
    let (a, b) = (home(), home());
    a.create("home", &json!({"pace": 3}));
    let is_held_back = |number: &u32| {
        a.put("home/lamp", &number.to_string());
        a.couch("home")["banyan_paced_s"] == 3
    };
    let last = (0..1_000).find(is_held_back).unwrap();
    a.link(&b, json!({"continuous": false})).ok();
    a.job_with("/state", "done");
    assert_eq!(b.payload("home/lamp"), Some(last.to_string()));
}
