//! Placeholders that have no value, and rights that reach beyond a tenant.
//!
//! A role is usually created before its users, and a token or a login service can supply any attribute. So an unknown attribute is
//! reported only if the users that would need it exist, or if a known name is nearly the same.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::spelling::{of_name, of_rules};
use crate::dead_letter::LetterOwner;
use crate::security::account::TENANT;
use crate::security::pattern::is_level;
use crate::security::{
    COMMON_NAME, ClusterRight, Directory, EVERYONE, FilterPattern, Issuer, Placeholder, Role, Rule, Token, User, meet,
};
use crate::spelling::{is_same, meant};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter};

/// Most names among which the nearest is searched.
const CANDIDATES_MAX: usize = 1_000;
/// Most placeholders of one account or template that are examined.
const PLACEHOLDERS_MAX: usize = 16;

/// Judges accounts and templates against a directory.
///
/// Roles and templates may need one pass over all users, which is made at most once. Users, tokens and issuers never do.
pub struct Accounts<'a> {
    directory: &'a Directory,
    census: OnceCell<Census<'a>>,
}

/// The result of the pass over all enabled users.
#[derive(Default)]
struct Census<'a> {
    holders: BTreeMap<&'a str, Holders<'a>>,
    /// The attributes that a user has, or that an issuer names.
    attributes: BTreeSet<&'a str>,
    /// The number of rules that use each attribute.
    uses: BTreeMap<&'a str, usize>,
    /// Whether any user is subject to rules.
    has_ordinary_users: bool,
}

/// The users of one role.
#[derive(Default)]
struct Holders<'a> {
    is_admin: bool,
    /// Those that are subject to rules.
    count: usize,
    /// Those without a value, for each placeholder of the role.
    lacking: Vec<(Need<'a>, Sample<'a>)>,
    of_tenants: Sample<'a>,
}

/// A number of users, and the name of the first.
#[derive(Default, Clone, Copy)]
struct Sample<'a> {
    count: usize,
    first: &'a str,
}

/// A placeholder, with the first rule that has it.
#[derive(Clone, Copy)]
struct Need<'a> {
    placeholder: Placeholder<'a>,
    rule: &'a Rule,
    /// The number of the rule, from 1.
    number: usize,
}

/// Whether the users of an issuer have a value for a placeholder.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Supply {
    Never,
    /// That depends on the token, or on the answer of the login service.
    Unknown,
    Named,
}

impl<'a> Accounts<'a> {
    /// Does no work yet.
    #[must_use]
    pub const fn new(directory: &'a Directory) -> Self {
        let census = OnceCell::new();
        Self { directory, census }
    }

    /// The warnings about the role `name`. They sum up those about its users.
    #[must_use]
    pub fn of_role(&self, name: &str, role: &Role) -> Vec<String> {
        let mut warnings = misspellings(&role.rules);
        let right = wide_right(role);
        if right.is_none() && needs(&role.rules).is_empty() {
            return warnings;
        }
        let Some(holders) = self.census().holders.get(name) else {
            return warnings;
        };
        let issuers = self.directory.issuers().iter();
        let issuers = Vec::from_iter(issuers.filter(|(_, issuer)| roles_of(issuer).any(|own| **own == *name)));
        for (need, lacking) in &holders.lacking {
            let unknown = match need.placeholder {
                Placeholder::Attribute(attribute) if name == EVERYONE => self.unknown_to_all(attribute),
                Placeholder::Attribute(attribute) if lacking.count == holders.count => {
                    self.unknown_to_holders(attribute, holders.count, issuers.iter().map(|(_, issuer)| &***issuer))
                }
                _ => None,
            };
            let of_some = || {
                let (users, placeholder) = (lacking.text()?, need.placeholder);
                Some(format!(
                    " for some clients: {users} no value for `{placeholder}`.{}",
                    remedy(placeholder)
                ))
            };
            warnings.extend(unknown.map(|cause| format!(": {cause}")).or_else(of_some).map(|rest| {
                let Need { number, rule, .. } = need;
                format!("Rule {number} (`{rule}`) {}{rest}", need.effect())
            }));
        }
        if let Some(right) = right {
            let of_tenants = issuers.iter().filter(|(_, issuer)| issuer.tenancy.is_some());
            let of_tenants = of_tenants.map(|(name, _)| format!("the users of the issuer `{name}` have"));
            let users = holders.of_tenants.text().into_iter().chain(of_tenants.take(1));
            warnings
                .extend(users.map(|users| format!("The right `{right}` reaches all tenants, and {users} a tenant.")));
        }
        warnings
    }

