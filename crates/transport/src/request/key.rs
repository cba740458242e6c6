//! Idempotency keys: `Idempotency-Key` of HTTP and `banyan-write-id` of MQTT.
//!
//! The hashes are stored in receipts, and all nodes must compute the same ones: changing them is a new feature level.

use banyan_core::command::RequestKey;
use banyan_core::security::Credential;
use banyan_core::tenant::qualify;
use banyan_security::Access;
use ring::digest::{Context, SHA256};

/// The key with the parts `name`, for the request with the parts `request`. Each user has its own keys; clients without
/// credentials share theirs.
pub(crate) fn of<'a>(access: &Access, name: &[&[u8]], request: impl IntoIterator<Item = &'a [u8]>) -> RequestKey {
    let credential = access.credential();
    let (user, created) = credential
        .as_ref()
        .map_or(("", 0), |credential| (&credential.user, credential.created));
    // An issuer outlives a removed tenant, whose receipts must not answer a new one of that name.
    let created = created.max(access.tenant_removed_at().unwrap_or(0));
    let user = qualify(
        credential.as_ref().and_then(|credential| credential.tenant.as_deref()),
        user,
    );
    RequestKey {
        id: hash([user.as_bytes(), &created.to_be_bytes()].iter().chain(name).copied()),
        request: hash(request),
        number: None,
        party: Some(credential.as_ref().map_or(0, Credential::party)),
    }
}

/// The key for one of the independent commands of a request.
pub(crate) fn of_part(whole: RequestKey, index: u32) -> RequestKey {
    RequestKey {
        id: hash([&whole.id.to_be_bytes()[..], &index.to_be_bytes()]),
        ..whole
    }
}

/// The second half of SHA-256, so that no client can construct the key of another user.
fn hash<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u128 {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    context
        .finish()
        .as_ref()
        .iter()
        .fold(0, |sum, byte| sum << 8 | u128::from(*byte))
}
