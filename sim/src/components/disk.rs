//! The disk of a node: a [`MemoryDisk`] with random faults and latency.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_storage::disk::{Disk, DiskFile, DiskLock, MemoryDisk, Space};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;

use super::clock::simulated_us;
use super::failpoint::{Edge, Point};
use crate::bugs::disk::{DiskBug, FileSyncs};

/// Latency of a write and its sync on a healthy disk, microseconds.
const HEALTHY_US: (u64, u64) = (50, 2_000);

/// Total size reported to the node.
const TOTAL_BYTES: u64 = 1024 * 1024 * 1024 * 1024;

/// A disk that survives restarts of its node. Clones share it.
#[derive(Clone)]
pub struct SimDisk {
    memory: MemoryDisk,
    bug: Option<DiskBug>,
    state: Arc<Mutex<State>>,
}

struct State {
    random: StdRng,
    /// Minimum and maximum latency of a write and its sync.
    latency_us: (u64, u64),
    /// Probability that a sync fails.
    sync_error: f64,
    /// Probability that a write fails.
    write_error: f64,
    /// Whether the disk reports almost no free space.
    is_low: bool,
    /// Simulated time at which the last started operation completes, microseconds.
    busy_until_us: u64,
    /// Number of power losses: file handles from before the last one are invalid.
    life: u64,
    /// Whether a planned power loss has occurred.
    is_lost: bool,
    /// The step at which power will fail.
    armed: Option<(Point, Edge)>,
    /// The step at which power has failed.
    reached: Option<(Point, Edge)>,
    counters: DiskCounters,
}

/// Counts errors of a disk.
#[derive(Debug, Clone, Copy, Default)]
pub struct DiskCounters {
    /// Syncs that failed.
    pub sync_errors: u64,
    /// Writes that failed.
    pub write_errors: u64,
}

impl SimDisk {
    /// Creates an empty, healthy disk with the randomness `random` and the planted `bug`.
    #[must_use]
    pub fn new(random: StdRng, bug: Option<DiskBug>) -> Self {
        let state = State {
            random,
            latency_us: HEALTHY_US,
            sync_error: 0.0,
            write_error: 0.0,
            is_low: false,
            busy_until_us: 0,
            life: 0,
            is_lost: false,
            armed: None,
            reached: None,
            counters: DiskCounters::default(),
        };
        Self {
            memory: MemoryDisk::new(),
            bug,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The stored bytes.
    #[must_use]
    pub fn memory(&self) -> &MemoryDisk {
        &self.memory
    }

    /// Sets the latency of a write and its sync; `None`: that of a healthy disk.
    pub fn set_latency(&self, latency_us: Option<(u64, u64)>) {
        self.state.lock().latency_us = latency_us.unwrap_or(HEALTHY_US);
    }

    /// Sets the probabilities of failed syncs and writes.
    pub fn set_errors(&self, sync_error: f64, write_error: f64) {
        let mut state = self.state.lock();
        state.sync_error = sync_error;
        state.write_error = write_error;
    }

    /// Sets whether the disk reports almost no free space.
    pub fn set_low(&self, is_low: bool) {
        self.state.lock().is_low = is_low;
    }

    /// Whether the disk reports almost no free space.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.state.lock().is_low
    }

    /// The errors so far.
    #[must_use]
    pub fn counters(&self) -> DiskCounters {
        self.state.lock().counters
    }

    /// Simulated time at which the last started operation completes, microseconds. An operation keeps the latency that
    /// was set when it started.
    #[must_use]
    pub fn busy_until_us(&self) -> u64 {
        self.state.lock().busy_until_us
    }

    /// Fails power in the middle of the change after the next `changes`.
    pub fn lose_power_after(&self, changes: u64) {
        self.memory.lose_power_at(self.memory.calls() + changes);
    }

    /// Whether a planned power loss has occurred; the node must not continue.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.state.lock().is_lost
    }

    /// Fails power now, if it has not failed yet, and restores it. `keep` decides which unsynced data survives
    /// ([`MemoryDisk::crash`]).
    pub fn crash(&self, keep: &mut dyn FnMut(u64) -> u64) {
        self.memory.crash(keep);
        let mut state = self.state.lock();
        state.life += 1;
        state.is_lost = false;
        state.armed = None;
        state.reached = None;
    }

