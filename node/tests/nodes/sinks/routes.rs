//! A webhook keeps the route that has first worked, shows it, and never falls back.

use std::sync::atomic::Ordering;

use banyan_api::sink::{Route, Sink};
use banyan_testing::banyanctl::{ok, run};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::until;

use super::PATIENCE;
use super::hook::Hook;
use super::servers::{HOST, Tunnels, behind};
use crate::listeners::certificates::Authority;

fn start(size: usize, proxy: &str) -> Cluster {
    let cluster = Cluster::new(size, &[]);
    cluster
        .indexes()
        .for_each(|index| cluster.spawn_in(index, &behind(proxy)));
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    cluster
}

fn restart(cluster: &Cluster, environment: &[(&str, &str)]) {
    cluster.kill(0);
    cluster.spawn_in(0, environment);
    cluster.wait_until_ready(0);
}

#[track_caller]
fn sink_once(cluster: &Cluster, index: usize, name: &str, as_awaited: impl Fn(&Sink) -> bool) -> Sink {
    until("the sink as awaited", PATIENCE, || {
        let (_, body) = cluster.get(index, &format!("/v1/sinks/{name}"))?;
        serde_json::from_str(&body).ok().filter(&as_awaited)
    })
}

/// Lets the sink try its waiting items again. Returns the error, or `None` if they have left it.
fn next_error(cluster: &Cluster, index: usize, name: &str) -> Option<String> {
    ok(cluster, &[index], &format!("sink run {name}"));
    let sink = sink_once(cluster, index, name, |sink| {
        sink.progress.error.is_some() || sink.waiting == 0
    });
    sink.progress.error
}

#[test]
fn a_webhook_that_is_down_sends_nothing_to_the_proxy_at_any_node() {
    let (port, proxy) = (ReservedPort::new(), Hook::start());
    let (cluster, hook) = (start(3, proxy.as_proxy()), Hook::at(port.number()));
    let add = format!("sink set s a/# --to http://{HOST}:{}/hook", port.number());
    ok(&cluster, &[0], &add);
    drop(hook);
    ok(&cluster, &[0], "put a/1 waits");
    let error = next_error(&cluster, 0, "s");
    assert_eq!(proxy.request_count(), 0);
    assert!(error.unwrap().contains("--route proxy"));
    assert!(ok(&cluster, &[0], "sink show s").contains("route          direct"));
    assert_ne!(run(&cluster, &[0], &add).code, 0, "the trial keeps the route too");

    let former = sink_once(&cluster, 0, "s", |sink| sink.node.is_some()).node.unwrap();
    let other = former as usize % 3;
    cluster.kill(former as usize - 1);
    sink_once(&cluster, other, "s", |sink| {
        sink.node.is_some_and(|node| node != former)
    });
    assert!(next_error(&cluster, other, "s").is_some());
    assert_eq!(proxy.request_count(), 0);
    let hook = Hook::at(port.number());
    ok(&cluster, &[other], "sink run s");
    hook.take_through("payload", "waits");

    ok(&cluster, &[other], "sink run s --route proxy");
    ok(&cluster, &[other], "put a/1 chosen");
    proxy.take_through("payload", "chosen");
}

#[test]
fn an_untried_sink_finds_its_route_before_its_first_item_and_keeps_it_in_a_new_pass() {
    let (port, proxy) = (ReservedPort::new(), Hook::start());
    let (cluster, hook) = (start(1, proxy.as_proxy()), Hook::at(port.number()));
    let to = format!("--to http://{HOST}:{}/hook --no-try", port.number());
    for (name, mode) in [("idle", ""), ("copy", "--state")] {
        ok(&cluster, &[0], &format!("sink set {name} a/# {to} {mode}"));
        sink_once(&cluster, 0, name, |sink| sink.progress.route == Some(Route::Direct));
    }
    drop(hook);
    restart(&cluster, &behind(proxy.as_proxy()));
    ok(&cluster, &[0], "sink run copy --from-start");
    ok(&cluster, &[0], "put a/1 waits");
    assert!(next_error(&cluster, 0, "idle").is_some() && next_error(&cluster, 0, "copy").is_some());
    assert_eq!(proxy.request_count(), 0);
}

#[test]
fn a_proxy_that_refuses_is_not_bypassed_and_one_that_relents_is_not_used() {
    let (port, authority, folder) = (
        ReservedPort::new(),
        Authority::new("ours"),
        tempfile::tempdir().unwrap(),
    );
    let hook = Hook::at(port.number());
    let tunnels = Tunnels::start(&authority, port.number());
    let (cluster, ca) = (start(1, &tunnels.proxy), authority.write(folder.path(), "ca.pem"));
    let to = format!("--to {}/hook --ca-file {}", tunnels.server, ca.display());
    ok(&cluster, &[0], &format!("sink set proxied a/# {to}"));
    tunnels.refuses.store(true, Ordering::SeqCst);
    ok(&cluster, &[0], &format!("sink set direct b/# {to}"));

    let trial_count = hook.request_count();
    ok(&cluster, &[0], "put a/1 waits");
    assert!(next_error(&cluster, 0, "proxied").is_some_and(|error| error.contains("403")));
    restart(&cluster, &[("no_proxy", "*")]);
    assert!(next_error(&cluster, 0, "proxied").is_some_and(|error| error.contains("--route direct")));
    assert_eq!(hook.request_count(), trial_count);

    restart(&cluster, &behind(&tunnels.proxy));
    tunnels.refuses.store(false, Ordering::SeqCst);
    ok(&cluster, &[0], "sink run proxied");
    hook.take_through("payload", "waits");
    ok(&cluster, &[0], "sink delete proxied --yes");
    let opened_count = tunnels.opened_count();
    ok(&cluster, &[0], "put b/1 direct");
    hook.take_through("payload", "direct");
    assert_eq!(tunnels.opened_count(), opened_count);
}
