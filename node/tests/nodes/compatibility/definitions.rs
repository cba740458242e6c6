//! The behaviour of the definitions that an earlier version has stored. Each check runs at that version, after the upgrade, and after
//! a change of the definition.
//!
//! The tests here need released programs. [`meanings`](super::meanings) runs the same checks on archives.
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::definitions -- --ignored
//! ```

use banyan_api::url::encode;
use banyan_core::feature::FeatureLevel;
use banyan_mqtt::packet::Packet;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::event;
use banyan_testing::ports::ReservedPort;
use banyan_testing::{programs, wait};
use bytes::Bytes;
use serde_json::{Value, json};
use ureq::http::StatusCode;

use super::archives::{self, RELEASED_LEVELS};
use super::level_3::{ADMIN, basic, call};
use super::releases::Release;
use crate::listeners::certificates::{Authority, SERVER};
use crate::sinks::hook::Hook;
use crate::sinks::servers::{Database, HOST, behind, certificate_of};

/// The highest level of version 0.4, which introduced sinks and policies.
pub(super) const LEVEL_OF_0_4: u16 = 5;
/// The highest level of version 0.5.
pub(super) const LEVEL_OF_0_5: u16 = 6;

/// One node behind a proxy that answers each webhook with success.
pub(super) struct Upgrade {
    pub(super) cluster: Cluster,
    /// The level at which the definitions are stored.
    level: u16,
    /// Whether 0.4 or an older version stores them.
    is_of_0_4: bool,
    proxy: Hook,
    /// The authority of the setting `sync_ca`.
    authority: Authority,
    has_administrator: bool,
    _folder: tempfile::TempDir,
}

impl Upgrade {
    fn new(level: u16, is_of_0_4: bool) -> Self {
        println!("level {level}");
        let (authority, folder) = (Authority::new("ours"), tempfile::tempdir().unwrap());
        let ca = authority.write(folder.path(), "ca.pem");
        Self {
            cluster: Cluster::new(1, &[("sync_ca", ca.to_str().unwrap())]),
            level,
            is_of_0_4,
            proxy: Hook::start(),
            authority,
            has_administrator: false,
            _folder: folder,
        }
    }

    /// Starts today's program on the definitions that the release of `level` has [stored](super::meanings::write).
    pub(super) fn of_archive(level: u16) -> Self {
        let upgrade = Self::new(level, level <= LEVEL_OF_0_4);
        archives::unpack(&archives::path(level, "meanings"), &upgrade.cluster.data_dir(0));
        upgrade.start(FeatureLevel::KNOWN.number());
        upgrade
    }

    /// Starts the program of `release` on an empty directory, and holds it at `level`.
    fn of_release(release: &Release, level: u16) -> Self {
        let upgrade = Self::new(level, release.level <= LEVEL_OF_0_4);
        upgrade.cluster.use_program(0, &release.node);
        upgrade.start(level);
        upgrade
    }

    fn start(&self, level: u16) {
        let (level_max, mut environment) = (level.to_string(), behind(self.proxy.as_proxy()));
        environment.push(("BANYAN_FEATURE_LEVEL_MAX", &level_max));
        self.cluster.spawn_in(0, &environment);
        self.cluster.wait_until_ready(0);
        wait::until(&format!("level {level}"), READY_TIMEOUT, || {
            (self.get("cluster")["members"][0]["feature_level"] == level).then_some(())
        });
    }

    /// Runs `check` with the number of each step. The last step is to `define` again, with a `true` that asks for an unrelated change.
    fn run(&self, define: impl Fn(bool), check: impl Fn(u64)) {
        define(false);
        check(1);
        if self.level == LEVEL_OF_0_4 && !self.is_of_0_4 {
            // Only its reports show that 0.5 has run the sinks.
            wait::until("stored reports", READY_TIMEOUT, || {
                let sinks = self.get("sinks");
                let has_report = |sink: &Value| sink["error"].is_string() || sink["sent"] != 0;
                sinks["items"].as_array()?.iter().all(has_report).then_some(())
            });
        }
        assert!(self.cluster.stop(0).success());
        self.cluster.use_program(0, programs::banyan());
        self.start(FeatureLevel::KNOWN.number());
        check(2);
        define(true);
        check(3);
    }

