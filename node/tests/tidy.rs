//! Dependencies have one direction. The compiler enforces it for crates; this test enforces it for modules.

use std::fs;
use std::path::{Path, PathBuf};

/// Names that no file below a folder may mention.
struct Rule {
    folder: &'static str,
    forbidden: &'static [&'static str],
    why: &'static str,
}

const RULES: &[Rule] = &[
    Rule {
        folder: "core/src",
        forbidden: &[
            "tokio",
            "serde_json",
            "openraft",
            "fjall",
            "axum",
            "tracing::",
            "std::fs",
            "std::net",
            "std::env",
        ],
        why: "rules are synchronous and do no I/O",
    },
    Rule {
        folder: "core/src",
        forbidden: &["Instant::now", "SystemTime", "HashMap", "HashSet", "rand::"],
        why: "rules are deterministic",
    },
    Rule {
        folder: "core/src/state",
        forbidden: &["crate::mqtt"],
        why: "the state machine is independent of protocols",
    },
    Rule {
        folder: "core/src/topic",
        forbidden: &[
            "crate::command",
            "crate::keyspace",
            "crate::mqtt",
            "crate::state",
            "crate::store",
        ],
        why: "topics depend on nothing",
    },
    Rule {
        folder: "node/src/consensus",
        forbidden: &[
            "crate::broker",
            "crate::service",
            "crate::origin",
            "crate::mqtt",
            "crate::http",
        ],
        why: "consensus reports through its observer",
    },
    Rule {
        folder: "node/src/storage",
        forbidden: &["crate::consensus", "crate::broker", "crate::service", "openraft"],
        why: "storage is a lower layer than consensus",
    },
    Rule {
        folder: "node/src/broker",
        forbidden: &["crate::consensus", "crate::service", "crate::origin", "crate::storage"],
        why: "the broker reads only the change ring",
    },
    Rule {
        folder: "node/src/delivery",
        forbidden: &[
            "crate::consensus",
            "crate::service",
            "crate::origin",
            "crate::storage",
            "crate::mqtt",
            "crate::http",
            "crate::net",
            "tokio::io",
        ],
        why: "delivery knows the outbox and the connection's state machine, not sockets",
    },
    Rule {
        folder: "node/src/peer",
        forbidden: &[
            "crate::alarms",
            "crate::broker",
            "crate::consensus",
            "crate::http",
            "crate::mqtt",
            "crate::origin",
            "crate::server",
            "crate::service",
            "crate::session",
            "crate::storage",
        ],
        why: "carries messages between nodes without knowing their contents",
    },
    Rule {
        folder: "node/src/origin",
        forbidden: &[
            "crate::alarms",
            "crate::broker",
            "crate::http",
            "crate::mqtt",
            "crate::server",
            "crate::service",
            "crate::session",
            "crate::storage",
        ],
        why: "the origin uses only consensus",
    },
    Rule {
        folder: "views/index/src",
        forbidden: &["Instant", "SystemTime", "HashMap", "HashSet", "std::fs"],
        why: "indexes are deterministic and do no I/O of their own",
    },
    Rule {
        folder: "node/src/views",
        forbidden: &["crate::http", "crate::mqtt", "crate::server", "crate::service"],
        why: "the service calls views, never the reverse",
    },
    Rule {
        folder: "node/src/service",
        forbidden: &["crate::http", "crate::mqtt", "crate::server", "crate::storage"],
        why: "transports call the service, never the reverse",
    },
    Rule {
        folder: "node/src/mqtt",
        forbidden: &[
            "crate::broker",
            "crate::changes",
            "crate::consensus",
            "crate::delivery",
            "crate::http",
            "crate::origin",
            "crate::peer",
            "crate::session",
            "crate::storage",
            ".broker()",
        ],
        why: "MQTT uses only the service",
    },
    Rule {
        folder: "node/src/http",
        forbidden: &[
            "crate::alarms",
            "crate::broker",
            "crate::changes",
            "crate::consensus",
            "crate::delivery",
            "crate::mqtt",
            "crate::origin",
            "crate::peer",
            "crate::session",
            "crate::storage",
            ".broker()",
            ".registry()",
        ],
        why: "HTTP uses only the service",
    },
    Rule {
        folder: "node/src/request",
        forbidden: &[
            "crate::http",
            "crate::mqtt",
            "crate::consensus",
            "crate::origin",
            "axum",
        ],
        why: "both transports use it, and it uses only the service",
    },
    Rule {
        folder: "node/src/jobs",
        forbidden: &["crate::http", "crate::consensus", "crate::origin", "crate::server"],
        why: "jobs are clients of the CouchDB protocol, also of this node",
    },
    Rule {
        folder: "node/src/status",
        forbidden: &[
            "crate::broker",
            "crate::consensus",
            "crate::http",
            "crate::mqtt",
            "crate::session",
        ],
        why: "status topics are read from the service",
    },
    Rule {
        folder: "api/src",
        forbidden: &["banyan_core", "banyan_node", "tokio"],
        why: "contains only request and response bodies",
    },
    Rule {
        folder: "cluster-cli/src",
        forbidden: &[
            "tokio",
            "banyan_node::storage",
            "banyan_node::service",
            "banyan_node::server",
        ],
        why: "sends HTTP requests, and works on the data of stopped nodes",
    },
    Rule {
        folder: "node/src/backup",
        forbidden: &[
            "crate::consensus",
            "crate::storage",
            "crate::service",
            "crate::http",
            "std::fs",
        ],
        why: "a backup is created from a view and read from bytes",
    },
    Rule {
        folder: "node/src/offline",
        forbidden: &["crate::service", "crate::http", "crate::mqtt", "crate::server", "tokio"],
        why: "no node runs meanwhile",
    },
];

