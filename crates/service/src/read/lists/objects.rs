//! Answers a query of objects: from its list if that is short, and otherwise from [columns](super::columns) if it can get them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::object::ObjectPage;
use banyan_budget::{Busy, PoolPermit};
use banyan_core::keyspace::Selection;
use banyan_core::limits::TOPIC_BYTES_MAX;
use banyan_core::party::PartyMember;
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Object;
use banyan_document::columns::Table;
use banyan_document::query::{Evaluation, Pass, TooLarge};
use banyan_runtime::blocking;
use banyan_security::Refused;
use tokio::time::{Instant, timeout};

use super::children::branch;
use super::columns::{Demand, Scope, Wanted};
use super::folder::Folder;
use super::{Cursor, List, ListError, Listing, Needs, ObjectRows, row_bytes};

/// The longest time for which a query waits for its pass, and the longest time of that pass.
const TIME_MAX: Duration = Duration::from_secs(30);
/// Chunks that a query reads with the permit of one page. A longer query needs a permit for queries, and one for pages for each further chunk.
const SHORT_CHUNKS: usize = 8;
/// The same for a pass over columns, which works in turns of about this time.
const SHORT_TURNS: usize = 32;
const TURN_TIME: Duration = Duration::from_millis(10);
/// A page that is likely to be full within so many chunks does not ask for columns.
const PAGE_CHUNKS_MAX: usize = 32;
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
    /// It has taken too long. The columns that it has asked for are still filled.
    #[error("the query has not ended within {} s; try again soon, or use a narrower filter", TIME_MAX.as_secs())]
    Time,
}

/// The roots of objects.
#[derive(Debug, Clone)]
pub struct Roots {
    pub(crate) levels: u16,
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

/// A result, and a topic of its last object if it is a page that is full before the end of the list.
pub(crate) type Evaluated = (Evaluation, Option<TopicName>);

/// The end of one attempt of a query.
pub(crate) enum Attempt {
    Done(Box<Evaluated>),
    /// It should begin again at a new snapshot once these columns are there, [as one that has waited](Tries::has_waited).
    Waits(Wanted),
}

/// What a query brings from its earlier attempts.
#[derive(Default)]
pub(crate) struct Tries {
    /// Whether it has waited for columns. It then takes what there is, and does not wait again.
    pub has_waited: bool,
    /// That of a long query.
    pub permit: Option<PoolPermit>,
}

impl Tries {
    /// Waits for the `wanted` columns.
    pub async fn wait_for(&mut self, wanted: Wanted) -> Result<(), QueryError> {
        *self = Self {
            has_waited: true,
            permit: None,
        };
        timeout(TIME_MAX, wanted.settled()).await.map_err(|_| QueryError::Time)
    }
}

impl List {
    /// Completes `evaluation` from the rest of this list, which is the [listing](Roots::listing) of `roots`. After a
    /// [`rewind`](Self::rewind), the list continues with the next page. A first page may move the list to a later revision.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub async fn query(&mut self, roots: &Roots, evaluation: Evaluation) -> Result<ObjectPage, QueryError> {
        let mut tries = Tries::default();
        let (evaluation, continues_after) = loop {
            match self.evaluate(roots, &evaluation, &mut tries).await? {
                Attempt::Done(evaluated) => break *evaluated,
                Attempt::Waits(wanted) => tries.wait_for(wanted).await?,
            }
            let later = (self.lists).start(&self.access, self.lists.replica.snapshot(), roots.listing());
            if std::mem::replace(self, later).readable != self.readable {
                return Err(ListError::RulesChanged.into());
            }
        };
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

    /// Adds the objects to an evaluation like `empty`.
    pub(crate) async fn evaluate(
        &mut self,
        roots: &Roots,
        empty: &Evaluation,
        tries: &mut Tries,
    ) -> Result<Attempt, QueryError> {
        let lists = Arc::clone(&self.lists);
        let mut demand = self.demand(roots, empty);
        let is_long = |demand: &mut Demand| {
            tries.has_waited || lists.columns.is_eager() || lists.columns.is_long(demand, empty.is_paged())
        };
        if let Some(demand) = demand.take_if(is_long)
            && let Some(attempt) = self.ask_columns(&demand, empty, tries).await?
        {
            return Ok(attempt);
        }
        let budgets = lists.broker.budgets();
        let mut folder = Folder::new(empty.emptied(), roots.levels);
        let (mut held, mut has_more) = (None, true);
        for chunk_count in 1..=SHORT_CHUNKS {
            let mut permit = match held.take() {
                Some(permit) => permit,
                None => budgets.pages.take_soon(&self.access).await?,
            };
            let chunk = self.next_chunk((chunk_count == 1).then_some(&mut permit)).await?;
            has_more = chunk.more;
            if chunk_count == 1 && !has_more && chunk.rows.iter().map(row_bytes).sum::<usize>() <= INLINE_BYTES_MAX {
                folder.take(chunk)?;
            } else {
                // The thread holds the permit, because it continues if the client disconnects.
                (folder, held) =
                    blocking::run_in_background(move || folder.take(chunk).map(|()| (folder, Some(permit)))).await?;
            }
            has_more &= folder.continues_after.is_none();
            if !has_more {
                break;
            }
            if let Some(demand) = demand.take_if(|_| !folder.evaluation.fills_within(PAGE_CHUNKS_MAX / chunk_count)) {
                held = None;
                if let Some(attempt) = self.ask_columns(&demand, empty, tries).await? {
                    return Ok(attempt);
                }
            }
        }
        drop(held);
        lists.query_scans.fetch_add(1, Ordering::Relaxed);
        if has_more {
            let _permit = self.long_permit(tries)?;
            let _pass = timeout(TIME_MAX, budgets.passes.take(&self.access))
                .await
                .map_err(|_| Busy)?;
            folder = timeout(TIME_MAX, self.fold_rest(folder))
                .await
                .map_err(|_| QueryError::Time)??;
        }
        Ok(Attempt::Done(Box::new((folder.evaluation, folder.continues_after))))
    }

