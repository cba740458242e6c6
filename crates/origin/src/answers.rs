//! Results that wait for one connection.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use smallvec::SmallVec;

use crate::{Reply, RequestId};

/// The results for the requests of a connection. Unlike a channel, it owns no further memory while it is empty: most connections
/// are idle.
///
/// It is also a [`Waker`], which *rings*. A task that gives this waker to its other sources need not poll them until it has rung.
#[derive(Debug, Default)]
pub struct Answers(Mutex<Shared>);

#[derive(Debug, Default)]
struct Shared {
    news: News,
    task: Option<Waker>,
}

/// What has happened since the task last looked.
#[derive(Debug, Default)]
pub struct News {
    /// In the order of their arrival. A device usually waits for one.
    pub results: SmallVec<(RequestId, Reply), 1>,
    /// Whether the waker was used.
    pub has_rung: bool,
}

impl News {
    fn is_empty(&self) -> bool {
        self.results.is_empty() && !self.has_rung
    }
}

impl Answers {
    pub(crate) fn add(&self, id: RequestId, reply: Reply) {
        self.tell(|news| news.results.push((id, reply)));
    }

    fn tell(&self, add: impl FnOnce(&mut News)) {
        let mut shared = self.0.lock();
        let was_empty = shared.news.is_empty();
        add(&mut shared.news);
        if was_empty && let Some(task) = &shared.task {
            task.wake_by_ref();
        }
    }

    /// Takes the news, if there are any.
    pub fn poll_take(&self, cx: &mut Context<'_>) -> Poll<News> {
        let mut shared = self.0.lock();
        if !shared.news.is_empty() {
            return Poll::Ready(std::mem::take(&mut shared.news));
        }
        if !shared.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            shared.task = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Waits for news and takes them. Cancelling loses none.
    pub async fn take(&self) -> News {
        poll_fn(|cx| self.poll_take(cx)).await
    }
}

impl Wake for Answers {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.tell(|news| news.has_rung = true);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use banyan_core::state::Outcome;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn the_task_is_woken_once_for_all_that_it_has_not_taken() {
        let (answers, wakes) = (Arc::new(Answers::default()), Arc::new(Wakes::default()));
        let (bell, task) = (Waker::from(Arc::clone(&answers)), Waker::from(Arc::clone(&wakes)));
        let take = || {
            let news = answers.poll_take(&mut Context::from_waker(&task));
            news.map(|news| (news.results.iter().map(|(id, _)| *id).collect(), news.has_rung))
        };
        assert_eq!(take(), Poll::Pending);

        let ids = vec![RequestId::Packet(7), RequestId::Session(3)];
        ids.iter().for_each(|id| answers.add(*id, Ok(Outcome::Deferred)));
        assert_eq!(
            (take(), wakes.0.load(Ordering::Relaxed)),
            (Poll::Ready((ids, false)), 1)
        );

        bell.wake_by_ref();
        bell.wake();
        assert_eq!(
            (take(), wakes.0.load(Ordering::Relaxed)),
            (Poll::Ready((vec![], true)), 2)
        );
        assert_eq!(take(), Poll::Pending);
    }
}
