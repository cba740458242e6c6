//! Results that wait for one connection.

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Reply, RequestId};

/// The results for the requests of a connection. Unlike a channel, it owns no memory while it is empty: most connections
/// are idle.
#[derive(Debug, Default)]
pub struct Answers {
    waiting: Mutex<Vec<(RequestId, Reply)>>,
    wake: Notify,
}

impl Answers {
    pub(crate) fn add(&self, id: RequestId, reply: Reply) {
        self.waiting.lock().push((id, reply));
        self.wake.notify_one();
    }

    /// Waits for results and takes them all, in the order of their arrival. Cancelling loses none.
    pub async fn take(&self) -> Vec<(RequestId, Reply)> {
        loop {
            let answers = std::mem::take(&mut *self.waiting.lock());
            if !answers.is_empty() {
                return answers;
            }
            self.wake.notified().await;
        }
    }
}
