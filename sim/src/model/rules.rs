//! Users, roles, tokens and what they permit: a second implementation that tries rule after rule, as text, for each
//! question.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::command::{ChangeSecurity, Condition, SecurityChange, TenantChange};
use banyan_core::feature::{ENFORCES_BY_DEFAULT, FeatureLevel, HAS_EXPLICIT_RULES};
use banyan_core::security::{Bounds, Credential, Mode, Rule, password_series};

use super::filter::matches;

/// A client that has logged in.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Principal {
    /// The name of its user.
    pub user: String,
    /// The revision at which the user was created; `None`: any user of that name.
    pub created: Option<u64>,
    /// The identifier of its token.
    pub token: Option<String>,
}

/// The security data of a cluster at one revision.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// Whether the rules apply.
    pub is_enforced: bool,
    /// Whether the mode is not `open`.
    is_chosen: bool,
    revoked: u64,
    revision: u64,
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Role>,
    tokens: BTreeMap<String, Token>,
    suspended: BTreeSet<String>,
}

#[derive(Debug, Clone, Default)]
struct User {
    roles: BTreeSet<String>,
    tenant: Option<String>,
    attributes: BTreeMap<String, String>,
    bounds: Bounds,
    /// The series of its password.
    password: Option<String>,
    certificate: bool,
    is_disabled: bool,
    created: u64,
    revision: u64,
}

#[derive(Debug, Clone, Default)]
struct Role {
    rules: Vec<String>,
    revision: u64,
}

#[derive(Debug, Clone)]
struct Token {
    user: String,
    parent: Option<String>,
    rules: Vec<String>,
    client_ids: Vec<String>,
    revision: u64,
}

impl From<&Credential> for Principal {
    fn from(credential: &Credential) -> Self {
        Self {
            user: credential.user.to_string(),
            created: Some(credential.created),
            token: credential.token.as_deref().map(str::to_owned),
        }
    }
}

impl std::fmt::Display for Principal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.token {
            Some(token) => write!(f, "{} with token {token}", self.user),
            None => write!(f, "{}", self.user),
        }
    }
}

impl Rules {
    /// Revision of the last change that took rights away.
    #[must_use]
    pub const fn revoked(&self) -> u64 {
        self.revoked
    }

    /// Whether a client may do `action` (`read`, `put`, `delete`, `event` or `join`) with `topic`. `who` is `None` without
    /// credentials.
    #[must_use]
    pub fn permit(&self, who: Option<&Principal>, client_id: &str, action: &str, topic: &str) -> bool {
        !self.is_enforced || self.decide(who, client_id, action, topic)
    }

    /// As [`permit`](Self::permit), whether the rules apply or not.
    #[must_use]
    pub fn decide(&self, who: Option<&Principal>, client_id: &str, action: &str, topic: &str) -> bool {
        let everyone = ["everyone".to_owned()];
        let Some(who) = who else {
            return is_allowed(&self.rules_of(&everyone), |_| None, action, topic);
        };
        let Some(user) = self.account(who) else { return false };
        let tokens = self.tokens_of(who);
        let value = |name: &str| match name {
            "u" => Some(who.user.as_str()),
            "c" => self.prescribes(who, client_id).then_some(client_id),
            "tenant" if user.tenant.is_some() => user.tenant.as_deref(),
            name => user.attributes.get(name).map(String::as_str),
        };
        let of_user = self.rules_of(everyone.iter().chain(&user.roles));
        is_allowed(&of_user, value, action, topic)
            && tokens.iter().all(|token| {
                let of_token: Vec<_> = token.rules.iter().map(String::as_str).collect();
                is_allowed(&of_token, value, action, topic)
            })
    }

    /// Whether a `deny` in a role of the user `name` excludes `action` with `topic`. Placeholders count as any level.
    #[must_use]
    pub fn deny(&self, name: &str, action: &str, topic: &str) -> bool {
        let rules = self.rules_of(self.users.get(name).into_iter().flat_map(|user| &user.roles));
        let everything = format!("allow {action} {topic}");
        let denials = rules
            .into_iter()
            .filter(|rule| rule.starts_with("deny") || is_admin(rule));
        let rules = Vec::from_iter(denials.chain([everything.as_str()]));
        self.is_enforced && !is_allowed(&rules, |_| None, action, topic)
    }

