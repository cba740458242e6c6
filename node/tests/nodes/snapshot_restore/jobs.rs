//! A restore or a recovery pauses sinks, sources and sync jobs. It says so, and `apply` leaves the links paused.

use std::fs;

use banyan_testing::banyanctl::{self, Ran};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use serde_json::Value;

use super::{TIMEOUT, save, written};
use crate::in_process::Node;
use crate::sinks::hook::Hook;

const COMMANDS: [&str; 4] = [
    "sink run hook",
    "sink run out",
    "source run in",
    "sync job resume office",
];
const PATHS: [&str; 4] = [
    "/v1/sinks/hook",
    "/v1/sinks/out",
    "/v1/sources/in",
    "/v1/sync/jobs/office",
];

/// A cluster with one job of each kind, their other sides, and its file of definitions.
struct Production {
    cluster: Cluster,
    broker: Node,
    _hook: Hook,
    file: String,
}

impl Production {
    fn start() -> Self {
        let (cluster, broker, hook) = (Cluster::start(1, &[]), Node::start(), Hook::start());
        let secret = written(&cluster, "secret", b"0123456789abcdef0123456789abcdef");
        let text = format!(
            r#"
            sinks.hook = {{ filters = ["up/#"], to = "{}", token = {{ file = "{}" }} }}
            sinks.out = {{ filters = ["up/#"], to = "mqtt://{mqtt}" }}
            sources.in = {{ filters = ["down/#"], from = "mqtt://{mqtt}" }}
            databases.shop = {{}}
            jobs.office = {{ database = "shop", remote = "http://{}/couch/shop" }}
            "#,
            hook.url,
            secret.display(),
            broker.server().http_addresses()[0],
            mqtt = broker.mqtt(),
        );
        assert_eq!(crate::sinks::ctl(&broker, "sync set shop").code, 0);
        let file = written(&cluster, "all.toml", text.as_bytes()).display().to_string();
        banyanctl::ok(&cluster, &[0], &format!("apply {file}"));
        Self {
            cluster,
            broker,
            _hook: hook,
            file,
        }
    }

    /// Starts a copy from a backup. Also returns the output of the restore.
    fn copy(&self) -> (Cluster, String) {
        let copy = Cluster::new(1, &[]);
        let backup = written(&self.cluster, "backup", &save(&self.cluster, 0, ""));
        let (backup, data_dir) = (backup.display(), copy.data_dir(0));
        let line = format!(
            "snapshot restore {backup} --data-dir {} --node-id 1 --member 1@{}",
            data_dir.display(),
            copy.peer(0)
        );
        let shown = banyanctl::ok(&copy, &[0], &line);
        copy.start_all();
        (copy, shown)
    }
}

fn job(cluster: &Cluster, path: &str) -> Value {
    serde_json::from_str(&cluster.get(0, path).unwrap().1).unwrap()
}

/// The commands that `text` names.
fn commands_in(text: &str) -> Vec<&'static str> {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    COMMANDS
        .into_iter()
        .filter(|command| text.contains(&format!("banyanctl {command}")))
        .collect()
}

/// Waits until `health` names exactly these commands, in a notice.
#[track_caller]
fn await_notice(cluster: &Cluster, commands: &[&str]) {
    wait::until("the notice as awaited", TIMEOUT, || {
        let Ran { stdout, code, .. } = banyanctl::run_quietly(cluster, &[0], "health");
        let is_noticed = stdout.lines().next()?.contains("paused-by-restore");
        (code == 0 && commands_in(&stdout) == commands && is_noticed != commands.is_empty()).then_some(())
    });
}

