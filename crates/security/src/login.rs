//! From the credentials of a client to its access.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_api::security::{CheckedJwt, CheckedLogin};
use banyan_core::command::Rehash;
use banyan_core::security::{Credential, Directory, EVERYONE, Mode, USER_NAME_BYTES_MAX};
use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::net::tls::certificate::ClientCertificate;
use banyan_runtime::net::tls::validity::Validity;
use banyan_runtime::random::Random;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::access::{Access, Principal};
use crate::attempts::{Attempts, Guess};
use crate::client_validities::ClientValidities;
use crate::diagnosis::Diagnosis;
use crate::generated_password::is_generated;
use crate::jwt::{Cause, TokenCheck};
use crate::keyed_semaphore::KeyedSemaphore;
use crate::login_service::{Addressee, LoginServices};
use crate::password::{Passwords, Presented};
use crate::proof::{Means, Proved};
use crate::rehash::RehashQueue;
use crate::token::check_token;
use crate::uses::Uses;
use crate::{Credentials, Refusal, Rules, UnlistedPage, authorities};

/// A client that connects, or sends a request.
#[derive(Debug, Clone)]
pub struct Login {
    /// What it shows.
    pub credentials: Credentials,
    /// Its client identifier; `None` over HTTP.
    pub client_id: Option<String>,
    /// Its address.
    pub address: IpAddr,
    /// Its certificate.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// Whether the network between can read the credentials.
    pub is_exposed: bool,
    /// The web page that it comes from, if the settings do not list that.
    pub page: Option<Arc<UnlistedPage>>,
}

/// Why a client is not let in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The credentials are of no use: a client does not learn why.
    #[error("the credentials are unknown, wrong or expired, or not valid from this network")]
    Invalid,
    /// It has presented none.
    #[error(
        "credentials are required: a user name with a password, a token, or the certificate of a user who may log in with one"
    )]
    Required,
    /// It is an [`UnlistedPage`], and has proved no user.
    #[error("the web page has sent no valid credentials, and is not listed in the setting cors_origins")]
    Page,
    /// They are for other client identifiers.
    #[error("these credentials are not valid for this client identifier")]
    ClientId,
    /// They are right, but count for nothing at present.
    #[error("the user's tenant is suspended")]
    Suspended,
    /// Too many attempts have failed.
    #[error("too many failed attempts with this user name from this address; wait a minute")]
    TooManyAttempts,
    /// The service that checks the password does not answer.
    #[error("the login service is unavailable, so the password cannot be checked; try again later")]
    Unavailable,
}

/// The access of a client that is let in, or the reason why it is not.
pub type Admitted = Result<Arc<Access>, Box<Diagnosis>>;

/// Settings of a [`Authenticator`].
#[derive(Debug, Clone, Copy)]
pub struct AuthenticatorSettings {
    /// Whether only valid credentials are accepted, even while no rules apply.
    pub requires_credentials: bool,
    /// Whether an MQTT client with a wrong user name or password counts as one that has sent neither.
    pub ignores_wrong_logins: bool,
    /// Whether this is a new cluster in which the rules apply from the beginning.
    pub awaits_administrator: bool,
    /// Number of passwords that are checked at a time.
    pub password_checks_max: usize,
    /// Whether no stranger can read what nodes say to each other.
    pub are_peers_private: bool,
}

/// The cluster, which may have newer information than this node about credentials that seem wrong.
pub trait Cluster: Send + Sync {
    /// Waits until this node has applied everything that is committed, as far as that is possible. Returns whether it has.
    fn catch_up(&self) -> BoxFuture<'_, bool>;

    /// Whether this node has lost contact with a leader that has a quorum.
    fn is_cut_off(&self) -> bool;

    /// Waits until this node has the keys that the provider of `issuer` publishes. The error is a text for operators.
    fn renew_keys(&self, issuer: Arc<str>) -> BoxFuture<'_, Result<(), String>>;
}

/// Lets clients in.
pub struct Authenticator {
    rules: Rules,
    settings: AuthenticatorSettings,
    passwords: Passwords,
    attempts: Attempts,
    /// One password at a time for each address and user name: what the first check has found out, the others need not compute.
    pairs: KeyedSemaphore<(IpAddr, String)>,
    failures: AtomicU64,
    unknown_keys: AtomicU64,
    uses: Uses,
    client_validities: Mutex<ClientValidities>,
    exposed: LogLimit,
    rehashes: RehashQueue,
    services: LoginServices,
    cluster: Arc<dyn Cluster>,
}

