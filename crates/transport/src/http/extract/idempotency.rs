//! `Idempotency-Key`: a repeated write changes nothing and gets the first answer, at any node.
//!
//! This layer only computes the key. Handlers attach it to their commands ([`Caller::key`]), and apply decides.

use axum::body::Body;
use axum::http::HeaderName;
use axum::http::request::Parts;

use super::{body, headers};
use crate::http::Http;
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::request::key;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Longest key, bytes.
const KEY_BYTES_MAX: usize = 255;

/// The headers that a repetition must have in common with the first request, besides method, target and body.
const SIGNIFICANT: [&str; 7] = [
    "content-type",
    "if-match",
    "if-none-match",
    "banyan-timestamp",
    "banyan-expiry",
    "banyan-user-property",
    "banyan-expires",
];

/// Adds the key to the extensions of a request that has the header.
pub(crate) async fn attach_key(http: &Http, parts: &mut Parts, body: &mut Body) -> Result<(), Failure> {
    let Some(name) = headers::single(&parts.headers, &IDEMPOTENCY_KEY)? else {
        return Ok(());
    };
    if !(1..=KEY_BYTES_MAX).contains(&name.len()) {
        return Err(Failure::header(
            "Idempotency-Key",
            format_args!("write 1 to {KEY_BYTES_MAX} bytes, such as a random UUID."),
        ));
    }
    let caller = Caller::of(http, &parts.extensions);
    let bytes = body::read(&caller, &parts.headers, std::mem::take(body)).await?;
    let target = [
        parts.method.as_str(),
        parts.uri.path(),
        parts.uri.query().unwrap_or_default(),
    ];
    let mut fields = Vec::from(target.map(str::as_bytes));
    for header in SIGNIFICANT {
        fields.extend(
            parts
                .headers
                .get_all(header)
                .iter()
                .flat_map(|value| [header.as_bytes(), value.as_bytes()]),
        );
    }
    fields.push(&bytes);
    let key = key::of(&caller.access, &[name.as_bytes()], fields);
    parts.extensions.insert(key);
    *body = Body::from(bytes);
    Ok(())
}