    /// The user, if it and the token are valid.
    fn account(&self, who: &Principal) -> Option<&User> {
        let user = self.users.get(&who.user)?;
        let is_same = who.created.is_none_or(|created| created == user.created);
        let has_token = who.token.as_ref().is_none_or(|id| {
            let token = self.tokens.get(id);
            token.is_some_and(|token| {
                let has_parent = token.parent.as_ref().is_none_or(|id| self.tokens.contains_key(id));
                token.user == who.user && has_parent
            })
        });
        (is_same && has_token && self.is_enabled(user)).then_some(user)
    }

    fn is_enabled(&self, user: &User) -> bool {
        let tenant = user.tenant.as_ref().or_else(|| user.attributes.get("tenant"));
        !user.is_disabled && tenant.is_none_or(|tenant| !self.suspended.contains(tenant))
    }

    /// The token of a client, and the one that has made it.
    fn tokens_of(&self, who: &Principal) -> Vec<&Token> {
        let own = who.token.as_ref().and_then(|id| self.tokens.get(id));
        let parent = own.and_then(|token| self.tokens.get(token.parent.as_ref()?));
        own.into_iter().chain(parent).collect()
    }

    fn rules_of<'a>(&'a self, roles: impl IntoIterator<Item = &'a String>) -> Vec<&'a str> {
        let roles = roles.into_iter().filter_map(|name| self.roles.get(name));
        roles.flat_map(|role| &role.rules).map(String::as_str).collect()
    }

    /// Whether the credentials of `who` are limited to identifiers that include this one.
    pub(super) fn prescribes(&self, who: &Principal, client_id: &str) -> bool {
        let of_token = who.token.as_ref().and_then(|id| self.tokens.get(id));
        let of_token = of_token.into_iter().flat_map(|token| &token.client_ids);
        self.account(who).is_some_and(|user| {
            let of_user = user.bounds.client_ids.iter().flatten();
            of_user.chain(of_token).any(|pattern| match pattern.strip_suffix('*') {
                Some(begin) => client_id.starts_with(begin),
                None => client_id == pattern,
            })
        })
    }

    /// Whether the user still exists, disabled or not.
    pub(super) fn knows(&self, who: &Principal) -> bool {
        let user = self.users.get(&who.user);
        user.is_some_and(|user| who.created == Some(user.created))
    }

    fn has_administrator(&self) -> bool {
        self.users.values().any(|user| {
            let rules = self.rules_of(&user.roles);
            (user.password.is_some() || user.certificate)
                && self.is_enabled(user)
                && rules.iter().any(|rule| is_admin(rule))
        })
    }

    /// Applies a change that would take `revision`. Returns `None` if it is refused, because then it takes none.
    pub(crate) fn changed(&self, request: &ChangeSecurity, revision: u64, level: FeatureLevel) -> Option<Self> {
        let (mut next, change) = (self.clone(), &request.change);
        if self.revision == 0 {
            next.roles.entry("everyone".to_owned()).or_default();
            let rules = vec!["allow admin".to_owned()];
            next.roles.insert("admin".to_owned(), Role { rules, revision: 0 });
        }
        let current = match change {
            SecurityChange::SetMode(_) | SecurityChange::Tenant(..) => Some(self.revision),
            SecurityChange::PutUser { name, .. }
            | SecurityChange::SetPassword { name, .. }
            | SecurityChange::DeleteUser(name) => next.users.get(&**name).map(|user| user.revision),
            SecurityChange::PutRole { name, .. } | SecurityChange::DeleteRole(name) => {
                next.roles.get(&**name).map(|role| role.revision)
            }
            SecurityChange::AddToken { id, .. } | SecurityChange::DeleteToken(id) => {
                next.tokens.get(&**id).map(|token| token.revision)
            }
            SecurityChange::PutIssuer { .. }
            | SecurityChange::DeleteIssuer(_)
            | SecurityChange::UseTokens(_)
            | SecurityChange::SetKeys { .. }
            | SecurityChange::Rehash(_) => None,
        };
        let is_met = match request.condition {
            Condition::None => true,
            Condition::Revision(revision) => current == Some(revision),
            Condition::Absent => current.is_none(),
            Condition::Present => current.is_some(),
        };
        let revokes = next.take(change, revision, level).filter(|_| is_met)?;
        let revokes = revokes || next.ends_logins_of(self);
        let has_moved = |name: &String| {
            let users = self.users.get(name).zip(next.users.get(name));
            users.is_some_and(|(was, is)| was.tenant.is_some() && was.tenant != is.tenant)
        };
        next.tokens.retain(|_, token| !has_moved(&token.user));
        let had_administrator = self.has_administrator();
        let is_account = matches!(change, SecurityChange::PutUser { .. } | SecurityChange::PutRole { .. });
        if level >= ENFORCES_BY_DEFAULT && is_account && !had_administrator {
            if !next.has_administrator() {
                return None;
            }
            next.is_enforced = !next.is_chosen;
            next.is_chosen = true;
        }
        let (was, is) = (self.is_enforced, next.is_enforced);
        if (is || had_administrator) && !next.has_administrator() {
            return None;
        }
        next.revision = revision;
        if revokes && (is || had_administrator) || is && !was {
            next.revoked = revision;
        }
        Some(next)
    }

