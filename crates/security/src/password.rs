//! Checks the passwords of logins. Argon2id is slow on purpose, so few hashes are computed at a time, and verdicts are cached
//! until the password changes: an HTTP request does not pay for one each time.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_runtime::blocking;
use banyan_runtime::random::Random;
use tokio::sync::Semaphore;

use crate::generated_password::matches_fast_hash;
use crate::keyed_semaphore::KeyedSemaphore;
use crate::password_cache::{Check, PasswordCache};
use crate::password_hash::{HashKind, NOBODY, Salt, is_right};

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
    fn check(&self) -> Check {
        Check::new(self.name, self.password, self.hash.unwrap_or(NOBODY))
    }
}

/// Compares passwords with their hashes.
pub struct Passwords {
    /// One permit for each hash that may be computed at a time.
    room: Arc<Semaphore>,
    /// No address can have more than these in the queue for `room`, so that all others come soon.
    addresses: KeyedSemaphore<IpAddr>,
    cache: PasswordCache,
    slow_checks: AtomicU64,
}

impl Passwords {
    /// Computes at most `checks_max` hashes at a time.
    pub(crate) fn new(checks_max: usize, are_peers_private: bool, random: &dyn Random) -> Self {
        Self {
            room: Arc::new(Semaphore::new(checks_max.max(1))),
            addresses: KeyedSemaphore::new(checks_max.max(1)),
            cache: PasswordCache::new(random.next_u64(), are_peers_private),
            slow_checks: AtomicU64::new(0),
        }
    }

    /// The verdict, if it needs no slow hash: the password is a right generated one, or was compared with this hash before.
    pub(crate) fn verdict_now(&self, presented: Presented<'_>) -> Option<bool> {
        match presented.hash {
            Some(hash) if matches_fast_hash(presented.password, hash) => Some(true),
            _ => self.cache.get(presented.check()),
        }
    }

    /// The results of earlier checks.
    #[must_use]
    pub const fn cache(&self) -> &PasswordCache {
        &self.cache
    }

    /// Number of logins since the start whose password had no cached verdict, and was not a right generated one.
    #[must_use]
    pub fn slow_check_count(&self) -> u64 {
        self.slow_checks.load(Ordering::Relaxed)
    }

    /// The hash that supersedes `former`, which is that of `password`. The next login need not compute it again.
    pub(crate) async fn rehash(&self, name: &str, password: Vec<u8>, former: &str, kind: HashKind) -> Option<Arc<str>> {
        let salt = Salt::superseding(former)?;
        if kind == HashKind::Fast {
            return Some(kind.hash(&password, &salt));
        }
        // Behind the logins that wait.
        let _permit = self.room.acquire().await;
        let (hash, password) = blocking::run_in_background(move || (kind.hash(&password, &salt), password)).await;
        self.cache.note(Check::new(name, &password, &hash), true);
        Some(hash)
    }

    /// Whether the password is right. Without a hash it is not, after the same time. Drops `held` at the end of the work, which
    /// continues if the client has disconnected.
    pub(crate) async fn check(&self, presented: Presented<'_>, held: impl Send + 'static) -> bool {
        let check = presented.check();
        let turn = self.addresses.take(presented.address.to_canonical()).await;
        // The semaphore is never closed.
        let permit = Arc::clone(&self.room).acquire_owned().await;
        // Another node may have sent it during the wait.
        if self.cache.get(check) == Some(true) {
            return true;
        }
        self.slow_checks.fetch_add(1, Ordering::Relaxed);
        let hash = presented.hash.unwrap_or(NOBODY).to_owned();
        let password = presented.password.to_vec();
        // Thousands may log in at once: clients that are connected already have priority.
        let is_right = blocking::run_in_background(move || {
            let is_right = is_right(&password, &hash);
            drop((permit, turn, held));
            is_right
        })
        .await;
        self.cache.note(check, is_right);
        is_right
    }
}

#[cfg(test)]
mod tests {
    use banyan_runtime::random::SystemRandom;

    use super::*;
    use crate::{generate_password, hash_now};

    fn presented<'a>(name: &'a str, password: &'a [u8], hash: Option<&'a str>) -> Presented<'a> {
        Presented {
            address: IpAddr::from([127, 0, 0, 1]),
            name,
            password,
            hash,
        }
    }

    /// Verdicts are cached, so that not every request pays for a hash: etcd-io/etcd#3223
    #[tokio::test]
    async fn a_password_matches_its_hash_alone() {
        let hash = hash_now("secret", &SystemRandom);
        let passwords = Passwords::new(1, true, &SystemRandom);
        let (right, wrong) = (
            presented("ann", b"secret", Some(&hash)),
            presented("ann", b"Secret", Some(&hash)),
        );
        assert_eq!(passwords.verdict_now(right), None);
        assert!(passwords.check(right, ()).await && !passwords.check(wrong, ()).await);
        assert_eq!(
            (passwords.verdict_now(right), passwords.verdict_now(wrong)),
            (Some(true), Some(false))
        );
        assert!(!passwords.check(presented("bob", b"secret", None), ()).await);
        assert_eq!(
            passwords.verdict_now(presented("eve", b"secret", None)),
            None,
            "as for a user who exists"
        );
    }

    #[tokio::test]
    async fn only_the_right_generated_password_passes_the_queue_of_guesses() {
        let [password, guess] = [(); 2].map(|()| generate_password(&SystemRandom).into_bytes());
        let hash = HashKind::Fast.hash(&password, &Salt::new(&SystemRandom));
        let passwords = Passwords::new(1, true, &SystemRandom);
        let _busy = passwords.room.acquire().await;
        let verdict = |password| passwords.verdict_now(presented("ann", password, Some(&hash)));
        assert_eq!((verdict(&password), verdict(&guess)), (Some(true), None));
    }
}
