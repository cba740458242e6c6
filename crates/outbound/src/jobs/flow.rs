//! One direction of a job: reads the feed of the source in batches, copies each, and saves checkpoints beside that.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_api::job::{JobDirection, PENDING_MAX, RefusedDocument};
use banyan_api::url::encode;
use banyan_core::planted::{Bug, planted};
use banyan_core::topic::TopicFilter;
use banyan_couch::id;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::checkpoint::{self, Checkpoints};
use super::copy::{Copied, copy};
use super::runner::SyncRunner;
use super::side::Side;
use super::{Result, excerpt};

/// Documents of the first and of the largest batch.
const BATCH_DOCUMENTS: (usize, usize) = (16, 1024);
/// Batches shrink if they take longer and have more bytes, and otherwise grow: a smaller one saves no round trip.
const BATCH_TARGET: (Duration, u64) = (Duration::from_secs(2), 256 * 1024);
/// Revisions at which a batch is copied in parts.
const COPIED_AT_ONCE: usize = 2048;
/// Shortest time between checkpoints.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(3);
/// Interval at which an idle job checks that its target still has the checkpoint.
const VERIFY_INTERVAL: Duration = Duration::from_secs(20);
/// Shortest time between requests for changes that have brought none.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Refused documents that stay listed.
const REFUSED_MAX: usize = 100;

/// One direction of a job.
pub(super) struct Flow<'a> {
    pub(super) runner: &'a SyncRunner,
    pub(super) direction: JobDirection,
    pub(super) source: &'a Side,
}

/// A response of `_changes`.
#[derive(Deserialize)]
struct Page {
    results: Vec<Changed>,
    /// A text or a number.
    last_seq: Value,
    pending: Option<u64>,
    /// Only in Banyan: its latest values are missing.
    #[serde(default)]
    banyan_disks_low: bool,
}

#[derive(Deserialize)]
struct Changed {
    id: String,
    changes: Vec<ChangedLeaf>,
}

#[derive(Deserialize)]
struct ChangedLeaf {
    rev: String,
}

