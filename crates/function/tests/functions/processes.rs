//! The life cycle of function processes.

use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use banyan_function::{ChildProcesses, Engine, EngineError, Function, Purpose, VERSION};
use rustix::process::{Pid, Signal, getpriority_process, kill_process};
use tempfile::TempDir;

use crate::{PROGRAM, input, map_all};

/// One built-in call that runs for years without counting a step.
const ENDLESS_CALL: &str = "[].reverse.call({length: 2 ** 53 - 1})";

/// A shell script in place of the program. `$run` is the number of its start, from 1.
struct Script(TempDir);

impl Script {
    fn new(body: &str) -> Self {
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let text = format!("#!/bin/sh\nulimit -c 0; echo $$ >> \"$0.pids\"; run=$(wc -l < \"$0.pids\")\n{body}\n");
        fs::write(folder.path().join("text"), text).unwrap();
        // Another process writes the executable: a concurrent fork could inherit our descriptor and cause ETXTBSY.
        assert!(
            Command::new("install")
                .args(["text", "script"])
                .current_dir(&folder)
                .status()
                .unwrap()
                .success()
        );
        Self(folder)
    }

    fn real() -> Self {
        Self::new(&format!("exec '{PROGRAM}'"))
    }

    /// The first `count` processes accept any function and run `commands` instead of answering a request.
    fn failing(count: usize, commands: &str) -> Self {
        let handshake = format!(r"printf '\0\0\0\2\0\{VERSION:o}\0\0\0\1\0'; head -c 30 > /dev/null");
        Self::new(&format!(
            "[ $run -gt {count} ] && exec '{PROGRAM}'\n{handshake}\n{commands}"
        ))
    }

    fn start(&self, source: &str) -> Box<dyn Function> {
        ChildProcesses::new(self.0.path().join("script"))
            .start(source, Purpose::Trial)
            .unwrap()
    }

    fn latest_pid(&self) -> Pid {
        let pids = fs::read_to_string(self.0.path().join("script.pids")).unwrap();
        Pid::from_raw(pids.lines().last().unwrap().parse().unwrap()).unwrap()
    }
}

fn successes(function: &mut dyn Function) -> Vec<bool> {
    map_all(function, &["1", "2", "3"].map(input))
        .iter()
        .map(|output| output.rows.is_ok())
        .collect()
}

#[test]
fn process_is_confined_and_reaped() {
    let script = Script::real();
    let function = script.start("doc => {}");
    let folder = Path::new("/proc").join(script.latest_pid().to_string());
    assert!(!fs::read_to_string(folder.join("environ")).unwrap().contains("CARGO"));
    // The test itself may run under a filter.
    let filters = |folder: &Path| {
        let status = fs::read_to_string(folder.join("status")).unwrap();
        status
            .lines()
            .find_map(|line| line.strip_prefix("Seccomp_filters:")?.trim().parse::<u32>().ok())
            .unwrap()
    };
    for thread in fs::read_dir(folder.join("task")).unwrap().map(Result::unwrap) {
        assert_eq!(filters(&thread.path()), filters(Path::new("/proc/self")) + 1);
        let id = Pid::from_raw(thread.file_name().to_str().unwrap().parse().unwrap());
        assert!(getpriority_process(id).unwrap() >= 10);
    }
    drop(function);
    assert!(!folder.exists());
}

#[test]
fn dead_process_is_replaced_without_a_fault() {
    let script = Script::real();
    let mut function = script.start("doc => {}");
    for signal in [Signal::KILL, Signal::ABORT, Signal::KILL, Signal::TERM] {
        kill_process(script.latest_pid(), signal).unwrap();
        assert_eq!(successes(&mut *function), [true; 3]);
    }
}

#[test]
fn second_crash_is_a_fault_of_one_record() {
    assert_eq!(
        successes(&mut *Script::failing(1, "kill -SEGV $$").start("doc => {}")),
        [true; 3]
    );
    assert_eq!(
        successes(&mut *Script::failing(2, "kill -SEGV $$").start("doc => {}")),
        [false, true, true]
    );
}

#[test]
fn repeated_kills_and_invalid_replies_are_never_faults() {
    for (commands, expected) in [
        ("kill -KILL $$", "SIGKILL"),
        (r"printf '\377\377\377\377'", "too long"),
        (r"printf '\0\0\0\2\0\0'", "0 outputs"),
        (r"printf '\0\0\0\13\1\2\375\0\0\0\0\0\1\0\0'", "LimitExceeded"),
    ] {
        let script = Script::failing(3, commands);
        let mut function = script.start("doc => {}");
        let error = function.map(&[input("1")]).unwrap_err();
        assert!(
            matches!(&error, EngineError::Unavailable(reason) if reason.contains(expected)),
            "{error}"
        );
        assert_eq!(successes(&mut *function), [true; 3]);
    }
}

#[test]
fn missing_program_is_unavailable() {
    let folder = tempfile::tempdir().unwrap();
    let result = ChildProcesses::new(folder.path().join("absent")).start("doc => {}", Purpose::Index);
    assert!(matches!(result, Err(EngineError::Unavailable(_))));
}

#[test]
fn silent_process_is_killed() {
    let script = Script::real();
    let mut function = script.start(&format!("doc => doc || {ENDLESS_CALL}"));
    assert_eq!(function.map(&[input("0")]), Err(EngineError::Silent));
    assert!(!Path::new("/proc").join(script.latest_pid().to_string()).exists());
    assert_eq!(successes(&mut *function), [true; 3]);
}

#[test]
fn busy_process_exits_when_its_input_closes() {
    let mut child = Command::new(PROGRAM)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0; 6]).unwrap();
    let request = bincode::serde::encode_to_vec((ENDLESS_CALL, Purpose::Index), bincode::config::standard()).unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat())
        .unwrap();
    assert!(child.wait().unwrap().success());
}