    /// The warnings about the user `name`.
    #[must_use]
    pub fn of_user(&self, name: &str, user: &User) -> Vec<String> {
        if user.disabled {
            return Vec::new();
        }
        let client_ids = user.bounds.client_ids.iter().flatten().filter_map(|id| of_name(id));
        let mut warnings = Vec::from_iter(client_ids.take(1).map(|text| format!("client_ids: {text}")));
        let roles = self.roles(user.roles.iter());
        if let Some(tenant) = &user.tenant {
            warnings.extend(of_name(tenant).map(|text| format!("tenant: {text}")));
            warnings.extend(beyond_tenant(&roles, &format!("`{tenant}`")));
            warnings.extend(self.of_tenant(tenant, &roles));
        }
        let lacking = needs_of(&roles).filter(|(_, need)| !has_value(name, user, need.placeholder));
        warnings.extend(lacking.take(PLACEHOLDERS_MAX).map(|(role, need)| {
            let (effect, cause) = (need.effect(), lack(name, user, need.placeholder));
            format!("The rule `{}` of the role `{role}` {effect}: {cause}", need.rule)
        }));
        warnings
    }

    /// The warnings about a token.
    #[must_use]
    pub fn of_token(&self, token: &Token) -> Vec<String> {
        let mut warnings = misspellings(&token.rules);
        let Some(user) = self.directory.user(&token.user) else {
            return warnings;
        };
        let lacking = needs(&token.rules).into_iter().filter(|need| match need.placeholder {
            Placeholder::ClientId => user.bounds.client_ids.is_none() && token.bounds.client_ids.is_none(),
            placeholder => !has_value(&token.user, user, placeholder),
        });
        warnings.extend(lacking.map(|need| {
            let (effect, cause) = (need.effect(), lack(&token.user, user, need.placeholder));
            format!("Rule {} (`{}`) {effect}: {cause}", need.number, need.rule)
        }));
        warnings
    }

    /// The warnings about an issuer.
    #[must_use]
    pub fn of_issuer(&self, issuer: &Issuer) -> Vec<String> {
        let tenant = issuer.fixed_tenant().and_then(|tenant| of_name(tenant));
        let mut warnings = Vec::from_iter(tenant.map(|text| format!("tenant: {text} `tenant_from` names a claim.")));
        let roles = self.roles(roles_of(issuer));
        if issuer.tenancy.is_some() {
            warnings.extend(beyond_tenant(&roles, "that of the user"));
        }
        if let Some(tenant) = issuer.fixed_tenant() {
            warnings.extend(self.of_tenant(tenant, &roles));
        }
        let unfilled = needs_of(&roles).filter_map(|(role, need)| {
            let cause = match (supply(issuer, need.placeholder), need.placeholder) {
                (Supply::Never, Placeholder::Attribute(name)) => {
                    format!("a certificate supplies only `%{{{COMMON_NAME}}}`, not `%{{{name}}}`.")
                }
                (Supply::Never, placeholder) => format!("a JSON Web Token supplies no `{placeholder}`."),
                (Supply::Unknown, Placeholder::Attribute(name)) => {
                    let near = nearest(name, named_by(issuer))?;
                    format!("the issuer names no attribute `{name}`.{near}")
                }
                _ => return None,
            };
            let (rule, effect) = (need.rule, need.effect());
            Some(format!("The rule `{rule}` of the role `{role}` {effect}: {cause}"))
        });
        warnings.extend(unfilled.take(PLACEHOLDERS_MAX));
        warnings
    }

    /// The warnings about the attributes in a topic whose placeholders the user of any client fills.
    #[must_use]
    pub fn of_template(&self, template: &str) -> Vec<String> {
        let placeholders = template.split(LEVEL_SEPARATOR).filter_map(Placeholder::parse);
        let unknown = placeholders.filter_map(|placeholder| match placeholder {
            Placeholder::Attribute(name) => self.unknown_to_all(name),
            Placeholder::User | Placeholder::ClientId => None,
        });
        let unknown = unknown.map(|cause| format!("`{template}` gives no topic: {cause}"));
        unknown.take(PLACEHOLDERS_MAX).collect()
    }

