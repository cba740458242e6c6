//! Limits the guesses at a chosen password, for each client address and user name. Other addresses are not affected, so an attacker cannot
//! lock out a user.
//!
//! A password counts from the moment at which no cache knows it, because that already tells its sender that it is wrong. It is taken back
//! if it turns out to be right. Once the limit is reached, other passwords must not be looked up in any cache.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::swept_map::SweptMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::LoginError;
use crate::password_cache::Fingerprint;

/// Different passwords in one period.
const GUESSES_MAX: usize = 10;
const PERIOD: Duration = Duration::from_secs(60);
/// The longest wait for the result of the passwords that fill the limit. Their clients may have left.
const TURN_WAIT_MAX: Duration = Duration::from_secs(5);

/// The guesses of the last minute.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Mutex<SweptMap<(IpAddr, String), Guesses>>);

/// A password that an address has sent for a user name.
pub(crate) struct Guess<'a> {
    pair: (IpAddr, String),
    password: &'a [u8],
}

impl<'a> Guess<'a> {
    pub(crate) fn new(address: IpAddr, user: &str, password: &'a [u8]) -> Self {
        let address = match address.to_canonical() {
            // One machine can use all addresses of its network.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        let pair = (address, user.to_owned());
        Self { pair, password }
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::new(&self.pair.1, self.password, "")
    }
}

#[derive(Debug)]
struct Guesses {
    since: Instant,
    /// Each with whether its check has failed.
    passwords: Vec<(Fingerprint, bool)>,
    /// Notified at the end of each check.
    checked: Arc<Notify>,
}

impl Guesses {
    fn have_expired(&self) -> bool {
        self.passwords.is_empty() || self.since.elapsed() >= PERIOD
    }

    fn position(&self, guess: &Guess<'_>) -> Option<usize> {
        let fingerprint = guess.fingerprint();
        self.passwords.iter().position(|(known, _)| *known == fingerprint)
    }

    /// Adds `guess` if it is new. `None` at the limit.
    fn count(&mut self, guess: &Guess<'_>) -> Option<usize> {
        let known = self.position(guess);
        if known.is_none() && self.passwords.len() < GUESSES_MAX {
            self.passwords.push((guess.fingerprint(), false));
            return Some(self.passwords.len() - 1);
        }
        known
    }
}

impl Attempts {
    /// The result of `cached`, which is not called at the limit. Counts `guess` if there is none.
    pub(crate) fn look_up<T>(&self, guess: &Guess<'_>, cached: impl FnOnce() -> Option<T>) -> Option<T> {
        let is_full = |guesses: &Guesses| guesses.passwords.len() >= GUESSES_MAX && !guesses.have_expired();
        if self.0.lock().get(&guess.pair).is_some_and(is_full) {
            return None;
        }
        let found = cached();
        if found.is_none() {
            self.change(guess, |guesses| guesses.count(guess));
        }
        found
    }

    /// Counts `guess`, after which it may be checked in any way. Waits while the limit is reached by passwords that may be right, as
    /// those of many devices with one user name.
    ///
    /// # Errors
    /// [`LoginError::TooManyAttempts`].
    pub(crate) async fn admit(&self, guess: &Guess<'_>) -> Result<(), LoginError> {
        let turn = async {
            loop {
                let next = self.change(guess, |guesses| {
                    if guesses.count(guess).is_some() {
                        return Ok(None);
                    }
                    match guesses.passwords.iter().all(|(_, has_failed)| *has_failed) {
                        true => Err(LoginError::TooManyAttempts),
                        false => Ok(Some(Arc::clone(&guesses.checked).notified_owned())),
                    }
                });
                match next {
                    Ok(Some(checked)) => checked.await,
                    decided => return decided.map(drop),
                }
            }
        };
        timeout(TURN_WAIT_MAX, turn)
            .await
            .unwrap_or(Err(LoginError::TooManyAttempts))
    }

    /// Records the result of a check.
    pub(crate) fn settle(&self, guess: &Guess<'_>, is_right: bool) {
        self.change(guess, |guesses| {
            match guesses.count(guess) {
                Some(at) if is_right => _ = guesses.passwords.swap_remove(at),
                Some(at) => guesses.passwords[at].1 = true,
                None => {}
            }
            guesses.checked.notify_waiters();
        });
    }

    fn change<T>(&self, guess: &Guess<'_>, change: impl FnOnce(&mut Guesses) -> T) -> T {
        let mut pairs = self.0.lock();
        let guesses = pairs
            .entry(guess.pair.clone(), Guesses::have_expired)
            .or_insert_with(|| Guesses {
                since: Instant::now(),
                passwords: Vec::new(),
                checked: Arc::default(),
            });
        if guesses.have_expired() {
            guesses.since = Instant::now();
            guesses.passwords.clear();
        }
        change(guesses)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const PASSWORDS: &[u8; GUESSES_MAX] = b"0123456789";

    fn guess<'a>(address: &str, user: &str, password: &'a [u8]) -> Guess<'a> {
        Guess::new(address.parse().unwrap(), user, password)
    }

    #[tokio::test(start_paused = true)]
    async fn ten_failures_end_the_minute_for_one_pair() {
        let attempts = Attempts::default();
        for password in PASSWORDS.chunks(1) {
            let wrong = guess("2001:db8::1", "ann", password);
            attempts.admit(&wrong).await.unwrap();
            attempts.settle(&wrong, false);
        }
        let is_cached = |address, user| attempts.look_up(&guess(address, user, b"right"), || Some(())).is_some();
        assert!(!is_cached("2001:db8::1", "ann") && !is_cached("2001:db8::2", "ann"));
        assert!(is_cached("2001:db8:0:1::1", "ann") && is_cached("2001:db8::1", "bob"));
        let refused = attempts.admit(&guess("2001:db8::1", "ann", b"right")).now_or_never();
        assert_eq!(refused, Some(Err(LoginError::TooManyAttempts)));
        tokio::time::advance(PERIOD).await;
        assert!(is_cached("2001:db8::1", "ann"));
    }

    #[tokio::test(start_paused = true)]
    async fn guesses_count_before_their_check_and_right_ones_make_room() {
        let (attempts, right) = (Attempts::default(), guess("10.0.0.1", "ann", b"right"));
        for password in PASSWORDS.chunks(1).flat_map(|password| [password; 3]) {
            attempts.look_up(&guess("10.0.0.1", "ann", password), || None::<()>);
        }
        assert_eq!(attempts.look_up(&right, || Some(())), None);
        assert_eq!(attempts.admit(&right).await, Err(LoginError::TooManyAttempts));
        let (admitted, ()) = tokio::join!(attempts.admit(&right), async {
            tokio::task::yield_now().await;
            attempts.settle(&guess("10.0.0.1", "ann", b"0"), true);
        });
        assert_eq!(admitted, Ok(()));
    }
}
