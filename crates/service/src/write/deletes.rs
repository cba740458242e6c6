//! Prepares deletes by filter, so that they do not hold up other writes.
//!
//! The node searches the topics before it proposes the command. Its deletes run one at a time, and wait while the storage of a member is behind:
//! each is as much work as thousands of other writes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{FairSemaphore, Permit};
use banyan_consensus::replica::Replica;
use banyan_core::command::{DeleteFilter, Found};
use banyan_core::limits::FOUND_BYTES_MAX;
use banyan_core::party::PartyMember;
use banyan_core::store::StoreError;
use banyan_core::topic::TopicFilter;
use banyan_peer::{Channel, Codec, Peers, Request, kinds};
use banyan_runtime::blocking;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::layers::Layers;

pub(crate) const STORAGE_BEHIND: Request<(), bool> = Request::new(kinds::STORAGE_BEHIND, Codec::EMPTY, Codec::JSON);

/// A delete of up to this many topics needs no permit.
const SMALL_TOPICS_MAX: u32 = 256;
/// The longest wait for storage to catch up, and the interval at which that is checked.
const STORAGE_WAIT_MAX: Duration = Duration::from_secs(5);
const STORAGE_INTERVAL: Duration = Duration::from_millis(50);
/// A member that does not answer within this time is not waited for.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// The number of unfinished deletes whose searches are kept.
const SEARCHES_MAX: usize = 4;

/// The deletes by filter of this node's clients.
pub struct Deletes {
    replica: Arc<Replica>,
    peers: Peers,
    semaphore: FairSemaphore,
    /// The latest search of filters that had more topics, oldest first. A repetition continues it.
    searches: Mutex<VecDeque<(TopicFilter, Box<Found>)>>,
}

/// A delete that is ready to be proposed.
pub struct PreparedDelete {
    /// The command.
    pub delete: DeleteFilter,
    /// To be held until the command has its outcome.
    pub permit: Option<Permit>,
}

impl Deletes {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            semaphore: FairSemaphore::in_order(1),
            searches: Mutex::default(),
        }
    }

    /// Searches the topics of `delete`, which its client must be allowed to do. `None` if it would keep more than `kept_max`.
    ///
    /// # Errors
    /// The state cannot be read.
    pub async fn prepare(
        &self,
        mut delete: DeleteFilter,
        kept_max: usize,
        client: &impl PartyMember,
    ) -> Result<Option<PreparedDelete>, StoreError> {
        let limit = delete.limit.min(SMALL_TOPICS_MAX);
        let is_limited = limit == delete.limit;
        let found = self.earlier_search(&delete.filter);
        // Most deletes are small, and a short search shows that without a permit.
        if (is_limited || found.is_none())
            && let Some(small) = self
                .search(
                    DeleteFilter {
                        limit,
                        found,
                        ..delete.clone()
                    },
                    SMALL_TOPICS_MAX as usize,
                )
                .await?
            && (small.limit == delete.limit || small.found.as_ref().is_some_and(|found| found.is_complete))
        {
            delete.found = small.found;
            self.keep_search(&delete);
            return Ok(Some(PreparedDelete { delete, permit: None }));
        }
        let deadline = Instant::now() + STORAGE_WAIT_MAX;
        let permit = Some(self.semaphore.take(client).await);
        while Instant::now() < deadline && (self.is_behind_here() || self.is_behind_elsewhere().await) {
            tokio::time::sleep(STORAGE_INTERVAL).await;
        }
        delete.found = self.earlier_search(&delete.filter);
        let Some(delete) = self.search(delete, kept_max).await? else {
            return Ok(None);
        };
        self.keep_search(&delete);
        Ok(Some(PreparedDelete { delete, permit }))
    }

    pub(crate) fn is_behind_here(&self) -> bool {
        self.replica.is_storage_behind()
    }

    async fn is_behind_elsewhere(&self) -> bool {
        let mut others: Vec<u64> = self.replica.members().iter().map(|member| member.node_id).collect();
        others.retain(|id| *id != self.replica.node_id() && self.peers.is_connected(*id, Channel::Control));
        let answers = join_all(
            others
                .into_iter()
                .map(|id| STORAGE_BEHIND.send(&self.peers, id, &(), ANSWER_TIMEOUT)),
        )
        .await;
        answers.iter().any(|answer| matches!(answer, Ok(true)))
    }

    async fn search(&self, delete: DeleteFilter, kept_max: usize) -> Result<Option<DeleteFilter>, StoreError> {
        let replica = Arc::clone(&self.replica);
        let mut delete = blocking::compute(move || replica.snapshot().search_delete(delete, kept_max)).await?;
        if let Some(found) = delete.as_mut().and_then(|delete| delete.found.as_mut()) {
            found.fit_into(FOUND_BYTES_MAX);
        }
        Ok(delete)
    }

    fn earlier_search(&self, filter: &TopicFilter) -> Option<Box<Found>> {
        let searches = self.searches.lock();
        searches
            .iter()
            .find(|(other, _)| other == filter)
            .map(|(_, found)| found.clone())
    }

    fn keep_search(&self, delete: &DeleteFilter) {
        let mut searches = self.searches.lock();
        searches.retain(|(filter, _)| *filter != delete.filter);
        if let Some(found) = &delete.found
            && !found.is_complete
        {
            searches.push_back((delete.filter.detach(), found.clone()));
        }
        if searches.len() > SEARCHES_MAX {
            searches.pop_front();
        }
    }
}
