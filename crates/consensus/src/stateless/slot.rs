//! The directory of a damaged state, and its replacement.
//!
//! No step needs a record of its own. After a crash the directory has the damaged state, no state, or the whole copy, and the next
//! [check](Slot::check) finds out which.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use banyan_core::state::{OpenError, State};
use banyan_core::store::{Direction, Replacement, Scrub, Store, StoreError};
use banyan_runtime::blocking;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::old_copies;
use tokio::sync::{Notify, OnceCell};

use crate::apply::checkpoint_mark::CheckpointMark;
use crate::apply::opening::open_state;
use crate::apply::verification::digest_difference;
use crate::log_store::LogHandle;
use crate::replica::{ReplicaComponents, ReplicaOpenError, ReplicaSettings};
use crate::snapshot::{SnapshotInbox, SnapshotIntake, SnapshotNeed};

/// See the module. Methods that are not `async` block.
pub(super) struct Slot {
    settings: ReplicaSettings,
    data_dir: PathBuf,
    components: ReplicaComponents,
    load_rate_max: u64,
    log: LogHandle,
    pub(super) fatal: Fatal,
    pub(super) intake: Arc<SnapshotIntake>,
    /// Set once the state has failed its check, and cannot be derived from the log.
    needs_copy: AtomicBool,
    /// The store that receives the copy.
    target: OnceCell<(Arc<dyn Store>, SnapshotInbox)>,
    /// Notified of each installed copy.
    pub(super) installed: Notify,
}

impl Slot {
    pub(super) fn new(
        settings: ReplicaSettings,
        data_dir: &Path,
        components: ReplicaComponents,
        load_rate_max: u64,
        log: LogHandle,
        fatal: Fatal,
    ) -> Self {
        Self {
            intake: Arc::new(SnapshotIntake::new(Arc::clone(&components.disk), data_dir)),
            settings,
            data_dir: data_dir.to_owned(),
            components,
            load_rate_max,
            log,
            fatal,
            needs_copy: AtomicBool::new(false),
            target: OnceCell::new(),
            installed: Notify::new(),
        }
    }

    /// Reads the whole state, and returns its damage, if any is left: the cause may have been a cable or the machine's memory.
    pub(super) fn check(&self) -> Result<Option<String>, ReplicaOpenError> {
        let ReplicaSettings { cache_bytes, owner, .. } = self.settings;
        match open_state(&self.data_dir, &self.components, cache_bytes, &self.log, owner) {
            Ok((state, _)) => Ok(damage_of(state)?),
            Err(ReplicaOpenError::Fatal(FatalError::StateDamaged(reason))) => Ok(Some(reason)),
            Err(error) => Err(error),
        }
    }

    /// Whether the log is sound from its first entry up to the last checkpoint or further.
    pub(super) fn is_derivable(&self) -> bool {
        let is_sound = is_sound(self.log.scrub()) && self.log.retire_damaged().is_none();
        let (purged, last) = self.log.ends();
        let checkpointed = self.mark().read().unwrap_or(u64::MAX);
        is_sound && purged.is_none() && last.is_some_and(|last| last.index >= checkpointed)
    }

    /// Leaves an empty state, to which the next start applies the log.
    pub(super) fn clear(&self) -> Result<(), FatalError> {
        self.set_aside()?;
        self.mark().write(0).map_err(|error| self.unusable(&error))
    }

    /// Lets [`inbox`](Self::inbox) set the state aside.
    pub(super) fn expect_copy(&self) {
        self.needs_copy.store(true, Ordering::Release);
    }

    /// The receiver of copies. The first call sets the damaged state aside, and may delete it, so a source must be known.
    pub(super) async fn inbox(self: &Arc<Self>) -> Result<&SnapshotInbox, String> {
        if !self.needs_copy.load(Ordering::Acquire) || self.fatal.is_stopping() {
            return Err("the node is checking its state".to_owned());
        }
        let this = Arc::clone(self);
        let open = move || {
            this.set_aside()?;
            let store = this
                .components
                .stores
                .open(&this.state_dir(), this.settings.cache_bytes);
            let store = store.map_err(|error| FatalError::Storage(error.to_string()))?;
            if let Some(owner) = this.settings.owner {
                owner.claim(&*this.components.disk, &this.data_dir)?;
            }
            Ok((
                Arc::clone(&store),
                SnapshotInbox::new(store, Arc::clone(&this.intake), this.load_rate_max),
            ))
        };
        let target = self.target.get_or_try_init(|| blocking::run(open)).await;
        target.map(|(_, inbox)| inbox).map_err(|error| self.fail(error))
    }

