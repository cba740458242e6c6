//! The memory of this process, as the operating system counts and limits it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

/// The files that limit a control group. `memory.high` (systemd's `MemoryHigh=`) counts too: beyond it the kernel stalls
/// the process, so a node would miss its heartbeats.
const LIMITS: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/// The lines of a control group's `memory.stat` that the kernel cannot reclaim, in version 2 and in version 1.
const UNRECLAIMABLE: [&str; 8] = [
    "anon",
    "sock",
    "shmem",
    "kernel_stack",
    "pagetables",
    "slab_unreclaimable",
    "total_rss",
    "total_shmem",
];

/// The resident memory of a process, bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Resident {
    /// Heap and stacks.
    pub private_bytes: u64,
    /// Code, which all processes of one program share.
    pub shared_bytes: u64,
}

impl Resident {
    /// That of this process; `None` on other systems than Linux.
    #[must_use]
    pub fn of_self() -> Option<Self> {
        Self::of("self")
    }

    /// That of this process when this was first called.
    #[must_use]
    pub fn at_start() -> Option<Self> {
        static FIRST: OnceLock<Option<Resident>> = OnceLock::new();
        *FIRST.get_or_init(Self::of_self)
    }

    /// That of another process.
    #[must_use]
    pub fn of(pid: impl std::fmt::Display) -> Option<Self> {
        let statm = fs::read_to_string(format!("/proc/{pid}/statm")).ok()?;
        let mut sizes = statm.split(' ').skip(1);
        let mut next = || Some(sizes.next()?.parse::<u64>().ok()? * rustix::param::page_size() as u64);
        let (bytes, shared_bytes) = (next()?, next()?);
        Some(Self {
            private_bytes: bytes.saturating_sub(shared_bytes),
            shared_bytes,
        })
    }

    /// Both kinds together.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.private_bytes + self.shared_bytes
    }
}

/// The limit that applies to this process, and the memory of the machine.
fn limits() -> Option<(u64, u64)> {
    let (mut system, pid) = (System::new().ok()?, sysinfo::get_current_pid().ok()?);
    system.refresh_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, ProcessRefreshKind::nothing());
    let of_process = system.process(pid).and_then(sysinfo::Process::cgroup_limits);
    let limits = of_process.or_else(|| system.cgroup_limits());
    let bytes = limits.map_or(system.total_memory(), |limits| limits.total_memory);
    // `sysinfo` also finds groups that are mounted elsewhere, but ignores `memory.high` and groups without the controller.
    let lowest = own_folder().and_then(|folder| lowest_limit(&folder));
    let bytes = lowest.map_or(bytes, |lowest| lowest.min(bytes));
    (bytes > 0).then_some((bytes, system.total_memory()))
}

/// The memory that this process may use, bytes: the limit of its container or service, or else all of the machine.
#[must_use]
pub fn available_bytes() -> Option<u64> {
    limits().map(|(bytes, _)| bytes)
}

/// The control group of this process. Its limits, and those of the groups above it, also cover other processes and the buffers of sockets.
/// They can be changed while the process runs, so each call reads them.
#[derive(Debug, Clone)]
pub struct ControlGroup {
    folder: PathBuf,
    /// The memory that the process may use if none of these groups has a limit, bytes.
    unlimited_bytes: u64,
}

impl ControlGroup {
    /// `None` if the system has no control groups.
    #[must_use]
    pub fn of_self() -> Option<Self> {
        let (folder, (bytes, of_machine)) = (own_folder()?, limits()?);
        let unlimited_bytes = if lowest_limit(&folder) == Some(bytes) {
            of_machine
        } else {
            bytes
        };
        Some(Self {
            folder,
            unlimited_bytes,
        })
    }

    /// The lowest limit, bytes.
    #[must_use]
    pub fn limit_bytes(&self) -> u64 {
        lowest_limit(&self.folder).unwrap_or(u64::MAX).min(self.unlimited_bytes)
    }

    /// The share of its limit that the fullest group uses, percent. `None` if none has a limit.
    #[must_use]
    pub fn used_percent(&self) -> Option<u64> {
        let percent_of = |group| {
            let limit_bytes = limit_of(group)?.max(1);
            Some(used_bytes(group)?.saturating_mul(100) / limit_bytes)
        };
        with_parents(&self.folder).filter_map(percent_of).max()
    }
}