    /// The warnings about the tenant of an account with `roles`.
    fn of_tenant(&self, tenant: &str, roles: &[(&str, &Role)]) -> impl Iterator<Item = String> + use<> {
        let suspended = self.directory.tenant(Some(tenant)).is_suspended.then(|| {
            format!("The tenant `{tenant}` is suspended, so its users cannot log in until `banyanctl tenant resume {tenant}`.")
        });
        suspended.into_iter().chain(letters_of_others(roles, tenant))
    }

    fn roles<'r>(&'r self, names: impl Iterator<Item = &'r Arc<str>>) -> Vec<(&'r str, &'r Role)> {
        Vec::from_iter(names.filter_map(|name| Some((&**name, &**self.directory.role(name)?))))
    }

    #[cfg(test)]
    pub(super) fn has_counted(&self) -> bool {
        self.census.get().is_some()
    }

    fn census(&self) -> &Census<'a> {
        self.census.get_or_init(|| Census::of(self.directory))
    }

    /// Explains the attribute `name` of a role whose `user_count` users all lack it.
    fn unknown_to_holders<'i>(
        &self,
        name: &str,
        user_count: usize,
        issuers: impl Iterator<Item = &'i Issuer> + Clone,
    ) -> Option<String> {
        let census = self.census();
        let supplies = issuers
            .clone()
            .map(|issuer| supply(issuer, Placeholder::Attribute(name)));
        let near = match supplies.max() {
            Some(Supply::Named) => return None,
            Some(Supply::Unknown) => nearest(name, issuers.flat_map(named_by))?,
            None if user_count == 0 && census.attributes.contains(name) => return None,
            None if user_count == 0 => census.nearest(name)?,
            Some(Supply::Never) | None => census.nearest(name).unwrap_or_default(),
        };
        Some(format!("no user with this role has a value for `%{{{name}}}`.{near}"))
    }

    /// Explains the attribute `name` if no client can have it.
    fn unknown_to_all(&self, name: &str) -> Option<String> {
        let census = self.census();
        let mut issuers = self.directory.issuers().values();
        // Users with the roles that need it are still to come.
        let is_expected = !census.has_ordinary_users
            || census.uses.contains_key(name)
            || issuers.any(|issuer| supply(issuer, Placeholder::Attribute(name)) > Supply::Never);
        let near = match census.attributes.contains(name) {
            true => return None,
            false => census.nearest(name).or_else(|| (!is_expected).then(String::new))?,
        };
        Some(format!("no user has a value for `%{{{name}}}`.{near}"))
    }
}

impl<'a> Census<'a> {
    fn of(directory: &'a Directory) -> Self {
        let mut census = Self::default();
        for (name, role) in directory.roles() {
            for placeholder in role.rules.iter().flat_map(placeholders_of) {
                if let Placeholder::Attribute(attribute) = placeholder {
                    *census.uses.entry(attribute).or_default() += 1;
                }
            }
            let holders = Holders {
                is_admin: role.makes_administrators(),
                lacking: Vec::from_iter(needs(&role.rules).into_iter().map(|need| (need, Sample::default()))),
                ..Holders::default()
            };
            census.holders.insert(name, holders);
        }
        for issuer in directory.issuers().values() {
            census.attributes.extend(named_by(issuer));
        }
        for (name, user) in directory.users().iter().filter(|(_, user)| !user.disabled) {
            census.add(name, user);
        }
        census
    }

    fn add(&mut self, name: &'a str, user: &'a User) {
        self.attributes.extend(attributes_of(user));
        let is_admin = |role: &Arc<str>| self.holders.get(&**role).is_some_and(|holders| holders.is_admin);
        let is_ordinary = !user.roles.iter().any(is_admin);
        self.has_ordinary_users |= is_ordinary;
        // All clients have that role, so most of them may lack its attributes.
        for role in user.roles.iter().filter(|role| ***role != *EVERYONE) {
            let Some(holders) = self.holders.get_mut(&**role) else {
                continue;
            };
            holders.of_tenants.add_if(user.tenant.is_some(), name);
            holders.count += usize::from(is_ordinary);
            for (need, lacking) in &mut holders.lacking {
                lacking.add_if(is_ordinary && !has_value(name, user, need.placeholder), name);
            }
        }
    }

