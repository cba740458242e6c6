//! What one client may do, by the latest rules that this node has applied.

mod changes;
mod limits;
mod replies;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use banyan_core::authorize::{Denied, Permit};
use banyan_core::command::{Operation, SecurityChange};
use banyan_core::keep::KeepRules;
use banyan_core::keyspace::Scan;
use banyan_core::party::{Party, PartyMember};
use banyan_core::planted::{Bug, planted};
use banyan_core::security::{Action, ClusterRight, Credential, EVERYONE, Mode, Rights, Rule, Subject, are_covered};
use banyan_core::topic::{SubscriptionFilter, TopicFilter, TopicName, is_of_replies, is_reply};
use parking_lot::{Mutex, RwLock};
use tokio::time::{sleep, timeout};

use self::changes::SeenRevision;
use crate::jwt::SPLIT_ADVICE;
use crate::login_service::Recall;
use crate::proof::{Means, Proved};
use crate::{Login, LoginError, Refusal, Rules, sign_in};

/// Shortest interval at which the end of a feed's credentials is looked for.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

/// The access of one client: of an MQTT connection, or of one HTTP request.
#[derive(Debug)]
pub struct Access {
    /// It can show a newer credential.
    principal: RwLock<Principal>,
    client_id: String,
    address: Option<IpAddr>,
    /// `None`: no rules apply to it.
    rules: Option<Rules>,
    /// Whether it ends with its credentials even while no rules apply.
    requires_credentials: bool,
    /// Whether its writes pass although its user is over its rate.
    is_writing: AtomicBool,
    known: Mutex<Known>,
    seen: SeenRevision,
}

/// Who the client is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Principal {
    /// It has presented no credentials.
    Anonymous,
    /// It has proved who it is.
    User(Proved),
    /// It was let in while no rules applied, and has not proved who it is.
    Unproven,
    /// As [`Unproven`](Self::Unproven), although it has presented credentials: they are wrong.
    InvalidCredentials,
    /// Its credentials were not checked yet.
    Unknown,
}

/// The permissions at one revision of the rules.
#[derive(Debug, Default)]
struct Known {
    /// The last change of any client's rights that `revision` was compared with.
    latest: u64,
    revision: u64,
    permissions: Option<Permissions>,
    expires_at_us: Option<u64>,
    recall: Option<Recall>,
}

/// What the rules say about a client at present.
#[derive(Debug, Clone)]
pub enum Permissions {
    /// No rules apply.
    Unrestricted,
    /// It has these rights.
    Limited(Arc<Rights>),
    /// It may not do anything, and its connection ends.
    Ended(Ended),
}

/// Why a client may not do anything any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Ended {
    /// Its login would be refused by now.
    #[error(
        "the user or token was deleted or disabled, has a new password or tenant, or is limited to other networks or client identifiers; or its tenant is suspended"
    )]
    Revoked,
    /// Its credentials have expired.
    #[error("the credentials have expired")]
    Expired,
    /// The rules apply since it has connected, and it has not proved who it is.
    #[error("the cluster has begun to enforce its rules; connect again with credentials")]
    Unproven,
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// A right is missing.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The client may not do anything any more.
    #[error(transparent)]
    Ended(#[from] Ended),
    /// The user of an HTTP request is over the rate that its roles permit.
    #[error("the user writes faster than its roles permit; try again in {wait_s} s")]
    TooFast {
        /// Seconds until it is within that rate.
        wait_s: u64,
    },
}

/// The topics that a client reads: those of its filters that it may read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readable {
    /// Empty: all topics.
    requested: Vec<TopicFilter>,
    /// `None`: all of them.
    among: Option<Vec<TopicFilter>>,
}

impl Readable {
    /// Reads of `scan`, which selects the topics of the filter, only these.
    #[must_use]
    pub fn narrow(&self, scan: Scan) -> Scan {
        match &self.among {
            Some(filters) if !filters.is_empty() && planted(Bug::P51) => scan,
            Some(filters) => scan.among(filters),
            None => scan,
        }
    }

