//! The structure of the workspace, where the compiler does not enforce it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::root;

/// What each crate or module uses directly.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn read_toml(path: &Path) -> toml::Table {
    toml::from_str(&fs::read_to_string(path).expect("a file")).expect("TOML")
}

/// The dependencies of the libraries and of both programs, without those of their tests.
fn crates() -> Graph {
    let libraries = fs::read_dir(root().join("crates")).expect("the libraries");
    let libraries = libraries.map(|library| library.expect("a library").path());
    let folders = libraries.chain(["node", "cluster-cli"].map(|program| root().join(program)));
    let of_folder = |folder: PathBuf| {
        let manifest = read_toml(&folder.join("Cargo.toml"));
        let name = manifest["package"]["name"].as_str().expect("a name");
        let dependencies = manifest["dependencies"].as_table().expect("a table");
        (name.to_owned(), dependencies.keys().cloned().collect())
    };
    folders.map(of_folder).collect()
}

/// Everything that `name` uses, directly or not.
fn used_by<'a>(name: &str, graph: &'a Graph) -> BTreeSet<&'a str> {
    let (mut used, mut open) = (BTreeSet::new(), Vec::from_iter(&graph[name]));
    while let Some(next) = open.pop() {
        if used.insert(next.as_str()) {
            open.extend(graph.get(next).into_iter().flatten());
        }
    }
    used
}

/// The code in a file or below a folder, without comments and tests.
fn code_in(path: &Path) -> String {
    let name = path.file_stem().expect("a name").to_string_lossy();
    if name.ends_with("_test") || name == "testing" {
        return String::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| code_in(&entry.expect("an entry").path())).collect();
    }
    let text = fs::read_to_string(path).expect("a source file");
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    lines.filter(|line| !line.trim_start().starts_with("//")).collect()
}

/// The words after each `prefix` in `code`: one, or all within braces.
fn named_modules(code: &str, prefix: &str) -> BTreeSet<String> {
    let is_separator = |character: char| !character.is_alphanumeric() && character != '_';
    let names = code
        .split(prefix)
        .skip(1)
        .filter_map(|rest| match rest.strip_prefix('{') {
            Some(list) => list.split('}').next(),
            None => rest.split(is_separator).next(),
        });
    names
        .flat_map(|names| names.split(is_separator))
        .map(str::to_owned)
        .collect()
}

/// The modules in `folder`, whose paths begin with `prefix`.
fn modules(folder: &str, prefix: &str) -> Graph {
    let of_path = |path: PathBuf| {
        let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
        let mut used = named_modules(&code_in(&path), prefix);
        if path.is_dir() {
            used.extend(named_modules(&code_in(&path.join("mod.rs")), "super::"));
        }
        used.remove(&name);
        (name, used)
    };
    let entries = fs::read_dir(root().join(folder)).expect("sources");
    entries.map(|entry| of_path(entry.expect("an entry").path())).collect()
}

#[track_caller]
fn assert_no_cycle(graph: &Graph) {
    let in_cycles = Vec::from_iter(
        graph
            .iter()
            .filter(|(name, _)| used_by(name, graph).contains(name.as_str())),
    );
    assert!(in_cycles.is_empty(), "{in_cycles:?}");
}

/// Each of the other crates has one subject.
#[test]
fn modules_of_different_subjects_have_no_cycle() {
    for name in ["core", "outbound", "runtime", "service", "transport"] {
        assert_no_cycle(&modules(&format!("crates/{name}/src"), "crate::"));
    }
    assert_no_cycle(&modules("node/src", "crate::"));
}

#[test]
fn mqtt_uses_nothing_of_http() {
    let modules = modules("crates/transport/src", "crate::");
    assert_eq!(used_by("mqtt", &modules), BTreeSet::from(["request"]));
}

#[test]
fn resources_of_http_have_no_cycle() {
    let (folder, shared) = (
        "crates/transport/src/http",
        ["connection", "extract", "respond", "routes"],
    );
    let mut resources = modules(folder, "crate::http::");
    resources.retain(|name, _| root().join(folder).join(name).is_dir() && !shared.contains(&name.as_str()));
    assert!(resources["views"].contains("topics"), "imports are found");
    assert_no_cycle(&resources);
}

#[test]
fn banyanctl_contains_no_server() {
    let crates = crates();
    let server = BTreeSet::from([
        "axum",
        "banyan-broker",
        "banyan-function",
        "banyan-service",
        "banyan-views",
    ]);
    assert!(used_by("banyan-node", &crates).is_superset(&server));
    assert_eq!(&used_by("banyan-cli", &crates) & &server, BTreeSet::new());
}

#[test]
fn deterministic_crates_have_no_runtime() {
    let crates = crates();
    for name in ["banyan-core", "banyan-index", "banyan-mqtt", "banyan-steps"] {
        let runtime = BTreeSet::from(["rand", "tokio", "tracing"]);
        assert_eq!(&used_by(name, &crates) & &runtime, BTreeSet::new(), "{name}");
    }
}

#[test]
fn wrapped_libraries_are_used_in_one_place() {
    let crates = crates();
    for (library, wrapper) in [
        ("fjall", "banyan-storage"),
        ("openraft", "banyan-consensus"),
        ("prometheus-client", "banyan-runtime"),
        ("rquickjs", "banyan-function"),
    ] {
        let users = crates.keys().filter(|name| crates[*name].contains(library));
        assert_eq!(Vec::from_iter(users), [wrapper], "{library}");
    }
}