/// Names that may be used in one place only.
const ONLY_IN: &[(&str, &[&str])] = &[
    // The default log filter limits its level.
    ("openraft", &["node/src/consensus", "node/src/settings/keys.rs"]),
    ("fjall", &["node/src/storage/lsm"]),
    ("bincode", &["node/src/consensus/wire.rs"]),
    ("prometheus_client", &["node/src/metrics/exposition.rs"]),
    ("ureq", &["node/src/trace/export.rs"]),
    // Other layers do not pass on the messages for consensus.
    (
        "consensus::intake",
        &["node/src/consensus", "node/src/origin", "node/src/service/feature.rs"],
    ),
    ("consensus::network", &["node/src/consensus"]),
    // Everything else opens the store through `Stores`.
    (
        "storage::lsm",
        &[
            "node/src/storage",
            "node/src/consensus",
            "node/src/offline",
            "node/src/main.rs",
        ],
    ),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the workspace")
        .to_path_buf()
}

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Lines of code with their numbers, without comments, which may mention anything.
fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(index, line)| (index + 1, line.split("//").next().unwrap_or_default()))
        .filter(|(_, line)| !line.trim().is_empty())
}

fn offences(path: &Path, forbidden: &[&str], why: &str) -> Vec<String> {
    let text = fs::read_to_string(path).expect("a source file");
    let offends = |line: &str| forbidden.iter().find(|name| line.contains(**name)).copied();
    code_lines(&text)
        .filter_map(|(number, line)| offends(line).map(|name| format!("{}:{number}: `{name}`: {why}", path.display())))
        .collect()
}

#[test]
fn crate_dependencies_have_one_direction() {
    let mut found = Vec::new();
    for rule in RULES {
        let mut files = Vec::new();
        sources(&root().join(rule.folder), &mut files);
        assert!(!files.is_empty(), "{} is empty: the rule checks nothing", rule.folder);
        found.extend(files.iter().flat_map(|path| offences(path, rule.forbidden, rule.why)));
    }
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

#[test]
fn wrapped_libraries_are_used_in_one_place() {
    let mut files = Vec::new();
    sources(&root().join("node/src"), &mut files);
    let mut found = Vec::new();
    for (name, places) in ONLY_IN {
        let elsewhere = files
            .iter()
            .filter(|path| !places.iter().any(|place| path.starts_with(root().join(place))));
        found.extend(elsewhere.flat_map(|path| offences(path, &[name], &format!("only in {places:?}"))));
    }
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

/// The fuzz targets have their own lock file, which no build of this workspace reads.
#[test]
fn fuzz_lock_file_is_up_to_date() {
    let lock = fs::read_to_string(root().join("fuzz/Cargo.lock")).expect("a lock file");
    let mut missing = Vec::new();
    for (folder, package) in [("node", "banyan-node"), ("core", "banyan-core"), ("api", "banyan-api")] {
        let manifest = fs::read_to_string(root().join(folder).join("Cargo.toml")).expect("a manifest");
        let (_, dependencies) = manifest.split_once("\n[dependencies]\n").expect("dependencies");
        let names = dependencies
            .lines()
            .take_while(|line| !line.starts_with('['))
            .filter_map(|line| line.split(['.', ' ', '=']).next().filter(|name| !name.is_empty()));
        let locked = lock
            .split("[[package]]")
            .find(|entry| entry.contains(&format!("name = \"{package}\"\n")))
            .expect("the package");
        let is_locked = |name: &&str| locked.contains(&format!("\"{name}\"")) || locked.contains(&format!("\"{name} "));
        missing.extend(
            names
                .filter(|name| !is_locked(name))
                .map(|name| format!("{package}: {name}")),
        );
    }
    assert!(
        missing.is_empty(),
        "run `cargo update --workspace --manifest-path fuzz/Cargo.toml`: {missing:?}"
    );
}
