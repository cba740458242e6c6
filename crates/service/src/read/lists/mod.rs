//! Lists of topics, read page by page: the snapshots that cursors read, and their pages on this node and on others.
//!
//! A list reads one moment of the state to its end, however long that takes. Its cursors name that moment by its
//! revision, and the node that keeps a snapshot of it. Any node continues the list: from its own snapshot of that revision, or
//! with pages that it requests from the named node.
//!
//! | module | responsibility |
//! |---|---|
//! | `cursor` | cursors as text, and the parameters of a list |
//! | `page` | pages of a scan on this node |
//! | `remote` | pages requested by and from other nodes |
//! | `search` | topics whose name or value contains a text, or that meet a condition |
//! | `children` | the next level below a topic |
//! | `node_topics` | topics beneath `$SYS`, which are not part of the state |
//! | this one | [`List`] |
//!
//! Cursors come from clients. No input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod children;
mod cursor;
mod node_topics;
mod page;
mod remote;
mod search;

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_budget::Leases;
use banyan_budget::{Busy, ConditionError, Reservation};
use banyan_consensus::Replica;
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use banyan_peer::Peers;
use banyan_runtime::clock::Clock;
use banyan_security::{Access, Readable};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::children::branch;
pub use self::children::{Child, Children};
use self::cursor::{ANY_NODE, ListPosition};
pub use self::cursor::{Cursor, Listing};
use self::page::LocalPages;
pub use self::page::{PAGE_BYTES_MAX, Page, Row, row_bytes};
pub(crate) use self::remote::PAGE;
use self::remote::RemotePages;
pub use self::search::{Found, Search};
use crate::layers::Layers;

/// The snapshots that cursors read, by revision.
type ListSnapshots = Leases<u64, StateSnapshot>;

/// Largest number of snapshots that cursors hold at a time.
const LIST_SNAPSHOTS_MAX: usize = 64;
/// Rows read at a time to count them.
const COUNT_CHUNK_ROWS: usize = 1_000;
/// Rows counted at a time without their values, after the first chunk.
const COUNT_CHUNK_NAMES: usize = 8_192;

/// Why a list could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The text is not a cursor, or was changed.
    #[error("invalid cursor")]
    InvalidCursor,
    /// The snapshot of the cursor no longer exists, or its node is unreachable.
    #[error("the cursor has expired")]
    Expired,
    /// The node that holds the snapshot cannot read its storage.
    #[error("the node that holds the snapshot cannot read its storage")]
    HolderFailed,
    /// The node that holds the snapshot returned an invalid answer.
    #[error("the node that holds the snapshot returned an invalid answer")]
    InvalidAnswer,
    /// The client may not read all of it any more.
    #[error("the rules have changed")]
    RulesChanged,
    /// This node cannot read its storage.
    #[error(transparent)]
    Storage(#[from] StoreError),
}

/// A list that is being read.
pub struct List {
    lists: Arc<Lists>,
    listing: Listing,
    search: Search,
    access: Arc<Access>,
    /// The topics that the client may read, by the rules of this revision.
    readable: Readable,
    rules: u64,
    revision: u64,
    /// The node that holds the snapshot.
    node_id: u64,
    /// The snapshot, if this node has it. It is kept once a cursor refers to it.
    snapshot: Option<StateSnapshot>,
    pages: Pages,
    /// The position of its cursor, or the last one that a stream has [confirmed](Self::confirm).
    confirmed: Option<ListPosition>,
}

/// The source of a list's pages.
enum Pages {
    Local(LocalPages),
    Remote(RemotePages),
}

impl Pages {
    /// Skips every topic whose first `levels` levels are those of `topic`, which precedes the position.
    fn skip_branch(&mut self, topic: &TopicName, levels: u16) {
        match self {
            Self::Local(pages) => pages.skip_branch(topic, levels),
            Self::Remote(pages) => {
                pages.position.after = topic.clone();
                pages.position.branch_levels = levels;
            }
        }
    }
}

