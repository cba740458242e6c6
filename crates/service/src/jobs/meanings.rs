//! The [meanings](banyan_core::meaning) of sinks and policies as the API shows them, and the warnings about them.

use banyan_api::meaning::Meaning;
use banyan_api::sink::{Route, SinkSettings};
use banyan_core::command::{GroupPolicy, PolicyScope};
use banyan_core::meaning::Meaning as Mark;
use banyan_core::tenant::Qualified;

const TO_CHANGE: &str = "set `meaning` to 0.5";
const TO_DECIDE: &str = "Set `meaning` to 0.4 for that, or to 0.5 to confirm the present rule.";

/// `mark` as the API shows it.
#[must_use]
pub const fn shown(mark: Mark) -> Meaning {
    match mark {
        Mark::V0_4 => Meaning::V0_4,
        Mark::V0_5 => Meaning::V0_5,
    }
}

/// `meaning` as the state has it.
#[must_use]
pub const fn stored(meaning: Meaning) -> Mark {
    match meaning {
        Meaning::V0_4 => Mark::V0_4,
        Meaning::V0_5 => Mark::V0_5,
    }
}

/// The meaning of `policy`, unless it is unknown.
#[must_use]
pub fn of_policy(policy: &GroupPolicy) -> Option<Meaning> {
    policy.meaning.map(shown)
}

/// Whether `settings` have an option that version 0.4 lacks, so that it cannot have stored them.
fn has_option_since_0_5(settings: &SinkSettings) -> bool {
    settings.send_late
        || settings.dead_letters.is_some()
        || settings.batch_items.is_some()
        || settings.single
        || !settings.headers.is_empty()
        || settings.ca.is_some()
}

/// The parameter `sslmode` of a sink to PostgreSQL, if it verifies less than in version 0.4.
fn changed_ssl_mode(settings: &SinkSettings) -> Option<&str> {
    if settings.is_webhook() {
        return None;
    }
    let (_, query) = settings.to.split_once('?')?;
    let mut parameters = query.split('&');
    parameters.find(|parameter| ["sslmode=require", "sslmode=verify-ca"].contains(parameter))
}

/// Warns of the settings of a sink whose effect differs between versions 0.4 and 0.5. `settings` are those that the API shows.
pub(crate) fn sink_warnings(settings: &SinkSettings, route: Option<Route>) -> Vec<String> {
    let ssl_mode = changed_ssl_mode(settings);
    let skips = settings.skip_refused && settings.dead_letters.is_none();
    let mut warnings = Vec::new();
    match settings.meaning {
        Some(Meaning::V0_4) => {
            if let Some(mode) = ssl_mode {
                warnings.push(format!(
                    "to: as in version 0.4, {mode} verifies the certificate and the name of the server. Write verify-full, \
                     which does the same; or for the rule of libpq, {TO_CHANGE}."
                ));
            }
            if skips {
                warnings.push(format!(
                    "skip_refused: as in version 0.4, a refused message is dropped. For a dead letter, set `dead_letters`, or {TO_CHANGE}."
                ));
            }
        }
        None if !has_option_since_0_5(settings) => {
            if let Some(mode) = ssl_mode {
                warnings.push(format!(
                    "to: with {mode}, another server may get the password and the rows. If version 0.4 has stored this sink, \
                     it verified the certificate and the name. Write verify-full for that, or {TO_CHANGE} to confirm the present rule."
                ));
            }
            if skips {
                warnings.push(format!(
                    "skip_refused: a refused message is stored where the readers of dead-letters/# see it. If version 0.4 has \
                     stored this sink, it dropped the message. {TO_DECIDE}"
                ));
            }
            if route == Some(Route::Proxy) {
                warnings.push(format!(
                    "to: the requests pass through a proxy. If version 0.4 has stored this sink, it connected directly. {TO_DECIDE}"
                ));
            }
        }
        _ => {}
    }
    warnings
}

/// As [`sink_warnings`], for a policy. `is_enforced`: whether access rules apply, without which no dead letter is private.
pub(crate) fn policy_warnings(scope: PolicyScope<'_>, policy: &GroupPolicy, is_enforced: bool) -> Vec<String> {
    let has_default_end = policy.idle_timeout_s.is_none();
    let has_letters =
        is_enforced && !policy.is_shared && (policy.dead_letters.is_some() || policy.max_deliveries.is_some());
    let is_unscoped = scope.filter.is_none() && Qualified::of(scope.name).tenant.is_none();
    let letters = policy.dead_letters_of(scope.name);
    let mut warnings = Vec::new();
    match of_policy(policy) {
        Some(Meaning::V0_4) => {
            if has_default_end {
                warnings.push(format!(
                    "idle_timeout_s: as in version 0.4, a group ends with its last member. To keep its messages, set this timeout, \
                     or {TO_CHANGE}."
                ));
            }
            if has_letters {
                warnings.push(format!(
                    "dead_letters: as in version 0.4, all dead letters go to {letters}, even if the members of another group may \
                     read them there. To keep such letters private, {TO_CHANGE}."
                ));
            }
        }
        None if is_unscoped && has_default_end && !policy.is_shared => {
            warnings.push(format!(
                "idle_timeout_s: a group outlives its last member for a day, so the next worker gets old messages. If version 0.4 \
                 has stored this policy, the group ended at once. {TO_DECIDE}"
            ));
            if has_letters {
                warnings.push(format!(
                    "dead_letters: a letter that the members of another group could read goes to dead-letters/private. If version \
                     0.4 has stored this policy, all went to {letters}. {TO_DECIDE}"
                ));
            }
        }
        _ => {}
    }
    warnings
}
