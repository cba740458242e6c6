//! Finds the documents of a subtree that are behind their topics, and proposes their revision.
//!
//! A *round* covers the changes up to the revision at which it began. It reads them from the state's index of changes, or examines
//! every topic of the subtree if that is less work. Any reader takes its next step, and may be cancelled during it.

use banyan_core::command::{ChangeSync, SyncChange};
use banyan_core::keyspace::KeyKind;
use banyan_core::keyspace::sync::Database;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use banyan_origin::ProposeError;
use banyan_security::Access;

use super::{Documents, OpenSubtree};

/// Topics of one step, and of one command.
const STEP_TOPICS: usize = 256;
/// Records that one step holds, bytes.
const STEP_BYTES: usize = 1024 * 1024;

/// Why documents could not be revised.
#[derive(Debug, thiserror::Error)]
pub enum ReviseError {
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The command was not committed in time.
    #[error("the latest values could not be made revisions in time")]
    Unavailable,
    /// The cluster refuses writes. Readers can get the documents as they are.
    #[error("the latest values cannot be made revisions while disks are low")]
    DisksLow,
}

/// How far the documents of a subtree are revised.
#[derive(Default)]
pub(super) struct Progress {
    /// All changes up to this revision are. Void below [`Database::revision`].
    pub(super) through: u64,
    round: Option<Round>,
}

#[derive(Clone)]
struct Round {
    goal: u64,
    source: TopicSource,
}

#[derive(Clone)]
enum TopicSource {
    /// The changes after a position, in the snapshot of the goal: in later snapshots, busy topics have moved beyond it.
    Changes(Box<StateSnapshot>, MessagePosition),
    /// The records and then the tombstones, after a topic.
    Rows(KeyKind, TopicName),
}

impl Documents {
    /// Revises those of `topics` that are behind in `snapshot`, and returns a snapshot that contains the result. While disks are low, they stay behind.
    ///
    /// # Errors
    /// See [`ReviseError`].
    pub async fn revise(&self, snapshot: StateSnapshot, topics: &[TopicName]) -> Result<StateSnapshot, ReviseError> {
        let mut has_changed = false;
        for chunk in topics.chunks(STEP_TOPICS) {
            let behind = behind(&snapshot, chunk)?;
            match behind.first().cloned() {
                Some(first) => match self.propose_revs(first, behind, None).await {
                    Err(ReviseError::DisksLow) => break,
                    proposed => has_changed |= proposed?,
                },
                None => tokio::task::yield_now().await,
            }
        }
        Ok(if has_changed { self.replica.snapshot() } else { snapshot })
    }

    /// Takes one step towards `revision`, which this node has applied. Returns whether the reader need not take another.
    ///
    /// # Errors
    /// See [`ReviseError`].
    pub async fn revise_step(&self, subtree: &OpenSubtree, revision: u64) -> Result<bool, ReviseError> {
        let mut progress = subtree.progress.lock().await;
        if progress.through >= revision {
            return Ok(true);
        }
        let snapshot = self.replica.snapshot();
        let Some(database) = snapshot.databases().enclosing(&subtree.root) else {
            return Ok(true);
        };
        let running = progress.round.clone().filter(|round| round.goal >= database.revision);
        let is_long = running.is_some();
        let Round { goal, source } =
            running.map_or_else(|| subtree.begin_round(&snapshot, database, progress.through), Ok)?;
        let (topics, rest) = subtree.read(source, &snapshot)?;
        let behind = behind(&snapshot, &topics)?;
        let through = rest.is_none().then_some(goal);
        // The end of a long round is stored, so that other nodes need not repeat it.
        if behind.is_empty() && !(is_long && through.is_some()) {
            tokio::task::yield_now().await;
        } else if !self.propose_revs(subtree.root.clone(), behind, through).await? {
            return Ok(true);
        }
        progress.round = rest.map(|source| Round { goal, source });
        if let Some(through) = through {
            progress.through = through;
        }
        Ok(progress.through >= revision)
    }

    /// Returns `false` if the database is gone.
    async fn propose_revs(
        &self,
        subtree: TopicName,
        mut topics: Vec<TopicName>,
        through: Option<u64>,
    ) -> Result<bool, ReviseError> {
        loop {
            let change = SyncChange::Revise {
                topics: topics.clone(),
                through,
            };
            let topic = subtree.clone();
            match self
                .writer
                .change_sync(&Access::free(), ChangeSync { topic, change })
                .await
            {
                Ok(Outcome::Revised { count }) if count < topics.len() => topics = topics.split_off(count),
                Ok(Outcome::Revised { .. }) => return Ok(true),
                Ok(Outcome::SyncRefused(_)) => return Ok(false),
                Err(ProposeError::Full(_)) => return Err(ReviseError::DisksLow),
                _ => return Err(ReviseError::Unavailable),
            }
        }
    }
}

impl OpenSubtree {
    fn begin_round(
        &self,
        snapshot: &StateSnapshot,
        database: &Database,
        own_through: u64,
    ) -> Result<Round, StoreError> {
        let totals = snapshot.subtree(database, &self.root)?;
        let of_database = snapshot.subtree(database, &database.name)?.revised_through;
        let through = own_through.max(totals.revised_through).max(of_database);
        let position = MessagePosition::end_of(through);
        let has_few_changes = snapshot.revision.saturating_sub(through) <= totals.live_count + totals.deleted_count;
        let source = match through >= database.revision && (has_few_changes || self.topics.after(position).is_some()) {
            true => TopicSource::Changes(Box::new(snapshot.clone()), position),
            false => TopicSource::Rows(KeyKind::Topic, self.root.clone()),
        };
        Ok(Round {
            goal: snapshot.revision,
            source,
        })
    }

    /// The next topics of `source`, and its rest.
    fn read(
        &self,
        source: TopicSource,
        snapshot: &StateSnapshot,
    ) -> Result<(Vec<TopicName>, Option<TopicSource>), StoreError> {
        match source {
            TopicSource::Changes(snapshot, after) => {
                let after = self
                    .topics
                    .after(after)
                    .map_or(after, |next| next.skip_through.max(after));
                let changes =
                    snapshot.changes_of(std::slice::from_ref(&self.filter), after, STEP_TOPICS, STEP_BYTES)?;
                let topics = changes.rows.into_iter().map(|row| row.topic).collect();
                Ok((topics, changes.next.map(|next| TopicSource::Changes(snapshot, next))))
            }
            TopicSource::Rows(kind, after) => {
                let topics = snapshot.topics_beneath(kind, &self.root, &after).take(STEP_TOPICS);
                let mut topics: Vec<_> = topics.collect::<Result<_, _>>()?;
                let rest = topics
                    .get(STEP_TOPICS - 1)
                    .map(|last| TopicSource::Rows(kind, last.clone()));
                if rest.is_some() || kind == KeyKind::Tombstone {
                    return Ok((topics, rest));
                }
                let (deleted, rest) = self.read(TopicSource::Rows(KeyKind::Tombstone, self.root.clone()), snapshot)?;
                topics.extend(deleted);
                Ok((topics, rest))
            }
        }
    }
}

fn behind(snapshot: &StateSnapshot, topics: &[TopicName]) -> Result<Vec<TopicName>, StoreError> {
    let if_behind = |topic: &TopicName| snapshot.needs_revising(topic).map(|needs| needs.then(|| topic.clone()));
    topics.iter().filter_map(|topic| if_behind(topic).transpose()).collect()
}
