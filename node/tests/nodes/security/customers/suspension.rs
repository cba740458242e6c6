//! Tenants are listed and suspended, and their devices move.

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::super::login_service::service::{SECRET, Service};
use super::super::vouched::{Issuer, with_jwt};
use super::{A, ADMIN, B, By, PASSWORD, Shared, login, with_will};

impl Shared {
    /// A token with all rights of `user`.
    pub(super) fn token(&self, by: By<'_>, user: &str) -> String {
        let settings = json!({ "user": user, "rules": ["allow read,write #", "allow mint"] });
        let token = self.ask(by, "POST", "/v1/security/tokens", &settings).ok().json();
        token["token"].as_str().unwrap().to_owned()
    }

    /// Whether `by` can log in. It must be told otherwise.
    #[track_caller]
    pub(super) fn admits(&self, by: By<'_>) -> bool {
        let answer = self.ask(by, "GET", "/v1/security/me", &Value::Null);
        assert!([200, 401].contains(&answer.status), "{answer:?}");
        answer.status == 200
    }

    /// Adds an issuer whose tokens name the tenant `7`.
    pub(super) fn add_issuer(&self) -> Issuer {
        let issuer = Issuer::new();
        let mut settings = issuer.settings(&[]);
        (settings["tenant_from"], settings["roles"]) = ("line".into(), json!(["own"]));
        self.set("/v1/security/issuers/idp", &settings);
        issuer
    }
}

#[test]
fn a_suspension_ends_connections_and_keeps_sessions_until_it_is_lifted() {
    let shared = Shared::with_tenants();
    let (token, mut of_a) = (shared.token(ADMIN, "b"), shared.device("0042", A));
    shared.command("user set off --ask-password --tenant tb");
    shared.command("user set off --disable");
    let mut options = with_will("0042", "b/will");
    (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(3_600));
    let mut of_b = shared.connect(&options);
    of_b.follow("b/commands");
    let file = shared.cluster.data_dir(0).with_file_name("definitions.toml");
    std::fs::write(&file, shared.command("dump")).unwrap();

    shared.command("tenant suspend tb");
    assert_eq!(of_b.end_reason(), ReasonCode::NotAuthorized);
    until("the end of the connection", ANSWER_TIMEOUT, || {
        (shared.get("/v1/sessions/0042?tenant=tb")["connected"] == false).then_some(())
    });
    of_a.write("a/state", "still connected");
    shared
        .connect(&login("writer", ADMIN))
        .put(event("b/commands", "waits"));
    shared.command("user set later --ask-password --tenant tb");
    shared.command(&format!("apply {}", file.display()));
    shared.cluster.restart(0);
    let refused = Client::connect(shared.cluster.mqtt(0), &login("0042", B));
    assert!(matches!(refused, Err(ClientError::Refused(ReasonCode::NotAuthorized))));
    let logins = [B, By::Token(&token), By::User("later"), By::User("off"), A];
    assert_eq!(logins.map(|by| shared.admits(by)), [false, false, false, false, true]);
    assert!(shared.command("security refusals").contains("tenant is suspended"));
    let check = json!({ "user": "b", "action": "read", "topic": "b/state" });
    let checked = shared.ask(ADMIN, "POST", "/v1/security/check", &check).ok().json();
    assert!(
        checked["allowed"] == false && checked["note"] == "the tenant tb is suspended",
        "{checked}"
    );

    let words = |line: &str| Vec::from_iter(shared.command(line).split_whitespace()).join(" ");
    assert!(words("tenant list").ends_with("ta active 1 1 - tb suspended 3 1 -"));
    for line in ["tenant show tb", "user list --tenant tb"] {
        let shown = words(line);
        assert!(
            shown.contains(" b own password any any suspended tb later ") && !shown.contains(" ta"),
            "{shown}"
        );
    }

    shared.command("tenant resume tb");
    assert_eq!(logins.map(|by| shared.admits(by)), [true, true, true, false, true]);
    shared.device("0042", B).expect("b/commands", "waits");
    assert_eq!(shared.topics("b/#"), [""; 0], "no will is published");
    shared
        .ask(ADMIN, "POST", "/v1/security/tenants/typo/resume", &Value::Null)
        .problem(404);
}

