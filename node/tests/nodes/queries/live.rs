//! Queries whose results stay current, over HTTP, MQTT and `banyanctl`, as a customer with narrow rights.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use banyan_api::object::{ObjectPage, ObjectUpdate};
use banyan_api::url::encode;
use banyan_core::party::Party;
use banyan_mqtt::ReasonCode;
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
fn the_longest_and_the_empty_root_are_followed() {
    let (node, _) = fleet();
    let token = crate::security::add_token(&node, "admin", json!({ "rules": ["allow read #"] })).1;
    for (filter, root) in [("t/+", format!("t/{}", "x".repeat(1_021))), ("+", String::new())] {
        let mut found = follow(
            &node,
            &token,
            &format!("filter={filter}&where={}", encode("$[''] == 1")),
        );
        assert_eq!(found.next().unwrap()["count"], 0);
        publish(&node, &[(format!("{root}/"), json!(1))]);
        assert_eq!(roots(&found.next().unwrap()), [root]);
    }
}

#[test]
fn a_change_costs_one_object_and_an_emptied_result_is_filled_again() {
    let (node, token) = fleet();
    let device = |index: u32| (format!("fleet/berlin/n{index:03}/state"), json!({ "battery": index }));
    publish(&node, &Vec::from_iter((100..700).map(device)));
    let mut first = follow(
        &node,
        &token,
        "filter=fleet/+/+&where=$.state.battery%3E99&order_by=$.state.battery&limit=1",
    );
    assert_eq!(first.next().unwrap()["count"], 600);
    let rows = metric(&node, "banyan_query_rows_total");
    set_batteries(&node, &[("berlin/n500", 0)]);
    assert_eq!(first.next().unwrap()["count"], 599);
    assert_eq!(metric(&node, "banyan_query_rows_total") - rows, 1);
    for hundred in 1..5 {
        let names = Vec::from_iter((0..100).map(|index| format!("berlin/n{}", hundred * 100 + index)));
        set_batteries(&node, &Vec::from_iter(names.iter().map(|name| (name.as_str(), 0))));
    }
    assert_eq!(
        roots(&first.find(|result| result["count"] == 199).unwrap()),
        ["fleet/berlin/n501"]
    );
}

#[test]
fn a_new_value_costs_an_object_only_if_the_result_can_depend_on_it() {
    let (node, token) = fleet();
    let report = |topic: &str, value: Value| publish(&node, &[(format!("fleet/berlin/{topic}"), value)]);
    report("a/state", json!({ "battery": 1 }));
    report("a/presence", json!(0));
    report("a/desired", json!("first"));
    report("b/presence", json!(0));
    report("c/state", json!({ "battery": 1 }));
    let low = format!("filter=fleet/berlin/+&where={}", encode("$.state.battery == 1"));

    let mut desired = follow(&node, &token, &format!("{low}&select=$.desired"));
    let mut count = follow(&node, &token, &format!("{low}&count=true"));
    assert_eq!(
        [&mut desired, &mut count].map(|one| one.next().unwrap()["count"].take()),
        [2, 2]
    );
    let rows = metric(&node, "banyan_query_rows_total");
    report("a/presence", json!(1));
    report("c/state", json!({ "battery": 2 }));
    assert_eq!(
        [&mut desired, &mut count].map(|one| one.next().unwrap()["count"].take()),
        [1, 1]
    );
    assert_eq!(metric(&node, "banyan_query_rows_total") - rows, 2, "one topic for each");
    report("a/desired", json!("second"));
    assert_eq!(
        desired.next().unwrap()["items"][0]["json"],
        json!({ "desired": "second" })
    );

    let mut whole = follow(&node, &token, &low);
    whole.next().unwrap();
    report("a/presence", json!(2));
    assert_eq!(whole.next().unwrap()["items"][0]["json"]["presence"], 2);

    let mut newest = follow(
        &node,
        &token,
        "filter=fleet/berlin/+&order_by=timestamp&order=desc&limit=1&select=$.desired",
    );
    newest.next().unwrap();
    report("b/presence", json!(1));
    assert_eq!(roots(&newest.next().unwrap()), ["fleet/berlin/b"]);

    // A topic that no path names still decides whether its object exists.
    let mut all = follow(&node, &token, "filter=fleet/berlin/+&count=true");
    let before = all.next().unwrap()["count"].as_u64().unwrap();
    report("d/presence", json!(0));
    assert_eq!(all.next().unwrap()["count"], before + 1);
    delete(&node, ADMIN, "/v1/topics/fleet/berlin/d/presence").ok();
    assert_eq!(all.next().unwrap()["count"], before);
}

