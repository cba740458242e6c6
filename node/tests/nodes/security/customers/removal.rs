//! After the removal of a tenant, a new one of that name finds nothing, and the others have lost nothing.

use banyan_testing::client::{ANSWER_TIMEOUT, Client, SubscribeOptions};
use banyan_testing::packets::event;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::super::program::Shell;
use super::super::vouched::with_jwt;
use super::super::{ask_at, clients};
use super::{ADMIN, By, PASSWORD, Shared, login, unacknowledged};

/// The tenants, each with a user and a subtree of its name.
const TENANTS: [&str; 2] = ["acme", "acme2"];

fn with_history(presence: &str) -> Shared {
    let shared = Shared::start(&[]);
    let rules = [
        "%{tenant}/#",
        "presence/%{tenant}/#",
        "dead-letters/tenants/%{tenant}/#",
    ];
    let rules = rules.map(|filter| format!("allow read,join,write {filter}"));
    shared.set("/v1/security/roles/own", &json!({ "rules": rules }));
    shared.command("history set all # --keep-bytes 10M");
    shared.command(&format!("presence set {presence}"));
    shared
}

fn add_tenant(shared: &Shared, name: &str) {
    let user = json!({ "roles": ["own"], "password": PASSWORD, "tenant": name });
    shared.set(&format!("/v1/security/users/{name}"), &user);
}

/// Gives the tenant `name` something of each kind, and returns its connected device.
fn fill(shared: &Shared, name: &str) -> Client {
    let by = By::User(name);
    add_tenant(shared, name);
    shared.token(ADMIN, name);
    for line in [
        "quota set NAME --topics 100",
        "defaults set NAME/logs --expiry 3600",
        "sync set NAME/documents",
        "group set workers --tenant NAME --max-deliveries 5",
        "put NAME/state secret",
        "put NAME/state newer",
        "put NAME/deleted secret",
        "delete NAME/deleted",
    ] {
        shared.command(&line.replace("NAME", name));
    }
    let sink = json!({ "filters": [format!("{name}/#")], "to": "https://hooks.example.org", "paused": true });
    shared.set(&format!("/v1/sinks/{name}"), &sink);
    let document = json!({ "_attachments": { "a": { "content_type": "text/plain", "data": "c2VjcmV0" } } });
    shared.set(&format!("/couch/{name}%2Fdocuments/one"), &document);
    let (mut worker, jobs) = (shared.device("worker", by), format!("{name}/jobs"));
    worker.follow(&format!("$share/workers/{jobs}"));
    shared.give_up(&mut worker, event(&jobs, "secret"), by, name);
    shared.command(&format!("session kick worker --tenant {name}"));
    let mut options = clients::with_will(login("0042", by), &format!("{name}/will"));
    options.connect.will.as_mut().unwrap().retain = true;
    (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(3_600));
    let mut device = shared.connect(&options);
    device.put(event(&jobs, "secret"));
    device
}

/// The topics in the answer to `path`.
fn found(shared: &Shared, by: By<'_>, path: &str) -> Vec<Value> {
    let page = shared.ask(by, "GET", path, &Value::Null).ok().json();
    let items = page["items"].as_array().unwrap().iter();
    items.map(|item| item["topic"].clone()).collect()
}

#[test]
fn a_new_tenant_of_the_same_name_finds_nothing() {
    let shared = with_history("presence/%c");
    let [mut device, mut neighbour] = TENANTS.map(|name| fill(&shared, name));
    let (acme, acme2) = (By::User("acme"), By::User("acme2"));
    let then = shared.get("/v1/topics?limit=1")["revision"].clone();
    let reads = [
        "/v1/topics".to_owned(),
        "/v1/history?filter=%23".to_owned(),
        "/v1/changes?since=0".to_owned(),
        "/v1/changes?since=0&every=true".to_owned(),
        format!("/v1/topics?as_of={then}"),
    ];
    let of_neighbour = || reads.each_ref().map(|path| found(&shared, acme2, path));
    let before = of_neighbour();
    assert!(reads.iter().all(|path| !found(&shared, acme, path).is_empty()));

    let preview = shared.command("tenant delete acme --subtree acme --dry-run");
    for part in [
        "1 user, 1 token, 1 session, 1 group and ",
        "sink acme\n",
        "database acme/documents",
        "quota acme\n",
    ] {
        assert!(preview.contains(part) && !preview.contains("acme2"), "{preview}");
    }
    for (line, reason) in [
        ("acme --subtree acme", "--yes"),
        ("acme --yes", "--subtree"),
        ("acme --subtree acme/# --yes", "without a wildcard"),
        ("acme --subtree acme2 --yes", "another tenant"),
        ("acmee --subtree other --yes", "No tenant has the name"),
    ] {
        let line = format!("--login admin tenant delete {line}");
        let ran = Shell::at(shared.cluster.http(0)).run(&Vec::from_iter(line.split(' ')), PASSWORD);
        assert!(ran.code != 0 && ran.stderr.contains(reason), "{ran:?}");
    }
    device.write("acme/state", "still connected");

    for _ in 0..2 {
        shared.command("tenant delete acme --subtree acme --yes");
    }
    device.end();
    for list in [
        "tenant", "user", "session", "group", "quota", "defaults", "sink", "sync",
    ] {
        let listed = shared.command(&format!("{list} list"));
        assert!(
            listed.contains("acme2") && !listed.replace("acme2", "").contains("acme"),
            "{listed}"
        );
    }
    assert_eq!(shared.get("/v1/security")["tokens"], 1);
    assert_eq!(of_neighbour(), before);
    neighbour.write("acme2/state", "still connected");

    add_tenant(&shared, "acme");
    for path in &reads {
        assert_eq!(found(&shared, acme, path), [""; 0], "{path}");
    }
    let resumed = shared.ask(acme, "GET", &format!("/v1/changes?since={then}"), &Value::Null);
    assert!(!resumed.text.contains("acme/"), "{resumed:?}");
    let revert = json!({ "filter": "acme/#", "to": then, "dry_run": true });
    assert_eq!(
        shared.ask(acme, "POST", "/v1/history/revert", &revert).ok().json()["written"],
        0
    );
    for since in ["0".to_owned(), then.to_string()] {
        let mut copy = shared.connect(&login("", acme));
        copy.subscribed(&SubscribeOptions::new("acme/#").property("banyan-since", &since));
        copy.put(event("acme/first", "new"));
        copy.expect("acme/first", "new");
    }
    shared.command("sync set acme/documents");
    let changes = shared.ask(acme, "GET", "/couch/acme%2Fdocuments/_changes", &Value::Null);
    assert_eq!(changes.ok().json()["results"], json!([]));
    let mut worker = shared.device("0042", acme);
    assert!(!worker.connack().session_present);
    worker.follow("$share/workers/acme/jobs");
    shared.connect(&login("writer", acme)).put(event("acme/jobs", "new"));
    worker.expect("acme/jobs", "new");
    let mut worker = shared.device("worker", acme2);
    worker.follow("$share/workers/acme2/jobs");
    assert_eq!(unacknowledged(&mut worker).payload, "secret");
}

