//! A simple model of the rules.

use std::cmp::Ordering;

use super::*;
use crate::control::{tie_of, with_tie};

#[derive(Debug, Clone, PartialEq, Eq)]
enum TopicState {
    Value {
        revision: u64,
        created_revision: u64,
        rank: Rank,
        expires_at_us: Option<u64>,
    },
    Tombstone {
        revision: u64,
        ordinal: u32,
        timestamp_us: u64,
        tie: u32,
        deleted_at_us: u64,
    },
}

/// The values that are compared to find the winner.
type Rank = (u64, u32, Option<(Bytes, Bytes)>);

impl TopicState {
    fn rank(&self) -> Rank {
        match self {
            Self::Value { rank, .. } => rank.clone(),
            Self::Tombstone { timestamp_us, tie, .. } => (*timestamp_us, *tie, None),
        }
    }

    fn revision(&self) -> u64 {
        match self {
            Self::Value { revision, .. } | Self::Tombstone { revision, .. } => *revision,
        }
    }
}

/// The rules of `apply`, without indexes, layers or formats. Topics are in key order.
#[derive(Debug, Default)]
pub(super) struct Model {
    topics: BTreeMap<String, TopicState>,
    revision: u64,
    /// The state was restored and has had no entry since.
    is_founding: bool,
    /// The revision of the first entry after the last restore.
    restarted_at: u64,
    pub(super) now_us: u64,
    pub(super) incarnation: u64,
    pub(super) nonce: u64,
    pub(super) next_sequence: u64,
}

fn stored(topic: &TopicName) -> String {
    topic.as_str().replace('/', "\0")
}

impl Model {
    /// Continues as a new cluster after a restore.
    pub(super) fn restore(&mut self) {
        self.is_founding = true;
    }

    /// Begins an entry.
    pub(super) fn entry(&mut self, time_us: u64) {
        self.now_us = self.now_us.max(time_us);
        if std::mem::take(&mut self.is_founding) {
            self.revision = self.now_us.max(self.revision + 1);
            self.restarted_at = self.revision;
        }
    }

    fn value_revision(&self, topic: &TopicName) -> Option<u64> {
        match self.topics.get(&stored(topic)) {
            Some(TopicState::Value { revision, .. }) => Some(*revision),
            _ => None,
        }
    }

    /// The rank with which a write or delete takes effect, or the outcome if it does not.
    fn decide(
        &self,
        topic: &TopicName,
        condition: Condition,
        timestamp_us: Option<u64>,
        content: Option<(Bytes, Bytes)>,
    ) -> Result<Rank, Outcome> {
        let current = self.value_revision(topic);
        let failed = Outcome::ConditionFailed {
            current: current.unwrap_or(0),
        };
        let met = match condition {
            Condition::None => true,
            Condition::Revision(revision) => current.unwrap_or(0) == revision,
            Condition::Absent => current.is_none(),
            Condition::Present => current.is_some(),
        };
        if !met {
            return Err(failed);
        }
        let latest = self.topics.get(&stored(topic));
        let Some(timestamp_us) = timestamp_us else {
            let after = latest.map_or(0, |state| state.rank().0 + 1);
            return Ok((self.now_us.max(after), 0, content));
        };
        if timestamp_us > self.now_us + TIMESTAMP_AHEAD_MAX_US {
            return Err(Outcome::TimestampAhead {
                ahead_us: timestamp_us - self.now_us,
            });
        }
        let Some(state) = latest else {
            return Ok((timestamp_us, 0, content));
        };
        let (last_us, tie, stored) = state.rank();
        let revision = state.revision();
        match timestamp_us.cmp(&last_us) {
            Ordering::Greater => Ok((timestamp_us, 0, content)),
            Ordering::Equal if content == stored => Err(Outcome::Unchanged { revision }),
            // A value follows a deletion with the same number.
            Ordering::Equal => Ok((timestamp_us, tie + u32::from(stored.is_some()), content)),
            Ordering::Less if condition == Condition::None => Err(Outcome::Superseded { winner: revision }),
            Ordering::Less => Err(failed),
        }
    }

    fn bury(&mut self, key: String, ordinal: u32, timestamp_us: u64, tie: u32) {
        let tombstone = TopicState::Tombstone {
            revision: self.revision,
            ordinal,
            timestamp_us,
            tie,
            deleted_at_us: self.now_us,
        };
        self.topics.insert(key, tombstone);
    }

    fn put(&mut self, put: &Put) -> Result<Outcome, Outcome> {
        let content = (put.payload.clone(), put.metadata.as_bytes().clone());
        let rank = self.decide(&put.topic, put.condition, put.timestamp_us, Some(content))?;
        self.revision += 1;
        let created_revision = match self.topics.get(&stored(&put.topic)) {
            Some(TopicState::Value { created_revision, .. }) => *created_revision,
            _ => self.revision,
        };
        let expires_at_us = put
            .expiry_s
            .map(|expiry_s| self.now_us + u64::from(expiry_s) * 1_000_000);
        let state = TopicState::Value {
            revision: self.revision,
            created_revision,
            rank,
            expires_at_us,
        };
        self.topics.insert(stored(&put.topic), state);
        Ok(Outcome::Applied {
            revision: self.revision,
            created: created_revision == self.revision,
        })
    }

