//! A pass over stored bytes that compares them with their checksums.

use super::StoreError;

/// The bytes that one step of a [`Scrub`] reads, unless a single record is larger.
pub const SCRUB_STEP_BYTES: usize = 1024 * 1024;

/// The steps of a pass. Each blocks, and returns the number of bytes that it has read. Between two steps, no file is held.
pub struct Scrub {
    /// About the sum of all steps.
    pub bytes: u64,
    steps: Box<dyn Iterator<Item = Result<u64, StoreError>> + Send>,
}

impl Scrub {
    /// A pass of `steps` over about `bytes`.
    pub fn new(bytes: u64, steps: impl Iterator<Item = Result<u64, StoreError>> + Send + 'static) -> Self {
        Self {
            bytes,
            steps: Box::new(steps),
        }
    }

    /// A pass over one file. `step` returns `None` at its end. An error ends the pass too.
    pub fn of_file(bytes: u64, mut step: impl FnMut() -> Result<Option<u64>, StoreError> + Send + 'static) -> Self {
        let mut has_failed = false;
        let steps = std::iter::from_fn(move || {
            let read = (!has_failed).then(&mut step)?;
            has_failed = read.is_err();
            read.transpose()
        });
        Self::new(bytes, steps)
    }

    /// The given passes, one after the other.
    pub fn of_all(passes: impl IntoIterator<Item = Self>) -> Self {
        let passes = Vec::from_iter(passes);
        Self::new(passes.iter().map(|pass| pass.bytes).sum(), passes.into_iter().flatten())
    }
}

impl Default for Scrub {
    fn default() -> Self {
        Self::new(0, std::iter::empty())
    }
}

impl Iterator for Scrub {
    type Item = Result<u64, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.steps.next()
    }
}
