//! Removes a tenant by a sequence of ordinary operations, each within the bounds of apply.
//!
//! The first step suspends the tenant, and only the last one lifts that. Each step finds its remaining work in the state, so a repeated
//! request continues an interrupted one, at any node. The tenant's own writers end before the values are deleted, and the pending writes
//! of shared ones are cancelled. Only then are the earlier values erased, because the deletion of a later value would enter the history.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::problem::Problem;
use banyan_api::security::TenantRemoval;
use banyan_core::command::{
    CancelPending, ChangeGroup, ChangeSecurity, ChangeSync, Condition, Delete, DeleteFilter, DocumentWrite,
    EraseHistory, GroupPolicy, Kick, Operation, SecurityChange, SyncChange, TenantChange,
};
use banyan_core::feature::CANCELS_PENDING;
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;
use banyan_core::metadata::Metadata;
use banyan_core::state::{HistoryError, Outcome, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::Access;
use bytes::Bytes;
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::scope::{Definition, Scope};
use super::{Tenants, ownership};
use crate::clients::sessions::Inspector;
use crate::definitions::erasure;
use crate::definitions::kinds::Stage;
use crate::read::documents::{Documents, ReviseError};
use crate::read::reader::{Consistency, ReadError, Reader};
use crate::write::deletes::Deletes;

/// After this time, a request begins no further part of a long step, and answers with `more`.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// Interval at which the end of groups is checked.
const GROUPS_INTERVAL: Duration = Duration::from_millis(50);
/// The most rounds in which values are deleted. Only a client of others, or a shared link, can still write some after the second.
const ROUNDS_MAX: usize = 3;
/// Operations that are proposed at a time.
const CHUNK_OPERATIONS: usize = 256;

/// The client that removes a tenant.
pub trait Operator: Sync {
    /// Its rights.
    fn access(&self) -> &Arc<Access>;

    /// The name under which its writes are stored.
    fn publisher(&self) -> Bytes;

    /// Carries out `operation` in its name, and adds that to its audit line. The error is the answer for the client.
    fn write(&self, operation: Operation) -> impl Future<Output = Result<Outcome, Box<Problem>>> + Send;
}

/// A request to remove a tenant.
pub struct RemovalRequest {
    /// The name of the tenant.
    pub tenant: String,
    /// The filters of its subtrees, each of the form `ROOT/#`.
    pub subtrees: Vec<TopicFilter>,
    /// Whether the request only reports what the removal would delete.
    pub is_dry_run: bool,
}

/// The reason why a request has not removed a tenant.
#[derive(Debug, thiserror::Error)]
pub enum RemovalError {
    /// The name is unknown. It may be mistyped, and the subtrees those of a tenant that is still active.
    #[error("the tenant does not exist")]
    UnknownTenant,
    /// The removal would end the access of its own operator.
    #[error("the operator belongs to the tenant")]
    OwnTenant,
    /// A subtree has topics of another tenant. The text names both.
    #[error("{0}")]
    SharedSubtree(String),
    /// The suspension has ended during the removal.
    #[error("another request has resumed or removed the tenant")]
    Resumed,
    /// Apply has refused an operation.
    #[error("an operation was refused")]
    Refused(Outcome),
    /// The error of [`Operator::write`].
    #[error("an operation was not written")]
    NotWritten(Box<Problem>),
    /// The latest state is not available.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A history cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The documents of a database cannot be revised.
    #[error(transparent)]
    Revise(#[from] ReviseError),
}

/// The parts of a node that remove tenants.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "the types describe the parts")]
pub struct Remover<'a> {
    pub reader: &'a Reader,
    pub inspector: &'a Inspector,
    pub documents: &'a Documents,
    pub deletes: &'a Deletes,
}

impl Remover<'_> {
    /// Carries out as much of `request` as one request has time for, and returns what it has deleted. `tenants` are those of `snapshot`.
    ///
    /// # Errors
    /// The request is refused, or a step has failed. In the latter case, a repeated request continues the removal.
    pub async fn remove(
        self,
        operator: &impl Operator,
        request: RemovalRequest,
        snapshot: StateSnapshot,
        tenants: Tenants,
    ) -> Result<TenantRemoval, RemovalError> {
        let RemovalRequest {
            tenant,
            subtrees,
            is_dry_run,
        } = request;
        let directory = snapshot.directory();
        if !tenants.contains_key(&*tenant) && !directory.tenants().contains_key(&*tenant) {
            return Err(RemovalError::UnknownTenant);
        }
        let credential = operator.access().credential();
        if credential.as_ref().and_then(|own| directory.tenant_name_of(own)) == Some(&*tenant) {
            return Err(RemovalError::OwnTenant);
        }
        let begin = move |snapshot: &StateSnapshot| {
            if let Some(reason) = ownership::trespass(snapshot.directory(), &tenants, &tenant, &subtrees) {
                return Err(RemovalError::SharedSubtree(reason));
            }
            let scope = Scope::new(tenant, subtrees, snapshot);
            let answer = match is_dry_run {
                true => scope.preview(snapshot)?,
                false => scope.outline(snapshot)?,
            };
            Ok((scope, answer))
        };
        let (scope, answer) = self.inspector.run(&snapshot, begin).await?;
        drop(snapshot);
        if is_dry_run {
            return Ok(answer);
        }
        let mut removal = Removal {
            node: self,
            operator,
            scope: Arc::new(scope),
            deadline: Instant::now() + REQUEST_TIME,
            answer,
        };
        removal.answer.more = match Box::pin(removal.run()).await {
            Ok(()) => false,
            Err(Stop::TimeIsUp) => true,
            Err(Stop::Failed(error)) => return Err(error),
        };
        removal.answer.revision = self.reader.local().revision;
        Ok(removal.answer)
    }
}

