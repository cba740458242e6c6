//! Today's programs read the files that the `banyanctl` of each release has written: snapshots, exports and dumps.

use std::fs;

use banyan_core::feature::FeatureLevel;
use banyan_testing::banyanctl::{self, ok};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use serde_json::Value;
use toml::Table;

use super::archives::{self, Clock, RELEASED_LEVELS};
use super::level_3::ADMIN;
use super::releases::{self, await_level};
use super::{SETTINGS, Source, check_levels, contents, level_6};
use crate::security::login_service::service::SECRET;

#[test]
fn the_snapshot_of_each_release_restores() {
    for level in RELEASED_LEVELS {
        println!("level {level}");
        let folder = archives::unpacked(&archives::path(level, "backups"));
        let (snapshot, cluster) = (folder.path().join("snapshot"), Cluster::new(1, SETTINGS));
        let verified = ok(
            &cluster,
            &[0],
            &format!("-o json snapshot verify {}", snapshot.display()),
        );
        let digest = fs::read_to_string(folder.path().join("digest")).expect("the digest that the release has printed");
        assert_eq!(verified.parse::<Value>().expect("JSON")["digest"], digest);

        let (data_dir, peer) = (cluster.data_dir(0), cluster.peer(0));
        let place = format!("--node-id 1 --member 1@{peer} --data-dir {}", data_dir.display());
        ok(
            &cluster,
            &[0],
            &format!("snapshot restore {place} {}", snapshot.display()),
        );
        super::log_in(&cluster, level);
        Clock::after(&snapshot, &cluster).start(&cluster, &[0]);
        await_level(&cluster, FeatureLevel::KNOWN.number());
        contents::check_restored(&cluster);
        check_levels(&cluster, level, Source::Snapshot);
    }
}

#[test]
fn the_export_of_each_release_imports() {
    // Exports begin with level 3.
    for level in 3..=*RELEASED_LEVELS.end() {
        let folder = archives::unpacked(&archives::path(level, "backups"));
        let (export, cluster) = (folder.path().join("export.ndjson"), Cluster::start(1, &[]));
        ok(&cluster, &[0], &format!("import {}", export.display()));
        contents::check_values(&cluster, 0);
        contents::check_properties(cluster.mqtt(0));
    }
}

/// Replaces the port in each address of `dump`: `apply` tries the targets, and the ports of that time may belong to other tests.
fn with_port(dump: &str, port: &ReservedPort) -> String {
    const HOST: &str = "127.0.0.1:";
    let mut parts = dump.split(HOST);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        text += &format!("{HOST}{}{rest}", port.number());
    }
    text
}

#[test]
fn the_dump_of_each_release_applies() {
    // Dumps begin with level 6.
    for level in 6..=*RELEASED_LEVELS.end() {
        let folder = archives::unpacked(&archives::path(level, "backups"));
        let (file, port) = (folder.path().join("dump.toml"), ReservedPort::new());
        let dump = with_port(&fs::read_to_string(&file).expect("a dump"), &port);
        // The upgrade step for this key. Only a policy needs other settings in its place.
        let dump = dump.replace("meaning = \"0.4\"\n", "");
        let dump = dump.replace(
            "[policies.painters]\n",
            "[policies.painters]\nidle_timeout_s = 0\nshared = true\n",
        );
        fs::write(&file, &dump).expect("written");
        fs::create_dir(folder.path().join("secrets")).expect("a folder");
        for name in dump.split('"').filter(|text| text.starts_with("secrets/")) {
            let secret = if name.contains("users") { ADMIN.1 } else { SECRET };
            fs::write(folder.path().join(name), secret).expect("written");
        }

        let cluster = Cluster::start(1, level_6::SETTINGS);
        ok(&cluster, &[0], &format!("apply --yes {}", file.display()));
        let line = format!("--login {} dump", ADMIN.0);
        let again = releases::run(banyanctl::program(), &cluster, &line, ADMIN.1);
        // A new rule replays only if its file says so.
        let again = again.replace("replay = false\n", "");
        let [mut dump, again] = [dump, again].map(|text| text.parse::<Table>().expect("TOML"));
        assert!(dump.contains_key("sinks") && dump.contains_key("users"), "{dump}");
        if level == 6 {
            // Version 0.5 had no such key: its only login service became the default by itself.
            let issuer = dump["issuers"]["fleet"].as_table_mut().expect("an issuer");
            issuer.insert("login_default".to_owned(), false.into());
        }
        assert_eq!(again, dump, "level {level}");
    }
}
