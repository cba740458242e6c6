//! The values and tombstones of topics, with their indexes and caches.

mod cache;
mod expire;
mod large_values;
mod lookups;
mod matches;
mod names;
mod records;
mod winner;

pub use self::cache::CacheLoad;
pub(super) use self::cache::record_cache;
pub(super) use self::expire::Fronts;
pub use self::expire::TombstoneBounds;
pub use self::large_values::LargeValues;
pub use self::lookups::Lookups;
pub(super) use self::matches::Matches;
pub use self::matches::Search;
pub(super) use self::names::{name_work, read_unindexed};
pub(super) use self::records::Current;
pub(super) use self::winner::{condition_failed, not_newer};
