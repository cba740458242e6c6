//! The driver of a connection, and whether it needs attention.
//!
//! An idle driver is not even read, so a client that only publishes does not pay for it.

use std::sync::Arc;

use banyan_service::clients::{Driver, Outbox};
use tokio::time::Instant;

/// Holds the driver of a connection, from CONNACK until the connection is known to end.
#[derive(Default)]
pub(super) struct DriverSlot {
    /// The driver, and its outbox: every message needs that, also while the driver is idle.
    attached: Option<(Box<Driver>, Arc<Outbox>)>,
    attention: Attention,
}

#[derive(Default)]
enum Attention {
    /// The driver is pumped after every event.
    #[default]
    Active,
    /// It has nothing to do before this deadline, unless its outbox wakes the task, or the client or the cluster answers it.
    Idle(Option<Instant>),
}

impl DriverSlot {
    pub(super) fn attach(&mut self, driver: Driver) {
        let outbox = Arc::clone(driver.outbox());
        self.attached = Some((Box::new(driver), outbox));
    }

    pub(super) fn detach(&mut self) -> Option<Box<Driver>> {
        self.attached.take().map(|(driver, _)| driver)
    }

    pub(super) const fn is_attached(&self) -> bool {
        self.attached.is_some()
    }

    pub(super) fn get(&self) -> Option<&Driver> {
        self.attached.as_ref().map(|(driver, _)| &**driver)
    }

    pub(super) fn get_mut(&mut self) -> Option<&mut Driver> {
        self.attached.as_mut().map(|(driver, _)| &mut **driver)
    }

    pub(super) fn outbox(&self) -> Option<&Outbox> {
        self.attached.as_ref().map(|(_, outbox)| &**outbox)
    }

    /// Whether the driver is pumped after every event. Also true before there is one.
    pub(super) const fn is_active(&self) -> bool {
        matches!(self.attention, Attention::Active)
    }

    /// The driver, unless it is idle.
    pub(super) fn active(&self) -> Option<&Driver> {
        self.get().filter(|_| self.is_active())
    }

    /// As [`active`](Self::active), to change it.
    pub(super) fn active_mut(&mut self) -> Option<&mut Driver> {
        let is_active = self.is_active();
        self.get_mut().filter(|_| is_active)
    }

    /// Makes the driver active, after something that may concern it.
    pub(super) const fn rouse(&mut self) {
        self.attention = Attention::Active;
    }

    /// Leaves the driver alone until its deadline or until it is [roused](Self::rouse).
    pub(super) fn set_idle(&mut self) {
        self.attention = Attention::Idle(self.deadline());
    }

    /// The next time at which the driver must be pumped even without an event.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.attention {
            Attention::Active => self.get().and_then(Driver::deadline),
            Attention::Idle(deadline) => deadline,
        }
    }
}
