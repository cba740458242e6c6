//! Ends the access that a remembered answer has given, once the service refuses its password.

use std::sync::{Arc, Weak};

use banyan_runtime::swept_map::SweptMap;
use tokio::sync::watch;

use super::answers::Secret;

/// Log time of the last refusal of one password, microseconds.
type RefusedAt = watch::Sender<Option<u64>>;

/// Held by a client that a remembered answer has admitted.
#[derive(Debug, Clone)]
pub(crate) struct Recall {
    answered_at_us: u64,
    refused_at_us: Arc<RefusedAt>,
}

impl Recall {
    /// Whether the service has refused the password since that answer.
    pub(crate) fn is_due(&self) -> bool {
        *self.refused_at_us.borrow() >= Some(self.answered_at_us)
    }

    /// Resolves when it is due.
    pub(crate) async fn due(&self) {
        let mut refusals = self.refused_at_us.subscribe();
        // `self` keeps the sender.
        let _ = refusals.wait_for(|at_us| *at_us >= Some(self.answered_at_us)).await;
    }
}

impl PartialEq for Recall {
    fn eq(&self, other: &Self) -> bool {
        self.answered_at_us == other.answered_at_us && Arc::ptr_eq(&self.refused_at_us, &other.refused_at_us)
    }
}

impl Eq for Recall {}

/// The passwords of the clients at this node that hold a [`Recall`].
#[derive(Debug, Default)]
pub(super) struct Recalls(SweptMap<Secret, Weak<RefusedAt>>);

impl Recalls {
    pub(super) fn register(&mut self, secret: Secret, answered_at_us: u64) -> Recall {
        let shared = self.0.entry(secret, |unused| unused.strong_count() == 0).or_default();
        let refused_at_us = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&refused_at_us);
        Recall {
            answered_at_us,
            refused_at_us,
        }
    }

    pub(super) fn refuse(&self, secret: Secret, at_us: u64) {
        if let Some(refused_at_us) = self.0.get(&secret).and_then(Weak::upgrade) {
            refused_at_us.send_modify(|last| *last = Some(at_us).max(*last));
        }
    }
}
