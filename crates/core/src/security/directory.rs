//! All users, roles, tokens and issuers of a cluster, and the rights that follow from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::account::{CLIENT_ID, TENANT};
use super::{
    Action, COMMON_NAME, Claims, ClusterRight, Credential, Issuer, Limits, LoginRouting, Mode, Rights, RightsChanges,
    Role, Rule, RuleSet, Subject, Tenant, Token, User, deciding_rule, former_rules,
};
use crate::feature::{FeatureLevel, HAS_EXPLICIT_RULES};
use crate::topic::TopicName;

/// The role with all rights. It cannot be changed.
pub const ADMIN: &str = "admin";
/// The role of all clients, with or without credentials.
pub const EVERYONE: &str = "everyone";

type TokenKey = (Arc<str>, Option<Arc<str>>, Arc<str>);

/// The users, roles, tokens and issuers of a cluster after one change. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Directory {
    stored_mode: Mode,
    /// Whether the rules are [those of a lower level](former_rules).
    has_former_rules: bool,
    revision: u64,
    revoked: u64,
    rights_changes: RightsChanges,
    /// Revision at which the rules last began or ceased to apply. After a start it can be later than necessary.
    switched: u64,
    users: OrdMap<Arc<str>, Arc<User>>,
    roles: OrdMap<Arc<str>, Arc<Role>>,
    tokens: OrdMap<Arc<str>, Arc<Token>>,
    /// The user, the parent and the identifier of each token.
    tokens_by_user: OrdSet<TokenKey>,
    issuers: OrdMap<Arc<str>, Arc<Issuer>>,
    login_routing: Option<Arc<LoginRouting>>,
    tenants: OrdMap<Arc<str>, Tenant>,
    /// Enabled users with the right `admin` and a way to log in.
    administrators: OrdSet<Arc<str>>,
    /// Number of roles with limits.
    limited_count: usize,
}

impl Default for Directory {
    fn default() -> Self {
        let admin = Role {
            rules: vec![Rule::Cluster(ClusterRight::Admin.into())],
            ..Role::default()
        };
        Self {
            stored_mode: Mode::Open,
            has_former_rules: false,
            revision: 0,
            revoked: 0,
            rights_changes: RightsChanges::default(),
            switched: 0,
            users: OrdMap::new(),
            roles: [(ADMIN, admin), (EVERYONE, Role::default())]
                .into_iter()
                .map(|(name, role)| (Arc::from(name), Arc::new(role)))
                .collect(),
            tokens: OrdMap::new(),
            tokens_by_user: OrdSet::new(),
            issuers: OrdMap::new(),
            login_routing: None,
            tenants: OrdMap::new(),
            administrators: OrdSet::new(),
            limited_count: 0,
        }
    }
}

impl Directory {
    /// The number of users and tokens together.
    #[must_use]
    pub fn account_count(&self) -> usize {
        self.users.len() + self.tokens.len()
    }

    /// Whether the rules apply. A cluster that has rules is never open: it observes them until a mode is chosen.
    #[must_use]
    pub fn mode(&self) -> Mode {
        match self.is_mode_provisional() {
            true => Mode::Observe,
            false => self.stored_mode,
        }
    }

    pub(crate) const fn stored_mode(&self) -> Mode {
        self.stored_mode
    }

    /// Whether the cluster has rules although no mode was chosen. Only lower feature levels let such a state arise.
    #[must_use]
    pub fn is_mode_provisional(&self) -> bool {
        self.stored_mode == Mode::Open && self.has_rules()
    }

