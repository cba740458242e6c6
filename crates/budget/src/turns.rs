//! Limits how many clients do a kind of work at a time.

use crate::{Budget, Reservation, WAIT_MAX, Waiting};

/// A number of turns, with the queue of a [`Budget`]. A turn ends when its reservation is dropped.
#[derive(Debug, Clone)]
pub struct Turns(Budget);

/// The request has waited for [`WAIT_MAX`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node is busy with the requests of other clients")]
pub struct Busy;

impl Turns {
    /// Lets `count` clients work at a time.
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self(Budget::with_tiny(count, 0))
    }

    /// Takes a turn if one is free.
    #[must_use]
    pub fn try_take(&self) -> Option<Reservation> {
        self.0.try_reserve(1)
    }

    /// Waits for a turn.
    #[must_use]
    pub fn take(&self) -> Waiting {
        self.0.reserve(1)
    }

    /// Waits for a turn on behalf of a request that can still be refused.
    ///
    /// # Errors
    /// None became free in time.
    pub async fn take_soon(&self) -> Result<Reservation, Busy> {
        tokio::time::timeout(WAIT_MAX, self.take()).await.map_err(|_| Busy)
    }
}