    #[track_caller]
    fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let login = Vec::from_iter(self.has_administrator.then(|| basic(ADMIN)));
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let (status, answer) = call(&self.cluster, &login, method, &format!("/v1/{path}"), &body);
        assert!(status < 300, "{method} {path}: {status} {answer}");
        answer
    }

    #[track_caller]
    pub(super) fn get(&self, path: &str) -> Value {
        self.call("GET", path, &Value::Null)
    }

    /// Lets the job at `path` try again at once.
    fn try_again(&self, path: &str) {
        self.call("POST", &format!("{path}/run"), &Value::Null);
    }

    fn await_error(&self, path: &str) -> String {
        wait::until("an error", READY_TIMEOUT, || {
            Some(self.get(path)["error"].as_str()?.to_owned())
        })
    }

    fn connect(&self, client_id: &str) -> Client {
        Client::connect_soon(self.cluster.mqtt(0), &ConnectOptions::v5(client_id))
    }

    /// Checks that the definition at `path` names its meaning, or warns that it is unknown.
    #[track_caller]
    fn assert_warns(&self, path: &str, member: &str) {
        let shown = self.get(path);
        let warnings = shown["warnings"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        let warning = warnings
            .into_iter()
            .find(|text| text.starts_with(member))
            .unwrap_or_default();
        match shown["meaning"].as_str() {
            Some("0.4") => assert!(self.is_of_0_4 && warning.contains("as in version 0.4"), "{shown}"),
            Some(_) => assert!(self.level > LEVEL_OF_0_5 && warning.is_empty(), "{shown}"),
            None => assert!(!self.is_of_0_4 && warning.contains("If version 0.4"), "{shown}"),
        }
    }
}

fn filters(is_changed: bool) -> Value {
    if is_changed {
        json!(["a/#", "b/#"])
    } else {
        json!(["a/#"])
    }
}

/// `require` meets the certificate of a stranger, and `verify-ca` that of another host.
pub(super) fn check_ssl_modes(upgrade: &Upgrade) {
    let stranger = Database::start(&Authority::new("theirs").issue("stranger", &[SERVER]));
    let other_host = Database::start(&certificate_of("other.test", &upgrade.authority));
    let sinks = [("require", &stranger), ("verify-ca", &other_host)];
    let define = |is_changed| {
        for (mode, database) in sinks {
            let to = format!("postgres://banyan@{}/iot?sslmode={mode}", database.address);
            let sink = json!({"filters": filters(is_changed), "to": to, "table": "t", "password": "secret"});
            upgrade.call("PUT", &format!("sinks/{mode}?try=false"), &sink);
        }
    };
    upgrade.run(define, |step| {
        for (mode, database) in sinks {
            let logins = database.logins(|| upgrade.try_again(&format!("sinks/{mode}")));
            let password = (!upgrade.is_of_0_4).then(|| "secret".to_owned());
            assert_eq!(logins, [password], "{mode} at step {step}");
        }
    });
    upgrade.assert_warns("sinks/require", "to:");
}

pub(super) fn check_skip_refused(upgrade: &Upgrade) {
    let hook = Hook::start();
    hook.answer(|_, items| match items.iter().any(|item| item["topic"] == "a/bad") {
        true => StatusCode::UNPROCESSABLE_ENTITY,
        false => StatusCode::OK,
    });
    let define = |is_changed| {
        let sink = json!({"filters": filters(is_changed), "to": hook.url, "skip_refused": true});
        upgrade.call("PUT", "sinks/s", &sink);
    };
    upgrade.run(define, |step| {
        let mut device = upgrade.connect("device");
        device.put(event("a/bad", "private"));
        device.put(event("a/end", step.to_string()));
        let items = hook.take_through("payload", &step.to_string());
        assert_eq!(Vec::from_iter(items.iter().map(|item| &item["kind"])), ["gap", "event"]);
        wait::until("a stored report", READY_TIMEOUT, || {
            (upgrade.get("sinks/s")["waiting"] == 0).then_some(())
        });
        let letters = upgrade.get("changes?filter=dead-letters/%23&since=0");
        let letter_count = if upgrade.is_of_0_4 { 0 } else { step as usize };
        assert_eq!(letters["items"].as_array().unwrap().len(), letter_count, "step {step}");
    });
    upgrade.assert_warns("sinks/s", "skip_refused:");
}

