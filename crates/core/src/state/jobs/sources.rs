//! Stores sources, and writes their messages.

use std::num::NonZeroU64;

use bytes::Bytes;

use super::{JobState, Jobs, changed_job};
use crate::command::{ChangeSource, Delete, Import, Operation, PeerPosition, Put};
use crate::control::tie_of;
use crate::feature::BREAKS_TIES;
use crate::keyspace::DefinitionKind;
use crate::keyspace::job::{SourceJob, SourceOffset, fingerprints, source_secret_key};
use crate::keyspace::sync::Table;
use crate::planted::{Bug, planted};
use crate::state::former::CONVERGES_LINKS;
use crate::state::rows::{Rows, TopicKey};
use crate::state::topics::{Current, Topics};
use crate::state::write::{Author, Writer};
use crate::state::{Applied, ApplyError, Outcome, StateSnapshot, SyncRefusal};
use crate::store::{StoreError, StoreSnapshot};

/// All sources, by name. Cheap to clone.
pub type Sources = Jobs<SourceOffset>;

impl JobState {
    pub(in crate::state) fn change_source(
        &mut self,
        rows: &mut Rows,
        ChangeSource(job): ChangeSource,
    ) -> Result<Outcome, ApplyError> {
        let name = job.name.clone();
        let old = self.sources.get(&name).cloned();
        let offset = old.as_ref().map(|old| old.input.clone()).unwrap_or_default();
        match changed_job(
            rows,
            old,
            job,
            DefinitionKind::Source,
            self.sources.len(),
            &source_secret_key(&name),
            offset,
        ) {
            Ok(new) => {
                if new.is_none() && rows.level() >= CONVERGES_LINKS {
                    for key in fingerprints::bucket_keys(&name) {
                        if let Some(bucket) = rows.read(&key)? {
                            rows.replace_row(key, Some(bucket), None);
                        }
                    }
                }
                self.store_source(rows, name, new);
            }
            Err(refusal) => return Ok(refusal),
        }
        Ok(Outcome::Done)
    }

    /// Writes the first messages of `import`, as far as the entry has room. If the first is refused, that is the outcome.
    pub(in crate::state) fn import(
        &mut self,
        writer: &mut Writer<'_>,
        import: Import,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let is_current = |source: &&SourceJob| (source.revision, source.node_id) == (import.revision, import.node_id);
        let Some(mut source) = self.sources.get(&import.name).filter(is_current).cloned() else {
            return Ok(SyncRefusal::Conflict.into());
        };
        let offset = &mut source.input;
        if offset.peer != import.peer {
            *offset = SourceOffset {
                received: offset.received,
                peer: import.peer,
                ..SourceOffset::default()
            };
        }
        let publish = [Writer::publish_message, Writer::write_within_quotas][usize::from(planted(Bug::UnkeptImport))];
        let (mut count, mut proven) = (0, Vec::new());
        for (message, place) in import.messages {
            let is_event = matches!(message, Operation::Event(_));
            let is_left_out = is_repetition(writer, offset, &message, place)?;
            if !is_left_out {
                match writer.by_author(Author::User(None), |writer| publish(writer, message, applied))? {
                    refusal @ (Outcome::OverQuota(_) | Outcome::TimestampAhead { .. }) if count == 0 => {
                        return Ok(refusal);
                    }
                    Outcome::OverQuota(_) | Outcome::TimestampAhead { .. } => break,
                    _ => offset.received += 1,
                }
            }
            // A value that is left out for its timestamp needs a fingerprint too: it may come again when the timestamp is gone.
            if let Some(proof) = place.and_then(|place| place.proof)
                && !(is_left_out && offset.may_have(proof))
            {
                proven.push(proof.fingerprint);
            }
            let last = match is_event {
                true => &mut offset.last_event,
                false => &mut offset.last_value,
            };
            *last = place.map_or(*last, |place| place.position.max(*last));
            count += 1;
            if writer.rows.is_item_full() {
                break;
            }
        }
        offset.remember(&proven);
        for note in import.notes.iter().filter(|note| note.after <= count) {
            let key = fingerprints::bucket_key(&import.name, note.topic);
            let old = writer.rows.read(&key)?;
            let bucket = old.as_deref().unwrap_or_default();
            if fingerprints::find(bucket, note.topic) != note.fingerprint {
                let new = fingerprints::changed(bucket, note.topic, note.fingerprint);
                writer.rows.replace_row(key, old, new);
            }
        }
        self.store_source(writer.rows, import.name, Some(source));
        Ok(Outcome::Counted { count })
    }

