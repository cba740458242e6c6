//! An image: the rows of a state without those that can be derived from others. Backups contain it, and new data
//! directories are created from it.
//!
//! | kinds | in the image | why |
//! |---|---|---|
//! | Origin, Security, Defaults, Catalog, Topic, Tombstone, Session, Subscription, Will, Group, Message, Receipt, Sync, Presence | yes | the digest includes them |
//! | History, Partition | unless it is [left out](StateSnapshot::without_histories) | the digest includes it |
//! | Change, Expiry, TombstoneAge | no | [`push_indexed`] creates them from topics and tombstones |
//! | Name | no | the new cluster [builds it](crate::state::topics) while it serves |
//! | Member | yes, but not in a new data directory | the digest includes it; the desired membership belongs to one cluster |
//! | Secret | no | a backup must not give access to other servers; the digest leaves it out |
//! | Meta | no | the position is stored separately; the membership belongs to one cluster |
//!
//! Rows come in key order and from the snapshot. Between checkpoints the current origins are only in memory, and their rows
//! in the store are outdated.

use std::sync::Arc;

use bytes::Bytes;

use crate::command::{Defaults, GroupPolicy};
use crate::keyspace::backlog::{BACKLOG_PREFIX, BacklogRow};
use crate::keyspace::catalog::DefinedView;
use crate::keyspace::change::change_key;
use crate::keyspace::expiry::expiry_key;
use crate::keyspace::group::POLICY_PREFIX;
use crate::keyspace::keep::KeepRow;
use crate::keyspace::loss::{LOSS_PREFIX, Loss};
use crate::keyspace::member::{MemberKey, MemberRow, TokenRow, member_of_key};
use crate::keyspace::meta::StatePosition;
use crate::keyspace::origin::{origin_key, origin_of_key};
use crate::keyspace::quota::QuotaRow;
use crate::keyspace::security::SecurityRow;
use crate::keyspace::tombstone::tombstone_age_key;
use crate::keyspace::{DefinitionRow, FormatError, KeyKind, OriginRow, Tombstone, TopicRecord, history, presence};
use crate::state::rows::RowSum;
use crate::state::{Digest, StateSnapshot};
use crate::store::{StoreError, WriteBatch};

/// The part of an image to which the rows of a kind belong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Topics and tombstones, which do not depend on the cluster.
    Data,
    /// The incarnation and sequence of each node's batches.
    Origins,
    /// Sessions with their subscriptions and wills, groups and stored messages; users, roles and tokens; defaults;
    /// views; receipts; databases; presence; histories.
    Sessions,
    /// The desired membership of the cluster.
    Members,
    /// Not part of an image.
    Left,
}

/// A new kind of row must be classified here for backups.
const fn part_of(kind: KeyKind) -> Part {
    match kind {
        KeyKind::Topic | KeyKind::Tombstone => Part::Data,
        KeyKind::Origin => Part::Origins,
        KeyKind::Member => Part::Members,
        KeyKind::Security
        | KeyKind::Session
        | KeyKind::Subscription
        | KeyKind::Will
        | KeyKind::Group
        | KeyKind::Message
        | KeyKind::Defaults
        | KeyKind::Quota
        | KeyKind::Keep
        | KeyKind::Catalog
        | KeyKind::Receipt
        | KeyKind::Presence
        | KeyKind::History
        | KeyKind::Partition
        | KeyKind::Sync => Part::Sessions,
        KeyKind::Meta | KeyKind::Name | KeyKind::Change | KeyKind::Expiry | KeyKind::TombstoneAge | KeyKind::Secret => {
            Part::Left
        }
    }
}

/// The rows are not a valid image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// A row cannot be read.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A key is not greater than the previous one.
    #[error("the rows are not in order")]
    Order,
    /// A row has a kind that images do not contain, or that this version does not support.
    #[error("unexpected row of kind 0x{0:02x}; a newer version may have written it")]
    Kind(u8),
    /// The rows do not match the position.
    #[error("{what} does not match: the rows have {found}, the position has {expected}")]
    Differs {
        /// The compared value.
        what: &'static str,
        /// The value computed from the rows.
        found: String,
        /// The value in the position.
        expected: String,
    },
}

impl StateSnapshot {
    /// The position of this state: its row of kind Meta.
    #[must_use]
    pub const fn position(&self) -> &StatePosition {
        &self.position
    }

    /// Digest of topics and tombstones alone. It depends on the written data and not on the cluster: it is the same
    /// after a restore, until something is written, expires or is compacted.
    #[must_use]
    pub fn data_digest(&self) -> Digest {
        let mut sum = self.position.topics_digest;
        for (node_id, row) in &*self.origins {
            sum.replace_row(&origin_key(*node_id), Some(&row.encode()), None);
        }
        Digest::new(sum)
    }