impl Authenticator {
    /// Lets clients in by `rules`. `cluster` is consulted before credentials are refused that this node may not know yet.
    #[must_use]
    pub fn new(rules: Rules, settings: AuthenticatorSettings, random: &dyn Random, cluster: Arc<dyn Cluster>) -> Self {
        Self {
            rules: rules.clone(),
            settings,
            passwords: Passwords::new(settings.password_checks_max, settings.are_peers_private, random),
            attempts: Attempts::default(),
            pairs: KeyedSemaphore::new(1),
            failures: AtomicU64::new(0),
            unknown_keys: AtomicU64::new(0),
            uses: Uses::default(),
            client_validities: Mutex::default(),
            exposed: LogLimit::fading(),
            rehashes: RehashQueue::default(),
            services: LoginServices::new(rules, random.next_u64()),
            cluster,
        }
    }

    /// The rules that this node has applied.
    #[must_use]
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The checks of stored users' passwords.
    #[must_use]
    pub const fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// The services that check the passwords of issuers' users.
    #[must_use]
    pub const fn services(&self) -> &LoginServices {
        &self.services
    }

    /// Decides at once, if neither a password has to be checked nor anything to be waited for.
    #[must_use]
    pub fn admit_now(&self, login: &Login) -> Option<Admitted> {
        let directory = self.rules.directory();
        let proved = match self.proof(login, &directory) {
            Proof::None => Err(LoginError::Required),
            Proof::Settled(Some(proved)) => within_bounds(proved, login, &directory),
            Proof::Settled(None) => Err(LoginError::Invalid),
            Proof::Password(_) | Proof::Service(_) => return None,
        };
        match self.may_be_new(&proved, login, &directory) {
            true => None,
            false => Some(self.admit(proved, login, &directory)),
        }
    }

    /// Decides whether the client is let in.
    ///
    /// # Errors
    /// It is not.
    pub async fn admit_later(&self, login: &Login) -> Admitted {
        let (proved, _) = self.prove_by_latest_rules(login).await;
        self.admit(proved, login, &self.rules.directory())
    }

    /// As [`admit_later`](Self::admit_later), for a decision that lasts as long as a connection. `None` if this node does not know the
    /// credentials, and cannot catch up to be sure of that.
    pub async fn admit_surely(&self, login: &Login) -> Option<Admitted> {
        let (proved, is_current) = self.prove_by_latest_rules(login).await;
        (is_current || proved.is_ok()).then(|| self.admit(proved, login, &self.rules.directory()))
    }

    /// Also returns whether the rules of this node were recent enough.
    async fn prove_by_latest_rules(&self, login: &Login) -> (Result<Proved, LoginError>, bool) {
        let (mut proved, mut is_current) = (self.prove(login, Attempt::First).await, true);
        if self.may_be_new(&proved, login, &self.rules.directory()) {
            is_current = self.cluster.catch_up().await;
            if let Some(text) = login.credentials.jwt() {
                // The leader logs a failure.
                let _ = self.renew_keys_for(text).await;
            }
            proved = self.prove(login, Attempt::Again { is_current }).await;
        }
        (proved, is_current)
    }

    async fn renew_keys_for(&self, jwt: &str) -> Result<(), String> {
        let outdated =
            |directory: &Directory| TokenCheck::of(jwt, directory, self.rules.log_time_us()).outdated_issuer();
        let mut changes = self.rules.follow();
        let Some(issuer) = outdated(&self.rules.directory()) else {
            return Ok(());
        };
        // An earlier request may bring the key.
        let arrives = async { while changes.changed().await.is_ok() && outdated(&self.rules.directory()).is_some() {} };
        tokio::select! {
            renewed = self.cluster.renew_keys(issuer) => renewed,
            () = arrives => Ok(()),
        }
    }

    /// Checks a JSON Web Token as a login does, and explains the result.
    pub async fn explain_jwt(&self, text: &str) -> CheckedJwt {
        self.cluster.catch_up().await;
        let renewed = self.renew_keys_for(text).await;
        let directory = self.rules.directory();
        let mut checked = TokenCheck::of(text, &directory, self.rules.log_time_us()).explain(&directory);
        checked
            .warnings
            .extend(renewed.err().map(|error| format!("Cannot fetch the keys: {error}.")));
        checked
    }

    /// Asks a login service as a login does, and explains the result.
    pub async fn explain_login(&self, login: &Login) -> CheckedLogin {
        self.cluster.catch_up().await;
        self.services.explain(login).await
    }

