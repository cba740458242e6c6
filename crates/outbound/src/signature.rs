//! Signs requests as Standard Webhooks (standardwebhooks.com) describes.

use axum::http::request::Builder;
use banyan_api::record::{decode_base64, encode_base64};
use ring::hmac;

/// Shortest key, as the standard demands, bytes.
const KEY_BYTES_MIN: usize = 24;

/// The key of a secret.
#[derive(Debug)]
pub struct SigningKey(hmac::Key);

impl SigningKey {
    /// Reads a secret, with or without `whsec_` in front.
    ///
    /// # Errors
    /// What to write instead.
    pub fn parse(secret: &str) -> Result<Self, String> {
        match decode_base64(secret.strip_prefix("whsec_").unwrap_or(secret)) {
            Ok(key) if key.len() >= KEY_BYTES_MIN => Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &key))),
            _ => Err(format!(
                "write at least {KEY_BYTES_MIN} bytes in base64, such as the output of `echo whsec_$(openssl rand -base64 32)`"
            )),
        }
    }
}

/// Adds the headers with the identifier and time of a request, and with a `key` the signature of `body`.
pub(crate) fn sign(request: Builder, id: &str, now_us: u64, body: &[u8], key: Option<&SigningKey>) -> Builder {
    let time_s = now_us / 1_000_000;
    let request = request.header("webhook-id", id).header("webhook-timestamp", time_s);
    let Some(SigningKey(key)) = key else { return request };
    let mut signed = hmac::Context::with_key(key);
    signed.update(format!("{id}.{time_s}.").as_bytes());
    signed.update(body);
    request.header(
        "webhook-signature",
        format!("v1,{}", encode_base64(signed.sign().as_ref())),
    )
}
