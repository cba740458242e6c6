//! Answers a query of objects from one list. The topics of an object are adjacent there, so one object is held at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::object::ObjectPage;
use banyan_budget::{Busy, Permit, PoolPermit};
use banyan_core::keyspace::Selection;
use banyan_core::limits::TOPIC_BYTES_MAX;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Object;
use banyan_document::query::{Evaluation, TooLarge};
use banyan_runtime::blocking;
use banyan_security::Refused;

use super::children::branch;
use super::{Cursor, List, ListError, Listing, Needs, ObjectRows, Page, row_bytes};

/// The longest time of a query.
const TIME_MAX: Duration = Duration::from_secs(30);
/// Topics that are read at a time, and their approximate size in bytes.
const CHUNK: (usize, usize) = (2_048, 256 * 1024);
/// Chunks that a query reads with the permit of one page. A longer query needs a permit for queries, and one for pages for each further chunk.
const SHORT_CHUNKS: usize = 8;
/// A list of at most this size is evaluated in the task of its request, bytes.
const INLINE_BYTES_MAX: usize = 4 * 1024;

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Its topics cannot be read.
    #[error(transparent)]
    List(#[from] ListError),
    /// Other queries take all permits.
    #[error(transparent)]
    Busy(#[from] Busy),
    /// Other live results take all memory.
    #[error("the live queries of this node, or of this user, have reached their limit of memory")]
    Full,
    /// The client may not read any of its topics any more.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The result exceeds a limit.
    #[error(transparent)]
    Result(#[from] TooLarge),
    /// It has taken too long.
    #[error("the query has taken more than {} s; use a narrower filter, or a view", TIME_MAX.as_secs())]
    Time,
}

/// The roots of objects.
#[derive(Debug, Clone)]
pub struct Roots {
    levels: u16,
    pub(crate) subtrees: TopicFilter,
}

impl Roots {
    /// The topics that match `filter`; `None` if it has a `#`, so that they would contain each other, or no room for one.
    #[must_use]
    pub fn of(filter: TopicFilter) -> Option<Self> {
        let has_room = filter.as_str().len() + "/#".len() <= TOPIC_BYTES_MAX;
        (has_room && !filter.as_str().ends_with('#')).then(|| Self {
            levels: filter.levels().count() as u16,
            // The deepest topics have nothing below them.
            subtrees: TopicFilter::parse(&format!("{filter}/#")).unwrap_or(filter),
        })
    }

    /// The list of all topics of the objects.
    #[must_use]
    pub fn listing(&self) -> Listing {
        Listing {
            selection: Selection::Filter(self.subtrees.clone()),
            direction: Direction::Ascending,
            values: true,
        }
    }

    /// The root of the object that `topic`, a topic of the list, belongs to.
    pub(crate) fn root_of<'a>(&self, topic: &'a TopicName) -> &'a str {
        branch(topic, self.levels)
    }

    /// Whether `cursor` is that of a page of these objects.
    #[must_use]
    pub fn have(&self, cursor: &Cursor) -> bool {
        *cursor.listing() == self.listing() && cursor.is_after_branch(self.levels)
    }
}

/// Groups the rows of a list into objects.
struct Folder {
    evaluation: Evaluation,
    needs: Needs,
    levels: u16,
    /// The object that may continue in the next chunk, and the length of its root.
    open: ObjectRows,
    root_bytes: usize,
    /// A topic of the last object, once a page is full before the end of the list.
    continues_after: Option<TopicName>,
}

impl Folder {
    fn take(&mut self, chunk: Page) -> Result<(), QueryError> {
        for row in chunk.rows {
            if !self.is_of_open(&row.0) {
                self.close()?;
                if self.evaluation.is_full() {
                    self.continues_after = self.open.topic().cloned();
                    return Ok(());
                }
                self.open.clear();
                self.root_bytes = branch(&row.0, self.levels).len();
            }
            self.open.push(row, self.root_bytes, &self.needs)?;
        }
        if chunk.more { Ok(()) } else { self.close() }
    }

    fn is_of_open(&self, topic: &TopicName) -> bool {
        let root = self
            .open
            .topic()
            .and_then(|first| first.as_bytes().get(..self.root_bytes));
        let rest = root.and_then(|root| topic.as_bytes().strip_prefix(root));
        rest.is_some_and(|rest| rest.starts_with(b"/"))
    }

