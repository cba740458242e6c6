//! A cursor from before the removal of a tenant shows nothing to a new tenant of that name.

use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{By, PASSWORD, Shared};

#[test]
fn the_cursors_of_a_removed_tenant_have_expired() {
    let shared = Shared::start(&[]);
    let get = |path: &str| shared.ask(By::User("acme"), "GET", path, &Value::Null);
    let user = json!({ "roles": ["own"], "password": PASSWORD, "tenant": "acme" });
    shared.set(
        "/v1/security/roles/own",
        &json!({ "rules": ["allow read %{tenant}/#"] }),
    );
    shared.set("/v1/security/users/acme", &user);
    shared.set("/v1/views/v", &json!({ "filter": "+/+/state", "key": "topic" }));
    until("the view", ANSWER_TIMEOUT, || {
        (get("/v1/views/v/rows").status == 200).then_some(())
    });
    let [first, ..] = [1, 2, 3].map(|number| shared.set(&format!("/v1/topics/acme/secret-{number}/state"), &json!(1)));
    let pages = [
        ("/v1/topics?", "filter=acme/%23"),
        ("/v1/objects?filter=acme/%2B&", ""),
        ("/v1/views/v/rows?", ""),
    ];
    let continuations = pages.map(|(path, query)| {
        let page = get(&format!("{path}limit=1&{query}")).ok().json();
        format!("{path}cursor={}", page["next"].as_str().unwrap())
    });
    let feed = format!("/v1/views/v/changes?since={}", first["revision"]);
    for path in continuations.iter().chain([&feed]) {
        assert!(get(path).ok().text.contains("secret"), "{path}");
    }

    shared.command("tenant delete acme --subtree acme --yes");
    shared.set("/v1/security/users/acme", &user);
    for path in continuations.iter().chain([&feed]) {
        assert_eq!(get(path).status, 410, "{path}");
    }
    shared.set("/v1/topics/acme/new/state", &json!(1));
    let copy = get("/v1/views/v/changes?since=0").ok().text;
    assert!(copy.contains("acme/new") && !copy.contains("secret"), "{copy}");
}
