//! Some payloads of every writer are so large that their node sends them through its lane for large writes.

use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::journal::Entry;
use crate::combined::world::World;

const WRITTEN: &str = "large values";
/// The size from which a write is large.
const LARGE_BYTES: usize = 8 * 1024;

pub(super) const KIND: Kind = Kind {
    name: "large values",
    share: 0.5,
    events: &[WRITTEN],
    adapt: |_| {},
    create: |world| {
        world.paddings.borrow_mut().push(LARGE_BYTES + 1_000);
        Box::new(LargeValues)
    },
};

struct LargeValues;

impl Feature for LargeValues {
    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let large = journal
            .changes_of(entry)
            .iter()
            .filter(|change| change.bytes > LARGE_BYTES as u64);
        world.count(WRITTEN, large.count() as u64);
        Ok(())
    }
}