    /// Rows of the image after the key `after`, in key order: up to `bytes_max` bytes but at least one row; none at the
    /// end.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn image_after(&self, after: Option<&[u8]>, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let after = after.unwrap_or_default();
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for kind in KeyKind::ALL {
            let (_, upper) = kind.range();
            if upper[..] <= *after
                || part_of(kind) == Part::Left
                || kind == KeyKind::History && self.definitions.histories.have_no_rows()
            {
                continue;
            }
            let in_memory = (kind == KeyKind::Origin).then(|| self.origin_rows());
            let stored = in_memory.is_none().then(|| self.rows_of(kind, after));
            let found = in_memory.into_iter().flatten().chain(stored.into_iter().flatten());
            for row in found {
                let (key, value) = row?;
                if key[..] <= *after {
                    continue;
                }
                bytes += key.len() + value.len();
                if bytes > bytes_max && !rows.is_empty() {
                    return Ok(rows);
                }
                rows.push((key, value));
            }
        }
        Ok(rows)
    }

    fn origin_rows(&self) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> {
        let row = |(node_id, row): (&u64, &OriginRow)| Ok((origin_key(*node_id), row.encode()));
        self.origins.iter().map(row)
    }
}

/// Counts and digests of the rows of an image.
#[derive(Debug, Clone, Default)]
pub struct ImageSum {
    data: u128,
    origins: u128,
    sessions: u128,
    members: u128,
    /// Rows of kinds that only a newer version knows. It counts them in one of the two digests.
    others: u128,
    last_key: Bytes,
    /// Number of rows.
    pub row_count: u64,
    /// Rows among them that this version cannot read.
    pub unknown_count: u64,
    /// Topics that hold a value.
    pub topic_count: u64,
    /// Number of tombstones.
    pub tombstone_count: u64,
    /// Sessions, connected or not.
    pub session_count: u64,
    /// Superseded messages that are stored.
    pub message_count: u64,
}

impl ImageSum {
    /// Validates and adds the next row.
    ///
    /// # Errors
    /// The row is out of order, malformed, or of a kind that does not belong in an image.
    pub fn add(&mut self, key: &Bytes, value: &Bytes) -> Result<(), ImageError> {
        self.count(key, value)?;
        validate(key, value)
    }

    /// Adds the next row, which a newer version may have written: one that this version cannot read counts as unknown.
    ///
    /// # Errors
    /// The row is out of order.
    pub fn add_any(&mut self, key: &Bytes, value: &Bytes) -> Result<(), ImageError> {
        self.count(key, value)?;
        self.unknown_count += u64::from(validate(key, value).is_err());
        Ok(())
    }

    fn count(&mut self, key: &Bytes, value: &Bytes) -> Result<(), ImageError> {
        if *key <= self.last_key {
            return Err(ImageError::Order);
        }
        let kind = KeyKind::of_key(key);
        let part = match kind.map_or(Part::Left, part_of) {
            Part::Data => &mut self.data,
            Part::Origins => &mut self.origins,
            Part::Sessions => &mut self.sessions,
            Part::Members => &mut self.members,
            Part::Left => &mut self.others,
        };
        part.replace_row(key, None, Some(value));
        match kind {
            Some(KeyKind::Topic) => self.topic_count += 1,
            Some(KeyKind::Tombstone) => self.tombstone_count += 1,
            Some(KeyKind::Session) => self.session_count += 1,
            Some(KeyKind::Message) => self.message_count += 1,
            _ => {}
        }
        self.row_count += 1;
        self.last_key = key.clone();
        Ok(())
    }

    /// Digest of all rows.
    #[must_use]
    pub const fn digest(&self) -> Digest {
        let of_sessions = self.sessions.wrapping_add(self.members).wrapping_add(self.others);
        Digest::new(self.data.wrapping_add(self.origins).wrapping_add(of_sessions))
    }

    /// Digest of topics and tombstones alone; see [`StateSnapshot::data_digest`].
    #[must_use]
    pub const fn data_digest(&self) -> Digest {
        Digest::new(self.data)
    }