    /// Whether a password or certificate of `former` has ended. No client of the simulator has sign-in tokens, which would end too.
    fn ends_logins_of(&self, former: &Self) -> bool {
        let mut users = former
            .users
            .iter()
            .filter_map(|(name, was)| Some((was, self.users.get(name)?)));
        users.any(|(was, is)| {
            was.password.is_some() && was.password != is.password || was.certificate && !is.certificate
        })
    }

    /// As [`take`](Self::take). No tenant of the simulator has so many accounts that its removal takes several steps.
    fn change_tenant(&mut self, name: &str, change: TenantChange) -> Option<bool> {
        match change {
            TenantChange::Suspend => drop(self.suspended.insert(name.to_owned())),
            TenantChange::Resume | TenantChange::Remove => drop(self.suspended.take(name)?),
        }
        if change == TenantChange::Remove {
            self.users.retain(|_, user| user.tenant.as_deref() != Some(name));
            self.tokens.retain(|_, token| self.users.contains_key(&token.user));
        }
        Some(change != TenantChange::Resume)
    }

    /// Makes the change itself. Returns whether it takes rights away; `None` if it is refused.
    fn take(&mut self, change: &SecurityChange, revision: u64, level: FeatureLevel) -> Option<bool> {
        match change {
            SecurityChange::SetMode(mode) => {
                self.is_enforced = *mode == Mode::Enforce;
                self.is_chosen = *mode != Mode::Open;
                Some(false)
            }
            SecurityChange::PutUser {
                name,
                user,
                keeps_password,
            } => {
                let former = self.users.get(&**name);
                let roles: BTreeSet<String> = user.roles.iter().map(ToString::to_string).collect();
                if !roles.iter().all(|role| self.roles.contains_key(role)) {
                    return None;
                }
                let revokes = former.is_some_and(|former| {
                    let added: Vec<_> = roles.difference(&former.roles).cloned().collect();
                    let denies = self.rules_of(&added).iter().any(|rule| rule.starts_with("deny"));
                    let is_same = former.attributes == user.attributes && former.bounds == user.bounds;
                    !former.roles.is_subset(&roles) || denies || user.disabled || !is_same
                });
                let kept = former
                    .filter(|_| *keeps_password)
                    .and_then(|former| former.password.clone());
                let user = User {
                    roles,
                    tenant: user.tenant.as_deref().map(str::to_owned),
                    attributes: user.attributes.clone(),
                    bounds: user.bounds.clone(),
                    password: kept.or(user.password_series().map(str::to_owned)),
                    certificate: user.certificate,
                    is_disabled: user.disabled,
                    created: former.map_or(revision, |former| former.created),
                    revision,
                };
                self.users.insert(name.to_string(), user);
                Some(revokes)
            }
            SecurityChange::SetPassword { name, password } => {
                let user = self.users.get_mut(&**name)?;
                (user.password, user.revision) = (Some(password_series(password).to_owned()), revision);
                Some(false)
            }
            SecurityChange::DeleteUser(name) => {
                self.users.remove(&**name)?;
                self.tokens.retain(|_, token| token.user != **name);
                Some(true)
            }
            SecurityChange::PutRole { name, rules, .. } => {
                let rules = texts(rules, level);
                let denies = |rule: &&String| rule.starts_with("deny");
                let cluster = |rule: &&String| ["operate", "mint", "admin"].iter().any(|right| names(rule, right));
                if **name == *"admin"
                    || **name == *"everyone" && rules.iter().any(|rule| denies(&rule) || cluster(&rule))
                {
                    return None;
                }
                let revokes = self.roles.get(&**name).is_some_and(|former| {
                    let mut new_denials = rules.iter().filter(denies).filter(|rule| !former.rules.contains(rule));
                    !former.rules.iter().all(|rule| rules.contains(rule)) || new_denials.next().is_some()
                });
                self.roles.insert(name.to_string(), Role { rules, revision });
                Some(revokes)
            }
            SecurityChange::DeleteRole(name) => {
                let is_used = self.users.values().any(|user| user.roles.contains(&**name));
                if is_used || ["admin", "everyone"].contains(&&**name) {
                    return None;
                }
                self.roles.remove(&**name).map(|_| false)
            }
            SecurityChange::AddToken { id, token } => {
                let has_parent = token.parent.as_ref().is_none_or(|id| self.tokens.contains_key(&**id));
                if !self.users.contains_key(&*token.user) || self.tokens.contains_key(&**id) || !has_parent {
                    return None;
                }
                let token = Token {
                    user: token.user.to_string(),
                    parent: token.parent.as_deref().map(str::to_owned),
                    rules: texts(&token.rules, level),
                    client_ids: token.bounds.client_ids.clone().unwrap_or_default(),
                    revision,
                };
                self.tokens.insert(id.to_string(), token);
                Some(false)
            }
            SecurityChange::DeleteToken(id) => {
                self.tokens.remove(&**id)?;
                self.tokens.retain(|_, token| token.parent.as_deref() != Some(&**id));
                Some(true)
            }
            SecurityChange::Tenant(name, change) => self.change_tenant(name, *change),
            // It takes no revision.
            SecurityChange::UseTokens(_) | SecurityChange::SetKeys { .. } | SecurityChange::Rehash(_) => None,
            SecurityChange::PutIssuer { .. } | SecurityChange::DeleteIssuer(_) => {
                unreachable!("no client of the simulator uses issuers")
            }
        }
    }
}