/// The reason why a request ends before the removal does.
enum Stop {
    TimeIsUp,
    Failed(RemovalError),
}

impl<E: Into<RemovalError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// The part of a removal that one request does.
struct Removal<'a, O> {
    node: Remover<'a>,
    operator: &'a O,
    scope: Arc<Scope>,
    deadline: Instant,
    answer: TenantRemoval,
}

impl<O: Operator> Removal<'_, O> {
    async fn run(&mut self) -> Result<(), Stop> {
        if !self.is_suspended(&self.latest().await?) {
            self.change_tenant(TenantChange::Suspend).await?;
        }
        self.answer.groups = self.find(Scope::group_count).await?;
        self.end_sessions().await?;
        self.end_groups().await?;
        let writers = self.definitions(Stage::is_before_values).await?;
        if !writers.is_empty() {
            // Only its sink names the place of a dead letter, and a later request would not have that.
            self.delete_scattered_values().await?;
            self.delete_definitions(writers).await?;
        }
        self.end_conflicts().await?;
        self.delete_values_for_good().await?;
        let settings = self.definitions(|stage| !stage.is_before_values()).await?;
        self.delete_definitions(settings).await?;
        self.erase_earlier_values().await?;
        self.delete_accounts().await
    }

    fn is_suspended(&self, snapshot: &StateSnapshot) -> bool {
        snapshot.directory().tenant(Some(&self.scope.tenant)).is_suspended
    }

    /// To be called after a part of a step, so that each request makes progress.
    fn check_time(&self) -> Result<(), Stop> {
        if Instant::now() >= self.deadline {
            return Err(Stop::TimeIsUp);
        }
        Ok(())
    }

    async fn latest(&self) -> Result<StateSnapshot, ReadError> {
        self.node.reader.read(Consistency::Linearizable).await
    }

    /// Searches the latest state, on another thread.
    async fn find<T: Send + 'static>(
        &self,
        search: impl FnOnce(&Scope, &StateSnapshot) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let snapshot = self.latest().await?;
        let scope = Arc::clone(&self.scope);
        let search = move |snapshot: &StateSnapshot| search(&scope, snapshot);
        Ok(self.node.inspector.run(&snapshot, search).await)
    }

    async fn definitions(&self, is_wanted: fn(Stage) -> bool) -> Result<Vec<Definition>, ReadError> {
        self.find(move |scope, snapshot| scope.definitions(snapshot, is_wanted))
            .await
    }

    async fn write(&self, operation: Operation) -> Result<Outcome, RemovalError> {
        self.operator.write(operation).await.map_err(RemovalError::NotWritten)
    }

    /// Carries out `operations` at the same time. Returns how many of them have found something to change.
    async fn write_all(&self, operations: Vec<Operation>) -> Result<u64, RemovalError> {
        let mut writes = Vec::new();
        for operation in operations {
            writes.push(self.write(operation));
        }
        let mut count = 0;
        for outcome in try_join_all(writes).await? {
            match outcome {
                Outcome::NotFound | Outcome::Unchanged { .. } => {}
                Outcome::Applied { .. }
                | Outcome::Deleted { .. }
                | Outcome::DefaultsChanged { .. }
                | Outcome::SecurityChanged { .. }
                | Outcome::SessionChanged
                | Outcome::Done => count += 1,
                other => return Err(RemovalError::Refused(other)),
            }
        }
        Ok(count)
    }

    async fn change_tenant(&self, change: TenantChange) -> Result<(), RemovalError> {
        let change = ChangeSecurity {
            condition: Condition::None,
            change: SecurityChange::Tenant(self.scope.tenant.as_str().into(), change),
        };
        match self.write(change.into()).await? {
            Outcome::SecurityChanged { .. } => Ok(()),
            Outcome::NotFound => Err(RemovalError::Resumed),
            other => Err(RemovalError::Refused(other)),
        }
    }

    /// No session begins while the tenant is suspended, and no will is published.
    async fn end_sessions(&mut self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| {
            Vec::from_iter(snapshot.clients_of_tenant(Some(&scope.tenant)).into_iter().cloned())
        };
        for client_ids in self.find(search).await?.chunks(CHUNK_OPERATIONS) {
            let kicks = Vec::from_iter(client_ids.iter().map(|client_id| Kick::of(client_id.clone()).into()));
            self.answer.sessions += self.write_all(kicks).await?;
            self.check_time()?;
        }
        Ok(())
    }

    /// Lets the groups that outlive their members end. Their policies stay until the dead letters are deleted, whose place they name.
    async fn end_groups(&self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| {
            let mut changes = Vec::new();
            for (scope, policy) in scope.policies(snapshot) {
                if policy.effective_idle_timeout_s() > 0 {
                    let scope = scope.text();
                    let policy = Some(GroupPolicy {
                        idle_timeout_s: Some(0),
                        ..policy.clone()
                    });
                    changes.push(Operation::from(ChangeGroup::SetPolicy { scope, policy }));
                }
            }
            changes
        };
        self.write_all(self.find(search).await?).await?;
        while self.find(Scope::group_count).await? > 0 {
            self.check_time()?;
            sleep(GROUPS_INTERVAL).await;
        }
        Ok(())
    }

    async fn delete_definitions(&mut self, definitions: Vec<Definition>) -> Result<(), Stop> {
        for Definition { label, deletion } in definitions {
            self.write_all(vec![deletion]).await?;
            self.answer.definitions.push(label);
            self.check_time()?;
        }
        Ok(())
    }

    /// In a database that stays, discards the edits that have lost: they would outlive the deletion of their topics.
    async fn end_conflicts(&self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| -> Result<Vec<TopicName>, StoreError> {
            let mut topics = Vec::new();
            for topic in snapshot.conflicts(None) {
                let topic = topic?;
                if scope.contains(&topic) && snapshot.databases().holding(&topic).is_some() {
                    topics.push(topic);
                }
            }
            Ok(topics)
        };
        let topics = self.find(search).await??;
        for topics in topics.chunks(CHUNK_OPERATIONS) {
            self.resolve(topics).await?;
            self.check_time()?;
        }
        Ok(())
    }

    async fn resolve(&self, topics: &[TopicName]) -> Result<(), RemovalError> {
        let snapshot = self.node.documents.revise(self.latest().await?, topics).await?;
        let mut resolutions = Vec::new();
        for topic in topics {
            let document = snapshot.document(topic)?;
            let Some(keep) = document.and_then(|document| Some(document.tree.winner()?.rev.clone())) else {
                continue;
            };
            let change = SyncChange::Write {
                publisher: self.operator.publisher(),
                write: DocumentWrite::Resolve { keep, result: None },
            };
            let topic = topic.clone();
            resolutions.push(Operation::from(ChangeSync { topic, change }));
        }
        self.write_all(resolutions).await?;
        Ok(())
    }

    /// Shared alerts, groups and sinks keep running. They write alert topics and dead letters from values that they have read before the
    /// deletion, so a further round deletes what they have written until that was cancelled.
    async fn delete_values_for_good(&mut self) -> Result<(), Stop> {
        for round in 0..ROUNDS_MAX {
            let count = self.answer.values;
            self.delete_scattered_values().await?;
            self.delete_values().await?;
            if round > 0 && self.answer.values == count {
                break;
            }
            if self.node.reader.local().feature_level >= CANCELS_PENDING {
                self.write_all(vec![CancelPending(self.scope.filters.clone()).into()])
                    .await?;
            }
        }
        Ok(())
    }

    async fn delete_scattered_values(&mut self) -> Result<(), Stop> {
        loop {
            let topics = Vec::from_iter(self.find(Scope::scattered_values).await??);
            if topics.is_empty() {
                return Ok(());
            }
            for topics in topics.chunks(CHUNK_OPERATIONS) {
                let deletions = Vec::from_iter(topics.iter().map(|topic| {
                    Operation::from(Delete {
                        topic: topic.clone(),
                        publisher: self.operator.publisher(),
                        timestamp_us: None,
                        condition: Condition::None,
                        metadata: Metadata::empty(),
                        qos: 1,
                        is_publish: false,
                    })
                }));
                self.answer.values += self.write_all(deletions).await?;
                self.check_time()?;
            }
        }
    }

    async fn delete_values(&mut self) -> Result<(), Stop> {
        for filter in &Arc::clone(&self.scope).filters {
            while self.delete_part(filter).await? {
                self.check_time()?;
            }
        }
        Ok(())
    }

    /// Deletes as many values of `filter` as one entry can. Returns whether more remain.
    async fn delete_part(&mut self, filter: &TopicFilter) -> Result<bool, RemovalError> {
        let delete = DeleteFilter {
            filter: filter.clone(),
            limit: DELETE_FILTER_TOPICS_MAX,
            unchanged_since: None,
            publisher: self.operator.publisher(),
            found: None,
        };
        // It keeps no topic, so no number of kept ones can be exceeded.
        let prepared = self.node.deletes.prepare(delete, usize::MAX, self.operator.access());
        let Some(prepared) = prepared.await? else {
            return Ok(true);
        };
        match self.write(prepared.delete.into()).await? {
            Outcome::DeletedMany { count, more, .. } => {
                self.answer.values += u64::from(count);
                Ok(more)
            }
            other => Err(RemovalError::Refused(other)),
        }
    }

    async fn erase_earlier_values(&self) -> Result<(), RemovalError> {
        for filter in &self.scope.filters {
            if self.node.reader.local().histories().meet(filter) {
                erasure::await_room(self.node.reader, filter).await;
                self.write_all(vec![EraseHistory(filter.clone()).into()]).await?;
            }
        }
        Ok(())
    }

    async fn delete_accounts(&mut self) -> Result<(), Stop> {
        let count = |scope: &Scope, snapshot: &StateSnapshot| scope.account_counts(snapshot.directory());
        let (users, tokens) = self.find(count).await?;
        let ended = loop {
            self.change_tenant(TenantChange::Remove).await?;
            // Each operation deletes a part of the accounts, and the last one lifts the suspension.
            if !self.is_suspended(&self.node.reader.local()) {
                break Ok(());
            }
            if let Err(stop) = self.check_time() {
                break Err(stop);
            }
        };
        let (users_left, tokens_left) = self.find(count).await?;
        self.answer.users = users.saturating_sub(users_left);
        self.answer.tokens = tokens.saturating_sub(tokens_left);
        ended
    }
}