    /// The advice for the attribute `name`, if a name that is at least as well known is nearly the same.
    fn nearest(&self, name: &str) -> Option<String> {
        for (word, placeholder) in [("username", Placeholder::User), ("clientid", Placeholder::ClientId)] {
            if is_same(name, word) && !self.attributes.contains(name) && name != "client_id" {
                return Some(format!(" Did you mean `{placeholder}`?"));
            }
        }
        let own_count = self.uses.get(name).copied().unwrap_or(0);
        let used = self.uses.iter().filter(|(_, count)| **count >= own_count);
        let known = [TENANT, COMMON_NAME].into_iter().chain(self.attributes.iter().copied());
        nearest(name, known).or_else(|| nearest(name, used.map(|(name, _)| *name)))
    }
}

impl<'a> Sample<'a> {
    const fn add_if(&mut self, is_added: bool, name: &'a str) {
        if is_added && self.count == 0 {
            self.first = name;
        }
        self.count += is_added as usize;
    }

    /// The subject and verb of a sentence about these users.
    fn text(self) -> Option<String> {
        let Self { count, first } = self;
        match count {
            0 => None,
            1 => Some(format!("the user `{first}` has")),
            _ => Some(format!("{count} users with this role, such as `{first}`, have")),
        }
    }
}

impl Need<'_> {
    /// The effect of the rule for a client without a value.
    const fn effect(&self) -> &'static str {
        match self.rule.is_denial() {
            true => "denies every value of a level",
            false => "allows nothing",
        }
    }
}

fn placeholders_of(rule: &Rule) -> impl Iterator<Item = Placeholder<'_>> {
    let filter = match rule {
        Rule::Topics { filter, .. } => Some(filter),
        Rule::Cluster(_) => None,
    };
    filter.into_iter().flat_map(FilterPattern::placeholders)
}

/// The different placeholders of `rules`.
fn needs(rules: &[Rule]) -> Vec<Need<'_>> {
    let mut needs = Vec::<Need<'_>>::new();
    for (rule, number) in rules.iter().zip(1..) {
        for placeholder in placeholders_of(rule) {
            if needs.len() < PLACEHOLDERS_MAX && needs.iter().all(|need| need.placeholder != placeholder) {
                needs.push(Need {
                    placeholder,
                    rule,
                    number,
                });
            }
        }
    }
    needs
}

/// The placeholders that an account with `roles` needs, each with the name of its role. An administrator needs none.
fn needs_of<'a>(roles: &[(&'a str, &'a Role)]) -> impl Iterator<Item = (&'a str, Need<'a>)> {
    let is_admin = roles.iter().any(|(_, role)| role.makes_administrators());
    let roles = roles.iter().filter(move |(name, _)| !is_admin && *name != EVERYONE);
    roles.flat_map(|(name, role)| needs(&role.rules).into_iter().map(|need| (*name, need)))
}

/// The greatest right of `role` that no tenant limits.
fn wide_right(role: &Role) -> Option<ClusterRight> {
    let has = |right: &ClusterRight| {
        let gives = |rule: &Rule| matches!(rule, Rule::Cluster(rights) if rights.include(*right));
        role.rules.iter().any(gives)
    };
    [ClusterRight::Admin, ClusterRight::Operate].into_iter().find(has)
}

fn beyond_tenant(roles: &[(&str, &Role)], tenant: &str) -> Option<String> {
    let rights = roles.iter().filter_map(|(name, role)| Some((wide_right(role)?, name)));
    let (right, role) = rights.max()?;
    Some(format!(
        "The role `{role}` has the right `{right}`, which reaches all tenants, not only {tenant}."
    ))
}

/// The warning that the name `tenant` makes a rule reach the dead letters of other tenants.
fn letters_of_others(roles: &[(&str, &Role)], tenant: &str) -> Option<String> {
    const OTHER: &str = "%";
    let roots = LetterOwner::subtrees_of_tenant(OTHER);
    if roots
        .iter()
        .all(|root| root.split(LEVEL_SEPARATOR).all(|level| level != tenant))
    {
        return None;
    }
    let letters = roots.map(|root| TopicFilter::parse(&format!("{root}/#")).ok());
    let reaches = |rule: &Rule, tenant: &str| {
        let own = rule.topics_of_tenant(tenant);
        own.is_some_and(|(own, _)| letters.iter().flatten().any(|letters| meet(&own, letters).is_some()))
    };
    roles.iter().find_map(|(name, role)| {
        let rule = role.rules.iter().find(|rule| reaches(rule, tenant) && !reaches(rule, OTHER))?;
        Some(format!(
            "For the tenant `{tenant}`, the rule `{rule}` of the role `{name}` reaches the dead letters of all tenants. Give the tenant \
             another name."
        ))
    })
}

