//! Decides whether a step widens access, by comparing what is permitted before and after the whole run.
//!
//! | module | compares |
//! |---|---|
//! | `rules` | what two lists of rules permit |
//! | `accounts` | users, roles and issuers |
//! | `flows` | the places to which the cluster itself copies messages |
//!
//! The comparison may report too much, but never too little: two filters that only together cover a third do not count as covering it.
//! A new role permits nothing until an account has it. A new user is reported only if it has rights over the cluster, because every
//! new device would otherwise hide the changes that matter.

mod accounts;
mod flows;
mod rules;
#[cfg(test)]
mod widening_test;

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::security::{Mode, Rule};
use serde_json::Value;

use super::kind::{Id, Kind};
use super::plan::{Step, texts};
use super::stored::Stored;

pub(super) use self::accounts::{ADMITS_REFUSED, tenant_of};

/// The definitions of a cluster before and after a run.
pub(super) struct Comparison<'a> {
    before: Definitions<'a>,
    after: Definitions<'a>,
    stored: &'a Stored,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(stored: &'a Stored, steps: &'a [Step<'_>]) -> Self {
        let before = BTreeMap::from_iter(stored.iter().map(|(id, definition)| (id, &definition.settings)));
        let mut after = before.clone();
        for step in steps {
            match &step.after {
                Some(settings) => after.insert(step.id, settings),
                None => after.remove(step.id),
            };
        }
        Self {
            before: Definitions::new(before),
            after: Definitions::new(after),
            stored,
        }
    }

    /// One text for each thing that is permitted after `step`, and was not before.
    pub(super) fn widenings(&self, step: &Step<'_>) -> Vec<String> {
        let mut found = match step.id.kind {
            Kind::Users => self.of_user(step),
            Kind::Roles => self.of_role(step),
            Kind::Issuers => self.of_issuer(step),
            Kind::Quotas => self.of_quota(step.id),
            Kind::Security => Vec::from_iter(of_mode(step)),
            Kind::Keeps | Kind::Sinks | Kind::Sources | Kind::Jobs | Kind::Alerts => self.of_flows(step),
            Kind::Policies | Kind::Presence | Kind::Databases => self.of_flows(step),
            // A reader needs the right to read the topic itself.
            Kind::Defaults | Kind::Histories | Kind::Views => Vec::new(),
        };
        let mut seen = BTreeSet::new();
        found.retain(|text| seen.insert(text.clone()));
        found
    }

    fn of_quota(&self, id: &Id) -> Vec<String> {
        raised("the quota of", &self.before.quota(id), &self.after.quota(id))
    }
}

fn of_mode(step: &Step<'_>) -> Option<String> {
    let is_enforced = |settings: &Value| settings["mode"] == Mode::Enforce.name();
    (is_enforced(step.before?) && !is_enforced(step.after.as_ref()?)).then(|| "switches all rules off".to_owned())
}

/// Upper limits by their names. A missing one is unlimited.
type Limits<'a> = BTreeMap<&'a str, u64>;

fn limits_in(settings: &Value) -> impl Iterator<Item = (&str, u64)> {
    let members = settings.as_object().into_iter().flatten();
    members.filter_map(|(name, limit)| Some((name.as_str(), limit.as_u64()?)))
}

fn raised(noun: &str, before: &Limits<'_>, after: &Limits<'_>) -> Vec<String> {
    let changes = before.iter().filter_map(|(name, former)| match after.get(name) {
        None => Some(format!("lifts {noun} {name}")),
        Some(limit) => (limit > former).then(|| format!("raises {noun} {name}")),
    });
    changes.collect()
}

/// The definitions of a cluster at one moment.
struct Definitions<'a> {
    settings: BTreeMap<&'a Id, &'a Value>,
    /// By the name of their role.
    rules: BTreeMap<&'a str, Vec<Rule>>,
}

impl<'a> Definitions<'a> {
    fn new(settings: BTreeMap<&'a Id, &'a Value>) -> Self {
        let roles = settings.iter().filter(|(id, _)| id.kind == Kind::Roles);
        let parsed = |role: &Value| Vec::from_iter(texts(&role["rules"]).filter_map(|text| text.parse().ok()));
        let rules = roles.map(|(id, role)| (id.name.as_str(), parsed(role))).collect();
        Self { settings, rules }
    }

    fn get(&self, kind: Kind, name: &str) -> Option<&'a Value> {
        self.settings.get(&Id::new(kind, name)).copied()
    }

    fn of(&self, kind: Kind) -> impl Iterator<Item = (&'a Id, &'a Value)> {
        let from_first = self.settings.range::<Id, _>(Id::new(kind, "")..);
        let from_first = from_first.map(|(id, settings)| (*id, *settings));
        from_first.take_while(move |(id, _)| id.kind == kind)
    }

    /// The lowest limits of the quota `id` and those above it.
    fn quota(&self, id: &Id) -> Limits<'a> {
        let ends = id.name.match_indices('/').map(|(at, _)| at).chain([id.name.len()]);
        let quotas = ends.filter_map(|end| self.get(Kind::Quotas, &id.name[..end]));
        let mut lowest = Limits::new();
        for (name, limit) in quotas.flat_map(limits_in) {
            let known = lowest.entry(name).or_insert(limit);
            *known = limit.min(*known);
        }
        lowest
    }
}
