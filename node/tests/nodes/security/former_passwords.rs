//! `unless_replaced` refuses a password that the cluster has replaced.

use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, By, PASSWORD, ask, basic, get, put, secured, secured_in_memory};
use crate::endpoint::Endpoint;

const USER: &str = "/v1/security/users/ana";
/// Mosquitto's hash of `secret`.
pub(crate) const IMPORTED: &str =
    "$6$dHdlbHZlIGJ5dGVz$oVMYq+bpyGSukllfY8G/BwgLqTIAw9BrXgAOPSc8vg1V/thNI/ExEbZhTQHqP/DIk0w9bWIDUve2ZYQQLGvYUw==";

fn password(text: &str) -> Value {
    json!({ "password": text })
}

/// Sends `user` with `unless_replaced`, and returns whether it was refused without a change.
#[track_caller]
fn is_replaced(node: &Endpoint, user: &Value) -> bool {
    let before = get(node, ADMIN, USER).text;
    let answer = put(node, ADMIN, &format!("{USER}?unless_replaced=true"), user);
    if answer.status != 200 {
        assert_eq!(answer.problem(409).0, "password-replaced");
        assert_eq!(get(node, ADMIN, USER).text, before);
    }
    answer.status != 200
}

fn logs_in(node: &Endpoint, password: &str) -> bool {
    let headers = [("authorization", &*basic("ana", password))];
    ask(node, By::Nobody, "GET", "/v1/security/me", &headers, &Value::Null).status == 200
}

#[test]
fn a_password_stays_replaced_whichever_route_has_replaced_it() {
    let node = secured_in_memory();
    let generated = generate_password(&SystemRandom);
    for text in [&generated, &generated, PASSWORD, PASSWORD] {
        assert!(!is_replaced(&node, &password(text)), "new or current");
    }
    let own = json!({ "old": PASSWORD, "new": "own" });
    put(&node, By::User("ana"), "/v1/security/me/password", &own).ok();
    let rotate = format!("{USER}?keep_connections=true");
    put(&node, ADMIN, &rotate, &password("rotated")).ok();
    put(&node, ADMIN, USER, &json!({ "password": null })).ok();
    assert!(!is_replaced(&node, &json!({ "attributes": { "floor": "3" } })));
    for text in [&generated, PASSWORD, "own", "rotated"] {
        assert!(is_replaced(&node, &password(text)), "{text}");
    }
    assert!(!get(&node, ADMIN, USER).text.contains('$'), "no hash is shown");

    put(&node, ADMIN, USER, &password("own")).ok();
    assert!(!is_replaced(&node, &password("own")) && logs_in(&node, "own"));
}

#[test]
fn an_imported_hash_is_replaced_only_by_another_password() {
    let node = secured_in_memory();
    let imported = json!({ "password_hash": IMPORTED });
    assert!(!is_replaced(&node, &imported) && !is_replaced(&node, &imported));
    assert!(logs_in(&node, "secret"));
    let is_rehashed = || (get(&node, ADMIN, USER).json()["has_imported_hash"] != true).then_some(());
    until("the new hash", ANSWER_TIMEOUT, is_rehashed);
    for same in [&imported, &password("secret"), &imported] {
        assert!(!is_replaced(&node, same));
    }
    let rotate = format!("{USER}?keep_connections=true");
    put(&node, ADMIN, &rotate, &password("rotated")).ok();
    assert!(is_replaced(&node, &imported) && is_replaced(&node, &password("secret")));

    // Another password with the same salt, which is replaced before its first login.
    let other = json!({ "password_hash": IMPORTED.replace("oVMY", "AAAA") });
    assert!(!is_replaced(&node, &other));
    put(&node, ADMIN, USER, &password("last")).ok();
    assert!(is_replaced(&node, &other));
}

/// The check takes some slow hashes, during which another request replaces the password.
#[test]
fn a_concurrent_replacement_is_never_undone() {
    let node = secured();
    let [stolen, fresh] = ["stolen".to_owned(), generate_password(&SystemRandom)].map(|text| password(&text));
    for user in [&password("first"), &stolen] {
        put(&node, ADMIN, USER, user).ok();
    }
    std::thread::scope(|scope| {
        let repeated = scope.spawn(|| put(&node, ADMIN, &format!("{USER}?unless_replaced=true"), &stolen));
        let second = scope.spawn(|| put(&node, ADMIN, &format!("{USER}?unless_replaced=true"), &stolen));
        put(&node, ADMIN, USER, &fresh).ok();
        for answer in [repeated, second].map(|request| request.join().unwrap()) {
            assert!([200, 409].contains(&answer.status), "{answer:?}");
        }
    });
    assert!(!logs_in(&node, "stolen"));
}
