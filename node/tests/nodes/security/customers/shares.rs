//! Limits that all customers share, and those of roles.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Instant;

use banyan_core::party::Party;
use banyan_mqtt::packet::{Packet, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::open_files::ClientFiles;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, SubscribeOptions, message};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::super::clients::with_will;
use super::super::{add_user, basic, put, secured};
use super::{A, ADMIN, B, By, PASSWORD, RULES, Shared, login, unacknowledged};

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
fn a_user_with_all_memory_for_ids_leaves_some_to_others() {
    let node = secured();
    for user in ["a", "b"] {
        add_user(&node, user, &RULES);
        put(&node, ADMIN, &format!("/v1/sync/databases/{user}"), &json!({})).ok();
    }
    // Stands for earlier feeds, which leave 2 MiB of the reserve.
    let budgets = node.service().budgets();
    let _taken = budgets.parameters.count(96 << 20);
    let take = |number| budgets.parameters_reserve.try_take_many(&Party::User(number), 1 << 19);
    let _of_others = Vec::from_iter((0..124).map(|number| take(number).unwrap()));
    let ids = Vec::from_iter((0..1_000).map(|number| format!("{number:0100}")));
    let body = json!({ "doc_ids": ids }).to_string();
    let open = |user: &str| {
        let mut socket = TcpStream::connect(node.server().http_addresses()[0]).unwrap();
        let (login, length) = (basic(user, PASSWORD), body.len());
        let head = format!("Host: localhost\r\nAuthorization: {login}\r\nContent-Length: {length}");
        let path = format!("/couch/{user}/_changes?feed=continuous&heartbeat=100&filter=_doc_ids");
        write!(socket, "POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
        let mut status = String::new();
        BufReader::new(&socket).read_line(&mut status).unwrap();
        assert!(status.contains("200") || status.contains("429"), "{status}");
        status.contains("200").then_some(socket)
    };
    let feeds = ["b", "a"].map(|user| Vec::from_iter(std::iter::from_fn(|| open(user))));
    assert_eq!(feeds.each_ref().map(Vec::len), [6, 3]);
}

#[test]
fn connects_that_wait_for_their_rate_leave_room_for_others() {
    let _files = ClientFiles::raise_limit();
    let shared = Shared::start(&[]);
    shared.limit(&json!({ "writes_per_s": 1 }));
    let large = |user: &'static str| {
        let mut options = with_will(login("", By::User(user)), &format!("{user}/will"));
        options.connect.will.as_mut().unwrap().payload = vec![0; 32_000].into();
        options
    };
    // Ten seconds of the rate are free, so each CONNECT of `b` then waits for 19 s.
    let puts =
        Vec::from_iter((0..29).map(|number| json!({ "put": { "topic": format!("b/{number}"), "payload": "1" } })));
    shared.ask(B, "POST", "/v1/transactions", &json!({ "then": puts })).ok();
    let connect = large("b").connect;
    let _waiting = Vec::from_iter((0..1_900).map(|_| {
        let mut client = Client::open(shared.cluster.mqtt(0), connect.version).unwrap();
        client.send(&Packet::Connect(Box::new(connect.clone()))).unwrap();
        client
    }));
    until("a CONNECT without room", 6 * ANSWER_TIMEOUT, || {
        shared.get("/v1/disconnects")["items"].get(0).cloned()
    });
    // The first login of a user waits for the check of its password.
    Client::connect(shared.cluster.mqtt(0), &large("a")).unwrap();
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
