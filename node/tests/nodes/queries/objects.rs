//! Objects and their queries, mostly as a customer with narrow rights.

use banyan_api::url::encode;
use serde_json::{Value, json};

use crate::in_process::Node;
use crate::security::{ADMIN, Answer, By, add_token, add_user, ask, get, put, secured};

/// A node with a fleet, and the token of a user who may read that of Berlin, except its secrets.
pub(super) fn fleet() -> (Node, String) {
    let node = secured();
    put(&node, ADMIN, "/v1/histories/fleet", &json!({ "filter": "fleet/#" })).ok();
    for (device, battery, is_online, desired) in [
        ("berlin/v1", json!(15), false, 1),
        ("berlin/v2", json!(80), true, 2),
        ("berlin/v3", json!(5), false, 1),
        ("berlin/v4", json!("low"), false, 1),
        ("paris/v5", json!(1), false, 2),
    ] {
        for (name, value) in [
            ("state", json!({ "battery": battery, "interval": 1 })),
            ("presence", json!({ "online": is_online })),
            ("desired", json!({ "interval": desired })),
            ("secret", json!(1)),
        ] {
            publish(&node, &[(format!("fleet/{device}/{name}"), value)]);
        }
    }
    let rules = ["state", "presence", "desired"].map(|name| format!("allow read fleet/berlin/+/{name}"));
    add_user(&node, "ann", &rules.each_ref().map(String::as_str));
    let token = token_of(&node, "ann");
    (node, token)
}

fn token_of(node: &Node, user: &str) -> String {
    add_token(node, user, json!({ "rules": ["allow read #"] })).1
}

pub(super) fn publish(node: &Node, values: &[(String, Value)]) {
    for chunk in values.chunks(250) {
        let messages = chunk
            .iter()
            .map(|(topic, json)| json!({ "topic": topic, "json": json, "retain": true }));
        ask(node, ADMIN, "POST", "/v1/publish", &[], &messages.collect()).ok();
    }
}

fn query(node: &Node, by: By<'_>, parameters: &[(&str, &str)]) -> Answer {
    let pairs = Vec::from_iter(
        parameters
            .iter()
            .map(|(name, value)| format!("{name}={}", encode(value))),
    );
    get(node, by, &format!("/v1/objects?{}", pairs.join("&")))
}

#[track_caller]
fn body(answer: &Answer) -> Value {
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()
}

