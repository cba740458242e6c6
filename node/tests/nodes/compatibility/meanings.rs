//! A definition keeps the meaning of the version that has stored it. Today's program opens the definitions of 0.4 and 0.5.

use std::fs;

use banyan_testing::banyanctl::{ok, run};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use serde_json::json;

use super::definitions::{
    LEVEL_OF_0_4, LEVEL_OF_0_5, Upgrade, check_end_of_group, check_skip_refused, check_ssl_modes, check_sync_job_route,
    check_topic_of_letters, check_webhook_routes,
};
use super::level_3::call;

/// The levels of the versions 0.4 and 0.5, which stored no mark of their meaning.
pub(super) const LEVELS: [u16; 2] = [LEVEL_OF_0_4, LEVEL_OF_0_5];

/// Stores a definition under each name that the checks use. They replace its settings, which keeps its meaning.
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

/// The versions 0.4 and 0.5.
fn both() -> impl Iterator<Item = Upgrade> {
    LEVELS.into_iter().map(Upgrade::of_archive)
}

#[test]
fn only_a_sink_of_0_4_verifies_everything_with_require_and_verify_ca() {
    both().for_each(|upgrade| check_ssl_modes(&upgrade));
}

#[test]
fn only_a_sink_of_0_5_stores_refused_messages() {
    both().for_each(|upgrade| check_skip_refused(&upgrade));
}

#[test]
fn only_a_webhook_of_0_5_uses_the_proxy() {
    both().for_each(|upgrade| check_webhook_routes(&upgrade));
}

#[test]
fn only_a_sync_job_of_0_5_uses_the_proxy() {
    both().for_each(|upgrade| check_sync_job_route(&upgrade));
}

#[test]
fn only_a_group_of_0_4_ends_with_its_last_member() {
    both().for_each(|upgrade| check_end_of_group(&upgrade));
}

#[test]
fn only_a_policy_of_0_5_has_private_letters() {
    both().for_each(check_topic_of_letters);
}

/// A file of definitions without `meaning`, and its folder.
struct File {
    folder: tempfile::TempDir,
    port: ReservedPort,
}

impl File {
    fn new() -> Self {
        let (folder, port) = (tempfile::tempdir().unwrap(), ReservedPort::new());
        Self { folder, port }
    }

    fn apply(&self, cluster: &Cluster, mode: &str) -> String {
        let to = format!("postgres://banyan@127.0.0.1:{}/iot?sslmode=require", self.port.number());
        let sink = format!("filters = ['a/#']\nto = '{to}'\ntable = 't'\nmode = '{mode}'\npaused = true");
        self.apply_text(
            cluster,
            &format!("[policies.g]\nkey_levels = 2\n[sinks.require]\n{sink}\n"),
        )
    }

    fn apply_text(&self, cluster: &Cluster, text: &str) -> String {
        let path = self.folder.path().join("definitions.toml");
        fs::write(&path, text).unwrap();
        ok(cluster, &[0], &format!("apply --yes --prune {}", path.display()))
    }
}

#[track_caller]
fn assert_meaning(cluster: &Cluster, meaning: &str) {
    for path in ["/v1/sinks/require", "/v1/groups/g"] {
        let (_, shown) = call(cluster, &[], "GET", path, "");
        assert_eq!(shown["meaning"], meaning, "{shown}");
    }
}

#[test]
fn apply_and_dump_keep_the_meaning_until_it_is_named() {
    let (upgrade, file) = (Upgrade::of_archive(LEVEL_OF_0_4), File::new());
    let cluster = &upgrade.cluster;
    file.apply(cluster, "messages");
    assert_eq!(file.apply(cluster, "messages"), "no changes\n");
    assert!(file.apply(cluster, "state").contains("replace"));
    ok(cluster, &[0], "group set g --max-deliveries 5");
    assert_meaning(cluster, "0.4");
    for line in ["sink show require", "group show g"] {
        let shown = run(cluster, &[0], line);
        assert!(shown.stdout.contains("--meaning 0.5") && shown.stderr.contains("as in version 0.4"));
    }
    assert_eq!(
        upgrade.get("groups/g")["policy"],
        json!({"key_levels": 2, "max_deliveries": 5})
    );

    let (dump, copy) = (ok(cluster, &[0], "dump"), Cluster::start(1, &[]));
    assert_eq!(file.apply_text(cluster, &dump), "no changes\n");
    file.apply_text(&copy, &dump);
    assert_meaning(&copy, "0.4");

    let present = dump.replace("\"0.4\"", "\"0.5\"");
    assert!(file.apply_text(cluster, &present).contains("widens access"));
    assert_meaning(cluster, "0.5");
    assert_eq!(file.apply_text(cluster, &present), "no changes\n");
    assert!(!ok(cluster, &[0], "dump").contains("meaning"));
    assert_eq!(run(cluster, &[0], "sink show require").stderr, "");
    ok(cluster, &[0], "group set g --meaning 0.4");
    assert_eq!(upgrade.get("groups/g")["meaning"], "0.4");
}
