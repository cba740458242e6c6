//! Wall-clock time. Monotonic time is tokio's clock, which the simulator controls itself.

/// Wall-clock time.
pub trait Clock: Send + Sync {
    /// Microseconds since the Unix epoch. May jump; no safety property depends on it.
    fn now_us(&self) -> u64;
}

/// The operating system's clock.
#[derive(Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the clock that all others use")]
    fn now_us(&self) -> u64 {
        let elapsed = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX)
    }
}

/// Formats a duration in its largest unit, rounded.
#[must_use]
pub fn format_rough(duration_us: u64) -> String {
    let (unit_s, unit) = match duration_us / 1_000_000 {
        0..120 => (1.0, "s"),
        120..7_200 => (60.0, "min"),
        7_200..172_800 => (3_600.0, "h"),
        _ => (86_400.0, "days"),
    };
    format!("{:.0} {unit}", duration_us as f64 / 1e6 / unit_s)
}
