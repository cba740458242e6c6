//! Users for whom another system vouches, and tokens that are renewed while they are used.

use std::time::{Duration, SystemTime};

use banyan_mqtt::packet::{Auth, Packet};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::wait::until;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::clients::with_will;
use super::program::Shell;
use super::{ADMIN, By, add_token, add_user, ask, delete, get, login, put, secured, set_role};

const ISSUERS: &str = "/v1/security/issuers";

/// Another system that signs tokens.
pub(super) struct Issuer(Ed25519KeyPair);

impl Issuer {
    pub(super) fn new() -> Self {
        Self(Ed25519KeyPair::from_seed_unchecked(&[3; 32]).expect("a seed"))
    }

    pub(super) fn settings(&self, roles: &[&str]) -> Value {
        let x = BASE64_URL_SAFE_NO_PAD.encode(self.0.public_key());
        let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": x, "alg": "EdDSA", "x5t": "ignored" }] });
        json!({ "issuer": "https://id.example.org", "audience": "banyan", "keys": keys, "claim_roles": roles })
    }

    /// A token of `subject` with the role `plant`, valid for some seconds.
    pub(super) fn token(&self, subject: &str, expires_s: u64) -> String {
        let now_s = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
        let payload = json!({
            "iss": "https://id.example.org", "aud": "banyan", "sub": subject, "iat": now_s, "exp": now_s + expires_s,
            "roles": ["plant", "admin"], "line": "7", "permissions": "plant billing",
        });
        self.sign(&payload)
    }

    fn sign(&self, payload: &Value) -> String {
        let encode = |text: &Value| BASE64_URL_SAFE_NO_PAD.encode(text.to_string());
        let signed = format!("{}.{}", encode(&json!({ "alg": "EdDSA" })), encode(payload));
        let signature = BASE64_URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }
}

/// CONNECT with a JSON Web Token as the password.
pub(super) fn with_jwt(client_id: &str, token: &str) -> ConnectOptions {
    let mut options = login(client_id, By::Nobody);
    options.connect.user_name = Some(Bytes::from_static(b"ignored"));
    options.connect.password = Some(Bytes::copy_from_slice(token.as_bytes()));
    options
}

#[test]
fn an_issuer_gives_a_tenant_or_reads_it_from_a_claim() {
    let (node, issuer) = (secured(), Issuer::new());
    set_role(&node, "plant", &["allow read,write %{tenant}/#"]);
    let token = issuer.token("0042", 600);
    let set = |member: &str, value: &str| {
        let mut settings = issuer.settings(&["plant"]);
        settings[member] = value.into();
        put(&node, ADMIN, &format!("{ISSUERS}/idp"), &settings).ok();
    };
    let mut without_tenant = node.connect(&login("0042", ADMIN));
    for (member, value, tenant) in [("tenant", "acme", "acme"), ("tenant_from", "line", "7")] {
        set(member, value);
        node.connect(&with_jwt("0042", &token))
            .write(&format!("{tenant}/state"), "on");
        assert_eq!(
            get(&node, By::Token(&token), "/v1/security/me").ok().json()["tenant"],
            tenant
        );
    }
    without_tenant.write("state", "still connected");
    set("tenant_from", "absent");
    get(&node, By::Token(&token), "/v1/topics/7/state").problem(401);
}

#[test]
fn the_claim_aud_decides_if_a_token_has_it() {
    let (node, issuer, folder) = (secured(), Issuer::new(), tempfile::tempdir().unwrap());
    let keys = folder.path().join("keys.json");
    std::fs::write(&keys, issuer.settings(&[])["keys"].to_string()).unwrap();
    let now_s = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    // The tokens name the client `app` in both other claims. The last options are those of the preset of version 0.6.
    for (options, accepts_no_aud) in [
        ("--preset keycloak", false),
        ("--preset cognito", true),
        ("--audience-from azp", true),
        ("--audience-from aud --audience-from azp", true),
    ] {
        let line = format!(
            "issuer set idp --issuer id --audience app --keys {} {options}",
            keys.display()
        );
        Shell::of(&node).admin(&Vec::from_iter(line.split(' ')));
        for (aud, is_accepted) in [
            (json!("billing"), false),
            (json!(["account", "billing"]), false),
            (json!([]), false),
            (json!(7), false),
            (json!(["account", "app"]), true),
            (Value::Null, accepts_no_aud),
        ] {
            let claims =
                json!({ "iss": "id", "sub": "ann", "exp": now_s + 600, "aud": aud, "azp": "app", "client_id": "app" });
            let check = json!({ "token": issuer.sign(&claims) });
            let checked = ask(&node, ADMIN, "POST", "/v1/security/check-jwt", &[], &check)
                .ok()
                .json();
            assert_eq!(checked["user"].is_string(), is_accepted, "{options}: {checked}");
        }
    }
}

