//! Finds the steps that a node would refuse because of other definitions. Midway, such a refusal could follow a deletion.
//!
//! The node's [check](super::check) does not replace this: if it takes several requests, it cannot judge the deletion of a role.

use std::collections::BTreeMap;

use banyan_core::security::{ADMIN, is_covered, meet};
use banyan_core::topic::TopicFilter;
use serde_json::Value;

use super::file::Wanted;
use super::kind::{Id, Kind};
use super::plan::{Step, role_names, texts};
use super::risks::is_administrator;
use super::settings::unknown;
use super::stored::Stored;

/// The settings that a cluster has after the steps.
struct Outcome<'a>(BTreeMap<&'a Id, &'a Value>);

/// The mistakes, each with its place.
pub(super) fn find(steps: &[Step<'_>], wanted: &Wanted, stored: &Stored) -> Vec<String> {
    let former = || {
        Outcome(
            stored
                .iter()
                .map(|(id, definition)| (id, &definition.settings))
                .collect(),
        )
    };
    let mut outcome = former();
    for step in steps {
        match &step.after {
            Some(settings) => outcome.0.insert(step.id, settings),
            None => outcome.0.remove(step.id),
        };
    }
    let mut mistakes = Vec::from_iter(steps.iter().filter_map(|step| {
        let (key, text) = outcome.conflict(step)?;
        Some(wanted.at(step.id, &Vec::from_iter(key.map(str::to_owned)), text))
    }));
    let has_password = |id: &Id| stored.get(id).is_some_and(|user| !user.secrets.is_empty());
    let gets_password = |id: &Id| wanted.definitions.get(id).is_some_and(|user| !user.secrets.is_empty());
    let is_enforced = outcome
        .of(Kind::Security)
        .any(|(_, security)| security["mode"] == "enforce");
    let sets_account = steps
        .iter()
        .any(|step| matches!(step.id.kind, Kind::Roles | Kind::Issuers | Kind::Users) && step.after.is_some());
    let mode = Id::new(Kind::Security, "");
    let is_open = wanted
        .definitions
        .get(&mode)
        .is_some_and(|it| it.settings["mode"] == "open");
    if is_open && (sets_account || outcome.of(Kind::Users).next().is_some()) {
        let advice = "a cluster with users, roles or issuers cannot be open: write enforce, or observe while clients get credentials";
        mistakes.push(wanted.at(&mode, &["mode".to_owned()], advice));
    }
    if (is_enforced || sets_account || former().has_administrator(has_password))
        && !outcome.has_administrator(|id| has_password(id) || gets_password(id))
    {
        let advice = "the cluster would have no administrator: add a user with the role admin and a password, or first run \
                      `banyanctl user set admin --role admin --ask-password`";
        mistakes.push(format!("{}: {advice}", wanted.origin.0));
    }
    mistakes
}

impl Outcome<'_> {
    fn of(&self, kind: Kind) -> impl Iterator<Item = (&Id, &Value)> {
        let from_first = self
            .0
            .range::<Id, _>(Id::new(kind, "")..)
            .map(|(id, settings)| (*id, *settings));
        from_first.take_while(move |(id, _)| id.kind == kind)
    }

    fn has_administrator(&self, has_password: impl Fn(&Id) -> bool) -> bool {
        let role = |name: &str| self.0.get(&Id::new(Kind::Roles, name)).copied();
        self.of(Kind::Users)
            .any(|(id, user)| (has_password(id) || user["certificate"] == true) && is_administrator(user, role))
    }

    /// The key that is wrong, if it is one, and the advice.
    fn conflict(&self, step: &Step<'_>) -> Option<(Option<&'static str>, String)> {
        let (id, kind) = (step.id, step.id.kind);
        let Some(settings) = &step.after else {
            let mut accounts = self
                .of(Kind::Users)
                .chain(self.of(Kind::Issuers))
                .take_while(|_| kind == Kind::Roles);
            let (holder, _) = accounts.find(|(_, account)| role_names(account).any(|role| role == id.name))?;
            return Some((
                None,
                format!("it cannot be deleted, because {holder} has it: add it to the file"),
            ));
        };
        let names = |kind| self.of(kind).map(|(id, _)| id.name.as_str());
        let mut others = self.of(kind).filter(|(other, _)| *other != id);
        let database = settings["database"].as_str();
        match kind {
            Kind::Roles if id.name == ADMIN => {
                Some((None, "this role cannot be changed; choose another name".to_owned()))
            }
            Kind::Users | Kind::Issuers => {
                let name = role_names(settings).find(|name| !self.0.contains_key(&Id::new(Kind::Roles, name)))?;
                let key = if texts(&settings["roles"]).any(|role| role == name) {
                    "roles"
                } else {
                    "claim_roles"
                };
                Some((Some(key), unknown("role", name, names(Kind::Roles))))
            }
            // A job outlives its database, and can then be paused.
            Kind::Jobs if step.before.is_some() && settings["paused"] == true => None,
            Kind::Jobs | Kind::Views => {
                let is_its = |name: &str| {
                    database == Some(name) || kind == Kind::Views && is_beneath(database.unwrap_or_default(), name)
                };
                let database = database.filter(|_| !names(Kind::Databases).any(is_its))?;
                Some((Some("database"), unknown("database", database, names(Kind::Databases))))
            }
            Kind::Databases => {
                let (other, _) =
                    others.find(|(other, _)| is_beneath(&id.name, &other.name) || is_beneath(&other.name, &id.name))?;
                Some((None, format!("it lies above or beneath {other}: keep one of them")))
            }
            Kind::Histories => {
                let (other, _) = others.find(|(_, other)| share_topics([settings, other]))?;
                Some((
                    Some("filter"),
                    format!("{other} has some of its topics: let one of them skip them"),
                ))
            }
            _ => None,
        }
    }
}

fn is_beneath(topic: &str, root: &str) -> bool {
    topic.strip_prefix(root).is_some_and(|rest| rest.starts_with('/'))
}

fn share_topics(histories: [&Value; 2]) -> bool {
    let filters = |json| Vec::from_iter(texts(json).filter_map(|text| TopicFilter::parse(text).ok()));
    let [one, other] = histories.map(|history| filters(&history["filter"]).pop());
    let common = one.zip(other).and_then(|(one, other)| meet(&one, &other));
    common.is_some_and(|common| {
        !histories
            .iter()
            .any(|history| is_covered(&common, &filters(&history["skip"])))
    })
}
