//! Data of earlier versions, and clusters with mixed versions.
//!
//! | module | about |
//! |---|---|
//! | [`archives`], [`releases`] | the stored data in `node/tests/data`, and the released programs |
//! | [`make`] | writes the archives of a release |
//! | [`contents`] | their values and sessions |
//! | [`level_3`] | their users, views and sync |
//! | [`level_4`] | their history and presence |
//! | [`level_5`] | their sinks, policies and limits |
//! | [`level_6`] | their tenants, quotas, keep rules and links, and consumers that have lost messages |
//! | [`level_7`] | their alerts, passwords, suspensions and marks |
//! | [`kept`] | opens the single nodes |
//! | [`clusters`] | opens the three killed nodes |
//! | [`backups`] | reads the snapshots, exports and dumps |
//! | [`conversions`] | the sinks, policies and login services that an upgrade converts, or reports |
//! | [`access`] | the mode and the rules of the previous level, after the raise |
//! | [`levels`], [`mixed`] | clusters in which one node supports only the previous level |
//! | [`rolling`], [`views`], [`peer_secrets`] | an upgrade from the previous version, node by node |
//! | [`neighbours`] | nodes that are too old to run beside today's |
//! | [`scripts`] | everyday commands, compared with the programs of the previous version |
//! | [`shell`], [`situations`] | run their lines, and prepare the cluster for them |

mod access;
mod archives;
mod backups;
mod clusters;
mod contents;
mod conversions;
mod kept;
mod level_3;
pub(crate) mod level_4;
mod level_5;
mod level_6;
mod level_7;
mod levels;
mod make;
mod mixed;
mod neighbours;
mod peer_secrets;
mod releases;
mod rolling;
mod scripts;
mod shell;
mod situations;
mod views;

use banyan_testing::cluster::Cluster;
use serde_json::json;

/// Settings of the nodes on stored data: small files, and sessions that never expire.
const SETTINGS: &[(&str, &str)] = &[
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "1 MiB"),
    ("checkpoint_bytes", "1 MiB"),
    ("session_expiry_max_s", "4294967295"),
    ("message_keep_s", "315360000"),
];

/// The origin of stored data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The data directory of a single node.
    Node,
    /// The data directories of three nodes. They lack the contents of level 6, whose log has 80 MB.
    Cluster,
    /// A snapshot of a single node.
    Snapshot,
}

impl Source {
    /// Whether a node on such data answers `path`. A restored cluster refuses feeds from the revisions of the former one.
    fn answers(self, path: &str) -> bool {
        self != Self::Snapshot || !path.starts_with("changes?")
    }
}

/// Lets `cluster` read its status as the administrator that the data of `level` has.
fn log_in(cluster: &Cluster, level: u16) {
    if level >= 3 {
        cluster.log_in(level_3::ADMIN.0, level_3::ADMIN.1);
    }
}

/// Verifies what the release of `level` has stored besides the [`contents`].
fn check_levels(cluster: &Cluster, level: u16, source: Source) {
    if level >= 6 && source != Source::Cluster {
        level_6::check(cluster, level, source);
    }
    if level >= 5 {
        level_5::check(cluster, level);
    }
    if level >= 4 {
        level_4::check(cluster, source);
    }
    if level >= 3 {
        level_3::check(cluster, source);
        if level >= 7 {
            level_7::check(cluster);
        }
        // These checks have enforced the rules, and the caller has no login.
        level_3::administer(cluster, "PUT", "/v1/security", &json!({"mode": "observe"}));
    }
}
