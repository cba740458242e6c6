//! Reads the index of another member: for a cursor that it has issued, or while this node has no index. The requesting node applies the
//! client's rights.

use std::sync::Arc;

use banyan_core::party::Party;
use banyan_core::topic::TopicFilter;
use banyan_index::{Chunk, Query};
use banyan_peer::{Channel, Codec, Request, Response, kinds};
use banyan_security::Access;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::fresh::BEHIND_TIMEOUT;
use crate::query::{SnapshotId, fingerprint, page_of};
use crate::{ViewError, Views};

const CHUNK: Request<ChunkRequest, ChunkAnswer> = Request::new(kinds::CHUNK, Codec::BINCODE, Codec::BINCODE);

/// The snapshot to read.
#[derive(Serialize, Deserialize)]
pub(crate) enum SnapshotChoice {
    /// One of this view, with at least this revision.
    Fresh(String, u64),
    Kept(SnapshotId),
}

#[derive(Serialize, Deserialize)]
struct ChunkRequest {
    source: SnapshotChoice,
    query: Query,
    items_max: usize,
}

#[derive(Serialize, Deserialize)]
struct ChunkAnswer {
    id: SnapshotId,
    filter: String,
    chunk: Chunk,
}

impl Views {
    /// Reads from the first member that has `source`.
    pub(crate) async fn request_chunk(
        &self,
        source: SnapshotChoice,
        query: &Query,
        items_max: usize,
    ) -> Option<(SnapshotId, (TopicFilter, Chunk))> {
        let peers = &self.parts.peers;
        let mut candidates = self.other_members();
        candidates.retain(|node_id| match source {
            SnapshotChoice::Fresh(..) => peers.is_connected(*node_id, Channel::Control),
            SnapshotChoice::Kept(id) => id.node_id == *node_id,
        });
        let request = ChunkRequest {
            source,
            query: query.clone(),
            items_max,
        };
        let begun = Instant::now();
        for node_id in candidates {
            let timeout = BEHIND_TIMEOUT.checked_sub(begun.elapsed())?;
            if let Ok(ChunkAnswer { id, filter, chunk }) = CHUNK.send(peers, node_id, &request, timeout).await {
                return Some((id, (TopicFilter::parse(&filter).ok()?, chunk)));
            }
        }
        None
    }

    /// Answers [`kinds::CHUNK`]. The request fails if this node does not have the snapshot.
    pub fn answer_chunk(self: Arc<Self>, body: &Bytes) -> Response {
        CHUNK.answer(body, async move |request| {
            self.read_for_member(request).await.map_err(|error| error.to_string())
        })
    }

    async fn read_for_member(
        self: &Arc<Self>,
        ChunkRequest {
            source,
            query,
            items_max,
        }: ChunkRequest,
    ) -> Result<ChunkAnswer, ViewError> {
        let (id, snapshot) = match source {
            SnapshotChoice::Kept(id) => (id, self.leases.get(id.key()).ok_or(ViewError::Expired)?),
            SnapshotChoice::Fresh(name, _) if self.active(&name)?.handle.revision().is_none() => {
                return Err(ViewError::Building(None));
            }
            SnapshotChoice::Fresh(name, revision) => self.choose(&Access::free(), &name, revision).await?,
        };
        // The member may end its page anywhere in the chunk. The clients of other members count as one party.
        self.leases.keep(
            id.key(),
            Arc::clone(&snapshot),
            Party::Anonymous(0),
            page_of(id, fingerprint(&query), items_max),
        );
        Ok(ChunkAnswer {
            id,
            filter: snapshot.filter.to_string(),
            // The clients of other nodes count as one party.
            chunk: self
                .read_chunk(id, snapshot, query, items_max, &Party::Administrator)
                .await?,
        })
    }
}