fn attributes_of(user: &User) -> impl Iterator<Item = &str> {
    let tenant = user.tenant.as_ref().map(|_| TENANT);
    user.attributes.keys().map(String::as_str).chain(tenant)
}

fn attribute_of<'a>(user: &'a User, name: &str) -> Option<&'a str> {
    let tenant = user.tenant.as_deref().filter(|_| name == TENANT);
    tenant.or_else(|| user.attributes.get(name).map(String::as_str))
}

fn has_value(name: &str, user: &User, placeholder: Placeholder<'_>) -> bool {
    match placeholder {
        Placeholder::User => is_level(name),
        // A user that has only tokens may get its client identifiers from them.
        Placeholder::ClientId => user.bounds.client_ids.is_some() || user.password.is_none() && !user.certificate,
        Placeholder::Attribute(attribute) => attribute_of(user, attribute).is_some_and(is_level),
    }
}

/// Why the user `name` has no value for `placeholder`.
fn lack(name: &str, user: &User, placeholder: Placeholder<'_>) -> String {
    let unusable = |value: &str| {
        format!("`{value}` cannot fill `{placeholder}`. A value is one level, without `/`, `+`, `#` and a leading `$`.")
    };
    match placeholder {
        Placeholder::User => unusable(name),
        Placeholder::ClientId => format!("the user has no value for `%c`.{}", remedy(placeholder)),
        Placeholder::Attribute(attribute) => match attribute_of(user, attribute) {
            Some("") => format!("the attribute `{attribute}` is empty."),
            Some(value) => unusable(value),
            None if attribute == TENANT => "the user has no tenant.".to_owned(),
            None => {
                let near = meant(attribute, attributes_of(user));
                let near = near.map(|near| format!(", only `{near}`")).unwrap_or_default();
                format!("the user has no attribute `{attribute}`{near}.")
            }
        },
    }
}

const fn remedy(placeholder: Placeholder<'_>) -> &'static str {
    match placeholder {
        Placeholder::ClientId => " It needs `client_ids` (--client-id) at the user or its token.",
        Placeholder::User | Placeholder::Attribute(_) => "",
    }
}

fn roles_of(issuer: &Issuer) -> impl Iterator<Item = &Arc<str>> {
    issuer.roles.union(&issuer.claim_roles)
}

/// The attributes that the settings of `issuer` name.
fn named_by(issuer: &Issuer) -> impl Iterator<Item = &str> {
    let (tenant, common_name) = (issuer.tenancy.as_ref(), issuer.ca.as_ref());
    let fixed = tenant
        .map(|_| TENANT)
        .into_iter()
        .chain(common_name.map(|_| COMMON_NAME));
    issuer.claims.attributes.keys().map(String::as_str).chain(fixed)
}

fn supply(issuer: &Issuer, placeholder: Placeholder<'_>) -> Supply {
    match placeholder {
        Placeholder::Attribute(name) if named_by(issuer).any(|own| own == name) => Supply::Named,
        Placeholder::Attribute(_) if issuer.ca.is_some() => Supply::Never,
        Placeholder::ClientId if issuer.ca.is_none() && issuer.login.is_none() => Supply::Never,
        Placeholder::Attribute(_) | Placeholder::ClientId | Placeholder::User => Supply::Unknown,
    }
}

/// The advice to write the candidate that is nearly `name`. Names that differ in their digits, such as `line1` and `line2`, are
/// meant to differ.
fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<String> {
    let stem = |name: &str| name.replace(|character: char| character.is_ascii_digit(), "");
    let others = candidates
        .take(CANDIDATES_MAX)
        .filter(|other| stem(other) != stem(name));
    meant(name, others).map(|near| format!(" Did you mean `%{{{near}}}`?"))
}

fn misspellings(rules: &[Rule]) -> Vec<String> {
    of_rules(rules).into_iter().map(|found| found.text).collect()
}
