//! Finds the steps from the stored definitions to the wanted ones.

use banyan_api::compare::SecretState;
use serde_json::Value;

use super::file::{Definition, Wanted, refuse};
use super::kind::{Id, Kind, Member};
use super::secret::Reference;
use super::stored::{Stored, StoredDefinition, initial_settings};
use super::{conflicts, upgraded};
use crate::error::CliError;

/// The change of one definition.
pub(super) struct Step<'a> {
    pub(super) id: &'a Id,
    /// Its settings before and after; `None` where it does not exist.
    pub(super) before: Option<&'a Value>,
    pub(super) after: Option<Value>,
    /// Whether the cluster cannot change it in this way, so that it is deleted first.
    pub(super) replaces: bool,
    /// Whether it keeps only the secrets that the step sends.
    pub(super) drops_secrets: bool,
    /// The secrets that the step sends.
    pub(super) secrets: Vec<(&'a Member, &'a Reference)>,
}

/// The definitions that `--prune` would delete, or reset to their initial settings.
pub(super) fn lacking<'a>(wanted: &Wanted, stored: &'a Stored) -> impl Iterator<Item = &'a Id> {
    let lacking = stored.iter().filter(|(id, former)| {
        // A file without the mode does not switch the rules off.
        id.kind != Kind::Security
            && !wanted.definitions.contains_key(id)
            && initial_settings(id).is_none_or(|initial| initial != former.settings)
    });
    lacking.map(|(id, _)| id)
}

/// Removes from `stored` the keys that the cluster leaves as they are, where a file omits them.
pub(super) fn skip_omitted(wanted: &Wanted, stored: &mut Stored) {
    for (id, definition) in &wanted.definitions {
        let key = match id.kind {
            Kind::Issuers if definition.settings["login_url"].is_string() => "login_default",
            Kind::Keeps => "replay",
            _ => continue,
        };
        if definition.settings[key].is_null()
            && let Some(settings) = stored.get_mut(id).and_then(|former| former.settings.as_object_mut())
        {
            settings.remove(key);
        }
    }
}

/// The steps, deletions first. A secret that the cluster has counts as equal unless it was [compared](super::compare).
pub(super) fn steps<'a>(wanted: &'a Wanted, stored: &'a Stored, pruned: &[&'a Id]) -> Result<Vec<Step<'a>>, CliError> {
    let pruned = pruned.iter().rev().map(|&id| Step {
        id,
        before: stored.get(id).map(|former| &former.settings),
        after: initial_settings(id),
        replaces: false,
        drops_secrets: false,
        secrets: Vec::new(),
    });
    let set = wanted.definitions.iter();
    let mut set = Vec::from_iter(set.map(|(id, definition)| step(id, definition, stored.get(id))));
    // A new history may have the topics that another one skips from now on.
    set.sort_by_key(|step| {
        (
            step.id.kind,
            step.id.kind == Kind::Histories && (step.before.is_none() || step.replaces),
        )
    });
    let is_change = |step: &Step<'_>| step.before != step.after.as_ref() || !step.secrets.is_empty();
    // A new history may overlap a deleted one.
    let steps = Vec::from_iter(pruned.chain(set).filter(is_change));
    let mut mistakes = conflicts::find(&steps, wanted, stored);
    mistakes.extend(steps.iter().flat_map(|step| upgraded::mistakes(step, wanted)));
    for step in steps.iter().filter(|step| step.drops_secrets) {
        mistakes.extend(lost_secret(step, stored).map(|member| {
            wanted.at(
                step.id,
                member,
                "the cluster does not keep this secret through such a change: name it in the file",
            )
        }));
    }
    refuse(&mistakes)?;
    Ok(steps)
}

fn step<'a>(id: &'a Id, wanted: &'a Definition, former: Option<&'a StoredDefinition>) -> Step<'a> {
    let (before, mut after) = (former.map(|former| &former.settings), wanted.settings.clone());
    // As in the API: a file that does not mention denied users admits none of them by accident.
    if let Some(members) = after.as_object_mut() {
        match before.and_then(|before| before.get("deny")) {
            Some(denied) => drop(members.entry("deny").or_insert_with(|| denied.clone())),
            None => members.retain(|key, value| key != "deny" || texts(value).next().is_some()),
        }
    }
    // The file of the original does not show whether this cluster replaces it, or is a copy that would take its sessions at brokers.
    if former.is_some_and(|former| former.is_restored_link) {
        after["paused"] = true.into();
    }
    let differs = |pointer: &str| before.is_some_and(|before| before.pointer(pointer) != after.pointer(pointer));
    let replaces = match id.kind {
        Kind::Histories => differs("/filter") || before.is_some_and(|before| lacks_skipped(&after, before)),
        Kind::Sinks => differs("/mode"),
        _ => false,
    };
    let drops_secrets = replaces || id.kind.recipient().iter().any(|pointer| differs(pointer));
    let is_sent = |member: &Member| {
        former.is_none_or(|former| match former.compared.get(member) {
            Some(SecretState::Replaced) => false,
            Some(SecretState::Different | SecretState::Missing) => true,
            Some(SecretState::Same) | None => drops_secrets || !former.has_secret(id, member),
        })
    };
    Step {
        id,
        before,
        replaces,
        drops_secrets,
        secrets: Vec::from_iter(wanted.secrets.iter().filter(|(member, _)| is_sent(member))),
        after: Some(after),
    }
}

/// A secret that the definition still needs, and that `step` does not send. One credential can take the place of another.
fn lost_secret<'a>(step: &Step<'_>, stored: &'a Stored) -> Option<&'a Member> {
    let after = step.after.as_ref()?;
    let is_needed = |member: &&Member| match member[0].as_str() {
        "headers" => false,
        "mqtt" => after["mqtt"]["certificate"].is_string(),
        "login_secret" => after["login_url"].is_string(),
        _ => step.id.kind != Kind::Jobs || after["user"].is_string(),
    };
    let is_credential = |member: &Member| member.len() == 1;
    let is_sent = |member: &Member| {
        step.secrets
            .iter()
            .any(|(sent, _)| *sent == member || is_credential(sent) && is_credential(member))
    };
    stored
        .get(step.id)?
        .secrets
        .iter()
        .filter(is_needed)
        .find(|member| !is_sent(member))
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

/// The roles of a user or an issuer.
pub(super) fn role_names(account: &Value) -> impl Iterator<Item = &str> {
    texts(&account["roles"]).chain(texts(&account["claim_roles"]))
}
