//! Recent values of a histogram.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Recorded;

/// Minimum duration covered by the result, if it is requested at least that often.
const SPAN: Duration = Duration::from_secs(5);

/// Stores earlier values of a histogram, to calculate the difference. Works only on request.
#[derive(Debug, Default)]
pub struct Window(Mutex<Option<Marks>>);

#[derive(Debug)]
struct Marks {
    before: Recorded,
    middle: Recorded,
    middle_at: Instant,
}

impl Window {
    /// The durations added to a histogram, whose values are `current`, in the last 5 to 10 s; or since the last request
    /// if that is longer ago, and all of them the first time.
    pub fn recent(&self, now: Instant, current: &Recorded) -> Recorded {
        let mut marks = self.0.lock();
        let marks = marks.get_or_insert_with(|| Marks {
            before: Recorded::default(),
            middle: current.clone(),
            middle_at: now,
        });
        let recent = current.since(&marks.before);
        if now.saturating_duration_since(marks.middle_at) >= SPAN {
            marks.before = std::mem::replace(&mut marks.middle, current.clone());
            marks.middle_at = now;
        }
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Histogram;

    #[test]
    fn what_is_old_is_forgotten() {
        let (window, histogram) = (Window::default(), Histogram::default());
        let start = Instant::now();
        let mut counts = Vec::new();
        for second in 0..20 {
            histogram.record(Duration::from_millis(1));
            let recent = window.recent(start + Duration::from_secs(second), &histogram.read());
            counts.push(recent.count());
        }
        assert_eq!(counts[..6], [1, 2, 3, 4, 5, 6], "all there is at first");
        assert!(counts[6..].iter().all(|count| (5..=11).contains(count)), "{counts:?}");
    }
}
