//! Waits for the work that a system does after a load, such as compaction. It would slow down the system that is measured next.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::cpu::CpuMeter;
use super::system::System;

/// A system is idle if its servers together take less than `CPU_TIME_MAX` during `INTERVAL`.
const INTERVAL: Duration = Duration::from_millis(100);
const CPU_TIME_MAX: Duration = Duration::from_millis(25);
/// A system that stays busy for longer counts as one of the other programs in the next measurements.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Returns when `system` is idle, or after a time limit.
pub(super) async fn wait_until_idle(system: &System) {
    let processes = system.members.iter().map(|member| member.process.id());
    let mut meters: Vec<CpuMeter> = processes.map(CpuMeter::new).collect();
    if !becomes_idle(|| meters.iter_mut().map(CpuMeter::read).sum()).await {
        eprintln!("{} is still busy {} s after its load", system.label, WAIT_MAX.as_secs());
    }
}

/// `cpu_time` reads the total so far.
async fn becomes_idle(mut cpu_time: impl FnMut() -> Duration) -> bool {
    let idle = async {
        loop {
            let before = cpu_time();
            sleep(INTERVAL).await;
            if cpu_time().saturating_sub(before) < CPU_TIME_MAX {
                return;
            }
        }
    };
    timeout(WAIT_MAX, idle).await.is_ok()
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waits_for_the_end_of_the_work_up_to_a_limit() {
        let work = Duration::from_secs(3);
        for (busy_for, is_idle, waited) in [
            (Duration::ZERO, true, INTERVAL),
            (work, true, work + INTERVAL),
            (2 * WAIT_MAX, false, WAIT_MAX),
        ] {
            let begun = Instant::now();
            // Heartbeats take a twentieth of a processor.
            let cpu_time = || begun.elapsed().min(busy_for) + begun.elapsed() / 20;
            assert_eq!((becomes_idle(cpu_time).await, begun.elapsed()), (is_idle, waited));
        }
    }
}
