//! Finds the clients to which the same thing keeps happening, for an alarm that names them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::counts::quoted;

/// Further identifiers are counted once there is room.
const IDENTIFIERS_MAX: usize = 10_000;
/// Identifiers that the alarm names.
const NAMED_MAX: usize = 3;
/// Characters of a remark that are kept.
const REMARK_CHARS_MAX: usize = 200;

/// The current series of one kind of incident at this node, by client.
#[derive(Debug)]
pub(super) struct Series {
    /// The text in front of the clients.
    subject: &'static str,
    /// Incidents with shorter pauses than this form a series.
    pause_max: Duration,
    /// The shortest series that raises the alarm.
    length_min: u64,
    runs: BTreeMap<String, Run>,
}

#[derive(Debug)]
struct Run {
    length: u64,
    last: Instant,
    /// About the first incident; may be empty.
    remark: String,
}

impl Series {
    /// Connections that displace each other. A device on a bad network causes a few takeovers by itself.
    pub(super) const fn of_takeovers() -> Self {
        Self::new("clients keep displacing each other as", Duration::from_mins(1), 10)
    }

    /// Refused messages that were acknowledged.
    pub(super) const fn of_dropped_writes() -> Self {
        Self::new(
            "refused messages are acknowledged and dropped, from",
            Duration::from_mins(5),
            1,
        )
    }

    /// Writes that have lost by their timestamps.
    pub(super) const fn of_late_writes() -> Self {
        Self::new(
            "writes keep losing by their timestamps, from",
            Duration::from_mins(15),
            5,
        )
    }

    const fn new(subject: &'static str, pause_max: Duration, length_min: u64) -> Self {
        Self {
            subject,
            pause_max,
            length_min,
            runs: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, client_id: &str, remark: &str, now: Instant) {
        if let Some(run) = self.runs.get_mut(client_id) {
            run.length += 1;
            run.last = now;
        } else if self.runs.len() < IDENTIFIERS_MAX {
            let remark = remark.chars().take(REMARK_CHARS_MAX).collect();
            self.runs.insert(
                client_id.to_owned(),
                Run {
                    length: 1,
                    last: now,
                    remark,
                },
            );
        }
    }

    /// Removes the series that have ended, and returns the detail of the alarm. To be called once a second.
    pub(super) fn check(&mut self, now: Instant) -> Option<String> {
        self.runs.retain(|_, run| now < run.last + self.pause_max);
        let mut long = Vec::from_iter(self.runs.iter().filter(|(_, run)| run.length >= self.length_min));
        long.sort_by_key(|(_, run)| Reverse(run.length));
        let describe = |(client_id, run): &(&String, &Run)| match run.remark.is_empty() {
            true => quoted(client_id),
            false => format!("{} ({})", quoted(client_id), run.remark.escape_debug()),
        };
        let names = Vec::from_iter(long.iter().take(NAMED_MAX).map(describe)).join(", ");
        match long.len() {
            0 => None,
            1..=NAMED_MAX => Some(format!("{} {names}", self.subject)),
            count => Some(format!("{} {names} and {} more", self.subject, count - NAMED_MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE_MAX: Duration = Duration::from_mins(1);
    const SERIES_MIN: u64 = 10;

    #[test]
    fn only_a_long_series_raises_the_alarm() {
        let (mut takeovers, mut now) = (Series::of_takeovers(), Instant::now());
        for round in 1..=3 * SERIES_MIN {
            takeovers.add("twin\n", "", now);
            if round % 3 == 0 {
                takeovers.add("in a tunnel", "", now);
            }
            now += PAUSE_MAX / 2;
            let expected = (round >= SERIES_MIN).then_some(r#"clients keep displacing each other as "twin\n""#);
            assert_eq!(takeovers.check(now).as_deref(), expected);
        }
        assert_eq!(takeovers.check(now + PAUSE_MAX), None);
        assert!(takeovers.runs.is_empty());
    }

    #[test]
    fn many_identifiers_stay_within_bounds() {
        let (mut takeovers, now) = (Series::of_takeovers(), Instant::now());
        for number in (0..IDENTIFIERS_MAX + 5)
            .cycle()
            .take(SERIES_MIN as usize * (IDENTIFIERS_MAX + 5))
        {
            takeovers.add(&number.to_string(), "", now);
        }
        takeovers.add("77", "", now);
        let detail = takeovers.check(now).unwrap();
        assert!(detail.ends_with(r#"as "77", "0", "1" and 9997 more"#), "{detail}");
    }
}
