//! Logins that the service of an issuer checks.
//!
//! A node asks the service at each login, unless it has an answer of the last minute. If the service fails or is slow, the last answer
//! for that client and password counts, or else the user's last one, until the issuer's grace after its expiry. Without one the client is
//! told "unavailable". A refusal ends all remembered answers for its password, and the access that they have given.
//!
//! | module | responsibility |
//! |---|---|
//! | `addressee` | which service a password may be sent to |
//! | `calls` | the bounds of calls |
//! | `grant` | what an answer permits |
//! | `answers` | the last answers, shared between nodes |
//! | `recall` | the end of the access that a remembered answer has given |

mod addressee;
mod answers;
mod calls;
mod grant;
mod recall;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::security::CheckedLogin;
use banyan_core::security::{Credential, Directory};
use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::swept_map::SweptMap;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

pub(crate) use self::addressee::Addressee;
use self::answers::{Answer, Answers, Key};
pub use self::answers::{AnswersCursor, AnswersPage};
pub use self::calls::{CallService, ServiceResponse};
use self::calls::{Calls, Outcome};
use self::grant::Grant;
pub(crate) use self::recall::Recall;
use crate::attempts::Attempts;
use crate::proof::{Means, Proved};
use crate::{Login, LoginError, Rules};

/// An answer spares further calls for this long, microseconds. Clients of HTTP send their password with each request.
const FRESH_US: u64 = 60 * 1_000_000;
/// A known client waits this long for a new answer.
const KNOWN_WAIT_MAX: Duration = Duration::from_secs(2);
/// After a failed call for a known client, its logins cause no call for this long.
const PAUSE: Duration = Duration::from_secs(10);
/// A failure is reported for this long.
const FAILURE_SHOWN: Duration = Duration::from_secs(60);

/// The failure of a service whose requests cannot be signed.
pub const SECRET_MISSING: &str = "its secret is missing, as after a restore; give it to `issuer set --secret-file`";

/// The login services of all issuers; cheap to clone.
#[derive(Clone)]
pub struct LoginServices(Arc<Inner>);

struct Inner {
    rules: Rules,
    calls: Calls,
    answers: Mutex<Answers>,
    attempts: Attempts,
    /// The end of the [`PAUSE`] of each client.
    paused: Mutex<SweptMap<Key, Instant>>,
    /// The last failure of each issuer.
    failures: Mutex<BTreeMap<Arc<str>, (Instant, String)>>,
    failure_log: LogLimit,
}

impl LoginServices {
    /// `epoch` differs at each start.
    pub(crate) fn new(rules: Rules, epoch: u64) -> Self {
        Self(Arc::new(Inner {
            rules,
            calls: Calls::new(),
            answers: Mutex::new(Answers::new(epoch)),
            attempts: Attempts::default(),
            paused: Mutex::default(),
            failures: Mutex::default(),
            failure_log: LogLimit::fading(),
        }))
    }

    /// Calls services with `call`, as long as the caller keeps it.
    pub fn call_with(&self, call: &Arc<CallService>) {
        let _ = self.0.calls.call.set(Arc::downgrade(call));
    }

    /// Whether any issuer has a service.
    #[must_use]
    pub fn are_in_use(&self) -> bool {
        self.0.rules.directory().login_services().next().is_some()
    }

    /// The proof by an answer that makes a call needless.
    pub(crate) fn recent(&self, addressee: Addressee<'_>, directory: &Directory) -> Option<Proved> {
        let (now_us, address) = (self.0.rules.log_time_us(), addressee.login.address.to_canonical());
        let is_paused = self
            .0
            .paused
            .lock()
            .get(&addressee.key())
            .is_some_and(|until| Instant::now() < *until);
        let is_fresh = |answer: &Answer| {
            let fresh_us = answer.grant.as_ref().map_or(0, |grant| FRESH_US.min(grant.lifetime_us));
            now_us < answer.at_us.saturating_add(fresh_us) && answer.address == address
        };
        let cached = || self.remembered(addressee, directory, |own| is_paused || own.is_some_and(is_fresh));
        match addressee.has_generated_password() {
            true => cached(),
            false => self.0.attempts.look_up(&addressee.guess(), cached),
        }
    }

    /// Asks the service. Only a node that `is_current` does: any other might send the password of a stored user that it does not know.
    pub(crate) async fn decide(
        &self,
        addressee: Addressee<'_>,
        directory: &Directory,
        is_current: bool,
    ) -> Result<Proved, LoginError> {
        let (attempts, guess) = (&self.0.attempts, addressee.guess());
        let is_known = || self.remembered(addressee, directory, |_| true).is_some();
        // An unknown generated password counts too: the service must not get any number of calls.
        if !(addressee.has_generated_password() && is_known()) {
            attempts.admit(&guess).await?;
        }
        let is_known = is_known();
        if is_known {
            attempts.settle(&guess, true);
        }
        let proved = self.consult(addressee, directory, is_current, is_known).await;
        // Also if the service is down: the answer still shows that this is not the remembered password.
        attempts.settle(&guess, proved.is_ok());
        proved
    }

