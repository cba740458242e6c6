//! The limits of a client's roles. While the cluster observes its rules, they are only recorded.

use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_core::command::Operation;
use banyan_core::security::{Credential, Limits, Mode};
use tokio::time::Instant;

use super::{Access, Refused};
use crate::Rules;

/// A user that has limits.
struct Limited<'a> {
    rules: &'a Rules,
    credential: Credential,
    limits: Limits,
    is_enforced: bool,
}

impl Limited<'_> {
    fn wait(&self) -> Duration {
        let user = self.credential.user_key();
        self.rules.debts().wait(user, self.limits.rates(), Instant::now())
    }
}

impl Access {
    fn limited(&self) -> Option<Limited<'_>> {
        let rules = self.rules.as_ref().filter(|rules| rules.have_limits())?;
        let (directory, credential) = (rules.directory(), self.credential()?);
        Some(Limited {
            rules,
            limits: directory.limits(&credential),
            credential,
            is_enforced: directory.mode() == Mode::Enforce,
        })
    }

    /// The time for which the client must not write, because its user is over its rate. `None` if no rate is enforced.
    #[must_use]
    pub fn wait(&self) -> Option<Duration> {
        let limited = self.limited()?;
        (limited.is_enforced && limited.limits.has_rate()).then(|| limited.wait())
    }

    /// Lets an HTTP request begin to write. Its later writes all pass, as do those over MQTT, whose connection [waits](Self::wait).
    ///
    /// # Errors
    /// The user is over its rate.
    pub fn begin_writing(&self) -> Result<(), Refused> {
        if self.is_writing.load(Ordering::Relaxed) {
            return Ok(());
        }
        if let Some(wait) = self.wait().filter(|wait| !wait.is_zero()) {
            let wait_s = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
            return Err(Refused::TooFast { wait_s });
        }
        self.is_writing.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Counts `operation` against the rates of the user.
    ///
    /// # Errors
    /// As [`begin_writing`](Self::begin_writing).
    pub fn charge(&self, operation: &Operation) -> Result<(), Refused> {
        let Some(limited) = self.limited().filter(|limited| limited.limits.has_rate()) else {
            return Ok(());
        };
        let (writes, bytes) = operation.usage();
        if (writes, bytes) != (0, 0) {
            self.begin_writing()?;
            self.add_debt(&limited, [writes, bytes, 0], "write");
        }
        Ok(())
    }

    /// Counts the `count` filters of a SUBSCRIBE against the rates of the user. The connection then [waits](Self::wait).
    pub fn charge_subscribe(&self, count: usize) {
        if let Some(limited) = self
            .limited()
            .filter(|limited| limited.limits.subscribes_per_s.is_some())
        {
            self.add_debt(&limited, [0, 0, count], "subscribe");
        }
    }

    fn add_debt(&self, limited: &Limited<'_>, usage: [usize; 3], action: &str) {
        let rates = limited.limits.rates();
        // A client that is only observed does not wait, so its debt would grow without end.
        let is_over = !limited.is_enforced && !limited.wait().is_zero() || {
            let (debts, user) = (limited.rules.debts(), limited.credential.user_key());
            !debts.add(user, usage, rates, Instant::now()).is_zero()
        };
        if is_over {
            let rates = rates.into_iter().zip(["writes", "bytes", "subscriptions"]);
            let rates = rates.filter_map(|(rate, unit)| Some(format!("{} {unit}", rate?)));
            let reason = format!("slowed down to {} a second", Vec::from_iter(rates).join(" and "));
            self.record(limited.rules, action.to_owned(), None, reason);
        }
    }

    /// Counts a CONNECT, and returns the time for which it must wait because of a rate. `None`, without counting, if that time would
    /// exceed `wait_max`.
    #[must_use]
    pub fn charge_connect(&self, wait_max: Duration) -> Option<Duration> {
        let Some(limited) = self.limited() else {
            return Some(Duration::ZERO);
        };
        let mut wait = self.wait().unwrap_or_default();
        if let Some(rate) = limited.limits.connects_per_s.filter(|_| wait <= wait_max) {
            let (debts, user, now) = (
                limited.rules.connect_debts(),
                limited.credential.user_key(),
                Instant::now(),
            );
            let own = debts.wait(user, [Some(rate)], now);
            if own.is_zero() || limited.is_enforced && own <= wait_max {
                debts.add(user, [1], [Some(rate)], now);
            }
            // A CONNECT that cannot wait here is counted again when it is held.
            let is_deferred = limited.is_enforced && wait_max.is_zero();
            if !own.is_zero() && !is_deferred {
                let reason = format!("slowed down to {rate} connects a second");
                self.record(limited.rules, "connect".to_owned(), None, reason);
            }
            wait = if limited.is_enforced { wait.max(own) } else { wait };
        }
        (wait <= wait_max).then_some(wait)
    }

    /// The limits that are enforced for the client.
    #[must_use]
    pub fn enforced_limits(&self) -> Limits {
        let limited = self.limited().filter(|limited| limited.is_enforced);
        limited.map(|limited| limited.limits).unwrap_or_default()
    }

    /// Records that the user has reached its `limit` of sessions. Returns the reason.
    pub fn record_sessions(&self, limit: u64) -> String {
        let reason =
            format!("the user has reached its limit of sessions, {limit}; end one, or use its client identifier");
        if let Some(rules) = &self.rules {
            self.record(rules, "connect".to_owned(), None, reason.clone());
        }
        reason
    }

    /// Records that a new session would have been refused. `count_of` returns the number of a user's sessions, with that one.
    pub fn observe_sessions(&self, count_of: impl FnOnce(&Credential) -> u64) {
        if let Some(limited) = self.limited().filter(|limited| !limited.is_enforced)
            && let Some(limit) = limited.limits.sessions
            && count_of(&limited.credential) > limit.get()
        {
            self.record_sessions(limit.get());
        }
    }
}
