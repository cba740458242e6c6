//! Passwords that Banyan generates. They cannot be guessed, so a salted SHA-256 protects them, as it does tokens.
//!
//! Such a password ends in a checksum of its beginning. So every route and every cluster recognises it, and a chosen password has
//! that form by accident with a probability of 2^-47 at most.

use std::sync::Arc;

use argon2::password_hash::phc::Output;
use banyan_core::security::User;
use banyan_runtime::random::Random;
use ring::digest::{SHA256, digest};

use crate::token::{SECRET_LETTERS, random_text};

/// About 142 bits.
const RANDOM_LENGTH: usize = 24;
const CHECKSUM_LENGTH: usize = 8;

/// A new password of 32 letters and digits.
#[must_use]
pub fn generate_password(random: &dyn Random) -> String {
    let mut password = random_text(random, RANDOM_LENGTH);
    password.extend(checksum(password.as_bytes()).map(char::from));
    password
}

fn checksum(random_part: &[u8]) -> [u8; CHECKSUM_LENGTH] {
    let digest = digest(&SHA256, &[b"banyan generated password ", random_part].concat());
    std::array::from_fn(|at| SECRET_LETTERS[usize::from(digest.as_ref()[at]) % SECRET_LETTERS.len()])
}

pub(crate) fn is_generated(password: &[u8]) -> bool {
    password.len() == RANDOM_LENGTH + CHECKSUM_LENGTH
        && password[RANDOM_LENGTH..] == checksum(&password[..RANDOM_LENGTH])
}

/// The [fast hash](User::is_fast_hash) of a generated password.
pub(crate) fn fast_hash(password: &[u8], salt: &str) -> Arc<str> {
    format!("{}{salt}${}", User::FAST_HASH_PREFIX, salted(password, salt)).into()
}

/// Whether `hash` is a fast hash of `password`.
pub(crate) fn matches_fast_hash(password: &[u8], hash: &str) -> bool {
    let parts = hash
        .strip_prefix(User::FAST_HASH_PREFIX)
        .and_then(|rest| rest.split_once('$'));
    parts.is_some_and(|(salt, stored)| Output::decode(stored) == Ok(salted(password, salt)))
}

/// The result compares in constant time.
fn salted(password: &[u8], salt: &str) -> Output {
    let digest = digest(&SHA256, &[salt.as_bytes(), b"$", password].concat());
    Output::new(digest.as_ref()).expect("32 bytes are a valid length")
}

#[cfg(test)]
mod tests {
    use banyan_core::security::{is_imported_hash, password_series};
    use banyan_runtime::random::SystemRandom;

    use super::*;

    #[test]
    fn only_generated_passwords_are_recognised() {
        let password = generate_password(&SystemRandom);
        assert!(password.len() == 32 && password.bytes().all(|byte| byte.is_ascii_alphanumeric()));
        assert!(is_generated(password.as_bytes()));
        // As version 0.5 has generated them.
        let unmarked = random_text(&SystemRandom, 32);
        let (longer, changed) = (format!("{password}a"), format!("-{}", &password[1..]));
        for other in ["", "secret", &unmarked, &password[..31], &longer, &changed] {
            assert!(!is_generated(other.as_bytes()), "{other}");
        }
    }

    /// Files of secrets and stored hashes outlive versions.
    #[test]
    fn checksum_and_hash_are_stable() {
        let (password, salt) = (b"Example0Example0Example0f8uiIovY", "c2l4dGVlbiBieXRlcyBvaw");
        assert!(is_generated(password));
        let hash = fast_hash(password, salt);
        assert_eq!(
            &*hash,
            "$sha256$v=1$i=1$c2l4dGVlbiBieXRlcyBvaw$nDOP1GmjYOfjM5clH+C03bJ7d4xi7IUrOdHTvWCa6hI"
        );
        assert!(User::is_fast_hash(&hash) && !is_imported_hash(&hash));
        assert_eq!(password_series(&hash), &salt[..12]);
        assert!(matches_fast_hash(password, &hash) && !matches_fast_hash(b"guess", &hash));
    }
}
