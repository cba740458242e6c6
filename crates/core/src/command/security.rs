//! Changes of users, roles, tokens, issuers and the mode of security.

use std::sync::Arc;

use super::body::Body;
use super::{Condition, Operation};
use crate::feature::{FeatureLevel, HAS_EXPLICIT_RULES, NAMES_PROXIES, Need};
use crate::limits::{
    FETCHED_KEYS_BYTES_MAX, ISSUER_DENIED_MAX, ISSUER_KEYS_BYTES_MAX, SECURITY_LIST_MAX, SECURITY_TEXT_BYTES_MAX,
};
use crate::security::{Action, Bounds, Effect, Issuer, Limits, Mode, Rule, Token, User, former_rules, is_name};
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

const SET_MODE: u8 = 1;
const PUT_USER: u8 = 2;
const SET_PASSWORD: u8 = 3;
const DELETE_USER: u8 = 4;
const PUT_ROLE: u8 = 5;
const DELETE_ROLE: u8 = 6;
const ADD_TOKEN: u8 = 7;
const DELETE_TOKEN: u8 = 8;
const PUT_ISSUER: u8 = 9;
const DELETE_ISSUER: u8 = 10;
const USE_TOKENS: u8 = 11;
const PUT_ISSUER_CLEARING: u8 = 12;
const SET_KEYS: u8 = 13;
const REHASH: u8 = 14;
const TENANT: u8 = 16;

/// A change of security, with a condition on what it changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSecurity {
    /// Compared with the revision of the user, role or token; for the mode, with that of the last change.
    pub condition: Condition,
    /// The change.
    pub change: SecurityChange,
}

/// What changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecurityChange {
    /// Sets whether the rules apply.
    SetMode(Mode),
    /// Creates or replaces a user.
    PutUser {
        /// Its name.
        name: Arc<str>,
        /// The user; its revision is ignored.
        user: User,
        /// Whether an existing user keeps its password.
        keeps_password: bool,
    },
    /// Replaces the password of a user.
    SetPassword {
        /// The name of the user.
        name: Arc<str>,
        /// The hash of the password, as text in the PHC format.
        password: Arc<str>,
    },
    /// Deletes a user and its tokens.
    DeleteUser(Arc<str>),
    /// Creates or replaces a role.
    PutRole {
        /// Its name.
        name: Arc<str>,
        /// Its rules.
        rules: Vec<Rule>,
        /// Its limits; `None`: an existing role keeps them.
        limits: Option<Limits>,
    },
    /// Deletes a role that no user has.
    DeleteRole(Arc<str>),
    /// Creates a token.
    AddToken {
        /// Its identifier.
        id: Arc<str>,
        /// The token; its revision and the time of its creation are ignored.
        token: Token,
    },
    /// Deletes a token.
    DeleteToken(Arc<str>),
    /// Creates or replaces an issuer.
    PutIssuer {
        /// Its name.
        name: Arc<str>,
        /// The issuer; its revisions are ignored. With a URL and no keys, an existing issuer of the same `iss` keeps its keys.
        issuer: Issuer,
        /// Whether an existing issuer forgets its denied names if `issuer` has none. Otherwise it keeps them.
        clears_denied: bool,
        /// The secret for the login service of `issuer`, if it has one; empty: the stored secret stays.
        login_secret: String,
        /// Whether that service is the [default](crate::security::LoginRouting); `None`: it stays what it is.
        login_default: Option<bool>,
    },
    /// Deletes an issuer.
    DeleteIssuer(Arc<str>),
    /// Records that these tokens are in use. Takes no revision.
    UseTokens(Vec<Arc<str>>),
    /// Stores the keys that were fetched for an issuer, if it still has this URL. Takes no revision.
    SetKeys {
        /// The name of the issuer.
        name: Arc<str>,
        /// The URL of its keys.
        url: String,
        /// The text of a JSON Web Key Set.
        keys: String,
    },
    /// Replaces imported hashes by stronger ones, and slow hashes of generated passwords by fast ones. Takes no revision.
    Rehash(Vec<Rehash>),
    /// Changes the tenant with this name.
    Tenant(Arc<str>, TenantChange),
}

