//! For each topic of a source, the fingerprint of the retained message that its broker has sent last. The topics do not show that: a
//! value may have been changed or deleted here, or was passed on as an event.
//!
//! ```text
//! bucket  (hash of the topic u64 | fingerprint u64)*, the least recently changed first
//! ```
//!
//! The entries are divided among a fixed number of rows, so one log entry can remove them together with their source.

use std::num::NonZeroU64;

use bytes::Bytes;

use crate::keyspace::sync::Table;

const BUCKET_COUNT: u64 = 4_096;
/// A full bucket drops its oldest entry.
const BUCKET_ENTRIES_MAX: usize = 256;
const ENTRY_BYTES: usize = 16;

/// The key of the bucket in which the source `name` has the hash `topic`.
pub(crate) fn bucket_key(name: &str, topic: u64) -> Bytes {
    let bucket = (topic % BUCKET_COUNT) as u16;
    Table::Fingerprints.key(&[name.as_bytes(), &[0xFF], &bucket.to_be_bytes()])
}

/// The keys of all buckets that the source `name` may have.
pub(crate) fn bucket_keys(name: &str) -> impl Iterator<Item = Bytes> {
    (0..BUCKET_COUNT).map(|bucket| bucket_key(name, bucket))
}

pub(crate) const fn count(bucket: &[u8]) -> usize {
    bucket.len() / ENTRY_BYTES
}

pub(crate) fn find(bucket: &[u8], topic: u64) -> Option<NonZeroU64> {
    let mut entries = bucket.as_chunks::<ENTRY_BYTES>().0.iter();
    let fingerprint = entries.find_map(|entry| entry.strip_prefix(&topic.to_be_bytes()))?;
    NonZeroU64::new(u64::from_be_bytes(*fingerprint.first_chunk()?))
}

/// `bucket` with another fingerprint of `topic`; `None` if no entry remains.
pub(crate) fn changed(bucket: &[u8], topic: u64, fingerprint: Option<NonZeroU64>) -> Option<Bytes> {
    let topic = topic.to_be_bytes();
    let (entries, _) = bucket.as_chunks::<ENTRY_BYTES>();
    let others = entries.iter().filter(|entry| !entry.starts_with(&topic));
    let mut bytes = Vec::with_capacity(bucket.len() + ENTRY_BYTES);
    others.for_each(|entry| bytes.extend_from_slice(entry));
    if let Some(fingerprint) = fingerprint {
        bytes.extend(topic.into_iter().chain(fingerprint.get().to_be_bytes()));
    }
    bytes.drain(..bytes.len().saturating_sub(BUCKET_ENTRIES_MAX * ENTRY_BYTES));
    (!bytes.is_empty()).then(|| bytes.into())
}
