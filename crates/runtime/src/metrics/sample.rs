//! One value of a metric, written as one row of a table: name, value and help.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::families::{Labels, Unit, Value};
use super::histogram::Recorded;

/// One value of a metric.
#[derive(Debug)]
#[must_use]
pub struct Sample {
    /// The name of the metric, without unit and `_total`.
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) unit: Unit,
    pub(super) labels: Labels,
    /// The value; a scrape omits a sample without one.
    pub(super) value: Option<Value>,
}

/// A counter.
pub fn counter(name: &'static str, value: impl Measurement, help: &'static str) -> Sample {
    Sample::new(name, value.to_number().map(Value::Counter), help)
}

/// A gauge.
pub fn gauge(name: &'static str, value: impl Measurement, help: &'static str) -> Sample {
    Sample::new(name, value.to_number().map(Value::Gauge), help)
}

/// A histogram of durations.
pub fn histogram(name: &'static str, value: Recorded, help: &'static str) -> Sample {
    Sample::new(name, Some(Value::Histogram(Box::new(value))), help).seconds()
}

/// A metric whose information is in its labels.
pub fn info(name: &'static str, help: &'static str) -> Sample {
    Sample::new(name, Some(Value::Info), help)
}

impl Sample {
    fn new(name: &'static str, value: Option<Value>, help: &'static str) -> Self {
        Self {
            name,
            help,
            unit: Unit::None,
            labels: Labels::new(),
            value,
        }
    }

    /// Sets the unit, which appends `_seconds` to the name.
    pub fn seconds(mut self) -> Self {
        self.unit = Unit::Seconds;
        self
    }

    /// Sets the unit, which appends `_bytes` to the name.
    pub fn bytes(mut self) -> Self {
        self.unit = Unit::Bytes;
        self
    }

    /// Adds a label.
    pub fn label(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.labels.push((name, value.into()));
        self
    }
}

/// The value of a counter or gauge. A flag is 0 or 1, and a duration is in seconds.
pub trait Measurement: Copy {
    /// The number; `None` if it is unknown.
    fn to_number(self) -> Option<f64>;
}

impl Measurement for f64 {
    fn to_number(self) -> Option<f64> {
        Some(self)
    }
}

impl Measurement for u64 {
    fn to_number(self) -> Option<f64> {
        Some(self as f64)
    }
}

impl Measurement for usize {
    fn to_number(self) -> Option<f64> {
        Some(self as f64)
    }
}

impl Measurement for bool {
    fn to_number(self) -> Option<f64> {
        Some(f64::from(self))
    }
}

impl Measurement for Duration {
    fn to_number(self) -> Option<f64> {
        Some(self.as_secs_f64())
    }
}

impl Measurement for &AtomicU64 {
    fn to_number(self) -> Option<f64> {
        self.load(Ordering::Relaxed).to_number()
    }
}

impl<T: Measurement> Measurement for Option<T> {
    fn to_number(self) -> Option<f64> {
        self?.to_number()
    }
}
