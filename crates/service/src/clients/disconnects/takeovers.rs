//! Finds the client identifiers whose connections keep displacing each other.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::counts::quoted;

/// Takeovers with shorter pauses than this form a series.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The shortest series that raises the alarm. A device on a bad network causes a few takeovers by itself.
const SERIES_MIN: u64 = 10;
/// Further identifiers are counted once there is room.
const IDENTIFIERS_MAX: usize = 10_000;
/// Identifiers that the alarm names.
const NAMED_MAX: usize = 3;

/// The length and the end of each current series at this node.
#[derive(Debug, Default)]
pub(super) struct Takeovers(BTreeMap<String, (u64, Instant)>);

impl Takeovers {
    pub(super) fn add(&mut self, client_id: &str, now: Instant) {
        if let Some((count, last)) = self.0.get_mut(client_id) {
            *count += 1;
            *last = now;
        } else if self.0.len() < IDENTIFIERS_MAX {
            self.0.insert(client_id.to_owned(), (1, now));
        }
    }

    /// Removes the series that have ended, and returns the detail of the alarm. To be called once a second.
    pub(super) fn check(&mut self, now: Instant) -> Option<String> {
        self.0.retain(|_, (_, last)| now < *last + PAUSE_MAX);
        let mut long = Vec::from_iter(self.0.iter().filter(|(_, (count, _))| *count >= SERIES_MIN));
        long.sort_by_key(|(_, (count, _))| Reverse(*count));
        let names = Vec::from_iter(long.iter().take(NAMED_MAX).map(|(client_id, _)| quoted(client_id))).join(", ");
        match long.len() {
            0 => None,
            1..=NAMED_MAX => Some(format!("clients keep displacing each other as {names}")),
            count => Some(format!(
                "clients keep displacing each other as {names} and {} more",
                count - NAMED_MAX
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_series_raises_the_alarm() {
        let (mut takeovers, mut now) = (Takeovers::default(), Instant::now());
        for round in 1..=3 * SERIES_MIN {
            takeovers.add("twin\n", now);
            if round % 3 == 0 {
                takeovers.add("in a tunnel", now);
            }
            now += PAUSE_MAX / 2;
            let expected = (round >= SERIES_MIN).then_some(r#"clients keep displacing each other as "twin\n""#);
            assert_eq!(takeovers.check(now).as_deref(), expected);
        }
        assert_eq!(takeovers.check(now + PAUSE_MAX), None);
        assert!(takeovers.0.is_empty());
    }

    #[test]
    fn many_identifiers_stay_within_bounds() {
        let (mut takeovers, now) = (Takeovers::default(), Instant::now());
        for number in (0..IDENTIFIERS_MAX + 5)
            .cycle()
            .take(SERIES_MIN as usize * (IDENTIFIERS_MAX + 5))
        {
            takeovers.add(&number.to_string(), now);
        }
        takeovers.add("77", now);
        let detail = takeovers.check(now).unwrap();
        assert!(detail.ends_with(r#"as "77", "0", "1" and 9997 more"#), "{detail}");
    }
}
