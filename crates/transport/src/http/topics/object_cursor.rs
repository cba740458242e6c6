//! The cursor of a page of objects: that of its list, with the parameters of its query. So it suffices alone.
//!
//! ```text
//! cursor = base64url( version=2 u8 | checksum u32 | JSON of [cursor of the list, [[name, value], …]] )
//! ```
//!
//! The first byte tells it from the cursor of a list, which has version 1.

use banyan_api::record::{decode_base64url, encode_base64url};
use xxhash_rust::xxh3::xxh3_64;

use crate::request::query::Query;

const VERSION: u8 = 2;
const CARRIED: [&str; 6] = ["filter", "where", "params", "select", "limit", "as_of_time"];

/// The parameters that a cursor carries.
pub(super) struct Carried(Vec<(String, String)>);

impl Carried {
    pub(super) fn of(query: &Query) -> Self {
        let values = |name: &'static str| query.all(name).map(move |value| (name.to_owned(), value.to_owned()));
        Self(CARRIED.into_iter().flat_map(values).collect())
    }

    /// Adds them to the cursor of a `list`.
    pub(super) fn cursor(&self, list: &str) -> String {
        let json = serde_json::to_vec(&(list, &self.0)).unwrap_or_default();
        encode_base64url(&[&[VERSION], &checksum(&json)[..], &json].concat())
    }
}

/// Replaces a cursor in `query` by that of its list, and adds the parameters that `query` omits. The `limit` of a page does not apply
/// to a stream. Any other text is left to the list, which refuses it.
pub(super) fn unpack(query: &mut Query, is_stream: bool) {
    let Some((list, mut pairs)) = query.get("cursor").and_then(decode) else {
        return;
    };
    let is_replaced = |name: &str| match name {
        "limit" if is_stream => true,
        "as_of_time" if query.get("as_of").is_some() => true,
        name => query.get(name).is_some(),
    };
    pairs.retain(|(name, _)| CARRIED.contains(&name.as_str()) && !is_replaced(name));
    pairs.push(("cursor".to_owned(), list));
    query.remove("cursor");
    query.extend(pairs);
}

fn decode(text: &str) -> Option<(String, Vec<(String, String)>)> {
    /// As many as a request can have.
    const PAIRS_MAX: usize = 32 + CARRIED.len() - 1;
    let bytes = decode_base64url(text)?;
    let (stored, json) = bytes.strip_prefix(&[VERSION])?.split_first_chunk()?;
    let (list, pairs): (String, Vec<_>) = serde_json::from_slice(json).ok()?;
    (*stored == checksum(json) && pairs.len() <= PAIRS_MAX).then_some((list, pairs))
}

fn checksum(json: &[u8]) -> [u8; 4] {
    (xxh3_64(json) as u32).to_be_bytes()
}
