//! `DELETE /v1/security/tenants/{name}`: removes a tenant by a sequence of ordinary operations, each within the bounds of apply.
//!
//! The first step suspends the tenant, and only the last one lifts that. Each step finds its remaining work in the state, so a repeated
//! request continues an interrupted one, at any node. Whatever can write values ends before the values are deleted, and their earlier
//! values are erased after that.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::security::TenantRemoval;
use banyan_core::command::{
    ChangeGroup, ChangeSync, Condition, Delete, DeleteFilter, DocumentWrite, GroupPolicy, Kick, Operation, SyncChange,
    TenantChange,
};
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;
use banyan_core::metadata::Metadata;
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal};
use banyan_core::store::StoreError;
use banyan_core::topic::{TopicFilter, TopicName};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::scope::{Definition, Scope, beneath};
use super::{ACCOUNT_NAME, Tenants, change, not_found, ownership, read};
use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::history::erase::erase;
use crate::http::jobs::latest;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::query::Query;

/// After this time, a request begins no further part of a long step, and answers with `more`.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// Interval at which the end of groups is checked.
const GROUPS_INTERVAL: Duration = Duration::from_millis(50);
/// Operations that are proposed at a time.
const CHUNK_OPERATIONS: usize = 256;
/// Most subtrees of one request.
const SUBTREES_MAX: usize = 16;

pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget) -> Answer {
    let (name, query) = (target.name(&ACCOUNT_NAME)?, target.query()?);
    let is_dry_run = query.flag("dry_run", false)?;
    let (snapshot, tenants) = read(&caller, &target).await?;
    let subtrees = subtrees(&caller, &query, &name, &tenants)?;
    check_removable(&caller, &snapshot, &name, &tenants)?;
    let begin = move |snapshot: &StateSnapshot| {
        if let Some(reason) = ownership::trespass(snapshot.directory(), &tenants, &name, &subtrees) {
            return Err(Failure::parameter("subtree", &reason));
        }
        let scope = Scope::new(name, subtrees, snapshot);
        let answer = match is_dry_run {
            true => scope.preview(snapshot),
            false => scope.outline(snapshot),
        };
        answer.map(|answer| (scope, answer))
    };
    let (scope, answer) = caller.service.inspector().run(&snapshot, begin).await?;
    drop(snapshot);
    if is_dry_run {
        return Ok(Json(answer).into_response());
    }
    let mut removal = Removal {
        caller: &caller,
        scope: Arc::new(scope),
        deadline: Instant::now() + REQUEST_TIME,
        answer,
    };
    removal.answer.more = match Box::pin(removal.run()).await {
        Ok(()) => false,
        Err(Stop::TimeIsUp) => true,
        Err(Stop::Failed(failure)) => return Err(failure),
    };
    removal.answer.revision = caller.service.reader().local().revision;
    Ok(Json(removal.answer).into_response())
}

/// The filters of the parameter `subtree`.
fn subtrees(caller: &Caller, query: &Query, name: &str, tenants: &Tenants) -> Result<Vec<TopicFilter>, Failure> {
    let refuse = |advice: &str| Failure::parameter("subtree", advice);
    match query.all("subtree").count() {
        0 => {
            return Err(refuse(
                "missing. Name the root of the tenant's topics, or write subtree= if it has none.",
            ));
        }
        1..=SUBTREES_MAX => {}
        _ => return Err(refuse(&format!("name at most {SUBTREES_MAX} subtrees."))),
    }
    let parse = |root: &str| {
        let topic = TopicName::parse(root).ok().filter(|_| !root.ends_with('/'));
        let (topic, filter) = topic
            .zip(beneath(root))
            .ok_or_else(|| refuse("write the root of the subtree, without a wildcard or a slash at its end."))?;
        refuse_reserved(&caller.service, &topic)?;
        let last = root.rsplit('/').next().unwrap_or(root);
        match tenants.contains_key(last) && topic.levels().all(|level| level != name) {
            true => Err(refuse(&format!(
                "{root} has the name of another tenant. If it does belong to {name}, delete its values with `banyanctl delete --filter`."
            ))),
            false => Ok(filter),
        }
    };
    query
        .all("subtree")
        .filter(|root| !root.is_empty())
        .map(parse)
        .collect()
}