    fn close(&mut self) -> Result<(), QueryError> {
        let root = self
            .open
            .topic()
            .and_then(|topic| topic.as_str().get(..self.root_bytes));
        let add = |object: Option<Object<'_>>| object.map_or(Ok(()), |object| self.evaluation.add(object));
        Ok(self.open.with_object(root.unwrap_or_default(), add)?)
    }
}

impl List {
    /// Completes `evaluation` from the rest of this list, which is the [listing](Roots::listing) of `roots`. After a
    /// [`rewind`](Self::rewind), the list continues with the next page.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub async fn query(&mut self, roots: &Roots, evaluation: Evaluation) -> Result<ObjectPage, QueryError> {
        let (evaluation, continues_after) = self.evaluate(roots, evaluation, None).await?;
        let next = continues_after.as_ref().map(|last| self.cursor(last, roots.levels));
        if let Some(last) = continues_after {
            self.confirm_branch(last, roots.levels);
        }
        Ok(ObjectPage {
            revision: self.revision,
            next,
            ..evaluation.finish()?
        })
    }

    /// Adds the objects to `evaluation`. If that becomes full, also returns a topic of its last object. `query_permit` is that of a long query,
    /// if the caller has one already.
    pub(crate) async fn evaluate(
        &mut self,
        roots: &Roots,
        evaluation: Evaluation,
        query_permit: Option<PoolPermit>,
    ) -> Result<(Evaluation, Option<TopicName>), QueryError> {
        let folder = Folder {
            needs: Needs::of(&evaluation),
            evaluation,
            levels: roots.levels,
            open: ObjectRows::default(),
            root_bytes: 0,
            continues_after: None,
        };
        self.lists.query_scans.fetch_add(1, Ordering::Relaxed);
        let folded = tokio::time::timeout(TIME_MAX, self.fold(folder, query_permit)).await;
        let folder = folded.map_err(|_| QueryError::Time)??;
        Ok((folder.evaluation, folder.continues_after))
    }

    async fn fold(&mut self, mut folder: Folder, query_permit: Option<PoolPermit>) -> Result<Folder, QueryError> {
        let broker = Arc::clone(&self.lists.broker);
        let budgets = broker.budgets();
        let mut permit = budgets.pages.take_soon(&self.access).await?;
        for chunk_count in 0..SHORT_CHUNKS {
            let chunk = self.next_chunk((chunk_count == 0).then_some(&mut permit)).await?;
            let has_more = chunk.more;
            if chunk_count == 0 && !has_more && chunk.rows.iter().map(row_bytes).sum::<usize>() <= INLINE_BYTES_MAX {
                folder.take(chunk)?;
            } else {
                // The thread holds the permit, because it continues if the client disconnects.
                (folder, permit) =
                    blocking::run_in_background(move || folder.take(chunk).map(|()| (folder, permit))).await?;
            }
            if !has_more || folder.continues_after.is_some() {
                return Ok(folder);
            }
        }
        let _query_permit = query_permit
            .or_else(|| budgets.queries.try_take(&self.access))
            .ok_or(Busy)?;
        drop(permit);
        let mut next = Some(self.next_chunk(None).await?);
        while let Some(chunk) = next.filter(|_| folder.continues_after.is_none()) {
            let (permit, has_more) = (budgets.pages.take(&self.access).await, chunk.more);
            let folding = blocking::run_in_background(move || {
                let _permit = permit;
                folder.take(chunk).map(|()| folder)
            });
            // Reading takes about as long as folding, so they overlap.
            let reading = async {
                Ok(if has_more {
                    Some(self.next_chunk(None).await?)
                } else {
                    None
                })
            };
            (folder, next) = tokio::try_join!(biased; folding, reading)?;
        }
        Ok(folder)
    }

    async fn next_chunk(&mut self, permit: Option<&mut Permit>) -> Result<Page, QueryError> {
        let chunk = self.next(CHUNK.0, CHUNK.1, permit).await?;
        self.lists
            .query_rows
            .fetch_add(chunk.rows.len() as u64, Ordering::Relaxed);
        Ok(chunk)
    }
}
