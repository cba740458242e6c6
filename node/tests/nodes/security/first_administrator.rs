//! The first administrator, with which the rules begin to apply.

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, By, Node, PASSWORD, add_administrator, add_user, ask, get, put};
use crate::endpoint::Endpoint;

const CREATE: [&str; 6] = ["user", "set", "admin", "--ask-password", "--role", "admin"];
/// [`PASSWORD`] in the format `$6$` of Mosquitto, with a salt of twelve zero bytes.
const MOSQUITTO_HASH: &str =
    "$6$AAAAAAAAAAAAAAAA$YM7HEn2e00tiNF5/PtAfN27JmdR8Z/X/AKVjNzaKPpiXCvrBCBmlL5atHajBmPOarTGYa6Wwx2ZvHlVEbyFgWQ==";

fn set_mode(node: &Endpoint, by: By<'_>, mode: &str) -> u16 {
    put(node, by, "/v1/security", &json!({ "mode": mode })).status
}

#[test]
fn it_makes_the_rules_apply() {
    let node = Endpoint::in_memory();
    add_administrator(&node);
    assert_eq!(get(&node, ADMIN, "/v1/security").ok().json()["mode"], "enforce");
    assert_eq!(put(&node, By::Nobody, "/v1/topics/a", &json!("1")).status, 401);
    assert_eq!(put(&node, By::User("typo"), "/v1/topics/a", &json!("1")).status, 401);
    assert_eq!(set_mode(&node, ADMIN, "open"), 409);
}

#[test]
fn no_other_account_can_precede_it() {
    let node = Endpoint::in_memory();
    let issuer = json!({ "issuer": "i", "audience": "a", "keys_url": "http://127.0.0.1:1/" });
    for mode in ["observe", "open"] {
        assert_eq!(set_mode(&node, By::Nobody, mode), 200);
        for (path, body) in [
            ("users/ann", &json!({ "password": PASSWORD })),
            ("users/without-login", &json!({ "roles": ["admin"] })),
            (
                "users/off",
                &json!({ "roles": ["admin"], "password": PASSWORD, "disabled": true }),
            ),
            ("roles/reader", &json!({ "rules": ["allow read a"] })),
            ("roles/everyone", &json!({ "rules": ["allow read a"] })),
            ("issuers/idp", &issuer),
        ] {
            let (name, detail) = put(&node, By::Nobody, &format!("/v1/security/{path}"), body).problem(409);
            assert_eq!(name, "administrator-missing", "{path}");
            assert!(detail.contains("banyanctl user set admin --role admin"), "{detail}");
        }
        put(&node, By::Nobody, "/v1/topics/a", &json!("1")).ok();
    }
}

#[test]
fn a_cluster_that_observes_opens_only_its_topics_and_metrics() {
    let node = Endpoint::in_memory();
    assert_eq!(set_mode(&node, By::Nobody, "observe"), 200);
    add_administrator(&node);
    assert_eq!(get(&node, ADMIN, "/v1/security").ok().json()["mode"], "observe");
    add_user(&node, "ann", &["allow read a"]);
    let sink = json!({ "filters": ["#"], "to": "http://127.0.0.1:1/" });
    let nothing = &Value::Null;
    for (by, status) in [(By::Nobody, 401), (By::User("typo"), 401), (By::User("ann"), 403)] {
        put(&node, by, "/v1/topics/b", &json!("1")).ok();
        get(&node, by, "/metrics").ok();
        assert_eq!(get(&node, by, "/v1/security/me").ok().json()["rights"], json!([]));
        for (method, path, body) in [
            ("GET", "/v1/cluster/snapshot", nothing),
            ("GET", "/v1/cluster/members", nothing),
            ("GET", "/v1/cluster", nothing),
            ("POST", "/v1/cluster/members", &json!({})),
            ("GET", "/v1/sinks", nothing),
            ("PUT", "/v1/sinks/all?try=false", &sink),
            ("PUT", "/v1/histories/all", &json!({ "filter": "#" })),
            ("PUT", "/couch/b", nothing),
            ("POST", "/v1/definitions/check", &json!({})),
            ("GET", "/v1/sessions", nothing),
        ] {
            assert_eq!(
                ask(&node, by, method, path, &[], body).status,
                status,
                "{by:?} {method} {path}"
            );
        }
    }
    get(&node, ADMIN, "/v1/sinks").ok();
}

