//! Answers a query of objects: from its list if that is short, and otherwise from [columns](super::columns) if it can get them.
//!
//! A query needs no index. After a pass over columns, it reads only the objects that it returns, and of those only the
//! ones that have changed since a query has returned them. Either way it holds only its result.

use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{Busy, PoolPermit};
use banyan_core::party::PartyMember;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicName;
use banyan_document::columns::Table;
use banyan_document::query::{Answer, Evaluation, Pass, Query};
use banyan_document::{Condition, INPUTS_MAX, Input, Object};
use banyan_runtime::blocking;
use tokio::time::{Instant, timeout};

use super::columns::{Demand, Scope, Wanted, page_key};
use super::scan::Folder;
use super::{Needs, ObjectRows, Objects, QueryError, Roots, TIME_MAX};
use crate::read::lists::{List, ListError, row_bytes};

/// Chunks that a query reads with the permit of one page. A longer query needs a permit for queries, and one for pages for each further chunk.
const SHORT_CHUNKS: usize = 8;
/// Turns that a pass over columns takes with the permit of one page, and the approximate time of each.
const SHORT_TURNS: usize = 32;
pub(super) const TURN_TIME: Duration = Duration::from_millis(10);
/// A page that is likely to be full within so many chunks does not ask for columns.
const PAGE_CHUNKS_MAX: usize = 32;
/// A query that returns more objects takes the selected paths from columns too.
const READ_OBJECTS_MAX: usize = 256;
/// A list of at most this size is evaluated in the task of its request, bytes.
const INLINE_BYTES_MAX: usize = 4 * 1024;

/// A result, and a topic of its last object if it is a page that is full before the end of the list.
pub(super) type Evaluated = (Evaluation, Option<TopicName>);

/// The end of one attempt of a query.
pub(super) enum Attempt {
    Done(Box<Evaluated>),
    /// The query should begin again at a new snapshot once these columns are there, [as one that has waited](Tries::has_waited).
    Waits(Wanted),
}

/// The state that a query keeps between its attempts.
#[derive(Default)]
pub(super) struct Tries {
    /// Whether it has waited for columns. It then takes what there is, and does not wait again.
    pub has_waited: bool,
    /// The permit of a long query.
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

impl Objects {
    /// Completes `evaluation` from the rest of `list`, which is the [listing](Roots::listing) of `roots`. After a
    /// [`rewind`](List::rewind), the list continues with the next page. A first page may move the list to a later revision.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub async fn query(&self, list: &mut List, roots: &Roots, evaluation: Evaluation) -> Result<Answer, QueryError> {
        let mut tries = Tries::default();
        let (evaluation, continues_after) = loop {
            match self.evaluate(list, roots, &evaluation, &mut tries).await? {
                Attempt::Done(evaluated) => break *evaluated,
                Attempt::Waits(wanted) => tries.wait_for(wanted).await?,
            }
            // The new columns are newer than the snapshot of the list.
            let later = self
                .lists
                .start(list.access(), self.replica.snapshot(), roots.listing());
            let former = std::mem::replace(list, later);
            if former.readable() != list.readable() {
                return Err(ListError::RulesChanged.into());
            }
        };
        if evaluation.row_count() > READ_OBJECTS_MAX
            && let Some(demand) = demand_of(list, roots, evaluation.query().inputs_with_selected())
            && !self.columns.has(&demand)
        {
            // For the next page, and for the same question again.
            self.columns.want(&demand);
        }
        self.keep_returned(list, roots, &evaluation);
        let next = continues_after.as_ref().map(|last| list.cursor(last, roots.levels));
        if let Some(last) = continues_after {
            list.confirm_branch(last, roots.levels);
        }
        let mut answer = evaluation.into_answer()?;
        answer.page.revision = list.revision();
        answer.page.next = next;
        Ok(answer)
    }

    /// Keeps the whole objects of `result`, if a table can serve the same question.
    fn keep_returned(&self, list: &List, roots: &Roots, result: &Evaluation) {
        let query = result.query();
        let Some(demand) = demand_of(list, roots, query.returns_whole().then(|| query.inputs())) else {
            return;
        };
        let has_table = self.columns.has(&demand);
        if result.row_count() <= READ_OBJECTS_MAX && (!has_table || result.takes_all()) {
            return;
        }
        let page = result.is_paged().then(|| page_of(list, roots, query));
        let mut returned = self.columns.returned.lock();
        let is_repeated = page.as_ref().is_some_and(|page| returned.has_page(page));
        returned.insert(result.returned_json(), list.revision(), page.as_deref());
        drop(returned);
        // A page that is read once is faster without a table.
        if is_repeated && !has_table {
            self.columns.want(&demand);
        }
    }

