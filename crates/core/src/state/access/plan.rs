//! What a change of security writes.

use std::sync::Arc;

use super::SecurityRefusal;
use crate::command::SecurityChange;
use crate::feature::FeatureLevel;
use crate::keyspace::security::{SecurityRow, SecuritySettings};
use crate::limits::{
    RULES_PER_ROLE_MAX, RULES_PER_TOKEN_MAX, SECURITY_ISSUERS_MAX, SECURITY_ROLES_MAX, SECURITY_TOKENS_MAX,
    SECURITY_USERS_MAX,
};
use crate::security::{ADMIN, ClusterRight, Directory, EVERYONE, Issuer, Limits, Role, Rule, Token, User};
use crate::share::has_room;
use crate::state::former::{ENDS_LOGINS, HAS_FORMER_PASSWORDS, SHARES_TOKENS};

/// How long an expired token is kept at least, log time.
const EXPIRED_TOKENS_KEPT_US: u64 = 24 * 3600 * 1_000_000;
/// Number of expired tokens that are removed at a time, to make room for others.
const EXPIRED_TOKENS_CHUNK: usize = 1_000;

/// The rows that a change writes, and what it does to existing credentials.
pub(super) struct SecurityPlan {
    pub(super) rows: Vec<SecurityRow>,
    /// Whether it takes rights away.
    pub(super) revokes: bool,
    /// Whether it only creates something new.
    pub(super) is_new: bool,
}

impl From<SecurityRow> for SecurityPlan {
    fn from(row: SecurityRow) -> Self {
        Self {
            rows: vec![row],
            revokes: false,
            is_new: false,
        }
    }
}

impl SecurityPlan {
    fn revoking(self, revokes: bool) -> Self {
        Self { revokes, ..self }
    }

    fn creating(self, is_new: bool) -> Self {
        Self { is_new, ..self }
    }
}

impl Directory {
    /// The revision that the condition of `change` is compared with.
    pub(super) fn revision_of(&self, change: &SecurityChange) -> Option<u64> {
        match change {
            SecurityChange::SetMode(_)
            | SecurityChange::Tenant(..)
            | SecurityChange::UseTokens(_)
            | SecurityChange::SetKeys { .. }
            | SecurityChange::Rehash(_) => Some(self.revision()),
            SecurityChange::PutUser { name, .. }
            | SecurityChange::SetPassword { name, .. }
            | SecurityChange::DeleteUser(name) => self.user(name).map(|user| user.revision),
            SecurityChange::PutRole { name, .. } | SecurityChange::DeleteRole(name) => {
                self.role(name).map(|role| role.revision)
            }
            SecurityChange::AddToken { id, .. } | SecurityChange::DeleteToken(id) => {
                self.token(id).map(|token| token.revision)
            }
            SecurityChange::PutIssuer { name, .. } | SecurityChange::DeleteIssuer(name) => {
                self.issuer(name).map(|issuer| issuer.revision)
            }
        }
    }