#[test]
fn an_issuer_gives_roles_to_its_users() {
    let node = secured();
    let issuer = Issuer::new();
    set_role(&node, "plant", &["allow read,write plant/%{line}/#"]);
    let path = format!("{ISSUERS}/idp");
    put(&node, ADMIN, &path, &issuer.settings(&["plant"])).ok();
    put(&node, ADMIN, "/v1/topics/plant/7/oven", &json!("on")).ok();
    let token = issuer.token("ann", 600);
    let ann = By::Token(&token);
    assert_eq!(get(&node, ann, "/v1/topics/plant/7/oven").ok().text, "on");
    assert_eq!(get(&node, ann, "/v1/topics/plant/8/oven").problem(403).0, "forbidden");
    assert_eq!(
        get(&node, ann, ISSUERS).problem(403).0,
        "forbidden",
        "not for the issuer to give"
    );
    let me = get(&node, ann, "/v1/security/me").ok().json();
    assert_eq!(
        (&me["user"], &me["rules"][0]),
        (&json!("idp:ann"), &json!("allow read,write plant/%{line}/#"))
    );
    let check = json!({ "user": "idp:ann", "action": "put", "topic": "plant/7/x" });
    let checked = ask(&node, ann, "POST", "/v1/security/check", &[], &check).ok().json();
    assert_eq!((&checked["allowed"], &checked["role"]), (&json!(true), &json!("plant")));
    let other = issuer.token("bob", 600);
    let claims = other.rsplit_once('.').expect("claims and signature").0;
    let signature = token.rsplit_once('.').expect("claims and signature").1;
    let forged = format!("{claims}.{signature}");
    assert_eq!(
        get(&node, By::Token(&forged), "/v1/topics/plant/7/oven").problem(401).0,
        "invalid-credentials"
    );

    let mut client = Client::connect_soon(node.mqtt(), &with_jwt("ann", &token));
    client.follow("#");
    client.expect("plant/7/oven", "on");
    let mut revoked = issuer.settings(&["plant"]);
    revoked["not_before"] = json!(u64::MAX / 2);
    put(&node, ADMIN, &path, &revoked).ok();
    assert_eq!(client.end_reason(), ReasonCode::NotAuthorized);
    assert_eq!(
        get(&node, ann, "/v1/topics/plant/7/oven").problem(401).0,
        "invalid-credentials"
    );
    delete(&node, ADMIN, &path).ok();
    assert_eq!(get(&node, ADMIN, &path).status, 404);
}

#[test]
fn a_vouched_client_leaves_when_its_token_expires() {
    let node = secured();
    let issuer = Issuer::new();
    set_role(&node, "plant", &["allow read plant/#"]);
    put(&node, ADMIN, &format!("{ISSUERS}/idp"), &issuer.settings(&["plant"])).ok();
    let mut client = Client::connect_soon(node.mqtt(), &with_jwt("ann", &issuer.token("ann", 3)));
    client.follow("#");
    assert_eq!(client.end_reason(), ReasonCode::MaximumConnectTime);
}

#[test]
fn keys_of_issuers_are_checked() {
    let node = secured();
    let issuer = Issuer::new();
    let refused = |settings: &Value| put(&node, ADMIN, &format!("{ISSUERS}/idp"), settings).problem(400).1;
    assert!(refused(&issuer.settings(&["unknown"])).contains("roles does not exist"));
    let mut settings = issuer.settings(&[]);
    settings["keys"]["keys"][0]["d"] = json!("AAAA");
    assert!(refused(&settings).contains("is secret"));
    settings["keys"] = json!({ "keys": [{ "kty": "RSA", "n": "AQAB", "e": "AQAB" }] });
    assert!(refused(&settings).contains("No key can be used"));
}

fn renew(client: &mut Client, token: &str) {
    let auth = Auth {
        reason: ReasonCode::ReAuthenticate,
        authentication_method: Some(Bytes::from_static(b"token")),
        authentication_data: Some(Bytes::copy_from_slice(token.as_bytes())),
        ..Auth::default()
    };
    client.send(&Packet::Auth(auth)).expect("AUTH");
}

