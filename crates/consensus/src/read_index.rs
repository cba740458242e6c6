//! Linearizable reads on any node (Raft thesis §6.4): request the commit index from the leader, wait until this node
//! has applied it, and read locally.
//!
//! Waiting reads share one round. A read that arrives during a round must not use its result, which may be older than
//! the read; it joins the next round.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

/// Time a reader waits for a change of leader before it retries.
const RETRY: Duration = Duration::from_millis(50);

/// The reason for a missing read index. Nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ReadIndexError(pub String);

type Answer = Result<u64, ReadIndexError>;
/// One round: a request to the leader with its own deadline.
pub type Round = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Answer> + Send>> + Send + Sync>;

/// Shares rounds between readers.
#[derive(Clone)]
pub struct ReadIndex(Arc<Inner>);

struct Inner {
    round: Round,
    waiting: Mutex<Waiting>,
    /// Runs the rounds. All readers wait for them, so they must not run on the busy threads of the first one.
    runtime: tokio::runtime::Handle,
}

#[derive(Default)]
struct Waiting {
    under_way: bool,
    readers: Vec<oneshot::Sender<Answer>>,
}

impl ReadIndex {
    /// Creates an instance that shares rounds of `round`.
    #[must_use]
    pub fn new(round: Round) -> Self {
        Self(Arc::new(Inner {
            round,
            waiting: Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
        }))
    }

    /// A log index that covers every write acknowledged anywhere before this call.
    ///
    /// # Errors
    /// No leader, or it could not confirm that it leads.
    pub async fn get(&self) -> Answer {
        let (sender, receiver) = oneshot::channel();
        let start = {
            let mut waiting = self.0.waiting.lock();
            waiting.readers.push(sender);
            !std::mem::replace(&mut waiting.under_way, true)
        };
        if start {
            self.0.runtime.spawn(Self::rounds(Arc::clone(&self.0)));
        }
        receiver
            .await
            .unwrap_or_else(|_| Err(ReadIndexError("the node is stopping".to_owned())))
    }

    /// Like [`get`](Self::get), with retries: at every change of leader, and periodically, because an election may be
    /// in progress. Returns only with an index; the latest error is in `last_error`.
    pub async fn retry_until_confirmed<T>(
        &self,
        mut leadership: watch::Receiver<T>,
        last_error: &mut ReadIndexError,
    ) -> u64 {
        loop {
            match self.get().await {
                Ok(index) => return index,
                Err(error) => *last_error = error,
            }
            let changed = tokio::time::timeout(RETRY, leadership.changed()).await;
            if let Ok(Err(_)) = changed {
                // Consensus has ended and reports this immediately: retrying would only spin.
                std::future::pending::<()>().await;
            }
        }
    }

    async fn rounds(inner: Arc<Inner>) {
        loop {
            let readers = {
                let mut waiting = inner.waiting.lock();
                if waiting.readers.is_empty() {
                    waiting.under_way = false;
                    return;
                }
                std::mem::take(&mut waiting.readers)
            };
            let answer = (inner.round)().await;
            for reader in readers {
                // The reader may have been cancelled.
                let _ = reader.send(answer.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn readers_share_rounds_but_never_one_that_began_before_them() {
        let rounds = Arc::new(AtomicU64::new(0));
        let (started, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let round = {
            let (rounds, started, release) = (Arc::clone(&rounds), Arc::clone(&started), Arc::clone(&release));
            Box::new(move || {
                let (rounds, started, release) = (Arc::clone(&rounds), Arc::clone(&started), Arc::clone(&release));
                Box::pin(async move {
                    let number = rounds.fetch_add(1, Ordering::SeqCst) + 1;
                    started.notify_one();
                    release.notified().await;
                    Ok(number)
                }) as Pin<Box<dyn Future<Output = Answer> + Send>>
            })
        };
        let read_index = ReadIndex::new(round);
        let get = |read_index: &ReadIndex| {
            let read_index = read_index.clone();
            tokio::spawn(async move { read_index.get().await })
        };
        let first = get(&read_index);
        started.notified().await;
        let late: Vec<_> = (0..10).map(|_| get(&read_index)).collect();
        tokio::task::yield_now().await;
        release.notify_one();
        assert_eq!(first.await.expect("runs"), Ok(1));
        started.notified().await;
        release.notify_one();
        for reader in late {
            assert_eq!(reader.await.expect("runs"), Ok(2));
        }
        assert_eq!(rounds.load(Ordering::SeqCst), 2);
    }

    /// Returns `answers` one by one, then that there is no leader; counts the rounds. After a thousand it does not
    /// answer any more, so that a spinning reader ends.
    fn answering(answers: Vec<Answer>, rounds: &Arc<AtomicU64>) -> ReadIndex {
        let rounds = Arc::clone(rounds);
        ReadIndex::new(Box::new(move || {
            let number = rounds.fetch_add(1, Ordering::SeqCst);
            let no_leader = || Err(ReadIndexError("no leader is known".to_owned()));
            let answer = answers.get(number as usize).cloned().unwrap_or_else(no_leader);
            Box::pin(async move {
                if number > 1_000 {
                    std::future::pending::<()>().await;
                }
                answer
            })
        }))
    }

    fn none() -> ReadIndexError {
        ReadIndexError("no request was sent".to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn reader_does_not_spin_after_the_end_of_consensus() {
        let rounds = Arc::default();
        let read_index = answering(Vec::new(), &rounds);
        let (leadership, changes) = watch::channel(());
        drop(leadership);
        let mut last_error = none();
        let index = read_index.retry_until_confirmed(changes, &mut last_error);
        let ended = tokio::time::timeout(Duration::from_secs(10), index).await;
        assert!(ended.is_err(), "there was no index");
        assert_eq!(rounds.load(Ordering::SeqCst), 1);
        assert_eq!(last_error.to_string(), "no leader is known");
    }

    #[tokio::test(start_paused = true)]
    async fn reader_retries_during_an_election() {
        let rounds = Arc::default();
        let no_leader = || Err(none());
        let read_index = answering(vec![no_leader(), no_leader(), Ok(7)], &rounds);
        let (_leadership, changes) = watch::channel(());
        assert_eq!(read_index.retry_until_confirmed(changes, &mut none()).await, 7);
        assert_eq!(rounds.load(Ordering::SeqCst), 3);
    }
}