    /// The rows that `change` writes; `None` if what it names does not exist.
    pub(super) fn plan(
        &self,
        change: &SecurityChange,
        revision: u64,
        now_us: u64,
        level: FeatureLevel,
    ) -> Result<Option<SecurityPlan>, SecurityRefusal> {
        if !change.is_within_limits() {
            return Err(SecurityRefusal::TooLong);
        }
        let mut planned = match change {
            SecurityChange::SetMode(mode) => SecurityRow::Settings(SecuritySettings {
                mode: *mode,
                ..self.settings()
            })
            .into(),
            SecurityChange::PutUser {
                name,
                user,
                keeps_password,
            } => self.plan_user(name, user, *keeps_password, revision)?,
            SecurityChange::SetPassword { name, password } => {
                let Some(former) = self.user(name) else {
                    return Ok(None);
                };
                let user = User {
                    password: Some(Arc::clone(password)),
                    revision,
                    ..User::clone(former)
                };
                SecurityPlan::from(SecurityRow::User(Arc::clone(name), Some(Arc::new(user))))
            }
            SecurityChange::DeleteUser(name) => {
                if self.user(name).is_none() {
                    return Ok(None);
                }
                let tokens = self
                    .tokens_of(name)
                    .map(|(id, _)| SecurityRow::Token(Arc::clone(id), None));
                SecurityPlan {
                    rows: std::iter::once(SecurityRow::User(Arc::clone(name), None))
                        .chain(tokens)
                        .collect(),
                    revokes: true,
                    is_new: false,
                }
            }
            SecurityChange::PutRole { name, rules, limits } => self.plan_role(name, rules, *limits, revision)?,
            SecurityChange::DeleteRole(name) => {
                if [ADMIN, EVERYONE].contains(&&**name) {
                    return Err(SecurityRefusal::FixedRole);
                }
                if self.role(name).is_none() {
                    return Ok(None);
                }
                let names_role =
                    |issuer: &Arc<Issuer>| issuer.roles.union(&issuer.claim_roles).any(|role| role == name);
                if self.users().values().any(|user| user.roles.contains(name))
                    || self.issuers().values().any(names_role)
                {
                    return Err(SecurityRefusal::RoleInUse);
                }
                SecurityRow::Role(Arc::clone(name), None).into()
            }
            SecurityChange::AddToken { id, token } => {
                if self.user(&token.user).is_none() {
                    return Err(SecurityRefusal::UnknownUser);
                }
                if self.token(id).is_some() {
                    return Err(SecurityRefusal::TokenExists);
                }
                if token.rules.len() > RULES_PER_TOKEN_MAX {
                    return Err(SecurityRefusal::TooMany);
                }
                let expired = match self.tokens().len() >= SECURITY_TOKENS_MAX {
                    true => self.long_expired(now_us),
                    false => Vec::new(),
                };
                if !self.has_room_for_token(&token.user, self.tokens().len() - expired.len(), level) {
                    return Err(SecurityRefusal::TooMany);
                }
                let parent = match &token.parent {
                    Some(parent) => Some(self.token(parent).ok_or(SecurityRefusal::UnknownUser)?),
                    None => None,
                };
                let expiries = parent.and_then(|parent| parent.expires_at_us).into_iter();
                let token = Token {
                    expires_at_us: expiries.chain(token.expires_at_us).min(),
                    last_used_us: None,
                    created_at_us: now_us,
                    revision,
                    ..token.clone()
                };
                let rows = expired.into_iter().map(|id| SecurityRow::Token(id, None));
                SecurityPlan {
                    rows: rows
                        .chain([SecurityRow::Token(Arc::clone(id), Some(Arc::new(token)))])
                        .collect(),
                    revokes: false,
                    is_new: true,
                }
            }
            SecurityChange::DeleteToken(id) => {
                let Some(token) = self.token(id) else {
                    return Ok(None);
                };
                let made = self.tokens_made_with(&token.user, Some(id));
                let rows = made.map(|(id, _)| SecurityRow::Token(Arc::clone(id), None));
                SecurityPlan {
                    rows: rows.chain([SecurityRow::Token(Arc::clone(id), None)]).collect(),
                    revokes: true,
                    is_new: false,
                }
            }
            SecurityChange::PutIssuer {
                name,
                issuer,
                clears_denied,
                ..
            } => self.plan_issuer(name, issuer, *clears_denied, revision)?,
            SecurityChange::DeleteIssuer(name) => {
                if self.issuer(name).is_none() {
                    return Ok(None);
                }
                SecurityPlan::from(SecurityRow::Issuer(Arc::clone(name), None)).revoking(true)
            }
            SecurityChange::Tenant(name, change) => return self.plan_tenant(name, *change, revision, now_us),
            SecurityChange::UseTokens(_) | SecurityChange::SetKeys { .. } | SecurityChange::Rehash(_) => {
                return Ok(None);
            }
        };
        if level >= HAS_FORMER_PASSWORDS {
            self.add_former_passwords(&mut planned.rows);
        }
        if level >= ENDS_LOGINS {
            planned = self.end_logins(planned);
        }
        Ok(Some(self.end_tokens_of_moved(planned, level)))
    }