/// The will of a client is published with the credential that it has shown last.
#[test]
fn a_will_outlives_the_first_token() {
    let node = secured();
    add_user(&node, "ann", &["allow write #"]);
    let token = || add_token(&node, "ann", json!({ "rules": ["allow write #"] }));
    let (first, second) = (token(), token());
    let mut options = with_will(ConnectOptions::v5("ann"), "will");
    options.connect.will.as_mut().expect("a will").retain = true;
    options.connect.authentication_method = Some(Bytes::from_static(b"token"));
    options.connect.authentication_data = Some(first.1.into());
    let mut client = Client::connect_soon(node.mqtt(), &options);
    renew(&mut client, &second.1);
    client
        .await_packet(|packet| matches!(packet, Packet::Auth(_)).then_some(()))
        .expect("AUTH");
    // Behind the renewal in the log.
    client.write("a", "1");
    delete(&node, ADMIN, &format!("/v1/security/tokens/{}", first.0)).ok();
    client.write("a", "2");
    drop(client);
    until("the will", Duration::from_secs(30), || {
        (get(&node, ADMIN, "/v1/topics/will").status == 200).then_some(())
    });
}

/// mqttjs/MQTT.js#1795, rabbitmq/rabbitmq-server#12719
/// Shows [MQTT-4.12.1-2].
#[test]
fn a_newer_token_extends_a_connection() {
    let node = secured();
    add_user(&node, "ann", &["allow read,write #"]);
    add_user(&node, "bob", &["allow read,write #"]);
    let token = |user: &str, rule: &str, expires_s: u64| {
        add_token(&node, user, json!({ "rules": [rule], "expires_s": expires_s })).1
    };
    let mut options = ConnectOptions::v5("ann");
    options.connect.authentication_method = Some(Bytes::from_static(b"token"));
    options.connect.authentication_data = Some(token("ann", "allow read a/#", 3).into());
    let mut client = Client::connect_soon(node.mqtt(), &options);
    assert_eq!(client.connack().authentication_method.as_deref(), Some(&b"token"[..]));
    client.follow("#");
    renew(&mut client, &token("ann", "allow read b/#", 600));
    client
        .await_packet(|packet| matches!(packet, Packet::Auth(auth) if auth.reason == ReasonCode::Success).then_some(()))
        .expect("AUTH");
    let first = options.connect.authentication_data.clone().expect("a token");
    let first = std::str::from_utf8(&first).expect("a text").to_owned();
    until("the first token expires", Duration::from_secs(30), || {
        (get(&node, By::Token(&first), "/v1/topics/a").status == 401).then_some(())
    });
    // The rules are those of the newer token.
    put(&node, ADMIN, "/v1/topics/a/1", &json!("hidden")).ok();
    put(&node, ADMIN, "/v1/topics/b/1", &json!("seen")).ok();
    client.expect("b/1", "seen");
    renew(&mut client, &token("bob", "allow read #", 600));
    assert_eq!(client.end_reason(), ReasonCode::NotAuthorized);
}

#[test]
fn an_issuer_states_whether_spaces_separate_roles_and_a_refusal_names_that() {
    let (node, issuer, path) = (secured(), Issuer::new(), format!("{ISSUERS}/idp"));
    set_role(&node, "plant", &["allow read plant/#"]);
    put(&node, ADMIN, "/v1/topics/plant/oven", &json!("on")).ok();
    let (mut settings, token) = (issuer.settings(&["plant"]), issuer.token("ann", 600));
    settings["roles_from"] = json!(["permissions"]);
    for (split_roles, status, has_advice) in [
        (Value::Null, 403, true),
        (json!(true), 200, false),
        (json!(false), 403, false),
    ] {
        settings["split_roles"] = split_roles;
        put(&node, ADMIN, &path, &settings).ok();
        assert_eq!(
            get(&node, ADMIN, &path).ok().json()["split_roles"],
            settings["split_roles"]
        );
        let read = get(&node, By::Token(&token), "/v1/topics/plant/oven");
        let checked = ask(
            &node,
            ADMIN,
            "POST",
            "/v1/security/check-jwt",
            &[],
            &json!({ "token": token }),
        );
        let advice = [&read.text, &checked.text].map(|text| text.contains("--split-roles always"));
        assert_eq!((read.status, advice), (status, [has_advice; 2]), "{settings}");
    }
}