    /// Adds the objects of `list` to an evaluation like `empty`.
    pub(super) async fn evaluate(
        &self,
        list: &mut List,
        roots: &Roots,
        empty: &Evaluation,
        tries: &mut Tries,
    ) -> Result<Attempt, QueryError> {
        let mut demand = self.demand(list, roots, empty);
        let is_long = |demand: &mut Demand| {
            tries.has_waited || self.columns.is_eager() || self.columns.is_long(demand, empty.is_paged())
        };
        if let Some(demand) = demand.take_if(is_long)
            && let Some(attempt) = self.ask_columns(list, &demand, empty, tries).await?
        {
            return Ok(attempt);
        }
        let mut folder = Folder::new(empty.emptied(), roots.levels);
        let mut held = None;
        let mut has_more = true;
        for chunk_count in 1..=SHORT_CHUNKS {
            let mut permit = match held.take() {
                Some(permit) => permit,
                None => self.budgets.pages.take_soon(list.access()).await?,
            };
            let chunk = self.next_chunk(list, (chunk_count == 1).then_some(&mut permit)).await?;
            has_more = chunk.more;
            if chunk_count == 1 && !has_more && chunk.rows.iter().map(row_bytes).sum::<usize>() <= INLINE_BYTES_MAX {
                folder.take(chunk)?;
            } else {
                // The thread holds the permit, because it continues if the client disconnects.
                (folder, held) =
                    blocking::run_in_background(move || folder.take(chunk).map(|()| (folder, Some(permit)))).await?;
            }
            if folder.continues_after.is_some() {
                has_more = false;
            }
            if !has_more {
                break;
            }
            if !folder.evaluation.fills_within(PAGE_CHUNKS_MAX / chunk_count)
                && let Some(demand) = demand.take()
            {
                // The pass over the columns takes a permit of its own.
                held = None;
                if let Some(attempt) = self.ask_columns(list, &demand, empty, tries).await? {
                    return Ok(attempt);
                }
            }
        }
        drop(held);
        self.counts.add_scan();
        if has_more {
            let _permit = self.long_permit(list, tries)?;
            let _pass = timeout(TIME_MAX, self.budgets.passes.take(list.access()))
                .await
                .map_err(|_| Busy)?;
            folder = timeout(TIME_MAX, self.fold_rest(list, folder))
                .await
                .map_err(|_| QueryError::Time)??;
        }
        Ok(Attempt::Done(Box::new((folder.evaluation, folder.continues_after))))
    }

    /// The columns that would answer a query of `list`; `None` if only the store does.
    pub(super) fn demand(&self, list: &List, roots: &Roots, empty: &Evaluation) -> Option<Demand> {
        let query = empty.query();
        let deciding = demand_of(list, roots, Some(query.inputs()))?;
        let selected = query
            .inputs_with_selected()
            .filter(|_| query.limit() > READ_OBJECTS_MAX);
        // No query waits for the selected columns alone.
        let is_at_hand = |all: &Demand| self.columns.has(all) || !empty.is_paged() && !self.columns.has(&deciding);
        if let Some(all) = demand_of(list, roots, selected).filter(is_at_hand) {
            return Some(all);
        }
        let is_repeated = || {
            query.returns_whole()
                && self.columns.has(&deciding)
                && self.columns.returned.lock().has_page(&page_of(list, roots, query))
        };
        (!empty.takes_all() || is_repeated()).then_some(deciding)
    }

    fn long_permit(&self, list: &List, tries: &mut Tries) -> Result<PoolPermit, Busy> {
        let free = || self.budgets.queries.try_take(list.access());
        tries.permit.take().or_else(free).ok_or(Busy)
    }

