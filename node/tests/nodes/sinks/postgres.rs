//! A sink gives its password only to a verified server. Any other must use SCRAM.

use std::fs;

use banyan_testing::banyanctl::{ok, run};
use banyan_testing::cluster::Cluster;
use tempfile::TempDir;

use super::servers::{CLEAR, Database, MD5, SCRAM, TRUST, certificate_of};
use crate::listeners::certificates::{Authority, SERVER};

const UNVERIFIED_MODES: [&str; 4] = ["sslmode=require", "ssl=true", "sslmode=prefer", "sslmode=allow"];

/// A node whose setting `sync_ca` is `authority`.
struct Site {
    cluster: Cluster,
    authority: Authority,
    folder: TempDir,
}

impl Site {
    fn start() -> Self {
        let (authority, folder) = (Authority::new("ours"), TempDir::new().unwrap());
        fs::write(folder.path().join("pw"), "hunter2").unwrap();
        let ca = authority.write(folder.path(), "ca.pem");
        Self {
            cluster: Cluster::start(1, &[("sync_ca", ca.to_str().unwrap())]),
            authority,
            folder,
        }
    }

    /// Tries a sink with a password. Returns the error, and the answers that `database` has got.
    fn try_sink(&self, database: &Database, query: &str) -> (String, Vec<String>) {
        let (address, password) = (database.address, self.folder.path().join("pw"));
        let to = format!("--to postgres://banyan@{address}/iot?{query}");
        let line = format!("sink set s a --table t --password-file {} {to}", password.display());
        (run(&self.cluster, &[0], &line).stderr, database.take_answers())
    }

    #[track_caller]
    fn assert_refuses(&self, database: &Database, query: &str) {
        let (error, answers) = self.try_sink(database, query);
        assert!(answers.is_empty(), "{query}: {answers:?}");
        assert!(
            error.contains("not verified") && error.contains("scram-sha-256"),
            "{error}"
        );
    }
}

#[test]
fn an_unverified_server_gets_neither_the_password_nor_its_hash_nor_a_query() {
    let (site, stranger) = (Site::start(), Authority::new("theirs").issue("stranger", &[SERVER]));
    for request in [CLEAR, MD5, TRUST] {
        let (with_tls, plain) = (
            Database::start(Some(&stranger), request),
            Database::start(None, request),
        );
        for query in UNVERIFIED_MODES {
            site.assert_refuses(&with_tls, query);
        }
        for query in ["sslmode=prefer", "sslmode=allow", "sslmode=disable"] {
            site.assert_refuses(&plain, query);
        }
    }
}

#[test]
fn the_certificate_of_another_host_does_not_verify_a_server() {
    let site = Site::start();
    let neighbour = Database::start(Some(&certificate_of("other.test", &site.authority)), CLEAR);
    site.assert_refuses(&neighbour, "sslmode=verify-ca");
    let ca = site.folder.path().join("ca.pem");
    site.assert_refuses(&neighbour, &format!("sslmode=require --ca-file {}", ca.display()));
}

#[test]
fn a_verified_server_may_request_the_password_in_every_mode_with_tls() {
    let site = Site::start();
    let database = Database::start(Some(&site.authority.issue("database", &[SERVER])), CLEAR);
    for query in UNVERIFIED_MODES.into_iter().chain(["sslmode=verify-ca", ""]) {
        assert_eq!(site.try_sink(&database, query).1, ["hunter2"], "{query}");
    }
    site.assert_refuses(&database, "sslmode=disable");
}

#[test]
fn any_server_may_request_scram() {
    let (site, stranger) = (Site::start(), Authority::new("theirs").issue("stranger", &[SERVER]));
    let database = Database::start(Some(&stranger), SCRAM);
    for query in ["sslmode=require", "sslmode=disable"] {
        let (_, answers) = site.try_sink(&database, query);
        assert!(
            matches!(&answers[..], [first] if first.starts_with("SCRAM-SHA-256")),
            "{answers:?}"
        );
    }
}

#[test]
fn a_sink_without_a_password_needs_no_login() {
    let (site, database) = (Site::start(), Database::start(None, TRUST));
    let to = format!("postgres://banyan@{}/iot?sslmode=disable", database.address);
    run(&site.cluster, &[0], &format!("sink set s a --table t --to {to}"));
    assert!(database.take_answers().concat().contains("SELECT"));
}

#[test]
fn a_file_cannot_take_the_verification_from_a_sink() {
    let (site, database) = (Site::start(), Database::start(None, SCRAM));
    let file = site.folder.path().join("definitions.toml");
    let apply = format!("apply --yes {}", file.display());
    let write = |query| {
        let to = format!("postgres://banyan@{}/iot?{query}", database.address);
        fs::write(&file, format!("[sinks.s]\nfilters = ['a']\ntable = 't'\nto = '{to}'")).unwrap();
    };
    write("sslmode=verify-full");
    ok(&site.cluster, &[0], &apply);
    for query in ["sslmode=require", "sslmode=verify-ca", "ssl=true"] {
        write(query);
        let ran = run(&site.cluster, &[0], &apply);
        assert!(ran.code == 2 && ran.stderr.contains("line 4: sinks.s.to: the sink verifies its server"));
    }
}
