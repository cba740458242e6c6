//! The present rules cover the past of a topic.

use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::packets::{state, transaction, with_properties};
use banyan_testing::wait::until;
use serde_json::json;

use super::clients::with_will;
use super::{ADMIN, By, add_user, ask, delete, get, login, put, secured, secured_in_memory, set_role};

#[test]
fn no_answer_has_the_past_of_an_unreadable_topic() {
    let (node, app) = (secured_in_memory(), By::User("app"));
    add_user(&node, "app", &["allow read,write plant/#"]);
    put(&node, ADMIN, "/v1/histories/all?force=true", &json!({ "filter": "#" })).ok();
    let paths = ["hidden/a", "hidden/b", "plant/a", "secret"].map(|topic| format!("/v1/topics/{topic}"));
    let [.., then] = paths
        .each_ref()
        .map(|path| put(&node, ADMIN, path, &json!(path)).json()["revision"].take());
    for path in &paths {
        delete(&node, ADMIN, path).ok();
    }
    let reads = [
        "history?filter=%23".to_owned(),
        "changes?every=true".to_owned(),
        format!("topics?as_of={then}"),
        format!("children?as_of={then}"),
    ]
    .map(|read| format!("/v1/{read}"));
    let seen = |by, path: &str| {
        let text = get(&node, by, path).text;
        ["hidden", "plant", "secret"].map(|name| text.contains(name))
    };
    for path in &reads {
        assert_eq!(
            (seen(ADMIN, path), seen(app, path)),
            ([true; 3], [false, true, false]),
            "{path}"
        );
        if let Some(cursor) = get(&node, ADMIN, &format!("{path}&limit=1")).json()["next"].as_str() {
            assert!(
                matches!(seen(app, &format!("{path}&cursor={cursor}")), [false, _, false]),
                "{path}"
            );
        }
    }
    // These values are no numbers.
    let report = |by| get(&node, by, "/v1/history?filter=%23&step_s=1y&group_by=topic[9]").json()["mismatched"].take();
    assert_eq!([report(ADMIN), report(app)], [4, 1]);
    get(&node, app, &format!("/v1/topics/secret?as_of={then}")).problem(403);
    let preview = |filter| {
        ask(
            &node,
            app,
            "POST",
            "/v1/history/revert",
            &[],
            &json!({ "filter": filter, "to": then, "dry_run": true }),
        )
    };
    preview("+/a").problem(403);
    assert_eq!(preview("plant/#").json()["written"], 1);

    set_role(&node, "app", &["allow read secret", "allow write plant/#"]);
    preview("plant/#").problem(403);
    for path in &reads {
        assert_eq!(seen(app, path), [false, false, true], "{path}");
    }
}

#[test]
fn a_change_names_the_user_whatever_its_client_identifier() {
    let node = secured();
    add_user(&node, "fitter", &["allow read,write plant/#"]);
    put(&node, ADMIN, "/v1/histories/plant", &json!({ "filter": "plant/#" })).ok();
    let mut options = with_will(login("admin", By::User("fitter")), "plant/will");
    options.connect.will.as_mut().unwrap().retain = true;
    let mut client = node.connect(&options);
    client.write("plant/a", "1");
    client.put(with_properties(
        state("plant/a", "late"),
        &[("timestamp", "1000000000")],
    ));
    client.write("plant/a", "");
    client.put(transaction(
        r#"{"then":[{"put":{"topic":"plant/b","payload":"2"}}]}"#,
        "plant/answer",
        &[],
    ));
    delete(&node, ADMIN, "/v1/topics?filter=plant/b").ok();
    client.cut();
    let changes = until("the will", ANSWER_TIMEOUT, || {
        let items = get(&node, ADMIN, "/v1/history?filter=plant/%23").json()["items"].take();
        items.as_array().filter(|items| items.len() == 6).cloned()
    });
    assert!(changes.iter().all(|change| change["publisher"] == "admin"));
    let users = Vec::from_iter(changes.iter().map(|change| &change["user"]));
    assert_eq!(users, ["fitter", "fitter", "fitter", "fitter", "admin", "fitter"]);
    assert!(
        get(&node, ADMIN, "/v1/changes?every=true&filter=plant/%23")
            .text
            .contains(r#""user":"fitter""#)
    );
}
