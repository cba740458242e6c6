//! Sites and centres that start from one image of a data directory, or are put back to it.

use std::path::{Path, PathBuf};
use std::process::Command;

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_testing::banyanctl;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use banyan_testing::wait::until;
use serde::de::DeserializeOwned;

use super::PATIENCE;

const COUNT: usize = 20;

pub(super) fn ok(cluster: &Cluster, line: &str) {
    banyanctl::ok(cluster, &[0], line);
}

pub(super) fn url(cluster: &Cluster) -> String {
    format!("mqtt://{}", cluster.mqtt(0))
}

pub(super) fn client(cluster: &Cluster, client_id: &str) -> Client {
    Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5(client_id))
}

pub(super) fn subscriber(cluster: &Cluster, filter: &str) -> Client {
    let mut subscriber = client(cluster, "subscriber");
    subscriber.follow(filter);
    subscriber
}

#[track_caller]
pub(super) fn once<T: DeserializeOwned>(cluster: &Cluster, path: &str, as_awaited: impl Fn(&T) -> bool) -> T {
    until(path, PATIENCE, || {
        serde_json::from_str(&cluster.get(0, path)?.1).ok().filter(&as_awaited)
    })
}

/// Waits until the sink `name` has delivered and left out exactly so many messages.
#[track_caller]
pub(super) fn await_counts(cluster: &Cluster, name: &str, counts: (u64, u64)) {
    let sink = once(cluster, &format!("/v1/sinks/{name}"), |sink: &Sink| {
        sink.counts.delivered + sink.progress.left_out >= counts.0 + counts.1
    });
    assert_eq!((sink.counts.delivered, sink.progress.left_out), counts);
}

fn copy(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    assert!(
        Command::new("cp")
            .arg("-Rp")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

/// The node keeps running, so its later commits differ from those of a copy without a start in between.
fn image_of(cluster: &Cluster) -> PathBuf {
    let image = cluster.data_dir(0).with_extension("image");
    cluster.pause(0);
    copy(&cluster.data_dir(0), &image);
    cluster.resume(0);
    image
}

fn put_back(cluster: &Cluster, image: &Path) {
    cluster.kill(0);
    copy(image, &cluster.data_dir(0));
    cluster.start_all();
}

fn clone_of(original: &Cluster) -> Cluster {
    let clone = Cluster::new(1, &[]);
    copy(&image_of(original), &clone.data_dir(0));
    clone.start_all();
    clone
}

/// The same command many times, and then an end, arrive exactly once.
fn pass_commands(sender: &Cluster, topic: &str, subscriber: &mut Client, renamed: &str) {
    let mut device = client(sender, "device");
    let payloads = || std::iter::repeat_n("ON", COUNT).chain(["end"]);
    payloads().for_each(|payload| drop(device.put(event(topic, payload))));
    payloads().for_each(|payload| drop(subscriber.expect(renamed, payload)));
}

#[test]
fn clones_deliver_all_their_messages() {
    for prefixes in [["a", "b"], ["same", "same"]] {
        let (centre, site) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
        let link = format!("sink set out up --to {}", url(&centre));
        ok(&site, &link);
        let (clone, mut subscriber) = (clone_of(&site), subscriber(&centre, "+/up"));
        for (index, (site, prefix)) in [&site, &clone].into_iter().zip(prefixes).enumerate() {
            ok(
                site,
                &format!("{link} --prefix {prefix} --client-id site{index} --no-try"),
            );
            pass_commands(site, "up", &mut subscriber, &format!("{prefix}/up"));
        }
    }
}

#[test]
fn a_site_that_is_put_back_delivers_the_same_messages_anew() {
    let (centre, site) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    ok(&site, &format!("sink set out up --to {}", url(&centre)));
    let (image, mut subscriber) = (image_of(&site), subscriber(&centre, "up"));
    for _ in 0..3 {
        pass_commands(&site, "up", &mut subscriber, "up");
        put_back(&site, &image);
    }
}

#[test]
fn a_centre_that_is_put_back_reaches_its_site() {
    let (centre, site) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    let without_session = image_of(&centre).with_extension("early");
    copy(&without_session.with_extension("image"), &without_session);
    ok(&site, &format!("source set in down --from {}", url(&centre)));
    let await_connection = || {
        once(&site, "/v1/sources/in", |source: &Source| {
            source.progress.connected.is_some()
        })
    };
    await_connection();
    let (with_session, mut subscriber) = (image_of(&centre), subscriber(&site, "down"));
    pass_commands(&centre, "down", &mut subscriber, "down");
    for image in [with_session, without_session] {
        put_back(&centre, &image);
        ok(&site, "source run in");
        await_connection();
        pass_commands(&centre, "down", &mut subscriber, "down");
    }
}

#[test]
fn clones_reach_each_other_through_a_centre_without_echoes() {
    for centre_sends in [false, true] {
        let (centre, site) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
        let link = format!("sink set out t --to {}", url(&centre));
        ok(&site, &link);
        let clone = clone_of(&site);
        for (index, site) in [&site, &clone].into_iter().enumerate() {
            ok(site, &format!("{link} --client-id site{index} --no-try"));
            if centre_sends {
                ok(&centre, &format!("sink set site{index} t --to {}", url(site)));
            } else {
                ok(site, &format!("source set in t --from {}", url(&centre)));
                once(site, "/v1/sources/in", |source: &Source| {
                    source.progress.connected.is_some()
                });
            }
        }
        let mut subscribers = [&site, &clone, &centre].map(|cluster| subscriber(cluster, "t"));
        for (sender, payload) in [(&site, "1"), (&clone, "2"), (&site, "3"), (&clone, "4"), (&centre, "5")] {
            client(sender, "device").put(event("t", payload));
            subscribers
                .iter_mut()
                .for_each(|subscriber| drop(subscriber.expect("t", payload)));
        }
        await_counts(&site, "out", (2, 3));
        if centre_sends {
            await_counts(&centre, "site0", (3, 2));
        }
    }
}

#[test]
fn a_clone_can_link_to_its_original() {
    let original = Cluster::start(1, &[]);
    let clone = clone_of(&original);
    ok(&clone, &format!("sink set out t --to {}", url(&original)));
    ok(&clone, &format!("source set in t --from {}", url(&original)));
    once(&clone, "/v1/sources/in", |source: &Source| {
        source.progress.connected.is_some()
    });
    let mut subscribers = [&original, &clone].map(|cluster| subscriber(cluster, "t"));
    for (sender, payload) in [(&original, "1"), (&clone, "2"), (&original, "3"), (&clone, "4")] {
        client(sender, "device").put(event("t", payload));
        subscribers
            .iter_mut()
            .for_each(|subscriber| drop(subscriber.expect("t", payload)));
    }
    await_counts(&clone, "out", (2, 2));
}
