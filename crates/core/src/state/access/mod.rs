//! Changes of users, roles, tokens, issuers and the mode of security.
//!
//! Each change takes a revision, except those of `upkeep`. Writes that follow it in the log are checked against it: a batch carries the revision of the
//! last change that took rights away, as of its authorization, and goes back if the state has a later one.

mod conversion;
mod plan;
mod tenants;
mod upkeep;

use std::sync::Arc;

use bytes::Bytes;

use super::rows::{ROW_WORK, Rows};
use super::{OpenError, Outcome, StateSnapshot};
use crate::command::{ChangeSecurity, SecurityChange};
use crate::feature::{ENFORCES_BY_DEFAULT, FeatureLevel};
use crate::keyspace::KeyKind;
use crate::keyspace::job::login_secret_key;
use crate::keyspace::security::{SecurityRow, SecuritySettings};
use crate::limits::{
    ISSUER_KEYS_BYTES_MAX, RULES_PER_ROLE_MAX, RULES_PER_TOKEN_MAX, SECURITY_ISSUERS_MAX, SECURITY_LIST_MAX,
    SECURITY_ROLES_MAX, SECURITY_TENANTS_MAX, SECURITY_TEXT_BYTES_MAX, SECURITY_TOKENS_MAX, SECURITY_USERS_MAX,
};
use crate::planted::{Bug, planted};
use crate::security::{Directory, Mode};
use crate::state::former::HAS_DEFAULT_LOGIN_SERVICE;
use crate::store::{Direction, StoreError, StoreSnapshot};

/// Users, roles, tokens and issuers.
pub(super) struct Access {
    /// Users, roles, tokens, issuers, and whether their rules apply. Each change replaces the [`Arc`].
    directory: Arc<Directory>,
}

impl Access {
    pub(super) fn open(store: &dyn StoreSnapshot, level: FeatureLevel) -> Result<Self, OpenError> {
        let mut directory = read_directory(store)?;
        directory.set_level(level);
        Ok(Self::of(directory))
    }

    pub(super) fn of(directory: Directory) -> Self {
        let directory = Arc::new(directory);
        Self { directory }
    }

    pub(super) const fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }
}

/// Why a change of security is not possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecurityRefusal {
    /// No enabled administrator would be left.
    #[error("no enabled administrator with a password or certificate would be left; create another one first")]
    LastAdministrator,
    /// The cluster has no administrator, and the change would store another account.
    #[error(
        "the cluster has no administrator yet; create it first, with a password or a certificate: \
         `banyanctl user set admin --role admin --ask-password`. From then on clients need credentials; to let those without \
         continue meanwhile, run `banyanctl security observe` before that"
    )]
    NoAdministrator,
    /// The cluster has rules, and would become open.
    #[error(
        "a cluster with users, roles or issuers cannot be open; choose enforce, or observe while clients get credentials"
    )]
    OpenWithRules,
    /// Users or issuers have the role.
    #[error("users or issuers have this role; remove it from them first")]
    RoleInUse,
    /// The role `admin` is fixed, and `everyone` cannot be deleted.
    #[error("this role always exists: `admin` cannot be changed, and `everyone` cannot be deleted")]
    FixedRole,
    /// `everyone` would have a right that must not be a default.
    #[error("`everyone` cannot have `deny` rules, nor `operate`, `mint` or `admin`")]
    Everyone,
    /// A user or issuer has a role that does not exist.
    #[error("one of the roles does not exist; create it first")]
    UnknownRole,
    /// A token is for a user that does not exist.
    #[error("the user does not exist; create it first")]
    UnknownUser,
    /// The identifier of a new token is in use.
    #[error("the identifier of the token is in use")]
    TokenExists,
    /// A text or a list is too long.
    #[error(
        "a text has at most {SECURITY_TEXT_BYTES_MAX} bytes, the keys or certificates of an issuer {ISSUER_KEYS_BYTES_MAX}, and a list \
         {SECURITY_LIST_MAX} entries"
    )]
    TooLong,
    /// A limit is reached.
    #[error(
        "at most {SECURITY_USERS_MAX} users, {SECURITY_TOKENS_MAX} tokens, {SECURITY_ROLES_MAX} roles, {SECURITY_ISSUERS_MAX} \
         issuers, {RULES_PER_ROLE_MAX} rules in a role and {RULES_PER_TOKEN_MAX} in a token"
    )]
    TooMany,
    /// The limit of suspended tenants is reached.
    #[error("at most {SECURITY_TENANTS_MAX} tenants can be suspended; resume or remove one")]
    TooManySuspended,
    /// A stored user would have the name of an issuer's user.
    #[error(
        "the users of an issuer are called ISSUER:SUBJECT, so no other user's name may begin like that; choose another name"
    )]
    NameOfIssuer,
}

