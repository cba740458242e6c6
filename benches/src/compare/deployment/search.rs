//! Finds the highest rate that lasts.

/// The rate of the first trial, and the lowest that is tried; reports per second.
const RATE_FIRST: f64 = 2_000.0;
const RATE_MIN: f64 = 100.0;
/// Short trials end when the highest rate that has passed is within this factor of the lowest that has failed.
const PRECISION: f64 = 1.1;
/// The next rate after a long trial has failed, as a part of its own.
const STEP_DOWN: f64 = 0.8;

/// The length of a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    Short,
    Long,
}

/// Narrows the rate down by short trials, then lowers it until a long one passes. `trial` returns a result if it has passed. Returns that of
/// the long one; `None` if no rate lasts.
pub(super) async fn highest<T>(
    rate_max: f64,
    mut trial: impl AsyncFnMut(f64, Length) -> Result<Option<T>, String>,
) -> Result<Option<T>, String> {
    let (mut passed, mut failed, mut rate) = (0.0, f64::INFINITY, RATE_FIRST.min(rate_max));
    while rate >= RATE_MIN && passed < rate_max && failed > passed * PRECISION {
        match trial(rate, Length::Short).await? {
            Some(_) => passed = rate,
            None => failed = rate,
        }
        rate = match (passed > 0.0, failed.is_finite()) {
            (true, true) => (passed * failed).sqrt(),
            (true, false) => rate_max.min(2.0 * passed),
            (false, _) => failed / 2.0,
        };
    }
    while passed >= RATE_MIN {
        if let Some(result) = trial(passed, Length::Long).await? {
            return Ok(Some(result));
        }
        passed *= STEP_DOWN;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for a system that bears these rates.
    async fn found(short: f64, long: f64, rate_max: f64) -> Option<f64> {
        let trial =
            async |rate, length| Ok((rate <= if length == Length::Long { long } else { short }).then_some(rate));
        highest(rate_max, trial).await.unwrap()
    }

    #[tokio::test]
    async fn the_result_is_just_below_the_limit_that_lasts() {
        for limit in [150.0, 1_999.0, 2_000.0, 77_000.0] {
            let rate = found(limit, limit, 1e6).await.unwrap();
            assert!(rate <= limit && rate * PRECISION >= limit, "{rate} for {limit}");
        }
        let rate = found(30_000.0, 9_000.0, 1e6).await.unwrap();
        assert!((9_000.0 * STEP_DOWN..=9_000.0).contains(&rate), "{rate}");
        assert_eq!(found(30_000.0, 30_000.0, 5_000.0).await, Some(5_000.0));
        assert_eq!([found(50.0, 50.0, 1e6).await, found(900.0, 0.0, 1e6).await], [None; 2]);
    }
}
