//! The number of unacknowledged messages that shared subscriptions assign to a connection.
//!
//! Room for the next message arises only when an acknowledgement has passed through the log. So a fast member needs a window of
//! several times what it acknowledges during one commit. A slow member keeps the narrowest window, and leaves the work to others.
//!
//! Even that window is too wide for a slow client with a low Receive Maximum: most of its messages would wait unsent at its node. Such a
//! member returns them, and from then on gets only those that it has room for, and those that it handles in [`PREFETCH`].

use std::time::Duration;

use banyan_core::limits::{GROUP_WINDOW_MAX, GROUP_WINDOW_MIN};
use tokio::time::Instant;

/// The window in units of what one `Progress` acknowledges: one part waits to be recorded, one is sent, one waits for the commit of
/// its acknowledgement, and one is a reserve.
const COMMITS: usize = 4;
/// A window narrows if it was not needed for this long.
const UNUSED_MAX: Duration = Duration::from_secs(1);
/// The work that may wait for a slow client.
const PREFETCH: Duration = Duration::from_millis(500);
/// The time over which the speed of a slow client is averaged.
const MEASURED_MAX: Duration = Duration::from_secs(2);

/// The speed of a client that has returned messages.
#[derive(Debug)]
struct Slow {
    /// The number of messages that it takes at a time.
    room: u16,
    /// It has had unacknowledged messages for this time, and has acknowledged `count` in it.
    busy: Duration,
    count: u32,
    /// The end of the time that `busy` includes, while it has unacknowledged messages.
    counted_until: Option<Instant>,
}

/// The window of a member.
#[derive(Debug)]
pub(crate) struct Window {
    size: u16,
    needed_at: Instant,
    /// Present while the window is below [`GROUP_WINDOW_MIN`].
    slow: Option<Slow>,
}

impl Window {
    /// The window with which every connection begins.
    pub(crate) fn new() -> Self {
        Self {
            size: GROUP_WINDOW_MIN,
            needed_at: Instant::now(),
            slow: None,
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size.into()
    }

    /// This many acknowledgements are proposed without waiting for more.
    pub(crate) fn urgent_count(&self) -> usize {
        (usize::from(self.size.min(GROUP_WINDOW_MIN)) / COMMITS).max(1)
    }

    /// Narrows the window of a client that is busy with `room` messages, and takes no further one.
    pub(crate) fn narrow(&mut self, room: usize) {
        let room = room.clamp(1, GROUP_WINDOW_MIN.into()) as u16;
        let (busy, count, counted_until) = (Duration::ZERO, 0, Some(Instant::now()));
        self.slow.get_or_insert(Slow {
            room,
            busy,
            count,
            counted_until,
        });
    }

    /// Records that the client has received a message, or has acknowledged `count`. `is_busy`: it has unacknowledged ones now.
    pub(crate) fn observe(&mut self, count: u32, is_busy: bool) {
        let Some(slow) = &mut self.slow else { return };
        if slow.busy > MEASURED_MAX && count > 0 {
            (slow.busy, slow.count) = (slow.busy / 2, slow.count / 2);
        }
        let now = Instant::now();
        slow.busy += slow.counted_until.map_or(Duration::ZERO, |until| now - until);
        (slow.count, slow.counted_until) = (slow.count + count, is_busy.then_some(now));
    }

    /// Returns the size for a `Progress` that finishes `count` messages.
    pub(crate) fn after(&mut self, count: usize) -> u16 {
        if let Some(slow) = &self.slow {
            let prefetched = (PREFETCH * slow.count).as_micros() / slow.busy.as_micros().max(1);
            self.size = (u128::from(slow.room) + prefetched).min(GROUP_WINDOW_MIN.into()) as u16;
            if self.size < GROUP_WINDOW_MIN {
                return self.size;
            }
            self.slow = None;
        }
        // A member that finishes most of its window during one commit was held back by it, and may be much faster.
        let commits = if 2 * count > self.size() {
            COMMITS * COMMITS
        } else {
            COMMITS
        };
        let needed = u16::try_from((count * commits).next_power_of_two()).unwrap_or(u16::MAX);
        let (needed, now) = (needed.clamp(GROUP_WINDOW_MIN, GROUP_WINDOW_MAX), Instant::now());
        if needed >= self.size || now >= self.needed_at + UNUSED_MAX {
            (self.size, self.needed_at) = (needed.max(self.size / 2), now);
        }
        self.size
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_narrow_window_follows_the_time_for_a_message_and_not_the_wait_for_it() {
        let mut window = Window::new();
        window.narrow(1);
        assert_eq!((window.after(0), window.urgent_count()), (1, 1));
        for (handling_ms, count, expected) in [(1_000, 3, 1), (50, 200, 11), (1, 9_000, 128)] {
            let mut size = 0;
            for _ in 0..count {
                tokio::time::advance(Duration::from_millis(handling_ms)).await;
                window.observe(1, false);
                size = window.after(1);
                tokio::time::advance(Duration::from_secs(3)).await;
                window.observe(0, true);
            }
            assert!(size.abs_diff(expected) <= 1, "{size} for {handling_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn window_widens_at_once_and_narrows_slowly() {
        let mut window = Window::new();
        assert_eq!(
            [1, 32, 64, 128, 0, 300, 50_000].map(|count| window.after(count)),
            [128, 128, 256, 512, 512, 4_096, 4_096]
        );
        for expected in [2_048, 1_024, 512, 256, 128, 128] {
            tokio::time::advance(UNUSED_MAX).await;
            assert_eq!([window.after(1), window.after(1)], [expected; 2]);
        }
    }
}
