//! The first steps in a cluster that has no administrator, and so accepts no other account.

use banyan_core::security::{ADMIN, Mode};
use serde_json::{Value, json};

use super::file::Wanted;
use super::kind::Kind;
use super::plan::Step;

/// Reorders `steps`. The mode `observe` comes first, because the first administrator would enforce the rules until then. That
/// administrator follows, with the built-in role, since no other can exist before it. A later step gives it the wanted roles.
pub(super) fn put_first(steps: &mut Vec<Step<'_>>, is_administrator: impl Fn(&Value) -> bool) {
    let is_candidate = |step: &Step<'_>| makes_administrator(step, &is_administrator);
    let with_password = steps.iter().position(|step| is_candidate(step) && has_password(step));
    let Some(at) = with_password.or_else(|| steps.iter().position(is_candidate)) else {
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

/// The mistake of ordered `steps` that a run without credentials could not finish, because it lacks the password of its first
/// administrator.
pub(super) fn lockout(
    steps: &[Step<'_>],
    wanted: &Wanted,
    is_administrator: impl Fn(&Value) -> bool,
) -> Option<String> {
    let (_, before_last) = steps.split_last()?;
    let first = before_last
        .iter()
        .find(|step| makes_administrator(step, &is_administrator))?;
    let advice = format!(
        "the changes after the first administrator need its login: give it a `password`, or add `--login {}`",
        first.id.name
    );
    (!has_password(first)).then(|| wanted.at(first.id, &[], advice))
}

fn makes_administrator(step: &Step<'_>, is_administrator: impl Fn(&Value) -> bool) -> bool {
    step.id.kind == Kind::Users && step.after.as_ref().is_some_and(is_administrator)
}

/// A hash does not count: the session cannot log in with it.
fn has_password(step: &Step<'_>) -> bool {
    step.secrets.iter().any(|(member, _)| member[..] == ["password"])
}
