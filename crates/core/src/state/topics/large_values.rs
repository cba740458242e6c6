//! The topics with large values. Replacing one may copy it, which is much more work than a short command suggests.

use imbl::OrdMap;

use super::records::Current;
use crate::keyspace::RecordHead;
use crate::state::State;
use crate::topic::TopicName;

/// A value is large from this size on, bytes.
const LARGE_BYTES: u64 = 64 * 1024;

/// The sizes of the large values that were written or cached since the state was opened. Replicas differ in this. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LargeValues(OrdMap<TopicName, u64>);

impl LargeValues {
    /// The size of the value of `topic`; 0 if it is small, or not known.
    #[must_use]
    pub fn bytes_of(&self, topic: &TopicName) -> usize {
        self.0.get(topic).map_or(0, |bytes| *bytes as usize)
    }

    /// Records the value that has `head`. `topic` is called only if that is large.
    pub(super) fn add(&mut self, head: &RecordHead, topic: impl FnOnce() -> Option<TopicName>) {
        if head.content_bytes() >= LARGE_BYTES {
            self.0
                .extend(topic().map(|topic| (topic.detach(), head.content_bytes())));
        }
    }

    /// Forgets the value that `topic` has in its `current` state.
    pub(super) fn remove(&mut self, topic: &TopicName, current: &Current) {
        if matches!(current, Current::Record(old) if old.head.content_bytes() >= LARGE_BYTES) {
            self.0.remove(topic);
        }
    }
}

impl State {
    /// The large values; `None` if there are none, or neither a history nor a session could need a copy of them.
    #[must_use]
    pub fn copied_large_values(&self) -> Option<LargeValues> {
        let may_copy = || self.histories.covers_any() || self.consumers.low_water(&self.rows).is_some();
        (!self.topics.large_values.0.is_empty() && may_copy()).then(|| self.topics.large_values.clone())
    }
}
