//! Alarms of nodes with simulated disks, whose free space and speed the test sets.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_api::cluster::{Alarm, ClusterStatus};
use banyan_api::problem::Problem;
use banyan_core::feature::FeatureLevel;
use banyan_core::limits::OUTAGE_MIN_US;
use banyan_mqtt::packet::{ProtocolVersion, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_service::components::Components;
use banyan_settings::Settings;
use banyan_storage::disk::{Disk, DiskFile, DiskLock, Space, SystemDisk};
use banyan_testing::client::message;
use banyan_testing::packets::{event, state};
use banyan_testing::{banyanctl, wait};

use super::{ALARM_TIMEOUT, alarm};
use crate::in_process::{Node, components};
use crate::sinks::ctl;
use crate::sinks::hook::Hook;

const GIB: u64 = 1024 * 1024 * 1024;
/// Total size of the test disks: their floor is 2 GiB.
const TOTAL: u64 = 1_000 * GIB;

/// Time for a leader to transfer the leadership. After a failed attempt it waits for a minute.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(150);

/// Free space and sync time as set by the test. Clones share the values.
#[derive(Clone)]
struct Told {
    free_bytes: Arc<AtomicU64>,
    sync_ms: Arc<AtomicU64>,
}

impl Told {
    fn healthy() -> Self {
        Self {
            free_bytes: Arc::new(AtomicU64::new(TOTAL / 2)),
            sync_ms: Arc::default(),
        }
    }

    fn set_free(&self, bytes: u64) {
        self.free_bytes.store(bytes, Ordering::Relaxed);
    }

    fn set_sync(&self, time: Duration) {
        self.sync_ms.store(time.as_millis() as u64, Ordering::Relaxed);
    }
}

/// The operating system's files, with the simulated free space and sync time.
struct TestDisk(Told);

struct TestFile(Box<dyn DiskFile>, Told);

impl Disk for TestDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        SystemDisk.create_dir_all(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        SystemDisk.list(dir)
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        SystemDisk.read(path)
    }
    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(TestFile(SystemDisk.open(path, create)?, self.0.clone())))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        SystemDisk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        SystemDisk.remove(path)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        SystemDisk.lock(path)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        SystemDisk.sync_dir(dir)
    }
    fn space(&self, _dir: &Path) -> io::Result<Option<Space>> {
        Ok(Some(Space {
            free_bytes: self.0.free_bytes.load(Ordering::Relaxed),
            total_bytes: TOTAL,
        }))
    }
}

impl DiskFile for TestFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_at(offset, buffer)
    }
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }
    fn sync(&self) -> io::Result<()> {
        // Only the simulated time: the speed of the real disk must not matter here.
        std::thread::sleep(Duration::from_millis(self.1.sync_ms.load(Ordering::Relaxed)));
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
}

fn cluster<const N: usize>(change: impl Fn(&mut Settings)) -> ([Node; N], [Told; N]) {
    let told: [Told; N] = std::array::from_fn(|_| Told::healthy());
    let nodes = Node::cluster_on(change, |at| Components {
        disk: Arc::new(TestDisk(told[at].clone())),
        ..components()
    });
    (nodes, told)
}

fn status(node: &Node) -> ClusterStatus {
    serde_json::from_str(&node.get("/v1/cluster").1).expect("a cluster status")
}

fn wait_for_alarm(node: &Node, kind: &str, node_id: u64) -> Alarm {
    wait::until(&format!("alarm {kind}"), ALARM_TIMEOUT, || {
        alarm(&status(node), kind, node_id).cloned()
    })
}

/// Waits until the members `about` have reported this much free space to `node`.
fn wait_for_free(node: &Node, about: &[u64], bytes: u64) {
    wait::until("free space reported by the others", ALARM_TIMEOUT, || {
        let members = status(node).members;
        let mut asked = members.iter().filter(|member| about.contains(&member.id));
        asked.all(|member| member.disk_free_bytes == Some(bytes)).then_some(())
    });
}

fn wait_for_no_alarm(node: &Node) {
    wait::until("end of all alarms", ALARM_TIMEOUT, || {
        status(node).alarms.is_empty().then_some(())
    });
}