    /// Waits until users with outdated hashes have logged in, and returns the hashes to store instead.
    pub async fn next_rehashes(&self) -> Vec<Rehash> {
        self.rehashes.next(&self.rules, &self.passwords).await
    }

    /// Whether another node may know what the client has presented.
    fn may_be_new(&self, proved: &Result<Proved, LoginError>, login: &Login, directory: &Directory) -> bool {
        let is_unknown = match (proved, &login.certificate) {
            (Err(LoginError::Invalid | LoginError::Suspended), _) => true,
            (Err(LoginError::Required), Some(certificate)) => directory.user(&certificate.name).is_none(),
            _ => false,
        };
        is_unknown && self.must_catch_up(login, directory)
    }

    fn refuse(&self, login: &Login, error: LoginError, directory: &Directory) -> Box<Diagnosis> {
        let diagnosis = Diagnosis::of(login, error, directory, self.rules.log_time_us());
        let is_wrong = !matches!(
            error,
            LoginError::Required | LoginError::Page | LoginError::Suspended | LoginError::Unavailable
        );
        self.failures.fetch_add(is_wrong.into(), Ordering::Relaxed);
        self.unknown_keys
            .fetch_add(diagnosis.has_unknown_key.into(), Ordering::Relaxed);
        self.rules.refuse(Refusal {
            address: login.address.to_string(),
            client: login.client_id.clone(),
            user: diagnosis.user.clone(),
            action: "connect".to_owned(),
            topic: None,
            reason: diagnosis.reason.clone(),
        });
        Box::new(diagnosis)
    }

    /// Number of logins with wrong credentials since the start.
    #[must_use]
    pub fn failure_count(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Number of those with a JSON Web Token whose key the issuer does not have.
    #[must_use]
    pub fn unknown_key_count(&self) -> u64 {
        self.unknown_keys.load(Ordering::Relaxed)
    }

    /// Of the certificates with which clients have logged in here, those that expire next after `now_us`.
    #[must_use]
    pub fn client_validities(&self, now_us: u64) -> Vec<Validity> {
        self.client_validities.lock().current(now_us)
    }

    /// Whether `login` shows the password of `user`.
    pub async fn is_password_of(&self, login: &Login, user: &str) -> bool {
        let proved = self.prove(login, Attempt::First).await;
        proved.is_ok_and(|proved| *proved.credential.user == *user && matches!(proved.means, Means::Password(_)))
    }

    /// Whether nodes send each other the answers of login services. Without accounts there are none.
    #[must_use]
    pub fn shares_login_answers(&self) -> bool {
        self.settings.are_peers_private && self.rules.directory().revision() > 0
    }

    /// Whether wrong credentials are refused.
    fn is_strict(&self, directory: &Directory) -> bool {
        directory.mode() == Mode::Enforce || self.settings.requires_credentials || self.is_waiting_for(directory)
    }

    /// Whether to wait for credentials that this node may not know yet. Even in an open cluster they name the author of a write, and decide
    /// whether an MQTT connection lasts when the rules are switched on. There, a node without a quorum serves local reads at once.
    fn must_catch_up(&self, login: &Login, directory: &Directory) -> bool {
        self.is_strict(directory) || login.client_id.is_some() || !self.cluster.is_cut_off()
    }

    /// Whether only valid credentials are accepted, even while no rules apply.
    #[must_use]
    pub const fn requires_credentials(&self) -> bool {
        self.settings.requires_credentials
    }

    /// Whether no client is admitted, because the first administrator of the cluster does not exist yet.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.is_waiting_for(&self.rules.directory())
    }

    fn is_waiting_for(&self, directory: &Directory) -> bool {
        self.settings.awaits_administrator && !directory.was_enforced()
    }