    pub(super) fn store_source(&mut self, rows: &mut Rows, name: String, new: Option<SourceJob>) {
        let old = self.sources.remove(&name);
        rows.replace(Table::Source.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.sources.extend(new.map(|source| (name, source)));
    }
}

impl StateSnapshot {
    /// The [fingerprint](fingerprints) that the source `name` has for the topic with the hash `topic`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn source_fingerprint(&self, name: &str, topic: u64) -> Result<Option<NonZeroU64>, StoreError> {
        let bucket = self.store.get(&fingerprints::bucket_key(name, topic))?;
        Ok(bucket.and_then(|bucket| fingerprints::find(&bucket, topic)))
    }

    /// The number of topics for which the source `name` has a fingerprint.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn source_topic_count(&self, name: &str) -> Result<usize, StoreError> {
        let count_of = |key: Bytes| Ok(self.store.get(&key)?.map_or(0, |bucket| fingerprints::count(&bucket)));
        fingerprints::bucket_keys(name).map(count_of).sum()
    }

    /// The secret of the source `name`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn source_secret(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.store.get(&source_secret_key(name))
    }
}

/// Whether the source has had `message`, so that it is left out.
fn is_repetition(
    writer: &mut Writer<'_>,
    offset: &SourceOffset,
    message: &Operation,
    place: Option<PeerPosition>,
) -> Result<bool, ApplyError> {
    let Some(PeerPosition { position, proof }) = place else {
        return Ok(false);
    };
    if let Operation::Event(_) = message {
        return Ok(position <= offset.last_event && proof.is_none_or(|proof| offset.may_have(proof)));
    }
    // The proof outlasts the tombstone of a deleted topic. But a new subscription brings known values as new deliveries.
    let is_proven = proof.is_some_and(|proof| offset.has(proof));
    Ok(position <= offset.last_value && (is_proven || is_known(writer.rows, writer.topics, message)?))
}

/// Whether the topic has the timestamp and the tie number of a value or deletion, or later ones. The message would count as a late write.
fn is_known(rows: &mut Rows, topics: &Topics, message: &Operation) -> Result<bool, ApplyError> {
    let (Operation::Put(Put {
        topic,
        timestamp_us,
        metadata,
        ..
    })
    | Operation::Delete(Delete {
        topic,
        timestamp_us,
        metadata,
        ..
    })) = message
    else {
        return Ok(false);
    };
    let key = TopicKey::of(topic);
    let current = topics.current(rows, &key)?;
    let known_us = rows.plausible_timestamp_us(&current);
    if timestamp_us.is_none() || known_us != *timestamp_us {
        return Ok(timestamp_us.is_some() && known_us > *timestamp_us);
    }
    // An empty retained message without a value leaves no tombstone at its origin, so the next value can have the same timestamp.
    if current.record().is_some() != matches!(message, Operation::Put(_)) {
        return Ok(rows.level() < CONVERGES_LINKS);
    }
    let tie = tie_of(metadata);
    Ok(match current {
        _ if tie == 0 || rows.level() < BREAKS_TIES => true,
        Current::Tombstone(tombstone) => tie <= tombstone.tie,
        _ => tie <= tie_of(&topics.record(rows, &key)?.metadata()),
    })
}
