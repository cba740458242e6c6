//! After the removal of a tenant or a user, nothing that the cluster writes brings its data back.

use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::packets::event;
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, B, Shared, login, unacknowledged, with_will};

/// The tenants `ta` and `tb`, with one history of all topics.
fn with_history() -> Shared {
    let shared = Shared::with_tenants();
    shared.command("history set all # --keep-bytes 100M");
    shared
}

/// Returns when the alerts have judged all earlier changes: they raise an alert for `root` after those.
fn await_alerts(shared: &Shared, root: &str) {
    shared.set(&format!("/v1/topics/{root}/z"), &json!("other"));
    until("the last alert", ANSWER_TIMEOUT, || {
        let answer = shared.ask(ADMIN, "GET", &format!("/v1/topics/{root}/alerts/all"), &Value::Null);
        (answer.status == 200).then_some(())
    });
}

/// The text of the earlier values of `filter`.
fn history(shared: &Shared, filter: &str) -> String {
    let filter = filter.replace('#', "%23");
    shared.get(&format!("/v1/history?filter={filter}"))["items"].to_string()
}

#[test]
fn a_shared_alert_leaves_no_copy() {
    let shared = with_history();
    for part in 0..16 {
        let puts = (0..250).map(|at| json!({ "put": { "topic": format!("b/{part}-{at}/z"), "payload": "1" } }));
        let transaction = json!({ "then": Vec::from_iter(puts) });
        shared.ask(ADMIN, "POST", "/v1/transactions", &transaction).ok();
    }
    // The removal begins while the alert is raised for one device after the other.
    let alert = json!({ "filter": "+/+", "where": "$.z", "select": ["$.z"] });
    std::thread::scope(|scope| {
        scope.spawn(|| shared.set("/v1/alerts/all", &alert));
        until("the first alerts", ANSWER_TIMEOUT, || {
            (shared.get("/v1/raised-alerts?limit=1")["count"] != 0).then_some(())
        });
        let path = "/v1/security/tenants/tb?subtree=b";
        // On a busy machine, a request may end before its step does.
        until("the removal", 4 * ANSWER_TIMEOUT, || {
            let answer = shared.ask(ADMIN, "DELETE", path, &Value::Null);
            (!matches!(answer.status, 503 | 504) && answer.ok().json()["more"] == false).then_some(())
        });
    });
    await_alerts(&shared, "a/last");
    assert_eq!(shared.topics("b/#"), [""; 0]);
    assert_eq!(history(&shared, "b/#"), "[]");
}

#[test]
fn an_alert_about_its_presence_leaves_no_copy() {
    let shared = with_history();
    shared.command("presence set online/%c");
    let alert = json!({ "filter": "online/+/+", "where": "$.online || $.z", "select": ["$.user"] });
    let _device = shared.device("0042", B);
    shared.set("/v1/alerts/all", &alert);
    await_alerts(&shared, "online/ta/first");
    assert!(history(&shared, "online/tb/#").contains("alerts/all"));
    shared.command("tenant delete tb --subtree b --yes");
    await_alerts(&shared, "online/ta/last");
    assert_eq!(history(&shared, "online/tb/#"), "[]");
}

#[test]
fn its_waiting_messages_become_no_dead_letters() {
    let shared = with_history();
    let closed = ReservedPort::new();
    let to = format!("http://127.0.0.1:{}/", closed.number());
    let sink = json!({ "filters": ["+/jobs"], "to": to, "paused": true });
    shared.set("/v1/sinks/all", &sink);
    let mut worker = shared.device("worker", ADMIN);
    worker.follow("$share/workers/+/jobs");
    shared.connect(&login("writer", B)).put(event("b/jobs", "secret"));
    unacknowledged(&mut worker);
    shared.command("tenant delete tb --subtree b --yes");

    let groups = shared.get("/v1/groups/workers");
    let cursor = groups["items"][0]["oldest"]["cursor"].as_str().unwrap();
    let skipped = shared.command(&format!("group skip workers --cursor {cursor}"));
    assert!(skipped.contains("dropped"), "{skipped}");
    shared.command("sink run all");
    let cursor = until("the failure of the sink", ANSWER_TIMEOUT, || {
        shared.get("/v1/sinks/all")["failing"]["cursor"]
            .as_str()
            .map(str::to_owned)
    });
    let path = format!("/v1/sinks/all/skip?cursor={cursor}");
    shared.ask(ADMIN, "POST", &path, &Value::Null).ok();
    until("the skip", ANSWER_TIMEOUT, || {
        (shared.get("/v1/sinks/all")["waiting"] == 0).then_some(())
    });
    assert_eq!(history(&shared, "dead-letters/#"), "[]");

    // The messages of the next owner of these topics are not affected.
    let mut worker = shared.device("worker", ADMIN);
    let letter = shared.give_up(&mut worker, event("b/jobs", "new"), ADMIN, "");
    assert_eq!(shared.topics("dead-letters/#"), [letter]);
}

#[test]
fn a_deleted_user_gets_no_will_and_no_new_presence_value() {
    let shared = Shared::start(&[]);
    shared.command("presence set online/%u");
    // No rule refuses the will in this mode.
    shared.set("/v1/security", &json!({ "mode": "observe" }));
    let _device = shared.connect(&with_will("0042", "b/will"));
    shared.command("delete online/b");
    shared.ask(ADMIN, "DELETE", "/v1/security/users/b", &Value::Null).ok();
    until("the end of the session", ANSWER_TIMEOUT, || {
        (shared.get("/v1/sessions")["items"] == json!([])).then_some(())
    });
    assert_eq!(shared.topics("#"), [""; 0]);
}
