//! The order of a result, as a rank for each object whose bytes sort like the objects, and positions in it.
//!
//! ```text
//! rank      *( 0 key / 1 ) key of the root      one for each field; 1: the object lacks it
//! position  base64url( mark of the order u32 | rank )
//! ```

use banyan_api::record::{decode_base64url, encode_base64url};
use xxhash_rust::xxh3::Xxh3;

use super::Field;
use crate::datum::Datum;
use crate::key;

/// Values are ordered by this many bytes of their keys.
const KEY_BYTES_MAX: usize = 1024;
pub(super) const FIELDS_MAX: usize = 4;

/// The order of objects: by some fields, and then by topic. Objects without a field come after those with it.
#[derive(Debug, Default)]
pub struct Order {
    /// Each with whether its greatest value comes first.
    pub(super) fields: Vec<(Field, bool)>,
    /// The result has only the objects with greater ranks.
    pub(super) after: Option<Vec<u8>>,
}

impl Order {
    /// Orders ties by `field`.
    ///
    /// # Errors
    /// The remedy for too many fields.
    pub fn then_by(mut self, field: Field, is_descending: bool) -> Result<Self, String> {
        self.fields.push((field, is_descending));
        match self.fields.len() <= FIELDS_MAX {
            true => Ok(self),
            false => Err(format!("given too often; give at most {FIELDS_MAX}")),
        }
    }

    /// Begins behind `position`, which a result in this order has named.
    ///
    /// # Errors
    /// The remedy for another text.
    pub fn after(self, position: &str) -> Result<Self, String> {
        let bytes = decode_base64url(position).unwrap_or_default();
        let advice = "write the `after` of an answer with the same order_by and order";
        let after = Some(bytes.strip_prefix(&self.mark()).ok_or(advice)?.to_vec());
        Ok(Self { after, ..self })
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().map(|(field, _)| field)
    }

    pub(super) fn position_of(&self, rank: &[u8]) -> String {
        encode_base64url(&[&self.mark(), rank].concat())
    }

    fn mark(&self) -> [u8; 4] {
        let mut hash = Xxh3::new();
        for (field, is_descending) in &self.fields {
            hash.update(field.as_str().as_bytes());
            hash.update(&[u8::from(*is_descending)]);
        }
        (hash.digest() as u32).to_be_bytes()
    }
}

/// Appends the part of a rank for the `value` of one field.
#[inline]
pub(super) fn put_rank(value: Datum<'_>, is_descending: bool, rank: &mut Vec<u8>) {
    rank.push(value.is_absent().into());
    if !value.is_absent() {
        let start = rank.len();
        key::put(value, rank);
        rank.truncate(start + KEY_BYTES_MAX);
        if is_descending {
            // No key is a prefix of another, so inverted bytes have the opposite order.
            rank.iter_mut().skip(start).for_each(|byte| *byte = !*byte);
        }
    }
}
