//! Limits how many clients do a kind of work at a time.

use banyan_core::party::PartyMember;

use crate::queue::Order;
use crate::{Budget, Reservation, WAIT_MAX, Waiting};

/// A semaphore that serves waiting clients fairly, with the queue of a [`Budget`]. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FairSemaphore(Budget);

/// A permit of a [`FairSemaphore`]. It is returned when it is dropped.
pub type Permit = Reservation;

/// The request has waited for [`WAIT_MAX`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node is busy with the requests of other clients")]
pub struct Busy;

impl FairSemaphore {
    /// Lets `count` clients work at a time. The queue serves the parties in turn, and of each party its oldest and its newest entry in
    /// turn, so that a client does not wait for all that have stalled before it.
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self(Budget::with_queue(count, 0, Order::Alternating))
    }

    /// As [`new`](Self::new), but each party is served in the order of arrival: for work whose duration does not depend on its client.
    #[must_use]
    pub fn in_order(count: usize) -> Self {
        Self(Budget::with_queue(count, 0, Order::Arrival))
    }

    /// Takes a permit if one is free.
    #[must_use]
    pub fn try_take(&self) -> Option<Permit> {
        self.0.try_reserve(1)
    }

    /// Waits for a permit.
    #[must_use]
    pub fn take(&self, client: &impl PartyMember) -> Waiting {
        self.0.reserve_for(1, client)
    }

    /// Waits for a permit on behalf of a request that can still be refused.
    ///
    /// # Errors
    /// None became free in time.
    pub async fn take_soon(&self, client: &impl PartyMember) -> Result<Permit, Busy> {
        tokio::time::timeout(WAIT_MAX, self.take(client))
            .await
            .map_err(|_| Busy)
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::party::Party;
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn permits_in_order_are_granted_by_arrival() {
        let semaphore = FairSemaphore::in_order(1);
        let mut held = semaphore.try_take();
        for mut waiting in [(); 4].map(|()| semaphore.take(&Party::User(1))) {
            assert!((&mut waiting).now_or_never().is_none());
            drop(held);
            assert!(semaphore.try_take().is_none(), "a newcomer does not overtake");
            held = waiting.now_or_never();
            assert!(held.is_some());
        }
    }
}
