//! Cursors as text: `base64url(version=1 u8 | value | crc32c u32 of the view's name and all before it)`.
//!
//! The checksum finds mistakes, not forgery. A cursor grants nothing: rights are checked for every item.

use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_peer::wire;
use serde::Serialize;
use serde::de::DeserializeOwned;

const VERSION: u8 = 1;

pub(crate) fn encode(view: &str, cursor: &impl Serialize) -> String {
    let mut bytes = vec![VERSION];
    bytes.extend(wire::encode(cursor));
    bytes.extend(checksum(view, &bytes));
    encode_base64url(&bytes)
}

pub(crate) fn decode<T: DeserializeOwned>(view: &str, text: &str) -> Option<T> {
    let bytes = decode_base64url(text)?;
    let (body, _) = bytes
        .split_last_chunk()
        .filter(|(body, sum)| **sum == checksum(view, body))?;
    wire::decode(body.strip_prefix(&[VERSION])?).ok()
}

fn checksum(view: &str, bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(view.as_bytes()), bytes).to_be_bytes()
}
