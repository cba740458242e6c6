//! Hashes of passwords with Argon2id. They are slow on purpose, so few are computed at a time, and verdicts are remembered
//! until the password changes: an HTTP request does not pay for one each time.

use std::net::IpAddr;
use std::sync::Arc;

use argon2::password_hash::{PasswordHash, PasswordHasher, PasswordVerifier, SaltString};
use argon2::{Algorithm, Argon2, Params, Version};
use banyan_core::security::password_series;
use banyan_runtime::blocking;
use banyan_runtime::random::Random;
use tokio::sync::Semaphore;

use crate::imported_hash::ImportedHash;
use crate::keyed_semaphore::KeyedSemaphore;
use crate::password_cache::{Fingerprint, PasswordCache};

/// Memory of one hash, KiB.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
/// The hash that a password is compared with if the user does not exist, so that the answer takes as long.
const NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

fn argon2() -> Argon2<'static> {
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).unwrap_or_default();
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

/// The hash of `password` as text in the PHC format, for a user whose hash is `former`. Takes some 40 ms.
///
/// It continues the [series](password_series) of `former` if `keeps_connections`, or if the password is the same: tools that set
/// all users at each run must not disconnect their clients.
pub async fn hash_successor(
    password: String,
    former: Option<Arc<str>>,
    keeps_connections: bool,
    random: &dyn Random,
) -> Arc<str> {
    let salt = salt(random);
    blocking::compute(move || {
        let continued = former.filter(|former| keeps_connections || is_right(password.as_bytes(), former));
        hash(
            &password,
            &continued.and_then(|former| continuing(&former, &salt)).unwrap_or(salt),
        )
    })
    .await
}

/// A salt in the series of the hash `former`.
fn continuing(former: &str, salt: &SaltString) -> Option<SaltString> {
    SaltString::from_b64(&format!("{}{salt}", password_series(former))).ok()
}

/// The hash of `password` in a new series, computed on this thread.
pub fn hash_now(password: &str, random: &dyn Random) -> Arc<str> {
    hash(password, &salt(random))
}

/// The hash of `password`, with a salt that several nodes have in common.
#[must_use]
pub fn hash_with_salt(password: &str, salt: &[u8; 16]) -> Arc<str> {
    hash(password, &encoded(salt))
}

fn salt(random: &dyn Random) -> SaltString {
    let (first, second) = (random.next_u64(), random.next_u64());
    encoded(&(u128::from(first) << 64 | u128::from(second)).to_be_bytes())
}

fn encoded(salt: &[u8; 16]) -> SaltString {
    SaltString::encode_b64(salt).expect("16 bytes are a salt")
}

fn hash(password: impl AsRef<[u8]>, salt: &SaltString) -> Arc<str> {
    let hash = argon2().hash_password(password.as_ref(), salt);
    hash.expect("the parameters are valid").to_string().into()
}

fn is_right(password: &[u8], hash: &str) -> bool {
    match ImportedHash::parse(hash) {
        // A wrong guess takes as long as for any other name.
        Some(imported) => imported.is_of(password) || is_right(password, NOBODY),
        None => PasswordHash::new(hash).is_ok_and(|hash| argon2().verify_password(password, &hash).is_ok()),
    }
}

/// A password that a client has sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Presented<'a> {
    pub(crate) address: IpAddr,
    pub(crate) name: &'a str,
    pub(crate) password: &'a [u8],
    /// The hash of the user's password; `None`: there is no such user, or it has no password.
    pub(crate) hash: Option<&'a str>,
}

impl Presented<'_> {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::new(self.name, self.password, self.hash.unwrap_or(NOBODY))
    }
}

/// Compares passwords with their hashes.
pub(crate) struct Passwords {
    /// One permit for each hash that may be computed at a time.
    room: Arc<Semaphore>,
    /// No address can have more than these in the queue for `room`, so that all others come soon.
    addresses: KeyedSemaphore<IpAddr>,
    verdicts: PasswordCache,
}

impl Passwords {
    /// Computes at most `checks_max` hashes at a time.
    pub(crate) fn new(checks_max: usize, random: &dyn Random) -> Self {
        Self {
            room: Arc::new(Semaphore::new(checks_max.max(1))),
            addresses: KeyedSemaphore::new(checks_max.max(1)),
            verdicts: PasswordCache::new(random.next_u64()),
        }
    }

    /// The verdict, if this password was compared with this hash before.
    pub(crate) fn remembered(&self, presented: Presented<'_>) -> Option<bool> {
        self.verdicts.get(presented.fingerprint())
    }

    /// What has turned out before.
    pub(crate) fn verdicts(&self) -> &PasswordCache {
        &self.verdicts
    }

    /// Another hash in the series of `former`, which is that of `password`. The next login need not compute it again.
    pub(crate) async fn rehash(
        &self,
        name: &str,
        password: Vec<u8>,
        former: &str,
        random: &dyn Random,
    ) -> Option<Arc<str>> {
        let salt = continuing(former, &salt(random))?;
        // Behind the logins that wait.
        let _permit = self.room.acquire().await;
        let (hash, password) = blocking::run_in_background(move || (hash(&password, &salt), password)).await;
        self.verdicts.note(Fingerprint::new(name, &password, &hash), true);
        Some(hash)
    }

    /// Whether the password is right. Without a hash it is not, after the same time. Drops `held` at the end of the work, which
    /// continues if the client has disconnected.
    pub(crate) async fn check(&self, presented: Presented<'_>, held: impl Send + 'static) -> bool {
        let fingerprint = presented.fingerprint();
        let turn = self.addresses.take(presented.address.to_canonical()).await;
        // The semaphore is never closed.
        let permit = Arc::clone(&self.room).acquire_owned().await;
        let hash = presented.hash.unwrap_or(NOBODY).to_owned();
        let password = presented.password.to_vec();
        // Thousands may log in at once: clients that are connected already have priority.
        let is_right = blocking::run_in_background(move || {
            let is_right = is_right(&password, &hash);
            drop((permit, turn, held));
            is_right
        })
        .await;
        self.verdicts.note(fingerprint, is_right);
        is_right
    }
}

#[cfg(test)]
mod tests {
    use banyan_runtime::random::SystemRandom;

    use super::*;

    /// Verdicts are remembered, so that not every request pays for a hash: etcd-io/etcd#3223
    #[tokio::test]
    async fn a_password_matches_its_hash_alone() {
        let hash = hash_successor("secret".to_owned(), None, false, &SystemRandom).await;
        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
        let passwords = Passwords::new(1, &SystemRandom);
        let presented = |name, password, hash| Presented {
            address: IpAddr::from([127, 0, 0, 1]),
            name,
            password,
            hash,
        };
        let (right, wrong) = (
            presented("ann", b"secret", Some(&hash)),
            presented("ann", b"Secret", Some(&hash)),
        );
        assert_eq!(passwords.remembered(right), None);
        assert!(passwords.check(right, ()).await && !passwords.check(wrong, ()).await);
        assert_eq!(
            (passwords.remembered(right), passwords.remembered(wrong)),
            (Some(true), Some(false))
        );
        assert!(!passwords.check(presented("bob", b"secret", None), ()).await);
        assert_eq!(
            passwords.remembered(presented("eve", b"secret", None)),
            None,
            "as for a user who exists"
        );
        assert!(PasswordHash::new(NOBODY).is_ok(), "the comparison takes as long");
    }
}
