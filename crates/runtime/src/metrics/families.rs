//! The metric families of a scrape, in output order.

use super::histogram::Recorded;
use super::sample::Sample;

/// Labels of a sample.
pub type Labels = Vec<(&'static str, String)>;

/// The unit of a metric, which is the end of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A count of things.
    None,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
}

/// A value with its type.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// Monotonic, starting at 0.
    Counter(f64),
    /// May increase and decrease.
    Gauge(f64),
    /// Durations.
    Histogram(Box<Recorded>),
    /// Always 1; the information is in the labels.
    Info,
}

/// A metric with its samples.
#[derive(Debug, Clone, PartialEq)]
pub struct Family {
    /// Name without unit and `_total`.
    pub name: &'static str,
    /// The description, one sentence.
    pub help: &'static str,
    /// Unit of all samples.
    pub unit: Unit,
    /// The samples, at least one.
    pub samples: Vec<(Labels, Value)>,
}

/// Collects families.
#[derive(Debug, Default)]
pub struct Families(Vec<Family>);

impl Families {
    /// Adds the `samples` that have a value.
    pub fn add(&mut self, samples: impl IntoIterator<Item = Sample>) {
        for sample in samples {
            if let Some(value) = sample.value {
                self.push(sample.name, sample.unit, sample.help, sample.labels, value);
            }
        }
    }

    /// Adds a sample to the family `name`, which is created by its first sample. A name may appear only once in a scrape.
    fn push(&mut self, name: &'static str, unit: Unit, help: &'static str, labels: Labels, value: Value) {
        let mut newest_first = self.0.iter_mut().rev();
        match newest_first.find(|family| family.name == name && family.unit == unit) {
            Some(family) => family.samples.push((labels, value)),
            None => self.0.push(Family {
                name,
                help,
                unit,
                samples: vec![(labels, value)],
            }),
        }
    }

    /// The collected families.
    #[must_use]
    pub fn into_inner(self) -> Vec<Family> {
        self.0
    }
}
