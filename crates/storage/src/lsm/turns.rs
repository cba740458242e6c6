//! Bounds the number of threads that do one kind of work, since each takes buffers.

use parking_lot::{Condvar, Mutex};

/// A semaphore for threads, with one turn for every two processors.
#[derive(Default)]
pub(super) struct Turns {
    taken: Mutex<usize>,
    returned: Condvar,
}

/// Returns its turn when dropped.
pub(super) struct Turn<'a>(&'a Turns);

impl Turns {
    pub(super) fn count() -> usize {
        (banyan_runtime::processors::count() / 2).max(1)
    }

    pub(super) fn wait(&self) -> Turn<'_> {
        let mut taken = self.taken.lock();
        self.returned.wait_while(&mut taken, |taken| *taken >= Self::count());
        *taken += 1;
        Turn(self)
    }

    pub(super) fn take_if_free(&self) -> Option<Turn<'_>> {
        let mut taken = self.taken.lock();
        (*taken < Self::count()).then(|| {
            *taken += 1;
            Turn(self)
        })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        *self.0.taken.lock() -= 1;
        self.0.returned.notify_one();
    }
}