    async fn consult(
        &self,
        addressee: Addressee<'_>,
        directory: &Directory,
        is_current: bool,
        is_known: bool,
    ) -> Result<Proved, LoginError> {
        let remembered = || self.remembered(addressee, directory, |_| true);
        let has_grace = addressee.service.grace_us > 0;
        let outcome = match (is_current, is_known && has_grace) {
            (false, _) => None,
            (true, false) => Some(self.ask(addressee, false).await),
            (true, true) => timeout(KNOWN_WAIT_MAX, self.ask(addressee, true)).await.ok(),
        };
        match outcome {
            Some(Ok(answer)) => credential(addressee, &answer, directory, self.0.rules.log_time_us())
                .map(Proved::by_token)
                .ok_or(LoginError::Invalid),
            None | Some(Err(LoginError::Unavailable)) => {
                let proved = remembered().filter(|_| has_grace).ok_or(LoginError::Unavailable)?;
                let (now, mut paused) = (Instant::now(), self.0.paused.lock());
                *paused.entry(addressee.key(), |until| *until <= now).or_insert(now) = now + PAUSE;
                Ok(proved)
            }
            Some(Err(error)) => Err(error),
        }
    }

    /// The proof by the client's own answer, or else by the newest for another client identifier. `None` unless it `is_wanted` in view
    /// of the client's own answer.
    fn remembered(
        &self,
        addressee: Addressee<'_>,
        directory: &Directory,
        is_wanted: impl FnOnce(Option<&Answer>) -> bool,
    ) -> Option<Proved> {
        let (key, holder, password) = (addressee.key(), addressee.holder(), addressee.fingerprint());
        let now_us = self.0.rules.log_time_us();
        // Held until the recall is registered, so that it misses no refusal.
        let mut answers = self.0.answers.lock();
        let own = answers.get(key, password);
        // A service may accept a password only with certain client identifiers.
        if own.as_ref().is_some_and(|own| own.grant.is_none()) || !is_wanted(own.as_deref()) {
            return None;
        }
        let mut candidates = own.into_iter().chain(answers.newest_of(holder, password));
        candidates.find_map(|answer| {
            Some(Proved {
                credential: credential(addressee, &answer, directory, now_us)?,
                means: Means::Remembered(answers.recall(key, &answer)),
            })
        })
    }

    async fn ask(&self, addressee: Addressee<'_>, is_known: bool) -> Outcome {
        let (services, name, issuer) = (self.clone(), Arc::clone(addressee.name), Arc::clone(addressee.issuer));
        let (key, password, holder) = (addressee.key(), addressee.fingerprint(), addressee.holder());
        let (address, grace_us) = (addressee.login.address.to_canonical(), addressee.service.grace_us);
        // The time of a revocation comes from the administrator's clock, which may be ahead.
        let now_us = self.0.rules.log_time_us();
        let at_us = issuer.not_before_us.unwrap_or(0).clamp(now_us, now_us + FRESH_US);
        let record = move |response: ServiceResponse| {
            let granted = response.and_then(|answer| answer.map(|answer| Grant::of(answer, &issuer)).transpose());
            let grant = granted
                .map_err(|error| services.fail(&name, error))?
                .map(|(grant, _)| grant);
            let mut answer = Answer {
                password,
                address,
                at_us,
                until_us: 0,
                grant,
                holder: None,
            };
            let Some(grant) = &answer.grant else {
                // A late refusal also ends the answers that were given while it was awaited.
                answer.at_us = at_us.max(services.0.rules.log_time_us());
                services.0.answers.lock().refuse(key, answer, now_us);
                return Err(LoginError::Invalid);
            };
            answer.until_us = at_us.saturating_add(grant.lifetime_us).saturating_add(grace_us);
            answer.holder = Some(holder);
            let answer = Arc::new(answer);
            services.0.answers.lock().add(key, Arc::clone(&answer), now_us);
            Ok(answer)
        };
        let outcome = self.0.calls.join(addressee, is_known, record).await;
        outcome.unwrap_or_else(|| Err(self.fail(addressee.name, "more clients log in than it answers".to_owned())))
    }

    fn fail(&self, issuer: &Arc<str>, error: String) -> LoginError {
        if let Some(more) = self.0.failure_log.pass() {
            tracing::warn!(
                issuer = &**issuer,
                error,
                more,
                "a login service fails; only known clients can log in"
            );
        }
        self.0
            .failures
            .lock()
            .insert(Arc::clone(issuer), (Instant::now(), error));
        LoginError::Unavailable
    }

