//! Passes the requests and messages of other nodes to the layer that handles them.
//!
//! Each layer recognizes its own [kinds](banyan_peer::kinds):
//!
//! | layer | requests on channel `Control` | messages on channel `Origin` |
//! |---|---|---|
//! | [`ReplicaRequests`] | Raft's, read index, opening of an origin | batch |
//! | [`Origin`] | | rejection |
//! | [`Events`] | | events |
//! | [`ServiceRequests`] | all others | |

use std::sync::Arc;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::peer_requests::ReplicaRequests;
use banyan_origin::Origin;
use banyan_peer::{Channel, DataLossCheck, PeerHandler, PeerStream, Peers, Response, kinds};
use banyan_service::peer_requests::ServiceRequests;
use banyan_service::write::events::Events;
use bytes::Bytes;

use super::founding::Founder;
use super::listed::{ListedNode, Poll};

/// The layers of a node that other nodes communicate with.
pub(super) struct PeerRequests {
    pub(super) replica: ReplicaRequests,
    pub(super) alarms: Alarms,
    pub(super) peers: Peers,
    pub(super) origin: Origin,
    pub(super) events: Arc<Events>,
    pub(super) service: ServiceRequests,
    pub(super) founder: Arc<Founder>,
    pub(super) listed: Option<Arc<ListedNode>>,
}

impl PeerHandler for PeerRequests {
    fn data_loss_check(&self) -> &dyn DataLossCheck {
        self.replica.data_loss_check()
    }

    fn peers(&self) -> Option<&Peers> {
        Some(&self.peers)
    }

    fn is_removed(&self, node: u64) -> bool {
        self.replica.is_removed(node)
    }

    fn on_request(&self, from: u64, channel: Channel, kind: u8, body: Bytes) -> Response {
        let answer = self.service.on_request(from, kind, &body);
        answer.unwrap_or_else(|| self.replica.on_request(from, channel, kind, &body))
    }

    fn on_message(&self, from: u64, _channel: Channel, kind: u8, body: Bytes) {
        let is_handled = self.replica.on_message(from, kind, &body)
            || self.origin.on_message(kind)
            || self.events.on_message(from, kind, &body);
        if !is_handled {
            tracing::warn!(from, kind, "message of an unknown kind from a peer");
        }
    }

    fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream) {
        // A copy would give this state a majority, whether it is correct or not.
        if kind == kinds::COPY_STREAM && self.alarms.is_raised(AlarmKind::Divergence) {
            return stream.sender.fail("its state differs from that of another member");
        }
        self.replica.on_stream(from, channel, kind, stream);
    }

    fn on_join(&self, from: u64, body: Bytes) -> Response {
        match self.listed.as_ref().and_then(|listed| listed.refuse_unlisted(&body)) {
            Some(refusal) => Box::pin(std::future::ready(Ok(refusal))),
            None => self.service.on_join(from, body),
        }
    }

    fn on_founding(&self, from: u64, body: Bytes) -> Response {
        let (founder, listed) = (Arc::clone(&self.founder), self.listed.clone());
        Box::pin(async move {
            match (Poll::parse(&body), listed) {
                (Some(poll), Some(listed)) => listed.answer(from, &poll).await,
                (Some(_), None) => Err("it has neither `nodes` nor `nodes_file`".to_owned()),
                (None, _) => founder.answer(from, &body).await,
            }
        })
    }
}
