//! The definitions that the raise to level 8 converts or reports, and the unchanged file that a chart applies afterwards.
//!
//! Some tests need the programs of 0.6:
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::conversions -- --ignored
//! ```

use std::fs;
use std::path::PathBuf;

use banyan_core::feature::FeatureLevel;
use banyan_testing::banyanctl::{Ran, ok, run};
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::event;
use banyan_testing::ports::ReservedPort;
use banyan_testing::{programs, wait};
use serde_json::{Value, json};

use super::archives;
use super::level_3::{ADMIN, administer, basic, call};
use super::releases::Release;
use crate::listeners::certificates::{Authority, SERVER};
use crate::security::login_service::service::{SECRET, Service};
use crate::sinks::hook::Hook;
use crate::sinks::servers::{Database, HOST, SCRAM, behind};

/// The levels of the versions 0.4 and 0.5, whose defaults differ.
pub(super) const LEVELS: [u16; 2] = [5, 6];

/// Stores the contents of the archives `meanings`.
pub(super) fn write(cluster: &Cluster) {
    let put = |path: &str, body: serde_json::Value| {
        let (status, answer) = call(cluster, &[], "PUT", &format!("/v1/{path}"), &body.to_string());
        assert!(status < 300, "{path}: {answer}");
    };
    // Sinks and job are paused, so they never connect.
    for name in ["require", "verify-ca"] {
        let to = "postgres://banyan@127.0.0.1:1/iot";
        let sink = json!({"filters": ["a/#"], "to": to, "table": "t", "paused": true});
        put(&format!("sinks/{name}?try=false"), sink);
    }
    for name in ["s", "near", "far"] {
        let sink = json!({"filters": ["a/#"], "to": "http://127.0.0.1:1/hook", "paused": true});
        put(&format!("sinks/{name}?try=false"), sink);
    }
    put("groups/g/policy", json!({"max_deliveries": 5}));
    put("sync/databases/home", json!({}));
    let job = json!({"database": "home", "remote": "http://127.0.0.1:1/couch/home", "paused": true});
    put("sync/jobs/j", job);
}

/// Starts the node, and holds it at `level`.
fn start(cluster: &Cluster, level: FeatureLevel, environment: &[(&str, &str)]) {
    let level_max = level.to_string();
    cluster.spawn_in(0, &[environment, &[("BANYAN_FEATURE_LEVEL_MAX", &level_max)]].concat());
    cluster.wait_until_ready(0);
    wait::until(&format!("level {level}"), READY_TIMEOUT, || {
        let (_, status) = call(cluster, &[basic(ADMIN)], "GET", "/v1/cluster", "");
        (status["members"][0]["feature_level"] == level.number()).then_some(())
    });
}

/// Runs `check` with today's program beside the format of 0.6, and after the raise. In between, `rolled_back` runs with 0.6 again.
fn upgrade(cluster: &Cluster, environment: &[(&str, &str)], check: impl Fn(), rolled_back: impl Fn()) {
    let restart = |program: PathBuf, level| {
        assert!(cluster.stop(0).success());
        cluster.use_program(0, program);
        start(cluster, level, environment);
    };
    restart(programs::banyan(), FeatureLevel::FLOOR);
    check();
    restart(Release::of(7).node, FeatureLevel::FLOOR);
    rolled_back();
    restart(programs::banyan(), FeatureLevel::KNOWN);
    check();
}

fn of_0_6(environment: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::new(1, &[]);
    cluster.use_program(0, Release::of(7).node);
    start(&cluster, FeatureLevel::FLOOR, environment);
    cluster
}

#[track_caller]
fn send(cluster: &Cluster, method: &str, path: &str, body: &Value) -> Value {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let (status, answer) = call(cluster, &[], method, &format!("/v1/{path}"), &body);
    assert!(status < 300, "{method} {path}: {status} {answer}");
    answer
}

#[track_caller]
fn get(cluster: &Cluster, path: &str) -> Value {
    send(cluster, "GET", path, &Value::Null)
}

fn apply(cluster: &Cluster, text: &str) -> Ran {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("definitions.toml");
    fs::write(&path, text).unwrap();
    run(cluster, &[0], &format!("apply --yes {}", path.display()))
}

fn await_alarm(status: impl Fn() -> Value, alarm: &str, is_raised: bool) {
    wait::until(alarm, READY_TIMEOUT, || {
        (status()["alarms"].to_string().contains(alarm) == is_raised).then_some(())
    });
}

fn of_archive(archive: u16, level: FeatureLevel) -> Cluster {
    let cluster = Cluster::new(1, &[]);
    archives::unpack(&archives::path(archive, "meanings"), &cluster.data_dir(0));
    start(&cluster, level, &[]);
    cluster
}

/// Whether the group `g` collects a message while it has no member.
fn group_outlives_its_member(cluster: &Cluster) -> bool {
    let connect = |client_id| Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5(client_id));
    let mut worker = connect("worker");
    worker.follow("$share/g/commands");
    worker.disconnect();
    // Its CONNACK shows that the former session has ended.
    let _worker = connect("worker");
    get(cluster, "groups/g")["items"] != json!([])
}