/// Starts and continues lists.
pub struct Lists {
    replica: Arc<Replica>,
    peers: Peers,
    broker: Arc<Broker>,
    clock: Arc<dyn Clock>,
    /// Time limit for a page from another node.
    read_timeout: Duration,
    leases: ListSnapshots,
}

impl Lists {
    pub(crate) fn new(layers: &Layers, lease: Duration, read_timeout: Duration) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            broker: Arc::clone(&layers.broker),
            clock: Arc::clone(&layers.components.clock),
            read_timeout,
            leases: ListSnapshots::new(lease, LIST_SNAPSHOTS_MAX, StateSnapshot::outdated_bytes),
        }
    }

    /// Starts a list of the topics in `snapshot` that a client with `access` may read.
    #[must_use]
    pub fn start(self: &Arc<Self>, access: &Arc<Access>, snapshot: StateSnapshot, listing: Listing) -> List {
        // The revision is read first, so that a change of the rules in between is noticed.
        let rules = access.revision();
        let readable = listing.readable(access);
        let scan = readable.narrow(snapshot.scan(listing.selection.clone(), listing.direction));
        List {
            lists: Arc::clone(self),
            listing,
            access: Arc::clone(access),
            readable,
            rules,
            search: Search::default(),
            revision: snapshot.revision,
            node_id: self.replica.node_id(),
            snapshot: Some(snapshot),
            confirmed: None,
            pages: Pages::Local(LocalPages::new(scan)),
        }
    }

    /// Starts a list of the topics that this node publishes about itself, for a `listing` that
    /// [selects them](Listing::selects_node_topics).
    ///
    /// # Errors
    /// [`ListError::Storage`].
    pub fn start_node_topics(self: &Arc<Self>, access: &Arc<Access>, listing: Listing) -> Result<List, ListError> {
        // The revision is read first, so that a change of the rules in between is noticed.
        let rules = access.revision();
        let readable = listing.readable(access);
        let scan = readable.narrow(self.scan_node_topics(&listing, None)?);
        Ok(List {
            lists: Arc::clone(self),
            listing,
            access: Arc::clone(access),
            readable,
            rules,
            search: Search::default(),
            revision: self.replica.snapshot().revision,
            node_id: self.replica.node_id(),
            snapshot: None,
            confirmed: None,
            pages: Pages::Local(LocalPages::new(scan)),
        })
    }

    /// Decodes a cursor, and compiles its condition.
    ///
    /// # Errors
    /// The condition cannot be compiled now; inside, [`ListError::InvalidCursor`].
    pub async fn decode_cursor(&self, text: &str, access: &Access) -> Result<Result<Cursor, ListError>, Busy> {
        let (mut cursor, condition) = match Cursor::decode(text) {
            Ok((cursor, Some(condition))) => (cursor, condition),
            other => return Ok(other.map(|(cursor, _)| cursor)),
        };
        match self.broker.budgets().conditions.parse(&condition, access).await {
            Ok(condition) => cursor.search.condition = Some(condition),
            Err(ConditionError::Invalid(_)) => return Ok(Err(ListError::InvalidCursor)),
            Err(ConditionError::Busy) => return Err(Busy),
        }
        Ok(Ok(cursor))
    }

    /// Continues a list from `cursor`. The rules of the moment apply, since cursors can be forged. `earlier` is the state
    /// [as of](Cursor::as_of) which it reads.
    ///
    /// # Errors
    /// [`ListError::Expired`] if this node should have the snapshot but does not; [`ListError::Storage`].
    pub fn resume(
        self: &Arc<Self>,
        access: &Arc<Access>,
        cursor: Cursor,
        earlier: Option<StateSnapshot>,
    ) -> Result<List, ListError> {
        let Cursor {
            node_id,
            position,
            search,
        } = cursor;
        // The revision is read first, so that a change of the rules in between is noticed.
        let rules = access.revision();
        let readable = position.listing.readable(access);
        let is_own = node_id == self.replica.node_id();
        let listing = position.listing.clone();
        let revision = position.revision;
        // Earlier states come from histories, which the removal of a tenant has erased.
        if earlier.is_none() && !listing.selects_node_topics() && access.predates_tenant(revision) {
            return Err(ListError::Expired);
        }
        // Snapshots of the same revision are identical on all nodes.
        let snapshot = earlier.or_else(|| self.leases.get(revision));
        if is_own && listing.selects_node_topics() {
            let scan = self.scan_node_topics(&listing, Some(&position.after))?;
            let scan = readable.narrow(position.skip_branch(scan));
            return Ok(List {
                lists: Arc::clone(self),
                listing,
                access: Arc::clone(access),
                readable,
                rules,
                search,
                revision,
                node_id,
                snapshot: None,
                confirmed: Some(position),
                pages: Pages::Local(LocalPages::new(scan)),
            });
        }
        let confirmed = Some(position.clone());
        let (node_id, pages) = match &snapshot {
            Some(snapshot) => (
                self.replica.node_id(),
                Pages::Local(LocalPages::new(readable.narrow(position.scan(snapshot)))),
            ),
            None if is_own => return Err(ListError::Expired),
            None => (node_id, Pages::Remote(RemotePages { node_id, position })),
        };
        Ok(List {
            lists: Arc::clone(self),
            listing,
            access: Arc::clone(access),
            readable,
            rules,
            search,
            revision,
            node_id,
            snapshot,
            pages,
            confirmed,
        })
    }

    /// The snapshots that are kept for cursors, by revision.
    #[must_use]
    pub const fn leases(&self) -> &Leases<u64, StateSnapshot> {
        &self.leases
    }
}

