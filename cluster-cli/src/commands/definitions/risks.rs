//! Recognises the steps that discard data, undo a precaution, or end the caller's access.

use banyan_core::security::{ADMIN, ClusterRight, Rule};
use serde_json::Value;

use super::kind::Kind;
use super::plan::{Step, lacks_skipped, texts};
use super::widening::ADMITS_REFUSED;

/// Whether the settings of a user give it the right `admin`. `role` returns the settings of a role.
pub(super) fn is_administrator<'a>(user: &Value, role: impl Fn(&str) -> Option<&'a Value>) -> bool {
    user["disabled"] != true && texts(&user["roles"]).any(|name| name == ADMIN || role(name).is_some_and(grants_admin))
}

fn grants_admin(role: &Value) -> bool {
    let is_admin = |rule| matches!(rule, Ok(Rule::Cluster(rights)) if rights.include(ClusterRight::Admin));
    texts(&role["rules"]).map(str::parse).any(is_admin)
}

/// The data that `step` discards.
pub(super) fn loss(step: &Step<'_>) -> Option<&'static str> {
    let before = step.before?;
    let Some(after) = step.after.as_ref().filter(|_| !step.replaces) else {
        return match step.id.kind {
            Kind::Histories => Some("erases its earlier values"),
            Kind::Databases => Some("erases its revisions, conflicts and attachments"),
            Kind::Sinks | Kind::Sources => Some("discards its waiting messages"),
            Kind::Policies => Some("discards the messages of its groups that have no members"),
            Kind::Presence => Some("deletes the topics of connected clients"),
            Kind::Alerts => Some("deletes the topics of its raised alerts"),
            Kind::Users => Some("deletes its password, tokens and sessions"),
            Kind::Issuers => Some("deletes the sessions of its users"),
            Kind::Defaults | Kind::Quotas | Kind::Views | Kind::Keeps | Kind::Jobs | Kind::Roles | Kind::Security => {
                None
            }
        };
    };
    let differs = |pointer| before.pointer(pointer) != after.pointer(pointer);
    match step.id.kind {
        Kind::Histories if keeps_less(before, after) => Some("erases earlier values"),
        Kind::Databases if keeps_less(before, after) => Some("erases revisions or deletions"),
        Kind::Sources if differs("/from") || differs("/mqtt/client_id") => {
            Some("leaves the messages of its former session")
        }
        _ => None,
    }
}

/// Whether the settings `after` of a history or a database skip more topics, or have a lower bound.
pub(in crate::commands) fn keeps_less(before: &Value, after: &Value) -> bool {
    let bound = |settings: &Value, key: &str| settings[key].as_u64().unwrap_or(u64::MAX);
    let bounds = ["keep_s", "keep_changes", "keep_bytes", "keep_deletions"];
    lacks_skipped(before, after) || bounds.iter().any(|key| bound(after, key) < bound(before, key))
}

/// How `step` undoes what an operator or a restore has done in an emergency. A file that omits a key is enough for that.
pub(super) fn relaxation(step: &Step<'_>, widens: &[String]) -> Option<&'static str> {
    if step.before?["paused"] == true && step.after.as_ref()?["paused"] != true {
        Some("resumes it")
    } else {
        widens
            .iter()
            .any(|text| text == ADMITS_REFUSED)
            .then_some(ADMITS_REFUSED)
    }
}

/// The client that makes the changes.
pub(super) struct Caller<'a> {
    /// `None` without credentials.
    pub(super) name: Option<&'a str>,
    /// Its settings, if it is a stored user.
    pub(super) user: Option<&'a Value>,
    pub(super) cluster_has_administrator: bool,
}

impl Caller<'_> {
    /// How `step` may end its access. `is_administrator` is about the settings of a user, with the roles as they will be.
    pub(super) fn lockout(&self, step: &Step<'_>, is_administrator: impl Fn(&Value) -> bool) -> Option<&'static str> {
        const OWN: &str = "may end your own access";
        let (name, after) = (step.id.name.as_str(), step.after.as_ref());
        let differs = |key| step.before.map(|before| &before[key]) != after.map(|after| &after[key]);
        match (step.id.kind, self.name) {
            (Kind::Security, _) => (after?["mode"] == "enforce").then_some("refuses clients without credentials"),
            (Kind::Users, None) => (!self.cluster_has_administrator && is_administrator(after?)).then_some(
                "makes the first administrator; from then on, clients need credentials unless the mode is observe",
            ),
            (Kind::Users, Some(own)) if own == name => {
                (!after.is_some_and(is_administrator) || differs("networks") || differs("certificate")).then_some(OWN)
            }
            (Kind::Roles, Some(_)) => {
                let is_own = self
                    .user
                    .is_none_or(|user| texts(&user["roles"]).any(|role| role == name));
                (is_own && grants_admin(step.before?) && after.is_some_and(|after| !grants_admin(after))).then_some(OWN)
            }
            (Kind::Issuers, Some(own)) => own.strip_prefix(name)?.starts_with(':').then_some(OWN),
            _ => None,
        }
    }
}