#[test]
fn a_policy_of_0_4_gets_its_settings_and_an_unchanged_file_is_refused() {
    let unchanged = "[policies.g]\nmax_deliveries = 5\n";
    for level in [FeatureLevel::FLOOR, FeatureLevel::KNOWN] {
        let cluster = of_archive(5, level);
        let converted = json!({"max_deliveries": 5, "idle_timeout_s": 0, "shared": true});
        assert_eq!(get(&cluster, "groups/g")["policy"], converted);
        assert!(!group_outlives_its_member(&cluster));

        let refused = apply(&cluster, unchanged);
        assert_eq!(refused.code, 2);
        assert!(refused.stderr.contains("add `idle_timeout_s = 0`") && refused.stderr.contains("add `shared = true`"));
        let mended = format!("{unchanged}idle_timeout_s = 0\nshared = true\n");
        assert_eq!(apply(&cluster, &mended).stdout, "no changes\n");
        assert!(!ok(&cluster, &[0], "dump").contains("meaning"));

        let defaults = format!("{unchanged}idle_timeout_s = '24h'\nshared = false\n");
        assert_eq!(apply(&cluster, &defaults).code, 0);
        assert_eq!(apply(&cluster, unchanged).code, 0);
        assert_eq!(get(&cluster, "groups/g")["policy"], json!({"max_deliveries": 5}));
        assert!(group_outlives_its_member(&cluster));
    }
    let of_0_5 = of_archive(6, FeatureLevel::KNOWN);
    assert_eq!(apply(&of_0_5, unchanged).stdout, "no changes\n");
    assert!(group_outlives_its_member(&of_0_5));
}

#[test]
fn a_file_with_the_key_meaning_gets_the_settings_to_write() {
    let (cluster, hook) = (Cluster::start(1, &[]), Hook::start());
    let sink = format!("[sinks.s]\nfilters = ['a']\nto = '{}'", hook.url);
    for (table, meaning, advice) in [
        ("[policies.g]", "0.4", "`shared = true`, and `idle_timeout_s = 0`"),
        ("[policies.g]", "0.5", "does the same without it"),
        (&sink, "0.4", "`sslmode=verify-full`"),
        (&sink, "0.5", "does the same without it"),
    ] {
        let ran = apply(&cluster, &format!("{table}\nmeaning = '{meaning}'"));
        assert!(ran.code == 2 && ran.stderr.contains(".meaning: remove this key") && ran.stderr.contains(advice));
    }
}

#[test]
fn the_setting_proxy_needs_level_8() {
    let (cluster, service) = (Cluster::new(1, &[]), Service::start());
    start(&cluster, FeatureLevel::FLOOR, &[]);
    send(&cluster, "PUT", "sync/databases/home", &json!({}));
    let admin = json!({"password": ADMIN.1, "roles": ["admin"]});
    send(&cluster, "PUT", "security/users/admin", &admin);
    for (path, mut settings) in [
        ("sinks/s", json!({"filters": ["a"], "to": service.url, "paused": true})),
        (
            "sync/jobs/j",
            json!({"database": "home", "remote": service.url, "paused": true}),
        ),
        (
            "security/issuers/i",
            json!({"login_url": service.url, "login_secret": SECRET}),
        ),
    ] {
        settings["proxy"] = true.into();
        let (_, answer) = call(
            &cluster,
            &[basic(ADMIN)],
            "PUT",
            &format!("/v1/{path}"),
            &settings.to_string(),
        );
        assert!(answer.to_string().contains("`proxy` needs feature level 8"), "{answer}");
    }
}

#[test]
#[ignore = "needs released programs"]
fn a_keep_rule_of_0_6_goes_on_replaying_and_its_webhook_gets_late_readings() {
    let (cluster, hook) = (of_0_6(&[]), Hook::start());
    send(&cluster, "PUT", "keeps/k", &json!({ "filter": "kept/#" }));
    send(&cluster, "PUT", "sinks/s", &json!({ "filters": ["a"], "to": hook.url }));
    let check = || {
        assert_eq!(get(&cluster, "keeps/k")["replay"], true);
        let file = format!(
            "[keeps.k]\nfilter = 'kept/#'\n[sinks.s]\nfilters = ['a']\nto = '{}'",
            hook.url
        );
        assert_eq!(apply(&cluster, &file).stdout, "no changes\n");
    };
    upgrade(&cluster, &[], check, || {});
    for line in ["put a new", "put a old --timestamp -1h", "put a last"] {
        ok(&cluster, &[0], line);
    }
    let items = hook.take_through("payload", "last");
    assert!(
        items
            .iter()
            .any(|item| item["payload"] == "old" && item["late"] == true),
        "{items:?}"
    );
}

