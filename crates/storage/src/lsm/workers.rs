//! Finds the error that ended a worker thread of fjall.
//!
//! fjall flushes and compacts in its own threads. A thread that fails logs the error and ends. Every later write then
//! only returns [`fjall::Error::Poisoned`], and a write that waits for a flush never returns. So this module reads the
//! error from fjall's log.

use std::sync::OnceLock;

use log::{Level, LevelFilter, Log, Metadata, Record};
use parking_lot::Mutex;

use super::error::damage;
use crate::os_error::error_in;

/// The name that fjall gives its threads.
pub(super) const THREAD_NAME: &str = "fjall:worker";

/// The latest error of a worker in this process, of the state or of an index.
static FAILURE: Mutex<Option<String>> = Mutex::new(None);

/// Starts to read fjall's log, and forwards its errors to the log of this node.
pub(super) fn listen() {
    static LISTENING: OnceLock<()> = OnceLock::new();
    LISTENING.get_or_init(|| {
        // Fails if a test has set its own logger.
        if log::set_logger(&EngineLog).is_ok() {
            log::set_max_level(LevelFilter::Error);
        }
    });
}

/// The error that ended a worker, if any.
pub(super) fn failure() -> Option<String> {
    FAILURE.lock().clone()
}

struct EngineLog;

impl Log for EngineLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        metadata.level() == Level::Error && (target.starts_with("fjall") || target.starts_with("lsm_tree"))
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        let text = record.args().to_string();
        tracing::error!(reason = %text, "state store error");
        if let Some(reason) = crash_reason(&text) {
            *FAILURE.lock() = Some(reason);
        }
    }

    fn flush(&self) {}
}

/// Returns the reason in `Worker #0 crashed: Io(Os { code: 28, … })`; `None` for any other line.
fn crash_reason(line: &str) -> Option<String> {
    let (_, error) = line.strip_prefix("Worker #")?.split_once(" crashed: ")?;
    let code = error
        .split_once("code: ")
        .and_then(|(_, after)| after.split(|digit: char| !digit.is_ascii_digit()).next());
    let named = code.and_then(|code| error_in(&format!("(os error {code})")));
    if error.contains("ChecksumMismatch") {
        return Some(damage(format_args!("a table is invalid ({error})")).0);
    }
    let error = named.map_or_else(|| error.to_owned(), |error| error.to_string());
    Some(format!("the state store could not flush or compact its files: {error}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::time::Duration;

    use banyan_core::store::Store;
    use bytes::Bytes;
    use tokio::time::Instant;

    use crate::fatal::FatalError;
    use crate::lsm::LsmStore;

    #[test]
    fn a_full_disk_is_named_when_a_worker_meets_it() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = LsmStore::open(directory.path(), 256 << 20).expect("opens");
        assert_eq!(store.failure(), None);
        // The worker writes the list of tables to this file after its first flush. The test simulates a full disk
        // there.
        for keyspace in std::fs::read_dir(directory.path().join("keyspaces")).expect("a directory") {
            let next = keyspace.expect("an entry").path().join("v1");
            let _exists = symlink("/dev/full", next);
        }
        // More than fjall keeps in memory, in batches that are too small to be ingested.
        let value = Bytes::from(vec![7; 11 * 1024 * 1024]);
        for key in 0_u8..6 {
            store
                .write(vec![(vec![key].into(), Some(value.clone()))])
                .expect("writes");
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        let failure = loop {
            match store.failure() {
                Some(failure) => break failure,
                None if Instant::now() > deadline => panic!("the worker has not failed"),
                None => std::thread::yield_now(),
            }
        };
        let next_write = store.write(vec![(Bytes::from("a"), None)]);
        assert_eq!(next_write, Err(failure.clone()));
        let text = FatalError::Storage(failure.to_string()).to_string();
        assert!(text.contains("the disk is full: make room"), "{text}");
    }
}
