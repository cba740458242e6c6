//! Queries whose results stay current, over HTTP, MQTT and `banyanctl`, as a customer with narrow rights.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use banyan_api::object::{ObjectPage, ObjectUpdate};
use banyan_core::party::Party;
use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Packet, Unsubscribe};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, SubscribeOptions};
use banyan_testing::packets::{payload_of, topic_of};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::objects::{fleet, publish, roots};
use crate::in_process::Node;
use crate::security::{ADMIN, By, ask, delete, get, login, set_role};

const LOW: &str = "filter=fleet/+/+&where=$.state.battery%3C20&order_by=$.state.battery&select=$.state.battery";

fn lines(node: &Node, token: &str, parameters: &str) -> impl Iterator<Item = String> + use<> {
    let url = format!("http://{}/v1/objects?{parameters}", node.server().http_addresses()[0]);
    let request = match parameters.contains("access_token") {
        true => ureq::get(url),
        false => ureq::get(url).header("authorization", format!("Bearer {token}")),
    };
    let response = request
        .config()
        .timeout_recv_body(Some(3 * ANSWER_TIMEOUT))
        .build()
        .call();
    BufReader::new(response.unwrap().into_body().into_reader())
        .lines()
        .map(Result::unwrap)
}

/// The results after each update.
fn results(updates: impl Iterator<Item = String>) -> impl Iterator<Item = Value> {
    let mut result = ObjectPage::default();
    updates.map(move |text| {
        serde_json::from_str::<ObjectUpdate>(&text)
            .expect(&text)
            .apply(&mut result);
        json!(result)
    })
}

fn follow(node: &Node, token: &str, parameters: &str) -> impl Iterator<Item = Value> + use<> {
    results(lines(node, token, &format!("{parameters}&feed=continuous")))
}

fn set_batteries(node: &Node, batteries: &[(&str, u32)]) {
    let put = |(device, battery): &(&str, u32)| json!({ "put": { "topic": format!("fleet/{device}/state"), "json": { "battery": battery } } });
    let transaction = json!({ "then": Vec::from_iter(batteries.iter().map(put)) });
    ask(node, ADMIN, "POST", "/v1/transactions", &[], &transaction).ok();
}

fn metric(node: &Node, name: &str) -> u64 {
    let text = get(node, ADMIN, "/metrics").text;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse::<f64>().unwrap() as u64
}

fn connect(node: &Node, token: &str) -> Client {
    Client::connect_soon(node.server().mqtt_addresses()[0], &login("page", By::Token(token)))
}

fn query(topic: &str, parameters: &Value) -> SubscribeOptions {
    SubscribeOptions::new(topic).property("banyan-query", &parameters.to_string())
}

#[test]
fn a_result_follows_transactions_deletes_and_rights() {
    let (node, token) = fleet();
    let mut low = follow(&node, &token, LOW);
    let first = low.next().unwrap();
    assert_eq!(
        (roots(&first), &first["mismatched"]),
        (vec!["fleet/berlin/v3", "fleet/berlin/v1"], &json!(1))
    );
    set_batteries(&node, &[("paris/v5", 2)]);
    set_batteries(&node, &[("berlin/v3", 90), ("berlin/v2", 3), ("berlin/v4", 19)]);
    let second = low.next().unwrap();
    assert_eq!(
        roots(&second),
        ["fleet/berlin/v2", "fleet/berlin/v1", "fleet/berlin/v4"]
    );
    assert_eq!(
        (&second["items"][0]["json"], &second["mismatched"]),
        (&json!({ "state": { "battery": 3 } }), &json!(0))
    );
    delete(&node, ADMIN, "/v1/topics/fleet/berlin/v1/state").ok();
    assert_eq!(low.next().unwrap()["count"], 2);
    assert_eq!(metric(&node, "banyan_query_scans_total"), 1);
    assert_ne!(metric(&node, "banyan_query_rows_total"), 0);

    set_role(&node, "ann", &["allow read fleet/paris/#", "allow read fleet/+/v4/#"]);
    assert_eq!(roots(&low.next().unwrap()), ["fleet/paris/v5", "fleet/berlin/v4"]);
    set_role(&node, "ann", &["allow read other/#"]);
    assert_eq!(low.next().unwrap()["count"], 0);
    drop(low);
    until("the end of the query", ANSWER_TIMEOUT, || {
        (metric(&node, "banyan_live_queries") == 0).then_some(())
    });
    assert_eq!(node.service().budgets().results.taken_count(), 0);
}