    /// Switches to the loaded copy, which ends at log index `index`.
    pub(super) fn install(&self, replacement: Box<dyn Replacement>, index: u64) -> Result<(), String> {
        let installed = replacement.install().map_err(|error| FatalError::Storage(error.0));
        let marked = installed.and_then(|()| self.mark().write(index).map_err(|error| self.unusable(&error)));
        marked.map_err(|error| self.fail(error))?;
        self.installed.notify_one();
        Ok(())
    }

    /// Reads the whole installed copy, and returns its damage, if it has any.
    pub(super) fn check_copy(&self) -> Result<Option<String>, FatalError> {
        let (store, _) = self.target.get().expect("a copy was installed");
        match State::open_bounded(Arc::clone(store), self.components.tombstone_bounds) {
            Ok(mut state) => Ok(digest_difference(&state.snapshot()).unwrap_or_else(|error| Some(error.0))),
            Err(OpenError::Level(unknown)) => Err(unknown.into()),
            Err(error) => Ok(Some(error.to_string())),
        }
    }

    /// Deletes the state that was set aside if the disk is filling up: the copy may be larger than it, and the log grows.
    pub(super) fn keep_room(&self) -> Result<(), FatalError> {
        let disk = &*self.components.disk;
        let Some(space) = disk.space(&self.data_dir).ok().flatten() else {
            return Ok(());
        };
        let aside_bytes = old_copies::bytes_in(disk, &self.aside_dir());
        let lacks_room = matches!(self.intake.need(), Some(SnapshotNeed::NoRoom { .. }));
        let is_tight = lacks_room || space.free_bytes < aside_bytes / 4;
        match is_tight && aside_bytes > 0 && self.target.initialized() {
            true => self.delete_aside(),
            false => Ok(()),
        }
    }

    fn set_aside(&self) -> Result<(), FatalError> {
        let (disk, aside) = (&*self.components.disk, self.aside_dir());
        // The empty store of an interrupted attempt must not replace the state that the attempt has set aside.
        if !self.is_empty() {
            let moved = old_copies::delete(disk, &aside)
                .and_then(|()| self.components.stores.move_aside(&self.state_dir(), &aside))
                .and_then(|()| disk.sync_dir(&self.data_dir));
            moved.map_err(|error| self.unusable(&error))?;
            tracing::warn!(directory = %aside.display(), "damaged state moved aside");
        }
        match old_copies::has_room_beside(disk, &self.data_dir, &aside) {
            true => Ok(()),
            false => self.delete_aside(),
        }
    }

    fn delete_aside(&self) -> Result<(), FatalError> {
        tracing::warn!("deleting the damaged state, since the disk has no room for both copies");
        old_copies::delete(&*self.components.disk, &self.aside_dir()).map_err(|error| self.unusable(&error))
    }

    fn is_empty(&self) -> bool {
        let store = self
            .components
            .stores
            .open(&self.state_dir(), self.settings.cache_bytes);
        store.is_ok_and(|store| {
            let has_rows = store.snapshot().range(&[], None, Direction::Ascending).next().is_some();
            !has_rows && is_sound(store.scrub())
        })
    }

    fn state_dir(&self) -> PathBuf {
        self.data_dir.join("state")
    }

    fn aside_dir(&self) -> PathBuf {
        self.data_dir.join(old_copies::STATE)
    }

    fn mark(&self) -> CheckpointMark {
        CheckpointMark::new(Arc::clone(&self.components.disk), &self.data_dir)
    }

    fn unusable(&self, error: &io::Error) -> FatalError {
        FatalError::Storage(format!("cannot replace {}: {error}", self.state_dir().display()))
    }

    fn fail(&self, error: FatalError) -> String {
        let text = error.to_string();
        self.fatal.stop(error);
        text
    }
}

fn is_sound(mut scrub: Scrub) -> bool {
    scrub.all(|step| step.is_ok())
}

fn damage_of(mut state: State) -> Result<Option<String>, FatalError> {
    let reported = Arc::new(OnceLock::new());
    let receiver = Arc::clone(&reported);
    let on_damage = move |reason: &str| drop(receiver.set(reason.to_owned()));
    state.base().report_damage_to(Box::new(on_damage));
    let scrubbed = state.base().scrub().sum::<Result<u64, StoreError>>();
    match scrubbed.and_then(|_| digest_difference(&state.snapshot())) {
        Ok(difference) => Ok(difference),
        Err(error) => reported.get().cloned().map(Some).ok_or(FatalError::Storage(error.0)),
    }
}
