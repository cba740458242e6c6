//! The same writes leave the same rows of topics, with and without a database.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::command::{Operation, Put};
use crate::keyspace::KeyKind;
use crate::state::Digest;

const INSIDE: [&str; 2] = [LAMP, "home/door"];
const TOPICS: [&str; 6] = [INSIDE[0], INSIDE[1], "home", "homes/lamp", "garden/lamp", "garden/pump"];

#[derive(Debug, Clone)]
enum Step {
    Write(Operation),
    Pass(u64),
    Checkpoint,
    /// A client syncs, if the run has one.
    Read,
}

#[derive(Clone, Copy, PartialEq)]
enum Setup {
    NoDatabase,
    Elsewhere,
    Unread,
    Read,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let name = || prop::sample::select(&TOPICS[..]);
    let value = |(name, number, expiry_s): (&str, u8, _)| Put {
        expiry_s,
        ..put(name, &number.to_string())
    };
    let write = prop_oneof![
        8 => (name(), 0..3_u8, prop::option::weighted(0.2, 1..20_u32)).prop_map(value).prop_map(Operation::from),
        2 => name().prop_map(|name| delete(name).into()),
        1 => name().prop_map(event),
        1 => Just(delete_filter("+/lamp", 10)),
    ];
    let step = prop_oneof![
        8 => write.prop_map(Step::Write),
        2 => (1..10_u64).prop_map(Step::Pass),
        1 => Just(Step::Checkpoint),
        2 => Just(Step::Read),
    ];
    prop::collection::vec(step, 20..60)
}

/// Returns the digest of topics, and all rows but those of sync.
fn run(setup: Setup, steps: &[Step]) -> (Digest, Vec<(Bytes, Bytes)>) {
    let mut cluster = Harness::new();
    match setup {
        // The revision that a new database takes.
        Setup::NoDatabase => cluster.run(event("other")),
        Setup::Elsewhere => cluster.put_database("other", DatabaseSettings::default()),
        Setup::Unread | Setup::Read => cluster.put_database("home", DatabaseSettings::default()),
    };
    for step in steps {
        match step {
            Step::Write(operation) => drop(cluster.batch(std::slice::from_ref(operation))),
            Step::Pass(seconds) => cluster.pass(*seconds),
            Step::Checkpoint => cluster.checkpoint(),
            Step::Read if setup == Setup::Read => drop(cluster.revise(&INSIDE)),
            Step::Read => {}
        }
    }
    let (of_sync, mut others): (Vec<_>, Vec<_>) = rows(&mut cluster.state)
        .into_iter()
        .partition(|(key, _)| KeyKind::of_key(key) == Some(KeyKind::Sync));
    if setup != Setup::Read {
        let database_rows = usize::from(setup != Setup::NoDatabase);
        assert_eq!(of_sync.len(), database_rows, "unread topics cost no rows");
    }
    // The row of an origin counts its batches, and the reader adds some.
    others.retain(|(key, _)| KeyKind::of_key(key) != Some(KeyKind::Origin));
    (cluster.state.snapshot().data_digest(), others)
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn topics_have_the_same_rows_with_and_without_a_database(steps in steps()) {
        let expected = run(Setup::NoDatabase, &steps);
        for setup in [Setup::Elsewhere, Setup::Unread, Setup::Read] {
            prop_assert_eq!(&run(setup, &steps), &expected);
        }
    }
}