    /// Whether it has a user, an issuer, or a role that a new cluster lacks.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        let is_defined = |(name, role): (&Arc<str>, &Arc<Role>)| match &**name {
            ADMIN => false,
            EVERYONE => !role.rules.is_empty() || role.limits != Limits::default(),
            _ => true,
        };
        self.revision > 0 && (!self.users.is_empty() || !self.issuers.is_empty() || self.roles.iter().any(is_defined))
    }

    /// Revision of the last change; 0 before the first.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Revision of the last change that took rights away. A write that was authorized before it is authorized again.
    #[must_use]
    pub const fn revoked(&self) -> u64 {
        self.revoked
    }

    /// Whether the rules have ever applied: enforcing them takes rights away.
    #[must_use]
    pub const fn was_enforced(&self) -> bool {
        self.revoked() > 0
    }

    /// The changes of existing rights; new credentials are none.
    #[must_use]
    pub const fn rights_changes(&self) -> &RightsChanges {
        &self.rights_changes
    }

    /// Revision of the [latest](RightsChanges::latest) change of rights while the rules apply; otherwise 0.
    #[must_use]
    pub fn enforced_revision(&self) -> u64 {
        match self.stored_mode {
            Mode::Enforce => self.rights_changes.latest(),
            Mode::Open | Mode::Observe => 0,
        }
    }

    /// The user `name`.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&Arc<User>> {
        self.users.get(name)
    }

    /// The role `name`.
    #[must_use]
    pub fn role(&self, name: &str) -> Option<&Arc<Role>> {
        self.roles.get(name)
    }

    /// The token with this identifier.
    #[must_use]
    pub fn token(&self, id: &str) -> Option<&Arc<Token>> {
        self.tokens.get(id)
    }

    /// All users, by name.
    #[must_use]
    pub const fn users(&self) -> &OrdMap<Arc<str>, Arc<User>> {
        &self.users
    }

    /// All roles, by name.
    #[must_use]
    pub const fn roles(&self) -> &OrdMap<Arc<str>, Arc<Role>> {
        &self.roles
    }

    /// All tokens, by identifier.
    #[must_use]
    pub const fn tokens(&self) -> &OrdMap<Arc<str>, Arc<Token>> {
        &self.tokens
    }

    /// All tokens of the user `name`, with their identifiers.
    pub fn tokens_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<Token>)> {
        self.tokens_from(name, None)
    }

    /// The tokens of the user `name` that were made with the token `parent`, or without a token; by identifier.
    pub fn tokens_made_with<'a>(
        &'a self,
        name: &'a str,
        parent: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<Token>)> {
        let tokens = self.tokens_from(name, parent);
        tokens.take_while(move |(_, token)| token.parent.as_deref() == parent)
    }

    fn tokens_from<'a>(
        &'a self,
        name: &'a str,
        parent: Option<&str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<Token>)> + use<'a> {
        let first: TokenKey = (name.into(), parent.map(Into::into), "".into());
        let keys = self.tokens_by_user.range(first..);
        keys.take_while(move |(user, ..)| **user == *name)
            .filter_map(|(.., id)| self.tokens.get_key_value(id))
    }

    /// The sign-in tokens that the user `name` has got for a password or a certificate, by identifier.
    pub fn sign_ins_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<Token>)> {
        let tokens = self.tokens_made_with(name, None);
        tokens.filter(|(_, token)| token.is_sign_in())
    }

    /// The issuer `name`.
    #[must_use]
    pub fn issuer(&self, name: &str) -> Option<&Arc<Issuer>> {
        self.issuers.get(name)
    }

    /// All issuers, by name.
    #[must_use]
    pub const fn issuers(&self) -> &OrdMap<Arc<str>, Arc<Issuer>> {
        &self.issuers
    }

    /// The tenants that are suspended or were removed, by name.
    #[must_use]
    pub const fn tenants(&self) -> &OrdMap<Arc<str>, Tenant> {
        &self.tenants
    }

    pub(crate) const fn login_routing(&self) -> Option<&Arc<LoginRouting>> {
        self.login_routing.as_ref()
    }

    /// Enabled users that may do everything and can log in.
    #[must_use]
    pub const fn administrators(&self) -> &OrdSet<Arc<str>> {
        &self.administrators
    }

    /// The credential of a client that has authenticated as the user `name`, with the token `token` if it used one.
    #[must_use]
    pub fn credential(&self, name: &str, token: Option<&str>) -> Option<Credential> {
        let (user, account) = self.users.get_key_value(name)?;
        Some(Credential {
            user: Arc::clone(user),
            created: account.created,
            token: token.map(Into::into),
            tenant: account.tenant.clone(),
            claims: None,
        })
    }

    /// The credential of a client with a valid JSON Web Token or certificate of the issuer `name`.
    #[must_use]
    pub fn vouched(&self, name: &str, subject: &str, claims: Claims) -> Option<Credential> {
        let issuer = self.issuer(name)?;
        Some(Credential {
            user: format!("{name}:{subject}").into(),
            created: issuer.created,
            token: None,
            tenant: issuer.fixed_tenant().cloned(),
            claims: Some(Arc::new(claims)),
        })
    }

    /// Whether the user of `credential`, or its issuer, still exists, if only disabled.
    #[must_use]
    pub fn knows(&self, credential: &Credential) -> bool {
        let created = match credential.issuer() {
            Some(name) => self.issuer(name).map(|issuer| issuer.created),
            None => self.user(&credential.user).map(|user| user.created),
        };
        created == Some(credential.created)
    }

    /// Whether `credential` counts, or would if its tenant were not suspended.
    #[must_use]
    pub fn accepts(&self, credential: &Credential) -> bool {
        self.valid_account(credential).is_some()
    }

    /// As [`valid_account`](Self::valid_account), and `None` while the tenant is suspended. All rights follow from this.
    fn account<'a>(&'a self, credential: &'a Credential) -> Option<Account<'a>> {
        let account = self.valid_account(credential);
        account.filter(|_| !self.tenant_of(credential).is_suspended)
    }

    /// What is stored about the client with `credential`; `None` if something of it is deleted, disabled or revoked, or the
    /// user has another tenant by now.
    fn valid_account<'a>(&'a self, credential: &'a Credential) -> Option<Account<'a>> {
        if !self.knows(credential) {
            return None;
        }
        if let Some(claims) = &credential.claims {
            let (issuer, subject) = credential.user.split_once(':')?;
            let issuer = self.issuer(issuer).filter(|issuer| !issuer.denied.contains(subject))?;
            let is_valid = issuer.not_before_us.is_none_or(|first| claims.issued_at_us >= first)
                && issuer.gives(credential.tenant.as_ref())
                && (issuer.fixed_tenant().is_some() || !self.tenant_of(credential).has_outlived(claims.issued_at_us));
            return is_valid.then_some(Account::Vouched(issuer, claims));
        }
        let user = self
            .user(&credential.user)
            .filter(|user| !user.disabled && user.tenant == credential.tenant)?;
        let Some(id) = &credential.token else {
            return Some(Account::User(user, None));
        };
        let token = self.token(id).filter(|token| token.user == credential.user)?;
        let has_parent = |parent: &Arc<str>| self.token(parent).is_some();
        let is_valid = token.parent.as_ref().is_none_or(has_parent);
        is_valid.then_some(Account::User(user, Some(token)))
    }

    /// The names of the roles of a client, besides [`EVERYONE`]; `None` if its credential does not count any more.
    #[must_use]
    pub fn roles_of(&self, credential: &Credential) -> Option<Vec<Arc<str>>> {
        let account = self.account(credential)?;
        Some(account.roles().cloned().collect())
    }

    /// The roles of a client, with [`EVERYONE`].
    pub(super) fn all_roles_of<'a>(&'a self, credential: &'a Credential) -> impl Iterator<Item = &'a Arc<Role>> {
        let names = self.account(credential).into_iter().flat_map(Account::roles);
        let names = std::iter::once(EVERYONE).chain(names.map(AsRef::as_ref));
        names.filter_map(|name| self.role(name))
    }

    /// Whether any role has limits.
    #[must_use]
    pub const fn has_limits(&self) -> bool {
        self.limited_count > 0
    }

    /// The attributes of a client, as [`roles_of`](Self::roles_of).
    #[must_use]
    pub fn attributes_of(&self, credential: &Credential) -> Option<BTreeMap<String, String>> {
        Some(self.account(credential)?.attributes(credential))
    }

    /// What the client `client_id` may do with `credential`, or without one. `None` if the user or token is deleted or
    /// disabled; one that has expired still has its rights here.
    #[must_use]
    pub fn rights(&self, credential: Option<&Credential>, client_id: &str) -> Option<Rights> {
        let (subject, rules, token) = self.rules(credential, client_id)?;
        Some(self.compile(rules, token, &subject))
    }

    /// The rights that follow from the rules of some roles, within those of `token`.
    fn compile<'a>(
        &self,
        of_roles: impl Iterator<Item = &'a Rule>,
        token: Option<&Arc<Token>>,
        subject: &Subject,
    ) -> Rights {
        let of_tokens = self
            .with_parent(token)
            .map(|token| self.rule_set(&token.rules, subject));
        Rights::new(self.rule_set(of_roles, subject), of_tokens.collect())
    }

    fn rule_set<'a>(&self, rules: impl IntoIterator<Item = &'a Rule>, subject: &Subject) -> Arc<RuleSet> {
        Arc::new(match self.has_former_rules {
            true => RuleSet::new(&former_rules::converted(rules), subject),
            false => RuleSet::new(rules, subject),
        })
    }

    /// `None` if the rights of a client have been the same since `revision`. Otherwise those that it has certainly had all the
    /// time: former rules are not stored, so these follow from its unchanged roles alone.
    #[must_use]
    pub fn lasting_rights(&self, credential: Option<&Credential>, client_id: &str, revision: u64) -> Option<Rights> {
        let is_switched = self.switched > revision;
        if self.stored_mode != Mode::Enforce && !is_switched {
            return None;
        }
        let nothing = || Some(Rights::new(Arc::new(RuleSet::new([], &Subject::default())), Vec::new()));
        let Some((subject, _, token)) = self.rules(credential, client_id) else {
            return nothing();
        };
        let account = credential.and_then(|credential| self.account(credential));
        // A sign-in token has the rights of the credential that it replaces.
        let tokens = || self.with_parent(token).filter(|token| !token.is_sign_in());
        let revisions = account.map(Account::revision).into_iter();
        if revisions
            .chain(tokens().map(|token| token.revision))
            .chain(credential.map(|credential| self.tenant_of(credential).removed))
            .any(|changed| changed > revision)
        {
            return nothing();
        }
        let names = account.into_iter().flat_map(Account::roles).map(AsRef::as_ref);
        let roles = std::iter::once(EVERYONE)
            .chain(names)
            .filter_map(|name| self.role(name));
        let (unchanged, changed): (Vec<_>, Vec<_>) = roles.partition(|role| role.revision <= revision);
        let of_roles = unchanged.into_iter().flat_map(|role| &role.rules);
        (is_switched || !changed.is_empty()).then(|| self.compile(of_roles, token, &subject))
    }

    /// As [`Rights::permit`] of [`rights`](Self::rights), for a single question.
    #[must_use]
    pub fn permits(&self, credential: Option<&Credential>, client_id: &str, action: Action, topic: &TopicName) -> bool {
        let Some((subject, rules, token)) = self.rules(credential, client_id) else {
            return false;
        };
        if self.has_former_rules {
            return self.compile(rules, token, &subject).permit(action, topic);
        }
        let permits = |rule: Option<&Rule>| rule.is_some_and(|rule| !rule.is_denial());
        permits(deciding_rule(rules, &subject, action, topic))
            && self
                .with_parent(token)
                .all(|token| permits(deciding_rule(&token.rules, &subject, action, topic)))
    }

    /// A token, and the one that has made it.
    pub fn with_parent<'a>(&'a self, token: Option<&'a Arc<Token>>) -> impl Iterator<Item = &'a Arc<Token>> {
        let parent = token.and_then(|token| self.token(token.parent.as_ref()?));
        token.into_iter().chain(parent)
    }

    /// The rules of a client, and its token; `None` if its user or token is deleted or disabled.
    fn rules<'a>(
        &'a self,
        credential: Option<&'a Credential>,
        client_id: &str,
    ) -> Option<(Subject, impl Iterator<Item = &'a Rule> + Clone, Option<&'a Arc<Token>>)> {
        let account = match credential {
            Some(credential) => Some(self.account(credential)?),
            None => None,
        };
        let subject = credential.zip(account).map(|(credential, account)| Subject {
            user: Some(credential.user.to_string()),
            client_id: account.names_client(client_id).then(|| client_id.to_owned()),
            attributes: account.attributes(credential),
        });
        let roles = account.into_iter().flat_map(Account::roles).map(AsRef::as_ref);
        let roles: Vec<&str> = std::iter::once(EVERYONE).chain(roles).collect();
        let roles = roles.into_iter().filter_map(|name| self.role(name));
        let rules = roles.flat_map(|role| &role.rules);
        Some((subject.unwrap_or_default(), rules, account.and_then(Account::token)))
    }

    /// The values of placeholders for a client; none if its user or token is deleted or disabled.
    #[must_use]
    pub fn subject(&self, credential: Option<&Credential>, client_id: &str) -> Subject {
        self.rules(credential, client_id)
            .map(|(subject, ..)| subject)
            .unwrap_or_default()
    }

    /// Whether `credential` prescribes this client identifier, so that no other user can claim it.
    #[must_use]
    pub fn names_client(&self, credential: &Credential, client_id: &str) -> bool {
        let account = self.account(credential);
        account.is_some_and(|account| account.names_client(client_id))
    }

    /// Whether `credential` prescribes this client identifier in full. A pattern admits any number of them.
    #[must_use]
    pub fn fixes_client(&self, credential: &Credential, client_id: &str) -> bool {
        self.account(credential).is_some_and(|account| match account {
            Account::User(user, token) => {
                user.bounds.fix_client(client_id) || token.is_some_and(|token| token.bounds.fix_client(client_id))
            }
            Account::Vouched(..) => account.names_client(client_id),
        })
    }

    /// Log time at which `credential` expires, microseconds. A token that is in use does not end by disuse.
    #[must_use]
    pub fn expires_at_us(&self, credential: &Credential) -> Option<u64> {
        match self.account(credential)? {
            Account::User(_, token) => token?.expires_at_us,
            Account::Vouched(_, claims) => Some(claims.expires_at_us),
        }
    }

    fn is_administrator(&self, user: &User) -> bool {
        let can_log_in = user.password.is_some() || user.certificate;
        let has_right = |name: &Arc<str>| self.role(name).is_some_and(|role| role.makes_administrators());
        let tenant = user.tenant.as_deref().or_else(|| user.tenant_attribute());
        let is_enabled = !user.disabled && !self.tenant(tenant).is_suspended;
        is_enabled && can_log_in && user.roles.iter().any(has_right)
    }
}