/// The node reaches the webhook `near`, and only the proxy answers for `far`.
pub(super) fn check_webhook_routes(upgrade: &Upgrade) {
    let [near, far] = [ReservedPort::new(), ReservedPort::new()];
    let hook = Hook::at(near.number());
    let define = |is_changed: bool| {
        for (name, port) in [("near", &near), ("far", &far)] {
            let to = format!("http://{HOST}:{}/hook", port.number());
            let sink = json!({"filters": ["a/#"], "to": to, "token": format!("rotated-{is_changed}")});
            upgrade.call("PUT", &format!("sinks/{name}?try=false"), &sink);
        }
    };
    upgrade.run(define, |step| {
        upgrade.connect("device").put(event("a/1", step.to_string()));
        hook.take_through("payload", &step.to_string());
        if upgrade.is_of_0_4 {
            upgrade.try_again("sinks/far");
            wait::until("an attempt", READY_TIMEOUT, || {
                assert_eq!(upgrade.proxy.request_count(), 0, "step {step}");
                upgrade.get("sinks/far")["error"].is_string().then_some(())
            });
        } else {
            let items = upgrade.proxy.take_through("payload", &step.to_string());
            assert!(items.iter().all(|item| item["sink"] == "far"), "step {step}");
        }
    });
    let far_route = if upgrade.is_of_0_4 { "direct" } else { "proxy" };
    for (name, route) in [("near", "direct"), ("far", far_route)] {
        wait::until("the route", READY_TIMEOUT, || {
            (upgrade.get(&format!("sinks/{name}"))["route"] == route).then_some(())
        });
    }
}

/// The other side is down, and the proxy answers with 404.
pub(super) fn check_sync_job_route(upgrade: &Upgrade) {
    let port = ReservedPort::new();
    upgrade.call("PUT", "sync/databases/home", &json!({}));
    let define = |is_changed: bool| {
        let remote = format!("http://{HOST}:{}/couch/home", port.number());
        let job = json!({"database": "home", "remote": remote, "token": format!("rotated-{is_changed}")});
        upgrade.call("PUT", "sync/jobs/j", &job);
    };
    upgrade.run(define, |step| {
        upgrade.try_again("sync/jobs/j");
        let error = upgrade.await_error("sync/jobs/j");
        assert_eq!(
            error.contains("Connection refused"),
            upgrade.is_of_0_4,
            "step {step}: {error}"
        );
    });
}

pub(super) fn check_end_of_group(upgrade: &Upgrade) {
    let has_policies = upgrade.level >= LEVEL_OF_0_4;
    let define = |is_changed| {
        if has_policies {
            upgrade.call(
                "PUT",
                "groups/g/policy",
                &json!({"max_deliveries": 5 + u32::from(is_changed)}),
            );
        }
    };
    upgrade.run(define, |_| {
        let mut worker = upgrade.connect("worker");
        worker.follow("$share/g/commands");
        worker.disconnect();
        // Its CONNACK shows that the former session has ended.
        let (mut worker, mut sender) = (upgrade.connect("worker"), upgrade.connect("sender"));
        sender.put(event("commands", "last night"));
        worker.follow("$share/g/commands");
        sender.put(event("commands", "today"));
        if !upgrade.is_of_0_4 {
            worker.expect("commands", "last night");
        }
        worker.expect("commands", "today");
        worker.unsubscribe(&["$share/g/commands"]);
        worker.disconnect();
    });
    if has_policies {
        upgrade.assert_warns("groups/g", "idle_timeout_s:");
    }
}

