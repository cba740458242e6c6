//! The operating system's values for this process: memory, CPU time, open files, files on disk.

use std::fs;
use std::path::Path;

use super::Families;
use super::sample::{counter, gauge};
use crate::memory::Resident;

/// Size of all files in `directory` and below, bytes. Files that disappear meanwhile are ignored.
fn bytes_in(directory: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else {
        return 0;
    };
    entries
        .filter_map(Result::ok)
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
            Ok(metadata) => metadata.len(),
            Err(_) => 0,
        })
        .sum()
}

/// Free space for the node on the file system of `directory`, and its total size, bytes.
#[must_use]
pub fn disk_space(directory: &Path) -> Option<(u64, u64)> {
    let told = rustix::fs::statvfs(directory).ok()?;
    Some((
        told.f_bavail.saturating_mul(told.f_frsize),
        told.f_blocks.saturating_mul(told.f_frsize),
    ))
}

/// The number of files that the file system of `directory` can still create, if it has a fixed number of them.
#[must_use]
pub fn free_inodes(directory: &Path) -> Option<u64> {
    let status = rustix::fs::statvfs(directory).ok()?;
    (status.f_files > 0).then_some(status.f_favail)
}

/// CPU time of this process, seconds, and its start time, seconds since the Unix epoch.
fn times() -> Option<(f64, f64)> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The program's name is in parentheses and may contain spaces.
    let fields: Vec<_> = stat.rsplit_once(')')?.1.split_ascii_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let ticks = rustix::param::clock_ticks_per_second() as f64;
    let used_s = (field(14)? + field(15)?) as f64 / ticks;
    let boot_s: u64 = fs::read_to_string("/proc/stat")
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix("btime "))?
        .parse()
        .ok()?;
    Some((used_s, boot_s as f64 + field(22)? as f64 / ticks))
}

fn open_files_max() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// Adds the values of this process, under the names that all Prometheus clients use, and of the disk with its data
/// directory. Reads files, and blocks meanwhile.
#[rustfmt::skip] // one line a row
pub fn gather(families: &mut Families, data_dir: &Path) {
    let (used_s, started_s) = times().unzip();
    let open_count = fs::read_dir("/proc/self/fd").ok().map(Iterator::count);
    families.add([
        counter("process_cpu", used_s, "Time that the process has had a processor.").seconds(),
        gauge("process_start_time", started_s, "When the process began, since the Unix epoch.").seconds(),
        gauge("process_resident_memory", Resident::of_self().map(Resident::bytes), "Memory of the process that is in use.").bytes(),
        gauge("process_open_fds", open_count, "Files and sockets that are open."),
        gauge("process_max_fds", open_files_max(), "Files and sockets that may be open."),
    ]);
    families.add(["log", "state", "views"].map(|part| {
        gauge("banyan_disk_used", bytes_in(&data_dir.join(part)), "Files of the log and of the state.").bytes().label("part", part)
    }));
    let (free, size) = disk_space(data_dir).unzip();
    families.add([
        gauge("banyan_disk_free", free, "What is free on the file system of the data directory.").bytes(),
        gauge("banyan_disk_size", size, "Size of the file system of the data directory.").bytes(),
    ]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_is_there() {
        let mut families = Families::default();
        gather(&mut families, &std::env::temp_dir());
        let names: Vec<_> = families.into_inner().iter().map(|family| family.name).collect();
        for name in [
            "process_cpu",
            "process_start_time",
            "process_resident_memory",
            "process_open_fds",
            "process_max_fds",
            "banyan_disk_free",
        ] {
            assert!(names.contains(&name), "{name}: {names:?}");
        }
    }
}
