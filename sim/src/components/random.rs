//! Seeded randomness.

use banyan_runtime::random::Random;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

/// Derives an independent stream for each `purpose` from one seed, so that draws for one purpose do not change those of
/// the others.
#[must_use]
pub fn stream(seed: u64, purpose: &str) -> StdRng {
    // FNV-1a; any fixed hash of both values works.
    let hash = purpose.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    StdRng::seed_from_u64(seed.rotate_left(32) ^ hash)
}

/// The randomness of a node.
pub struct SimRandom(Mutex<StdRng>);

impl SimRandom {
    /// Draws from `stream`.
    #[must_use]
    pub fn new(stream: StdRng) -> Self {
        Self(Mutex::new(stream))
    }
}

impl Random for SimRandom {
    fn next_u64(&self) -> u64 {
        self.0.lock().next_u64()
    }
}