#[test]
fn a_result_ends_with_its_user() {
    let (node, token) = fleet();
    let mut stream = lines(&node, &token, &format!("{LOW}&feed=continuous"));
    stream.next().unwrap();
    delete(&node, ADMIN, "/v1/security/users/ann").ok();
    assert_eq!(stream.last().unwrap().parse::<Value>().unwrap()["error"]["status"], 401);
}

#[test]
fn an_event_stream_takes_the_token_in_its_url() {
    let (node, token) = fleet();
    let events = lines(&node, "", &format!("{LOW}&feed=eventsource&access_token={token}"));
    let mut low = results(events.filter_map(|line| Some(line.strip_prefix("data: ")?.to_owned())));
    assert_eq!(low.next().unwrap()["count"], 2);
    set_batteries(&node, &[("berlin/v1", 90)]);
    assert_eq!(roots(&low.next().unwrap()), ["fleet/berlin/v3"]);
}

#[test]
fn a_stock_client_follows_queries_over_mqtt() {
    let (node, token) = fleet();
    let mut client = connect(&node, &token);
    let by_city = json!({ "filter": "fleet/+/+", "group_by": "topic[1]", "total": "$.state.battery" });
    let suback = client.subscribed(&query("$query/q", &by_city));
    assert_eq!(suback.reasons, [ReasonCode::Success]);
    let groups = |client: &mut Client| payload_of(&client.next()).parse::<Value>().unwrap()["groups"].take();
    assert_eq!(
        groups(&mut client),
        json!([{ "key": "berlin", "index": 0, "count": 4, "sum": 100, "min": 5, "max": 80 }])
    );
    set_batteries(&node, &[("berlin/v2", 10)]);
    assert_eq!(groups(&mut client)[0]["max"], 15);

    // The same name replaces the query.
    let text = json!({ "filter": "fleet/+/+", "where": "$.state.battery == :text", "params": { "text": "low" }, "select": ["$.state.battery", "$.secret"] });
    client.subscribed(&query("$query/q", &text));
    let update: Value = payload_of(&client.next()).parse().unwrap();
    assert_eq!(update["reset"], true);
    assert_eq!(
        update["items"],
        json!([{ "topic": "fleet/berlin/v4", "index": 0, "json": { "state": { "battery": "low" } } }])
    );
    client.unsubscribe(&["$query/q"]);
    until("the end of the queries", ANSWER_TIMEOUT, || {
        (metric(&node, "banyan_live_queries") == 0).then_some(())
    });
}