    fn delete(&mut self, delete: &Delete) -> Result<Outcome, Outcome> {
        let (timestamp_us, tie, _) = self.decide(&delete.topic, delete.condition, delete.timestamp_us, None)?;
        if delete.timestamp_us.is_none() && self.value_revision(&delete.topic).is_none() {
            return Err(Outcome::NotFound);
        }
        self.revision += 1;
        self.bury(stored(&delete.topic), 0, timestamp_us, tie);
        Ok(Outcome::Deleted {
            revision: self.revision,
        })
    }

    fn delete_filter(&mut self, delete: &DeleteFilter) -> Outcome {
        let matches = |key: &String| delete.filter.matches(&topic(&key.replace('\0', "/")));
        let values = self
            .topics
            .iter()
            .filter(|(key, state)| matches!(state, TopicState::Value { .. }) && matches(key));
        let mut found: Vec<_> = values.map(|(key, state)| (key.clone(), state.rank().0)).collect();
        let more = found.len() > delete.limit as usize;
        found.truncate(delete.limit as usize);
        if !found.is_empty() {
            self.revision += 1;
        }
        let count = found.len() as u32;
        for (ordinal, (key, timestamp_us)) in (0..).zip(found) {
            self.bury(key, ordinal, self.now_us.max(timestamp_us + 1), 0);
        }
        Outcome::DeletedMany {
            revision: self.revision,
            count,
            more,
            kept: 0,
        }
    }

    pub(super) fn operation(&mut self, operation: &Operation) -> Outcome {
        match operation {
            Operation::Put(put) => self.put(put).unwrap_or_else(|outcome| outcome),
            Operation::Delete(delete) => self.delete(delete).unwrap_or_else(|outcome| outcome),
            Operation::DeleteFilter(delete) => self.delete_filter(delete),
            Operation::Event(_) => {
                self.revision += 1;
                Outcome::Published {
                    revision: self.revision,
                }
            }
            other => unreachable!("session operation, see `session_model_test`: {other:?}"),
        }
    }

    pub(super) fn expire(&mut self, limit: u32) {
        let mut due: Vec<_> = self
            .topics
            .iter()
            .filter_map(|(key, state)| match state {
                TopicState::Value {
                    expires_at_us: Some(time),
                    rank,
                    ..
                } if *time <= self.now_us => Some((*time, key.clone(), rank.0)),
                _ => None,
            })
            .collect();
        due.sort();
        due.truncate(limit as usize);
        self.revision += u64::from(!due.is_empty());
        for (ordinal, (_, key, timestamp_us)) in (0..).zip(due) {
            self.bury(key, ordinal, timestamp_us, 0);
        }
    }

    pub(super) fn compact(&mut self, limit: u32) {
        let mut old: Vec<_> = self
            .topics
            .iter()
            .filter_map(|(key, state)| match state {
                TopicState::Tombstone {
                    revision,
                    ordinal,
                    deleted_at_us,
                    ..
                } if self.revision - self.restarted_at.max(*revision) >= BOUNDS.revisions
                    && self.now_us - deleted_at_us >= BOUNDS.age_us =>
                {
                    Some(((*revision, *ordinal), key.clone()))
                }
                _ => None,
            })
            .collect();
        old.sort();
        old.iter()
            .take(limit as usize)
            .for_each(|(_, key)| drop(self.topics.remove(key)));
    }

    pub(super) fn assert_same(&self, state: &mut State) {
        assert_eq!((self.revision, self.now_us), (state.revision(), state.log_time_us()));
        let snapshot = state.snapshot();
        assert_eq!(
            self.topics.len() as u64,
            snapshot.topic_count + snapshot.tombstone_count
        );
        for (key, state) in &self.topics {
            let topic = topic(&key.replace('\0', "/"));
            let found = if let Some(record) = snapshot.get(&topic).unwrap() {
                let content = (record.payload(), with_tie(&record.metadata(), 0).as_bytes().clone());
                TopicState::Value {
                    revision: record.revision(),
                    created_revision: record.created_revision(),
                    rank: (record.timestamp_us(), tie_of(&record.metadata()), Some(content)),
                    expires_at_us: record.expires_at_us(),
                }
            } else {
                let Tombstone {
                    revision,
                    ordinal,
                    timestamp_us,
                    tie,
                    deleted_at_us,
                    ..
                } = snapshot.tombstone(&topic).unwrap().unwrap();
                TopicState::Tombstone {
                    revision,
                    ordinal,
                    timestamp_us,
                    tie,
                    deleted_at_us,
                }
            };
            assert_eq!(&found, state, "{topic}");
        }
    }
}
