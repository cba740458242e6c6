//! The documents. The fewer kinds of writes a document gets, the more the checks can require of it.

use rand::RngExt;
use rand::rngs::StdRng;

use crate::components::clock::simulated_us;

/// The database that jobs link.
pub(super) const DATABASE: &str = "db";
/// The subtree that roamers sync, and that the limited reader may not read.
pub(super) const SHARED: &str = "db/shared";
/// Topics that are written once, and that only jobs carry to other clusters.
pub(super) const JOURNAL: &str = "db/journal";
/// A database that each cluster has for itself.
pub(super) const UNLINKED: &str = "unlinked";

/// Clients move on to new documents at this interval. Otherwise later writes would repair the damage of a bug.
const TURNOVER_US: u64 = 3_000_000;

/// The writes that a document in [`SHARED`] gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Writes {
    /// Values only.
    Values,
    /// Values, and edits of roamers.
    Merges,
    /// Edits, deletions and resolutions.
    Edits,
    /// All of these, and expiry.
    All,
}

/// Draws one of `kinds`, and the id of a current document of that kind in [`SHARED`].
pub(super) fn draw(kinds: &[Writes], rng: &mut StdRng) -> (Writes, String) {
    let kind = kinds[rng.random_range(0..kinds.len())];
    let number = match kind == Writes::All && rng.random_bool(0.3) {
        // One document is in use throughout, and grows a large tree.
        true => 0,
        false => simulated_us() / TURNOVER_US + rng.random_range(0..2),
    };
    (kind, format!("{kind:?}{number}").to_lowercase())
}

/// The id of `topic` in [`DATABASE`].
pub(super) fn id_of(topic: &str) -> Option<&str> {
    topic.strip_prefix(DATABASE)?.strip_prefix('/')
}