    /// `None` if the query must read the store.
    async fn ask_columns(
        &self,
        list: &mut List,
        demand: &Demand,
        empty: &Evaluation,
        tries: &mut Tries,
    ) -> Result<Option<Attempt>, QueryError> {
        let Some(snapshot) = list.snapshot().cloned() else {
            return Ok(None);
        };
        let Some(table) = self.columns.table_at(demand, &snapshot, tries.has_waited).await? else {
            // A further page cannot move to the revision of new columns.
            if tries.has_waited || list.last_confirmed().is_some() {
                return Ok(None);
            }
            return Ok(self.columns.want(demand).map(Attempt::Waits));
        };
        let passing = self.pass_over(list, table, &demand.scope, snapshot, empty.emptied(), tries);
        let evaluated = timeout(TIME_MAX, passing).await.map_err(|_| QueryError::Time)??;
        if !list.is_still_readable() {
            return Err(ListError::RulesChanged.into());
        }
        Ok(Some(Attempt::Done(Box::new(evaluated))))
    }

    async fn pass_over(
        &self,
        list: &List,
        table: Arc<Table>,
        scope: &Scope,
        snapshot: StateSnapshot,
        evaluation: Evaluation,
        tries: &mut Tries,
    ) -> Result<Evaluated, QueryError> {
        let after = list.last_confirmed().map(|last| scope.roots.root_of(last));
        let (columns, revision) = (Arc::clone(&self.columns), snapshot.revision);
        let known = move |root: &str, unchanged_since| columns.returned.lock().get(root, unchanged_since..=revision);
        let mut reading = Reading {
            needs: Needs::of(evaluation.query()),
            pass: Pass::new(evaluation, table, &scope.root_filters(), after).knowing(known),
            snapshot,
        };
        let pages = &self.budgets.pages;
        let mut permit = pages.take_soon(list.access()).await?;
        let mut _long_permit = None;
        for turn_count in 1.. {
            let worked;
            (worked, reading, permit) = blocking::run_in_background(move || (reading.work(), reading, permit)).await;
            let (has_ended, row_count) = worked?;
            self.counts.add_rows(row_count);
            if has_ended {
                break;
            }
            if turn_count == SHORT_TURNS {
                _long_permit = Some(self.long_permit(list, tries)?);
            }
            if turn_count >= SHORT_TURNS {
                // Pages that wait get the permit first.
                drop(permit);
                permit = pages.take(list.access()).await;
            }
        }
        let (evaluation, has_further) = reading.pass.finish();
        let last = evaluation.last_root().filter(|_| has_further);
        // An empty first level is no topic.
        let continues_after = last.and_then(|root| TopicName::parse(if root.is_empty() { "/" } else { root }).ok());
        Ok((evaluation, continues_after))
    }
}

/// The name of the page of `list` that comes next.
fn page_of(list: &List, roots: &Roots, query: &Query) -> String {
    let after = list.last_confirmed().map_or("#", |last| roots.root_of(last));
    page_key([roots.filter(), after, query.condition().map_or("", Condition::as_str)])
}

/// The columns of `inputs` for the objects of `list`.
fn demand_of(list: &List, roots: &Roots, inputs: Option<&[Input]>) -> Option<Demand> {
    let inputs = inputs.filter(|inputs| inputs.len() <= INPUTS_MAX)?;
    // The lists of another node, of `$SYS` and of histories are not in this node's state.
    if list.snapshot()?.is_earlier() {
        return None;
    }
    Some(Demand {
        scope: Scope::of(roots, list.readable())?,
        inputs: inputs.to_vec(),
        party: list.access().party(),
    })
}

/// A pass over columns, with the state from which it reads single objects.
struct Reading {
    pass: Pass,
    snapshot: StateSnapshot,
    needs: Needs,
}

impl Reading {
    /// Does the work of one turn, and blocks. Returns whether the pass has ended, and the number of topics that it has read.
    fn work(&mut self) -> Result<(bool, u64), QueryError> {
        let due_at = Instant::now() + TURN_TIME;
        let mut row_count = 0;
        let read = |root: &str, take: &mut dyn FnMut(Object<'_>)| {
            let rows = ObjectRows::at(&self.snapshot, root, &self.needs).map_err(ListError::from)?;
            rows.with_object(root, |object| {
                if let Some(object) = object {
                    take(object);
                }
            });
            row_count += rows.read_count;
            Ok::<_, QueryError>(())
        };
        let has_ended = self.pass.work(read, || Instant::now() >= due_at)?;
        Ok((has_ended, row_count))
    }
}