    /// The filters of what the client may read; `None`: everything.
    #[must_use]
    pub fn among(&self) -> Option<&[TopicFilter]> {
        self.among.as_deref()
    }

    /// A mark of what may be read, for cursors; 0 for everything.
    #[must_use]
    pub fn mark(&self) -> u32 {
        let Some(filters) = &self.among else { return 0 };
        let texts: Vec<_> = filters.iter().map(TopicFilter::as_str).collect();
        let hash = xxhash_rust::xxh3::xxh3_64(texts.join("\n").as_bytes());
        hash as u32 | 1
    }

    /// Whether something may be read that `former` did not contain.
    #[must_use]
    pub fn is_wider_than(&self, former: &Self) -> bool {
        match (&self.among, &former.among) {
            (_, None) => false,
            (None, Some(_)) => true,
            (Some(now), Some(former)) => !are_covered(now, former),
        }
    }

    /// Whether `topic` is one of them.
    #[must_use]
    pub fn contains(&self, topic: &TopicName) -> bool {
        self.filters()
            .is_none_or(|filters| filters.iter().any(|filter| filter.matches(topic)))
    }

    /// Filters that together match exactly these topics; `None`: all topics.
    #[must_use]
    pub fn filters(&self) -> Option<&[TopicFilter]> {
        let requested = Some(self.requested.as_slice()).filter(|requested| !requested.is_empty());
        self.among().or(requested)
    }
}

impl Permissions {
    /// Whether the client may read `topic`.
    #[must_use]
    pub fn may_read(&self, topic: &TopicName) -> bool {
        match self {
            Self::Unrestricted => true,
            Self::Limited(rights) => rights.permit(Action::Read, topic),
            Self::Ended(_) => false,
        }
    }

    /// Whether the client may receive `topic`: also notices about its own session, and replies, of which its subscriptions match
    /// only its own.
    #[must_use]
    pub fn may_receive(&self, topic: &TopicName) -> bool {
        let is_own = topic.as_str().starts_with("$SYS/gap") || is_reply(topic.as_str());
        is_own || self.may_read(topic) || planted(Bug::P14)
    }
}

impl PartyMember for Access {
    fn party(&self) -> Party {
        self.party()
    }
}

impl Access {
    pub(crate) fn new(principal: Principal, login: &Login, rules: &Rules, requires_credentials: bool) -> Arc<Self> {
        Arc::new(Self {
            principal: RwLock::new(principal),
            client_id: login.client_id.clone().unwrap_or_default(),
            address: Some(login.address),
            rules: Some(rules.clone()),
            requires_credentials,
            is_writing: login.client_id.is_some().into(),
            known: Mutex::default(),
            seen: SeenRevision::default(),
        })
    }

    /// An access to which no rules apply: that of the node itself.
    #[must_use]
    pub fn free() -> Arc<Self> {
        Arc::new(Self {
            principal: RwLock::new(Principal::Anonymous),
            client_id: String::new(),
            address: None,
            rules: None,
            requires_credentials: false,
            is_writing: AtomicBool::default(),
            known: Mutex::default(),
            seen: SeenRevision::default(),
        })
    }

    /// The access of a client whose credentials were not checked yet: none.
    #[must_use]
    pub fn nobody() -> Arc<Self> {
        Arc::new(Self {
            principal: RwLock::new(Principal::Unknown),
            client_id: String::new(),
            address: None,
            rules: None,
            requires_credentials: false,
            is_writing: AtomicBool::default(),
            known: Mutex::default(),
            seen: SeenRevision::default(),
        })
    }

    /// How the client has proved who it is.
    #[must_use]
    pub fn credential(&self) -> Option<Credential> {
        match &*self.principal.read() {
            Principal::User(proved) => Some(proved.credential.clone()),
            Principal::Anonymous | Principal::Unproven | Principal::InvalidCredentials | Principal::Unknown => None,
        }
    }