#[test]
fn a_suspension_covers_the_users_of_issuers_and_survives_a_restore() {
    let (shared, service) = (Shared::with_tenants(), Service::start());
    let jwt = shared.add_issuer().token("0042", 600);
    let settings = json!({ "login_url": service.url, "login_secret": SECRET, "tenant": "7", "roles": ["own"] });
    shared.set("/v1/security/issuers/fleet", &settings);
    let logins = [with_jwt("x", &jwt), login("y", By::User("fleet:0043"))];
    let devices = logins.each_ref().map(|options| shared.connect(options));

    shared.command("tenant suspend 7");
    assert_eq!(
        devices.map(|mut device| device.end_reason()),
        [ReasonCode::NotAuthorized; 2]
    );
    for options in &logins {
        let refused = Client::connect(shared.cluster.mqtt(0), options);
        assert!(matches!(refused, Err(ClientError::Refused(ReasonCode::NotAuthorized))));
    }

    let cluster = Cluster::new(1, &[]);
    let (directory, file) = (cluster.data_dir(0), cluster.data_dir(0).with_file_name("backup"));
    let (directory, file, peer) = (directory.display(), file.display(), cluster.peer(0));
    shared.command(&format!("snapshot save {file}"));
    shared.command(&format!(
        "snapshot restore {file} --data-dir {directory} --node-id 1 --member 1@{peer}"
    ));
    cluster.start_all();
    let restored = Shared { cluster };
    assert!(!restored.admits(By::Token(&jwt)));
    restored.command("tenant resume 7");
    assert!(restored.admits(By::Token(&jwt)));
}

#[test]
fn the_last_administrator_is_not_locked_out() {
    let shared = Shared::with_tenants();
    let set_admin = |name: &str, tenant: &str| {
        let settings = json!({ "roles": ["admin"], "password": PASSWORD, "tenant": tenant });
        shared.ask(ADMIN, "PUT", &format!("/v1/security/users/{name}"), &settings)
    };
    let suspend = |tenant| {
        shared.ask(
            ADMIN,
            "POST",
            &format!("/v1/security/tenants/{tenant}/suspend"),
            &Value::Null,
        )
    };
    suspend("tb").ok();
    assert_eq!(set_admin("admin", "tb").problem(409).0, "last-administrator");
    set_admin("admin", "ta").ok();
    set_admin("other", "tb").ok();
    assert_eq!(suspend("ta").problem(409).0, "last-administrator");
    shared.command("tenant resume tb");
    let own = shared.ask(ADMIN, "DELETE", "/v1/security/tenants/ta?subtree=a", &Value::Null);
    assert!(own.problem(409).1.contains("Your own user"));
    suspend("ta").ok();
    assert!(!shared.admits(ADMIN) && shared.admits(By::User("other")));
}

#[test]
fn a_device_that_leaves_its_tenant_loses_its_tokens() {
    let shared = Shared::start(&[]);
    shared.set(
        "/v1/security/roles/own",
        &json!({ "rules": ["allow read,write %u/#", "allow mint"] }),
    );
    let (given, of_other) = (shared.token(ADMIN, "a"), shared.token(ADMIN, "b"));
    shared.command("user set a --tenant ta");
    let minted = shared.token(By::Token(&given), "a");
    let sign_in = shared.ask(A, "POST", "/v1/security/me/token", &Value::Null).ok().json();
    let logins = [&given, &minted, sign_in["token"].as_str().unwrap(), &of_other].map(By::Token);
    shared.command("user set a --attribute site=7");
    assert_eq!(logins.map(|by| shared.admits(by)), [true; 4]);
    // With a new password, the sign-in token ends for two reasons.
    shared.set(
        "/v1/security/users/a",
        &json!({ "tenant": "tb", "password": "another" }),
    );
    shared.command("user set a --tenant ta");
    assert_eq!(logins.map(|by| shared.admits(by)), [false, false, false, true]);
    assert_eq!(shared.get("/v1/security")["tokens"], 1);
}