/// What is stored about a client.
#[derive(Clone, Copy)]
enum Account<'a> {
    /// A user, and the token that acts for it.
    User(&'a Arc<User>, Option<&'a Arc<Token>>),
    /// A user for whom an issuer vouches.
    Vouched(&'a Arc<Issuer>, &'a Claims),
}

impl<'a> Account<'a> {
    fn roles(self) -> impl Iterator<Item = &'a Arc<str>> {
        let (roles, claimed) = match self {
            Self::User(user, _) => (&user.roles, None),
            Self::Vouched(issuer, claims) => (&issuer.roles, Some(issuer.claim_roles.intersection(&claims.roles))),
        };
        roles.iter().chain(claimed.into_iter().flatten())
    }

    /// Revision of the last change of the user or issuer.
    fn revision(self) -> u64 {
        match self {
            Self::User(user, _) => user.revision,
            Self::Vouched(issuer, _) => issuer.revision,
        }
    }

    /// The values of `%{NAME}`.
    fn attributes(self, credential: &Credential) -> BTreeMap<String, String> {
        let mut attributes = match self {
            Self::User(user, _) => user.attributes.clone(),
            Self::Vouched(_, claims) => claims.attributes.clone(),
        };
        attributes.extend(
            credential
                .tenant
                .iter()
                .map(|tenant| (TENANT.to_owned(), tenant.to_string())),
        );
        attributes
    }

    fn token(self) -> Option<&'a Arc<Token>> {
        match self {
            Self::User(_, token) => token,
            Self::Vouched(..) => None,
        }
    }

    fn names_client(self, client_id: &str) -> bool {
        match self {
            Self::User(user, token) => {
                user.bounds.name_client(client_id) || token.is_some_and(|token| token.bounds.name_client(client_id))
            }
            Self::Vouched(issuer, claims) => {
                let is_named = |attribute| claims.attributes.get(attribute).is_some_and(|name| name == client_id);
                issuer.ca.is_some() && is_named(COMMON_NAME) || issuer.login.is_some() && is_named(CLIENT_ID)
            }
        }
    }
}

