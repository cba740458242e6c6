//! Apply decides old log entries as their release did, at each feature level. See `README.md`.

mod log;
mod trail;

use std::fs;
use std::path::Path;

use banyan_core::state::{Applied, force_interruptions, force_partitions};
use banyan_core::store::Store;

use self::log::Log;
use self::trail::Trail;

/// Applies the log `name` to a new state, and compares that state with each line of the recorded digests.
fn replay(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/replay/data")
        .join(name);
    let log = Log::parse(&fs::read(path.with_extension("log.gz")).expect("the log"));
    let digests = fs::read_to_string(path.with_extension("digests")).expect("the digests");
    force_interruptions(log.forces_interruptions);
    force_partitions(log.forces_partitions);

    let store = log.first_store();
    let mut state = log.open(&store);
    let mut trail = Trail::default();
    let mut next = 0;
    for recorded in digests.lines() {
        let (index, _) = recorded.split_once(' ').expect("several fields");
        let index: usize = index.parse().expect("a log index");
        for (id, payload) in &log.entries[next..=index] {
            let mut applied = Applied::default();
            if payload.is_empty() {
                state.apply_blank(*id);
            } else {
                applied = state.apply(*id, payload).expect("a committed entry");
            }
            trail.add_entry(&applied, state.digest());
        }
        let (level, revision, digest) = (state.feature_level(), state.revision(), state.digest());
        let found = format!("{index} {level} {revision} {digest} {:016x}", trail.hash());
        assert_eq!(found, recorded, "{name} differs between the indexes {next} and {index}");
        next = index + 1;

        // A node may restart at any index, and then reads the rows that an old level has written.
        store.write(state.freeze().to_batch()).expect("a write to memory");
        state = log.open(&store);
    }
    assert_eq!(next, log.entries.len(), "the digests of {name} end before its log");
}

/// One test for each log.
macro_rules! logs {
    ($($(#[$attribute:meta])* $name:ident,)*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            replay(stringify!($name));
        }
    )*};
}

logs! {
    combined_3_4_7,
    #[cfg_attr(not(debug_assertions), ignore = "a release build cannot force partitions")]
    combined_5_7,
    #[cfg_attr(not(debug_assertions), ignore = "a release build cannot force partitions")]
    combined_6_7,
    fleet_2_3_4_6_7,
    #[cfg_attr(not(debug_assertions), ignore = "a release build cannot force partitions")]
    history_6_7,
    #[cfg_attr(not(debug_assertions), ignore = "a release build cannot force interruptions")]
    restored_4_5_7,
    sinks_5_7,
    sinks_6_7,
    swarm_1_to_7,
    swarm_2_3_6_7,
    workers_3_4_5_7,
    workers_6_7,
}
