//! The inbox of the leader's proposal queue, bounded in bytes.
//!
//! Without a quorum the proposal queue takes nothing, and origins resend their batches repeatedly. A submission that does not
//! fit is dropped as if it had been lost on the network: an origin resends its batches and its opening request until
//! they are applied, and a membership change is reported as not applied.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::proposal_queue::Submission;

/// Size of the queue, bytes. A working leader has at most three batches of each node here.
const WAITING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Overhead counted for each submission in addition to its batch, bytes.
const FIXED_BYTES: usize = 256;

/// A queued submission and the permits for its size, which are released when dropped.
pub type Queued = (Submission, OwnedSemaphorePermit);

/// The sending end of the queue.
#[derive(Debug)]
pub struct Submissions {
    sender: mpsc::UnboundedSender<Queued>,
    /// One permit per byte.
    room: Arc<Semaphore>,
}

/// Creates an empty queue; returns the sending end, and the receiving end for the proposal queue.
#[must_use]
pub fn queue() -> (Submissions, mpsc::UnboundedReceiver<Queued>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let room = Arc::new(Semaphore::new(WAITING_BYTES_MAX));
    (Submissions { sender, room }, receiver)
}

impl Submissions {
    /// Queues `submission`, or drops it if it does not fit.
    pub fn push(&self, submission: Submission) {
        let batch_bytes = match &submission {
            Submission::Batch { batch, .. } => batch.len(),
            _ => 0,
        };
        let Ok(bytes) = u32::try_from(FIXED_BYTES + batch_bytes) else {
            return;
        };
        if let Ok(room) = Arc::clone(&self.room).try_acquire_many_owned(bytes) {
            // The proposal queue ends only with the process.
            let _ = self.sender.send((submission, room));
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    /// Two origins resend three batches each twice a second for an hour without a quorum.
    #[test]
    fn resent_batches_do_not_pile_up_without_a_quorum() {
        let (submissions, mut taken) = queue();
        let batch = Bytes::from(vec![0; 1024 * 1024]);
        for _ in 0..3_600 * 2 * 3 {
            for from in [1, 2] {
                let (term, batch) = (1, batch.clone());
                submissions.push(Submission::Batch { from, term, batch });
            }
            submissions.push(Submission::OpenOrigin { node_id: 3, nonce: 1 });
        }
        assert!(taken.len() * FIXED_BYTES <= WAITING_BYTES_MAX, "{}", taken.len());
        let mut bytes = 0;
        while let Ok((submission, _room)) = taken.try_recv() {
            if let Submission::Batch { batch, .. } = submission {
                bytes += batch.len();
            }
        }
        assert!((WAITING_BYTES_MAX / 2..=WAITING_BYTES_MAX).contains(&bytes), "{bytes}");
        submissions.push(Submission::OpenOrigin { node_id: 3, nonce: 1 });
        assert!(taken.try_recv().is_ok(), "there is room again");
    }
}
