//! The values that the webhook of a sink in the mode `state` has, and those that it must have in the end.

use std::collections::BTreeMap;

/// Each map has the revision of each topic.
#[derive(Debug, Default)]
pub(crate) struct StateCopy {
    acknowledged: BTreeMap<String, u64>,
    received: BTreeMap<String, u64>,
    is_complete: bool,
}

impl StateCopy {
    pub(super) fn on_acknowledged(&mut self, topic: String, revision: u64) {
        self.acknowledged.insert(topic, revision);
    }

    pub(super) fn on_item(&mut self, kind: &str, topic: &str, revision: u64) {
        match kind {
            "reset" => (self.received, self.is_complete) = Default::default(),
            "complete" => self.is_complete = true,
            _ => drop(self.received.insert(topic.to_owned(), revision)),
        }
    }

    /// Describes a value that the copy lacks. It may have a later one, whose publisher got no answer.
    pub(crate) fn difference(&self) -> Option<String> {
        let is_current = |topic, revision| self.is_complete && self.received.get(topic) >= Some(revision);
        let (topic, revision) = self
            .acknowledged
            .iter()
            .find(|(topic, revision)| !is_current(*topic, *revision))?;
        Some(format!(
            "the copy is not complete, or lacks revision {revision} of {topic}"
        ))
    }
}
