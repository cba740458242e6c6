//! Few roles for many users. A cluster has at most 1,000 roles, while an ACL file often has lines for each device.
//!
//! Users whose rules differ only in literal levels have the same *shape*. They share a role in which these levels are placeholders.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::security::UserSettings;
use banyan_core::limits::{RULES_PER_ROLE_MAX, SECURITY_LIST_MAX, SECURITY_TEXT_BYTES_MAX};
use banyan_core::security::LITERAL;
use banyan_core::security::warnings::of_rules;
use xxhash_rust::xxh3::xxh3_64;

use super::acl::Rule;

/// The beginning of the name of each imported role. It also marks the users that an import may change.
pub(super) const PREFIX: &str = "mosquitto-";
/// Up to this many roles of one shape are easier to read than attributes.
const ALIKE_MAX: usize = 8;

/// Rules by the names of their roles.
pub(super) type Roles = BTreeMap<String, Vec<String>>;

/// A user and its rules.
pub(super) struct Account {
    pub(super) settings: UserSettings,
    pub(super) rules: Vec<Rule>,
}

/// Gives each account its roles and attributes, and returns the roles.
pub(super) fn assign(accounts: &mut BTreeMap<String, Account>) -> Roles {
    let mut shapes = BTreeMap::<_, Vec<_>>::new();
    for (name, account) in accounts {
        let values = values_of(name, &account.rules);
        let shape = spell(
            &account.rules,
            values.iter().map(|value| if value == "%u" { "%u" } else { "%{}" }),
        );
        shapes.entry(shape).or_default().push((values, account));
    }
    let mut roles = Roles::new();
    for members in shapes.into_values() {
        let attributes = attributes_for(&members.iter().map(|(values, _)| values).collect());
        for (mut values, account) in members {
            for (at, name) in &attributes {
                let value = std::mem::replace(&mut values[*at], format!("%{{{name}}}"));
                account.settings.attributes.insert(name.clone(), value);
            }
            let rules = spell(&account.rules, values.iter().map(String::as_str));
            for rules in rules
                .chunks(RULES_PER_ROLE_MAX)
                .chain(rules.is_empty().then_some(&[][..]))
            {
                // Named by its rules, so that a later import never changes the role of another user.
                let name = format!("{PREFIX}{:012x}", xxh3_64(rules.join("\n").as_bytes()) >> 16);
                account.settings.roles.push(name.clone());
                roles.entry(name).or_insert_with(|| rules.to_vec());
            }
        }
    }
    roles
}

/// Whether a placeholder can have this level as its value.
fn is_value(level: &str) -> bool {
    !matches!(level, "" | "+" | "#" | "%c") && !level.starts_with('$') && level.len() <= SECURITY_TEXT_BYTES_MAX
}

/// These levels of `rules`, with `%u` for the name of the user.
fn values_of(user: &str, rules: &[Rule]) -> Vec<String> {
    let levels = rules
        .iter()
        .flat_map(|(_, filter)| filter.as_str().split('/'))
        .filter(|level| is_value(level));
    levels
        .map(|level| if level == user { "%u" } else { level }.to_owned())
        .collect()
}

/// The texts of `rules`, with `values` in place of those levels.
fn spell<'a>(rules: &'a [Rule], mut values: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut level = |level| {
        if is_value(level) {
            values.next().unwrap_or(level)
        } else {
            level
        }
    };
    rules
        .iter()
        .map(|(head, filter)| {
            rule_text(
                head,
                &Vec::from_iter(filter.as_str().split('/').map(&mut level)).join("/"),
            )
        })
        .collect()
}

/// The rule that matches the same topics as `filter` does at Mosquitto. There, a level such as `*` is no mistake.
pub(super) fn rule_text(head: &str, filter: &str) -> String {
    let with_literals = |is_literal: &dyn Fn(&str) -> bool| {
        let levels = filter
            .split('/')
            .map(|level| match level.starts_with(LITERAL) || is_literal(level) {
                true => format!("{LITERAL}{level}"),
                false => level.to_owned(),
            });
        format!("{head} {}", Vec::from_iter(levels).join("/"))
    };
    let text = with_literals(&|_| false);
    let is_refused = text
        .parse()
        .is_ok_and(|rule| of_rules(&[rule]).iter().any(|found| found.is_certain));
    if !is_refused {
        return text;
    }
    let is_placeholder = |level: &str| matches!(level, "%u" | "%c") || level.starts_with("%{");
    with_literals(&|level| {
        !matches!(level, "+" | "#") && !is_placeholder(level) && !level.chars().all(char::is_alphanumeric)
    })
}

/// The positions at which `variants` differ, each with the name of an attribute. Positions that are equal in each variant share one.
fn attributes_for(variants: &BTreeSet<&Vec<String>>) -> Vec<(usize, String)> {
    let (mut columns, mut attributes) = (BTreeMap::new(), Vec::new());
    for at in 0..variants.first().map_or(0, |first| first.len()) {
        let column: Vec<_> = variants.iter().map(|values| &values[at]).collect();
        if variants.len() > ALIKE_MAX
            && columns.len() < SECURITY_LIST_MAX
            && column.iter().any(|value| *value != column[0])
        {
            let next = columns.len() + 1;
            attributes.push((at, format!("acl{}", columns.entry(column).or_insert(next))));
        }
    }
    attributes
}