#[test]
fn restore_and_health_name_the_paused_jobs_until_each_is_run_or_removed() {
    let production = Production::start();
    let (copy, shown) = production.copy();
    assert_eq!(commands_in(&shown), COMMANDS);
    await_notice(&copy, &COMMANDS);
    drop(production.cluster);
    for line in [
        "sink pause hook",
        "source pause in",
        "sync job pause office",
        "sink delete out --yes",
    ] {
        banyanctl::ok(&copy, &[0], line);
    }
    await_notice(&copy, &["sink run hook", "source run in", "sync job resume office"]);
    // A later pause is the operator's own.
    for line in [
        "sink run hook",
        "sink pause hook",
        "source run in",
        "sync job resume office",
    ] {
        banyanctl::ok(&copy, &[0], line);
    }
    await_notice(&copy, &[]);
}

#[test]
fn recover_names_the_paused_jobs() {
    let Production { cluster, .. } = &Production::start();
    assert!(cluster.stop(0).success());
    let recover = |options| {
        banyanctl::ok(
            cluster,
            &[0],
            &format!("recover --data-dir {} {options}", cluster.data_dir(0).display()),
        )
    };
    assert_eq!(commands_in(&recover("--dry-run -o json")), COMMANDS);
    assert_eq!(commands_in(&recover("--yes")), COMMANDS);
    cluster.start_all();
    await_notice(cluster, &COMMANDS);
}

#[test]
fn apply_leaves_restored_links_paused_and_production_keeps_its_messages() {
    let production = Production::start();
    let ((copy, _), file) = (production.copy(), &production.file);
    let apply = |options: &str| {
        let ran = banyanctl::run(&copy, &[0], &format!("apply {file} {options}"));
        assert_eq!((ran.code, commands_in(&ran.stderr)), (0, COMMANDS[1..3].to_vec()));
        // As in 0.5, the others are resumed.
        for (path, is_link) in PATHS.into_iter().zip([false, true, true, false]) {
            let job = job(&copy, path);
            assert_eq!([job["paused"] == true, job["restored"] == true], [is_link; 2], "{job}");
        }
        ran
    };
    assert!(apply("--yes").stdout.contains("token: set"));
    apply("--dry-run");
    let changed = fs::read_to_string(file)
        .unwrap()
        .replace(r#"/#"]"#, r#"/#", "more/#"]"#);
    fs::write(file, changed.replace(r#""shop","#, r#""shop", direction = "pull","#)).unwrap();
    assert!(apply("--yes").stdout.contains("4 changes"));
    apply("--yes");

    let mut device = production.broker.client("device");
    (0..60).for_each(|number| drop(device.write(&format!("down/{number}"), "x")));
    let await_received = |cluster, count: u64| {
        wait::until("the messages", TIMEOUT, || {
            (job(cluster, "/v1/sources/in")["received"] == count).then_some(())
        });
    };
    await_received(&production.cluster, 60);
    assert_eq!(job(&copy, "/v1/sources/in")["received"], 0);

    // The copy replaces the original. Its sink has the secret that `apply` has sent.
    banyanctl::ok(&production.cluster, &[0], "source pause in");
    for command in &COMMANDS[1..3] {
        banyanctl::ok(&copy, &[0], command);
    }
    banyanctl::ok(&copy, &[0], "put up/1 x");
    wait::until("a delivery", TIMEOUT, || {
        (job(&copy, "/v1/sinks/hook")["counts"]["delivered"] == 1).then_some(())
    });
    assert!(banyanctl::ok(&copy, &[0], &format!("apply {file}")).contains("no changes"));
}

#[test]
fn apply_leaves_a_restored_source_paused_that_was_paused_in_the_original() {
    let production = Production::start();
    production.broker.client("device").write("down/1", "x");
    wait::until("a message", TIMEOUT, || {
        (job(&production.cluster, "/v1/sources/in")["received"] == 1).then_some(())
    });
    banyanctl::ok(&production.cluster, &[0], "source pause in");
    let (copy, _) = production.copy();
    for (cluster, stays_paused) in [(&copy, true), (&production.cluster, false)] {
        banyanctl::ok(
            cluster,
            &[0],
            &format!("apply {} --yes --except sinks", production.file),
        );
        assert_eq!(job(cluster, "/v1/sources/in")["paused"], stays_paused);
    }
}
