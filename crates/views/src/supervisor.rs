//! Keeps workers and files equal to the catalog, and watches disk space and lag.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_alarms::vitals::DiskSpace;
use banyan_api::view::IndexStatus;
use banyan_core::keyspace::catalog::{Catalog, StoredDefinition};
use banyan_runtime::blocking;

use crate::handle::IndexHandle;
use crate::{Views, worker};

const INTERVAL: Duration = Duration::from_secs(1);

/// Lag from which the alarm is raised, seconds: queries have stopped waiting by then.
const LAG_MAX_S: f64 = 10.0;

/// Free disk space, as far as it concerns indexes. They give way before the floor at which writes are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Space {
    Enough,
    /// Less than a quarter above the floor: builds pause.
    Tight,
    /// Less than a tenth above it: indexes are dropped.
    Exhausted,
}

impl Space {
    fn of(
        DiskSpace {
            free_bytes,
            floor_bytes,
            ..
        }: DiskSpace,
    ) -> Self {
        match free_bytes.saturating_sub(floor_bytes) {
            spare if spare < floor_bytes / 10 => Self::Exhausted,
            spare if spare < floor_bytes / 4 => Self::Tight,
            _ => Self::Enough,
        }
    }
}

impl Views {
    pub(crate) async fn supervise(self: &Arc<Self>) {
        let mut catalog = self.parts.replica.follow_catalog();
        let mut may_have_files = true;
        loop {
            let space = self.parts.alarms.vitals().disk.map_or(Space::Enough, Space::of);
            self.space
                .send_if_modified(|former| std::mem::replace(former, space) != space);
            // Before the catalog, which therefore contains every definition up to this revision that is still in use.
            let revision = self.parts.replica.applied().revision;
            let has_views = !self.reconcile().is_empty();
            if has_views || may_have_files {
                let views = Arc::clone(self);
                may_have_files = blocking::run_in_background(move || views.tidy(revision)).await || has_views;
            }
            self.judge_lag();
            let _ = tokio::time::timeout(INTERVAL, catalog.changed()).await;
        }
    }

    /// Starts and stops workers as the latest catalog requires, and returns it.
    pub(crate) fn reconcile(self: &Arc<Self>) -> Arc<Catalog> {
        let mut handles = self.handles.lock();
        let catalog = self.parts.replica.catalog();
        let mut former = std::mem::take(&mut *handles);
        for (name, view) in &*catalog {
            for stored in view.definitions().filter(|stored| !stored.has_failed) {
                let handle = former
                    .remove(&stored.revision)
                    .unwrap_or_else(|| self.start_worker(name, stored));
                handles.insert(stored.revision, handle);
            }
        }
        for handle in former.values() {
            tracing::info!(view = handle.name, definition = handle.id, "index retired");
            handle.retired.cancel();
            handle.snapshot.send_replace(None);
        }
        catalog
    }

    fn start_worker(self: &Arc<Self>, name: &str, stored: &StoredDefinition) -> Arc<IndexHandle> {
        // Rows of another format or engine may differ, so their directory has another name.
        let engine = if stored.has_function {
            banyan_function::VERSION
        } else {
            0
        };
        let directory = format!(
            "{:016x}-{}-{}.{engine}",
            self.parts.peers.identity().cluster_id(),
            stored.revision,
            banyan_index::VERSION
        );
        let handle = Arc::new(IndexHandle::new(
            name,
            stored,
            self.parts.directory.join(directory),
            self.stop.child_token(),
        ));
        let work = worker::run(Arc::clone(self), Arc::clone(&handle));
        tokio::spawn(handle.retired.clone().run_until_cancelled_owned(work));
        handle
    }

    /// Removes the indexes that are not in use at `revision`. Returns whether there were any indexes.
    fn tidy(&self, revision: u64) -> bool {
        let is_shared = self.must_share_states();
        let outdated = self
            .recent_state
            .lock()
            .take_if(|(taken, _)| taken.elapsed() > INTERVAL && !is_shared);
        drop(outdated);
        let stores = &self.parts.indexes;
        let directories = stores.list(&self.parts.directory);
        for directory in &directories {
            let handle = self
                .handles
                .lock()
                .values()
                .find(|handle| handle.directory == *directory)
                .cloned();
            // After a restart, the state reaches its later definitions only with the log.
            let is_upcoming = self
                .definition_in(directory)
                .is_some_and(|definition| definition > revision);
            if let Some(handle) = handle {
                handle.status.lock().bytes = stores.bytes(directory);
            } else if !is_upcoming && let Err(error) = stores.remove(directory) {
                tracing::debug!(%error, directory = %directory.display(), "unused index not removed yet");
            }
        }
        !directories.is_empty()
    }

    /// The definition of this cluster whose index is in `directory`.
    pub(crate) fn definition_in(&self, directory: &Path) -> Option<u64> {
        let name = directory.file_name()?.to_str()?;
        name.strip_prefix(&format!("{:016x}-", self.parts.peers.identity().cluster_id()))?
            .split('-')
            .next()?
            .parse()
            .ok()
    }

    fn judge_lag(&self) {
        let concern = |(name, status): (String, IndexStatus)| match status.reason {
            Some(reason) => Some(format!("view {name} is {}: {reason}", status.state.name())),
            None => (status.lag_s >= LAG_MAX_S).then(|| format!("view {name} is {:.0} s behind", status.lag_s)),
        };
        let concerns: Vec<_> = self.own_indexes().into_iter().filter_map(concern).collect();
        let detail = (!concerns.is_empty()).then(|| concerns.join("; "));
        self.parts
            .alarms
            .set(AlarmKind::ViewBehind, self.parts.replica.node_id(), detail);
    }
}
