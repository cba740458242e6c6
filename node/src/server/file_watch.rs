//! Stops a node whose files another program has removed or replaced.
//!
//! Open files keep working after their removal. The node would seem healthy, and acknowledge writes that its next start cannot find. Only an earlier
//! segment of the log stops nothing: a checkpoint takes its place.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_runtime::blocking;
use banyan_storage::fatal::{Fatal, FatalError};

use super::files;

const INTERVAL: Duration = Duration::from_secs(1);
/// Small files that stay once they exist.
const LASTING: [&str; 5] = [
    files::NODE_ID,
    files::CLUSTER_ID,
    files::FOUNDING,
    "lock",
    "state/version",
];

/// Checks the files of one node.
pub(super) struct FileWatch {
    replica: Arc<Replica>,
    data_dir: PathBuf,
    seen: BTreeMap<PathBuf, Metadata>,
}

impl FileWatch {
    pub(super) const fn new(replica: Arc<Replica>, data_dir: PathBuf) -> Self {
        Self {
            replica,
            data_dir,
            seen: BTreeMap::new(),
        }
    }

    /// Returns after it has stopped the node.
    pub(super) async fn run(mut self, fatal: Fatal) {
        loop {
            let checked;
            (checked, self) = blocking::run(move || (self.check(), self)).await;
            if let Err((path, what)) = checked {
                return fatal.stop(FatalError::Storage(format!(
                    "{} was {what} while the node was running. If it was only moved, move it back and start the node. Otherwise \
                     replace the node (without a list of nodes: `banyanctl member add --replace {}`), or \
                     restore a backup if it was the only one",
                    path.display(),
                    self.replica.node_id()
                )));
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    fn check(&mut self) -> Result<(), (PathBuf, &'static str)> {
        let lasting = LASTING.map(|name| self.data_dir.join(name)).into_iter();
        let lasting: Vec<_> = lasting
            .filter(|path| self.seen.contains_key(path) || path.exists())
            .collect();
        let needed = || {
            [
                self.replica.log().files(),
                self.replica.store().files(),
                lasting.clone(),
            ]
            .concat()
        };
        let mut seen = BTreeMap::new();
        for path in needed() {
            let change = match path.metadata() {
                Ok(now) => self.change_of(&path, seen.entry(path.clone()).or_insert(now)),
                Err(error) => (error.kind() == ErrorKind::NotFound).then_some("removed"),
            };
            // The node itself may have dropped the file since it was listed.
            if let Some(what) = change.filter(|_| needed().contains(&path))
                && !self
                    .replica
                    .log()
                    .give_up_segment(&path, &format!("the file was {what}"))
            {
                return Err((path, what));
            }
        }
        self.seen = seen;
        Ok(())
    }

    fn change_of(&self, path: &Path, now: &Metadata) -> Option<&'static str> {
        let before = self.seen.get(path)?;
        // The node replaces some other files itself, and not every file system keeps the number of a file that is not open.
        let is_of_log = path.starts_with(self.data_dir.join("log"));
        if is_of_log && now.ino() != before.ino() {
            return Some("replaced");
        }
        (now.len() < before.len() && (is_of_log || now.len() == 0)).then_some("truncated")
    }
}
