//! Small shared buffers.

use bytes::Bytes;

/// A buffer in one allocation with its reference count.
///
/// `Bytes` created from a vector keeps the count in a separate allocation: one more to allocate, to free, and to load
/// into the cache whenever a row is cloned or dropped, which every write does with the row that it replaces.
struct Inline<const N: usize> {
    length: usize,
    bytes: [u8; N],
}

impl<const N: usize> Inline<N> {
    fn filled(length: usize, fill: impl FnOnce(&mut [u8]), tail: &[u8]) -> Bytes {
        let mut inline = Self { length, bytes: [0; N] };
        let (head, rest) = inline.bytes[..length].split_at_mut(length - tail.len());
        fill(head);
        rest.copy_from_slice(tail);
        Bytes::from_owner(inline)
    }
}

impl<const N: usize> AsRef<[u8]> for Inline<N> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

/// Creates a buffer of `head_bytes`, initialised by `fill`, and then `tail`. Small buffers are rounded up to one of a few sizes, so
/// that with their count and length (16 bytes) they fill whole cache lines.
pub(super) fn shared_buffer(head_bytes: usize, fill: impl FnOnce(&mut [u8]), tail: &[u8]) -> Bytes {
    let length = head_bytes + tail.len();
    match length {
        0..=48 => Inline::<48>::filled(length, fill, tail),
        49..=112 => Inline::<112>::filled(length, fill, tail),
        113..=176 => Inline::<176>::filled(length, fill, tail),
        177..=240 => Inline::<240>::filled(length, fill, tail),
        241..=304 => Inline::<304>::filled(length, fill, tail),
        305..=368 => Inline::<368>::filled(length, fill, tail),
        369..=496 => Inline::<496>::filled(length, fill, tail),
        _ => {
            let mut bytes = Vec::with_capacity(length);
            bytes.resize(head_bytes, 0);
            fill(&mut bytes);
            bytes.extend_from_slice(tail);
            Bytes::from(bytes)
        }
    }
}