    /// Checks that these are exactly the rows of the state at `position`.
    ///
    /// # Errors
    /// A count or digest differs.
    pub fn check(&self, position: &StatePosition) -> Result<(), ImageError> {
        let mut topics = self.data.wrapping_add(self.origins);
        let mut sessions = self.sessions.wrapping_add(self.members);
        // Only the sum can be checked for rows of unknown kinds: either digest may include them.
        if self.others != 0 && self.digest() == position.digest() {
            (topics, sessions) = (position.topics_digest, position.session_digest);
        }
        let pairs = [
            ("topics", self.topic_count.into(), position.topic_count.into()),
            (
                "tombstones",
                self.tombstone_count.into(),
                position.tombstone_count.into(),
            ),
            ("messages", self.message_count.into(), position.message_count.into()),
            ("digest of topics", topics, position.topics_digest),
            ("digest of sessions", sessions, position.session_digest),
        ];
        for (what, found, expected) in pairs {
            if found != expected {
                let text = |number: u128| match what.starts_with("digest") {
                    true => Digest::new(number).to_string(),
                    false => number.to_string(),
                };
                return Err(ImageError::Differs {
                    what,
                    found: text(found),
                    expected: text(expected),
                });
            }
        }
        Ok(())
    }

    /// The position of a state that contains these rows, derived from the position `of` of their source. It excludes
    /// the desired membership, which belongs to one cluster and which [`push_indexed`] leaves out.
    #[must_use]
    pub const fn position_of_another_cluster(&self, of: &StatePosition) -> StatePosition {
        StatePosition {
            session_digest: self.sessions,
            ..*of
        }
    }

    /// The position of a state with these rows, which are a part of their source at the position `of`, such as a subtree: topics,
    /// tombstones and accounts, but no sessions.
    #[must_use]
    pub const fn position_of_data(&self, of: &StatePosition) -> StatePosition {
        StatePosition {
            topics_digest: self.data,
            topic_count: self.topic_count,
            tombstone_count: self.tombstone_count,
            message_count: 0,
            message_bytes: 0,
            held_bytes: 0,
            session_digest: self.sessions,
            ..*of
        }
    }
}

/// Checks that a row belongs in an image, and parses it.
fn validate(key: &Bytes, value: &Bytes) -> Result<(), ImageError> {
    match KeyKind::of_key(key).filter(|kind| part_of(*kind) != Part::Left) {
        None => return Err(ImageError::Kind(key.first().copied().unwrap_or_default())),
        Some(KeyKind::Topic) => drop(TopicRecord::parse(value.clone())?),
        Some(KeyKind::Tombstone) => drop(Tombstone::parse(value)?),
        Some(KeyKind::Origin) => {
            origin_of_key(key)?;
            OriginRow::parse(value)?;
        }
        Some(KeyKind::Member) => match member_of_key(key)? {
            MemberKey::Member(_) => drop(MemberRow::parse(value)?),
            MemberKey::Token(_) => drop(TokenRow::parse(value)?),
        },
        Some(KeyKind::Security) => drop(SecurityRow::parse(key, value)?),
        Some(KeyKind::Presence) => presence::validate(key, value)?,
        Some(KeyKind::History | KeyKind::Partition) => history::validate(key, value)?,
        Some(KeyKind::Keep) => drop(KeepRow::parse(key, value)?),
        Some(KeyKind::Quota) => drop(QuotaRow::parse(key, value)?),
        Some(KeyKind::Defaults) => drop(Defaults::parse(key, value)?),
        Some(KeyKind::Catalog) => drop(DefinedView::parse(key, value)?),
        Some(KeyKind::Group) if key.starts_with(&BACKLOG_PREFIX) => drop(BacklogRow::parse(key, value)?),
        Some(KeyKind::Group) if key.starts_with(&LOSS_PREFIX) => drop(Loss::parse(key, value)?),
        Some(KeyKind::Group) if key.starts_with(&POLICY_PREFIX) => drop(Arc::<GroupPolicy>::parse(key, value)?),
        Some(_) => {}
    }
    Ok(())
}

/// Appends a row of an image to `batch`, with the index rows derived from it. Skips rows of the desired membership.
///
/// # Errors
/// The row is malformed.
pub fn push_indexed(key: Bytes, value: Bytes, batch: &mut WriteBatch) -> Result<(), FormatError> {
    match KeyKind::of_key(&key) {
        Some(KeyKind::Topic) => {
            let stored = key.slice(1..);
            let head = TopicRecord::parse(value.clone())?.head();
            if let Some(expires_at_us) = head.expires_at_us {
                batch.push((expiry_key(expires_at_us, &stored), Some(Bytes::new())));
            }
            batch.push((change_key(head.position()), Some(stored)));
        }
        Some(KeyKind::Tombstone) => {
            let stored = key.slice(1..);
            let position = Tombstone::parse(&value)?.position();
            batch.push((change_key(position), Some(stored.clone())));
            batch.push((tombstone_age_key(position), Some(stored)));
        }
        Some(KeyKind::Member) => return Ok(()),
        _ => {}
    }
    batch.push((key, Some(value)));
    Ok(())
}
