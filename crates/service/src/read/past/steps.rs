//! Sums up the numbers of a topic by steps of time.

use banyan_api::past::PastStep;
use banyan_core::control::tie_of;
use banyan_core::keyspace::TopicRecord;
use banyan_core::topic::TopicName;
use banyan_document::{Document, Path};
use banyan_index::fields;

/// The steps of a page. The values of one step are added one after the other.
#[derive(Default)]
pub(super) struct Steps {
    pub(super) steps: Vec<PastStep>,
    /// The record that `last` of the last step is from.
    latest: Option<TopicRecord>,
}

impl Steps {
    /// Whether the last step is that of `topic` which begins `at`.
    pub(super) fn is_open(&self, topic: &TopicName, at: u64) -> bool {
        self.steps
            .last()
            .is_some_and(|step| step.at == at && step.topic.as_bytes() == topic.as_bytes())
    }

    /// Adds the numbers at `path` to the step that begins `at`.
    pub(super) fn add(&mut self, topic: &TopicName, at: u64, record: &TopicRecord, path: &Path) {
        let metadata = record.metadata();
        let Ok(document) = Document::parse(fields(topic, record, &metadata), record.payload_bytes()) else {
            return;
        };
        for value in path.select(&document) {
            let Some(number) = value.as_number() else { continue };
            if !self.is_open(topic, at) {
                self.latest = None;
                self.steps.push(PastStep {
                    topic: topic.to_string(),
                    at,
                    min: number,
                    max: number,
                    ..PastStep::default()
                });
            }
            let Some(step) = self.steps.last_mut() else { continue };
            step.count += 1;
            step.min = step.min.min(number);
            step.max = step.max.max(number);
            // JSON has no infinity.
            step.sum = (step.sum + number).clamp(f64::MIN, f64::MAX);
            if self.latest.as_ref().is_none_or(|latest| rank(latest) <= rank(record)) {
                step.last = number;
                self.latest = Some(record.clone());
            }
        }
    }
}

/// The order of writes, which does not depend on the direction in which they are read.
fn rank(record: &TopicRecord) -> (u64, u32, &[u8]) {
    (
        record.timestamp_us(),
        tie_of(&record.metadata()),
        record.payload_bytes(),
    )
}
