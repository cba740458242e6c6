//! The number of unacknowledged messages that shared subscriptions assign to a connection.
//!
//! Room for the next message arises only when an acknowledgement has passed through the log. So a fast member needs a window of
//! several times what it acknowledges during one commit. A slow member keeps the narrowest window, and leaves the work to others.

use std::time::Duration;

use banyan_core::limits::{GROUP_WINDOW_MAX, GROUP_WINDOW_MIN};
use tokio::time::Instant;

/// The window in units of what one `Progress` acknowledges: one part waits to be recorded, one is sent, one waits for the commit of
/// its acknowledgement, and one is a reserve.
const COMMITS: usize = 4;
/// This many acknowledgements are proposed without waiting for more.
pub(crate) const URGENT_COUNT: usize = GROUP_WINDOW_MIN as usize / COMMITS;
/// A window narrows if it was not needed for this long.
const UNUSED_MAX: Duration = Duration::from_secs(1);

/// The window of a member.
#[derive(Debug)]
pub(crate) struct Window {
    size: u16,
    needed_at: Instant,
}

impl Window {
    /// The window with which every connection begins.
    pub(crate) fn new() -> Self {
        Self {
            size: GROUP_WINDOW_MIN,
            needed_at: Instant::now(),
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size.into()
    }

    /// Returns the size for a `Progress` that finishes `count` messages.
    pub(crate) fn after(&mut self, count: usize) -> u16 {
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