impl Access {
    pub(super) fn change_security(&mut self, rows: &mut Rows, request: &ChangeSecurity) -> Outcome {
        if let Some(changed) = self.directory.upkeep(&request.change, rows.log_time_us()) {
            return self.keep_up(rows, &changed);
        }
        let current = self.directory.revision_of(&request.change);
        if !request.condition.is_met(current) {
            let current = current.unwrap_or(0);
            return Outcome::ConditionFailed { current };
        }
        let (revision, now_us) = (rows.revision() + 1, rows.log_time_us());
        let mut planned = match self.directory.plan(&request.change, revision, now_us, rows.level()) {
            Ok(Some(planned)) => planned,
            Ok(None) => return Outcome::NotFound,
            Err(refusal) => return Outcome::SecurityRefused(refusal),
        };
        if rows.level() >= HAS_DEFAULT_LOGIN_SERVICE {
            planned.rows.extend(self.directory.routing_row(&request.change));
        }
        let former = Arc::clone(&self.directory);
        let mut next = Directory::clone(&former);
        planned.rows.iter().for_each(|row| next.set_row(row));
        let mode = match rows.level() >= ENFORCES_BY_DEFAULT {
            true => mode_after(&request.change, &former, &next),
            false => Ok(next.stored_mode()),
        };
        let mode = match mode {
            Ok(mode) => mode,
            Err(refusal) => return Outcome::SecurityRefused(refusal),
        };
        let is_enforced = mode == Mode::Enforce;
        // In every mode, the rights over the cluster apply as soon as there is an administrator.
        let has_rules = is_enforced || !former.administrators().is_empty();
        let revokes = planned.revokes && has_rules || is_enforced && former.mode() != Mode::Enforce;
        let revoked = if revokes { revision } else { former.revoked() };
        next.set(mode, revision, revoked);
        if is_enforced != (former.mode() == Mode::Enforce) {
            next.mark_switched();
            // Also if the change has only created something, namely the first administrator.
            next.mark_rights_changed(None);
        }
        for row in planned.rows.iter().filter(|_| !planned.is_new) {
            next.mark_rights_changed(match row {
                SecurityRow::User(name, _) | SecurityRow::Token(name, _) => Some(name),
                _ => None,
            });
        }
        // Also when security is switched on: an administrator must be able to switch it off.
        let needs_administrator = is_enforced || !former.administrators().is_empty();
        if needs_administrator && next.administrators().is_empty() {
            return Outcome::SecurityRefused(SecurityRefusal::LastAdministrator);
        }
        for row in planned
            .rows
            .iter()
            .filter(|row| !matches!(row, SecurityRow::Settings(_)))
        {
            let key = row.key();
            rows.add_work(ROW_WORK);
            let old = former.row(row);
            rows.replace_row(key, old, row.value());
        }
        let settings = SecurityRow::Settings(next.settings());
        let old = (former.revision() > 0).then(|| SecurityRow::Settings(former.settings()).value());
        rows.replace_row(settings.key(), old.flatten(), settings.value());
        store_login_secret(rows, &request.change, &former, &next);
        rows.take_revision(revision);
        self.directory = Arc::new(next);
        Outcome::SecurityChanged { revision, revokes }
    }
}

/// The mode to store after `change` has led from `former` to `next`. Invariant: a rule that exists applies, unless `observe` was chosen.
fn mode_after(change: &SecurityChange, former: &Directory, next: &Directory) -> Result<Mode, SecurityRefusal> {
    let gives_rights = match change {
        SecurityChange::SetMode(Mode::Open) if former.has_rules() => return Err(SecurityRefusal::OpenWithRules),
        SecurityChange::PutUser { .. } | SecurityChange::PutRole { .. } | SecurityChange::PutIssuer { .. } => true,
        SecurityChange::AddToken { token, .. } => !token.is_minted,
        _ => false,
    };
    if !former.administrators().is_empty() || !gives_rights {
        return Ok(next.stored_mode());
    }
    match next.stored_mode() {
        _ if next.administrators().is_empty() => Err(SecurityRefusal::NoAdministrator),
        Mode::Open => Ok(Mode::Enforce),
        chosen => Ok(chosen),
    }
}

