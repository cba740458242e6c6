//! Conditions on what devices really send. Each query is answered from the objects and from columns, with the same result.

use std::sync::Arc;

use banyan_api::object::ObjectPage;
use banyan_document::columns::Table;
use banyan_document::query::{Evaluation, Field, Goal, Order, Pass, Query, Selection, TooLarge};
use banyan_document::{Condition, Fields, Need, Object, Parameters, Part};

/// 2027-01-15T08:00Z.
const NOW_US: u64 = 1_800_000_000_000_000;

/// Topics in key order, with their payloads. The first level is the root.
type Topics<'a> = &'a [(&'a str, &'a str)];

#[track_caller]
fn answer(condition: &str, selected: &[&str], goal: Goal, topics: Topics<'_>) -> ObjectPage {
    let mut selection = Selection::default();
    selected.iter().for_each(|path| selection.add(path).unwrap());
    let condition = Condition::parse_of_query(condition).unwrap();
    let query = Arc::new(Query::new(Some(condition), selection, goal, &Parameters::default()).unwrap());
    // The topics are 10 s, 20 s and so on old.
    let parts = Vec::from_iter(topics.iter().zip(1..).map(|(&(topic, payload), place)| Part {
        fields: Fields {
            topic,
            timestamp_us: NOW_US - place * 10_000_000,
            publisher: "p",
            content_type: None,
        },
        payload: payload.as_bytes(),
        is_alert: topic.contains("/alerts/"),
        bytes: payload.len(),
    }));
    let chunks = parts.chunk_by(|one, other| one.fields.topic[..1] == other.fields.topic[..1]);
    let objects = Vec::from_iter(chunks.map(|parts| Object::new(&parts[0].fields.topic[..1], parts).unwrap()));

    let mut scanned = Evaluation::new(Arc::clone(&query), NOW_US);
    let mut table = Table::new(query.inputs_with_selected().unwrap_or(query.inputs()));
    let mut rows = table.new_rows(1);
    for object in &objects {
        scanned.add(*object).unwrap();
        rows.push(*object);
    }
    table.append(rows);
    let mut pass = Pass::new(scanned.emptied(), table.into(), &["+"], None);
    let read = |root: &str, take: &mut dyn FnMut(Object<'_>)| {
        take(*objects.iter().find(|object| object.root() == root).unwrap());
        Ok::<_, TooLarge>(())
    };
    assert!(pass.work(read, || false).unwrap());
    let [scanned, from_columns] = [scanned, pass.finish().0].map(|result| result.finish().unwrap());
    assert_eq!(serde_json::json!(scanned), serde_json::json!(from_columns));
    scanned
}

/// Checks for each condition whether the one object matches, and whether it is a doubt.
#[track_caller]
fn assert_verdicts(topics: Topics<'_>, verdicts: &[(&str, bool, bool)]) {
    for &(condition, matches, is_doubt) in verdicts {
        let page = answer(condition, &[], Goal::Count, topics);
        let expected = (Some(matches.into()), is_doubt.into());
        assert_eq!(
            (page.count, page.mismatched),
            expected,
            "{condition}: {:?}",
            page.doubts
        );
    }
}

#[track_caller]
fn assert_all_hold(topics: Topics<'_>, conditions: &[&str]) {
    let verdicts = conditions.iter().map(|condition| (*condition, true, false));
    assert_verdicts(topics, &Vec::from_iter(verdicts));
}

#[track_caller]
fn cause(condition: &str, topics: Topics<'_>) -> String {
    answer(condition, &[], Goal::Count, topics).doubts.remove(0).cause
}

fn ordered(path: &str, limit: usize) -> Goal {
    let order = Order::default().then_by(Field::parse(path).unwrap(), false).unwrap();
    Goal::Ordered { order, limit }
}

fn groups(by: &str, total: &str) -> Goal {
    let [by, total] = [by, total].map(|path| Field::parse(path).ok());
    Goal::Groups { by, total }
}

fn roots(page: &ObjectPage) -> String {
    page.items.iter().map(|item| &*item.topic).collect()
}