impl List {
    /// The parameters of the list.
    #[must_use]
    pub fn listing(&self) -> &Listing {
        &self.listing
    }

    /// The topics of the list that the client may read.
    pub(crate) const fn readable(&self) -> &Readable {
        &self.readable
    }

    /// The rights of the client.
    pub(crate) const fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// The listed state, if this node has it.
    pub(crate) const fn snapshot(&self) -> Option<&StateSnapshot> {
        self.snapshot.as_ref()
    }

    /// The last topic that the client has; `None` on the first page.
    pub(crate) fn last_confirmed(&self) -> Option<&TopicName> {
        self.confirmed.as_ref().map(|position| &position.after)
    }

    /// The revision of the listed state.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the next rows: at most `rows_max`, and about `bytes_max` bytes. While the scan selects nothing, other pages get the
    /// caller's `permit` in between; a caller that holds rows passes `None`.
    ///
    /// # Errors
    /// See [`ListError`].
    pub async fn next(
        &mut self,
        rows_max: usize,
        bytes_max: usize,
        mut permit: Option<&mut Reservation>,
    ) -> Result<Page, ListError> {
        loop {
            let page = match &mut self.pages {
                Pages::Local(pages) => pages.next(rows_max, bytes_max).await?,
                Pages::Remote(pages) => pages.next(&self.lists, &self.readable, rows_max, bytes_max).await?,
            };
            if !self.is_still_readable() {
                return Err(ListError::RulesChanged);
            }
            if !page.is_fruitless() {
                return Ok(page);
            }
            if let Some(permit) = permit.as_deref_mut() {
                permit.resize(0);
                *permit = self.lists.broker.budgets().pages.take(&self.access).await;
            }
        }
    }

    /// Whether the last call of [`next`](Self::next) has used up the work of one page.
    fn is_cut_short(&self) -> bool {
        matches!(&self.pages, Pages::Local(pages) if pages.is_cut_short)
    }

    /// Notes that the client has all rows up to `last`.
    pub fn confirm(&mut self, last: TopicName) {
        self.confirm_branch(last, 0);
    }

    /// Notes that the client also has all topics whose first `branch_levels` levels are those of `last`.
    pub(crate) fn confirm_branch(&mut self, last: TopicName, branch_levels: u16) {
        self.confirmed = Some(ListPosition {
            revision: self.revision,
            listing: self.listing.clone(),
            after: last,
            branch_levels,
        });
    }