/// Changes, without checks.
impl Directory {
    /// A directory that has an issuer too, for tests of other crates.
    #[must_use]
    pub fn with_issuer(mut self, name: &str, issuer: Issuer) -> Self {
        self.set_issuer(&name.into(), Some(Arc::new(issuer)));
        self
    }

    /// A directory in which the role `name` has `rules`, to find the effect of that change beforehand.
    #[must_use]
    pub fn with_role(mut self, name: &str, rules: Vec<Rule>) -> Self {
        let role = Role {
            rules,
            ..Role::default()
        };
        self.roles.insert(name.into(), Arc::new(role));
        self
    }

    /// A directory in which the existing user `name` has the roles and attributes of `wanted`, for the same purpose.
    #[must_use]
    pub fn with_roles_of(mut self, name: &str, wanted: &User) -> Self {
        if let Some(user) = self.users.get_mut(name).map(Arc::make_mut) {
            (user.roles, user.attributes) = (wanted.roles.clone(), wanted.attributes.clone());
        }
        self
    }

    /// Reads the rules as a cluster at `level` does.
    pub(crate) fn set_level(&mut self, level: FeatureLevel) {
        self.has_former_rules = level < HAS_EXPLICIT_RULES;
    }

    pub(crate) const fn set(&mut self, mode: Mode, revision: u64, revoked: u64) {
        self.stored_mode = mode;
        self.revision = revision;
        self.revoked = revoked;
    }

