//! Minorities that are cut off, and connections that are dropped in one direction. A proxy before each peer port drops them.

use std::io::{BufRead, BufReader};
use std::time::{Duration, Instant};

use banyan_api::verdict::Verdict;
use banyan_peer::Channel;
use banyan_testing::cluster::Cluster;
use banyan_testing::slow_link::{PeerConnection, SlowLink};
use banyan_testing::{http_client, wait};

/// Time limit for each awaited condition. Detects failures; not a measure of speed.
const TIMEOUT: Duration = Duration::from_secs(45);

/// A cluster whose nodes are each behind a firewall.
struct Guarded {
    cluster: Cluster,
    firewalls: Vec<SlowLink>,
}

impl Guarded {
    fn start(size: usize, settings: &[(&str, &str)]) -> Self {
        let cluster = Cluster::new(size, settings);
        let spawn = |index| cluster.spawn_behind_slow_link(index, Duration::ZERO);
        let firewalls = cluster.indexes().map(spawn).collect();
        cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
        Self { cluster, firewalls }
    }

    /// The leader, and the other nodes.
    fn roles(&self) -> (usize, Vec<usize>) {
        let leader = self.cluster.wait_for_leader();
        (
            leader,
            self.cluster.indexes().filter(|index| *index != leader).collect(),
        )
    }

    /// Replaces all rules: `rule` selects the dropped connections by opener, acceptor and channel.
    fn block(&self, rule: impl Fn(usize, usize, Channel) -> bool) {
        for (to, firewall) in self.firewalls.iter().enumerate() {
            let all = self
                .cluster
                .indexes()
                .flat_map(|from| Channel::ALL.map(|channel| (from, channel)));
            let blocked = all.filter(|(from, channel)| rule(*from, to, *channel));
            let blocked = blocked.map(|(from, channel)| PeerConnection {
                from: self.cluster.id(from),
                to: self.cluster.id(to),
                channel,
            });
            firewall.set_blocked(blocked.collect());
        }
    }

    fn wait_for_writes(&self, nodes: &[usize]) {
        for node in nodes {
            wait::until(&format!("write at node {}", self.cluster.id(*node)), TIMEOUT, || {
                let request = http_client(Some(TIMEOUT)).put(self.cluster.url(*node, "/v1/topics/a"));
                request.send("1").ok()?.status().is_success().then_some(())
            });
        }
    }

    fn is_ready(&self, node: usize) -> bool {
        self.cluster.get(node, "/health/ready").expect("an answer").0 == 200
    }

    fn wait_until_not_ready(&self, node: usize) {
        let what = format!("end of the readiness of node {}", self.cluster.id(node));
        wait::until(&what, TIMEOUT, || (!self.is_ready(node)).then_some(()));
    }

    /// Waits until the first line of `health` at node `asked` contains all `parts`.
    fn wait_for_health(&self, asked: usize, parts: &[&str]) {
        let mut last = String::new();
        wait::until(&format!("health with {parts:?}"), TIMEOUT, || {
            let status = self.cluster.status(asked)?;
            let line = Verdict::of(&status).line(&status);
            if line != last {
                println!("{line}");
                last = line;
            }
            parts.iter().all(|part| last.contains(part)).then_some(())
        });
    }

    fn heal(&self) {
        self.block(|_, _, _| false);
        self.wait_for_writes(&Vec::from_iter(self.cluster.indexes()));
        self.wait_for_health(0, &["healthy: "]);
    }
}