/// A change of a tenant as a whole. The numbers are those in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantChange {
    /// Takes all rights from its users, present and future.
    Suspend = 1,
    /// Lifts its suspension.
    Resume = 2,
    /// Deletes some users and tokens of a suspended tenant. The step that leaves none records the removal, and lifts the suspension.
    Remove = 3,
}

/// Another hash for the password of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rehash {
    /// The name of the user.
    pub name: Arc<str>,
    /// The user stays unchanged unless this is still its revision.
    pub revision: u64,
    /// The new hash.
    pub hash: Arc<str>,
}

impl SecurityChange {
    /// The access rules that it stores.
    fn rules(&self) -> &[Rule] {
        match self {
            Self::PutRole { rules, .. } => rules,
            Self::AddToken { token, .. } => &token.rules,
            _ => &[],
        }
    }

    /// Whether all texts and lists are short enough. Only such a change can be encoded.
    #[must_use]
    pub fn is_within_limits(&self) -> bool {
        let is_short = |text: &str| text.len() <= SECURITY_TEXT_BYTES_MAX;
        let bounds_fit = |bounds: &Bounds| {
            let mut lists = [&bounds.client_ids, &bounds.networks].into_iter().flatten();
            lists.all(|texts| texts.len() <= SECURITY_LIST_MAX && texts.iter().all(|text| is_short(text)))
        };
        match self {
            Self::SetMode(_) => true,
            Self::Tenant(name, _) => is_name(name),
            Self::PutUser { name, user, .. } => {
                let attributes = user.attributes.iter().flat_map(|(name, value)| [name, value]);
                let roles = user.roles.iter().map(AsRef::as_ref);
                let mut texts = attributes.map(String::as_str).chain(roles).chain([&**name]);
                user.attributes.len().max(user.roles.len()) <= SECURITY_LIST_MAX
                    && texts.all(is_short)
                    && user.tenant.as_deref().is_none_or(is_name)
                    && bounds_fit(&user.bounds)
            }
            Self::SetPassword { name, password } => is_short(name) && is_short(password),
            Self::PutRole { name, rules, .. } => is_short(name) && rules.len() <= SECURITY_LIST_MAX,
            Self::AddToken { id, token } => {
                [&**id, &token.user, &token.note].into_iter().all(is_short)
                    && token.rules.len() <= SECURITY_LIST_MAX
                    && bounds_fit(&token.bounds)
            }
            Self::DeleteUser(name) | Self::DeleteRole(name) | Self::DeleteToken(name) | Self::DeleteIssuer(name) => {
                is_short(name)
            }
            Self::PutIssuer {
                name,
                issuer,
                login_secret,
                ..
            } => {
                let roles = issuer
                    .roles
                    .iter()
                    .chain(&issuer.claim_roles)
                    .chain(&issuer.denied)
                    .map(AsRef::as_ref);
                let mut texts = roles.chain([&**name, &issuer.issuer, &issuer.audience, login_secret]);
                issuer.roles.len().max(issuer.claim_roles.len()) <= SECURITY_LIST_MAX
                    && texts.all(is_short)
                    && issuer.keys.len().max(issuer.ca.as_ref().map_or(0, String::len)) <= ISSUER_KEYS_BYTES_MAX
                    && issuer.denied.len() <= ISSUER_DENIED_MAX
                    && issuer.fixed_tenant().is_none_or(|tenant| is_name(tenant))
                    && issuer.tenant_claim().is_none_or(is_short)
                    && issuer.login.iter().all(|login| is_short(&login.url))
                    && issuer.claims.texts().count() <= SECURITY_LIST_MAX
                    && issuer.claims.texts().chain(issuer.keys_url.as_deref()).all(is_short)
            }
            Self::SetKeys { name, url, keys } => {
                is_short(name) && is_short(url) && keys.len() <= FETCHED_KEYS_BYTES_MAX
            }
            Self::Rehash(users) => {
                users.len() <= SECURITY_LIST_MAX
                    && users.iter().all(|user| is_short(&user.name) && is_short(&user.hash))
            }
            Self::UseTokens(ids) => ids.len() <= SECURITY_LIST_MAX && ids.iter().all(|id| is_short(id)),
        }
    }
}