/// What counts against the limit of `group` and cannot be reclaimed, with the groups below it. That excludes cached files.
fn used_bytes(group: &Path) -> Option<u64> {
    let stat = fs::read_to_string(group.join("memory.stat")).ok()?;
    let rows = stat.lines().filter_map(|line| line.split_once(' '));
    let counted = rows.filter(|(name, _)| UNRECLAIMABLE.contains(name));
    counted.map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
}

fn own_folder() -> Option<PathBuf> {
    let memberships = fs::read_to_string("/proc/self/cgroup").ok()?;
    folder_in(Path::new("/sys/fs/cgroup"), &memberships)
}

fn with_parents(group: &Path) -> impl Iterator<Item = &Path> {
    group.ancestors().take_while(|group| group.join("memory.stat").exists())
}

/// Without a limit, the files of version 2 contain `max`.
fn limit_of(group: &Path) -> Option<u64> {
    let read = |file| fs::read_to_string(group.join(file)).ok()?.trim().parse().ok();
    LIMITS.into_iter().filter_map(read).min()
}

/// The lowest limit of the group in `folder` and of the groups above it, bytes.
fn lowest_limit(folder: &Path) -> Option<u64> {
    with_parents(folder).filter_map(limit_of).min()
}

/// The folder of the memory controller beneath `root`, for a process with these lines of `/proc/self/cgroup`.
fn folder_in(root: &Path, memberships: &str) -> Option<PathBuf> {
    let of_line = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let top = matches!(controllers, "" | "memory").then(|| root.join(controllers))?;
        // A group without the controller counts as its parent, and a container may see its own group at the top.
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        groups
            .map(|group| top.join(group))
            .find(|folder| folder.join("memory.stat").exists())
    };
    memberships.lines().find_map(of_line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_unit_and_its_slices_counts() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("a.slice/b.service")).unwrap();
        let limit_after = |group: &str, file: &str, text: &str| {
            fs::write(root.path().join(group).join("memory.stat"), "").unwrap();
            fs::write(root.path().join(group).join(file), text).unwrap();
            lowest_limit(&folder_in(root.path(), "0::/a.slice/b.service\n").unwrap())
        };
        assert_eq!(limit_after("", "memory.max", "max\n"), None);
        // The unit does not have the controller yet.
        assert_eq!(limit_after("a.slice", "memory.max", "900\n"), Some(900));
        assert_eq!(limit_after("a.slice/b.service", "memory.max", "1000\n"), Some(900));
        assert_eq!(limit_after("a.slice/b.service", "memory.high", "800\n"), Some(800));
        assert_eq!(limit_after("a.slice", "memory.high", "700\n"), Some(700));
    }

    #[test]
    fn a_changed_limit_and_the_usage_of_a_parent_count() {
        let slice = tempfile::tempdir().unwrap();
        let group = ControlGroup {
            folder: slice.path().join("node"),
            unlimited_bytes: 8_000,
        };
        fs::create_dir(&group.folder).unwrap();
        fs::write(group.folder.join("memory.stat"), "anon 100\n").unwrap();
        fs::write(slice.path().join("memory.stat"), "anon 970\n").unwrap();
        let after = |folder: &Path, limit: &str| {
            fs::write(folder.join("memory.max"), limit).unwrap();
            (group.limit_bytes(), group.used_percent())
        };
        assert_eq!(after(&group.folder, "max"), (8_000, None));
        assert_eq!(after(&group.folder, "500"), (500, Some(20)));
        assert_eq!(after(slice.path(), "1000"), (500, Some(97)));
        assert_eq!(after(&group.folder, "max"), (1_000, Some(97)));
        assert_eq!(after(slice.path(), "4000"), (4_000, Some(24)));
    }

    #[test]
    fn a_group_counts_sockets_and_all_its_processes_but_no_cached_files() {
        let version_2 = "anon 100\nfile 9000\nsock 20\nslab_unreclaimable 3\nactive_anon 100\n";
        let version_1 = "rss 70\ntotal_cache 9000\ntotal_rss 123\ntotal_rss_huge 50\n";
        for (memberships, folder, stat) in [
            (
                "0::/system.slice/banyan.service\n",
                "system.slice/banyan.service",
                version_2,
            ),
            ("0::/docker/1f\n", "", version_2),
            ("5:cpu:/a\n4:memory:/a\n0::/\n", "memory/a", version_1),
        ] {
            let root = tempfile::tempdir().unwrap();
            fs::create_dir_all(root.path().join(folder)).unwrap();
            fs::write(root.path().join(folder).join("memory.stat"), stat).unwrap();
            let group = folder_in(root.path(), memberships).unwrap();
            assert_eq!(used_bytes(&group), Some(123), "{memberships}");
        }
    }
}