#[test]
fn each_mistake_and_limit_of_a_query_over_mqtt_is_reported() {
    let (node, token) = fleet();
    let mut options = login("small", By::Token(&token));
    options.connect.maximum_packet_size = Some(450);
    let mut client = Client::connect_soon(node.server().mqtt_addresses()[0], &options);
    for (subscribe, status, advice) in [
        (SubscribeOptions::new("$query/q"), 400, "banyan-query"),
        (query("$query/q", &json!([1])), 400, "no JSON object"),
        (
            query("$query/q", &json!({ "filter": "fleet/+/+", "as_of": 1 })),
            400,
            "unknown parameter",
        ),
        (query("$query/q", &json!({ "filter": "fleet/#" })), 400, "without `#`"),
        (
            query("$query/q", &json!({ "filter": "$SYS/+" })),
            400,
            "cannot follow $SYS",
        ),
        (
            query("$query/q", &json!({ "filter": "fleet/+/+", "where": "$.a <" })),
            400,
            "Parameter where",
        ),
        (
            query("$query/q", &json!({ "filter": "fleet/+/+" })),
            422,
            "maximum packet size",
        ),
    ] {
        client.subscribed(&subscribe);
        let message = client.next();
        let error = payload_of(&message).parse::<Value>().unwrap()["error"].take();
        assert_eq!(
            (topic_of(&message).as_str(), &error["status"]),
            ("$query/q", &json!(status)),
            "{error}"
        );
        assert!(error["detail"].as_str().unwrap().contains(advice), "{error}");
    }
    let count = json!({ "filter": "fleet/+/+", "count": true });
    let refusal = |client: &mut Client, topic: &str| client.subscribe(&query(topic, &count)).unwrap().reasons[0];
    assert_eq!(refusal(&mut client, "fleet/#"), ReasonCode::ImplementationSpecificError);
    assert!((1..100).all(|number| refusal(&mut client, &format!("$query/{number}")) == ReasonCode::Success));
    assert_eq!(refusal(&mut client, "$query/100"), ReasonCode::QuotaExceeded);
    // Both packets arrive together.
    let unsubscribe = Unsubscribe {
        packet_id: client.next_packet_id(),
        user_properties: Vec::new(),
        filters: vec!["$query/1".into()],
    };
    client.queue(&Packet::Unsubscribe(unsubscribe));
    assert_eq!(refusal(&mut client, "$query/100"), ReasonCode::Success);
    options.connect.session_expiry_s = Some(60);
    let mut persistent = Client::connect_soon(node.server().mqtt_addresses()[0], &options);
    assert_eq!(
        refusal(&mut persistent, "$query/q"),
        ReasonCode::ImplementationSpecificError
    );
}

#[test]
fn a_result_without_memory_gets_429() {
    let (node, token) = fleet();
    let results = &node.service().budgets().results;
    let _taken = Vec::from_iter((0..40).filter_map(|party| {
        let mut permit = results.try_take(&Party::User(party))?;
        (0..27)
            .rev()
            .any(|power| permit.try_resize(1 << power))
            .then_some(permit)
    }));
    let refused = get(
        &node,
        By::Token(&token),
        "/v1/objects?filter=fleet/+/v1&feed=continuous",
    );
    assert!(refused.problem(429).1.contains("limit of memory"));
}

#[test]
fn a_client_that_does_not_read_skips_to_the_latest_result() {
    let (node, token) = fleet();
    let mut client = connect(&node, &token);
    client.subscribed(&query("$query/q", &json!({ "filter": "fleet/berlin/big" })));
    // Far more than sockets hold.
    for round in 0..60 {
        publish(
            &node,
            &[("fleet/berlin/big/state".to_owned(), json!([round, "x".repeat(900_000)]))],
        );
    }
    let mut updates = results(std::iter::repeat_with(|| payload_of(&client.next())));
    let count = updates
        .position(|result| result["items"][0]["json"]["state"][0] == 59)
        .unwrap();
    assert!(count < 30, "{count} updates");
}

#[test]
fn the_command_prints_each_result() {
    let (node, token) = fleet();
    let endpoint = format!("http://{}", node.server().http_addresses()[0]);
    let line = "query fleet/+/+ --where $.state.battery<10 --select $.state.battery --watch";
    let mut command = Command::new(banyan_testing::banyanctl::program());
    command
        .args(["--endpoint", &endpoint, "--token", &token])
        .args(line.split(' '));
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut printed = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first = Vec::from_iter(printed.by_ref().take(3));
    set_batteries(&node, &[("berlin/v1", 9)]);
    let second = Vec::from_iter(printed.take(4));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(first[0].starts_with("1 object at revision "), "{first:?}");
    assert!(second[0].starts_with("2 objects at "), "{second:?}");
    assert_eq!(
        second[1..],
        [
            "TOPIC            $.state.battery",
            "fleet/berlin/v1  9",
            "fleet/berlin/v3  5"
        ]
    );
}