/// With one of three disks low the cluster keeps working and raises an alarm. With two, writes are refused on every
/// node (507, 0x97; 3.1.1 gets no acknowledgement), while deletes and reads still work. Once there is enough space
/// again, writes resume without intervention.
#[test]
fn writes_refused_while_majority_of_disks_full() {
    let (nodes, disks) = cluster::<3>(|_| {});
    let mut client = nodes[0].client("writer");
    for topic in ["d/1", "d/2"] {
        client.write(topic, "before");
    }

    disks[1].set_free(GIB);
    wait_for_alarm(&nodes[2], "disk-space", 2);
    wait_for_free(&nodes[0], &[1, 3], TOTAL / 2);
    client.write("d/3", "one is low");

    disks[2].set_free(GIB);
    for node in &nodes {
        for about in 1..=3 {
            wait_for_alarm(node, "writes-refused", about);
        }
    }
    let low = wait_for_alarm(&nodes[0], "disk-space", 3);
    assert_eq!(low.detail, "1.0 GiB free of 1000.0 GiB, the floor is 2.0 GiB");
    assert!(low.action.contains("disk_free_min_bytes"), "{}", low.action);
    wait_for_free(&nodes[0], &[2, 3], GIB);

    for publish in [state("d/1", "refused"), event("d/1", "refused")] {
        let ack = client.publish(publish).expect("PUBACK");
        assert_eq!(ack.reason, ReasonCode::QuotaExceeded);
        let text = ack.reason_string.expect("a reason string");
        assert!(text.starts_with("1 of 3 voters have room on their disks"), "{text}");
    }
    let (code, body) = nodes[1].put("/v1/topics/d/1", "refused");
    let problem: Problem = serde_json::from_str(&body).expect("a problem");
    assert_eq!((code, problem.kind.as_str()), (507, "/problems/insufficient-storage"));
    for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
        let mut old_client = nodes[0].client_of(ProtocolVersion::V3, "old-writer");
        let answer = old_client.publish(message("d/1", "refused", qos, true));
        assert!(answer.is_err(), "{answer:?}");
    }
    client
        .publish_unacknowledged(message("d/1", "refused", QoS::AtMostOnce, true))
        .expect("sent");

    assert_eq!(nodes[1].get("/v1/topics/d/1").1, "before");
    client.put(state("d/2", ""));
    assert_eq!(nodes[2].topic_status("d/2"), 404);
    assert_eq!(nodes[2].delete("/v1/topics/d/3"), 200);
    assert_eq!(nodes[0].get("/health/ready").0, 200, "reads and deletes still work");

    let hardly_above = 2 * GIB + GIB / 10; // the alarm lasts
    disks[2].set_free(hardly_above);
    disks[1].set_free(hardly_above);
    wait_for_free(&nodes[0], &[2, 3], hardly_above);
    let ack = client.publish(state("d/1", "still refused")).expect("PUBACK");
    assert_eq!(ack.reason, ReasonCode::QuotaExceeded);

    disks[1].set_free(3 * GIB);
    disks[2].set_free(3 * GIB);
    wait_for_no_alarm(&nodes[0]);
    client.write("d/1", "after");
    assert_eq!(nodes[1].get("/v1/topics/d/1").1, "after");
}

#[test]
#[ignore = "slow"]
fn a_long_refusal_is_no_silence_of_the_devices_also_during_an_upgrade() {
    let levels = [FeatureLevel::FLOOR, FeatureLevel::KNOWN];
    let clusters = levels.map(|level| cluster::<1>(|settings| settings.feature_level_max = level));
    for ([node], disks) in &clusters {
        for line in [
            "alert set silent rooms/+ --where age($.state)>50",
            "alert set marked rooms/+ --where $.mark",
            "put rooms/a/state 1",
        ] {
            assert_eq!(ctl(node, line).code, 0);
        }
        disks[0].set_free(GIB);
        wait_for_alarm(node, "writes-refused", 1);
    }
    let log_time_us = || clusters[0].0[0].service().log_time_us();
    let ends_us = log_time_us() + OUTAGE_MIN_US + 2_000_000;
    wait::until("a long refusal", 2 * Duration::from_micros(OUTAGE_MIN_US), || {
        (log_time_us() > ends_us).then_some(())
    });
    for ([node], disks) in &clusters {
        disks[0].set_free(TOTAL);
        wait_for_no_alarm(node);
        // Both alerts judge the object in the same turn.
        assert_eq!(ctl(node, "put rooms/a/mark 1").code, 0);
        wait::until("the other alert", ALARM_TIMEOUT, || {
            (node.topic_status("rooms/a/alerts/marked") == 200).then_some(())
        });
        assert_eq!(node.topic_status("rooms/a/alerts/silent"), 404);
    }
}

