//! Runs a line of a script, at a terminal or without one.

use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::{launcher, wait};
use rustix::fs::{Mode, OFlags};
use rustix::pty::{self, OpenptFlags};
use tempfile::TempDir;

/// The commands of a line. `plain` ignores the style, and `root` has the token in the file `token`.
const PRELUDE: &str = r#"
plain() { timeout 120 "$CTL" "$@"; }
banyanctl() { plain $OUTPUT "$@"; }
root() { banyanctl --token-file token "$@"; }
"#;

/// How a script runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Input and output are a terminal, at which every question is answered with `yes`.
    Terminal,
    /// There is no input, and the output goes to a pipe.
    Pipe,
    /// As `Pipe`, with `-o json`.
    Json,
}

/// The result of a line.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) code: i32,
    /// Whether it has read from its terminal.
    pub(super) has_asked: bool,
    /// At a terminal, also standard error.
    pub(super) stdout: String,
    #[expect(dead_code, reason = "a failed test prints it")]
    stderr: String,
}

/// A folder in which lines run with one `banyanctl`, against the first node of a cluster.
pub(super) struct Shell<'a> {
    pub(super) cluster: &'a Cluster,
    program: &'a Path,
    folder: TempDir,
}

impl<'a> Shell<'a> {
    pub(super) fn new(cluster: &'a Cluster, program: &'a Path) -> Self {
        let folder = TempDir::new().unwrap();
        Self {
            cluster,
            program,
            folder,
        }
    }

    pub(super) fn run(&self, style: Style, line: &str) -> Outcome {
        let mut command = launcher::command("sh");
        command
            .args(["-c", &format!("{PRELUDE}{line}")])
            .current_dir(&self.folder)
            .env("CTL", self.program)
            .env("OUTPUT", if style == Style::Json { "-o json" } else { "" })
            .env("BANYAN_ENDPOINT", self.cluster.url(0, ""));
        if style == Style::Terminal {
            return at_terminal(command);
        }
        let output = command.stdin(Stdio::null()).output().expect("sh runs");
        Outcome {
            code: output.status.code().expect("an exit code"),
            has_asked: false,
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

fn at_terminal(mut command: Command) -> Outcome {
    let screen =
        pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).expect("a pseudo-terminal");
    let name = pty::grantpt(&screen)
        .and(pty::unlockpt(&screen))
        .and(pty::ptsname(&screen, Vec::new()));
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = rustix::fs::open(name.expect("its name"), flags, Mode::empty()).expect("its other side");
    let mut screen = File::from(screen);
    // The answers are typed ahead. A line that has asked leaves fewer.
    let answers = "yes\n".repeat(4);
    screen.write_all(answers.as_bytes()).unwrap();
    let has_all_answers = || rustix::io::ioctl_fionread(&terminal).unwrap() == answers.len() as u64;
    wait::until("the typed answers", Duration::from_secs(60), || {
        has_all_answers().then_some(())
    });
    let reader = std::thread::spawn(move || {
        let mut shown = Vec::new();
        // Linux reports the end of the output as an error.
        let _ = screen.read_to_end(&mut shown);
        String::from_utf8_lossy(&shown).into_owned()
    });
    let side = || terminal.try_clone().expect("a descriptor");
    let status = command.stdin(side()).stdout(side()).stderr(side()).status();
    let has_asked = !has_all_answers();
    drop((command, terminal));
    Outcome {
        code: status.expect("sh runs").code().expect("an exit code"),
        has_asked,
        stdout: reader.join().unwrap(),
        stderr: String::new(),
    }
}
