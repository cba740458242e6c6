//! The seed of key hashes is set once for a process, so its test has one of its own.

use banyan_core::store::{hash_of_key, seed_key_hashes};
use xxhash_rust::xxh3::xxh3_64_with_seed;

#[test]
fn keys_are_hashed_with_the_seed_of_the_process_which_never_changes() {
    seed_key_hashes(7);
    assert!(std::panic::catch_unwind(|| seed_key_hashes(8)).is_err());
    assert_eq!(hash_of_key(b"a"), xxh3_64_with_seed(b"a", 7));
}
