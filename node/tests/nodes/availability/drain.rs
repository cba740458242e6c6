//! Draining a node over real sockets: clients are redirected, feeds end, the leadership is transferred, and unsafe
//! drains are refused.

use std::io::Read;
use std::thread;
use std::time::Duration;

use banyan_api::drain::Drain;
use banyan_api::problem::Problem;
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

/// `METHOD path` at node `index`: status and body.
fn call(cluster: &Cluster, index: usize, method: &str, path: &str) -> (u16, String) {
    let agent = banyan_testing::http_client(Some(Duration::from_secs(20)));
    let url = cluster.url(index, path);
    let answer = match method {
        "GET" => agent.get(url).call(),
        "DELETE" => agent.delete(url).call(),
        "PUT" => agent.put(url).send("x"),
        _ => agent.post(url).send_empty(),
    };
    let mut answer = answer.expect("an answer");
    let status = answer.status().as_u16();
    (status, answer.body_mut().read_to_string().expect("a body"))
}

/// Requests a drain of `drained` from node `asked`, with a query, and expects it to be accepted.
fn drain(cluster: &Cluster, asked: usize, method: &str, drained: usize, query: &str) -> Drain {
    try_drain(cluster, asked, method, drained, query).unwrap_or_else(|body| panic!("{body}"))
}

/// The same; returns the response if the drain is refused.
fn try_drain(cluster: &Cluster, asked: usize, method: &str, drained: usize, query: &str) -> Result<Drain, String> {
    let path = format!("/v1/cluster/members/{}/drain{query}", cluster.id(drained));
    match call(cluster, asked, method, &path) {
        (200, body) => Ok(serde_json::from_str(&body).expect("a drain")),
        (_, body) => Err(body),
    }
}

/// The same, but expects a refusal; returns type and detail of the problem.
fn refused(cluster: &Cluster, asked: usize, drained: u64, query: &str) -> (String, String) {
    let path = format!("/v1/cluster/members/{drained}/drain{query}");
    let (_, body) = call(cluster, asked, "POST", &path);
    let problem: Problem = serde_json::from_str(&body).expect("a problem");
    (problem.kind, problem.detail)
}

/// Repeats the request until the drain is accepted: it may be refused while a member does not respond for a moment, or
/// during an election.
fn begin(cluster: &Cluster, asked: usize, drained: usize, query: &str) -> Drain {
    wait::until("a drain", READY_TIMEOUT, || {
        try_drain(cluster, asked, "POST", drained, query).ok()
    })
}

/// Waits until the reported drain of node `drained` satisfies `is_wanted`.
fn wait_until_told(cluster: &Cluster, asked: usize, drained: usize, is_wanted: impl Fn(&Drain) -> bool) -> Drain {
    wait::until("a drain in the expected state", READY_TIMEOUT, || {
        let told = try_drain(cluster, asked, "GET", drained, "").ok()?;
        is_wanted(&told).then_some(told)
    })
}

fn wait_until_empty(cluster: &Cluster, asked: usize, drained: usize) -> Drain {
    wait_until_told(cluster, asked, drained, |told| told.state == "ready-to-stop")
}

/// Waits until the nodes `followers` are ready and report the same leader, which is not node `former`.
fn wait_until_led_without(cluster: &Cluster, former: usize, followers: [usize; 2]) {
    wait::until("one new leader", READY_TIMEOUT, || {
        let [one, other] = followers.map(|index| cluster.status(index).and_then(|status| status.leader));
        (one? == other? && one? != cluster.id(former)).then_some(())
    });
    for index in followers {
        cluster.wait_until_ready(index);
    }
}

/// Whether `reference` lists the MQTT addresses of all nodes but `index`.
fn names_the_others(cluster: &Cluster, index: usize, reference: Option<&str>) -> bool {
    let mut named: Vec<&str> = reference.unwrap_or_default().split(' ').collect();
    named.sort_unstable();
    let others = cluster.indexes().filter(|&other| other != index);
    let mut others: Vec<String> = others.map(|other| cluster.mqtt(other).to_string()).collect();
    others.sort_unstable();
    named == others
}