#[test]
fn an_age_follows_the_clock_in_an_event_stream() {
    let (node, token) = fleet();
    let parameters = format!("filter=fleet/+/v1&where={}&count=true", encode("age($.state) > 3"));
    set_batteries(&node, &[("berlin/v1", 1)]);
    let events = lines(
        &node,
        "",
        &format!("{parameters}&feed=eventsource&access_token={token}"),
    );
    let mut silent = results(events.filter_map(|line| Some(line.strip_prefix("data: ")?.to_owned())));
    silent.find(|result| result["count"] == 1).unwrap();
    set_batteries(&node, &[("berlin/v1", 2)]);
    let [reported, again] = [(); 2].map(|()| silent.next().unwrap());
    assert_eq!((&reported["count"], &again["count"]), (&json!(0), &json!(1)));
    assert_eq!(reported["revision"], again["revision"]);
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
    let text = json!({ "filter": "fleet/+/+", "where": "$.state.battery == :text", "params": { "text": "7" }, "select": ["$.state.battery", "$.secret"] });
    client.subscribed(&query("$query/q", &text));
    let update: Value = payload_of(&client.next()).parse().unwrap();
    assert_eq!(update["reset"], true);
    assert_eq!(
        update["items"],
        json!([{ "topic": "fleet/berlin/v4", "index": 0, "json": { "state": { "battery": "7" } } }])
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
    options.connect.session_expiry_s = Some(60);
    let mut persistent = Client::connect_soon(node.server().mqtt_addresses()[0], &options);
    assert_eq!(
        refusal(&mut persistent, "$query/q"),
        ReasonCode::ImplementationSpecificError
    );
}

#[test]
fn a_result_that_outgrows_a_limit_ends_with_the_reason() {
    let (node, token) = fleet();
    let mut stream = lines(&node, &token, &format!("{LOW}&feed=continuous"));
    stream.next().unwrap();
    let large = |topic: &str| {
        publish(
            &node,
            &[(format!("fleet/berlin/v2/{topic}"), json!("x".repeat(400_000)))],
        );
    };
    set_role(&node, "ann", &["allow read fleet/berlin/#"]);
    (0..3).for_each(|number| large(&format!("log/{number}")));
    // Topics that a query neither names nor returns do not count.
    set_batteries(&node, &[("berlin/v2", 1)]);
    assert!(
        stream
            .next()
            .unwrap()
            .contains(r#""topic":"fleet/berlin/v2","index":0,"json":{"state":{"battery":1}}"#)
    );
    let ask = |parameters: &str| {
        get(
            &node,
            By::Token(&token),
            &format!("/v1/objects?filter=fleet/+/+&{parameters}"),
        )
    };
    assert_eq!(ask("count=true").json()["count"], 4);
    assert_eq!(
        roots(&ask("order_by=timestamp&order=desc&limit=1&select=$.state").json()),
        ["fleet/berlin/v2"]
    );
    assert_eq!(ask("order_by=$.state.battery&order=desc&limit=3").status, 200);
    assert!(
        ask("order_by=$.state.battery&limit=3")
            .problem(422)
            .1
            .contains("`fleet/berlin/v2`")
    );
    (0..3).for_each(|number| large(&format!("state/{number}")));
    let error = stream.last().unwrap().parse::<Value>().unwrap()["error"].take();
    assert!(
        error["status"] == 422 && error["detail"].as_str().unwrap().contains("fleet/berlin/v2"),
        "{error}"
    );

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
    assert!(
        first[0].starts_with("1 object at revision ") && second[0].starts_with("2 objects at "),
        "{first:?}"
    );
    assert_eq!(
        second[1..],
        [
            "TOPIC            $.state.battery",
            "fleet/berlin/v1  9",
            "fleet/berlin/v3  5"
        ]
    );
}
