//! Limits that all customers share, and those of roles.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Instant;

use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, SubscribeOptions, message};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::super::basic;
use super::{A, ADMIN, B, PASSWORD, RULES, Shared, login, unacknowledged};

impl Shared {
    fn limit(&self, limits: &Value) {
        self.set("/v1/security/roles/own", &json!({ "rules": RULES, "limits": limits }));
    }
}

#[test]
fn a_user_that_never_acknowledges_loses_its_own_messages() {
    let shared = Shared::start(&[("message_keep_bytes", "8 MiB")]);
    let mut writer = shared.connect(&login("writer", ADMIN));
    let mut hold = |by, name: &str, filter: &str, topic: &str, count| {
        let mut device = shared.device(name, by);
        device.follow(filter);
        for _ in 0..count {
            writer.put(message(topic, vec![0; 512 * 1024], QoS::AtLeastOnce, false));
            unacknowledged(&mut device);
        }
        device
    };
    // No single session of `b` holds as much as that of `a`.
    let mut of_a = hold(A, "a", "a/1", "a/1", 6);
    let _of_b = Vec::from_iter((0..12).map(|number| {
        let topic = format!("b/{number}");
        let filter = if number % 2 == 0 {
            topic.clone()
        } else {
            format!("$share/g/{topic}")
        };
        hold(B, &topic, &filter, &topic, 5)
    }));
    let metric = |name: &str| {
        let (_, text) = shared.cluster.get(0, "/metrics")?;
        text.lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok())
    };
    until("the bound", 6 * ANSWER_TIMEOUT, || {
        metric("banyan_messages_kept_bytes").filter(|bytes| *bytes <= 8.0 * 1024.0 * 1024.0)
    });
    of_a.write("a/state", "still connected");
    let mut of_a = shared.device("a", A);
    (0..6).for_each(|_| assert_eq!(of_a.next().payload.len(), 512 * 1024));
    let ends = shared.get("/v1/disconnects?user=b");
    assert!(
        ends["items"][0]["detail"].as_str().unwrap().contains("unacknowledged"),
        "{ends}"
    );
    let client_id = ends["items"][0]["client_id"].as_str().unwrap();
    assert!(shared.device(client_id, B).next().topic.starts_with(b"$SYS/gap"));
}

#[test]
fn a_user_with_all_streams_leaves_some_to_others() {
    let shared = Shared::start(&[]);
    let open = |user: &str| {
        let mut socket = TcpStream::connect(shared.cluster.http(0)).unwrap();
        let head = format!("Host: localhost\r\nAuthorization: {}", basic(user, PASSWORD));
        write!(socket, "GET /v1/messages?filter={user}/%23 HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
        let mut status = String::new();
        BufReader::new(&socket).read_line(&mut status).unwrap();
        status.contains("200").then_some(socket)
    };
    let streams = ["b", "a", "admin"].map(|user| Vec::from_iter(std::iter::from_fn(|| open(user))));
    assert_eq!(streams.each_ref().map(Vec::len), [128, 32, 32]);
}

#[test]
fn a_role_limits_the_subscriptions_and_groups_of_a_session() {
    let shared = Shared::start(&[]);
    shared.command("role limit own --subscriptions 3 --groups 1");
    let mut client = shared.device("c", B);
    let is_refused =
        |filter| client.subscribe(&SubscribeOptions::new(filter)).unwrap().reasons == [ReasonCode::QuotaExceeded];
    let refused = ["$share/g/b", "$share/h/b", "$share/g/b", "b/1", "b/2", "b/3", "b/2"].map(is_refused);
    assert_eq!(refused, [false, true, false, false, false, true, false]);
    assert!(shared.command("security refusals").contains("limit of"));

    shared.cluster.restart(0);
    let mut client = shared.device("c", B);
    assert_eq!(
        client.subscribe(&SubscribeOptions::new("b/3")).unwrap().reasons,
        [ReasonCode::QuotaExceeded]
    );
    shared.limit(&json!({}));
    client.follow("$share/h/b");
}

#[test]
fn a_role_limits_the_rates_of_connects_and_subscribes() {
    let shared = Shared::start(&[]);
    shared.limit(&json!({ "connects_per_s": 2, "subscribes_per_s": 5 }));
    // Ten seconds of each rate are free, and one more passes before the wait.
    let began = Instant::now();
    let mut clients = Vec::from_iter((0..25).map(|_| shared.connect(&login("", B))));
    assert!(began.elapsed().as_secs_f64() >= 1.9);
    let began = Instant::now();
    (0..61).for_each(|number| drop(clients[0].follow(&format!("b/{number}"))));
    assert!(began.elapsed().as_secs_f64() >= 1.9);
    let refusals = shared.command("security refusals");
    assert!(
        refusals.contains("2 connects a second") && refusals.contains("5 subscriptions a second"),
        "{refusals}"
    );
}
