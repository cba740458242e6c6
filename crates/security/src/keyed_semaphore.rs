//! Semaphores by key, which exist while they are in use.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Lets a few at a time pass for each key.
#[derive(Debug)]
pub(crate) struct KeyedSemaphore<K: Ord> {
    permits: usize,
    used: Used<K>,
}

type Used<K> = Arc<Mutex<BTreeMap<K, Arc<Semaphore>>>>;

/// A permit, or a place in the queue for it.
pub(crate) struct Turn<K: Ord> {
    used: Used<K>,
    key: K,
    semaphore: Option<Arc<Semaphore>>,
    permit: Option<OwnedSemaphorePermit>,
}

impl<K: Ord + Clone> KeyedSemaphore<K> {
    /// Lets `permits` pass at a time.
    pub(crate) fn new(permits: usize) -> Self {
        Self {
            permits,
            used: Arc::default(),
        }
    }

    /// Waits for a permit.
    pub(crate) async fn take(&self, key: K) -> Turn<K> {
        let new = || Arc::new(Semaphore::new(self.permits));
        let semaphore = Arc::clone(self.used.lock().entry(key.clone()).or_insert_with(new));
        let mut turn = Turn {
            used: Arc::clone(&self.used),
            key,
            semaphore: Some(Arc::clone(&semaphore)),
            permit: None,
        };
        // The semaphore is never closed.
        turn.permit = semaphore.acquire_owned().await.ok();
        turn
    }
}

impl<K: Ord> Drop for Turn<K> {
    fn drop(&mut self) {
        drop(self.permit.take());
        let mut used = self.used.lock();
        // Under the lock, so that the last one sees that it is the last.
        drop(self.semaphore.take());
        if used
            .get(&self.key)
            .is_some_and(|semaphore| Arc::strong_count(semaphore) == 1)
        {
            used.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// One hash must not hold up all logins: etcd-io/etcd#11735
    #[tokio::test]
    async fn each_key_has_its_own_queue() {
        let turns = KeyedSemaphore::new(1);
        let first = turns.take("a").await;
        let mut second = Box::pin(turns.take("a"));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(turns.take("b").now_or_never().is_some());
        drop(first);
        drop(second.await);
        assert!(turns.used.lock().is_empty(), "nothing is kept");
        let first = turns.take("a").await;
        let mut given_up = Box::pin(turns.take("a"));
        assert!(given_up.as_mut().now_or_never().is_none());
        drop((given_up, first));
        assert!(turns.used.lock().is_empty(), "nothing is kept");
    }
}