    /// Gives each user that `rows` write its former passwords, whatever the command has contained.
    fn add_former_passwords(&self, rows: &mut [SecurityRow]) {
        for row in rows {
            if let SecurityRow::User(name, Some(user)) = row {
                let before = self.user(name);
                let former = before.map(|before| before.former_passwords_with(user.password.as_ref()));
                Arc::make_mut(user).former_passwords = former.unwrap_or_default();
            }
        }
    }

    /// If `planned` ends a password or the logins with a certificate, it takes rights away, and the sign-in tokens end too.
    fn end_logins(&self, mut planned: SecurityPlan) -> SecurityPlan {
        if let [SecurityRow::User(name, Some(user))] = &planned.rows[..]
            && self.user(name).is_some_and(|former| user.ends_logins_of(former))
        {
            let tokens = self
                .sign_ins_of(name)
                .map(|(id, _)| SecurityRow::Token(Arc::clone(id), None));
            let tokens: Vec<_> = tokens.collect();
            planned.rows.extend(tokens);
            planned.revokes = true;
        }
        planned
    }

    /// Some of the tokens that have expired more than a day ago. The wills of their last connections are published by now.
    fn long_expired(&self, now_us: u64) -> Vec<Arc<str>> {
        let is_old = |token: &Token| {
            let expired = token.ends_at_us();
            expired.is_some_and(|expired| expired.saturating_add(EXPIRED_TOKENS_KEPT_US) < now_us)
        };
        let old = self.tokens().iter().filter(|(_, token)| is_old(token));
        old.map(|(id, _)| Arc::clone(id)).take(EXPIRED_TOKENS_CHUNK).collect()
    }

    /// Whether the user `name` may have a further token beside the `count` of all users.
    fn has_room_for_token(&self, name: &str, count: usize, level: FeatureLevel) -> bool {
        if count < SECURITY_TOKENS_MAX || level < SHARES_TOKENS {
            return count < SECURITY_TOKENS_MAX;
        }
        let tenant_of = |name: &str| self.user(name).and_then(|user| user.tenant.as_ref());
        let tenant = tenant_of(name);
        let is_own = |token: &&Arc<Token>| *token.user == *name || tenant.is_some() && tenant_of(&token.user) == tenant;
        let own = self.tokens().values().filter(is_own).count();
        has_room(own as u64, count as u64, SECURITY_TOKENS_MAX as u64)
            || self.administrators().contains(name) && count < 2 * SECURITY_TOKENS_MAX
    }

    fn plan_user(
        &self,
        name: &Arc<str>,
        user: &User,
        keeps_password: bool,
        revision: u64,
    ) -> Result<SecurityPlan, SecurityRefusal> {
        let former = self.user(name);
        if !user.roles.iter().all(|role| self.role(role).is_some()) {
            return Err(SecurityRefusal::UnknownRole);
        }
        if former.is_none() && self.users().len() >= SECURITY_USERS_MAX {
            return Err(SecurityRefusal::TooMany);
        }
        if name
            .split_once(':')
            .is_some_and(|(issuer, _)| self.issuer(issuer).is_some())
        {
            return Err(SecurityRefusal::NameOfIssuer);
        }
        let kept = former
            .filter(|_| keeps_password)
            .and_then(|former| former.password.clone());
        let user = User {
            password: kept.or_else(|| user.password.clone()),
            created: former.map_or(revision, |former| former.created),
            revision,
            ..user.clone()
        };
        let revokes = former.is_some_and(|former| {
            let mut added = user.roles.iter().filter(|name| !former.roles.contains(*name));
            let denies = |name: &Arc<str>| {
                self.role(name)
                    .is_some_and(|role| role.rules.iter().any(Rule::is_denial))
            };
            let is_wider = former.roles.is_subset(&user.roles) && !added.any(denies) && !user.disabled;
            !is_wider
                || former.attributes != user.attributes
                || former.bounds != user.bounds
                || former.tenant != user.tenant
        });
        let row = SecurityRow::User(Arc::clone(name), Some(Arc::new(user)));
        Ok(SecurityPlan::from(row).revoking(revokes).creating(former.is_none()))
    }