impl StateSnapshot {
    /// The secret for the login service of the issuer `name`. A restored cluster has none.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn login_secret(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.store.get(&login_secret_key(name))
    }
}

/// Reads the rows when a state is opened.
fn read_directory(snapshot: &dyn StoreSnapshot) -> Result<Directory, OpenError> {
    let (lower, upper) = KeyKind::Security.range();
    let mut directory = Directory::default();
    for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
        let (key, value) = row?;
        directory.set_row(&SecurityRow::parse(&key, &value)?);
    }
    if !planted(Bug::P57) {
        directory.mark_rights_changed(None);
    }
    directory.mark_switched();
    Ok(directory)
}

impl Directory {
    fn settings(&self) -> SecuritySettings {
        SecuritySettings {
            mode: self.stored_mode(),
            revision: self.revision(),
            revoked: self.revoked(),
        }
    }

    fn set_row(&mut self, row: &SecurityRow) {
        match row {
            SecurityRow::Settings(settings) => self.set(settings.mode, settings.revision, settings.revoked),
            SecurityRow::User(name, user) => self.set_user(name, user.clone()),
            SecurityRow::Role(name, role) => self.set_role(name, role.clone()),
            SecurityRow::Token(id, token) => self.set_token(id, token.clone()),
            SecurityRow::Issuer(name, issuer) => self.set_issuer(name, issuer.clone()),
            SecurityRow::LoginRouting(routing) => self.set_login_routing(routing.clone()),
            SecurityRow::Tenant(name, tenant) => self.set_tenant(name, *tenant),
        }
    }

    /// The routing of logins after `change`, if that concerns a login service.
    fn routing_row(&self, change: &SecurityChange) -> Option<SecurityRow> {
        let routing = match change {
            SecurityChange::PutIssuer {
                name,
                issuer,
                login_default,
                ..
            } => self.login_routing_with(name, issuer.login.as_ref().map(|login| &*login.url), *login_default),
            SecurityChange::DeleteIssuer(name) => self.login_routing_with(name, None, None),
            _ => None,
        };
        Some(SecurityRow::LoginRouting(Some(Arc::new(routing?))))
    }

    /// The stored row with the key of `row`.
    fn row(&self, row: &SecurityRow) -> Option<Bytes> {
        let stored = match row {
            SecurityRow::Settings(_) => SecurityRow::Settings(self.settings()),
            SecurityRow::User(name, _) => SecurityRow::User(Arc::clone(name), self.user(name).cloned()),
            SecurityRow::Role(name, _) => {
                // A role that always exists has a row once it was changed.
                let role = self.role(name).filter(|role| role.revision > 0);
                SecurityRow::Role(Arc::clone(name), role.cloned())
            }
            SecurityRow::Token(id, _) => SecurityRow::Token(Arc::clone(id), self.token(id).cloned()),
            SecurityRow::Issuer(name, _) => SecurityRow::Issuer(Arc::clone(name), self.issuer(name).cloned()),
            SecurityRow::LoginRouting(_) => SecurityRow::LoginRouting(self.login_routing().cloned()),
            SecurityRow::Tenant(name, _) => SecurityRow::Tenant(Arc::clone(name), self.tenants().get(name).copied()),
        };
        stored.value()
    }
}

/// An issuer has a secret only as long as it has a login service.
fn store_login_secret(rows: &mut Rows, change: &SecurityChange, former: &Directory, next: &Directory) {
    let (name, secret) = match change {
        SecurityChange::PutIssuer { name, login_secret, .. } => (name, login_secret.as_str()),
        SecurityChange::DeleteIssuer(name) => (name, ""),
        _ => return,
    };
    let has_service = |directory: &Directory| directory.login_service(name).is_some();
    match (has_service(former), has_service(next)) {
        (_, true) if !secret.is_empty() => rows.store_secret(&login_secret_key(name), secret.as_bytes()),
        (true, false) => rows.store_secret(&login_secret_key(name), &[]),
        _ => {}
    }
}