#[test]
fn drain_moves_clients_and_leadership_and_is_reversible() {
    let cluster = Cluster::start(3, &[("drain_rate", "40")]);
    let node = cluster.wait_for_leader();
    let other = (node + 1) % 3;

    let persistent = |name: &str| {
        let mut options = ConnectOptions::v5(name);
        options.connect.clean_start = false;
        options.connect.session_expiry_s = Some(3_600);
        options
    };
    let connect = |options: &ConnectOptions| Client::connect_soon(cluster.mqtt(node), options);
    let mut new: Vec<Client> = (0..10)
        .map(|n| connect(&ConnectOptions::v5(&format!("new-{n}"))))
        .collect();
    new.extend((0..5).map(|n| connect(&persistent(&format!("kept-{n}")))));
    let mut old: Vec<Client> = (0..5)
        .map(|n| connect(&ConnectOptions::v3(&format!("old-{n}"))))
        .collect();
    new[0]
        .publish(message("state/a", "1", QoS::AtLeastOnce, true))
        .expect("a PUBACK");
    let url = cluster.url(node, "/v1/changes?feed=continuous&filter=state/%23");
    let feed = thread::spawn(move || {
        let mut lines = String::new();
        let mut body = ureq::get(url).call().expect("a feed").into_body();
        body.as_reader()
            .read_to_string(&mut lines)
            .expect("a clean end of the feed");
        lines
    });
    wait_until_told(&cluster, other, node, |told| told.streams == 1);

    let told = wait::until("a drain that names both others", READY_TIMEOUT, || {
        let told = try_drain(&cluster, other, "POST", node, "?dry_run=true").ok()?;
        names_the_others(&cluster, node, Some(&told.sends_to.join(" "))).then_some(told)
    });
    assert_eq!((told.state.as_str(), told.clients), ("serving", 20), "{told:?}");
    assert_eq!((told.rate, told.quorum, told.voters_left), (40, 2, 2), "{told:?}");
    // Requested from another node, which forwards the request.
    let told = begin(&cluster, other, node, "");
    assert_eq!(told.state, "draining");
    let (status, body) = call(&cluster, node, "GET", "/health/ready");
    assert_eq!(status, 503);
    assert!(body.contains("drain"), "{body}");

    let all: Vec<String> = cluster.indexes().map(|index| cluster.mqtt(index).to_string()).collect();
    for client in &mut new {
        match client.next_message(ANSWER_TIMEOUT) {
            Err(ClientError::Disconnected(disconnect)) => {
                assert_eq!(disconnect.reason, ReasonCode::UseAnotherServer);
                let reference = disconnect.server_reference.as_deref();
                // Lists only the other nodes that were ready at the last poll.
                let own = cluster.mqtt(node).to_string();
                let is_another = |named: &str| named != own && all.contains(&named.to_owned());
                let named = reference.unwrap_or_default();
                assert!(named.split(' ').all(is_another), "{reference:?}");
            }
            other => panic!("{other:?}"),
        }
    }
    for client in &mut old {
        let end = client.next_message(ANSWER_TIMEOUT);
        assert!(matches!(end, Err(ClientError::Closed)), "{end:?}");
    }
    let lines = feed.join().expect("a feed");
    assert!(lines.ends_with('\n'), "{lines}");
    for line in lines.lines() {
        let _whole: serde_json::Value = serde_json::from_str(line).expect("a whole line");
    }
    // The node may be elected once more, until its next check.
    let told = wait_until_told(&cluster, other, node, |told| {
        told.state == "ready-to-stop" && !told.leader
    });
    assert_eq!((told.clients, told.streams), (0, 0), "{told:?}");
    wait::until("another leader", READY_TIMEOUT, || {
        (cluster.leader()? != node).then_some(())
    });

    // New connections are closed without a CONNACK, because clients would treat a refusal as final.
    for options in [ConnectOptions::v5("late"), ConnectOptions::v3("late")] {
        let connected = Client::connect(cluster.mqtt(node), &options);
        assert!(matches!(connected, Err(ClientError::Closed)), "{connected:?}");
    }
    let (status, body) = call(&cluster, node, "GET", "/v1/changes?feed=continuous");
    assert_eq!(status, 503, "{body}");
    // HTTP requests are still served.
    assert_eq!(call(&cluster, node, "PUT", "/v1/topics/state/b").0, 201);
    assert_eq!(call(&cluster, node, "GET", "/v1/topics/state/b").0, 200);
    let mut moved = wait::until("the session elsewhere", READY_TIMEOUT, || {
        Client::connect(cluster.mqtt(other), &persistent("kept-0")).ok()
    });
    assert!(moved.connack().session_present);

    let told = drain(&cluster, other, "DELETE", node, "");
    assert_eq!(told.state, "serving");
    cluster.wait_until_ready(node);
    wait::until("a client that has reconnected", READY_TIMEOUT, || {
        Client::connect(cluster.mqtt(node), &ConnectOptions::v5("back")).ok()
    });
    // Permanently, and without delay.
    let told = begin(&cluster, node, other, "?rate=0&for_good=true");
    assert_eq!(told.rate, 0);
    match moved.next_message(ANSWER_TIMEOUT) {
        Err(ClientError::Disconnected(disconnect)) => assert_eq!(disconnect.reason, ReasonCode::ServerMoved),
        other => panic!("{other:?}"),
    }
    wait_until_empty(&cluster, node, other);
    assert!(cluster.stop(other).success());
}