pub(super) fn roots(page: &Value) -> Vec<&str> {
    Vec::from_iter(
        page["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|item| item["topic"].as_str().unwrap()),
    )
}

#[test]
fn a_customer_asks_about_its_own_devices() {
    let (node, token) = fleet();
    let ann = By::Token(&token);
    let object = body(&get(&node, ann, "/v1/objects/fleet/berlin/v2"));
    let whole = json!({ "desired": { "interval": 2 }, "presence": { "online": true }, "state": { "battery": 80, "interval": 1 } });
    assert_eq!((&object["topic"], &object["json"]), (&json!("fleet/berlin/v2"), &whole));
    get(&node, ann, "/v1/objects/fleet/berlin/v9").problem(404);
    get(&node, ann, "/v1/objects/fleet/paris/v5").problem(404);

    let find = |parameters: &[_]| body(&query(&node, ann, &[&[("filter", "fleet/+/+")], parameters].concat()));
    let low = find(&[
        ("where", "$.state.battery < :limit && $.presence.online == false"),
        ("params", r#"{"limit":20}"#),
        ("order_by", "$.state.battery"),
        ("select", "$.state.battery"),
        ("select", "$.secret"),
    ]);
    assert_eq!(
        (roots(&low), &low["mismatched"]),
        (vec!["fleet/berlin/v3", "fleet/berlin/v1"], &json!(1))
    );
    assert_eq!(low["items"][0]["json"], json!({ "state": { "battery": 5 } }));
    assert_eq!(
        roots(&find(&[("where", "$.desired.interval != $.state.interval")])),
        ["fleet/berlin/v2"]
    );
    assert_eq!(find(&[("count", "true")])["count"], 4);
    assert_eq!(
        find(&[("count", "true"), ("where", "$.secret || age($.secret) >= 0")])["count"],
        0
    );
    assert_eq!(
        find(&[("group_by", "topic[1]"), ("total", "$.state.battery")])["groups"],
        json!([{ "key": "berlin", "count": 4, "sum": 100, "min": 5, "max": 80 }])
    );

    let now_s = node.service().log_time_us() / 1_000_000;
    let old = json!([{ "topic": "fleet/berlin/v0/state", "json": {}, "retain": true, "timestamp": now_s - 7_200 }]);
    ask(&node, ADMIN, "POST", "/v1/publish", &[], &old).ok();
    for silent in ["age($.state) > 3600", &format!("timestamp < {}", now_s - 3_600)] {
        assert_eq!(
            roots(&body(&query(&node, ann, &[("filter", "fleet/+/+"), ("where", silent)]))),
            ["fleet/berlin/v0"]
        );
    }
    let then = low["revision"].to_string();
    let earlier = query(
        &node,
        ann,
        &[("filter", "fleet/+/+"), ("count", "true"), ("as_of", &then)],
    );
    assert_eq!(body(&earlier)["count"], 4);
}

#[test]
fn the_command_prints_columns_groups_and_warnings() {
    let (node, token) = fleet();
    let run = |line: &str| {
        let endpoint = format!("http://{}", node.server().http_addresses()[0]);
        let line = format!("--token {token} query fleet/+/+ {line}");
        let ran = banyan_testing::banyanctl::run_with_input(&endpoint, line.split(' '), "");
        ran.show(&line);
        assert_eq!(ran.code, 0);
        ran
    };
    let low = run(
        "--where $.state.battery<:max --param max=20 --order-by $.state.battery --reverse --select $.state.battery --select $.presence",
    );
    assert_eq!(
        low.stdout,
        "TOPIC            $.state.battery  $.presence.online\n\
         fleet/berlin/v1  15               false\n\
         fleet/berlin/v3  5                false\n"
    );
    assert!(low.stderr.contains("in 1 object, a value has another type"));
    assert!(
        low.stderr
            .contains("fleet/berlin/v4: `$.state.battery<:max` finds a string, but needs a number")
    );
    let order = "--order-by $.presence.online --order-by number($.state.battery) --order desc,asc --select number($.state.battery)";
    let first = run(&format!("{order} --limit 3"));
    let after = first
        .stderr
        .split_whitespace()
        .skip_while(|word| *word != "--after")
        .nth(1)
        .unwrap();
    assert!(first.stdout.ends_with("fleet/berlin/v1  15\n"));
    let rest = run(&format!("{order} --after {after}")).stdout;
    let topics = Vec::from_iter(rest.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(topics, ["TOPIC", "fleet/berlin/v4"]);
    assert_eq!(run("--count").stdout, "4\n");
    assert_eq!(
        run("--group-by $.presence.online").stdout,
        "KEY    COUNT\nfalse  3\ntrue   1\n"
    );
}

#[test]
fn a_table_has_all_objects_or_fails() {
    let node = secured();
    let state = |index| json!({ "n": index, "name": "=x", "sim": 8_949_020_000_123_456_782_u64 });
    publish(
        &node,
        &Vec::from_iter((0..2_300).map(|index| (format!("d/{index:04}/a"), state(index)))),
    );
    let table = |parameters: &str| {
        let path = format!("/v1/objects?filter=d/+&{parameters}");
        ask(&node, ADMIN, "GET", &path, &[("accept", "text/csv")], &Value::Null)
    };
    let lines = |parameters: &str| Vec::from_iter(table(parameters).ok().text.lines().map(str::to_owned));
    let all = lines("select=$.a.n&select=$.a.name&select=$.a.sim&select=$.b&select=length($.a)");
    assert_eq!(
        all[0],
        "\u{feff}\"topic\",\"a.n\",\"a.name\",\"a.sim\",\"b\",\"length($.a)\""
    );
    assert_eq!(
        (all.len(), &*all[2_300]),
        (2_301, r#""d/2299",2299,"'=x","'8949020000123456782","",3"#)
    );
    assert!(lines("order_by=$.a.n&limit=1")[1].starts_with(r#""d/0000","{""a"":{""n"":0,"#));
    assert_eq!(
        lines("group_by=$.a.name&total=$.a.n")[1],
        r#""'=x",2300,2643850,0,2299"#
    );
    assert_eq!(lines("count=true")[1], "2300");
    table("order_by=$.a.n").problem(422);
}

#[test]
fn a_stream_has_all_objects_and_then_its_end() {
    let node = secured();
    publish(
        &node,
        &Vec::from_iter((0..2_300).map(|index| (format!("d/{index:04}/a"), json!(index)))),
    );
    let lines = |parameters: &str| {
        let (path, accept) = (
            format!("/v1/objects?filter=d/+&{parameters}"),
            [("accept", "application/x-ndjson")],
        );
        let text = ask(&node, ADMIN, "GET", &path, &accept, &Value::Null).ok().text;
        Vec::from_iter(text.lines().map(|line| line.parse::<Value>().unwrap()))
    };
    let all = lines("where=$.a%3E=100");
    assert!(
        all[..2_200]
            .iter()
            .map(|item| item["json"]["a"].as_u64().unwrap())
            .eq(100..2_300)
    );
    assert_eq!(
        (all.len(), &all[2_200]["end"], &all[2_200]["next"]),
        (2_201, &json!(true), &Value::Null)
    );
    let first = lines("limit=1001&count=false");
    let rest = lines(&format!(
        "limit=20000&cursor={}",
        first[1_001]["next"].as_str().unwrap()
    ));
    assert_eq!(
        (first.len(), rest.len(), &rest[0]["topic"]),
        (1_002, 1_300, &json!("d/1001"))
    );
    let last = lines("order_by=$.a&order=desc&limit=1");
    assert_eq!(
        (&last[0]["topic"], &last[1]["count"]),
        (&json!("d/2299"), &json!(2_300))
    );
    assert_eq!(lines("total=$.a")[0]["max"], 2_299);
}

#[test]
fn the_command_patches_all_matches_after_showing_their_number() {
    let (node, _) = fleet();
    put(&node, ADMIN, "/v1/topics/fleet/berlin/v3/config", &json!("no JSON")).ok();
    put(
        &node,
        ADMIN,
        "/v1/topics/fleet/berlin/v1/config",
        &json!({ "mode": "eco" }),
    )
    .ok();
    add_user(&node, "bob", &["allow read,write fleet/berlin/#"]);
    let token = add_token(&node, "bob", json!({ "rules": ["allow read,write #"] })).1;
    let run = |more: &str| {
        let line = format!(
            r#"--token {token} query fleet/+/+ --where $.presence.online==false --patch config {{"n":5}}{more}"#
        );
        let endpoint = format!("http://{}", node.server().http_addresses()[0]);
        let ran = banyan_testing::banyanctl::run_with_input(&endpoint, line.split(' '), "");
        ran.show(&line);
        ran
    };
    let configs = || {
        let page = body(&query(&node, ADMIN, &[("filter", "fleet/+/+")]));
        Value::from_iter(
            page["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item["json"]["config"].clone()),
        )
    };
    let unconfirmed = run("");
    assert_eq!(unconfirmed.code, 2);
    assert!(unconfirmed.stderr.contains("3 topics selected"));
    assert_eq!(configs(), json!([{ "mode": "eco" }, null, "no JSON", null, null]));
    let ran = run(" --yes");
    assert_eq!((ran.code, ran.stdout.as_str()), (1, "patched 2 topics\n"));
    assert!(ran.stderr.contains("fleet/berlin/v3/config: "));
    assert_eq!(
        configs(),
        json!([{ "mode": "eco", "n": 5 }, null, "no JSON", { "n": 5 }, null])
    );
}

#[test]
fn mistakes_and_limits_are_explained() {
    let (node, _) = fleet();
    let large = Vec::from_iter((0..3).map(|index| (format!("large/one/{index}"), json!("x".repeat(400_000)))));
    large.chunks(1).for_each(|value| publish(&node, value));
    let of_list = body(&get(&node, ADMIN, "/v1/topics?filter=fleet/%2B/%2B/%23&limit=1"))["next"].clone();
    for (filter, more, status, advice) in [
        ("fleet/#", &[][..], 400, "without `#`"),
        (
            "fleet/+/+",
            &[("where", "$.a < :limit")],
            400,
            "add a value for `limit`",
        ),
        ("fleet/+/+", &[("params", r#"{"a":[[1]]}"#)], 400, "a string, a number"),
        ("fleet/+/+", &[("select", "battery")], 400, "$.battery"),
        ("fleet/+/+", &[("order_by", "$.a[*]")], 400, "without a wildcard"),
        ("fleet/+/+", &[("order", "desc")], 400, "add order_by"),
        (
            "fleet/+/+",
            &[("count", "true"), ("limit", "1")],
            400,
            "cannot be combined",
        ),
        (
            "fleet/+/+",
            &[("where", "age($) > 1"), ("as_of", "1")],
            400,
            "as_of_time",
        ),
        (
            "fleet/+/+",
            &[("cursor", of_list.as_str().unwrap())],
            400,
            "another query",
        ),
        ("fleet/+/+", &[("after", "x")], 400, "the same order_by"),
        (
            "fleet/+/+",
            &[("order_by", "$.a"), ("order", "asc"), ("order", "desc")],
            400,
            "once for each order_by",
        ),
    ] {
        let detail = query(&node, ADMIN, &[&[("filter", filter)], more].concat())
            .problem(status)
            .1;
        assert!(detail.contains(advice), "{detail}");
    }
    let detail = get(&node, ADMIN, "/v1/objects/large/one").problem(422).1;
    assert!(detail.contains("1 MiB of the object `large/one`"), "{detail}");
    let others = body(&query(
        &node,
        ADMIN,
        &[("filter", "+/+"), ("select", "$.v1.secret"), ("where", "!$['0']")],
    ));
    assert_eq!(
        (others["items"].as_array().unwrap().len(), &others["mismatched"]),
        (2, &json!(0))
    );
    let doubted = body(&query(&node, ADMIN, &[("filter", "+/+")]));
    assert_eq!(
        (
            doubted["items"].as_array().unwrap().len(),
            &doubted["doubts"][0]["topic"]
        ),
        (2, &json!("large/one"))
    );
    let outside = get(&node, ADMIN, &format!("/v1/topics?where={}", encode("age($) > 1")));
    assert!(outside.problem(400).1.contains("query of objects"));
}

#[test]
fn a_long_query_without_a_permit_gets_429() {
    let node = secured();
    let large = Vec::from_iter((0..10).map(|index| (format!("many/{index}/a"), json!("x".repeat(300_000)))));
    large.chunks(1).for_each(|value| publish(&node, value));
    add_user(&node, "bob", &["allow read many/+/a"]);
    let pool = &node.service().budgets().queries;
    let parties = (0..100)
        .flat_map(|party| [party; 40])
        .map(banyan_core::party::Party::User);
    let _taken = Vec::from_iter(parties.filter_map(|party| pool.try_take(&party)));
    let refused = query(&node, By::User("bob"), &[("filter", "many/+"), ("count", "true")]);
    assert!(refused.problem(429).1.contains("fewer at a time"));
}

#[test]
fn a_cursor_suffices_alone_and_after_pages_any_order() {
    let (node, token) = fleet();
    let topics = |page: &Value| {
        Value::from_iter(
            page["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item["topic"].clone()),
        )
    };
    let first = [
        ("filter", "fleet/+/+"),
        ("where", "$.state.battery < :low"),
        ("params", r#"{"low":20}"#),
        ("select", "$.state.battery"),
        ("limit", "1"),
    ];
    let first = body(&query(&node, By::Token(&token), &first));
    let cursor = ("cursor", first["next"].as_str().unwrap());
    let second = body(&query(&node, By::Token(&token), &[cursor]));
    assert_eq!(
        second["items"],
        json!([{ "topic": "fleet/berlin/v3", "json": { "state": { "battery": 5 } } }])
    );
    let wider = body(&query(
        &node,
        By::Token(&token),
        &[cursor, ("params", r#"{"low":99}"#), ("limit", "9")],
    ));
    assert_eq!(topics(&wider), json!(["fleet/berlin/v2", "fleet/berlin/v3"]));

    let order = [
        ("filter", "fleet/+/+"),
        ("order_by", "$.desired.interval"),
        ("order_by", "number($.state.battery)"),
        ("order", "desc"),
        ("order", "asc"),
        ("limit", "3"),
    ];
    let first = body(&query(&node, ADMIN, &order));
    assert_eq!(
        topics(&first),
        json!(["fleet/paris/v5", "fleet/berlin/v2", "fleet/berlin/v3"])
    );
    let rest = body(&query(
        &node,
        ADMIN,
        &[&order[..], &[("after", first["after"].as_str().unwrap())]].concat(),
    ));
    assert_eq!(
        (topics(&rest), &rest["after"]),
        (json!(["fleet/berlin/v1", "fleet/berlin/v4"]), &Value::Null)
    );
}