    fn long_permit(&self, tries: &mut Tries) -> Result<PoolPermit, Busy> {
        let free = || self.lists.broker.budgets().queries.try_take(&self.access);
        tries.permit.take().or_else(free).ok_or(Busy)
    }

    /// The columns that would answer the query; `None` if only the store does.
    fn demand(&self, roots: &Roots, empty: &Evaluation) -> Option<Demand> {
        // Those of another node, of `$SYS` and of histories are not in the state.
        self.snapshot
            .as_ref()
            .filter(|snapshot| !snapshot.is_earlier() && !empty.takes_all())?;
        Some(Demand {
            scope: Scope::of(roots, &self.readable)?,
            inputs: empty.query().inputs().to_vec(),
            party: self.access.party(),
        })
    }

    /// `None` if the query must read the store.
    async fn ask_columns(
        &mut self,
        demand: &Demand,
        empty: &Evaluation,
        tries: &mut Tries,
    ) -> Result<Option<Attempt>, QueryError> {
        let Some(snapshot) = self.snapshot.clone() else {
            return Ok(None);
        };
        let Some(table) = self.lists.table_at(demand, &snapshot, tries.has_waited).await? else {
            // A further page cannot move to the revision of new columns.
            let may_wait = !tries.has_waited && self.confirmed.is_none();
            return Ok(may_wait.then(|| self.lists.want(demand)).flatten().map(Attempt::Waits));
        };
        let passing = self.pass_over(table, (&demand.scope, snapshot), empty.emptied(), tries);
        let evaluated = timeout(TIME_MAX, passing).await.map_err(|_| QueryError::Time)??;
        match self.is_still_readable() {
            true => Ok(Some(Attempt::Done(Box::new(evaluated)))),
            false => Err(ListError::RulesChanged.into()),
        }
    }

    async fn pass_over(
        &self,
        table: Arc<Table>,
        (scope, snapshot): (&Scope, StateSnapshot),
        evaluation: Evaluation,
        tries: &mut Tries,
    ) -> Result<Evaluated, QueryError> {
        let after = (self.confirmed.as_ref()).map(|position| scope.roots.root_of(&position.after));
        let mut reading = Reading {
            needs: Needs::of(evaluation.query()),
            pass: Pass::new(evaluation, table, &scope.root_filters(), after),
            snapshot,
            last: None,
        };
        let pages = &self.lists.broker.budgets().pages;
        let (mut permit, mut _long_permit) = (pages.take_soon(&self.access).await?, None);
        for turn_count in 1.. {
            let worked;
            (worked, reading, permit) = blocking::run_in_background(move || (reading.work(), reading, permit)).await;
            let (has_ended, row_count) = worked?;
            self.lists.query_rows.fetch_add(row_count, Ordering::Relaxed);
            if has_ended {
                break;
            }
            if turn_count == SHORT_TURNS {
                _long_permit = Some(self.long_permit(tries)?);
            }
            if turn_count >= SHORT_TURNS {
                drop(permit);
                permit = pages.take(&self.access).await;
            }
        }
        let (evaluation, has_further) = reading.pass.finish();
        Ok((evaluation, reading.last.filter(|_| has_further)))
    }
}

/// A pass over columns, with the state from which it reads single objects.
struct Reading {
    pass: Pass,
    snapshot: StateSnapshot,
    needs: Needs,
    /// A topic of the last one.
    last: Option<TopicName>,
}

impl Reading {
    /// Does the work of one turn, and blocks. Returns whether the pass has ended, and the number of topics that it has read.
    fn work(&mut self) -> Result<(bool, u64), QueryError> {
        let (due_at, mut row_count) = (Instant::now() + TURN_TIME, 0);
        let read = |root: &str, take: &mut dyn FnMut(Object<'_>)| {
            let rows = ObjectRows::read(ObjectRows::scan(&self.snapshot, root), root, &self.needs, usize::MAX);
            let rows = rows.map_err(ListError::from)?;
            rows.with_object(root, |object| object.into_iter().for_each(take));
            (self.last, row_count) = (rows.topic().cloned(), row_count + rows.read_count);
            Ok::<_, QueryError>(())
        };
        let has_ended = self.pass.work(read, || Instant::now() >= due_at)?;
        Ok((has_ended, row_count))
    }
}
