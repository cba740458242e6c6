//! Client identifiers and groups that two customers use.

use banyan_mqtt::packet::{Publish, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, message};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::super::program::Shell;
use super::{A, ADMIN, B, By, PASSWORD, Shared, login};

fn job(topic: &str) -> Publish {
    message(topic, "job", QoS::AtLeastOnce, false)
}

fn worker(shared: &Shared, client_id: &str, by: By<'_>, filter: &str) -> Client {
    let mut worker = shared.device(client_id, by);
    worker.follow(&format!("$share/workers/{filter}"));
    worker
}

/// Leaves a command waiting for the device `0042` of the user `a`, and lets that of `b` connect. Both users prescribe the identifier.
fn collide(shared: &Shared) -> Client {
    for user in ["a", "b"] {
        shared.command(&format!("user set {user} --client-id 0042"));
    }
    let mut of_a = shared.device("0042", A);
    of_a.follow("a/commands");
    of_a.disconnect();
    shared.connect(&login("writer", ADMIN)).put(job("a/commands"));
    shared.device("0042", B)
}

#[test]
fn devices_of_two_tenants_with_one_identifier_do_not_meet() {
    let shared = Shared::with_tenants();
    let mut of_b = collide(&shared);
    shared.cluster.restart(0);
    of_b.end();
    let (mut of_a, of_b) = (shared.device("0042", A), shared.device("0042", B));
    assert!(of_a.connack().session_present && of_b.connack().session_present);
    of_a.expect("a/commands", "job");

    let listed = shared.command("session list --tenant tb");
    assert!(
        listed.contains("0042") && listed.contains("tb") && !listed.contains("ta "),
        "{listed}"
    );
    assert_eq!(shared.get("/v1/sessions/0042?tenant=ta")["user"], "a");
    shared.ask(ADMIN, "GET", "/v1/sessions/0042", &Value::Null).problem(404);
    shared.command("session kick 0042 --tenant tb");
    of_a.write("a/state", "still connected");
}

#[test]
fn without_tenants_the_displaced_session_is_counted_and_logged() {
    let shared = Shared::start(&[]);
    let _of_b = collide(&shared);
    let log = until("the log lines", ANSWER_TIMEOUT, || {
        Some(shared.cluster.log(0)).filter(|log| log.contains("messages dropped"))
    });
    let line = log
        .lines()
        .find(|line| line.contains("session ended by another user"))
        .unwrap();
    assert!(
        line.contains("0042") && line.contains("owner") && log.contains("displaced"),
        "{line}"
    );
    let (_, metrics) = shared.cluster.get(0, "/metrics").unwrap();
    assert!(
        metrics.contains(r#"{cause="displaced",consumer="session"} 1"#),
        "{metrics}"
    );
}

#[test]
fn the_groups_of_two_tenants_have_their_own_messages_policies_and_letters() {
    let shared = Shared::with_tenants();
    shared.set(
        "/v1/security/roles/everyone",
        &json!({ "rules": ["allow monitor", "allow read,join news"] }),
    );
    shared.command("group set workers --tenant ta --dead-letters a/failed");
    let mut workers = [A, B].map(|by| worker(&shared, "w", by, "news"));
    shared.connect(&login("writer", ADMIN)).put(job("news"));
    workers.iter_mut().for_each(|worker| drop(worker.expect("news", "job")));
    drop(workers);

    let (mut of_a, mut of_b) = (worker(&shared, "x", A, "a/jobs"), worker(&shared, "x", B, "b/jobs"));
    assert!(
        shared
            .give_up(&mut of_a, job("a/jobs"), A, "ta")
            .starts_with("a/failed/workers/")
    );
    assert!(
        shared
            .give_up(&mut of_b, job("b/jobs"), B, "tb")
            .starts_with("dead-letters/tenants/tb/workers/")
    );
    assert_eq!(
        shared.command("group retry workers --tenant tb").trim(),
        "1 dead letter sent again"
    );
    shared.device("x", B).expect("b/jobs", "job");
    assert_eq!(shared.topics("a/failed/#").len(), 1);
    let listed = shared.command("group list --tenant ta");
    assert!(
        listed.contains("dead-letters a/failed") && !listed.contains("b/jobs"),
        "{listed}"
    );
}

#[test]
fn a_failed_job_is_not_written_where_another_customer_reads() {
    let shared = Shared::start(&[]);
    let _of_a = worker(&shared, "wa", A, "a/jobs");
    // The policy is older than the group of `b`.
    let policy = json!({ "dead_letters": "a/failed" });
    let changed = shared.set("/v1/groups/workers/policy", &policy);
    let give_up = || shared.give_up(&mut worker(&shared, "wb", B, "b/jobs"), job("b/jobs"), B, "");
    assert!(give_up().starts_with("dead-letters/private/workers/"));
    assert_eq!(shared.topics("a/#"), [""; 0]);
    assert!(
        changed["warnings"][0].as_str().unwrap().contains("The user a may read"),
        "{changed}"
    );
    assert_eq!(shared.get("/v1/groups/workers")["stored_letters"], 1);

    let words = ["--login", "admin", "group", "set", "workers", "--ack-timeout", "1h"];
    let warned = Shell::at(shared.cluster.http(0)).run(&words, &format!("{PASSWORD}\n"));
    assert!(
        warned.code == 0 && warned.stderr.contains("different users: a/jobs and b/jobs"),
        "{warned:?}"
    );
    assert!(give_up().starts_with("dead-letters/private/"));
    shared.command("group set workers --ack-timeout 1h --yes");
    assert!(give_up().starts_with("a/failed/"));
    shared.command("group set workers --dead-letters a/other");
    assert!(
        give_up().starts_with("dead-letters/private/"),
        "the confirmation was for the former topic"
    );
}

#[test]
fn a_policy_with_a_filter_leaves_other_groups_alone() {
    let shared = Shared::start(&[]);
    let (mut of_a, mut of_b) = (worker(&shared, "wa", A, "a/jobs"), worker(&shared, "wb", B, "b/jobs"));
    let policy = json!({ "ack_timeout_s": 1, "dead_letters": "a/failed" });
    assert_eq!(
        shared.set("/v1/groups/workers/policy?filter=a/%23", &policy)["warnings"],
        Value::Null
    );
    let mut writer = shared.connect(&login("writer", ADMIN));
    for (topic, worker) in [("b/jobs", &mut of_b), ("a/jobs", &mut of_a)] {
        writer.put(job(topic));
        super::unacknowledged(worker);
    }
    of_a.end();
    of_b.write("b/state", "still connected");

    shared.cluster.restart(0);
    assert!(
        shared
            .command("group show workers")
            .contains("policy for a/#: ack-timeout 1")
    );
    let groups = shared.get("/v1/groups");
    let filters = [0, 1].map(|index| groups["items"][index]["policy_filter"].clone());
    assert_eq!(filters, [json!("a/#"), Value::Null]);
    shared.command("group delete workers --filter a/#");
    assert_eq!(shared.get("/v1/groups")["scoped_policies"], Value::Null);
}
