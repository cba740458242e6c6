//! A planted bug of recovery: damage in the middle of the log is taken for its end. The simulator leaves the log that
//! such a recovery would leave: valid, but shorter.

use banyan_storage::disk::MemoryDisk;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::cluster::node::SimNode;
use crate::cluster::observe::open_log;

/// Ends the log of `node`, which is down, at a random entry. Returns the index of that entry; `None` if the log is
/// empty.
pub fn end_early(node: &SimNode, random: &mut StdRng) -> Option<u64> {
    let former = node.disk().durable_files();
    let disk = MemoryDisk::from_files(former.clone());
    let log = open_log(disk.clone(), node)?;
    let (purged, last) = log.ends().ok()?;
    let first = purged.map_or(0, |purged| purged.index + 1);
    let index = last.filter(|last| last.index >= first)?.index;
    let end = random.random_range(first..=index);
    let entry = log.read(end..end + 1, usize::MAX).ok()?.pop()?;
    if log.committed().ok()? > Some(entry.id) {
        log.save_committed(entry.id).ok()?;
    }
    log.truncate_after(Some(entry.id)).ok()?;
    log.close().ok()?;
    let mut files = disk.files();
    for path in former.into_keys() {
        node.disk().memory().replace(&path, files.remove(&path));
    }
    for (path, bytes) in files {
        node.disk().memory().replace(&path, Some(bytes));
    }
    Some(end)
}