#[test]
#[ignore = "needs released programs"]
fn a_sink_of_0_4_goes_on_verifying_its_server() {
    let stranger = Database::start(Some(&Authority::new("theirs").issue("stranger", &[SERVER])), SCRAM);
    let (cluster, to) = (
        of_0_6(&[]),
        format!("postgres://banyan@{}/iot?sslmode=", stranger.address),
    );
    let sink =
        json!({"filters": ["a/#"], "to": format!("{to}require"), "table": "t", "password": "secret", "meaning": "0.4"});
    send(&cluster, "PUT", "sinks/s?try=false", &sink);
    let refuses_certificate = || {
        send(&cluster, "POST", "sinks/s/run", &Value::Null);
        let error = wait::until("an error", READY_TIMEOUT, || {
            Some(get(&cluster, "sinks/s")["error"].as_str()?.to_owned())
        });
        assert!(error.contains("TLS") && stranger.take_answers().is_empty(), "{error}");
    };
    let check = || {
        let shown = get(&cluster, "sinks/s");
        assert_eq!(
            [&shown["to"], &shown["credential"]],
            [&format!("{to}verify-full"), "password"]
        );
        refuses_certificate();
        let file = |mode| format!("[sinks.s]\nfilters = ['a/#']\ntable = 't'\nto = '{to}{mode}'");
        let refused = apply(&cluster, &file("require"));
        assert!(refused.code == 2 && refused.stderr.contains("write `sslmode=verify-full`"));
        assert_eq!(apply(&cluster, &file("verify-full")).stdout, "no changes\n");
    };
    upgrade(&cluster, &[], check, refuses_certificate);
}

#[test]
#[ignore = "needs released programs"]
fn a_stored_route_to_the_proxy_stays_with_an_alarm_until_it_is_chosen() {
    let (port, proxy) = (ReservedPort::new(), Hook::start());
    let (environment, to) = (
        behind(proxy.as_proxy()),
        format!("http://{HOST}:{}/hook", port.number()),
    );
    let cluster = of_0_6(&environment);
    // The route of an untried sink is only in its report.
    for (name, query) in [("tried", ""), ("untried", "?try=false")] {
        send(
            &cluster,
            "PUT",
            &format!("sinks/{name}{query}"),
            &json!({"filters": [name], "to": to}),
        );
    }
    let reach = |receivers: [&Hook; 2]| {
        for (name, receiver) in ["tried", "untried"].into_iter().zip(receivers) {
            Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("device")).put(event(name, "1"));
            receiver.take_through("topic", name);
            wait::until("a stored report", READY_TIMEOUT, || {
                (get(&cluster, &format!("sinks/{name}"))["waiting"] == 0).then_some(())
            });
        }
    };
    reach([&proxy; 2]);
    let hook = Hook::at(port.number());
    let table = |name: &str, more: &str| format!("[sinks.{name}]\nfilters = ['{name}']\nto = '{to}'\n{more}\n");
    let check = || {
        assert_eq!(
            apply(&cluster, &(table("tried", "") + &table("untried", ""))).stdout,
            "no changes\n"
        );
        reach([&proxy; 2]);
        await_alarm(|| get(&cluster, "cluster"), "sink-proxy", true);
    };
    upgrade(&cluster, &environment, check, || reach([&proxy; 2]));
    assert_eq!(apply(&cluster, &table("untried", "single = true")).code, 0);
    reach([&proxy; 2]);
    assert_eq!(hook.request_count(), 0);

    let chosen = table("tried", "proxy = true") + &table("untried", "proxy = false");
    assert_eq!(apply(&cluster, &chosen).code, 0);
    reach([&proxy, &hook]);
    await_alarm(|| get(&cluster, "cluster"), "sink-proxy", false);
}

#[test]
#[ignore = "needs released programs"]
fn the_default_service_of_a_tenant_stays_with_an_alarm_until_it_is_ended() {
    let (cluster, service) = (of_0_6(&[]), Service::start());
    send(
        &cluster,
        "PUT",
        "security/users/admin",
        &json!({"password": ADMIN.1, "roles": ["admin"]}),
    );
    administer(&cluster, "PUT", "/v1/security", &json!({"mode": "enforce"}));
    let path = "/v1/security/issuers/fleet";
    let mut issuer = json!({"login_url": service.url, "login_secret": SECRET, "tenant": "acme"});
    let put = |issuer: &Value| call(&cluster, &[basic(ADMIN)], "PUT", path, &issuer.to_string()).0;
    let get = |path| administer(&cluster, "GET", path, &Value::Null);
    assert!(put(&issuer) < 300);
    let check = || {
        assert_eq!(put(&issuer), 200);
        assert_eq!(get(path)["login_default"], true);
        await_alarm(|| get("/v1/cluster"), "login-default", true);
    };
    upgrade(&cluster, &[], check, || ());
    issuer["login_default"] = false.into();
    assert_eq!(put(&issuer), 200);
    await_alarm(|| get("/v1/cluster"), "login-default", false);
    issuer["login_default"] = true.into();
    assert_eq!(put(&issuer), 400);
}
