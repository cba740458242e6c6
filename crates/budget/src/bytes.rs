//! A number of bytes from which clients reserve.
//!
//! Large reservations leave the last quarter to small ones, so large transfers that stall never delay ordinary traffic.
//! The queue serves its oldest and its newest entry in turn. So every entry is served eventually, and a client that
//! arrives after a thousand stalled ones does not wait for all of them.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use banyan_core::party::{Party, PartyMember};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::queue::{Order, Queue, QueueKey};

/// Reservations up to this size are always granted: they are less than the buffers of their connection. Bytes.
pub const TINY_BYTES_MAX: usize = 4 * 1024;
/// Reservations up to this size may use the whole budget, bytes.
pub const SMALL_BYTES_MAX: usize = 64 * 1024;
/// Time for which a budget stays contended after a refusal. Longer than it takes to detect a stalled client.
const REFUSAL_LASTS: Duration = Duration::from_secs(5);

/// See the module. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Budget(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Its size without a [restriction](Budget::restrict).
    full_bytes: usize,
    tiny_bytes_max: usize,
    order: Order,
    state: Mutex<State>,
    /// Notified when the budget becomes contended.
    contention: Notify,
}

#[derive(Debug, Default)]
struct State {
    used: usize,
    bytes_max: usize,
    /// The small and the large reservations that wait.
    queues: [Queue<(usize, oneshot::Sender<Reservation>)>; 2],
    last_number: u64,
    refused_at: Option<Instant>,
}

/// Bytes of a [`Budget`], released when dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Budget,
    bytes: usize,
}

/// A place in the queue of a [`Budget`], which resolves to the reservation.
#[derive(Debug)]
pub struct Waiting {
    budget: Budget,
    queue: usize,
    place: Option<QueueKey>,
    granted: oneshot::Receiver<Reservation>,
}

impl State {
    fn has_waiting(&self) -> bool {
        self.queues.iter().any(|queue| !queue.entries.is_empty())
    }
}

fn queue_of(bytes: usize) -> usize {
    usize::from(bytes > SMALL_BYTES_MAX)
}

impl Budget {
    /// Creates a budget of `bytes_max`.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self::with_queue(bytes_max, TINY_BYTES_MAX, Order::Alternating)
    }

    /// As [`new`](Self::new); reservations up to `tiny_bytes_max` are always granted, and others wait in `order`.
    pub(crate) fn with_queue(bytes_max: usize, tiny_bytes_max: usize, order: Order) -> Self {
        Self(Arc::new(Shared {
            full_bytes: bytes_max,
            tiny_bytes_max,
            order,
            state: Mutex::new(State {
                bytes_max,
                ..State::default()
            }),
            contention: Notify::new(),
        }))
    }

    /// Counts `bytes` that are allocated already, also beyond the budget.
    #[must_use]
    pub fn count(&self, bytes: usize) -> Reservation {
        let mut reservation = self.reservation(0);
        reservation.resize(bytes);
        reservation
    }

    /// Reserves `bytes` if there is room and no other client waits for it.
    #[must_use]
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        self.take_if(bytes, |state| {
            state.queues[queue_of(bytes)].entries.is_empty() && self.fits(state.used, state.bytes_max, bytes)
        })
    }

    /// As [`try_reserve`](Self::try_reserve), for data that was produced again after waiting for `granted`. It may have
    /// become a little longer.
    #[must_use]
    pub fn try_reserve_with(&self, bytes: usize, granted: Option<Reservation>) -> Option<Reservation> {
        let Some(mut granted) = granted.filter(|granted| bytes <= granted.bytes + SMALL_BYTES_MAX) else {
            return self.try_reserve(bytes);
        };
        granted.resize(bytes);
        Some(granted)
    }

    /// Reserves `bytes` for data that cannot be produced again: ahead of the queue, and from half of the last quarter too.
    #[must_use]
    pub fn try_reserve_urgently(&self, bytes: usize) -> Option<Reservation> {
        self.take_if(bytes, |state| {
            self.fits(state.used, state.bytes_max, bytes) || state.used + bytes <= state.bytes_max / 8 * 7
        })
    }

    /// Reserves `bytes` as soon as there is room.
    #[must_use]
    pub fn reserve(&self, bytes: usize) -> Waiting {
        // Clients that hold bytes must keep their pace instead, so all count as one party.
        self.reserve_for(bytes, &Party::Administrator)
    }

    pub(crate) fn reserve_for(&self, bytes: usize, client: &impl PartyMember) -> Waiting {
        let (grant, granted) = oneshot::channel();
        let (queue, mut place) = (queue_of(bytes), None);
        match self.try_reserve(bytes) {
            Some(reservation) => drop(grant.send(reservation)),
            None => {
                let party = client.party();
                self.change(|state| {
                    state.last_number += 1;
                    let place = *place.insert((party, state.last_number));
                    state.queues[queue].entries.insert(place, (bytes, grant));
                });
            }
        }
        Waiting {
            budget: self.clone(),
            queue,
            place,
            granted,
        }
    }

    /// Whether clients wait for room or were just refused, or more is counted than the budget has.
    #[must_use]
    pub fn is_contended(&self) -> bool {
        let state = self.0.state.lock();
        state.used > state.bytes_max
            || state.has_waiting()
            || state.refused_at.is_some_and(|at| at.elapsed() < REFUSAL_LASTS)
    }

    /// The bytes that are reserved or counted.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.0.state.lock().used
    }

    /// Makes it no larger than `bytes_max`, in place of an earlier restriction. Existing reservations stay.
    pub(crate) fn restrict(&self, bytes_max: usize) {
        self.change(|state| state.bytes_max = self.0.full_bytes.min(bytes_max));
        if bytes_max < self.0.full_bytes && self.is_overdrawn() {
            self.0.contention.notify_waiters();
        }
    }

    /// Whether a client waits for room.
    #[must_use]
    pub fn has_waiting(&self) -> bool {
        self.0.state.lock().has_waiting()
    }

    /// Whether more is counted than the budget has.
    #[must_use]
    pub fn is_overdrawn(&self) -> bool {
        let state = self.0.state.lock();
        state.used > state.bytes_max
    }

    /// Makes the budget contended for a while, because a client was refused something that stalled clients may hold.
    pub fn note_refusal(&self) {
        self.0.state.lock().refused_at = Some(Instant::now());
        self.0.contention.notify_waiters();
    }

    /// Waits until the budget [is contended](Self::is_contended).
    pub async fn contended(&self) {
        loop {
            // Before the check, so that no notification is missed.
            let notified = self.0.contention.notified();
            if self.is_contended() {
                return;
            }
            notified.await;
        }
    }

    fn reservation(&self, bytes: usize) -> Reservation {
        Reservation {
            budget: self.clone(),
            bytes,
        }
    }

    fn fits(&self, used: usize, bytes_max: usize, bytes: usize) -> bool {
        match bytes > SMALL_BYTES_MAX {
            true => used + bytes.min(bytes_max / 2) <= bytes_max / 4 * 3,
            false => used + bytes <= bytes_max || bytes <= self.0.tiny_bytes_max,
        }
    }

    fn take_if(&self, bytes: usize, has_room: impl FnOnce(&State) -> bool) -> Option<Reservation> {
        let mut state = self.0.state.lock();
        if bytes <= self.0.tiny_bytes_max || has_room(&state) {
            state.used += bytes;
            return Some(self.reservation(bytes));
        }
        drop(state);
        self.note_refusal();
        None
    }

    /// Calls `change`, then grants the waiting reservations that fit.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut granted = Vec::new();
        let mut state = self.0.state.lock();
        let used_before = state.used;
        change(&mut state);
        let State {
            used,
            bytes_max,
            queues,
            ..
        } = &mut *state;
        let is_overdrawn = *used > used_before.max(*bytes_max);
        for queue in queues {
            while let Some(entry) = queue.serve(self.0.order, |(bytes, _)| self.fits(*used, *bytes_max, *bytes)) {
                *used += entry.0;
                granted.push(entry);
            }
        }
        drop(state);
        if is_overdrawn {
            self.0.contention.notify_waiters();
        }
        // Without the lock: a reservation that nobody receives is dropped.
        for (bytes, grant) in granted {
            drop(grant.send(self.reservation(bytes)));
        }
    }
}

