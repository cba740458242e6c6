//! Reads one snapshot to its end, page by page, with the rights of a client.
//!
//! A cursor names the snapshot and the node that keeps it. It contains the position of the last returned item, never that of a hidden one.

use std::sync::Arc;

use banyan_core::party::PartyMember;
use banyan_core::planted::{Bug, planted};
use banyan_core::security::ClusterRight;
use banyan_core::store::StoreError;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_index::{Chunk, Content, IndexSnapshot, Item, Query, Subject};
use banyan_peer::wire;
use banyan_runtime::blocking;
use banyan_security::{Access, Permissions};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::remote::SnapshotChoice;
use crate::{ViewError, Views, opaque};

/// A page takes no further item once it has this many bytes.
const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// Most items that are read at a time.
const CHUNK_ITEMS: usize = 1_024;
/// After this many hidden items, a query tries to read the rows of the topics that its client may read instead.
const HIDDEN_ITEMS_MAX: usize = 256;

/// Identifies a snapshot, and a node that has it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct SnapshotId {
    pub(crate) node_id: u64,
    pub(crate) definition: u64,
    pub(crate) revision: u64,
}

impl SnapshotId {
    /// Snapshots with the same key are equal on all nodes.
    pub(crate) const fn key(self) -> (u64, u64) {
        (self.definition, self.revision)
    }
}

#[derive(Serialize, Deserialize)]
struct Cursor {
    id: SnapshotId,
    /// The part after the last returned item.
    query: Query,
    /// A hash of the whole query.
    fingerprint: u64,
}

/// A query that is being read.
pub struct Reading {
    views: Arc<Views>,
    access: Arc<Access>,
    name: String,
    /// Until a snapshot is chosen: the oldest revision that may answer.
    revision_min: Option<u64>,
    /// The snapshot, if this node has it.
    snapshot: Option<Arc<IndexSnapshot>>,
    cursor: Cursor,
    has_more: bool,
    /// The items that it has returned.
    returned_count: usize,
    /// Items that were read and that the client may not see; `None` once it has proved to have too many topics to read by topic.
    hidden_count: Option<usize>,
}

impl Views {
    /// Begins to read the view `name`, at `revision_min` or later.
    pub fn query(self: &Arc<Self>, access: &Arc<Access>, name: String, revision_min: u64, query: Query) -> Reading {
        let cursor = Cursor {
            id: SnapshotId::default(),
            fingerprint: fingerprint(&query),
            query,
        };
        Reading {
            revision_min: Some(if planted(Bug::P36) {
                0
            } else {
                revision_min.max(access.tenant_removed_at().unwrap_or(0))
            }),
            ..self.reading(access, name, cursor)
        }
    }

    /// Continues a query.
    ///
    /// # Errors
    /// [`ViewError::InvalidCursor`], [`ViewError::Expired`].
    pub fn resume(self: &Arc<Self>, access: &Arc<Access>, name: String, cursor: &str) -> Result<Reading, ViewError> {
        let cursor: Cursor = opaque::decode(&name, cursor).ok_or(ViewError::InvalidCursor)?;
        if access.predates_tenant(cursor.id.revision) {
            return Err(ViewError::Expired);
        }
        Ok(self.reading(access, name, cursor))
    }

    fn reading(self: &Arc<Self>, access: &Arc<Access>, name: String, cursor: Cursor) -> Reading {
        Reading {
            views: Arc::clone(self),
            access: Arc::clone(access),
            name,
            revision_min: None,
            snapshot: self.leases.get(cursor.id.key()),
            cursor,
            has_more: false,
            returned_count: 0,
            hidden_count: Some(0),
        }
    }

    /// Waits for a snapshot of this node, as [`snapshot`](Self::snapshot) does, and names it.
    pub(crate) async fn choose(
        self: &Arc<Self>,
        access: &Access,
        name: &str,
        revision: u64,
    ) -> Result<(SnapshotId, Arc<IndexSnapshot>), ViewError> {
        let (active, snapshot) = self.snapshot(access, name, revision).await?;
        Ok((
            SnapshotId {
                node_id: self.parts.replica.node_id(),
                definition: active.handle.id,
                revision: snapshot.revision(),
            },
            snapshot,
        ))
    }

    pub(crate) async fn read_chunk(
        &self,
        id: SnapshotId,
        snapshot: Arc<IndexSnapshot>,
        query: Query,
        items_max: usize,
        client: &impl PartyMember,
    ) -> Result<Chunk, ViewError> {
        self.read_in_turn(id, client, move || query.read(&snapshot, items_max.min(CHUNK_ITEMS)))
            .await
    }

