//! Which tokens are in use: this decides when a token ends by disuse, and which ones are listed as forgotten.
//!
//! The state holds one time for each token. A node reports a token again only when that time has become old, so that logins
//! cost no write.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::security::Token;
use parking_lot::Mutex;

/// Tokens that were used on this node and whose last use is to be reported.
#[derive(Debug, Default)]
pub(crate) struct Uses(Mutex<BTreeSet<Arc<str>>>);

impl Uses {
    pub(crate) fn note(&self, id: &Arc<str>, token: &Token, now_us: u64) {
        if token.is_use_due(now_us) {
            self.0.lock().insert(Arc::clone(id));
        }
    }

    /// Removes and returns them.
    pub(crate) fn take(&self) -> BTreeSet<Arc<str>> {
        std::mem::take(&mut self.0.lock())
    }
}
