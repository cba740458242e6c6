//! The first steps in a cluster that has no administrator, and so accepts no other account.

use banyan_core::security::{ADMIN, Mode};
use serde_json::{Value, json};

use super::kind::Kind;
use super::plan::Step;

/// Reorders `steps`. The mode `observe` comes first, because the first administrator would enforce the rules until then. That
/// administrator follows, with the built-in role, since no other can exist before it. A later step gives it the wanted roles.
pub(super) fn put_first(steps: &mut Vec<Step<'_>>, is_administrator: impl Fn(&Value) -> bool) {
    let makes_administrator =
        |step: &Step<'_>| step.id.kind == Kind::Users && step.after.as_ref().is_some_and(&is_administrator);
    // The session can log in only as one that has a password.
    let with_password = steps
        .iter()
        .position(|step| makes_administrator(step) && !step.secrets.is_empty());
    let Some(at) = with_password.or_else(|| steps.iter().position(makes_administrator)) else {
        return;
    };
    let mut first = steps.remove(at);
    if let Some(settings) = first.after.as_mut().filter(|user| user["roles"] != json!([ADMIN])) {
        let with_roles = Step {
            id: first.id,
            before: first.before,
            after: Some(settings.clone()),
            replaces: false,
            drops_secrets: false,
            secrets: Vec::new(),
        };
        steps.insert(at, with_roles);
        settings["roles"] = json!([ADMIN]);
    }
    steps.insert(0, first);
    let observes = |step: &Step<'_>| {
        step.id.kind == Kind::Security
            && step
                .after
                .as_ref()
                .is_some_and(|after| after["mode"] == Mode::Observe.name())
    };
    if let Some(at) = steps.iter().position(observes) {
        steps[..=at].rotate_right(1);
    }
}
