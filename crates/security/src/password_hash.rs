//! Computes and compares the hashes of passwords: Argon2id for chosen ones, and a fast hash for [generated](crate::generated_password)
//! ones.

use std::sync::Arc;

use argon2::password_hash::phc::{self, PasswordHash, SaltString};
use argon2::{Algorithm, Argon2, Params, PasswordHasher, PasswordVerifier, Version};
use banyan_core::security::{User, is_imported_hash, password_series};
use banyan_runtime::random::Random;
use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use ring::digest::{SHA256, digest};

use crate::generated_password::{fast_hash, is_generated, matches_fast_hash};
use crate::imported_hash::ImportedHash;

/// Memory of one hash, KiB.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
/// The hash that a password is compared with if the user does not exist, so that the answer takes as long.
pub(crate) const NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// Length of a salt that [`Salt::continuing`] returns: a series, and 16 bytes in Base64.
const CONTINUING_SALT_LENGTH: usize = 34;

/// The way in which a password is hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HashKind {
    /// Argon2id, which takes some 25 ms.
    Slow,
    Fast,
}

impl HashKind {
    /// The kind that is stored for `password`.
    pub(crate) fn of(password: &[u8]) -> Self {
        match is_generated(password) {
            true => Self::Fast,
            false => Self::Slow,
        }
    }

    /// Whether a hash of this kind should take the place of `stored`, which is of the same password.
    pub(crate) fn supersedes(self, stored: &str) -> bool {
        is_imported_hash(stored) || self == Self::Fast && !User::is_fast_hash(stored)
    }

    /// The hash as text in the PHC format.
    pub(crate) fn hash(self, password: &[u8], Salt(salt): &Salt) -> Arc<str> {
        if self == Self::Fast {
            return fast_hash(password, salt);
        }
        let hash = argon2().hash_password_with_salt(password, &salt.to_salt());
        hash.expect("the parameters are valid").to_string().into()
    }
}

fn argon2() -> Argon2<'static> {
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).unwrap_or_default();
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

/// A salt. Its beginning is the [series](password_series) of its hash.
pub(crate) struct Salt(SaltString);

impl Salt {
    /// Begins a series.
    pub(crate) fn new(random: &dyn Random) -> Self {
        let (first, second) = (random.next_u64(), random.next_u64());
        Self::of(&(u128::from(first) << 64 | u128::from(second)).to_be_bytes())
    }

    fn of(bytes: &[u8; 16]) -> Self {
        Self(phc::Salt::new(bytes).expect("16 bytes are a salt").into())
    }

    /// For another password in the series of the hash `former`.
    pub(crate) fn continuing(former: &str, random: &dyn Random) -> Option<Self> {
        Self::parse(&format!("{}{}", password_series(former), Self::new(random).0))
    }

    /// For another hash of the password of `former`. The salt after an imported hash contains a digest of that hash, so the cluster
    /// recognises it later without storing it.
    pub(crate) fn superseding(former: &str) -> Option<Self> {
        if !is_imported_hash(former) {
            return Self::parse(salt_in(former));
        }
        let digest = BASE64_STANDARD_NO_PAD.encode(&digest(&SHA256, former.as_bytes()).as_ref()[..18]);
        Self::parse(&format!("{}{digest}", password_series(former)))
    }

    fn parse(text: &str) -> Option<Self> {
        SaltString::from_b64(text).ok().map(Self)
    }
}

fn salt_in(hash: &str) -> &str {
    hash.rsplit('$').nth(1).unwrap_or_default()
}

/// Whether `stored` is the hash `imported`, or has superseded it.
pub(crate) fn stands_for(stored: &str, imported: &str) -> bool {
    stored == imported || Salt::superseding(imported).is_some_and(|Salt(salt)| &*salt == salt_in(stored))
}

/// Whether `stored` continues the series of the hash `imported` with a random salt. Versions up to 0.5 have superseded imported hashes
/// in that way.
pub(crate) fn descends_from(stored: &str, imported: &str) -> bool {
    !is_imported_hash(stored)
        && salt_in(stored).len() == CONTINUING_SALT_LENGTH
        && password_series(stored) == password_series(imported)
}

/// The Argon2id hash of `password` in a new series, computed on this thread. It is valid at every feature level.
pub fn hash_now(password: &str, random: &dyn Random) -> Arc<str> {
    HashKind::Slow.hash(password.as_bytes(), &Salt::new(random))
}

/// As [`hash_now`], with a salt that several nodes have in common.
#[must_use]
pub fn hash_with_salt(password: &str, salt: &[u8; 16]) -> Arc<str> {
    HashKind::Slow.hash(password.as_bytes(), &Salt::of(salt))
}

/// Whether `hash`, of any kind, is that of `password`. The time reveals the kind.
pub(crate) fn matches(password: &[u8], hash: &str) -> bool {
    match ImportedHash::parse(hash) {
        Some(imported) => imported.is_of(password),
        None if User::is_fast_hash(hash) => matches_fast_hash(password, hash),
        None => PasswordHash::new(hash).is_ok_and(|hash| argon2().verify_password(password, &hash).is_ok()),
    }
}

/// As [`matches`], but a wrong guess takes as long as for any other name.
pub(crate) fn is_right(password: &[u8], hash: &str) -> bool {
    matches(password, hash) || (is_imported_hash(hash) || User::is_fast_hash(hash)) && matches(password, NOBODY)
}

#[cfg(test)]
mod tests {
    use banyan_runtime::random::SystemRandom;

    use super::*;

    #[test]
    fn a_missing_user_costs_as_much_as_a_chosen_password() {
        let hash = hash_now("secret", &SystemRandom);
        let cost = |hash| PasswordHash::new(hash).map(|hash| (hash.algorithm, hash.params));
        assert_eq!(cost(NOBODY).unwrap(), cost(&hash).unwrap());
        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
    }

    #[test]
    fn an_imported_hash_is_recognised_in_its_successors_alone() {
        let (imported, same_salt) = ("$6$dHdlbHZlIGJ5dGVz$one", "$6$dHdlbHZlIGJ5dGVz$other");
        let slow = HashKind::Slow.hash(b"secret", &Salt::superseding(imported).unwrap());
        let fast = HashKind::Fast.hash(b"secret", &Salt::superseding(&slow).unwrap());
        for stored in [imported, &slow, &fast] {
            assert_eq!(password_series(stored), password_series(imported));
            assert!(stands_for(stored, imported), "{stored}");
            assert!(!stands_for(stored, same_salt) && !descends_from(stored, same_salt));
        }
        let of_0_5 = HashKind::Slow.hash(b"secret", &Salt::continuing(imported, &SystemRandom).unwrap());
        assert!(descends_from(&of_0_5, imported) && !stands_for(&of_0_5, imported));
    }
}