#[test]
fn a_string_that_spells_a_number_is_that_number_beside_one() {
    let state = r#"{"c":"25","max":"100","n":25,"zip":"01067","pad":" 25","list":["25",7],"lat":"52.52","v":"1.9.0",
        "sim":"8949020000123456782","id":8949020000123456782,"other":8949020000123456783}"#;
    let topics = &[("a", state)];
    assert_all_hold(
        topics,
        &[
            "$.c > 8 && 8 < $.c && $.c == 25 && $.c == 2.5e1 && !($.c != 25) && $.c == $.n && $.n == '25'",
            "$.c in [24, 25] && $.n in ['25'] && $.n in $.list && '7' in $.list && !($.c in [26])",
            "$.c < $.max && $.max >= $.c",
            // Beside a string in quotes, and for `==`, two strings stay strings.
            "$.c > '100' && $.c != '25.0' && text($.c) > text($.max) && text($.v) < text($.c)",
            "distance($.lat, 0, 52.52, 0) == 0 && age($) < $.c",
            "$.sim == $.id && $.sim != $.other && $.sim < $.other && $.sim == 8949020000123456782",
            "$.sim in [8949020000123456782] && !($.sim in [8949020000123456783]) && !($.other in ['8949020000123456782'])",
        ],
    );
    let others = ["$.zip > 8", "$.pad > 8", "$.v > 1", "$.zip in [1067]"];
    assert_verdicts(topics, &others.map(|condition| (condition, false, true)));
}

