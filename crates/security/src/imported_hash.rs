//! The password hashes that Mosquitto writes.
//!
//! | text | versions | hash |
//! |---|---|---|
//! | `$6$SALT$HASH` | up to 1.6 | SHA-512 of password and salt |
//! | `$7$ITERATIONS$SALT$HASH` | from 2.0 | PBKDF2 with HMAC-SHA-512 |
//! | `$argon2id$v=19$PARAMETERS$SALT$HASH` | after 2.0, if built with it | Argon2id |

use std::num::NonZeroU32;

use argon2::password_hash::phc::{Output, PasswordHash};
use argon2::{Argon2, Params};
use banyan_core::limits::SECURITY_TEXT_BYTES_MAX;
use banyan_core::security::is_imported_hash;
use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use ring::{digest, pbkdf2};

/// Every client can cause a check, so its cost is bounded: to about a second, and 64 MiB.
const ITERATIONS_MAX: u32 = 1_000_000;
const PASSES_MAX: u32 = 10;
const MEMORY_KIB_MAX: u32 = 64 * 1024;
/// Mosquitto's salts have 12 or 64 bytes.
const SALT_BYTES: std::ops::RangeInclusive<usize> = 12..=64;
const HASH_BYTES: usize = 64;

pub(crate) struct ImportedHash {
    kind: Kind,
    salt: Vec<u8>,
    /// Compares in constant time.
    hash: Output,
}

enum Kind {
    Sha512,
    Pbkdf2(NonZeroU32),
    Argon2(Params),
}

impl ImportedHash {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let decode = |part: &str| BASE64_STANDARD_NO_PAD.decode(part.trim_end_matches('=')).ok();
        let mut parts = text.rsplitn(3, '$');
        let (hash, salt) = (Output::new(&decode(parts.next()?)?).ok()?, decode(parts.next()?)?);
        let kind = Kind::parse(parts.next()?)?;
        let is_valid = is_imported_hash(text) && SALT_BYTES.contains(&salt.len()) && hash.len() == HASH_BYTES;
        is_valid.then_some(Self { kind, salt, hash })
    }

    pub(crate) fn is_of(&self, password: &[u8]) -> bool {
        let out = &mut [0; HASH_BYTES];
        match &self.kind {
            Kind::Sha512 => {
                out.copy_from_slice(digest::digest(&digest::SHA512, &[password, &self.salt].concat()).as_ref());
            }
            Kind::Pbkdf2(count) => pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, *count, &self.salt, password, out),
            Kind::Argon2(params) => {
                if Argon2::from(params)
                    .hash_password_into(password, &self.salt, out)
                    .is_err()
                {
                    return false;
                }
            }
        }
        Output::new(out) == Ok(self.hash)
    }
}

impl Kind {
    /// Parses the text before the salt.
    fn parse(text: &str) -> Option<Self> {
        if let Some(count) = text.strip_prefix("$7$") {
            NonZeroU32::new(count.parse().ok().filter(|count| *count <= ITERATIONS_MAX)?).map(Self::Pbkdf2)
        } else if text.starts_with("$argon2id$v=19$") && text.ends_with(",p=1") {
            let params = Params::try_from(&PasswordHash::new(text).ok()?).ok()?;
            (params.m_cost() <= MEMORY_KIB_MAX && params.t_cost() <= PASSES_MAX).then_some(Self::Argon2(params))
        } else {
            (text == "$6").then_some(Self::Sha512)
        }
    }
}

/// Whether `text` is such a hash.
#[must_use]
pub fn is_usable_hash(text: &str) -> bool {
    text.len() <= SECURITY_TEXT_BYTES_MAX && ImportedHash::parse(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: &str =
        "$6$dHdlbHZlIGJ5dGVz$oVMYq+bpyGSukllfY8G/BwgLqTIAw9BrXgAOPSc8vg1V/thNI/ExEbZhTQHqP/DIk0w9bWIDUve2ZYQQLGvYUw==";
    const ARGON2: &str = "$argon2id$v=19$m=47104,t=1,p=1$MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1Njc4OWFiY2RlZg$0nGWzMjUf6oZ8fu++KVWZ307KBwF+7muwVYQDW8cuHnSmGdMHDscax04wks4UJxdtWjhb6cn4MM+XUREOEBN/Q";
    const PBKDF2: &str = "$7$101$dHdlbHZlIGJ5dGVz$v/lj6L3NtZzRH+EyeyPkX06ZV2hBBVZqta7rtt0tD+UEtFehuQLthWWy1s9ZSdmRV5IZqoUymx/Udzry8Wtupw==";

    #[test]
    fn a_hash_matches_its_password_alone() {
        for text in [SHA, PBKDF2, ARGON2] {
            let hash = ImportedHash::parse(text).unwrap();
            assert!(hash.is_of(b"secret") && !hash.is_of(b"Secret"), "{text}");
        }
    }

    #[test]
    fn damaged_and_costly_hashes_are_refused() {
        for text in [
            "secret",
            &SHA[..SHA.len() - 4],
            &PBKDF2.replace("$101$", "$0$"),
            &PBKDF2.replace("$101$", "$2000000$"),
            &ARGON2.replace("m=47104", "m=471040"),
        ] {
            assert!(!is_usable_hash(text), "{text}");
        }
    }
}
