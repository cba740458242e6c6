//! CPU time of a process, from the scheduler's counters of its threads, and of the whole machine (Linux).

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rustix::param::clock_ticks_per_second;

/// Reads the CPU time of one process. `/proc/PID/stat` counts in steps of 10 ms, so this adds up
/// `/proc/PID/task/*/schedstat`, which is exact, and remembers threads that have ended since the last reading.
#[derive(Debug)]
pub(super) struct CpuMeter {
    tasks: PathBuf,
    /// Nanoseconds on a CPU, by thread id.
    threads: BTreeMap<u32, u64>,
    /// Of earlier threads whose id was used again.
    replaced_ns: u64,
}

impl CpuMeter {
    /// A meter for process `pid`.
    pub(super) fn new(pid: u32) -> Self {
        Self {
            tasks: PathBuf::from(format!("/proc/{pid}/task")),
            threads: BTreeMap::new(),
            replaced_ns: 0,
        }
    }

    /// Time on a CPU since the start of the process; it may lack what threads did just before their end.
    pub(super) fn read(&mut self) -> Duration {
        for entry in fs::read_dir(&self.tasks).into_iter().flatten().flatten() {
            let id = entry.file_name().to_str().and_then(|name| name.parse().ok());
            let text = fs::read_to_string(entry.path().join("schedstat")).ok();
            if let (Some(id), Some(ns)) = (id, text.as_deref().and_then(running_ns)) {
                self.note(id, ns);
            }
        }
        Duration::from_nanos(self.replaced_ns + self.threads.values().sum::<u64>())
    }

    fn note(&mut self, id: u32, ns: u64) {
        let before = self.threads.insert(id, ns).unwrap_or(0);
        if before > ns {
            self.replaced_ns += before;
        }
    }
}

/// The first number of a `schedstat` file: time on a CPU, ns. The others are waiting time and number of time slices.
fn running_ns(schedstat: &str) -> Option<u64> {
    schedstat.split_whitespace().next()?.parse().ok()
}

/// CPU time of the whole machine since its start, in ticks of [`clock_ticks_per_second`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct MachineTime {
    busy: u64,
    /// The part of `busy` in which the host of a virtual machine has run something else.
    stolen: u64,
    total: u64,
}

impl MachineTime {
    /// Reads it; zeros if the system does not provide it.
    pub(super) fn now() -> Self {
        let text = fs::read_to_string("/proc/stat").unwrap_or_default();
        Self::parse(&text).unwrap_or_default()
    }

    /// `cpu` and the times in mode user, nice, system, idle, waiting for the disk, and others that are busy.
    fn parse(stat: &str) -> Option<Self> {
        let times = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
        // The last two, of guests, are part of the first two.
        let times: Vec<u64> = times.take(8).map(|ticks| ticks.parse().ok()).collect::<Option<_>>()?;
        let total = times.iter().sum();
        let idle = times.get(3)? + times.get(4)?;
        Some(Self {
            busy: total - idle,
            stolen: times.get(7).copied().unwrap_or(0),
            total,
        })
    }

    /// The part of all processors, 0 to 1, that the host has taken away since `before`.
    pub(super) fn stolen_since(self, before: Self) -> f64 {
        self.stolen.saturating_sub(before.stolen) as f64 / self.total.saturating_sub(before.total).max(1) as f64
    }

    /// The part of all processors, 0 to 1, that has been busy since `before` with other things than those that took
    /// `own`.
    pub(super) fn others_since(self, before: Self, own: Duration) -> f64 {
        let total = self.total.saturating_sub(before.total);
        if total == 0 {
            return 0.0;
        }
        let own_ticks = own.as_secs_f64() * clock_ticks_per_second() as f64;
        let others = self.busy.saturating_sub(before.busy) as f64 - own_ticks;
        (others / total as f64).clamp(0.0, 1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_time_on_cpu() {
        assert_eq!(running_ns("123456789 55 7\n"), Some(123_456_789));
        assert_eq!(running_ns(""), None);
        assert_eq!(running_ns("x 1 2"), None);
    }

    #[test]
    fn ended_threads_still_count() {
        let mut meter = CpuMeter::new(u32::MAX);
        meter.note(1, 500);
        meter.note(2, 30);
        meter.note(1, 700);
        meter.note(2, 5); // another thread with the same id
        assert_eq!(meter.read(), Duration::from_nanos(700 + 30 + 5));
    }

    #[test]
    fn other_programs_are_what_remains() {
        let before = MachineTime::parse("cpu  100 0 100 800 0 0 0 0 0 0\ncpu0 1 2").unwrap();
        let after = MachineTime::parse("cpu  150 10 120 900 10 5 5 0 0 0\n").unwrap();
        assert_eq!((after.busy - before.busy, after.total - before.total), (90, 200));
        let own = Duration::from_secs(50) / clock_ticks_per_second() as u32;
        assert!((after.others_since(before, own) - 0.2).abs() < 1e-6);
        assert_eq!(after.others_since(before, own * 10), 0.0);
        let robbed = MachineTime::parse("cpu  150 0 100 900 0 0 0 50 0 0").unwrap();
        assert_eq!((robbed.stolen_since(before), after.stolen_since(before)), (0.25, 0.0));
        assert_eq!(MachineTime::parse("intr 1 2 3"), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn own_time_increases() {
        let mut meter = CpuMeter::new(std::process::id());
        let before = meter.read();
        assert!(before > Duration::ZERO);
        while meter.read() < before + Duration::from_millis(2) {
            std::hint::black_box((0..10_000_u64).sum::<u64>());
        }
    }
}