    fn admit(&self, proved: Result<Proved, LoginError>, login: &Login, directory: &Directory) -> Admitted {
        let proved = proved.or_else(|error| self.without_password(login, error, directory));
        if let (Ok(_), Some(certificate)) = (&proved, &login.certificate)
            && !certificate.is_of_proxy()
        {
            self.client_validities.lock().record(certificate);
        }
        let principal = match proved {
            Ok(proved) => {
                if login.is_exposed
                    && let Some(more) = self.exposed.pass()
                {
                    tracing::warn!(
                        address = %login.address, user = &*proved.credential.user, more,
                        "credentials have arrived without TLS from another machine: others may have read them; use mqtts and https"
                    );
                }
                if let (Means::Password(hash), Some(password)) = (&proved.means, &login.credentials.password) {
                    self.rehashes.add(&proved.credential.user, hash, password);
                }
                Principal::User(proved)
            }
            Err(LoginError::Required) if !self.is_strict(directory) => Principal::Unproven,
            Err(_) if !self.is_strict(directory) => Principal::InvalidCredentials,
            Err(LoginError::Required) if self.admits_anonymous(login, directory) => Principal::Anonymous,
            Err(error) => return Err(self.refuse(login, error, directory)),
        };
        // Wrong credentials are let in while no rules apply, and any page can make some up.
        if !matches!(principal, Principal::User(_))
            && login
                .page
                .as_ref()
                .is_some_and(|page| !page.may_be_anonymous(directory))
        {
            return Err(self.refuse(login, LoginError::Page, directory));
        }
        let access = Access::new(principal, login, &self.rules, self.settings.requires_credentials);
        access.observe_login();
        Ok(access)
    }

    /// An HTTP request without credentials is checked like any other: its answer says what is missing.
    fn admits_anonymous(&self, login: &Login, directory: &Directory) -> bool {
        let has_rights = || directory.role(EVERYONE).is_some_and(|role| !role.rules.is_empty());
        !self.settings.requires_credentials
            && !self.is_waiting_for(directory)
            && (login.client_id.is_none() || has_rights())
    }

    /// The proof of `login` without its user name and password, if the settings ignore them and the client is let in that way. Otherwise
    /// `error`. A refused token stays refused, so that its client gets a new one.
    fn without_password(&self, login: &Login, error: LoginError, directory: &Directory) -> Result<Proved, LoginError> {
        let is_ignored = self.settings.ignores_wrong_logins
            && matches!(error, LoginError::Invalid | LoginError::TooManyAttempts)
            && login.client_id.is_some()
            && login.credentials.token().or(login.credentials.jwt()).is_none();
        if !is_ignored {
            return Err(error);
        }
        match login
            .certificate
            .as_ref()
            .map_or(Proof::None, |certificate| self.proof_of(certificate, directory))
        {
            Proof::Settled(Some(proved)) => within_bounds(proved, login, directory),
            Proof::None if self.admits_anonymous(login, directory) => Err(LoginError::Required),
            _ => Err(error),
        }
    }

    async fn prove(&self, login: &Login, attempt: Attempt) -> Result<Proved, LoginError> {
        let directory = self.rules.directory();
        let proved = match self.proof(login, &directory) {
            Proof::None => return Err(LoginError::Required),
            Proof::Settled(proved) => proved.ok_or(LoginError::Invalid)?,
            Proof::Service(addressee) => match attempt {
                // The name may be that of a stored user whom this node does not know yet.
                Attempt::First => return Err(LoginError::Invalid),
                Attempt::Again { is_current } => {
                    Box::pin(self.services.decide(addressee, &directory, is_current)).await?
                }
            },
            Proof::Password(presented) => {
                if presented.hash.is_none() && !self.is_strict(&directory) {
                    return Err(LoginError::Invalid);
                }
                let is_right = self.is_right(presented).await?;
                let proved = Proved::by_password(&directory, presented.name).filter(|_| is_right);
                proved.ok_or(LoginError::Invalid)?
            }
        };
        within_bounds(proved, login, &directory)
    }

    async fn is_right(&self, presented: Presented<'_>) -> Result<bool, LoginError> {
        let guess = guess_of(presented);
        if let Some(guess) = &guess {
            self.attempts.admit(guess).await?;
        }
        let turn = self
            .pairs
            .take((presented.address.to_canonical(), presented.name.to_owned()))
            .await;
        let is_right = match self.passwords.verdict_now(presented) {
            Some(verdict) => verdict,
            None => self.passwords.check(presented, turn).await,
        };
        if let Some(guess) = &guess {
            self.attempts.settle(guess, is_right);
        }
        Ok(is_right)
    }

