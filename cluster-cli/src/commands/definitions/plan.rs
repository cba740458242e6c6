//! Finds the steps from the stored definitions to the wanted ones.

use std::collections::BTreeSet;

use banyan_core::security::ADMIN;
use serde_json::Value;

use super::file::{Definition, Wanted, refuse};
use super::kind::{Id, Kind, Member};
use super::secret::Reference;
use super::settings::unknown;
use super::stored::{Stored, StoredDefinition, initial_settings};
use crate::error::CliError;

/// The change of one definition.
pub(super) struct Step<'a> {
    pub(super) id: &'a Id,
    /// Its settings before and after; `None` where it does not exist.
    pub(super) before: Option<&'a Value>,
    pub(super) after: Option<Value>,
    /// Whether the cluster cannot change it in this way, so that it is deleted first.
    pub(super) replaces: bool,
    /// The secrets that the step sends.
    pub(super) secrets: Vec<(&'a Member, &'a Reference)>,
}

/// The steps in their order. The cluster does not show secrets, so one that it has counts as equal, unless `sends_secrets`.
pub(super) fn steps<'a>(
    wanted: &'a Wanted,
    stored: &'a Stored,
    sends_secrets: bool,
    is_pruned: impl Fn(Kind) -> bool,
) -> Result<Vec<Step<'a>>, CliError> {
    let is_lacking = |id: &Id| is_pruned(id.kind) && !wanted.definitions.contains_key(id);
    let remaining = stored
        .keys()
        .filter(|id| !is_lacking(id) || initial_settings(id).is_some());
    refuse(&unknown_names(
        wanted,
        &remaining.chain(wanted.definitions.keys()).collect(),
    ))?;
    // A file without the mode does not switch the rules off.
    let pruned = stored
        .iter()
        .rev()
        .filter(|(id, _)| is_lacking(id) && id.kind != Kind::Security);
    let pruned = pruned.map(|(id, former)| Step {
        id,
        before: Some(&former.settings),
        after: initial_settings(id),
        replaces: false,
        secrets: Vec::new(),
    });
    let set = wanted.definitions.iter();
    let set = set.map(|(id, definition)| step(id, definition, stored.get(id), sends_secrets));
    let is_change = |step: &Step<'_>| step.before != step.after.as_ref() || !step.secrets.is_empty();
    let mut steps = Vec::from_iter(pruned.chain(set).filter(is_change));
    // A new history may overlap a deleted one, but an account is deleted only once its successor exists.
    steps.sort_by_key(|step| match step.id.kind {
        Kind::Security => 2,
        Kind::Roles | Kind::Issuers | Kind::Users if step.after.is_none() => 1,
        _ => 0,
    });
    Ok(steps)
}

fn step<'a>(id: &'a Id, wanted: &'a Definition, former: Option<&'a StoredDefinition>, sends_secrets: bool) -> Step<'a> {
    let (before, mut after) = (former.map(|former| &former.settings), wanted.settings.clone());
    // As in the API: a file that does not mention denied users admits none of them by accident.
    match (before.and_then(|before| before.get("deny")), after.get("deny")) {
        (Some(denied), None) => after["deny"] = denied.clone(),
        (None, Some(Value::Array(none))) if none.is_empty() => {
            drop(after.as_object_mut().map(|all| all.remove("deny")))
        }
        _ => {}
    }
    let differs = |pointer: &str| before.is_some_and(|before| before.pointer(pointer) != after.pointer(pointer));
    let replaces = match id.kind {
        Kind::Histories => differs("/filter") || before.is_some_and(|before| lacks_skipped(&after, before)),
        Kind::Sinks => differs("/mode"),
        _ => false,
    };
    let is_set = |member: &Member| {
        let member = if member[0] == "password_hash" {
            &vec!["password".to_owned()]
        } else {
            member
        };
        former.is_some_and(|former| former.secrets.contains(member) || id.kind == Kind::Jobs)
    };
    let sends_all = sends_secrets || replaces || id.kind.recipient().iter().any(|pointer| differs(pointer));
    Step {
        id,
        before,
        replaces,
        secrets: Vec::from_iter(wanted.secrets.iter().filter(|(member, _)| sends_all || !is_set(member))),
        after: Some(after),
    }
}

/// Whether `other` skips a filter that `settings` do not.
pub(super) fn lacks_skipped(settings: &Value, other: &Value) -> bool {
    texts(&other["skip"]).any(|filter| texts(&settings["skip"]).all(|own| own != filter))
}

/// The elements of an array of texts, or the one text.
pub(super) fn texts(json: &Value) -> impl Iterator<Item = &str> {
    let elements = json.as_array().map_or(std::slice::from_ref(json), Vec::as_slice);
    elements.iter().filter_map(Value::as_str)
}

/// The mistakes of definitions that name others which are not among the `existing` ones.
fn unknown_names(wanted: &Wanted, existing: &BTreeSet<&Id>) -> Vec<String> {
    let mut mistakes = Vec::new();
    for (id, definition) in &wanted.definitions {
        let (keys, kind, noun): (&[&str], _, _) = match id.kind {
            Kind::Users | Kind::Issuers => (&["roles", "claim_roles"], Kind::Roles, "role"),
            Kind::Jobs if definition.settings["paused"] == false => (&["database"], Kind::Databases, "database"),
            Kind::Views => {
                // Its database can be a subtree of one.
                let contains = |name: &str, id: &Id| format!("{name}/").starts_with(&format!("{}/", id.name));
                let exists = |name: &str| {
                    existing
                        .iter()
                        .any(|id| id.kind == Kind::Databases && contains(name, id))
                };
                if texts(&definition.settings["database"]).all(exists) {
                    continue;
                }
                (&["database"], Kind::Databases, "database")
            }
            Kind::Roles if id.name == ADMIN && initial_settings(id).as_ref() != Some(&definition.settings) => {
                mistakes.push(wanted.at(id, &[], "this role cannot be changed; choose another name"));
                continue;
            }
            _ => continue,
        };
        for key in keys {
            for name in texts(&definition.settings[key]).filter(|name| !existing.contains(&kind.named(name))) {
                let known = existing.iter().filter(|id| id.kind == kind).map(|id| id.name.as_str());
                mistakes.push(wanted.at(id, &[(*key).to_owned()], unknown(noun, name, known)));
            }
        }
    }
    mistakes
}
