//! Defaults, quotas and keep rules: the definitions that apply to the writes in a subtree.

mod defaults;
mod keeps;
mod quotas;

pub use self::keeps::Keeps;
pub(super) use self::quotas::Planned;
use super::{ApplyError, State};

impl State {
    /// Writes the rows of the definitions that the current entry has changed.
    pub(super) fn settle_subtrees(&mut self) -> Result<(), ApplyError> {
        self.defaults.write_rows(&mut self.rows)?;
        self.quotas.write_rows(&mut self.rows)?;
        self.keeps.table.write_rows(&mut self.rows)
    }
}