    /// What `credentials` prove, as far as that is known without checking a password.
    fn proof<'a>(&self, login: &'a Login, directory: &'a Directory) -> Proof<'a> {
        let credentials = &login.credentials;
        let user = credentials.user.as_deref().filter(|user| !user.is_empty());
        let password = credentials.password.as_deref().filter(|password| !password.is_empty());
        if let Some(text) = credentials.token() {
            return Proof::Settled(self.user_of_token(text, directory).map(Proved::by_token));
        }
        if let Some(text) = credentials.jwt() {
            let verdict = TokenCheck::of(text, directory, self.rules.log_time_us());
            let has_unsplit_roles = verdict.has_unsplit_roles();
            match verdict.result {
                // An imported password may begin like a token.
                Err(Cause::Malformed) => {}
                Err(Cause::Issuer(_)) if Addressee::of(login, directory).is_some() => {}
                result => {
                    return Proof::Settled(
                        result
                            .ok()
                            .map(|credential| Proved::by_jwt(credential, has_unsplit_roles)),
                    );
                }
            }
        }
        if let Some(addressee) = Addressee::of(login, directory) {
            return match self.services.recent(addressee, directory) {
                None if !addressee.is_denied() => Proof::Service(addressee),
                proved => Proof::Settled(proved),
            };
        }
        match (user, password) {
            (None, None) => login
                .certificate
                .as_ref()
                .map_or(Proof::None, |certificate| self.proof_of(certificate, directory)),
            (Some(name), Some(password)) if name.len() <= USER_NAME_BYTES_MAX => {
                let user = directory.user(name).filter(|user| !user.disabled);
                let presented = Presented {
                    address: login.address,
                    name,
                    password,
                    hash: user.and_then(|user| user.password.as_deref()),
                };
                let cached = || self.passwords.verdict_now(presented);
                let verdict = match guess_of(presented) {
                    // Such a name costs no check, so nothing would limit the memory of its guesses.
                    Some(_) if presented.hash.is_none() && !self.is_strict(directory) => None,
                    Some(guess) => self.attempts.look_up(&guess, cached),
                    None => cached(),
                };
                match verdict {
                    Some(true) => Proof::Settled(Proved::by_password(directory, name)),
                    Some(false) => Proof::Settled(None),
                    None => Proof::Password(presented),
                }
            }
            _ => Proof::Settled(None),
        }
    }

    fn proof_of(&self, certificate: &Arc<ClientCertificate>, directory: &Directory) -> Proof<'static> {
        let user = directory.user(&certificate.name);
        let credential = match authorities::issuer_of(certificate, directory) {
            Some(issuer) => authorities::vouched(certificate, issuer, directory, self.rules.log_time_us()),
            None if user.is_some_and(|user| user.certificate && !user.disabled) => {
                directory.credential(&certificate.name, None)
            }
            // A certificate can be required although it proves no user.
            None => return Proof::None,
        };
        Proof::Settled(credential.map(|credential| Proved::by_certificate(credential, certificate)))
    }

    fn user_of_token(&self, text: &str, directory: &Directory) -> Option<Credential> {
        let now_us = self.rules.log_time_us();
        let (token, checked) = check_token(text, directory, now_us);
        let id = checked.ok()?;
        self.note_use(id, directory, now_us);
        directory.credential(&token?.user, Some(id))
    }

    /// Notes that a token is in use, and with it the one that has made it.
    fn note_use(&self, id: &Arc<str>, directory: &Directory, now_us: u64) {
        let mut next = Some(id);
        while let Some(id) = next
            && let Some(token) = directory.token(id)
        {
            self.uses.note(id, token, now_us);
            next = token.parent.as_ref();
        }
    }

    /// The tokens whose use is to be recorded: those of `connected` clients, and of logins since the last call.
    pub fn take_uses(&self, connected: impl Iterator<Item = Credential>) -> Vec<Arc<str>> {
        let (directory, now_us) = (self.rules.directory(), self.rules.log_time_us());
        for id in connected.filter_map(|credential| credential.token) {
            self.note_use(&id, &directory, now_us);
        }
        self.uses.take().into_iter().collect()
    }
}

/// `None` for a generated password. It cannot be guessed, so it is neither counted nor blocked.
fn guess_of(presented: Presented<'_>) -> Option<Guess<'_>> {
    (!is_generated(presented.password)).then(|| Guess::new(presented.address, presented.name, presented.password))
}

fn within_bounds(proved: Proved, login: &Login, directory: &Directory) -> Result<Proved, LoginError> {
    proved.check(directory, login.address, login.client_id.as_deref())?;
    match directory.tenant_of(&proved.credential).is_suspended {
        true => Err(LoginError::Suspended),
        false => Ok(proved),
    }
}

/// A login that this node could not check yet is checked twice.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    /// After the node has tried to catch up.
    Again {
        is_current: bool,
    },
}

/// What credentials prove.
enum Proof<'a> {
    /// The client has presented none.
    None,
    /// Who it is; `None`: the credentials are wrong.
    Settled(Option<Proved>),
    /// This password has to be checked.
    Password(Presented<'a>),
    /// This service has to be asked.
    Service(Addressee<'a>),
}