/// Refuses a mistyped name, which would delete the subtree of a tenant that is still active, and a removal that would end its own caller.
fn check_removable(caller: &Caller, snapshot: &StateSnapshot, name: &str, tenants: &Tenants) -> Result<(), Failure> {
    let directory = snapshot.directory();
    if !tenants.contains_key(name) && !directory.tenants().contains_key(name) {
        let mut failure = not_found(name);
        failure.0.detail += " To remove a tenant that has no user, issuer or session, suspend it first.";
        return Err(failure);
    }
    let own = caller.access.credential();
    match own.as_ref().and_then(|own| directory.tenant_name_of(own)) == Some(name) {
        true => Err(Failure::new(
            ProblemKind::UnsafeChange,
            format!("Your own user belongs to the tenant {name}. Remove it as an administrator who does not."),
        )),
        false => Ok(()),
    }
}

/// The reason why a request ends before the removal does.
enum Stop {
    TimeIsUp,
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// The part of a removal that one request does.
struct Removal<'a> {
    caller: &'a Caller,
    scope: Arc<Scope>,
    deadline: Instant,
    answer: TenantRemoval,
}

impl Removal<'_> {
    async fn run(&mut self) -> Result<(), Stop> {
        if !self.is_suspended(&latest(self.caller).await?) {
            change(self.caller, &self.scope.tenant, TenantChange::Suspend).await?;
        }
        self.answer.groups = self.find(Scope::group_count).await?;
        self.end_sessions().await?;
        self.end_groups().await?;
        let connections = self.find(Scope::connections).await?;
        if !connections.is_empty() {
            // Only its sink names the place of a dead letter, and a later request would not have that.
            self.delete_scattered_values().await?;
            self.delete_definitions(connections).await?;
        }
        self.end_conflicts().await?;
        self.delete_scattered_values().await?;
        self.delete_values().await?;
        let settings = self.find(Scope::settings).await?;
        self.delete_definitions(settings).await?;
        for filter in &self.scope.filters {
            if self.caller.service.reader().local().histories().meet(filter) {
                erase(self.caller, filter.clone()).await?;
            }
        }
        self.delete_accounts().await
    }

    fn is_suspended(&self, snapshot: &StateSnapshot) -> bool {
        snapshot.directory().tenant(Some(&self.scope.tenant)).is_suspended
    }

    /// To be called after a part of a step, so that each request makes progress.
    fn check_time(&self) -> Result<(), Stop> {
        (Instant::now() < self.deadline).then_some(()).ok_or(Stop::TimeIsUp)
    }

    /// Searches the latest state, on another thread.
    async fn find<T: Send + 'static>(
        &self,
        search: impl FnOnce(&Scope, &StateSnapshot) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let (snapshot, scope) = (latest(self.caller).await?, Arc::clone(&self.scope));
        let inspector = self.caller.service.inspector();
        Ok(inspector.run(&snapshot, move |snapshot| search(&scope, snapshot)).await)
    }

    /// Carries out `operations` at the same time. Returns how many of them have found something to change.
    async fn write(&self, operations: impl Iterator<Item = Operation>) -> Result<u64, Failure> {
        let write = async |operation| match operation {
            Operation::Sync(change) => self.caller.change_sync(*change).await,
            other => self.caller.write(other).await,
        };
        let mut count = 0;
        for outcome in try_join_all(operations.map(write)).await? {
            match outcome {
                Outcome::NotFound | Outcome::Unchanged { .. } => {}
                Outcome::Applied { .. }
                | Outcome::Deleted { .. }
                | Outcome::DefaultsChanged { .. }
                | Outcome::SecurityChanged { .. }
                | Outcome::SessionChanged
                | Outcome::Synced => count += 1,
                Outcome::SyncRefused(SyncRefusal::Conflict) => {
                    return Err(Failure::unavailable(
                        "A job or a document has changed meanwhile. Try again.",
                    ));
                }
                other => return Err(Failure::of_outcome(&other)),
            }
        }
        Ok(count)
    }

    /// No session begins while the tenant is suspended, and no will is published.
    async fn end_sessions(&mut self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| {
            Vec::from_iter(snapshot.clients_of_tenant(Some(&scope.tenant)).into_iter().cloned())
        };
        for client_ids in self.find(search).await?.chunks(CHUNK_OPERATIONS) {
            let kicks = Vec::from_iter(client_ids.iter().map(|client_id| Kick::of(client_id.clone()).into()));
            self.answer.sessions += self.write(kicks.into_iter()).await?;
            self.check_time()?;
        }
        Ok(())
    }

    /// Lets the groups that outlive their members end. Their policies stay until the dead letters are deleted, whose place they name.
    async fn end_groups(&self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| {
            let lasting = scope
                .policies(snapshot)
                .filter(|(_, policy)| policy.effective_idle_timeout_s() > 0);
            Vec::from_iter(lasting.map(|(scope, policy)| {
                let policy = Some(GroupPolicy {
                    idle_timeout_s: Some(0),
                    ..policy.clone()
                });
                let scope = scope.text();
                Operation::from(ChangeGroup::SetPolicy { scope, policy })
            }))
        };
        self.write(self.find(search).await?.into_iter()).await?;
        while self.find(Scope::group_count).await? > 0 {
            self.check_time()?;
            sleep(GROUPS_INTERVAL).await;
        }
        Ok(())
    }

    async fn delete_definitions(&mut self, definitions: Vec<Definition>) -> Result<(), Stop> {
        for Definition { label, deletion } in definitions {
            self.write(std::iter::once(deletion)).await?;
            self.answer.definitions.push(label);
            self.check_time()?;
        }
        Ok(())
    }

    /// In a database that stays, discards the edits that have lost: they would outlive the deletion of their topics.
    async fn end_conflicts(&self) -> Result<(), Stop> {
        let search = |scope: &Scope, snapshot: &StateSnapshot| -> Result<Vec<_>, StoreError> {
            let is_other = |topic: &TopicName| !scope.contains(topic) || snapshot.databases().holding(topic).is_none();
            let topics = snapshot.conflicts(None);
            topics.filter(|topic| !topic.as_ref().is_ok_and(is_other)).collect()
        };
        for topics in self
            .find(search)
            .await?
            .map_err(Failure::from)?
            .chunks(CHUNK_OPERATIONS)
        {
            self.resolve(topics).await?;
            self.check_time()?;
        }
        Ok(())
    }

    async fn resolve(&self, topics: &[TopicName]) -> Result<(), Failure> {
        let documents = self.caller.service.documents();
        let snapshot = documents.revise(latest(self.caller).await?, topics).await?;
        let mut resolutions = Vec::new();
        for topic in topics {
            let document = snapshot.document(topic)?;
            let winner = document.and_then(|document| Some(document.tree.winner()?.rev.clone()));
            resolutions.extend(winner.map(|keep| {
                let change = SyncChange::Write {
                    publisher: self.caller.publisher(),
                    write: DocumentWrite::Resolve { keep, result: None },
                };
                let topic = topic.clone();
                Operation::from(ChangeSync { topic, change })
            }));
        }
        self.write(resolutions.into_iter()).await.map(drop)
    }

    async fn delete_scattered_values(&mut self) -> Result<(), Stop> {
        loop {
            let topics = Vec::from_iter(self.find(Scope::scattered_values).await?.map_err(Failure::from)?);
            if topics.is_empty() {
                return Ok(());
            }
            for topics in topics.chunks(CHUNK_OPERATIONS) {
                let deletions = Vec::from_iter(topics.iter().map(|topic| {
                    Operation::from(Delete {
                        topic: topic.clone(),
                        publisher: self.caller.publisher(),
                        timestamp_us: None,
                        condition: Condition::None,
                        metadata: Metadata::empty(),
                        qos: 1,
                        is_publish: false,
                    })
                }));
                self.answer.values += self.write(deletions.into_iter()).await?;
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
    async fn delete_part(&mut self, filter: &TopicFilter) -> Result<bool, Failure> {
        let delete = DeleteFilter {
            filter: filter.clone(),
            limit: DELETE_FILTER_TOPICS_MAX,
            unchanged_since: None,
            publisher: self.caller.publisher(),
            found: None,
        };
        let deletes = self.caller.service.writer().deletes();
        // It keeps no topic, so no number of kept ones can be exceeded.
        let Some(prepared) = deletes.prepare(delete, usize::MAX, &self.caller.access).await? else {
            return Ok(true);
        };
        match self.caller.write(prepared.delete).await? {
            Outcome::DeletedMany { count, more, .. } => {
                self.answer.values += u64::from(count);
                Ok(more)
            }
            other => Err(Failure::of_outcome(&other)),
        }
    }

    async fn delete_accounts(&mut self) -> Result<(), Stop> {
        let count = |scope: &Scope, snapshot: &StateSnapshot| scope.account_counts(snapshot.directory());
        let (users, tokens) = self.find(count).await?;
        let ended = loop {
            change(self.caller, &self.scope.tenant, TenantChange::Remove).await?;
            if !self.is_suspended(&self.caller.service.reader().local()) {
                break Ok(());
            }
            if let Err(stop) = self.check_time() {
                break Err(stop);
            }
        };
        let (users_left, tokens_left) = self.find(count).await?;
        (self.answer.users, self.answer.tokens) =
            (users.saturating_sub(users_left), tokens.saturating_sub(tokens_left));
        ended
    }
}
