//! The differences of the last steps, in memory. Followers that keep up read these instead of the state.

use std::sync::Arc;

use banyan_core::position::MessagePosition;
use banyan_core::topic::TopicName;
use imbl::Vector;

use crate::format::Emitted;

/// The rows of a topic before and after a step.
#[derive(Debug)]
pub(crate) struct Difference {
    /// Of its latest change.
    pub(crate) position: MessagePosition,
    pub(crate) topic: TopicName,
    pub(crate) old: Vec<Emitted>,
    pub(crate) new: Vec<Emitted>,
}

/// The differences of one step, by position.
#[derive(Debug)]
pub(crate) struct StepDifferences {
    from_revision: u64,
    /// Incomplete if `bytes` exceeds the limit; no history keeps such a step.
    differences: Vec<Difference>,
    bytes: usize,
    /// The limit for all differences of the index.
    bytes_max: usize,
}

impl StepDifferences {
    pub(crate) const fn after(from_revision: u64, bytes_max: usize) -> Self {
        // Vector and allocator reserve room for several differences.
        Self {
            from_revision,
            differences: Vec::new(),
            bytes: 4 * size_of::<Difference>(),
            bytes_max,
        }
    }

    pub(crate) fn push(&mut self, difference: Difference) {
        let rows = difference.old.iter().chain(&difference.new);
        self.bytes += size_of::<Difference>() + difference.topic.len() + rows.map(Emitted::bytes).sum::<usize>();
        if self.bytes <= self.bytes_max {
            self.differences.push(difference);
        }
    }
}

/// Consecutive steps up to one revision. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct History {
    steps: Vector<Arc<StepDifferences>>,
    revision: u64,
    bytes: usize,
}

impl History {
    pub(crate) fn at(revision: u64) -> Self {
        Self {
            steps: Vector::new(),
            revision,
            bytes: 0,
        }
    }

    /// Appends the step that ends at `revision`, and drops the oldest beyond the limit.
    pub(crate) fn with(mut self, step: StepDifferences, revision: u64) -> Self {
        self.revision = revision;
        self.bytes += step.bytes;
        let bytes_max = step.bytes_max;
        self.steps.push_back(Arc::new(step));
        while self.bytes > bytes_max
            && let Some(oldest) = self.steps.pop_front()
        {
            self.bytes -= oldest.bytes;
        }
        self
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a step began or ended at `revision`. The differences say nothing about the revisions within a step, where a row may have
    /// come and gone.
    pub(crate) fn has_stopped_at(&self, revision: u64) -> bool {
        revision == self.revision
            || self
                .steps
                .binary_search_by_key(&revision, |step| step.from_revision)
                .is_ok()
    }

    /// The differences after `position`, the newest first; `None` if some were dropped.
    pub(crate) fn after(&self, position: MessagePosition) -> Option<impl Iterator<Item = &Difference>> {
        let start = |step: &Arc<StepDifferences>| MessagePosition::end_of(step.from_revision);
        let first = match self.steps.binary_search_by_key(&position, start) {
            _ if position >= MessagePosition::end_of(self.revision) => self.steps.len(),
            Ok(at) => at,
            Err(later) => later.checked_sub(1)?,
        };
        let differences = (first..self.steps.len()).flat_map(|at| &self.steps[at].differences);
        Some(
            differences
                .rev()
                .take_while(move |difference| difference.position > position),
        )
    }
}