/// The user `a` may read the topic of the letters, but not the messages of the user `b`.
pub(super) fn check_topic_of_letters(mut upgrade: Upgrade) {
    upgrade.call(
        "PUT",
        "security/users/admin",
        &json!({"password": ADMIN.1, "roles": ["admin"]}),
    );
    upgrade.has_administrator = true;
    upgrade.call(
        "PUT",
        "security/roles/own",
        &json!({"rules": ["allow read,write %u/#"]}),
    );
    for user in ["a", "b"] {
        upgrade.call(
            "PUT",
            &format!("security/users/{user}"),
            &json!({"password": ADMIN.1, "roles": ["own"]}),
        );
    }
    upgrade.call("PUT", "security", &json!({"mode": "enforce"}));
    let define = |is_changed| {
        let policy = json!({"dead_letters": "a/failed", "max_deliveries": 5 + u32::from(is_changed)});
        upgrade.call("PUT", "groups/g/policy", &policy);
    };
    upgrade.run(define, |step| {
        let [_a, mut b] = ["a", "b"].map(|user| {
            let mut options = ConnectOptions::v5(user);
            (options.connect.user_name, options.connect.password) =
                (Some(Bytes::from(user)), Some(Bytes::from(ADMIN.1)));
            let mut worker = Client::connect_soon(upgrade.cluster.mqtt(0), &options);
            worker.follow(&format!("$share/g/{user}/jobs"));
            worker
        });
        b.put(event("b/jobs", "fails"));
        assert!(matches!(b.receive(READY_TIMEOUT), Ok(Packet::Publish(_))));
        let groups = upgrade.get("groups/g");
        let cursor = groups["items"][1]["oldest"]["cursor"].as_str().unwrap();
        let skipped = upgrade.call("POST", &format!("groups/g/skip?cursor={cursor}"), &Value::Null);
        let root = if upgrade.is_of_0_4 {
            "a/failed"
        } else {
            "dead-letters/private"
        };
        assert_eq!(skipped["dead_letter"], format!("{root}/g/{cursor}"), "step {step}");
        assert_eq!(upgrade.get(&format!("topics/{root}/g/{}", encode(cursor))), "fails");
    });
    upgrade.assert_warns("groups/g", "dead_letters:");
}

/// Runs `check` on each release from that of `first_level` on.
fn from_level(first_level: u16, check: impl Fn(Upgrade)) {
    assert!(RELEASED_LEVELS.contains(&first_level));
    for level in first_level..=*RELEASED_LEVELS.end() {
        check(Upgrade::of_release(&Release::of(level), level));
    }
}

#[test]
#[ignore = "needs released programs"]
fn sslmode_verifies_what_it_has_verified() {
    from_level(LEVEL_OF_0_4, |upgrade| check_ssl_modes(&upgrade));
}

#[test]
#[ignore = "needs released programs"]
fn skip_refused_stores_what_it_has_stored() {
    from_level(LEVEL_OF_0_4, |upgrade| check_skip_refused(&upgrade));
}

#[test]
#[ignore = "needs released programs"]
fn webhooks_keep_their_routes() {
    from_level(LEVEL_OF_0_4, |upgrade| check_webhook_routes(&upgrade));
}

#[test]
#[ignore = "needs released programs"]
fn sinks_keep_their_meaning_if_0_5_was_held_at_the_level_of_0_4() {
    for check in [check_ssl_modes, check_webhook_routes] {
        check(&Upgrade::of_release(&Release::of(LEVEL_OF_0_5), LEVEL_OF_0_4));
    }
}

#[test]
#[ignore = "needs released programs"]
fn a_sync_job_keeps_its_route() {
    // Sync begins with level 3.
    from_level(3, |upgrade| check_sync_job_route(&upgrade));
}

#[test]
#[ignore = "needs released programs"]
fn a_group_ends_when_it_has_ended() {
    from_level(*RELEASED_LEVELS.start(), |upgrade| check_end_of_group(&upgrade));
}

#[test]
#[ignore = "needs released programs"]
fn dead_letters_go_where_they_have_gone() {
    from_level(LEVEL_OF_0_4, check_topic_of_letters);
}
