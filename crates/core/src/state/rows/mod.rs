//! The stored rows, their digest, and the work of changing them.

mod digest;
mod interruptions;
mod recent;
mod work;

pub use self::digest::Digest;
pub(super) use self::digest::{RowSum, row_hash};
pub use self::interruptions::{force_interruptions, is_interruption_forced};
pub(super) use self::recent::{RecentPositions, RecentRows, StalePositions};
pub(super) use self::work::{ROW_WORK, SMALL_WORK, Work};