impl Reservation {
    /// Its size.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes its size to `bytes` that are allocated already, also beyond the budget.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if before != bytes {
            self.budget.change(|state| state.used = state.used - before + bytes);
        }
    }

    /// Adds `other`, which is of the same budget.
    pub fn merge(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Future for Waiting {
    type Output = Reservation;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Reservation> {
        let granted = Pin::new(&mut self.granted).poll(context);
        granted.map(|granted| granted.expect("an entry leaves the queue only with its reservation"))
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some(place) = self.place {
            let remove = |state: &mut State| drop(state.queues[self.queue].entries.remove(&place));
            self.budget.change(remove);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures_util::FutureExt;

    use super::*;

    const MIB: usize = 1024 * 1024;

    #[tokio::test(start_paused = true)]
    async fn large_reservations_leave_room_for_urgent_and_small_ones() {
        let budget = Budget::new(8 * MIB);
        let large: Vec<_> = std::iter::from_fn(|| budget.try_reserve(MIB)).collect();
        let urgent: Vec<_> = std::iter::from_fn(|| budget.try_reserve_urgently(MIB)).collect();
        let small: Vec<_> = std::iter::from_fn(|| budget.try_reserve(SMALL_BYTES_MAX)).collect();
        assert_eq!([large.len(), urgent.len(), small.len()], [6, 1, 16]);
        assert!(budget.try_reserve(TINY_BYTES_MAX).is_some());
        drop((large, urgent, small));
        assert!(budget.is_contended(), "clients were refused");
        tokio::time::advance(REFUSAL_LASTS).await;
        assert!(!budget.is_contended());
        assert_eq!(budget.0.state.lock().used, 0);
    }

    #[tokio::test]
    async fn queue_serves_oldest_and_newest_in_turn() {
        let budget = Budget::new(8 * MIB);
        let mut held = budget.try_reserve(4 * MIB);
        let mut waiting: BTreeMap<_, _> = (0..6).map(|number| (number, budget.reserve(4 * MIB))).collect();
        waiting.remove(&1);
        for expected in [0, 5, 2, 4, 3] {
            assert!(waiting.values_mut().all(|next| next.now_or_never().is_none()));
            drop(held);
            held = waiting.remove(&expected).and_then(FutureExt::now_or_never);
            assert!(held.is_some(), "{expected}");
        }
    }
}
