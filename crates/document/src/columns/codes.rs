//! Remembers a result for each of the few values that a column usually has within one chunk.

/// No cell has these bits.
const EMPTY: u64 = u64::MAX;

/// At most `N` results, by the [codes](super::Chunk::code) of their values. `N` is a power of two.
pub(crate) struct Codes<T, const N: usize>([(u64, T); N]);

impl<T: Copy + Default, const N: usize> Codes<T, N> {
    pub fn new() -> Self {
        Self([(EMPTY, T::default()); N])
    }

    /// The result for `code`. It calls `compute` if it has none, or has forgotten it.
    #[inline]
    pub fn get(&mut self, code: u64, compute: impl FnOnce() -> T) -> T {
        /// 2^64 divided by the golden ratio, which spreads similar codes.
        const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;
        let place = (code ^ code >> 32).wrapping_mul(SPREAD) >> (u64::BITS - N.ilog2());
        let Some(slot) = self.0.get_mut(place as usize) else {
            return compute();
        };
        if slot.0 != code {
            *slot = (code, compute());
        }
        slot.1
    }
}
