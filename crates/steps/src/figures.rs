//! The figures of one step, for one topic or a group of them.

/// The numbers of one reading. Most readings have one, but a path with a wildcard can select several.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Numbers {
    count: u64,
    /// The reading as that of a counter.
    pub(crate) sum: f64,
    min: f64,
    max: f64,
    last: f64,
}

/// The extremes of the values that have held, and the latest of those values.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Held {
    min: f64,
    max: f64,
    last: f64,
    last_us: u64,
}

/// See the module. No figure is infinite, because JSON has no such number.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Figures {
    /// The end of the step.
    pub end_us: u64,
    /// The topics that have figures in it.
    pub topics: u64,
    /// The number of its readings.
    pub count: u64,
    /// Their sum.
    pub sum: f64,
    /// What the counters have gained.
    pub increase: f64,
    /// How often one has begun again at 0.
    pub resets: u64,
    /// The single low readings that `increase` leaves out.
    pub dips: u64,
    /// The values that are no numbers.
    pub unreadable: u64,
    held: Option<Held>,
    /// The parts of `average`. For one topic they are weighted by microseconds, and in a group each topic has the weight 1.
    weighted_sum: f64,
    weight: u64,
}

/// Adds without becoming infinite.
pub(crate) fn add(total: &mut f64, number: f64) {
    *total = (*total + number).clamp(f64::MIN, f64::MAX);
}

impl Numbers {
    /// One finite number.
    #[must_use]
    pub const fn of(number: f64) -> Self {
        Self {
            count: 1,
            sum: number,
            min: number,
            max: number,
            last: number,
        }
    }

    /// These numbers, and a further one.
    #[must_use]
    pub fn and(mut self, number: f64) -> Self {
        add(&mut self.sum, number);
        Self {
            count: self.count + 1,
            min: self.min.min(number),
            max: self.max.max(number),
            last: number,
            ..self
        }
    }
}

impl Figures {
    pub(crate) fn until(end_us: u64) -> Self {
        Self {
            end_us,
            topics: 1,
            ..Self::default()
        }
    }

    pub(crate) fn count(&mut self, numbers: Numbers) {
        self.count += numbers.count;
        add(&mut self.sum, numbers.sum);
    }

    /// Adds a reading of `at_us`, which counts for `length_us` in the average.
    pub(crate) fn hold(&mut self, numbers: Numbers, at_us: u64, length_us: u64) {
        self.include(Held {
            min: numbers.min,
            max: numbers.max,
            last: numbers.last,
            last_us: at_us,
        });
        add(
            &mut self.weighted_sum,
            numbers.sum / numbers.count as f64 * length_us as f64,
        );
        self.weight += length_us;
    }

    fn include(&mut self, new: Held) {
        let held = self.held.get_or_insert(new);
        held.min = held.min.min(new.min);
        held.max = held.max.max(new.max);
        if (new.last_us, new.last) >= (held.last_us, held.last) {
            (held.last, held.last_us) = (new.last, new.last_us);
        }
    }

    /// Ends the figures of one topic, so that they can [join](Self::join) those of others.
    pub(crate) fn close(&mut self) {
        let average = self.average().or_else(|| self.last());
        self.weighted_sum = average.unwrap_or(0.0);
        self.weight = average.is_some().into();
    }

    /// Adds the figures of further topics in the same step. Of two values with one timestamp, the greater is the last.
    pub fn join(&mut self, other: &Self) {
        self.end_us = other.end_us;
        self.topics += other.topics;
        self.count += other.count;
        self.resets += other.resets;
        self.dips += other.dips;
        self.unreadable += other.unreadable;
        self.weight += other.weight;
        add(&mut self.sum, other.sum);
        add(&mut self.increase, other.increase);
        add(&mut self.weighted_sum, other.weighted_sum);
        if let Some(held) = other.held {
            self.include(held);
        }
    }

    /// The least value that has held.
    #[must_use]
    pub fn min(&self) -> Option<f64> {
        Some(self.held?.min)
    }

    /// The greatest value that has held.
    #[must_use]
    pub fn max(&self) -> Option<f64> {
        Some(self.held?.max)
    }

    /// The value with the latest timestamp.
    #[must_use]
    pub fn last(&self) -> Option<f64> {
        Some(self.held?.last)
    }

    /// The mean of the readings.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        self.ratio(self.sum, self.count)
    }

    /// The mean over time. For a group, the mean of that of its topics.
    #[must_use]
    pub fn average(&self) -> Option<f64> {
        self.ratio(self.weighted_sum, self.weight)
    }

    /// Rounding must not take a mean beyond the extremes.
    fn ratio(&self, sum: f64, weight: u64) -> Option<f64> {
        let Held { min, max, .. } = self.held.filter(|_| weight > 0)?;
        Some((sum / weight as f64).clamp(min, max))
    }
}
