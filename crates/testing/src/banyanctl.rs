//! Runs the program `banyanctl` as a user does.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;
use std::time::SystemTime;

use rustix::fs::{Mode, OFlags};
use rustix::pty::{self, OpenptFlags};

use super::cluster::Cluster;
use super::programs;

/// The libraries in `crates` that the program contains.
const LIBRARIES: &str = "api backup consensus core mqtt peer runtime security settings storage";

/// Output and exit code of a command.
#[derive(Debug)]
pub struct Ran {
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    /// The exit code.
    pub code: i32,
}

/// Runs `banyanctl` with `line`, split at spaces, against the nodes `asked` of `cluster`, and prints line and output.
pub fn run(cluster: &Cluster, asked: &[usize], line: &str) -> Ran {
    let ran = run_quietly(cluster, asked, line);
    ran.show(line);
    ran
}

/// As [`run`], without printing.
pub fn run_quietly(cluster: &Cluster, asked: &[usize], line: &str) -> Ran {
    let endpoints: Vec<String> = asked
        .iter()
        .map(|&index| format!("http://{}", cluster.http(index)))
        .collect();
    run_at(&endpoints.join(","), line)
}

/// Runs `banyanctl` with `line`, split at spaces, against the nodes at `endpoints`.
pub fn run_at(endpoints: &str, line: &str) -> Ran {
    run_with_input(endpoints, line.split_ascii_whitespace(), "")
}

/// Runs `banyanctl` with `words` against the nodes at `endpoints`, and with `input` as its standard input.
pub fn run_with_input<'a>(endpoints: &str, words: impl IntoIterator<Item = &'a str>, input: &str) -> Ran {
    let mut child = Command::new(program())
        .env("BANYAN_ENDPOINT", endpoints)
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("banyanctl runs");
    let mut stdin = child.stdin.take().expect("it is piped");
    // It may not read anything.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().expect("banyanctl ends").into()
}

/// Runs `banyanctl` with `words` against the nodes at `endpoints`, and returns what it has written to its terminal.
pub fn run_on_terminal(endpoints: &str, words: &[&str]) -> String {
    let screen = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a pseudo-terminal");
    let name = pty::grantpt(&screen)
        .and(pty::unlockpt(&screen))
        .and(pty::ptsname(&screen, Vec::new()));
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = rustix::fs::open(name.expect("its name"), flags, Mode::empty()).expect("its other side");
    let mut child = Command::new(program())
        .env("BANYAN_ENDPOINT", endpoints)
        .args(words)
        .stdin(Stdio::null())
        .stdout(terminal.try_clone().expect("a descriptor"))
        .stderr(terminal)
        .spawn()
        .expect("banyanctl runs");
    let mut shown = Vec::new();
    // Linux reports the end of the output as an error.
    let _ = fs::File::from(screen).read_to_end(&mut shown);
    child.wait().expect("banyanctl ends");
    String::from_utf8(shown).expect("text")
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
        Self {
            stdout: text(output.stdout),
            stderr: text(output.stderr),
            code: output.status.code().expect("an exit code"),
        }
    }
}

impl Ran {
    /// Prints the command `line` and its output, as a terminal does.
    pub fn show(&self, line: &str) {
        println!("$ banyanctl {line}");
        print!("{}{}", self.stdout, self.stderr);
        if self.code != 0 {
            println!("[exit code {}]", self.code);
        }
        println!();
    }
}

/// As [`run`]; the command must succeed.
pub fn ok(cluster: &Cluster, asked: &[usize], line: &str) -> String {
    let ran = run(cluster, asked, line);
    assert_eq!(ran.code, 0, "banyanctl {line}: {}", ran.stderr);
    ran.stdout
}

/// The program from the build directory of the node under test. It belongs to another package: `cargo test --workspace`
/// builds it; if it is missing or older than its sources, it is built here.
pub fn program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| {
        let folder = programs::folder();
        let program = folder.join("banyanctl");
        if !is_fresh(&program) {
            build_in(&folder);
        }
        program
    })
}

/// Whether `program` is newer than all sources of its package and of its libraries. cargo's own list of them is
/// missing after `cargo test`.
fn is_fresh(program: &Path) -> bool {
    let Ok(built_at) = fs::metadata(program).and_then(|metadata| metadata.modified()) else {
        return false;
    };
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let libraries = LIBRARIES.split(' ').map(|name| workspace.join("crates").join(name));
    let mut packages = libraries.chain([workspace.join("cluster-cli")]);
    packages.all(|package| is_unchanged_since(&package.join("src"), built_at))
}

fn is_unchanged_since(directory: &Path, built_at: SystemTime) -> bool {
    let mut entries = fs::read_dir(directory).expect("a directory of sources");
    entries.all(|entry| {
        let path = entry.expect("a source").path();
        match path.is_dir() {
            true => is_unchanged_since(&path, built_at),
            false => fs::metadata(&path)
                .and_then(|metadata| metadata.modified())
                .is_ok_and(|at| at <= built_at),
        }
    })
}

fn build_in(folder: &Path) {
    let target = folder.parent().expect("the target folder");
    let profile = match folder.file_name().and_then(|name| name.to_str()) {
        Some("debug") | None => "dev",
        Some(profile) => profile,
    };
    let mut build = Command::new(env!("CARGO"));
    // CI sets this to time each test. Build scripts of dependencies read it, and would compile everything again.
    build.env_remove("RUSTC_BOOTSTRAP");
    // cargo has set these for the test. The build script of ring depends on them, and would rebuild all that uses it.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") || text == "OUT_DIR" {
            build.env_remove(name);
        }
    }
    // With the features of the whole workspace, like its tests: otherwise all dependencies would be compiled again.
    build
        .args(["build", "--quiet", "--workspace", "--bin", "banyanctl"])
        .args(["--profile", profile, "--target-dir"])
        .arg(target)
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    assert!(build.status().expect("cargo runs").success(), "banyanctl is built");
}