impl From<SecurityChange> for Operation {
    fn from(change: SecurityChange) -> Self {
        let condition = Condition::None;
        Self::Security(Box::new(ChangeSecurity { condition, change }))
    }
}

impl ChangeSecurity {
    /// Whether `user` may make this change without the right `admin`, because it concerns only this user.
    #[must_use]
    pub fn is_about(&self, user: Option<&str>) -> bool {
        matches!(&self.change, SecurityChange::SetPassword { name, .. } if user == Some(name))
    }
}

impl Body for ChangeSecurity {
    fn encode(&self, out: &mut Vec<u8>) {
        self.condition.encode(out);
        match &self.change {
            SecurityChange::SetMode(mode) => out.extend_from_slice(&[SET_MODE, *mode as u8]),
            SecurityChange::PutUser {
                name,
                user,
                keeps_password,
            } => {
                out.push(PUT_USER);
                put_field(out, name.as_bytes());
                out.push(u8::from(*keeps_password));
                user.encode(out);
            }
            SecurityChange::SetPassword { name, password } => {
                out.push(SET_PASSWORD);
                put_field(out, name.as_bytes());
                put_field(out, password.as_bytes());
            }
            SecurityChange::DeleteUser(name) => put_name(DELETE_USER, name, out),
            SecurityChange::PutRole { name, rules, limits } => {
                put_name(PUT_ROLE, name, out);
                put_count(out, rules.len());
                rules
                    .iter()
                    .for_each(|rule| put_field(out, rule.to_string().as_bytes()));
                limits.iter().for_each(|limits| limits.encode(out));
            }
            SecurityChange::DeleteRole(name) => put_name(DELETE_ROLE, name, out),
            SecurityChange::AddToken { id, token } => {
                put_name(ADD_TOKEN, id, out);
                token.encode(out);
            }
            SecurityChange::DeleteToken(id) => put_name(DELETE_TOKEN, id, out),
            SecurityChange::PutIssuer {
                name,
                issuer,
                clears_denied,
                login_secret,
                login_default,
            } => {
                put_name(
                    if *clears_denied {
                        PUT_ISSUER_CLEARING
                    } else {
                        PUT_ISSUER
                    },
                    name,
                    out,
                );
                issuer.encode(out);
                if issuer.login.is_some() {
                    put_field(out, login_secret.as_bytes());
                    out.extend(login_default.map(u8::from));
                }
            }
            SecurityChange::DeleteIssuer(name) => put_name(DELETE_ISSUER, name, out),
            SecurityChange::Tenant(name, change) => {
                put_name(TENANT, name, out);
                out.push(*change as u8);
            }
            SecurityChange::UseTokens(ids) => {
                out.push(USE_TOKENS);
                put_count(out, ids.len());
                ids.iter().for_each(|id| put_field(out, id.as_bytes()));
            }
            SecurityChange::SetKeys { name, url, keys } => {
                put_name(SET_KEYS, name, out);
                put_field(out, url.as_bytes());
                put_field(out, keys.as_bytes());
            }
            SecurityChange::Rehash(users) => {
                out.push(REHASH);
                put_count(out, users.len());
                for user in users {
                    put_field(out, user.name.as_bytes());
                    out.extend_from_slice(&user.revision.to_be_bytes());
                    put_field(out, user.hash.as_bytes());
                }
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let condition = Condition::decode(reader)?;
        let change = match reader.u8()? {
            SET_MODE => SecurityChange::SetMode(reader.mode()?),
            PUT_USER => SecurityChange::PutUser {
                name: reader.text()?.into(),
                keeps_password: reader.flags(1)? == 1,
                user: User::decode(reader)?,
            },
            SET_PASSWORD => SecurityChange::SetPassword {
                name: reader.text()?.into(),
                password: reader.text()?.into(),
            },
            DELETE_USER => SecurityChange::DeleteUser(reader.text()?.into()),
            PUT_ROLE => SecurityChange::PutRole {
                name: reader.text()?.into(),
                rules: reader.list(FieldReader::rule)?,
                limits: Limits::decode_rest(reader)?,
            },
            DELETE_ROLE => SecurityChange::DeleteRole(reader.text()?.into()),
            ADD_TOKEN => SecurityChange::AddToken {
                id: reader.text()?.into(),
                token: Token::decode(reader)?,
            },
            DELETE_TOKEN => SecurityChange::DeleteToken(reader.text()?.into()),
            kind @ (PUT_ISSUER | PUT_ISSUER_CLEARING) => {
                let (name, issuer) = (reader.text()?.into(), Issuer::decode(reader)?);
                let login_secret = issuer.login.as_ref().map(|_| reader.text()).transpose()?;
                let has_default = login_secret.is_some() && !reader.is_at_end();
                let login_default = has_default.then(|| reader.flags(1)).transpose()?;
                SecurityChange::PutIssuer {
                    name,
                    issuer,
                    clears_denied: kind == PUT_ISSUER_CLEARING,
                    login_secret: login_secret.unwrap_or_default(),
                    login_default: login_default.map(|flag| flag == 1),
                }
            }
            DELETE_ISSUER => SecurityChange::DeleteIssuer(reader.text()?.into()),
            TENANT => SecurityChange::Tenant(
                reader.text()?.into(),
                match reader.u8()? {
                    1 => TenantChange::Suspend,
                    2 => TenantChange::Resume,
                    3 => TenantChange::Remove,
                    other => return Err(DecodeError::Kind(other)),
                },
            ),
            USE_TOKENS => SecurityChange::UseTokens(reader.list(|reader| reader.text().map(Into::into))?),
            SET_KEYS => SecurityChange::SetKeys {
                name: reader.text()?.into(),
                url: reader.text()?,
                keys: reader.text()?,
            },
            REHASH => SecurityChange::Rehash(reader.list(|reader| {
                Ok(Rehash {
                    name: reader.text()?.into(),
                    revision: reader.u64()?,
                    hash: reader.text()?.into(),
                })
            })?),
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish()?;
        Ok(Self { condition, change })
    }

    fn held_bytes(&self) -> usize {
        // At most some hundred rules.
        16 * 1024
    }

    fn need(&self) -> Option<Need> {
        if matches!(&self.change, SecurityChange::PutIssuer { issuer, .. } if issuer.uses_proxy) {
            return Some(Need::of(NAMES_PROXIES, "the setting `proxy`"));
        }
        let is_literal = |rule: &Rule| matches!(rule, Rule::Topics { filter, .. } if filter.has_literals());
        let has_literal = self.change.rules().iter().any(is_literal);
        has_literal.then_some(Need::of(HAS_EXPLICIT_RULES, "a level that begins with `\\`"))
    }

    fn optional_level(&self) -> Option<FeatureLevel> {
        let allows_join = |rule: &Rule| rule.filter_of(Effect::Allow, Action::Join).is_some();
        self.change
            .rules()
            .iter()
            .any(allows_join)
            .then_some(HAS_EXPLICIT_RULES)
    }

    fn lower_to(&mut self, level: FeatureLevel) {
        match &mut self.change {
            _ if level >= HAS_EXPLICIT_RULES => {}
            SecurityChange::PutRole { rules, .. } => former_rules::lower(rules),
            SecurityChange::AddToken { token, .. } => former_rules::lower(&mut token.rules),
            _ => {}
        }
    }
}

fn put_name(kind: u8, name: &str, out: &mut Vec<u8>) {
    out.push(kind);
    put_field(out, name.as_bytes());
}
