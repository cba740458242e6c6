//! Repairs of single files that leave the node running.

use std::fmt::Display;
use std::io;
use std::path::Path;

use banyan_core::store::{SCRUB_STEP_BYTES, Scrub, StoreError};
use banyan_runtime::clock::{Clock, SystemClock};

use crate::data_dir::NODE_ID;
use crate::disk::{Disk, SystemDisk};
use crate::os_error::is_unreadable;
use crate::repairs::RepairKind;

/// Logs a repair of `path`, and counts it in the data directory that contains `path`. `what` names the damage and the repair. Blocks.
pub fn report(path: &Path, what: &dyn Display) {
    tracing::warn!(file = %path.display(), %what, "damage repaired in place; check the disk and the memory of this machine");
    if let Some(data_dir) = path.ancestors().find(|directory| directory.join(NODE_ID).is_file()) {
        let name = path.strip_prefix(data_dir).unwrap_or(path).display();
        RepairKind::File.record(&SystemDisk, data_dir, SystemClock.now_us(), &format!("{name}: {what}"));
    }
}

/// All bytes of a small file, from the device.
///
/// # Errors
/// I/O errors.
pub fn read(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let piece = disk.read_uncached(path, bytes.len() as u64, SCRUB_STEP_BYTES)?;
        bytes.extend_from_slice(&piece);
        if piece.len() < SCRUB_STEP_BYTES {
            return Ok(bytes);
        }
    }
}

/// Writes `expected` to the existing file `path` if it has other contents, and reports that. Nothing else may write the file meanwhile.
///
/// The file is overwritten, because it may be open. An interrupted write harms none of its sound bytes.
///
/// # Errors
/// I/O errors.
pub fn restore(disk: &dyn Disk, path: &Path, expected: &[u8]) -> io::Result<()> {
    let restore = || {
        match read(disk, path) {
            Ok(found) if found == expected => return Ok(()),
            Err(error) if !is_unreadable(&error) => return Err(error),
            _ => {}
        }
        let file = disk.open(path, false)?;
        file.write_at(0, expected)?;
        file.set_len(expected.len() as u64)?;
        file.sync()?;
        report(path, &"it had wrong bytes, and was written again");
        Ok(())
    };
    restore().inspect_err(|error| tracing::warn!(file = %path.display(), %error, "cannot verify or repair a file"))
}

/// A pass whose only step is `scrub`, of small files.
pub fn step(scrub: impl FnOnce() -> io::Result<()> + Send + 'static) -> Scrub {
    let step = || scrub().map(|()| 0).map_err(|error| StoreError(error.to_string()));
    Scrub::new(0, std::iter::once_with(step))
}

/// Whether the two differ in at most one bit.
pub(crate) fn is_within_one_bit(one: &[u8], other: &[u8]) -> bool {
    let bits = one.iter().zip(other).map(|(one, other)| (one ^ other).count_ones());
    one.len() == other.len() && bits.sum::<u32>() <= 1
}
