//! Writes that refuse the default expiry, during an upgrade.
//!
//! Below [`HAS_NEVER_EXPIRES`], [`Operation::lower_to`] removes the flag. That is harmless unless a default applies to the topic, so
//! only such writes are refused.

use banyan_core::command::Operation;
use banyan_core::feature::{HAS_NEVER_EXPIRES, Need};
use banyan_core::state::StateSnapshot;
use banyan_service::Consistency;

use super::failure::Failure;
use super::{Requester, require_level};

/// Whether `operation` refuses the default expiry.
pub(crate) const fn is_set(operation: &Operation) -> bool {
    matches!(operation, Operation::Put(put) if put.never_expires)
}

/// The defaults that writes cannot refuse yet, with the reason. One serves all writes of a request.
pub(crate) struct ForcedDefaults(Option<(StateSnapshot, Failure)>);

impl ForcedDefaults {
    pub(crate) async fn read(requester: &Requester) -> Result<Self, Failure> {
        let service = &requester.service;
        if service.levels().current() >= HAS_NEVER_EXPIRES {
            return Ok(Self(None));
        }
        let snapshot = service.reader().read(Consistency::Linearizable).await?;
        if snapshot.defaults().is_empty() {
            return Ok(Self(None));
        }
        let level = require_level(service, Need::of(HAS_NEVER_EXPIRES, "refusing a default expiry")).await;
        Ok(Self(level.err().map(|failure| (snapshot, failure))))
    }

    /// Fails if `operation` would get an expiry that it refuses.
    pub(crate) fn check(&self, requester: &Requester, operation: &Operation) -> Result<(), Failure> {
        if let (Some((snapshot, failure)), Operation::Put(put)) = (&self.0, operation)
            && put.never_expires
            && snapshot.default_expiry_s(&put.topic).is_some()
        {
            // The answer must not reveal defaults to a client that may not write the topic.
            let authorized = requester.access.authorize(operation);
            authorized.map_err(|refused| Failure::refused(&requester.access, &refused))?;
            return Err(failure.clone());
        }
        Ok(())
    }
}
