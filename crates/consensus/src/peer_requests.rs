//! Requests and messages of other nodes to this replica: Raft's own, and those that origins and readers send to the
//! leader.

use std::sync::Arc;

use banyan_peer::kinds::{self, BATCH};
use banyan_peer::{Channel, DataLossCheck, PeerStream, Response};
use banyan_runtime::tasks;
use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::Replica;
use crate::apply::state_machine::StateMachine;
use crate::leader::proposal_queue::Submission;
use crate::network::{RaftServer, UNAPPLIED_BYTES_MAX};
use crate::requests::{CONFIRM, OPEN_ORIGIN, READ_INDEX, RESET_TIME, WITNESSED};
use crate::snapshot::send_copy;

/// The refusal of a stopping replica. openraft would log an error for each request.
const STOPPING: &str = "the node is stopping";

/// Encodes the body of [`BATCH`].
#[must_use]
pub fn encode_batch(term: u64, batch: &Bytes) -> Bytes {
    let mut body = BytesMut::with_capacity(8 + batch.len());
    body.put_u64(term);
    body.put_slice(batch);
    body.freeze()
}

/// Handles what other nodes request from a replica and send to it.
pub struct ReplicaRequests {
    raft: RaftServer<StateMachine>,
    replica: Arc<Replica>,
}

impl ReplicaRequests {
    /// Handles requests to `replica`. It loads snapshots at `load_rate_max` bytes per second at most; 0 means no limit.
    #[must_use]
    pub fn new(replica: Arc<Replica>, load_rate_max: u64) -> Self {
        let check = Arc::clone(&replica.data_loss_check);
        let on_entry_lost = Arc::new(move |index| check.on_entry_lost(index));
        let log = replica.log().clone();
        let overdue_index = Arc::new(move || log.index_keeping_bytes(UNAPPLIED_BYTES_MAX));
        Self {
            raft: RaftServer::new(
                replica.raft().clone(),
                replica.store(),
                Arc::clone(&replica.intake),
                load_rate_max,
                overdue_index,
                on_entry_lost,
            ),
            replica,
        }
    }

    /// The check that decides which nodes may connect.
    #[must_use]
    pub fn data_loss_check(&self) -> &dyn DataLossCheck {
        self.replica.data_loss_check()
    }

    /// Whether `node` was removed from the cluster.
    #[must_use]
    pub fn is_removed(&self, node: u64) -> bool {
        self.replica.member_goals().is_gone(node)
    }

    /// Handles a request. An unknown kind is refused.
    pub fn on_request(&self, from: u64, channel: Channel, kind: u8, body: &Bytes) -> Response {
        let replica = Arc::clone(&self.replica);
        match kind {
            kinds::READ_INDEX if !body.is_empty() => CONFIRM.answer(body, async move |()| replica.confirm().await),
            kinds::READ_INDEX => READ_INDEX.answer(body, async move |()| {
                replica.confirm_read_index().await.map_err(|error| error.to_string())
            }),
            kinds::WITNESSED => WITNESSED.answer(body, async move |()| Ok(replica.data_loss_check.report())),
            kinds::OPEN_ORIGIN => OPEN_ORIGIN.answer(body, |nonce| {
                replica.submit(Submission::OpenOrigin { node_id: from, nonce });
                std::future::ready(Ok(()))
            }),
            kinds::RESET_TIME => RESET_TIME.answer(body, async move |dry_run| {
                Ok(replica.reset_time_as_leader(dry_run).await)
            }),
            _ if replica.is_stopping() => Box::pin(std::future::ready(Err(STOPPING.to_owned()))),
            _ => self.raft.on_request(from, channel, kind, body),
        }
    }

    /// Handles a message. Returns false if it is not one for the replica.
    pub fn on_message(&self, from: u64, kind: u8, body: &Bytes) -> bool {
        let mut batch = body.clone();
        let term = match kind {
            BATCH => batch.try_get_u64(),
            _ => return false,
        };
        let Ok(term) = term else { return false };
        self.replica.submit(Submission::Batch { from, term, batch });
        true
    }

    /// Handles a stream. An unknown kind is refused.
    pub fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream) {
        match self.replica.is_stopping() {
            true => stream.sender.fail(STOPPING),
            false if kind == kinds::COPY_STREAM => {
                tasks::spawn(send_copy(Arc::clone(&self.replica.shared), from, stream));
            }
            false => self.raft.on_stream(from, channel, kind, stream),
        }
    }
}
