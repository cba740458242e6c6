//! The link on which a node sends to the other nodes. It may be thin, or lose large packets.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The most that a thin link takes from one connection at a time, bytes.
const TURN_BYTES: usize = 8 * 1024;

/// A fault that leaves a link partly working.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impairment {
    /// Packets above this many bytes are lost. TCP sends them again in vain, so nothing after them arrives on that connection.
    LosesAbove(usize),
    /// All connections share this many bytes per second.
    Thin(u32),
}

/// The fate of one write.
pub(super) enum Passage {
    /// It is sent.
    Whole,
    /// It is lost, and so are all later writes of its connection.
    Lost,
    /// This many bytes are sent, and the connection then waits until this time.
    Part(usize, Instant),
}

/// The uplink of one node.
#[derive(Debug, Default)]
pub struct Uplink {
    impairment: Mutex<Option<Impairment>>,
    /// The time at which a thin link has sent all that it has taken.
    free_at: Mutex<Option<Instant>>,
}

impl Uplink {
    /// Impairs all later writes, also on open connections.
    pub fn impair(&self, impairment: Impairment) {
        *self.impairment.lock() = Some(impairment);
    }

    pub(super) fn pass(&self, bytes: usize) -> Passage {
        match *self.impairment.lock() {
            Some(Impairment::LosesAbove(bytes_max)) if bytes > bytes_max => Passage::Lost,
            Some(Impairment::Thin(bytes_per_s)) => {
                let (taken, mut free_at) = (bytes.min(TURN_BYTES), self.free_at.lock());
                let start = free_at.map_or_else(Instant::now, |at| at.max(Instant::now()));
                let end = start + Duration::from_secs(taken as u64) / bytes_per_s;
                Passage::Part(taken, *free_at.insert(end))
            }
            _ => Passage::Whole,
        }
    }
}