#[test]
fn the_command_asks_while_clients_are_connected() {
    let node = Node::start();
    let shell = Shell::of(&node);
    let mut anonymous = node.client("anonymous");
    until("a counted client", ANSWER_TIMEOUT, || {
        (get(&node, By::Nobody, "/v1/cluster").json()["members"][0]["client_count"] == 1).then_some(())
    });
    let asked = shell.run(&CREATE, PASSWORD);
    assert_eq!(asked.code, 2);
    assert!(asked.stderr.contains("1 connected client") && asked.stderr.contains("security observe"));
    anonymous.write("a", "still served");

    let created = shell.run(&[&CREATE[..], &["--yes"]].concat(), PASSWORD);
    assert!(
        created.code == 0 && created.stderr.contains("the rules apply"),
        "{created:?}"
    );
    assert_eq!(anonymous.end_reason(), ReasonCode::AdministrativeAction);
}

#[test]
fn clients_stay_without_a_question_once_observe_is_chosen() {
    let node = Node::start();
    let shell = Shell::of(&node);
    let mut anonymous = node.client("anonymous");
    assert_eq!(shell.run(&["security", "observe"], "").code, 0);
    let created = shell.run(&CREATE, PASSWORD);
    assert!(
        created.code == 0 && created.stderr.contains("only observes"),
        "{created:?}"
    );
    anonymous.write("a", "still served");
}

#[test]
fn import_mosquitto_creates_it_first() {
    let node = Node::start();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    file("mosquitto.conf", "password_file passwords\nacl_file acl\n");
    file("passwords", &format!("admin:{MOSQUITTO_HASH}\n"));
    file("acl", "user admin\ntopic read a/#\ntopic write a/*/b\n");
    let config = folder.path().join("mosquitto.conf");
    let imported = Shell::of(&node).run(&["import", "mosquitto", config.to_str().unwrap()], "");
    assert_eq!(imported.code, 0);

    // Mosquitto's user of that name gains nothing, and its `*` stays a level.
    assert_eq!(get(&node, ADMIN, "/v1/security").status, 403);
    for (topic, status) in [("a/1", 403), ("a/1/b", 403), ("a/*/b", 201)] {
        assert_eq!(
            put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("1")).status,
            status
        );
    }
    let line = imported
        .stderr
        .lines()
        .find(|line| line.contains("the password of banyan-admin"));
    let password = line.and_then(|line| line.rsplit(' ').next()).unwrap();
    let check = ["--login", "banyan-admin", "acl", "check", "admin", "join", "a/jobs"];
    assert_eq!(Shell::of(&node).run(&check, password).code, 0);
}

#[test]
fn the_refusal_names_the_command_that_works() {
    let node = Node::start_with(|settings| settings.requires_credentials = true);
    let refused = Shell::of(&node).run(&CREATE, PASSWORD);
    assert!(
        refused.stderr.contains("banyanctl user recover admin --data-dir"),
        "{refused:?}"
    );
}

#[test]
fn apply_creates_none_that_it_could_not_log_in_as() {
    let node = Node::start();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("definitions.toml");
    std::fs::write(folder.path().join("hash"), MOSQUITTO_HASH).unwrap();
    let text =
        "[roles.reader]\nrules = ['allow read a']\n[users.admin]\nroles = ['admin']\npassword_hash = { file = 'hash' }";
    std::fs::write(&file, text).unwrap();
    let apply = ["apply", file.to_str().unwrap(), "--yes"];
    let refused = Shell::of(&node).run(&apply, "");
    assert!(
        refused.code == 2 && refused.stderr.contains("add `--login admin`"),
        "{refused:?}"
    );
    assert_eq!(get(&node, By::Nobody, "/v1/security").ok().json()["mode"], "open");
    let ran = Shell::of(&node).run(&[&apply[..], &["--login", "admin"]].concat(), PASSWORD);
    assert_eq!(ran.code, 0, "{ran:?}");
}
