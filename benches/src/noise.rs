//! Values that compress about as well as real ones: to half of their size.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

/// Need no escapes in JSON.
const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// A number that looks random, and differs for each `number`: the output function of SplitMix64.
pub(crate) const fn scramble(number: u64) -> u64 {
    let mut bits = number.wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ bits >> 31
}

/// Fills the second half of `payload` with letters that differ from call to call.
pub(crate) fn fill_half(payload: &mut [u8]) {
    static USED: AtomicU64 = AtomicU64::new(0);
    let first = USED.fetch_add(payload.len() as u64, Ordering::Relaxed);
    let half = payload.len().div_ceil(2);
    for (number, letters) in (first..).zip(payload[half..].chunks_mut(size_of::<u64>())) {
        for (letter, bits) in letters.iter_mut().zip(scramble(number).to_le_bytes()) {
            *letter = LETTERS[usize::from(bits) % LETTERS.len()];
        }
    }
}

/// A payload of `bytes` that begins with `head`.
pub(crate) fn payload(head: &[u8], bytes: usize) -> Bytes {
    let mut payload = vec![b'.'; bytes];
    fill_half(&mut payload);
    payload[..head.len()].copy_from_slice(head);
    payload.into()
}
