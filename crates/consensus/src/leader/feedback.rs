//! The feedback from apply to the leader's proposal queue.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_core::state::{Applied, Disposition};

use crate::types::NodeId;

/// The longest pause of the proposal queue. One large change must not stop the writes that follow it.
pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The effects of the entries that were applied since the proposal queue last took them.
#[derive(Debug, Default)]
pub(crate) struct Feedback {
    /// Origins with an interrupted batch, which they must send again.
    pub(crate) interrupted: BTreeSet<NodeId>,
    /// Growth of the layer of changes, bytes.
    grown_bytes: usize,
}

impl Feedback {
    pub(crate) fn record(&mut self, applied: &Applied, grown_bytes: usize) {
        let batches = applied.batches.iter();
        let interrupted = batches.filter(|batch| matches!(batch.disposition, Disposition::Interrupted { .. }));
        self.interrupted.extend(interrupted.map(|batch| batch.id.node_id));
        self.grown_bytes = self.grown_bytes.saturating_add(grown_bytes);
    }

    /// Their share of `write_delay`, the time that the store requests for each checkpoint of `checkpoint_bytes`.
    pub(crate) fn pause(&self, write_delay: Duration, checkpoint_bytes: usize) -> Duration {
        write_delay.mul_f64(self.grown_bytes.min(checkpoint_bytes) as f64 / checkpoint_bytes.max(1) as f64)
    }
}
