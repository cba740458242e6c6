//! Memory and disk of servers (Linux). What cannot be read counts as 0: processes and files come and go.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// The number after `name` in a file of `/proc/PROCESS`.
fn counter(process: u32, file: &str, name: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok())
        .unwrap_or(0)
}

/// The bytes that `process` has written to disks.
pub(super) fn written_bytes(process: u32) -> u64 {
    counter(process, "io", "write_bytes:")
}

/// The resident memory of `process`, with the private memory of its children.
pub(super) fn memory_bytes(process: u32) -> u64 {
    let children = fs::read_to_string(format!("/proc/{process}/task/{process}/children")).unwrap_or_default();
    let children = children.split_whitespace().filter_map(|child| child.parse().ok());
    let of_children: u64 = children.map(|child| counter(child, "status", "RssAnon:")).sum();
    (counter(process, "status", "VmRSS:") + of_children) * 1024
}

/// The space that the files below `folder` take.
pub(super) fn disk_bytes(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let bytes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.blocks() * 512),
    });
    bytes.sum()
}

/// The part of the files below `folder` that the system keeps in its page cache. Needs `fincore` of util-linux.
pub(super) fn cached_bytes(folder: &Path) -> u64 {
    let each_file = "-type f -exec fincore --bytes --noheadings --output RES {} +".split(' ');
    let output = Command::new("find").arg(folder).args(each_file).output();
    let text = String::from_utf8(output.map(|output| output.stdout).unwrap_or_default()).unwrap_or_default();
    text.lines().filter_map(|line| line.trim().parse::<u64>().ok()).sum()
}
