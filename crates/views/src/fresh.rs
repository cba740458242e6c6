//! Finds the snapshot that may answer: new enough, and of the definition that is active at its revision.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::planted::{Bug, planted};
use banyan_core::store::{Scrub, StoreError};
use banyan_index::IndexSnapshot;
use banyan_security::Access;
use tokio::time::timeout;

use crate::handle::IndexHandle;
use crate::{ViewError, Views};

/// How long a reader waits for an index that is behind.
pub(crate) const BEHIND_TIMEOUT: Duration = Duration::from_secs(10);

/// How long it waits for a build. A small view can be read at once after its definition.
const BUILD_TIMEOUT: Duration = Duration::from_millis(500);

/// The definition that answers for a view.
pub(crate) struct Active {
    pub(crate) handle: Arc<IndexHandle>,
    /// The revision from which it does.
    pub(crate) since: u64,
}

impl Views {
    /// Whether this node can answer for the view `name` by the definition of this revision.
    pub fn answers_by(self: &Arc<Self>, name: &str, definition: u64) -> bool {
        self.active(name)
            .is_ok_and(|Active { handle, .. }| handle.id == definition && handle.revision().is_some())
    }

    pub(crate) fn active(self: &Arc<Self>, name: &str) -> Result<Active, ViewError> {
        let mut catalog = self.parts.replica.catalog();
        loop {
            let view = catalog.get(name).ok_or(ViewError::NotFound)?;
            if view.active.has_failed {
                return Err(ViewError::Failed);
            }
            let stored = if planted(Bug::P38) { view.latest() } else { &view.active };
            if let Some(handle) = self.handles.lock().get(&stored.revision) {
                return Ok(Active {
                    handle: Arc::clone(handle),
                    since: view.active_since,
                });
            }
            catalog = self.reconcile();
        }
    }

    /// Waits for a snapshot of this node's index that has at least `revision`.
    pub(crate) async fn snapshot(
        self: &Arc<Self>,
        access: &Access,
        name: &str,
        revision: u64,
    ) -> Result<(Active, Arc<IndexSnapshot>), ViewError> {
        let waiting = async {
            self.applied(revision).await;
            while !self.stop.is_cancelled() {
                let active = self.active(name)?;
                let Active { handle, since } = &active;
                let reached = handle
                    .retired
                    .run_until_cancelled(reach(handle, access, revision.max(*since)));
                // The snapshot may be of a revision after a change-over.
                if let Some(snapshot) = reached.await.transpose()?
                    && snapshot
                        .state
                        .catalog()
                        .get(name)
                        .is_some_and(|view| view.active.revision == handle.id || planted(Bug::P38))
                {
                    return Ok((active, snapshot));
                }
                tokio::task::yield_now().await;
            }
            Err(ViewError::Unavailable(
                "the node is stopping; use another one".to_owned(),
            ))
        };
        timeout(BEHIND_TIMEOUT, waiting).await.unwrap_or(Err(ViewError::Behind))
    }

    /// Begins a pass over the files of all indexes. One that cannot be read is built again, so no step fails.
    pub fn scrub(self: &Arc<Self>) -> Scrub {
        let handles = Vec::from_iter(self.handles.lock().values().cloned());
        Scrub::of_all(handles.iter().map(|handle| {
            let (views, definition, pass) = (Arc::clone(self), handle.id, self.parts.indexes.scrub(&handle.directory));
            let rebuild = move |error| {
                views.on_damage(definition, error);
                Ok(0)
            };
            Scrub::new(pass.bytes, pass.map(move |step| step.or_else(&rebuild)))
        }))
    }

    /// Has the index of `definition` built again, after a reader has met `error`.
    pub(crate) fn on_damage(&self, definition: u64, error: StoreError) -> ViewError {
        if let Some(handle) = self.handles.lock().get(&definition) {
            handle.damage.send_replace(Some(error.clone()));
        }
        error.into()
    }
}

async fn reach(handle: &IndexHandle, access: &Access, revision: u64) -> Result<Arc<IndexSnapshot>, ViewError> {
    let mut snapshots = handle.snapshot.subscribe();
    loop {
        if let Some(snapshot) = snapshots
            .borrow_and_update()
            .as_ref()
            .filter(|snapshot| snapshot.revision() >= revision)
        {
            return Ok(Arc::clone(snapshot));
        }
        handle.wanted.send_modify(|wanted| *wanted = revision.max(*wanted));
        if timeout(BUILD_TIMEOUT, snapshots.changed()).await.is_ok() {
            continue;
        }
        let status = handle.status();
        if let Some(reason) = status.reason {
            return Err(ViewError::Unavailable(format!("the index is paused: {reason}")));
        }
        if status.progress.is_some() {
            // Until the build has counted the topics of its filter, the total is that of all topics.
            return Err(ViewError::Building(
                status.progress.filter(|_| access.readable(None).among().is_none()),
            ));
        }
    }
}