    async fn read_in_turn<T: Send + 'static>(
        &self,
        id: SnapshotId,
        client: &impl PartyMember,
        read: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ViewError> {
        let permit = self.query_permits.take(client).await;
        let read = blocking::run(move || {
            // Held by the thread, which continues if the client disconnects.
            let _permit = permit;
            read()
        });
        read.await.map_err(|error| self.on_damage(id.definition, error))
    }
}

pub(crate) fn fingerprint(query: &Query) -> u64 {
    xxh3_64(&wire::encode(query))
}

/// The same for each request of a query with this `fingerprint` and page size to the view of the snapshot `id`.
pub(crate) fn page_of(id: SnapshotId, fingerprint: u64, items_max: usize) -> u64 {
    xxh3_64(&wire::encode(&(id.definition, fingerprint, items_max as u64)))
}

impl Reading {
    /// The revision of the items that were returned.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.cursor.id.revision
    }

    /// The revision of their definition.
    #[must_use]
    pub const fn definition(&self) -> u64 {
        self.cursor.id.definition
    }

    /// Whether an item follows those that were returned.
    #[must_use]
    pub const fn has_more(&self) -> bool {
        self.has_more
    }

    /// Whether this began as `query`.
    #[must_use]
    pub fn continues(&self, query: &Query) -> bool {
        self.cursor.fingerprint == fingerprint(query)
    }

    /// The cursor of the remaining items, if there are any. The snapshot is kept for it.
    #[must_use]
    pub fn cursor(&self) -> Option<String> {
        if let Some(snapshot) = self.snapshot.as_ref().filter(|_| self.has_more) {
            self.views.leases.keep(
                self.cursor.id.key(),
                Arc::clone(snapshot),
                self.access.party(),
                page_of(self.cursor.id, self.cursor.fingerprint, self.returned_count),
            );
        }
        self.has_more.then(|| opaque::encode(&self.name, &self.cursor))
    }

    /// Waits until this node has the snapshot to read, so that [`next`](Self::next) does not. Returns false if the view is not
    /// built here.
    ///
    /// # Errors
    /// See [`ViewError`].
    pub async fn wait_for_snapshot(&mut self) -> Result<bool, ViewError> {
        let Some(revision) = self.revision_min else {
            return Ok(true);
        };
        if self.views.active(&self.name)?.handle.revision().is_none() {
            return Ok(false);
        }
        let (id, snapshot) = self.views.choose(&self.access, &self.name, revision).await?;
        (self.cursor.id, self.snapshot, self.revision_min) = (id, Some(snapshot), None);
        Ok(true)
    }

    /// The part of the query after the returned items.
    #[must_use]
    pub fn position(&self) -> Query {
        self.cursor.query.clone()
    }

    /// Continues at an earlier [`position`](Self::position), because the items since then were discarded.
    pub fn return_to(&mut self, position: Query) {
        self.cursor.query = position;
    }

    /// Returns the next items that the client may see, at most `items_max`.
    ///
    /// # Errors
    /// See [`ViewError`].
    pub async fn next(&mut self, items_max: usize) -> Result<Vec<Item>, ViewError> {
        let (mut items, mut bytes) = (Vec::new(), 0);
        // One more shows whether the page is the last.
        let (mut unread, mut chunk_max) = (self.cursor.query.clone(), items_max.saturating_add(1));
        self.has_more = 'pages: loop {
            let (chunk, permissions) = self.fetch_authorized(&unread, chunk_max).await?;
            chunk.items.last().inspect(|last| unread.skip_through(last));
            for item in chunk.items {
                if !is_visible(&item, &permissions) {
                    self.hidden_count = self.hidden_count.map(|count| count + 1);
                    continue;
                }
                if items.len() == items_max || bytes >= PAGE_BYTES {
                    break 'pages true;
                }
                bytes += item.bytes();
                items.push(item);
            }
            if !chunk.more {
                break false;
            }
            chunk_max = chunk_max.saturating_mul(2);
        };
        items.last().inspect(|last| self.cursor.query.skip_through(last));
        self.returned_count += items.len();
        Ok(items)
    }

    /// Counts the groups, or else the rows.
    ///
    /// # Errors
    /// See [`ViewError`].
    pub async fn count(&mut self) -> Result<u64, ViewError> {
        let of_rows = !matches!(self.cursor.query.subject, Subject::Groups(_));
        if of_rows {
            self.cursor.query.subject = Subject::Groups(0);
        }
        let weight = |item: &Item| match item.content {
            Content::Group(totals) if of_rows => totals.count,
            _ => 1,
        };
        let mut count = 0;
        loop {
            count += self.next(CHUNK_ITEMS - 1).await?.iter().map(weight).sum::<u64>();
            if !self.has_more {
                return Ok(count);
            }
        }
    }

    /// Reads the first items of `query`, and applies the rules of the moment. The permissions decide which rows the client may see.
    async fn fetch_authorized(&mut self, query: &Query, items_max: usize) -> Result<(Chunk, Permissions), ViewError> {
        let (filter, mut chunk) = match self.fetch_by_topic(query, items_max).await? {
            Some(read) => read,
            None => self.fetch(query, items_max).await?,
        };
        match query.subject {
            Subject::Rows | Subject::Records => {}
            Subject::Groups(_) => match self.fetch_own_groups(&filter, query, items_max).await? {
                Some(own) => chunk = own,
                None => self.access.require_whole_view(&filter)?,
            },
            Subject::Errors => self.access.require(ClusterRight::Admin)?,
        }
        match self.access.permissions() {
            Permissions::Ended(ended) => Err(ViewError::Refused(ended.into())),
            permissions => Ok((chunk, permissions)),
        }
    }

    /// The groups of the rows that the client may read. `None` if those are all, or too many.
    async fn fetch_own_groups(
        &self,
        filter: &TopicFilter,
        query: &Query,
        items_max: usize,
    ) -> Result<Option<Chunk>, ViewError> {
        while let Some(readable) = self.access.among(filter) {
            let Some(snapshot) = self.snapshot.clone() else {
                // The other node has counted all rows.
                let refuse = |_| match self.views.active(&self.name).map(|active| active.handle.revision()) {
                    Ok(None) => ViewError::Building(None),
                    _ => ViewError::Expired,
                };
                return self.access.require_whole_view(filter).map(|()| None).map_err(refuse);
            };
            let (query, among) = (query.clone(), readable.clone());
            let read = move || query.read_by_topic(&snapshot, &among, items_max.min(CHUNK_ITEMS));
            let chunk = self.views.read_in_turn(self.cursor.id, &self.access, read).await?;
            if self.access.among(filter) == Some(readable) {
                return Ok(chunk);
            }
        }
        Ok(None)
    }

    /// As [`fetch`](Self::fetch), without most hidden items. `None` unless many were hidden, and the client may read only a few topics.
    async fn fetch_by_topic(
        &mut self,
        query: &Query,
        items_max: usize,
    ) -> Result<Option<(TopicFilter, Chunk)>, ViewError> {
        let Some(snapshot) = self
            .snapshot
            .clone()
            .filter(|_| self.hidden_count >= Some(HIDDEN_ITEMS_MAX) && !matches!(query.subject, Subject::Groups(_)))
        else {
            return Ok(None);
        };
        let (filter, query) = (snapshot.filter.clone(), query.clone());
        let Some(readable) = self.access.among(&filter) else {
            return Ok(None);
        };
        let read = move || query.read_by_topic(&snapshot, &readable, items_max.min(CHUNK_ITEMS));
        let chunk = self.views.read_in_turn(self.cursor.id, &self.access, read).await?;
        self.hidden_count.take_if(|_| chunk.is_none());
        Ok(chunk.map(|chunk| (filter, chunk)))
    }

    /// Reads the first items of `query`, whoever may see them. Also returns the filter of the view.
    async fn fetch(&mut self, query: &Query, items_max: usize) -> Result<(TopicFilter, Chunk), ViewError> {
        let Self { views, name, .. } = self;
        if let Some(revision) = self.revision_min.take() {
            let is_built = views.active(name)?.handle.revision().is_some();
            if !is_built
                && let Some((id, read)) = views
                    .request_chunk(SnapshotChoice::Fresh(name.clone(), revision), query, items_max)
                    .await
            {
                self.cursor.id = id;
                return Ok(read);
            }
            let (id, snapshot) = views.choose(&self.access, name, revision).await?;
            (self.cursor.id, self.snapshot) = (id, Some(snapshot));
        }
        let Some(snapshot) = self.snapshot.clone() else {
            let answer = views
                .request_chunk(SnapshotChoice::Kept(self.cursor.id), query, items_max)
                .await;
            return answer.map(|(_, read)| read).ok_or(ViewError::Expired);
        };
        self.cursor.id.node_id = views.parts.replica.node_id();
        Ok((
            snapshot.filter.clone(),
            views
                .read_chunk(self.cursor.id, snapshot, query.clone(), items_max, &self.access)
                .await?,
        ))
    }
}

fn is_visible(item: &Item, permissions: &Permissions) -> bool {
    let topic = match &item.content {
        Content::Row { topic, .. } => topic,
        Content::Error(error) => &error.topic,
        Content::Group(_) => return true,
    };
    matches!(permissions, Permissions::Unrestricted)
        || TopicName::parse(topic).is_ok_and(|topic| permissions.may_read(&topic))
}
