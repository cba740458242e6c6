//! Changes that a store reads in key order, where they are: a checkpoint is too large to be copied into a batch first.

use std::hint::black_box;

use bytes::Bytes;

use super::{StoreError, WriteBatch};

/// Rows whose loads from memory overlap.
const PRELOADED_ROWS: usize = 64;
/// The part of a key or value that is preloaded, bytes. The processor loads the rest of a longer one ahead by itself.
const PRELOADED_BYTES: usize = 256;
const CACHE_LINE_BYTES: usize = 64;

/// Takes a key with its new value, or with `None` to remove it.
pub type TakeRow<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<(), StoreError> + 'a;

/// One atomic change of a store.
pub trait SortedChanges {
    /// Their approximate size, bytes.
    fn bytes(&self) -> usize;

    /// Passes each row to `take`, in key order.
    ///
    /// # Errors
    /// The first error of `take`, or a row is malformed.
    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError>;
}

/// A copy of `changes`.
///
/// # Errors
/// A row is malformed.
pub(crate) fn batch_of(changes: &dyn SortedChanges) -> Result<WriteBatch, StoreError> {
    let mut batch = WriteBatch::new();
    changes.for_each(&mut |key, value| {
        batch.push((Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice)));
        Ok(())
    })?;
    debug_assert!(batch.is_sorted_by(|(one, _), (next, _)| one < next), "keys increase");
    Ok(batch)
}

/// A batch in key order.
#[derive(Debug)]
pub struct SortedBatch(WriteBatch);

impl From<WriteBatch> for SortedBatch {
    fn from(mut batch: WriteBatch) -> Self {
        // This sort merges the parts that are in order already.
        batch.sort_by(|(one, _), (other, _)| one.cmp(other));
        Self(batch)
    }
}

impl SortedChanges for SortedBatch {
    fn bytes(&self) -> usize {
        let bytes_of = |(key, value): &(Bytes, Option<Bytes>)| key.len() + value.as_ref().map_or(0, Bytes::len);
        self.0.iter().map(bytes_of).sum()
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        self.0.iter().try_for_each(|(key, value)| take(key, value.as_deref()))
    }
}

/// Iterates over `rows`, and loads the `parts` of several into the processor's cache at once. In key order, rows are scattered over
/// memory: waiting for each in turn takes longer than writing it.
pub(crate) fn preloaded<'a, T, const N: usize>(
    mut rows: impl Iterator<Item = T>,
    parts: impl Fn(&T) -> [Option<&'a [u8]>; N],
) -> impl Iterator<Item = T> {
    let chunks = std::iter::from_fn(move || {
        let chunk: Vec<T> = rows.by_ref().take(PRELOADED_ROWS).collect();
        let mut loaded = 0;
        for part in chunk.iter().flat_map(&parts).flatten() {
            let part = &part[..part.len().min(PRELOADED_BYTES)];
            let lines = part.iter().step_by(CACHE_LINE_BYTES).chain(part.last());
            loaded = lines.fold(loaded, |loaded, byte| loaded ^ byte);
        }
        black_box(loaded);
        (!chunk.is_empty()).then_some(chunk)
    });
    chunks.flatten()
}