    /// Continues with the newer credential of `other`, which must be of the same user.
    ///
    /// # Errors
    /// It is of another user.
    pub fn renew(&self, other: &Self) -> Result<(), LoginError> {
        let newer = other.principal.read().clone();
        let mut principal = self.principal.write();
        if let (Principal::User(former), Principal::User(newer)) = (&*principal, &newer)
            && former.credential.user_key() != newer.credential.user_key()
        {
            return Err(LoginError::Invalid);
        }
        match newer {
            Principal::User(_) => {
                *principal = newer;
                // Elsewhere it is locked while the other is.
                drop(principal);
                *self.known.lock() = Known::default();
                self.seen.reset();
            }
            Principal::Anonymous => return Err(LoginError::Required),
            // In an open cluster wrong credentials have no effect.
            Principal::Unproven | Principal::InvalidCredentials | Principal::Unknown => {}
        }
        Ok(())
    }

    /// Whether the client uses a token that allows nothing but to read.
    #[must_use]
    pub fn only_reads(&self) -> bool {
        let (Some(credential), Some(rules)) = (self.credential(), &self.rules) else {
            // Without a valid token the request is checked as any other.
            return true;
        };
        let directory = rules.directory();
        let only_reads = |rules: &[Rule]| rules.iter().all(Rule::only_reads);
        match &credential.token {
            Some(id) => directory.token(id).is_none_or(|token| only_reads(&token.rules)),
            None => {
                let roles = directory.roles_of(&credential).unwrap_or_default();
                let mut roles = roles.iter().filter_map(|name| directory.role(name));
                roles.all(|role| only_reads(&role.rules))
            }
        }
    }

    /// Whether it has presented wrong credentials, which do not matter while no rules apply.
    #[must_use]
    pub fn has_invalid_credentials(&self) -> bool {
        *self.principal.read() == Principal::InvalidCredentials
    }

    /// The address of the client; `None` for the node itself.
    #[must_use]
    pub const fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// The name of the user.
    #[must_use]
    pub fn user(&self) -> Option<Arc<str>> {
        self.credential().map(|credential| credential.user)
    }

    /// Revision at which an earlier tenant with the name of its own was removed.
    #[must_use]
    pub fn tenant_removed_at(&self) -> Option<u64> {
        let tenant = self.rules.as_ref()?.directory().tenant_of(&self.credential()?);
        Some(tenant.removed).filter(|revision| *revision > 0)
    }