    /// Records the latest revision at which the rules can have begun or ceased to apply. Enforcing them takes rights away.
    pub(crate) const fn mark_switched(&mut self) {
        self.switched = match self.stored_mode {
            Mode::Open | Mode::Observe if self.revoked > 0 => self.revision,
            _ => self.revoked,
        };
    }

    /// Records that the last change concerns the existing user or token `name`; `None`: any credential.
    pub(crate) fn mark_rights_changed(&mut self, name: Option<&str>) {
        self.rights_changes.record(name, self.revision);
    }

    pub(crate) fn set_user(&mut self, name: &Arc<str>, user: Option<Arc<User>>) {
        match user.as_ref().filter(|user| self.is_administrator(user)) {
            Some(_) => drop(self.administrators.insert(Arc::clone(name))),
            None => drop(self.administrators.remove(name)),
        }
        match user {
            Some(user) => drop(self.users.insert(Arc::clone(name), user)),
            None => drop(self.users.remove(name)),
        }
    }

    pub(crate) fn set_role(&mut self, name: &Arc<str>, role: Option<Arc<Role>>) {
        let matters = self
            .role(name)
            .into_iter()
            .chain(&role)
            .any(|role| role.makes_administrators());
        let count = |role: Option<&Arc<Role>>| usize::from(role.is_some_and(|role| role.limits != Limits::default()));
        self.limited_count = self.limited_count + count(role.as_ref()) - count(self.role(name));
        match role {
            Some(role) => drop(self.roles.insert(Arc::clone(name), role)),
            None => drop(self.roles.remove(name)),
        }
        if matters {
            self.administrators = self.administrators_among(self.users.keys());
        }
    }