#[test]
fn its_letters_presence_and_conflicts_are_found_among_those_of_others() {
    let shared = with_history("online/%u");
    shared.command("sync set shared");
    let _connections = TENANTS.map(|name| {
        add_tenant(&shared, name);
        shared.command(&format!(
            "group set workers --tenant {name} --dead-letters failed --yes"
        ));
        let (by, jobs) = (By::User(name), format!("{name}/jobs"));
        let mut worker = shared.device("worker", by);
        worker.follow(&format!("$share/workers/{jobs}"));
        shared.give_up(&mut worker, event(&jobs, name), by, name);
        let edits = ["1-a", "1-b"].map(|rev| json!({ "_id": "one", "_rev": rev, "text": "secret" }));
        let path = format!("/couch/shared%2F{name}/_bulk_docs");
        shared
            .ask(ADMIN, "POST", &path, &json!({ "docs": edits, "new_edits": false }))
            .ok();
        shared.command(&format!("put shared/{name}/one newer"));
        shared.device("0042", by)
    });
    assert_eq!(found(&shared, ADMIN, "/v1/sync/conflicts").len(), 2);
    let path = "/v1/security/tenants/acme?subtree=acme&subtree=shared/acme";
    let remove = || shared.ask(ADMIN, "DELETE", path, &Value::Null).ok().json();
    let warnings = remove()["warnings"].to_string();
    for part in ["database shared", "failed/workers/#", "online/+"] {
        assert!(warnings.contains(part), "{warnings}");
    }
    until("the removal", ANSWER_TIMEOUT, || {
        (remove()["more"] == false).then_some(())
    });
    assert_eq!(shared.topics("online/#"), ["online/acme2"]);
    let letters = shared.get("/v1/topics?filter=failed/%23")["items"].clone();
    assert!(letters[0]["payload"] == "acme2" && letters[1].is_null(), "{letters}");
    assert_eq!(found(&shared, ADMIN, "/v1/sync/conflicts"), ["shared/acme2/one"]);
}

#[test]
fn an_issuer_of_many_tenants_passes_nothing_on_to_the_new_one() {
    let shared = with_history("%{tenant}/%u/presence");
    let issuer = shared.add_issuer();
    let old = issuer.token("0042", 600);
    let _device = shared.connect(&with_jwt("0042", &old));
    assert_eq!(shared.topics("7/#"), ["7/idp:0042/presence"]);
    shared.command("put 7/state secret");
    let then = shared.get("/v1/topics?limit=1")["revision"].clone();
    let read_once = |token: &str| {
        let (key, body) = (
            [("idempotency-key", "k")],
            json!({ "then": [{ "get": { "topic": "7/state" } }] }),
        );
        ask_at(
            shared.cluster.http(0),
            By::Token(token),
            "POST",
            "/v1/transactions",
            &key,
            &body,
        )
        .ok()
        .text
    };
    assert!(read_once(&old).contains("secret"));

    shared.command("tenant delete 7 --subtree 7 --yes");
    assert!(!shared.admits(By::Token(&old)));
    // The time of a token has whole seconds.
    let new = until("a later token", ANSWER_TIMEOUT, || {
        Some(issuer.token("0042", 600)).filter(|new| shared.admits(By::Token(new)))
    });
    assert!(!read_once(&new).contains("secret"));
    let resumed = shared.ask(
        By::Token(&new),
        "GET",
        &format!("/v1/changes?since={then}"),
        &Value::Null,
    );
    assert!(!resumed.text.contains("7/"), "{resumed:?}");
    assert_eq!(shared.topics("7/#"), [""; 0]);
}
