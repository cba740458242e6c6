//! Rules that drop the connections which one node opens to another. Those in the other direction are not affected.

use banyan_peer::Channel;
use banyan_testing::slow_link::PeerConnection;
use parking_lot::Mutex;

/// The dropped connections of a simulation.
#[derive(Debug, Default)]
pub struct Firewall(Mutex<Vec<PeerConnection>>);

impl Firewall {
    /// Drops all that `from` sends on its connections of `channels` to `to`, also on open ones.
    pub fn block(&self, from: u64, to: u64, channels: &[Channel]) {
        let connections = channels.iter().map(|&channel| PeerConnection { from, to, channel });
        self.0.lock().extend(connections);
    }

    pub(super) fn blocks(&self, connection: PeerConnection) -> bool {
        self.0.lock().contains(&connection)
    }
}
