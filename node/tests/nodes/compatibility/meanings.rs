//! A definition keeps the meaning of the version that has stored it. Here the current program stores it at the level of that version.

use std::fs;

use banyan_core::feature::{CHANGES_MEANINGS, FeatureLevel, HAS_SINKS};
use banyan_testing::banyanctl::{ok, run};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait;
use serde_json::json;

use super::definitions::{
    Upgrade, check_end_of_group, check_skip_refused, check_ssl_modes, check_sync_job_route, check_topic_of_letters,
    check_webhook_routes,
};
use super::level_3::call;

/// The versions 0.4 and 0.5.
fn both() -> impl Iterator<Item = Upgrade> {
    [HAS_SINKS, CHANGES_MEANINGS]
        .into_iter()
        .map(|level| Upgrade::from(None, level))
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

#[test]
fn a_sink_warns_of_dropped_messages_until_the_level_has_dead_letters() {
    let upgrade = Upgrade::from(None, HAS_SINKS);
    let to = "http://127.0.0.1:9/hook";
    let sink = json!({"filters": ["a/#"], "to": to, "skip_refused": true, "paused": true, "meaning": "0.5"});
    let warnings = upgrade.call("PUT", "sinks/s", &sink)["warnings"].to_string();
    assert!(
        warnings.contains("at feature level 5, a refused message is dropped"),
        "{warnings}"
    );
    upgrade.finish();
    assert!(upgrade.get("sinks/s")["warnings"][0].is_null());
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
        self.apply_text(cluster, &format!("[policies.g]\nkey_levels = 2\n[sinks.s]\n{sink}\n"))
    }

    fn apply_text(&self, cluster: &Cluster, text: &str) -> String {
        let path = self.folder.path().join("definitions.toml");
        fs::write(&path, text).unwrap();
        ok(cluster, &[0], &format!("apply --yes {}", path.display()))
    }
}

#[track_caller]
fn assert_meaning(cluster: &Cluster, meaning: &str) {
    for path in ["/v1/sinks/s", "/v1/groups/g"] {
        let (_, shown) = call(cluster, &[], "GET", path, "");
        assert_eq!(shown["meaning"], meaning, "{shown}");
    }
}

fn await_highest_level(cluster: &Cluster) {
    wait::until("the highest level", READY_TIMEOUT, || {
        (cluster.member(0)?.feature_level == Some(FeatureLevel::KNOWN.number())).then_some(())
    });
}

#[test]
fn apply_and_dump_keep_the_meaning_until_it_is_named() {
    let (upgrade, file) = (Upgrade::from(None, HAS_SINKS), File::new());
    let cluster = &upgrade.cluster;
    file.apply(cluster, "messages");
    upgrade.finish();
    assert_eq!(file.apply(cluster, "messages"), "no changes\n");
    assert!(file.apply(cluster, "state").contains("replace"));
    ok(cluster, &[0], "group set g --max-deliveries 5");
    assert_meaning(cluster, "0.4");
    for line in ["sink show s", "group show g"] {
        let shown = run(cluster, &[0], line);
        assert!(shown.stdout.contains("--meaning 0.5") && shown.stderr.contains("as in version 0.4"));
    }
    // `banyanctl` 0.4 refuses a policy with any other member.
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
    assert_eq!(run(cluster, &[0], "sink show s").stderr, "");
    ok(cluster, &[0], "group set g --meaning 0.4");
    assert_eq!(upgrade.get("groups/g")["meaning"], "0.4");
}

#[test]
fn a_backup_of_0_4_keeps_its_meaning_and_does_not_stop_at_level_6() {
    let (upgrade, file) = (Upgrade::from(None, HAS_SINKS), File::new());
    file.apply(&upgrade.cluster, "messages");
    let (backup, mut copy) = (file.folder.path().join("backup"), Cluster::new(1, &[]));
    ok(&upgrade.cluster, &[0], &format!("snapshot save {}", backup.display()));
    let place = format!(
        "--node-id 1 --member 1@{} --data-dir {}",
        copy.peer(0),
        copy.data_dir(0).display()
    );
    ok(&copy, &[0], &format!("snapshot restore {place} {}", backup.display()));
    copy.set_founders(0);
    copy.spawn_with(0, &[("feature_level_max", "6")]);
    copy.wait_until_ready(0);
    let (status, refusal) = call(&copy, &[], "PUT", "/v1/quotas/a", r#"{"topics":1}"#);
    assert!(
        status == 409 && refusal.to_string().contains("node 1 holds it back"),
        "{refusal}"
    );
    assert_meaning(&copy, "0.4");
    copy.restart(0);
    await_highest_level(&copy);
    assert_meaning(&copy, "0.4");
}
