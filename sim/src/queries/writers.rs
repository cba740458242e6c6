//! Transactions and changes of rights. Each is repeated in a way that takes effect once, so its revision is known.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Clients;
use super::truth::{Change, RIGHTS};
use crate::client::Credentials;
use crate::components::random::stream;
use crate::fleet::Phase;
use crate::model::Principal;

/// Few enough for frequent ties, and for objects that come and go.
const DEVICES_PER_CITY: u32 = 10;

/// Creates the administrator and the customer, and enforces the rules. Returns the revision of the customer's role.
pub(super) async fn set_up(clients: &Clients) -> u64 {
    let mut random = stream(clients.seed, "setup");
    let (request, admin) = (
        ("PUT", "/v1/security/users/admin"),
        clients.admin.become_administrator(),
    );
    clients.repeat(request, &[], &admin, &mut random).await;
    let role_revision = set_rights(clients, 0, None, &mut random).await;
    let mut ask = async |method, path: &str, body: Value| {
        let target = format!("/v1/security{path}");
        clients.repeat((method, &target), &[], &body, &mut random).await
    };
    ask("PUT", "/roles/everyone", json!({ "rules": ["allow monitor"] })).await;
    for (user, login) in [("customer", &clients.customer), ("admin", &clients.admin)] {
        ask("PUT", &format!("/users/{user}"), json!({ "roles": [user] })).await;
        let rules = ["allow admin", "allow read,write #"];
        let token = ask("POST", "/tokens", json!({ "user": user, "rules": rules })).await;
        let text = |name: &str| token[name].as_str().unwrap_or_default().to_owned();
        login.set(Credentials {
            token: text("token"),
            who: Principal {
                user: user.to_owned(),
                created: None,
                token: Some(text("id")),
            },
        });
    }
    ask("PUT", "", json!({ "mode": "enforce" })).await;
    role_revision
}

/// Gives the customer the rights with this index. Its role is at `revision`; returns the next one.
async fn set_rights(clients: &Clients, rights: usize, revision: Option<u64>, random: &mut StdRng) -> u64 {
    let condition = revision.map_or(("if-none-match", "*".to_owned()), |revision| {
        ("if-match", format!("\"{revision}\""))
    });
    let role = json!({ "rules": Vec::from_iter(RIGHTS[rights].iter().map(|filter| format!("allow read {filter}"))) });
    let request = ("PUT", "/v1/security/roles/customer");
    let answer = clients.repeat(request, &[condition], &role, random).await;
    // If the condition has failed, an earlier attempt has succeeded.
    let revision = answer["current_revision"].as_u64().or(answer["revision"].as_u64());
    let revision = revision.expect("answers have revisions");
    clients.ledger.borrow_mut().record(revision, Change::Rights(rights));
    revision
}

pub(super) async fn change_rights(clients: &Clients, mut revision: u64) {
    let (mut random, mut rights) = (stream(clients.seed, "rights"), 0);
    while clients.phase.get() != Phase::Ending {
        rights = (rights + random.random_range(1..RIGHTS.len())) % RIGHTS.len();
        revision = set_rights(clients, rights, Some(revision), &mut random).await;
        sleep(Duration::from_millis(random.random_range(1..3_000))).await;
    }
    clients.writing_count.update(|count| count - 1);
}

pub(super) async fn write(clients: &Clients, number: u32) {
    let mut random = stream(clients.seed, &format!("writer-{number}"));
    for serial in (0..).take_while(|_| clients.phase.get() != Phase::Ending) {
        // The last step is a put, so that each transaction has a revision of its own.
        let steps = Vec::from_iter((0..random.random_range(1..=4)).rev().map(|left| {
            let [city, member] = [["a", "b"], ["meta", "state"]].map(|names| names[random.random_range(0..2)]);
            let topic = format!("f/{city}/{}/{member}", random.random_range(0..DEVICES_PER_CITY));
            (
                topic,
                (left == 0 || random.random_bool(0.4)).then(|| random.random_range(0..12)),
            )
        }));
        let operations = steps.iter().map(|(topic, battery)| match battery {
            Some(battery) => json!({ "put": { "topic": topic, "json": { "battery": battery } } }),
            None => json!({ "delete": { "topic": topic } }),
        });
        let body = json!({ "then": Vec::from_iter(operations) });
        let key = [("idempotency-key", format!("{number}-{serial}"))];
        let answer = clients
            .repeat(("POST", "/v1/transactions"), &key, &body, &mut random)
            .await;
        let revision = answer["revision"].as_u64().expect("answers have revisions");
        clients.ledger.borrow_mut().record(revision, Change::Topics(steps));
    }
    clients.writing_count.update(|count| count - 1);
}