    fn plan_issuer(
        &self,
        name: &Arc<str>,
        issuer: &Issuer,
        clears_denied: bool,
        revision: u64,
    ) -> Result<SecurityPlan, SecurityRefusal> {
        let former = self.issuer(name);
        let mut roles = issuer.roles.union(&issuer.claim_roles);
        if !roles.all(|role| self.role(role).is_some()) {
            return Err(SecurityRefusal::UnknownRole);
        }
        if former.is_none() && self.issuers().len() >= SECURITY_ISSUERS_MAX {
            return Err(SecurityRefusal::TooMany);
        }
        let prefix = Arc::<str>::from(format!("{name}:"));
        if self
            .users()
            .get_next(&prefix)
            .is_some_and(|(user, _)| user.starts_with(&*prefix))
        {
            return Err(SecurityRefusal::NameOfIssuer);
        }
        let awaits_keys = issuer.keys_url.is_some() && issuer.keys.is_empty();
        let with_keys = former.filter(|former| awaits_keys && former.issuer == issuer.issuer);
        let kept = former.filter(|_| issuer.denied.is_empty() && !clears_denied);
        let issuer = Issuer {
            keys: with_keys.map_or(&issuer.keys, |former| &former.keys).clone(),
            denied: kept.map_or(&issuer.denied, |former| &former.denied).clone(),
            created: former.map_or(revision, |former| former.created),
            revision,
            ..issuer.clone()
        };
        let row = SecurityRow::Issuer(Arc::clone(name), Some(Arc::new(issuer)));
        // Changes are rare, and most take something away: an old key, or all tokens from before.
        let is_new = former.is_none();
        Ok(SecurityPlan::from(row).revoking(!is_new).creating(is_new))
    }

    fn plan_role(
        &self,
        name: &Arc<str>,
        rules: &[Rule],
        limits: Option<Limits>,
        revision: u64,
    ) -> Result<SecurityPlan, SecurityRefusal> {
        let former = self.role(name);
        if **name == *ADMIN {
            return Err(SecurityRefusal::FixedRole);
        }
        if **name == *EVERYONE && !rules.iter().all(is_for_everyone) {
            return Err(SecurityRefusal::Everyone);
        }
        if rules.len() > RULES_PER_ROLE_MAX || former.is_none() && self.roles().len() >= SECURITY_ROLES_MAX {
            return Err(SecurityRefusal::TooMany);
        }
        let revokes = former.is_some_and(|former| {
            let keeps_all = former.rules.iter().all(|rule| rules.contains(rule));
            !keeps_all
                || rules
                    .iter()
                    .any(|rule| rule.is_denial() && !former.rules.contains(rule))
        });
        let role = Role {
            rules: rules.to_vec(),
            limits: limits.or(former.map(|former| former.limits)).unwrap_or_default(),
            revision,
        };
        let row = SecurityRow::Role(Arc::clone(name), Some(Arc::new(role)));
        Ok(SecurityPlan::from(row).revoking(revokes).creating(former.is_none()))
    }
}

/// Whether the role `everyone` may contain the rule.
fn is_for_everyone(rule: &Rule) -> bool {
    match rule {
        Rule::Topics { .. } => !rule.is_denial(),
        Rule::Cluster(rights) => {
            let refused = [ClusterRight::Operate, ClusterRight::Mint, ClusterRight::Admin];
            !refused.into_iter().any(|right| rights.include(right))
        }
    }
}