/// Below the level with `allow join`, every reader may join, and the raise writes that into its rules.
fn texts(rules: &[Rule], level: FeatureLevel) -> Vec<String> {
    let text = |rule: &Rule| match level < HAS_EXPLICIT_RULES {
        true => rule.to_string().replace("allow read", "allow read,join"),
        false => rule.to_string(),
    };
    rules.iter().map(text).collect()
}

/// Whether the second word of `rule` contains `action`.
fn names(rule: &str, action: &str) -> bool {
    let mut actions = rule.split(' ').nth(1).unwrap_or_default().split(',');
    actions.any(|one| one == action || one == "write" && ["put", "delete", "event"].contains(&action))
}

fn is_admin(rule: &str) -> bool {
    names(rule, "admin")
}

/// Decides by `rules`, in any order. `value` returns the values of placeholders.
fn is_allowed<'a>(rules: &[&str], value: impl Fn(&str) -> Option<&'a str>, action: &str, topic: &str) -> bool {
    let is_match = |rule: &&&str| {
        let Some(filter) = rule.splitn(3, ' ').nth(2) else {
            let monitors = names(rule, "monitor") || names(rule, "operate");
            return monitors && matches!(action, "read" | "join") && matches("$SYS/#", topic);
        };
        let filled = || filled(filter, &value, rule.starts_with("deny"));
        names(rule, action) && filled().is_some_and(|filter| matches(&filter, topic))
    };
    let mut matching = rules.iter().filter(is_match).peekable();
    let is_allowed = matching.peek().is_some() && !matching.any(|rule| rule.starts_with("deny"));
    rules.iter().any(|rule| is_admin(rule)) || is_allowed
}

/// `filter` with values in place of placeholders. Without a usable value, an `allow` matches nothing and a `deny` every
/// level.
fn filled<'b>(filter: &str, value: &impl Fn(&str) -> Option<&'b str>, denies: bool) -> Option<String> {
    let levels = filter.split('/').map(|level| {
        let name = match level {
            "%u" => "u",
            "%c" => "c",
            level => match level.strip_prefix("%{").and_then(|name| name.strip_suffix('}')) {
                Some(name) => name,
                None => return Some(level),
            },
        };
        let is_usable = |value: &&str| !value.is_empty() && !value.starts_with('$') && !value.contains(['/', '+', '#']);
        value(name).filter(is_usable).or(denies.then_some("+"))
    });
    Some(levels.collect::<Option<Vec<_>>>()?.join("/"))
}