impl Flow<'_> {
    /// Returns when a job that is not continuous has caught up.
    pub(super) async fn run(&self, target: &Side) -> Result<()> {
        if !self.runner.has(self.direction) {
            return Ok(());
        }
        let random = self.runner.job.node.random();
        let mut checkpoints = Checkpoints::load(self.source, target, &self.checkpoint_id(), random).await?;
        let (copied, mut saved) = watch::channel(checkpoints.seq().to_owned());
        let save = async {
            while !matches!(timeout(VERIFY_INTERVAL, saved.changed()).await, Ok(Err(_))) {
                let seq = saved.borrow_and_update().clone();
                // Refusals first, since no later attempt meets their documents again.
                self.runner.report().await?;
                if checkpoints.save(seq).await? {
                    self.runner.note_progress();
                }
                // Ends early with the feed.
                let _ = timeout(CHECKPOINT_INTERVAL, saved.clone().wait_for(|_| false)).await;
            }
            Ok(())
        };
        tokio::try_join!(self.follow(target, copied), save).map(drop)
    }

    /// Counts the changes after the checkpoint of the source, without the target.
    pub(super) async fn count_pending(&self) -> Option<u64> {
        let since = checkpoint::seq_at(self.source, &self.checkpoint_id()).await.ok()?;
        self.changes(&since, 0, false).await.ok()?.pending
    }

    async fn follow(&self, target: &Side, copied: watch::Sender<String>) -> Result<()> {
        let (mut limit, mut has_caught_up) = (BATCH_DOCUMENTS.0, false);
        while !has_caught_up || self.runner.settings.continuous {
            let (since, asked_at) = (copied.borrow().clone(), Instant::now());
            let Page {
                results,
                last_seq,
                pending,
                banyan_disks_low,
            } = self.changes(&since, limit, has_caught_up).await?;
            let seq = last_seq.as_str().map_or_else(|| last_seq.to_string(), str::to_owned);
            let (count, begun) = (results.len(), Instant::now());
            if planted(Bug::P45) && count > 0 {
                copied.send_replace(seq.clone());
                sleep_until(begun + CHECKPOINT_INTERVAL).await;
            }
            if count > 0 {
                self.runner.set_pending(
                    self.direction,
                    pending.map(|pending| {
                        if pending == PENDING_MAX as u64 {
                            pending
                        } else {
                            pending.saturating_add(count as u64)
                        }
                    }),
                );
            }
            let offers = self.offers(results);
            let (has_few_leaves, mut bytes) = (offers.len() <= 2, 0);
            for offered in offers {
                let mut part = Copied::default();
                let result = copy(self.source, target, &offered, &mut part).await;
                bytes += part.bytes;
                self.count(&part);
                result?;
                self.list_refused(&offered, part);
            }
            let has_advanced = copied.send_if_modified(|former| std::mem::replace(former, seq) != *former);
            if !has_advanced && (has_caught_up || count > 0) {
                sleep_until(asked_at + POLL_INTERVAL).await;
            }
            // Not by `pending`: it covers only the next changes, which may all be unreadable.
            has_caught_up = count < limit;
            if has_caught_up && banyan_disks_low {
                return Err(self
                    .source
                    .error("its latest values cannot be sent while its disks are low"));
            }
            self.runner
                .set_pending(self.direction, if has_caught_up { Some(0) } else { pending });
            self.runner.has_worked(self.direction);
            limit = match (begun.elapsed() < BATCH_TARGET.0 || bytes < BATCH_TARGET.1) && has_few_leaves {
                true => limit.max(count * 2).min(BATCH_DOCUMENTS.1),
                false => limit.div_ceil(2),
            };
        }
        Ok(())
    }

    async fn changes(&self, since: &str, limit: usize, waits: bool) -> Result<Page> {
        let since = if since.is_empty() {
            "0".to_owned()
        } else {
            encode(since)
        };
        let mut rest = format!("/_changes?style=all_docs&since={since}&limit={limit}");
        // A proxy may hold heartbeats back until the response ends.
        if waits {
            rest += "&feed=longpoll&timeout=20000";
        }
        // With a heartbeat, CouchDB ignores the timeout. Banyan observes both, and can take long to revise.
        if !waits || self.source.is_banyan {
            rest += "&heartbeat=10000";
        }
        if let Some(filter) = self.runner.settings.filter.as_ref().filter(|_| self.source.is_banyan) {
            rest += &format!("&filter=banyan/topic&topic={}", encode(filter));
        }
        self.source.get(&rest).await
    }

    /// The leaves of the documents that match the filter, by id, in parts.
    fn offers(&self, results: Vec<Changed>) -> Vec<BTreeMap<String, Vec<String>>> {
        let database = &self.runner.job.row.input;
        let filter = self
            .runner
            .settings
            .filter
            .as_ref()
            .map(|filter| TopicFilter::parse(&format!("{database}/{filter}")));
        let matches = |changed: &Changed| match &filter {
            Some(Ok(filter)) => id::topic_of(database, &changed.id).is_ok_and(|topic| filter.matches(&topic)),
            other => other.is_none(),
        };
        let (mut parts, mut count) = (BTreeMap::<_, BTreeMap<_, _>>::new(), 0);
        for Changed { id, changes } in results.into_iter().filter(matches) {
            count += changes.len();
            let revs = changes.into_iter().map(|leaf| leaf.rev).collect();
            parts.entry(count / COPIED_AT_ONCE).or_default().insert(id, revs);
        }
        parts.into_values().collect()
    }

    fn count(&self, copied: &Copied) {
        self.runner.note_change();
        if copied.revisions > 0 {
            self.runner.note_progress();
        }
        self.runner.update(self.direction, |flow| {
            flow.revisions += copied.revisions;
            flow.bytes += copied.bytes;
        });
    }

    fn list_refused(&self, offered: &BTreeMap<String, Vec<String>>, copied: Copied) {
        if let Some((id, reason)) = copied.refused.first_key_value() {
            let (job, count) = (&self.runner.job.name, copied.refused.len());
            tracing::warn!(job, count, first = excerpt(id), reason, "sync job: documents refused");
        }
        self.runner.update(self.direction, |flow| {
            if !flow.refused.is_empty() {
                let tried: Vec<_> = offered.keys().map(|id| excerpt(id)).collect();
                flow.refused.retain(|refused| !tried.contains(&refused.id));
            }
            let refused = copied.refused.into_iter();
            flow.refused.extend(refused.map(|(id, reason)| RefusedDocument {
                id: excerpt(&id),
                reason,
            }));
            flow.refused.drain(..flow.refused.len().saturating_sub(REFUSED_MAX));
        });
    }

    fn checkpoint_id(&self) -> String {
        let way = if self.direction == JobDirection::Push {
            "push"
        } else {
            "pull"
        };
        let hash =
            xxhash_rust::xxh3::xxh3_64_with_seed(self.runner.job.name.as_bytes(), self.runner.job.node.cluster_id());
        format!("banyan-{hash:016x}-{}-{way}", self.runner.job.row.pass)
    }
}
