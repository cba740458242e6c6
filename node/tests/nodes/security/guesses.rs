//! An address that is blocked for wrong passwords cannot tell the right one from them.

use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use banyan_testing::client::{Client, ClientError};
use banyan_testing::cluster::Cluster;
use bytes::Bytes;
use serde_json::{Value, json};

use super::login_service::service::{SECRET, Service};
use super::{ADMIN, By, PASSWORD, ask_at, basic, login, secured_cluster};

fn set(cluster: &Cluster, path: &str, body: &Value) {
    ask_at(
        cluster.http(0),
        ADMIN,
        "PUT",
        &format!("/v1/security/{path}"),
        &[],
        body,
    )
    .ok();
}

fn status(cluster: &Cluster, user: &str, password: &str) -> u16 {
    let header = basic(user, password);
    let headers = [("authorization", header.as_str())];
    ask_at(
        cluster.http(0),
        By::Nobody,
        "GET",
        "/v1/security/me",
        &headers,
        &Value::Null,
    )
    .status
}

fn refusal(cluster: &Cluster, user: &str, password: &str) -> Option<ReasonCode> {
    let mut options = login("device", By::User(user));
    options.connect.password = Some(Bytes::copy_from_slice(password.as_bytes()));
    match Client::connect(cluster.mqtt(0), &options) {
        Ok(_) => None,
        Err(ClientError::Refused(reason)) => Some(reason),
        Err(error) => panic!("{error:?}"),
    }
}

/// Sends wrong passwords until the address is blocked; the first ten get `expected`.
#[track_caller]
fn guess(cluster: &Cluster, user: &str, expected: u16) {
    let statuses = Vec::from_iter((0..12).map(|number| status(cluster, user, &format!("guess {number}"))));
    assert_eq!(statuses, [vec![expected; 10], vec![429; 2]].concat());
}

#[track_caller]
fn assert_admitted(cluster: &Cluster, user: &str, password: &str) {
    assert_eq!(
        (status(cluster, user, password), refusal(cluster, user, password)),
        (200, None)
    );
}

#[track_caller]
fn assert_blocked(cluster: &Cluster, user: &str) {
    let answers = (status(cluster, user, PASSWORD), refusal(cluster, user, PASSWORD));
    assert_eq!(answers, (429, Some(ReasonCode::ConnectionRateExceeded)));
}

fn with_service() -> (Cluster, Service) {
    let (cluster, service) = (secured_cluster(1, &[]), Service::start());
    set(
        &cluster,
        "issuers/fleet",
        &json!({ "login_url": service.url, "login_secret": SECRET }),
    );
    (cluster, service)
}

#[test]
fn a_cached_password_is_blocked_with_the_guesses() {
    let cluster = secured_cluster(1, &[]);
    set(&cluster, "users/ann", &json!({ "roles": [], "password": PASSWORD }));
    assert_admitted(&cluster, "ann", PASSWORD);
    // A device with an outdated password guesses nothing.
    (0..20).for_each(|_| assert_eq!(status(&cluster, "ann", "guess 0"), 401));
    assert_admitted(&cluster, "ann", PASSWORD);
    guess(&cluster, "ann", 401);
    assert_blocked(&cluster, "ann");
    assert_admitted(&cluster, "admin", PASSWORD);
}

#[test]
fn a_generated_password_is_never_blocked() {
    let (cluster, password) = (secured_cluster(1, &[]), generate_password(&SystemRandom));
    set(&cluster, "users/pump", &json!({ "roles": [], "password": password }));
    guess(&cluster, "pump", 401);
    assert_admitted(&cluster, "pump", &password);
    assert_eq!(status(&cluster, "pump", &generate_password(&SystemRandom)), 401);
}

#[test]
fn a_cached_answer_of_a_login_service_is_blocked_with_the_guesses() {
    let (cluster, service) = with_service();
    assert_admitted(&cluster, "fleet/ann", PASSWORD);
    service.answer("ann", 401, "");
    guess(&cluster, "fleet/ann", 401);
    assert_blocked(&cluster, "fleet/ann");
}

#[test]
fn guesses_count_while_the_login_service_is_down() {
    let ((cluster, service), generated) = (with_service(), generate_password(&SystemRandom));
    assert_admitted(&cluster, "fleet/ann", PASSWORD);
    service.answer("pump", 200, "{}");
    assert_admitted(&cluster, "fleet/pump", &generated);
    drop(service);
    ["fleet/ann", "fleet/pump"]
        .into_iter()
        .for_each(|user| guess(&cluster, user, 503));
    assert_blocked(&cluster, "fleet/ann");
    assert_admitted(&cluster, "fleet/pump", &generated);
}

#[test]
fn devices_with_one_name_and_many_right_passwords_are_not_blocked() {
    let (cluster, service) = with_service();
    service.answer("device", 200, "{}");
    std::thread::scope(|scope| {
        for number in 0..40 {
            let cluster = &cluster;
            scope.spawn(move || assert_eq!(status(cluster, "fleet/device", &format!("key {number}")), 200));
        }
    });
}