#[test]
fn qos_0_is_delivered_and_counted_while_the_disks_are_full() {
    let (nodes, disks) = cluster::<3>(|_| {});
    let hook = Hook::start();
    for line in [
        format!("sink set running a/# --to {}", hook.url),
        format!("sink set paused a/# --to {}", hook.url),
        "sink pause paused".to_owned(),
        "keep set k +/kept".to_owned(),
        "group set workers --max-deliveries 3".to_owned(),
    ] {
        assert_eq!(ctl(&nodes[0], &line).code, 0);
    }
    let mut worker = nodes[0].client("worker");
    worker.follow("$share/workers/a/#");
    worker.disconnect();
    let mut subscribers = [0, 1, 2].map(|at| nodes[at].client(&format!("subscriber-{at}")));
    subscribers.iter_mut().for_each(|client| drop(client.follow("#")));
    disks.iter().for_each(|disk| disk.set_free(GIB));
    for (node, id) in nodes.iter().zip(1..) {
        wait_for_alarm(node, "writes-refused", id);
    }

    let mut device = nodes[1].client_of(ProtocolVersion::V3, "device");
    let topics = ["a/plain", "a/kept", "b/kept", "b/plain"];
    for topic in topics {
        device
            .publish_unacknowledged(message(topic, "1", QoS::AtMostOnce, false))
            .unwrap();
    }
    for subscriber in &mut subscribers {
        topics.iter().for_each(|topic| drop(subscriber.expect(topic, "1")));
    }
    let url = format!("http://{}/v1/publish", nodes[2].server().http_addresses()[0]);
    let request = banyan_testing::http_client(None)
        .post(url)
        .content_type("application/json");
    let answer = request.send(r#"{"topic":"a/kept","payload":"2","qos":0}"#).unwrap();
    assert_eq!(answer.status(), 200);
    subscribers
        .iter_mut()
        .for_each(|client| drop(client.expect("a/kept", "2")));

    for sample in [
        r#"banyan_keep_not_kept_total{cause="not-stored",rule="k"} 3"#,
        r#"banyan_sink_dropped_total{cause="not-stored",sink="running"} 3"#,
        r#"banyan_sink_dropped_total{cause="not-stored",sink="paused"} 3"#,
        r#"banyan_consumer_dropped_total{cause="not-stored",consumer="group"} 3"#,
    ] {
        wait::until(sample, ALARM_TIMEOUT, || {
            nodes[0].get("/metrics").1.contains(sample).then_some(())
        });
    }
    assert!(ctl(&nodes[0], "keep list").stdout.contains("3 not-stored"));
    assert!(ctl(&nodes[0], "sink show running").stdout.contains("not-stored"));

    disks.iter().for_each(|disk| disk.set_free(TOTAL / 2));
    wait::until("room", ALARM_TIMEOUT, || {
        (nodes[0].put("/v1/topics/a/after", "1").0 < 300).then_some(())
    });
    assert_eq!(hook.take_through("topic", "a/after").len(), 1);
}

#[test]
fn an_unstored_message_does_not_reach_the_source_of_another_cluster() {
    let (([centre], [disk]), site) = (cluster::<1>(|_| {}), Node::start());
    assert_eq!(ctl(&centre, "keep set k a/kept").code, 0);
    assert_eq!(
        ctl(&site, &format!("source set in a/# --from mqtt://{}", centre.mqtt())).code,
        0
    );
    let (mut device, mut subscriber) = (centre.client("device"), site.client("subscriber"));
    subscriber.follow("a/#");
    device.write("a/kept", "stored");
    subscriber.expect("a/kept", "stored");
    disk.set_free(GIB);
    wait_for_alarm(&centre, "writes-refused", 1);
    for topic in ["a/kept", "a/plain"] {
        let event = message(topic, "1", QoS::AtMostOnce, false);
        device.publish_unacknowledged(event).unwrap();
    }
    subscriber.expect("a/plain", "1");
}

#[test]
fn a_kept_message_of_qos_0_is_delivered_without_a_quorum() {
    let mut nodes = Node::cluster_with::<3>(|settings| settings.write_timeout_ms = 2_000);
    assert_eq!(ctl(&nodes[0], "keep set k a/#").code, 0);
    let (mut device, mut subscriber) = (nodes[0].client("device"), nodes[0].client("subscriber"));
    subscriber.follow("a/#");
    nodes[1..].iter_mut().for_each(Node::stop);
    // Only the first writes have an unknown outcome.
    wait::until("a write that certainly fails", ALARM_TIMEOUT, || {
        (nodes[0].put("/v1/topics/b", "1").0 == 503).then_some(())
    });
    device
        .publish_unacknowledged(message("a/1", "1", QoS::AtMostOnce, false))
        .unwrap();
    assert_eq!(subscriber.expect("a/1", "1").qos, QoS::AtMostOnce);
}

/// Values become documents by a write, so a source without room cannot offer them.
#[test]
fn sync_job_waits_while_the_disks_of_its_source_are_full() {
    let (([source], [disk]), target) = (cluster::<1>(|_| {}), Node::start());
    let [from, to] = [&source, &target].map(|node| format!("http://{}", node.server().http_addresses()[0]));
    let run = |url: &str, line: &str| banyanctl::run_at(url, line);
    let job_shows = |text: &str| {
        wait::until(text, ALARM_TIMEOUT, || {
            target.get("/v1/sync/jobs/link").1.contains(text).then_some(())
        });
    };
    for url in [&from, &to] {
        wait::until("the database", ALARM_TIMEOUT, || {
            (run(url, "sync set home").code == 0).then_some(())
        });
    }
    source.client("device").write("home/lamp", "on");
    disk.set_free(GIB);
    wait_for_alarm(&source, "writes-refused", 1);
    run(
        &to,
        &format!("sync job set link --database home --remote {from}/couch/home --direction pull --once"),
    );
    job_shows("while its disks are low");
    assert!(!source.get("/couch/home?digest=true").1.contains("digest"));

    disk.set_free(TOTAL / 2);
    job_shows(r#""state":"done""#);
    assert_eq!(target.get("/v1/topics/home/lamp").1, "on");
}

/// The topics below `$SYS/broker/alarms` change too, on all nodes.
#[test]
fn alarms_reach_subscribers() {
    let (nodes, disks) = cluster::<3>(|_| {});
    wait_for_no_alarm(&nodes[0]);
    let mut client = nodes[0].client("watcher");
    client.follow("$SYS/broker/alarms/disk-space");
    client.expect("$SYS/broker/alarms/disk-space", "none");
    disks[1].set_free(GIB);
    client.expect("$SYS/broker/alarms/disk-space", "2");
    disks[1].set_free(3 * GIB);
    client.expect("$SYS/broker/alarms/disk-space", "none");
}

/// A leader whose disk becomes slow transfers the leadership, raises an alarm, and does not become leader again while
/// its disk is slow.
#[test]
fn leader_with_slow_disk_transfers_leadership() {
    let (nodes, disks) = cluster::<3>(|_| {});
    let mut client = nodes[0].client("writer");
    let leader = |node: &Node| status(node).leader;
    let first = wait::until("a leader", ALARM_TIMEOUT, || leader(&nodes[0]));
    disks[first as usize - 1].set_sync(Duration::from_millis(250));
    let mut count = 0;
    let next = wait::until("another leader", HAND_OVER_TIMEOUT, || {
        count += 1;
        client.write("s", &count.to_string());
        leader(&nodes[0]).filter(|leader| *leader != first)
    });
    let at = next as usize - 1;
    wait::until("the alarm", ALARM_TIMEOUT, || {
        client.write("s", "on");
        let status = status(&nodes[at]);
        let alarm = alarm(&status, "disk-slow", first)?;
        assert!(alarm.detail.contains("the limit is 100 ms"), "{}", alarm.detail);
        Some(())
    });
    let still = wait::until("a leader", ALARM_TIMEOUT, || leader(&nodes[at]));
    assert_ne!(still, first);

    disks[first as usize - 1].set_sync(Duration::ZERO);
    wait::until("the end of the alarm", ALARM_TIMEOUT, || {
        client.write("s", "healthy");
        status(&nodes[at]).alarms.is_empty().then_some(())
    });
}

#[test]
fn indexes_give_way_before_writes_are_refused() {
    let ([low, _other], told) = cluster(|_| {});
    assert_eq!(low.put("/v1/views/v", r#"{"filter":"t","key":"$"}"#).0, 201);
    let wait_for_indexes = || {
        // The view, and each of its two indexes.
        wait::until("both indexes", ALARM_TIMEOUT, || {
            (low.get("/v1/views/v").1.matches(r#""state":"active""#).count() == 3).then_some(())
        });
    };
    wait_for_indexes();
    told[0].set_free(2 * GIB + GIB / 10);
    assert!(
        wait_for_alarm(&low, "view-behind", 1)
            .detail
            .contains("view v is paused")
    );
    assert_eq!(low.put("/v1/topics/t", "7").0, 201);
    assert!(
        low.get("/v1/views/v/rows").1.contains(r#""key":7"#),
        "the other member answers"
    );
    told[0].set_free(TOTAL);
    wait_for_indexes();
    assert!(low.get("/v1/views/v/changes").1.contains(r#""key":7"#));
}