/// Cuts the leader and `follower_count` followers from the other nodes. `learner`: the first of these followers has no vote.
fn cut_off_with_the_leader(size: usize, follower_count: usize, learner: bool) {
    let guarded = Guarded::start(size, &[("node_lost_s", "3")]);
    let (cluster, (leader, mut others)) = (&guarded.cluster, guarded.roles());
    let majority = others.split_off(follower_count);
    let follower = others[0];
    if learner {
        let url = cluster.url(leader, &format!("/v1/cluster/members/{}/demote", cluster.id(follower)));
        wait::until("a learner", TIMEOUT, || {
            http_client(Some(TIMEOUT)).post(&url).send_empty().ok()?;
            (cluster.member(follower)?.role == "learner").then_some(())
        });
    }
    let url = cluster.url(follower, "/v1/changes?feed=continuous");
    let feed = http_client(Some(TIMEOUT)).get(url).call().unwrap();
    let mut lines = BufReader::new(feed.into_body().into_reader()).lines();
    assert!(lines.next().unwrap().unwrap().contains(r#""progress":true"#));

    guarded.block(|from, to, _| majority.contains(&from) != majority.contains(&to));
    guarded.wait_for_writes(&majority);
    let missed_since = Instant::now();
    assert!(lines.all(|line| line.is_ok()), "the feed has not ended");
    assert!(!guarded.is_ready(leader) && others.iter().all(|node| !guarded.is_ready(*node)));
    let (missed_for, url) = (
        missed_since.elapsed(),
        cluster.url(follower, "/v1/topics?consistency=local"),
    );
    let read = http_client(Some(TIMEOUT)).get(url).call().unwrap();
    let staleness: f64 = read.headers()["banyan-staleness"].to_str().unwrap().parse().unwrap();
    assert!(staleness >= missed_for.as_secs_f64(), "{staleness} s, {missed_for:?}");
    guarded.wait_for_health(follower, &["unavailable: "]);
    guarded.heal();
}

#[test]
fn a_follower_that_is_cut_off_with_its_leader_is_not_current() {
    cut_off_with_the_leader(5, 1, false);
}

#[test]
#[ignore = "slow"]
fn neither_is_a_learner() {
    cut_off_with_the_leader(4, 1, true);
}

#[test]
#[ignore = "slow"]
fn neither_are_two_followers_of_seven_nodes() {
    cut_off_with_the_leader(7, 2, false);
}

#[test]
#[ignore = "slow"]
fn no_half_of_four_nodes_is_ready() {
    let guarded = Guarded::start(4, &[]);
    guarded.block(|from, to, _| from / 2 != to / 2);
    for node in guarded.cluster.indexes() {
        guarded.wait_for_health(node, &["unavailable: ", "unreachable at node"]);
        assert!(!guarded.is_ready(node));
    }
    guarded.heal();
}

/// Blocks the connections that `rule` selects by the leader of three nodes. The others must take writes, and name it with the alarm
/// `kind` and its `detail`.
fn loses_the_lead(rule: impl Fn(usize, usize, usize, Channel) -> bool, kind: &str, detail: &str) {
    let guarded = Guarded::start(3, &[]);
    let (leader, others) = guarded.roles();
    guarded.block(|from, to, channel| rule(leader, from, to, channel));
    guarded.wait_for_writes(&others);
    guarded.wait_until_not_ready(leader);
    let cause = format!("; {kind} at node {}: ", guarded.cluster.id(leader));
    for node in &others {
        guarded.wait_for_health(*node, &["alarms: ", &cause, detail]);
    }
    assert!(others.contains(&guarded.cluster.wait_for_leader()) && !guarded.is_ready(leader));
    guarded.heal();
}

#[test]
fn a_leader_whose_peer_port_is_blocked_loses_the_lead() {
    loses_the_lead(|leader, _, to, _| to == leader, "unreachable", "its peer port");
}

#[test]
#[ignore = "slow"]
fn a_leader_whose_own_connections_are_blocked_loses_the_lead() {
    loses_the_lead(
        |leader, from, _, _| from == leader,
        "unreachable",
        "it cannot connect to nodes",
    );
}

#[test]
#[ignore = "slow"]
fn a_leader_whose_entries_are_blocked_loses_the_lead() {
    let rule = |leader, from, to, channel| channel == Channel::Append && [from, to].contains(&leader);
    loses_the_lead(rule, "lagging", "are not applied");
}

#[test]
#[ignore = "slow"]
fn a_leader_that_receives_no_writes_loses_the_lead() {
    let rule = |leader, from, to, channel| channel == Channel::Origin && [from, to].contains(&leader);
    loses_the_lead(rule, "no-quorum", "no contact with the leader");
}

#[test]
#[ignore = "slow"]
fn a_follower_whose_peer_port_is_blocked_is_not_ready() {
    let guarded = Guarded::start(3, &[]);
    let (leader, others) = guarded.roles();
    guarded.block(|_, to, _| to == others[0]);
    guarded.wait_until_not_ready(others[0]);
    let cause = format!("; unreachable at node {}: ", guarded.cluster.id(others[0]));
    for node in guarded.cluster.indexes() {
        guarded.wait_for_health(node, &[&cause, "its peer port"]);
    }
    guarded.wait_for_writes(&[leader, others[1]]);
    guarded.heal();
}