    /// Fails power before or after the step `point`.
    pub fn lose_power_at(&self, point: Point, edge: Edge) {
        self.state.lock().armed = Some((point, edge));
    }

    /// The named step at which power has failed, if any.
    #[must_use]
    pub fn reached(&self) -> Option<(Point, Edge)> {
        self.state.lock().reached
    }

    /// Executes a step, unless power fails before it. If it fails after it, the node does not receive the result.
    pub(super) fn step<T>(&self, point: Point, step: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        self.pass(point, Edge::Before)?;
        let done = self.noticing_power(step())?;
        self.pass(point, Edge::After)?;
        Ok(done)
    }

    fn pass(&self, point: Point, edge: Edge) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.armed != Some((point, edge)) {
            return Ok(());
        }
        state.armed = None;
        state.reached = Some((point, edge));
        state.is_lost = true;
        self.memory.lose_power_at(self.memory.calls());
        Err(io::Error::new(io::ErrorKind::BrokenPipe, "power lost"))
    }

    pub(super) fn life(&self) -> u64 {
        self.state.lock().life
    }

    pub(super) fn is_powered(&self, life: u64) -> bool {
        let state = self.state.lock();
        state.life == life && !state.is_lost
    }

    /// The files as a restart would find them if power failed now and all unsynced data were lost.
    #[must_use]
    pub fn durable_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        self.memory.durable_files()
    }

    fn noticing_power<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            self.state.lock().is_lost = true;
        }
        result
    }
}

impl Disk for SimDisk {
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.noticing_power(self.memory.create_dir_all(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.memory.list(dir)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.memory.read(path)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let file = self.noticing_power(self.memory.open(path, create))?;
        Ok(Box::new(SimFile {
            disk: self.clone(),
            planted: self.bug.and_then(|bug| FileSyncs::new(bug, path)),
            path: path.to_path_buf(),
            file,
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step(Point::SegmentRoll, || self.memory.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.step(Point::Purge, || self.memory.remove(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        self.memory.lock(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.step(Point::DirectorySync, || self.memory.sync_dir(dir))
    }

    fn space(&self, _dir: &Path) -> io::Result<Option<Space>> {
        let free_bytes = match self.state.lock().is_low {
            true => TOTAL_BYTES / 1_000,
            false => TOTAL_BYTES / 2,
        };
        Ok(Some(Space {
            free_bytes,
            total_bytes: TOTAL_BYTES,
        }))
    }

    fn latency(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        let (min_us, max_us) = state.latency_us;
        let takes_us = state.random.random_range(min_us..=max_us);
        state.busy_until_us = simulated_us() + takes_us;
        Some(Duration::from_micros(takes_us))
    }
}

/// An open file.
struct SimFile {
    disk: SimDisk,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    /// How a planted bug treats its syncs.
    planted: Option<FileSyncs>,
}

impl DiskFile for SimFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        {
            let mut state = self.disk.state.lock();
            let probability = state.write_error;
            if probability > 0.0 && state.random.random_bool(probability) {
                state.counters.write_errors += 1;
                return Err(io::Error::from(io::ErrorKind::StorageFull));
            }
        }
        if self.planted.as_ref().is_some_and(FileSyncs::take_due) {
            self.disk.noticing_power(self.file.sync())?;
        }
        self.disk
            .step(Point::of_write(&self.path), || self.file.write_at(offset, bytes))
    }

    fn sync(&self) -> io::Result<()> {
        let point = Point::of_sync(&self.path);
        if self.planted.as_ref().is_some_and(FileSyncs::skips_next) {
            return self.disk.step(point, || Ok(()));
        }
        {
            let mut state = self.disk.state.lock();
            let probability = state.sync_error;
            if probability > 0.0 && state.random.random_bool(probability) {
                state.counters.sync_errors += 1;
                self.disk
                    .memory
                    .fail_once_at(self.disk.memory.calls(), io::ErrorKind::Other);
            }
        }
        self.disk.step(point, || match self.file.sync() {
            Err(_) if self.planted.as_ref().is_some_and(FileSyncs::repeats_failed) => self.file.sync(),
            synced => synced,
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.noticing_power(self.file.set_len(len))
    }
}