#[test]
fn unsafe_drain_is_refused() {
    let cluster = Cluster::start(3, &[]);
    let (kind, detail) = refused(&cluster, 0, 9, "");
    assert_eq!(kind, "/problems/member-not-found", "{detail}");
    assert_eq!(refused(&cluster, 0, 1, "?rate=fast").0, "/problems/invalid-parameter");

    // Draining two at a time would leave one.
    begin(&cluster, 0, 1, "");
    wait_until_empty(&cluster, 0, 1);
    wait_until_led_without(&cluster, 1, [0, 2]);
    let (kind, detail) = refused(&cluster, 0, 1, "");
    assert_eq!(kind, "/problems/unsafe-change", "{detail}");
    assert!(
        detail.starts_with("without node 1, 1 of 3 voters are ready, and 2 must agree"),
        "{detail}"
    );
    assert!(detail.contains("node 2 is not ready (dra"), "{detail}");
    drain(&cluster, 0, "DELETE", 1, "");
    cluster.wait_until_ready(1);

    cluster.kill(2);
    wait_until_led_without(&cluster, 2, [0, 1]);
    let (kind, detail) = refused(&cluster, 0, 1, "");
    assert_eq!(kind, "/problems/unsafe-change");
    assert!(detail.contains("node 3 does not answer"), "{detail}");
    let (kind, detail) = refused(&cluster, 0, 3, "");
    assert_eq!(kind, "/problems/unavailable", "{detail}");
    let told = wait::until("a dry run with one objection", READY_TIMEOUT, || {
        let told = try_drain(&cluster, 0, "POST", 1, "?dry_run=true").ok()?;
        (told.objections.len() == 1).then_some(told)
    });
    assert_eq!(told.state, "serving");
    let told = drain(&cluster, 0, "POST", 1, "?force=true");
    assert_eq!(told.state, "draining");

    let alone = Cluster::start(1, &[]);
    let (_, detail) = refused(&alone, 0, 1, "");
    assert!(
        detail.contains("no other member is ready to take its clients"),
        "{detail}"
    );
    drain(&alone, 0, "POST", 0, "?force=true");
    wait_until_empty(&alone, 0, 0);
}
