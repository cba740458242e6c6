//! Rejections: the leader requests an origin to resend from its first unapplied batch, because it cannot take a later
//! one.

use std::sync::Arc;

use banyan_consensus::leader::proposal_queue::Reject;
use banyan_peer::kinds::REJECT;
use banyan_peer::{Channel, Peers};
use bytes::Bytes;

use crate::{Notice, Origin};

impl Origin {
    /// Passes the rejections of this node's proposal queue to their origins: this one, or those of other nodes.
    #[must_use]
    pub fn rejections(&self, peers: Peers) -> Reject {
        let origin = self.clone();
        Arc::new(move |from| {
            if from == origin.shared.node_id {
                origin.on_rejected();
            } else {
                // If this fails, the origin resends after it has reconnected.
                let _ = peers.send(from, Channel::Origin, REJECT, Bytes::new());
            }
        })
    }

    /// Handles a message of another node. Returns false if it is not one for the origin.
    #[must_use]
    pub fn on_message(&self, kind: u8) -> bool {
        if kind == REJECT {
            self.on_rejected();
        }
        kind == REJECT
    }

    fn on_rejected(&self) {
        let _ = self.shared.notices.send(Notice::Rejected);
    }
}