    /// Whether it holds a large row that it has read in advance. [`rewind`](Self::rewind) frees that.
    #[must_use]
    pub fn holds_large_row(&self) -> bool {
        matches!(&self.pages, Pages::Local(pages) if pages.holds_large_row())
    }

    /// Continues after the last [confirmed](Self::confirm) row, or else at its start.
    ///
    /// # Errors
    /// [`ListError::Storage`].
    pub fn rewind(&mut self) -> Result<(), ListError> {
        let scan = match (&mut self.pages, &self.snapshot, &self.confirmed) {
            (Pages::Remote(pages), _, Some(position)) => {
                pages.position = position.clone();
                return Ok(());
            }
            (_, Some(snapshot), Some(position)) => position.scan(snapshot),
            (_, Some(snapshot), None) => snapshot.scan(self.listing.selection.clone(), self.listing.direction),
            (_, None, Some(position)) => {
                position.skip_branch(self.lists.scan_node_topics(&self.listing, Some(&position.after))?)
            }
            (_, None, None) => self.lists.scan_node_topics(&self.listing, None)?,
        };
        self.pages = Pages::Local(LocalPages::new(self.readable.narrow(scan)));
        Ok(())
    }

    /// Whether the client may read the same topics as at the start of the list.
    pub(crate) fn is_still_readable(&mut self) -> bool {
        let rules = self.access.revision();
        let former_rules = std::mem::replace(&mut self.rules, rules);
        // While no rules apply, the revision is 0, but credentials can end at a node that requires them.
        if former_rules == rules && rules > 0 {
            return true;
        }
        self.listing.readable(&self.access) == self.readable
    }

    /// Counts the remaining rows, up to `count_max`. Also returns whether there are more. Other pages have
    /// their turns in between.
    ///
    /// # Errors
    /// See [`ListError`].
    pub async fn count(mut self, count_max: u64) -> Result<(u64, bool), ListError> {
        let mut count = 0;
        loop {
            let rows_max = usize::try_from(count_max - count).unwrap_or(usize::MAX);
            let permit = &mut self.lists.broker.budgets().pages.take(&self.access).await;
            // The last row is read as a page, which shows exactly whether there are more.
            if let Pages::Local(pages) = &mut self.pages
                && count > 0
                && rows_max > 1
            {
                let (rows, more) = pages.count((rows_max - 1).min(COUNT_CHUNK_NAMES)).await?;
                count += rows as u64;
                match (self.is_still_readable(), more) {
                    (false, _) => return Err(ListError::RulesChanged),
                    (true, false) => return Ok((count, false)),
                    (true, true) => continue,
                }
            }
            let page = self
                .next(rows_max.min(COUNT_CHUNK_ROWS), PAGE_BYTES_MAX, Some(permit))
                .await?;
            count += page.rows.len() as u64;
            if !page.more || count >= count_max {
                return Ok((count, page.more));
            }
        }
    }

    /// Returns a cursor after `last`, and keeps the snapshot for it.
    #[must_use]
    pub fn cursor_after(&self, last: &Row) -> String {
        self.cursor(&last.0, 0)
    }

    /// Returns a cursor after all topics whose first `branch_levels` levels are those of `after`, and keeps the snapshot for it.
    pub(crate) fn cursor(&self, after: &TopicName, branch_levels: u16) -> String {
        let is_earlier = self.snapshot.as_ref().is_some_and(StateSnapshot::is_earlier);
        // Each node can read an earlier state from its histories, so none keeps that.
        if !is_earlier && let Some(snapshot) = &self.snapshot {
            // The same first page usually ends at the same topic.
            self.lists.leases.keep(
                snapshot.revision,
                snapshot.clone(),
                self.access.party(),
                xxh3_64(after.as_bytes()),
            );
        }
        let position = ListPosition {
            revision: self.revision,
            listing: self.listing.clone(),
            after: after.detach(),
            branch_levels,
        };
        let cursor = Cursor {
            node_id: if is_earlier { ANY_NODE } else { self.node_id },
            position,
            search: self.search.clone(),
        };
        cursor.encode()
    }
}
