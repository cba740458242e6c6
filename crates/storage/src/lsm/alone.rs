//! Lets a test count the threads and the memory of its process.

use std::fs;
use std::process::Command;

const MARK: &str = "BANYAN_TEST_IS_ALONE";

/// Runs `test`, the body of the current test, in a process without other tests.
pub(super) fn run(test: impl FnOnce()) {
    if std::env::var_os(MARK).is_some() {
        return test();
    }
    let name = std::thread::current().name().expect("the name of the test").to_owned();
    let mut command = Command::new(std::env::current_exe().expect("the test program"));
    let output = command
        .args(["--exact", &name])
        .env(MARK, "1")
        .output()
        .expect("starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("ok. 1 passed"), "{text}");
}

pub(super) fn thread_count() -> u64 {
    status("Threads:")
}

/// The most resident memory that `work` adds, MiB.
pub(super) fn peak_mib(work: impl FnOnce()) -> u64 {
    fs::write("/proc/self/clear_refs", "5").expect("resets the peak");
    let before_kib = status("VmHWM:");
    work();
    status("VmHWM:").saturating_sub(before_kib) / 1024
}

fn status(field: &str) -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("readable");
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(field)?.split_whitespace().next());
    value.and_then(|value| value.parse().ok()).expect("a number")
}