    /// The values of placeholders for this client.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let of_rules = |rules: &Rules| rules.directory().subject(self.credential().as_ref(), &self.client_id);
        self.rules.as_ref().map(of_rules).unwrap_or_default()
    }

    /// The party for which its use of shared things counts.
    #[must_use]
    pub fn party(&self) -> Party {
        match (self.permissions(), self.credential(), self.address) {
            (Permissions::Limited(rights), ..) if rights.is_admin() => Party::Administrator,
            (_, Some(credential), _) => Party::User(credential.party()),
            (.., Some(IpAddr::V4(address))) => Party::Anonymous(address.to_ipv6_mapped().to_bits()),
            (.., Some(IpAddr::V6(address))) => Party::Anonymous(address.to_bits()),
            (.., None) => Party::Administrator,
        }
    }

    /// What the rules say about the client at present.
    #[must_use]
    pub fn permissions(&self) -> Permissions {
        if self.is_unknown() {
            return Permissions::Ended(Ended::Unproven);
        }
        match self.rules.as_ref().filter(|rules| rules.are_enforced()) {
            Some(rules) => self.permissions_by(rules),
            None => self
                .ended_without_rules()
                .map_or(Permissions::Unrestricted, Permissions::Ended),
        }
    }

    /// The end of its credentials, if this node requires them in every mode.
    fn ended_without_rules(&self) -> Option<Ended> {
        match self.permissions_by(self.rules.as_ref().filter(|_| self.requires_credentials)?) {
            Permissions::Ended(ended) => Some(ended),
            Permissions::Unrestricted | Permissions::Limited(_) => None,
        }
    }

    /// What `rules` say about the client, whether they apply or not.
    fn permissions_by(&self, rules: &Rules) -> Permissions {
        let directory = rules.directory();
        let latest = directory.rights_changes().latest();
        let mut known = self.known.lock();
        let is_changed =
            std::mem::replace(&mut known.latest, latest) != latest && known.revision != self.revision_in(&directory);
        if is_changed && !planted(Bug::P50) || known.permissions.is_none() {
            let credential = self.credential();
            *known = Known {
                latest,
                revision: self.revision_in(&directory),
                permissions: Some(self.authorized_by(rules)),
                expires_at_us: credential.and_then(|credential| directory.expires_at_us(&credential)),
                recall: self.recall(),
            };
        }
        if known.recall.as_ref().is_some_and(Recall::is_due) {
            return Permissions::Ended(Ended::Revoked);
        }
        if known
            .expires_at_us
            .is_some_and(|expires_at_us| expires_at_us <= rules.log_time_us())
        {
            return Permissions::Ended(Ended::Expired);
        }
        known.permissions.clone().unwrap_or(Permissions::Ended(Ended::Revoked))
    }

    /// Present if a remembered answer of a login service has admitted it.
    fn recall(&self) -> Option<Recall> {
        match &*self.principal.read() {
            Principal::User(Proved {
                means: Means::Remembered(recall),
                ..
            }) => Some(recall.clone()),
            _ => None,
        }
    }

    fn authorized_by(&self, rules: &Rules) -> Permissions {
        if self.is_unproven() {
            return Permissions::Ended(Ended::Unproven);
        }
        match rules.rights(self.credential().as_ref(), &self.client_id) {
            Some(rights) if !self.is_outdated(rules) => Permissions::Limited(rights),
            _ => Permissions::Ended(Ended::Revoked),
        }
    }

    /// Whether its access has ended for a reason that apply cannot see in its credential: its password, address or client
    /// identifier is no longer accepted. Also if its tenant is suspended, which may be over when a delayed will is due.
    #[must_use]
    pub fn has_lost_login(&self) -> bool {
        matches!(self.permissions(), Permissions::Ended(_))
            && self.rules.as_ref().is_some_and(|rules| self.is_outdated(rules))
    }

    fn is_outdated(&self, rules: &Rules) -> bool {
        let client_id = Some(self.client_id.as_str()).filter(|client_id| !client_id.is_empty());
        match (&*self.principal.read(), self.address) {
            (Principal::User(proved), Some(address)) => {
                let directory = rules.directory();
                proved.check(&directory, address, client_id).is_err()
                    || directory.tenant_of(&proved.credential).is_suspended
            }
            _ => false,
        }
    }

    /// Whether its credentials were not checked yet: it is no client.
    fn is_unknown(&self) -> bool {
        self.rules.is_none() && *self.principal.read() == Principal::Unknown
    }

    fn is_unproven(&self) -> bool {
        matches!(
            *self.principal.read(),
            Principal::Unproven | Principal::InvalidCredentials
        )
    }

    /// The end of its credentials in log time, if they have one.
    #[must_use]
    pub fn expires_at_us(&self) -> Option<u64> {
        self.rules.as_ref()?.directory().expires_at_us(&self.credential()?)
    }

    /// Resolves when its credentials have expired, or their login service refuses them; never if no rules apply then.
    pub async fn expired(self: Arc<Self>) {
        while let (Some(rules), Some(expires_at_us)) = (&self.rules, self.expires_at_us()) {
            // Log time is an estimate, which can step back.
            let left = Duration::from_micros(expires_at_us.saturating_sub(rules.log_time_us()));
            match self.recall() {
                Some(recall) if !recall.is_due() => drop(timeout(left.max(EXPIRY_INTERVAL), recall.due()).await),
                Some(_) => sleep(EXPIRY_INTERVAL).await,
                None => sleep(left.max(EXPIRY_INTERVAL)).await,
            }
            if let Permissions::Ended(_) = self.permissions() {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    /// Applies `authorize` to the rights of the client; without rules, everything is permitted. Each refusal is recorded.
    fn decide<T>(&self, all: T, authorize: impl FnOnce(&Rights) -> Result<T, Denied>) -> Result<T, Refused> {
        if self.is_unknown() {
            return Err(Ended::Unproven.into());
        }
        let Some(rules) = self.rules.as_ref() else {
            return Ok(all);
        };
        let mode = rules.mode();
        if mode != Mode::Enforce
            && let Some(ended) = self.ended_without_rules()
        {
            return Err(ended.into());
        }
        let permissions = match mode {
            Mode::Open => return Ok(all),
            // The answers are those of an open cluster too.
            Mode::Observe => return self.observe(rules, authorize).map(|()| all),
            Mode::Enforce => self.permissions_by(rules),
        };
        let authorized = match permissions {
            Permissions::Unrestricted => return Ok(all),
            Permissions::Limited(rights) => authorize(&rights).map_err(Refused::from),
            Permissions::Ended(ended) => Err(ended.into()),
        };
        authorized.inspect_err(|refused| self.record_refused(rules, refused))
    }

    /// Records what `authorize` would refuse in the mode `enforce`. Only a missing right over the cluster has an effect, and only once
    /// the cluster has an administrator.
    fn observe<T>(&self, rules: &Rules, authorize: impl FnOnce(&Rights) -> Result<T, Denied>) -> Result<(), Refused> {
        let (rights, ended) = match self.permissions_by(rules) {
            Permissions::Unrestricted => return Ok(()),
            Permissions::Limited(rights) => (Some(rights), None),
            // It would not be connected. Checked against the role `everyone`, its requests show which rights it lacks.
            Permissions::Ended(ended) => (rules.rights(None, &self.client_id), Some(ended)),
        };
        let denied = rights.and_then(|rights| authorize(&rights).err());
        match (ended, &denied) {
            (Some(ended @ (Ended::Revoked | Ended::Expired)), _) => self.record_refused(rules, &ended.into()),
            (_, Some(denied)) => self.record_refused(rules, &denied.clone().into()),
            (_, None) => {}
        }
        match denied {
            Some(denied @ Denied::Cluster(_)) if !rules.directory().administrators().is_empty() => Err(denied.into()),
            _ => Ok(()),
        }
    }

    fn record_refused(&self, rules: &Rules, refused: &Refused) {
        let (action, topic) = match refused {
            Refused::Denied(Denied::Topic { action, topic }) => (action.name().to_owned(), Some(topic.clone())),
            Refused::Denied(Denied::Cluster(right)) => (right.to_string(), None),
            Refused::Denied(Denied::Reply(topic)) => (Action::Event.name().to_owned(), Some(topic.clone())),
            Refused::Ended(_) => ("connect".to_owned(), None),
            Refused::TooFast { .. } => ("write".to_owned(), None),
        };
        self.record(rules, action, topic, refused.to_string());
    }

    fn record(&self, rules: &Rules, action: String, topic: Option<String>, reason: String) {
        let refusal = Refusal {
            address: self.address.map(|address| address.to_string()).unwrap_or_default(),
            client: Some(self.client_id.clone()).filter(|client_id| !client_id.is_empty()),
            user: self.user().as_deref().map(str::to_owned),
            action,
            topic,
            reason: self.with_advice(reason),
        };
        rules.refuse_client(refusal, self.credential().as_ref());
    }

    /// Adds to the `reason` of a refusal the setting that may have cost the client a role.
    #[must_use]
    pub fn with_advice(&self, reason: String) -> String {
        match &*self.principal.read() {
            Principal::User(proved)
                if proved.means
                    == (Means::Token {
                        has_unsplit_roles: true,
                    }) =>
            {
                format!("{reason}; {SPLIT_ADVICE}")
            }
            _ => reason,
        }
    }

    /// Records a subscription that was refused because of the rules.
    pub fn record_filter(&self, filter: &str, reason: &str) {
        if let Some(rules) = &self.rules {
            self.record(
                rules,
                Action::Read.name().to_owned(),
                Some(filter.to_owned()),
                reason.to_owned(),
            );
        }
    }

    /// Records a message that was refused for its topic or its form, whatever the rules.
    pub fn record_message(&self, topic: String, reason: String) {
        if let Some(rules) = &self.rules {
            self.record(rules, "publish".to_owned(), Some(topic), reason);
        }
    }

    /// Records what the rules would refuse of a subscription, while the cluster observes them.
    pub fn observe_filter(&self, filter: &SubscriptionFilter) {
        if self.rules.as_ref().is_some_and(|rules| rules.mode() == Mode::Observe) {
            // It has no effect.
            let _ = self.decide((), |rights| rights.authorize_subscription(filter));
        }
    }

    /// Records that a `deny` would prevent `keeps` from storing an event of `topic`, while the cluster observes its rules.
    pub fn observe_keeping(&self, topic: &TopicName, keeps: &KeepRules) {
        if self.rules.as_ref().is_some_and(|rules| rules.mode() == Mode::Observe) {
            let is_kept = || {
                keeps
                    .matching(topic)
                    .any(|(_, rule)| rule.stores_under(topic, &self.subject()))
            };
            // It has no effect.
            let _ = self.decide((), |rights| match rights.authorize_event(topic) {
                Ok(Permit::EventOnly) if is_kept() => Err(Denied::Topic {
                    action: Action::Put,
                    topic: topic.to_string(),
                }),
                _ => Ok(()),
            });
        }
    }

    /// Records that a client that is connected already would be refused, while the cluster observes its rules.
    pub fn observe_login(&self) {
        let has_rights = |rules: &Rules| {
            let directory = rules.directory();
            directory.role(EVERYONE).is_some_and(|role| !role.rules.is_empty())
        };
        let error = match *self.principal.read() {
            // It would be admitted, and its requests checked.
            Principal::Unproven if self.client_id.is_empty() || self.rules.as_ref().is_some_and(has_rights) => return,
            Principal::Unproven => LoginError::Required,
            Principal::InvalidCredentials => LoginError::Invalid,
            Principal::Anonymous | Principal::User(_) | Principal::Unknown => return,
        };
        if let Some(rules) = self.rules.as_ref().filter(|rules| rules.mode() == Mode::Observe) {
            self.record(rules, "connect".to_owned(), None, error.to_string());
        }
    }

    /// Authorizes a request that changes something.
    ///
    /// # Errors
    /// It is refused.
    pub fn authorize(&self, operation: &Operation) -> Result<Permit, Refused> {
        if matches!(operation, Operation::Security(_)) {
            self.authorize_security(operation)?;
            return Ok(Permit::Full);
        }
        self.authorize_replies(operation)?;
        // The user matters for changes of security alone.
        self.decide(Permit::Full, |rights| rights.authorize(operation, None))
    }

    /// A change of security needs `admin`, unless it concerns only the client's own password or tokens.
    fn authorize_security(&self, operation: &Operation) -> Result<(), Refused> {
        let Some(rights) = self.rights_over_cluster()? else {
            return Ok(());
        };
        if let Operation::Security(change) = operation
            && (self.may_mint(&rights, &change.change) || self.signs_in_or_out(&change.change))
        {
            return Ok(());
        }
        let authorized = rights.authorize(operation, self.user().as_deref());
        authorized.map(drop).map_err(|denied| match operation {
            Operation::Security(change) if self.is_about_own_tokens(&change.change) => {
                Refused::Denied(Denied::Cluster(ClusterRight::Mint))
            }
            _ => Refused::from(denied),
        })
    }

    /// Whether the right `mint` suffices for `change`: it concerns a token of the same user. A token that was made so cannot make
    /// others, and those that it makes are limited by it.
    fn may_mint(&self, rights: &Rights, change: &SecurityChange) -> bool {
        let (Some(rules), Some(credential)) = (&self.rules, self.credential()) else {
            return false;
        };
        let directory = rules.directory();
        let own = credential.token.as_deref().and_then(|id| directory.token(id));
        let bounds = directory.user(&credential.user).map(|user| &user.bounds);
        let bounds = || bounds.into_iter().chain(own.map(|token| &token.bounds));
        // Who chooses a client identifier gets its sessions, and what rules with `%c` permit.
        let may_use = |pattern: &String| {
            let mut lists = bounds().filter(|bounds| bounds.client_ids.is_some()).peekable();
            lists.peek().is_some() && lists.all(|bounds| bounds.name_all_of(pattern))
        };
        let is_limited = match change {
            SecurityChange::AddToken { token, .. } => {
                token.is_minted
                    && token.parent == credential.token
                    && token.bounds.client_ids.iter().flatten().all(may_use)
            }
            _ => true,
        };
        self.is_about_own_tokens(change)
            && is_limited
            && rights.include(ClusterRight::Mint)
            && own.is_none_or(|token| !token.is_minted)
    }

    fn signs_in_or_out(&self, change: &SecurityChange) -> bool {
        let known = self.rules.as_ref().zip(self.credential());
        known.is_some_and(|(rules, credential)| sign_in::permits(&rules.directory(), &credential, change))
    }

    fn is_about_own_tokens(&self, change: &SecurityChange) -> bool {
        let user = self.user();
        match change {
            SecurityChange::AddToken { token, .. } => user.as_ref() == Some(&token.user),
            SecurityChange::DeleteToken(id) => {
                let directory = self.rules.as_ref().map(Rules::directory);
                let token = directory.and_then(|directory| directory.token(id).cloned());
                token.is_some_and(|token| user.as_ref() == Some(&token.user))
            }
            _ => false,
        }
    }

    /// Checks that the client may see the tokens of `user`; `None`: of all.
    ///
    /// # Errors
    /// It may not.
    pub fn require_tokens_of(&self, user: Option<&str>) -> Result<(), Refused> {
        let Some(rights) = self.rights_over_cluster()? else {
            return Ok(());
        };
        let is_own = user.is_some() && user == self.user().as_deref();
        match is_own && rights.include(ClusterRight::Mint) {
            true => Ok(()),
            false => rights.require(ClusterRight::Admin).map(drop).map_err(Refused::from),
        }
    }

    /// Its rights, in whichever mode; `None` while the cluster has no administrator.
    fn rights_over_cluster(&self) -> Result<Option<Arc<Rights>>, Refused> {
        if self.is_unknown() {
            return Err(Ended::Unproven.into());
        }
        let Some(rules) = &self.rules else { return Ok(None) };
        let directory = rules.directory();
        if directory.mode() != Mode::Enforce && directory.administrators().is_empty() {
            return Ok(None);
        }
        if let Permissions::Ended(ended) = self.permissions() {
            return Err(ended.into());
        }
        if self.is_outdated(rules) {
            return Err(Ended::Revoked.into());
        }
        let rights = rules.rights(self.credential().as_ref(), &self.client_id);
        rights.map(Some).ok_or(Refused::Ended(Ended::Revoked))
    }

    /// Whether the client has `right`. Unlike [`require`](Self::require), this records no refusal.
    #[must_use]
    pub fn has(&self, right: ClusterRight) -> bool {
        let rights = self.rights_over_cluster();
        rights.is_ok_and(|rights| rights.is_none_or(|rights| rights.include(right)))
    }

    /// Checks that the client has `right`. Once the cluster has an administrator, that applies in every mode.
    ///
    /// # Errors
    /// It has not.
    pub fn require(&self, right: ClusterRight) -> Result<(), Refused> {
        self.decide((), |rights| rights.require(right).map(drop))
    }

    /// Checks that the client may read the metrics. As for the topics of `$SYS`, the mode `observe` only records a refusal.
    ///
    /// # Errors
    /// It may not.
    pub fn require_metrics(&self) -> Result<(), Refused> {
        match self.require(ClusterRight::Monitor) {
            Err(Refused::Denied(_)) if !self.rules.as_ref().is_some_and(Rules::are_enforced) => Ok(()),
            required => required,
        }
    }

    /// Checks that the client may do `action` with `topic`.
    ///
    /// # Errors
    /// It may not.
    pub fn require_topic(&self, action: Action, topic: &TopicName) -> Result<(), Refused> {
        self.decide((), |rights| match rights.permit(action, topic) {
            true => Ok(()),
            false => Err(Denied::Topic {
                action,
                topic: topic.to_string(),
            }),
        })
    }

    /// Checks that the client may read all topics of a view of `filter`. The refusal does not show the filter.
    ///
    /// # Errors
    /// It may not.
    pub fn require_whole_view(&self, filter: &TopicFilter) -> Result<(), Refused> {
        self.decide((), |rights| match rights.permit_all(Action::Read, filter) {
            true => Ok(()),
            false => Err(Denied::Topic {
                action: Action::Read,
                topic: "all topics of the view; a query of objects counts and groups those that you may read"
                    .to_owned(),
            }),
        })
    }

    /// Checks that a client without credentials may read something of `filter`, or of everything: an empty list would not show that
    /// they are missing. All others get what they may read.
    ///
    /// # Errors
    /// It may read nothing.
    pub fn require_some(&self, filter: Option<&TopicFilter>) -> Result<(), Refused> {
        let all = TopicFilter::parse("#").ok();
        match (self.credential(), filter.or(all.as_ref())) {
            (None, Some(filter)) => self.require_part_of(filter),
            _ => Ok(()),
        }
    }

    /// # Errors
    /// The client may read nothing of `filter`.
    pub fn require_part_of(&self, filter: &TopicFilter) -> Result<(), Refused> {
        let filter = SubscriptionFilter::Plain(filter.clone());
        self.decide((), |rights| rights.authorize_subscription(&filter))
    }

    /// # Errors
    /// The client may write nothing in `subtree`.
    pub fn require_some_write(&self, subtree: &TopicName) -> Result<(), Refused> {
        self.decide((), |rights| rights.authorize_some_write(subtree))
    }

    /// Whether a copy of `filters` as of `revision` may have been read with other rights than the client has now.
    #[must_use]
    pub fn has_other_rights_than_at<'a>(
        &self,
        revision: u64,
        filters: impl IntoIterator<Item = &'a TopicFilter>,
    ) -> bool {
        // A copy of revision 0 is empty.
        let Some(rules) = self.rules.as_ref().filter(|_| revision > 0) else {
            return false;
        };
        let lasting = rules
            .directory()
            .lasting_rights(self.credential().as_ref(), &self.client_id, revision);
        lasting.is_some_and(|rights| {
            !filters
                .into_iter()
                .all(|filter| rights.permit_all(Action::Read, filter))
        })
    }

    /// What the client may read of `filter`; `None`: all of it.
    #[must_use]
    pub fn among(&self, filter: &TopicFilter) -> Option<Vec<TopicFilter>> {
        if is_of_replies(filter) {
            let own = self.own_replies(filter);
            return (own.as_ref() != Some(filter)).then(|| Vec::from_iter(own));
        }
        match self.permissions() {
            Permissions::Unrestricted => None,
            Permissions::Limited(rights) => {
                let readable = rights.readable(filter);
                (readable != [filter.clone()]).then_some(readable)
            }
            Permissions::Ended(_) => Some(Vec::new()),
        }
    }

    /// What the client may read of `filter`; without one, of everything.
    #[must_use]
    pub fn readable(&self, filter: Option<&TopicFilter>) -> Readable {
        let all = TopicFilter::parse("#").ok();
        Readable {
            among: filter.or(all.as_ref()).and_then(|filter| self.among(filter)),
            requested: filter.into_iter().cloned().collect(),
        }
    }

    /// The topics that match one of `filters` and that the client may read; without filters, all that it may read.
    #[must_use]
    pub fn readable_of_any(&self, filters: &[TopicFilter]) -> Readable {
        if filters.len() <= 1 {
            return self.readable(filters.first());
        }
        let parts = |filter: &TopicFilter| self.among(filter).unwrap_or_else(|| vec![filter.clone()]);
        let among: Vec<_> = filters.iter().flat_map(parts).collect();
        Readable {
            among: (among != filters).then_some(among),
            requested: filters.to_vec(),
        }
    }
}
