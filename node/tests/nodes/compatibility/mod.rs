//! Data of earlier versions, and clusters with mixed versions.
//!
//! | module | about |
//! |---|---|
//! | [`commands`] | questions and exit codes of `banyanctl` that scripts rely on |
//! | [`scripts`] | everyday commands, compared with the programs of a released version |
//! | [`shell`], [`situations`] | run the lines of both, and prepare the cluster for them |
//! | [`contents`] | contents of the stored data directories |
//! | [`level_3`] | their users, views and sync |
//! | [`level_4`] | their history and presence |
//! | [`level_5`] | their sinks, policies and limits |
//! | [`level_6`] | their tenants, quotas, keep rules and links, and consumers that have lost messages |
//! | [`inputs`] | inputs for clusters of every feature level |
//! | [`kept`] | opens the stored directories and verifies them |
//! | [`levels`] | operations that need a higher level than the cluster has; the level of a new cluster |
//! | [`make`] | creates them |
//! | [`definitions`] | the behaviour of the sinks, policies and jobs that a released program has stored |
//! | [`meanings`] | the same without such a program; `apply`, `dump` and restores |
//! | [`mixed`] | clusters in which one node has an older version |
//! | [`rolling`] | an upgrade from the program of the previous version |
//! | [`views`] | a view during the upgrade from each released program |

mod commands;
mod contents;
mod definitions;
mod inputs;
mod kept;
mod level_3;
pub(crate) mod level_4;
mod level_5;
mod level_6;
mod levels;
mod make;
mod meanings;
mod mixed;
mod rolling;
mod scripts;
mod shell;
mod situations;
mod views;

use std::path::PathBuf;

/// Settings of the nodes on stored data: small files, and sessions that never expire.
const SETTINGS: &[(&str, &str)] = &[
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "1 MiB"),
    ("checkpoint_bytes", "1 MiB"),
    ("session_expiry_max_s", "4294967295"),
    ("message_keep_s", "315360000"),
];

/// The folder of the kept archives.
const KEPT_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data");

/// The archive named `name`, among the kept ones or in the folder `BANYAN_ARCHIVES`.
fn archive(name: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("BANYAN_ARCHIVES").unwrap_or(KEPT_FOLDER.into())).join(format!("{name}.tar.gz"))
}