#[test]
fn totals_convert_and_orders_and_groups_name_a_mixture() {
    let topics = &[
        ("a/n", r#""10""#),
        ("b/n", "9"),
        ("c/n", r#""9""#),
        ("d/n", "11"),
        ("e/n", "12"),
    ];
    let total = answer("$", &[], groups("", "$.n"), topics);
    assert_eq!(total.mismatched, 0);
    assert_eq!(serde_json::json!(total.groups)[0]["sum"], 51);

    let mixed = answer("$", &[], ordered("$.n", 9), topics);
    assert_eq!((roots(&mixed), mixed.mismatched), ("bdeac".to_owned(), 2));
    assert_eq!([&mixed.doubts[0].topic, &mixed.doubts[1].topic], ["a", "c"]);
    assert!(mixed.doubts[0].cause.contains("`number($.n)`"));
    assert_eq!(answer("$", &[], ordered("$.n", 1), topics).mismatched, 2);
    let grouped = answer("$", &[], groups("$.n", ""), topics);
    assert_eq!((grouped.groups.unwrap().len(), grouped.mismatched), (5, 2));

    let converted = answer("$", &[], ordered("number($.n)", 9), topics);
    assert_eq!((roots(&converted), converted.mismatched), ("bcade".to_owned(), 0));
    let strings = answer("topic in ['a', 'c']", &[], ordered("$.n", 9), topics);
    assert_eq!((roots(&strings), strings.mismatched), ("ac".to_owned(), 0));
}

#[test]
fn an_order_needs_two_numbers_or_two_strings() {
    assert_verdicts(
        &[("a", r#"{"x":null,"y":null,"on":true,"list":[1]}"#)],
        &[
            (
                "$.level <= $.min || $.level >= $.min || $.x <= $.y || $.x >= null",
                false,
                false,
            ),
            ("$.level == $.min && $.x == $.y", true, false),
            ("$.on >= true", false, true),
            ("$.list <= $.list", false, true),
        ],
    );
}

#[test]
fn a_topic_with_children_stands_for_its_own_value() {
    let topics = &[
        ("a", "online"),
        ("a/cars/front", "0"),
        ("a/cars/rear", "1"),
        ("a/cars/rear/snapshot", "x"),
        ("a/name", "Gate 1"),
        ("a/name/set", "x"),
        ("a/person", "2"),
        ("a/person/active", "1"),
        ("a/person/snapshot", "x"),
        ("a/tags", r#"["beta"]"#),
        ("a/tags/set", "x"),
    ];
    assert_all_hold(
        topics,
        &[
            "$ == 'online' && $.person > 0 && $.person in [2] && $.person > $.cars.rear && $.person['.value'] == 2",
            "number($.person) == 2 && text($.person) == '2' && bucket($.person) == bucket(2)",
            "contains($.name, 'gate') && match($.name, 'Gate.*')",
            "'beta' in $.tags && $.tags[?@ == 'beta'] && length($.tags) == 1",
            "$.cars[?@ == 1] && $.person[?match(@, 'x')] && length($.person) == 3",
        ],
    );
    let page = answer("$", &[], groups("$.name", "$.person"), topics);
    let group = &serde_json::json!(page.groups)[0];
    assert_eq!((&group["key"], &group["sum"]), (&"Gate 1".into(), &2.into()));
}

#[test]
fn an_index_selects_the_level_of_that_name() {
    let topics = &[
        ("a/0", "x"),
        ("a/relay/0", "on"),
        ("a/relay/0/power", "40"),
        ("a/relay/1/power", "0"),
    ];
    let conditions = [
        "$.relay[0].power == 40 && $.relay[0] == 'on' && !$.relay[2]",
        "$[0] == 'x' && age($.relay[1]) == 40",
    ];
    assert_all_hold(topics, &conditions);
    assert!(!crate::is_met("$[0]", r#"{"0":1}"#), "a record has no levels");
}

#[test]
fn a_path_into_broken_json_is_a_doubt() {
    let topics = &[
        ("a/log", "[info] started"),
        ("a/meta", r#"{"raw":"{\"n\":1}"}"#),
        ("a/state", r#"{"battery":5,"temp":nan}"#),
    ];
    assert_verdicts(
        topics,
        &[
            ("$.state.battery < 20", false, true),
            ("$.state.battery != 5", true, true),
            ("!$.state.battery", true, true),
            ("age($.state.battery) > 1", false, true),
            ("$.meta.raw.n == 1", false, true),
            ("$.meta.raw.n", false, true),
            (
                "$.state && age($.state) == 30 && contains($.log, 'started') && !$.other.battery",
                true,
                false,
            ),
        ],
    );
    assert!(cause("$.state['a b'][0] < 20", topics).starts_with(r#"`$.state["a b"][0]` leads into broken JSON"#));
    assert_eq!(answer("$", &[], groups("", "$.state.battery"), topics).mismatched, 1);
    assert_verdicts(
        &[("a", r#"{"battery":5"#), ("a/online", "true")],
        &[("$.battery < 20", false, true)],
    );
}

#[test]
fn contains_ignores_the_spelling_of_a_letter() {
    let topics = &[
        ("a/city", "İstanbul"),
        ("a/name", "Mu\u{308}ller"),
        ("a/street", "Ömer IŞIK"),
    ];
    assert_all_hold(
        topics,
        &[
            "contains($.city, 'istanbul') && contains($.city, 'ISTANBUL') && contains('Istanbul', 'İST')",
            "contains($.name, 'MÜLL') && !contains($.name, 'mu') && contains($.street, 'o\u{308}mer ışık')",
        ],
    );
}

#[test]
fn date_reads_a_time_of_the_payload() {
    let state = r#"{"seen":"2027-01-15T08:00:00+01:00","s":1799996400,"ms":"1799996400000","never":"0001-01-01T00:00:00Z",
        "local":"2027-01-15T08:00:00","day":20270115,"visits":[{"at":1799996400}]}"#;
    let topics = &[("a", state)];
    assert_all_hold(
        topics,
        &[
            "age(date($.seen)) == 3600 && age(date($.s)) == '1h' && age(date($.ms)) == 3600 && age(time($.seen)) == 10",
            "date($.seen) == '2027-01-15T07:00Z' && date($.seen) == 1799996400 && date($.s) < timestamp",
            "date($.never) < 1000000000 && timestamp > '0001-01-01T00:00:00Z' && timestamp > $.never",
            "$.visits[?age(date(@.at)) == 3600] && !(date($.absent) < timestamp) && age($.s) == 10",
        ],
    );
    let doubts = [
        "date($.local) < timestamp",
        "date($.day) < timestamp",
        "age($.seen) > 60",
    ];
    assert_verdicts(topics, &doubts.map(|condition| (condition, false, true)));
    assert!(cause("age($.local) > 60", topics).contains("write `age(date($.local))`"));

    let seen = &[
        ("a/t", "2027-01-15T08:00:00+01:00"),
        ("b/t", "2027-01-15T07:30:00Z"),
        ("c/t", "1799990000"),
    ];
    assert_eq!(roots(&answer("$", &[], ordered("date($.t)", 9), seen)), "cab");
    assert!(crate::is_met("date($) > '2027-01-01T00:00Z'", "1800000000"));
}

#[test]
fn a_constant_that_is_no_time_or_duration_is_refused() {
    for (condition, column, remedy) in [
        ("timestamp > '20991201'", 13, "as Unix time"),
        ("date($.seen) < '2027-13-01T00:00Z'", 16, "as Unix time"),
        ("'2025-06-01' < time($)", 1, "with time and offset"),
        ("time($) > '-10m'", 11, "`age()` takes a duration"),
        ("$.seen < date('yesterday')", 15, "as Unix time"),
        ("$.a && age($.a) > '15 minuts'", 19, "as seconds, or as a duration"),
    ] {
        let error = Condition::parse_of_query(condition).unwrap_err();
        assert!(
            error.column == column && error.message.contains(remedy),
            "{condition}: {error:?}"
        );
    }
    let bind = |parameters| {
        let condition = Condition::parse_of_query("time($) > :since && age($) > :for").ok();
        let parameters = Parameters::parse(parameters).unwrap();
        Query::new(condition, Selection::default(), Goal::Count, &parameters).err()
    };
    assert_eq!(bind(r#"{"since":"2027-01-01T00:00Z","for":"15m"}"#), None);
    assert!(
        bind(r#"{"since":"today","for":1}"#)
            .unwrap()
            .starts_with("write `since` as Unix time")
    );
    assert!(
        bind(r#"{"since":1,"for":"long"}"#)
            .unwrap()
            .starts_with("write `for` as seconds")
    );
    // A view of an earlier version must still open.
    assert!(Condition::parse("timestamp > '2025-06-01'").is_ok());
}

#[test]
fn a_field_that_is_not_read_breaks_a_payload_as_any_other_does() {
    let fields = r#""a":-0.5, "b" : "ü,}","n":1,"c":[1,{"n":2,"x":"\"]"}],"d":1e99,"e\u0041":null,"f":true,"g":false,"h":10,"n":3,"#;
    let valid = format!(r#"{{{fields}"pad":"{}","z":0}}"#, "x".repeat(256));
    let huge = "9".repeat(400);
    let insertions = [
        ",", "\"", "\\", "0", ".", "-", "e999", "}", "]", "{", ":", " ", "\n", "\u{1}", "\\ud800", &huge,
    ];
    let places = (1..valid.len()).filter(|at| valid.is_char_boundary(*at) && !valid[..*at].ends_with("xx"));
    let mut broken_count = 0;
    for at in places.chain(valid.len() - 9..valid.len()) {
        let (before, after) = valid.split_at(at);
        let shortened = format!("{before}{}", String::from_iter(after.chars().skip(1)));
        let payloads = insertions.iter().map(|insertion| format!("{before}{insertion}{after}"));
        for payload in payloads.chain([shortened, format!("{before}}}")]) {
            let parsed = serde_json::from_str::<serde_json::Value>(&payload).ok();
            let page = answer("$.state.n == 3", &[], Goal::Count, &[("a/state", &payload)]);
            let matches = parsed.as_ref().is_some_and(|json| json["n"].as_f64() == Some(3.0));
            assert_eq!(
                (page.count, page.mismatched),
                (Some(matches.into()), parsed.is_none().into()),
                "{payload}"
            );
            broken_count += u32::from(parsed.is_none());
        }
    }
    assert!(broken_count > 1_000, "{broken_count}");
}

#[test]
fn a_simple_value_needs_no_payload_of_a_child() {
    let need = |condition| {
        let condition = Condition::parse_of_query(condition).ok();
        let query = Query::new(condition, Selection::default(), Goal::Count, &Parameters::default()).unwrap();
        ["a/person", "a/person/snapshot"].map(|topic| query.deciding().need(1, topic) == Need::Value)
    };
    for simple in [
        "$.person > 0",
        "$.person == 'x'",
        "$.person >= $.limit",
        "$.person in [1, 2]",
        "contains($.person, 'x')",
        "number($.person) > 0",
        "text($.person) == '1'",
    ] {
        assert_eq!(need(simple), [true, false], "{simple}");
    }
    for whole in [
        "$.person == $.other",
        "$.person in $.list",
        "length($.person) > 0",
        "$.person[?@ == 1]",
    ] {
        assert_eq!(need(whole), [true, true], "{whole}");
    }
}

#[test]
fn includes_compares_only_the_fields_of_its_second_argument() {
    let reported = r#"{"interval":5,"led":{"on":true,"hue":3},"zones":[1,2],"sim":8949020000123456782,"firmware":"2"}"#;
    for (desired, expected) in [
        ("{}", true),
        (r#"{"interval":5.0,"led":{"on":true}}"#, true),
        (r#"{"interval":"5","zones":[1,2],"sim":8949020000123456782}"#, true),
        (r#"{"uptime":7}"#, true),
        (r#"{"interval":6}"#, false),
        (r#"{"led":{"on":false}}"#, false),
        (r#"{"zones":[1]}"#, false),
        (r#"{"sim":8949020000123456783}"#, false),
        (r#"{"interval":{}}"#, false),
        (r#"{"new":null}"#, false),
    ] {
        let topics = &[
            ("a/desired", desired),
            ("a/reported", reported),
            ("a/reported/uptime", "7"),
        ];
        assert_verdicts(topics, &[("includes($.reported, $.desired)", expected, false)]);
    }
    let verdict = |topics: Topics<'_>, expected, is_doubt| {
        assert_verdicts(topics, &[("includes($.reported, $.desired)", expected, is_doubt)]);
    };
    verdict(&[("a/reported", reported)], true, false);
    verdict(&[("a/desired", r#"{"interval":5}"#)], false, false);
    verdict(
        &[("a/desired", "ON"), ("a/reported", "ON"), ("a/reported/at", "1")],
        true,
        false,
    );
    verdict(&[("a/desired/interval", "5"), ("a/reported", reported)], true, false);
    verdict(
        &[("a/desired", r#"{"interval":5}"#), ("a/reported", "{broken")],
        false,
        true,
    );
    assert!(
        Condition::parse("includes($.tags, 'a')")
            .unwrap_err()
            .message
            .contains("`in`")
    );
}

#[test]
fn a_topic_of_the_cluster_hides_no_field_of_the_device() {
    let topics = &[
        ("a", r#"{"presence":true,"alerts":{"tamper":1},"battery":5}"#),
        ("a/alerts/low", r#"{"since":"x"}"#),
        ("a/presence", r#"{"online":false}"#),
    ];
    assert_all_hold(
        topics,
        &[
            "$.presence == true && $.presence.online == false && age($.presence) == 10 && age($.presence.online) == 30",
            "$.alerts.tamper == 1 && $.alerts.low.since == 'x' && age($.alerts.tamper) == 10",
        ],
    );
    let selected = |paths| {
        answer("$", paths, Goal::Page { limit: 1 }, topics).items[0]
            .json
            .to_string()
    };
    assert_eq!(selected(&["$.presence"]), r#"{"presence":true}"#);
    assert_eq!(selected(&["$.presence.online"]), r#"{"presence":{"online":false}}"#);
    assert_eq!(
        selected(&["$.alerts.tamper", "$.alerts.low"]),
        r#"{"alerts":{"tamper":1,"low":{"since":"x"}}}"#
    );
}

#[test]
fn the_error_for_an_unusual_name_shows_its_brackets() {
    for (condition, brackets) in [
        ("$.DS18B20-1.Temperature > 8", "['DS18B20-1']"),
        ("$.status.switch:0.apower > 8", "['switch:0']"),
        ("$.relay.0.power > 8", "['0']"),
        ("$.$state == 'lost'", "['$state']"),
        ("$.list[?@.a-b == 1]", "['a-b']"),
    ] {
        let message = Condition::parse(condition).unwrap_err().message;
        assert!(message.contains(brackets), "{message}");
    }
}

#[test]
fn a_chain_of_own_values_is_searched_once() {
    let payload = format!("{}1{}", r#"{".value":"#.repeat(120), "}".repeat(120));
    let condition = format!("!${}.x", "['.value']".repeat(60));
    assert_all_hold(&[("a", &payload)], &[&condition]);
}