    pub(crate) fn set_tenant(&mut self, name: &Arc<str>, tenant: Option<Tenant>) {
        let former = match tenant {
            Some(tenant) => self.tenants.insert(Arc::clone(name), tenant),
            None => self.tenants.remove(name),
        };
        match [former, tenant].map(|tenant| tenant.is_some_and(|tenant| tenant.is_suspended)) {
            [false, true] => self.administrators = self.administrators_among(self.administrators.iter()),
            [true, false] => self.administrators = self.administrators_among(self.users.keys()),
            _ => {}
        }
    }

    fn administrators_among<'a>(&self, names: impl Iterator<Item = &'a Arc<str>>) -> OrdSet<Arc<str>> {
        let administrators = names.filter(|name| self.user(name).is_some_and(|user| self.is_administrator(user)));
        administrators.cloned().collect()
    }

    pub(crate) fn set_login_routing(&mut self, routing: Option<Arc<LoginRouting>>) {
        self.login_routing = routing;
    }

    pub(crate) fn set_token(&mut self, id: &Arc<str>, token: Option<Arc<Token>>) {
        let key = |token: &Arc<Token>| (Arc::clone(&token.user), token.parent.clone(), Arc::clone(id));
        let (former, new) = (self.tokens.get(id).map(key), token.as_ref().map(key));
        if former != new {
            former.iter().for_each(|key| drop(self.tokens_by_user.remove(key)));
            self.tokens_by_user.extend(new);
        }
        match token {
            Some(token) => drop(self.tokens.insert(Arc::clone(id), token)),
            None => drop(self.tokens.remove(id)),
        }
    }

    pub(crate) fn set_issuer(&mut self, name: &Arc<str>, issuer: Option<Arc<Issuer>>) {
        match issuer {
            Some(issuer) => drop(self.issuers.insert(Arc::clone(name), issuer)),
            None => drop(self.issuers.remove(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Bounds;

    fn role(texts: &[&str]) -> Option<Arc<Role>> {
        let rules = texts.iter().map(|text| text.parse().unwrap()).collect();
        Some(Arc::new(Role {
            rules,
            revision: 1,
            ..Role::default()
        }))
    }

    fn may_read(directory: &Directory, credential: Option<&Credential>, client_id: &str, topic: &str) -> bool {
        let topic = TopicName::parse(topic).unwrap();
        let rights = directory.rights(credential, client_id);
        let is_permitted = rights.is_some_and(|rights| rights.permit(Action::Read, &topic));
        assert_eq!(
            directory.permits(credential, client_id, Action::Read, &topic),
            is_permitted
        );
        is_permitted
    }

    #[test]
    fn rights_follow_from_roles_and_token() {
        let mut directory = Directory::default();
        directory.set_role(&"everyone".into(), role(&["allow read news"]));
        directory.set_role(&"plant".into(), role(&["allow read plant/#", "allow read home/%u/%c"]));
        let user = User {
            roles: ["plant".into()].into(),
            bounds: Bounds {
                client_ids: Some(vec!["oven-*".to_owned()]),
                networks: None,
            },
            ..User::default()
        };
        directory.set_user(&"ann".into(), Some(Arc::new(user.clone())));
        let token = Token {
            hash: [0; 32],
            user: "ann".into(),
            is_minted: false,
            parent: None,
            rules: vec!["allow read plant/7/#".parse().unwrap()],
            bounds: Bounds::default(),
            expires_at_us: None,
            idle_us: None,
            last_used_us: None,
            note: String::new(),
            created_at_us: 0,
            revision: 1,
        };
        directory.set_token(&"t".into(), Some(Arc::new(token)));
        let ann = directory.credential("ann", None).unwrap();
        let with_token = directory.credential("ann", Some("t")).unwrap();
        assert!(may_read(&directory, None, "x", "news") && !may_read(&directory, None, "x", "plant/7"));
        assert!(may_read(&directory, Some(&ann), "x", "news") && may_read(&directory, Some(&ann), "x", "plant/8"));
        assert!(may_read(&directory, Some(&ann), "oven-1", "home/ann/oven-1"));
        assert!(
            !may_read(&directory, Some(&ann), "lamp", "home/ann/lamp"),
            "anybody could be `lamp`"
        );
        assert!(may_read(&directory, Some(&with_token), "x", "plant/7/oven"));
        assert!(!may_read(&directory, Some(&with_token), "x", "plant/8"));
        let disabled = User { disabled: true, ..user };
        directory.set_user(&"ann".into(), Some(Arc::new(disabled)));
        assert!(directory.rights(Some(&with_token), "x").is_none());
    }

    #[test]
    fn an_issuer_vouches_for_its_users() {
        let mut directory = Directory::default();
        directory.set_role(&"plant".into(), role(&["allow read plant/%{line}"]));
        directory.set_role(&"chief".into(), role(&["allow read boss/%u"]));
        let issuer = Issuer {
            claim_roles: ["plant".into()].into(),
            not_before_us: Some(5),
            created: 3,
            ..Issuer::default()
        };
        directory.set_issuer(&"idp".into(), Some(Arc::new(issuer.clone())));
        let claims = |issued_at_us| Claims {
            roles: ["plant".into(), "chief".into()].into(),
            attributes: [("line".to_owned(), "7".to_owned())].into(),
            issued_at_us,
            expires_at_us: 9,
        };
        let ann = directory.vouched("idp", "ann", claims(5)).unwrap();
        assert_eq!((&*ann.user, ann.issuer()), ("idp:ann", Some("idp")));
        assert!(may_read(&directory, Some(&ann), "x", "plant/7") && !may_read(&directory, Some(&ann), "x", "plant/8"));
        assert!(
            !may_read(&directory, Some(&ann), "x", "boss/idp:ann"),
            "not for this issuer to give"
        );
        assert_eq!(directory.expires_at_us(&ann), Some(9));
        let older = directory.vouched("idp", "ann", claims(4)).unwrap();
        assert!(directory.rights(Some(&older), "x").is_none() && directory.knows(&older));
        let another = Issuer { created: 4, ..issuer };
        directory.set_issuer(&"idp".into(), Some(Arc::new(another)));
        assert!(directory.rights(Some(&ann), "x").is_none() && !directory.knows(&ann));
    }

    #[test]
    fn administrators_can_log_in() {
        let mut directory = Directory::default();
        let user = User {
            roles: ["chief".into()].into(),
            ..User::default()
        };
        directory.set_user(&"ann".into(), Some(Arc::new(user.clone())));
        directory.set_role(&"chief".into(), role(&["allow admin"]));
        assert!(directory.administrators().is_empty(), "no password");
        let with_password = User {
            password: Some("hash".into()),
            ..user
        };
        directory.set_user(&"ann".into(), Some(Arc::new(with_password)));
        assert_eq!(directory.administrators().len(), 1);
        directory.set_role(&"chief".into(), role(&["allow operate"]));
        assert!(directory.administrators().is_empty());
    }
}