    /// Describes the services that have failed within the last minute, and those for whose name `lacks_secret` is true.
    #[must_use]
    pub fn failures(&self, lacks_secret: impl Fn(&str) -> bool) -> Option<String> {
        let directory = self.0.rules.directory();
        let names = directory.login_services().map(|(name, _)| name);
        let unsigned = Vec::from_iter(names.filter(|name| lacks_secret(name)));
        let mut failures = self.0.failures.lock();
        failures.retain(|_, (at, _)| at.elapsed() < FAILURE_SHOWN);
        let mut errors = BTreeMap::from_iter(failures.iter().map(|(name, (_, error))| (name, error.as_str())));
        errors.extend(unsigned.into_iter().map(|name| (name, SECRET_MISSING)));
        let texts = errors
            .iter()
            .map(|(name, error)| format!("the login service of issuer {name}: {error}"));
        Some(Vec::from_iter(texts).join("; ")).filter(|text| !text.is_empty())
    }

    /// Asks the service about `login`, and explains its answer. Nothing is remembered or counted.
    pub(crate) async fn explain(&self, login: &Login) -> CheckedLogin {
        let directory = self.0.rules.directory();
        let Some(addressee) = Addressee::of(login, &directory) else {
            return CheckedLogin {
                cause: Some("no service is asked: the name selects none (see `issuer set --login-default`), is of a stored user or is unusable, or the password is empty or a token".to_owned()),
                ..CheckedLogin::default()
            };
        };
        let checked = self.check(addressee, &directory).await;
        CheckedLogin {
            issuer: Some(addressee.name.to_string()),
            ..checked.unwrap_or_else(|cause| CheckedLogin {
                cause: Some(cause),
                ..CheckedLogin::default()
            })
        }
    }

    async fn check(&self, addressee: Addressee<'_>, directory: &Directory) -> Result<CheckedLogin, String> {
        let failed = |error| format!("the service fails: {error}");
        let Some(answer) = self.0.calls.post(addressee).await.map_err(failed)? else {
            return Ok(CheckedLogin {
                cause: Some("the service refuses the user or its password".to_owned()),
                refused: true,
                ..CheckedLogin::default()
            });
        };
        let (grant, others) = Grant::of(answer, addressee.issuer).map_err(failed)?;
        let denied = "the issuer denies this user";
        let credential = grant
            .credential(addressee, directory, u64::MAX, u64::MAX)
            .ok_or(denied)?;
        if directory.tenant_of(&credential).is_suspended {
            return Err(LoginError::Suspended.to_string());
        }
        let roles = directory.roles_of(&credential).ok_or(denied)?;
        let others = Some(Vec::from_iter(others).join(", ")).filter(|others| !others.is_empty());
        Ok(CheckedLogin {
            roles: roles.iter().map(ToString::to_string).collect(),
            user: Some(credential.user.to_string()),
            tenant: credential.tenant.as_deref().map(str::to_owned),
            attributes: directory.attributes_of(&credential).unwrap_or_default(),
            expires_in: Some(grant.lifetime_us / 1_000_000),
            warnings: Vec::from_iter(
                others.map(|roles| format!("The issuer may not give these roles (--claim-role): {roles}.")),
            ),
            ..CheckedLogin::default()
        })
    }

    /// The answers that this node has learnt after `cursor`, for another node.
    #[must_use]
    pub fn page(&self, cursor: AnswersCursor) -> AnswersPage {
        self.0.answers.lock().page(cursor)
    }

    /// The memory of the remembered answers, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.answers.lock().bytes()
    }

    /// Lets the remembered answers take at most `bytes_max`.
    pub fn restrict(&self, bytes_max: usize) {
        self.0.answers.lock().restrict(bytes_max);
    }

    /// Learns from a page of another node.
    pub fn learn(&self, page: AnswersPage) {
        self.0.answers.lock().learn(page, self.0.rules.log_time_us());
    }
}

/// The credential that `answer` gives at `now_us`. After its expiry, that lasts one lifetime at a time, until the end of the grace.
fn credential(addressee: Addressee<'_>, answer: &Answer, directory: &Directory, now_us: u64) -> Option<Credential> {
    let grant = answer.grant.as_ref()?;
    let mut expires_at_us = answer.at_us.saturating_add(grant.lifetime_us);
    if expires_at_us <= now_us {
        let grace_end_us = expires_at_us.saturating_add(addressee.service.grace_us);
        expires_at_us = grace_end_us.min(now_us.saturating_add(grant.lifetime_us));
    }
    let credential = grant.credential(addressee, directory, answer.at_us, expires_at_us)?;
    (expires_at_us > now_us && directory.accepts(&credential)).then_some(credential)
}
