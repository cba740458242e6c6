//! CONNECTs that wait for a leader, for the check of a password, for the rate of their user, or for a [permit](super::permits).
//!
//! Common clients treat a refusing CONNACK as final, whatever its code. So a node that cannot register a client at the
//! moment holds its CONNECT for as long as an election may take, and closes the connection without a CONNACK if there
//! is still no leader: the client reconnects to this or another node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{FairSemaphore, Permit, PermitPool};
use banyan_mqtt::connection::effect::Authenticated;
use banyan_runtime::log_limit::LogLimit;
use banyan_security::{Access, Admitted, Diagnosis, Login};
use banyan_service::Service;
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// Longer than an election, also between distant nodes. Common clients wait longer for CONNACK: MQTT.js and Paho 30 s.
const HOLD_MAX: Duration = Duration::from_secs(5);
/// The longest wait for the rate of a client's user.
const RATE_WAIT_MAX: Duration = Duration::from_secs(20);
/// Memory limit for held CONNECTs of a node, bytes: further connections are closed at once.
const HELD_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Approximate overhead of each held CONNECT in addition to the data from its client, bytes: its task and future.
const FIXED_BYTES: usize = 4 * 1024;

/// A CONNECT or AUTH that waits.
pub(super) type Held = BoxFuture<'static, Decided>;

/// The end of a wait.
pub(super) enum Decided {
    /// The client is let in, and its CONNECT may be proposed.
    Admitted(Box<Authenticated>, Arc<Access>, Permit),
    Refused(Box<Diagnosis>),
    /// Its user is far over its rate.
    TooFast(Arc<Access>),
    /// The node cannot register the client at the moment, for this reason.
    Unavailable(String),
    /// The result of checking a newer token of a connected client.
    Renewed(Admitted),
}

/// The held CONNECTs of all MQTT listeners of a node. Cheap to clone.
#[derive(Clone)]
pub(super) struct HeldConnects(Arc<Inner>);

struct Inner {
    /// One permit per byte.
    room: Arc<Semaphore>,
    /// The same for CONNECTs that wait for the rate of their user. They leave `room`, which one party could otherwise fill.
    slowed: PermitPool,
    log: LogLimit,
}

impl Default for HeldConnects {
    fn default() -> Self {
        Self(Arc::new(Inner {
            room: Arc::new(Semaphore::new(HELD_BYTES_MAX)),
            slowed: PermitPool::new(HELD_BYTES_MAX),
            log: LogLimit::default(),
        }))
    }
}

impl fmt::Debug for HeldConnects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HeldConnects").field(&self.0.room).finish()
    }
}

impl HeldConnects {
    /// Holds a CONNECT until `service` is ready and has checked `login`, and one of `permits` is free. The check does not count towards
    /// [`HOLD_MAX`]. `None` if the memory limit is reached.
    pub(super) fn hold(
        &self,
        service: &Service,
        permits: &FairSemaphore,
        authenticated: Box<Authenticated>,
        login: Login,
    ) -> Option<Held> {
        let room = self.room_for(authenticated.content_bytes() + login.credentials.content_bytes())?;
        let (service, permits, began) = (service.clone(), permits.clone(), Instant::now());
        let slowed = self.0.slowed.clone();
        Some(Box::pin(async move {
            if let Err(reason) = service.readiness().wait(HOLD_MAX).await {
                return Decided::Unavailable(reason);
            }
            let left = HOLD_MAX.saturating_sub(began.elapsed());
            let access = match service.authenticator().admit_surely(&login).await {
                Some(Ok(access)) => access,
                Some(Err(diagnosis)) => return Decided::Refused(diagnosis),
                None => return Decided::Unavailable("this node lags, and may not know the credentials yet".to_owned()),
            };
            // Otherwise each new connection would have a will and a message for free.
            let _share = match access.charge_connect(RATE_WAIT_MAX) {
                None => return Decided::TooFast(access),
                Some(Duration::ZERO) => None,
                Some(wait) => {
                    let Some(share) = slowed.try_take_many(&access, room.num_permits()) else {
                        return Decided::TooFast(access);
                    };
                    drop(room);
                    tokio::time::sleep(wait).await;
                    Some(share)
                }
            };
            match timeout(left, permits.take(&access)).await {
                Ok(permit) => Decided::Admitted(authenticated, access, permit),
                Err(_) => Decided::Unavailable("more clients connect than connects_pending_max permits".to_owned()),
            }
        }))
    }

    fn room_for(&self, content_bytes: usize) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(FIXED_BYTES + content_bytes).ok()?;
        Arc::clone(&self.0.room).try_acquire_many_owned(bytes).ok()
    }

    /// Logs that a connection is closed without a CONNACK.
    pub(super) fn log_closed(&self, reason: &str) {
        if let Some(more) = self.0.log.pass() {
            tracing::info!(
                reason,
                more,
                "connection closed without CONNACK; the client will reconnect"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten thousand clients with wills of 30 KB connect while there is no leader: 300 MB, if all were held.
    #[test]
    fn held_connects_are_bounded_in_bytes() {
        const WILL_BYTES: usize = 30_000;
        let connects = HeldConnects::default();
        let mut held: Vec<_> = (0..10_000).map_while(|_| connects.room_for(WILL_BYTES)).collect();
        let bytes = held.len() * WILL_BYTES;
        assert!((HELD_BYTES_MAX / 2..HELD_BYTES_MAX).contains(&bytes), "{bytes}");
        held.pop();
        assert!(connects.room_for(WILL_BYTES).is_some(), "there is room again");
    }
}
