//! Keeps a run from setting a password that the cluster has replaced, because that password may have been stolen.
//!
//! Only the node can recognise such a password, and does so when it gets the user.

use std::collections::BTreeSet;
use std::sync::Mutex;

use banyan_api::problem::{Problem, ProblemKind};
use serde_json::Value;

use super::change::{Change, Skipped};
use super::kind::{Id, Kind};
use super::plan::Step;
use super::widening::ALLOWS_PASSWORD;
use crate::error::CliError;

/// The inner error is the refusal of a node.
type Answer = Result<Result<Value, Problem>, CliError>;

/// The replaced passwords that one run meets.
pub(super) struct ReplacedPasswords {
    /// Whether they are set nevertheless.
    is_confirmed: bool,
    users: Mutex<BTreeSet<Id>>,
}

impl ReplacedPasswords {
    pub(super) const fn new(is_confirmed: bool) -> Self {
        Self {
            is_confirmed,
            users: Mutex::new(BTreeSet::new()),
        }
    }

    /// Sends `body`, the settings of `step` with their secrets. `put` takes a body and a query parameter.
    pub(super) fn put(
        &self,
        step: &Step<'_>,
        body: &Value,
        put: impl Fn(&Value, Option<(&str, &str)>) -> Answer,
    ) -> Answer {
        let may_restore = step.id.kind == Kind::Users && step.before.is_some() && !step.secrets.is_empty();
        if !may_restore {
            return put(body, None);
        }
        match put(body, Some(("unless_replaced", "true")))? {
            Err(problem) if problem.kind() == Some(ProblemKind::PasswordReplaced) => {}
            answer => return Ok(answer),
        }
        let answer = match &step.after {
            Some(settings) if !self.is_confirmed && step.before == Some(settings) => Ok(Value::Null),
            Some(settings) if !self.is_confirmed => put(settings, None)?,
            _ => put(body, None)?,
        };
        if answer.is_ok() {
            self.users.lock().expect("no step panics").insert(step.id.clone());
        }
        Ok(answer)
    }

    /// Corrects the steps to what has happened. Returns the skipped passwords, and the users whose password was set again.
    pub(super) fn settle(&self, steps: &mut Vec<(Step<'_>, Change)>) -> (Vec<Skipped>, BTreeSet<Id>) {
        let users = std::mem::take(&mut *self.users.lock().expect("no step panics"));
        for (step, change) in steps.iter_mut().filter(|(step, _)| users.contains(step.id)) {
            if self.is_confirmed {
                change.widens.push("sets a replaced password again".to_owned());
            } else {
                step.secrets.clear();
                change.widens.retain(|text| text != ALLOWS_PASSWORD);
                *change = Change::of(step, change.risk, std::mem::take(&mut change.widens));
            }
        }
        if self.is_confirmed {
            return (Vec::new(), users);
        }
        steps.retain(|(step, _)| step.before != step.after.as_ref() || !step.secrets.is_empty());
        let reason = "its password was replaced in the cluster: write a new one, or set this one again with --yes";
        let skipped = users.into_iter().map(|id| Skipped {
            id,
            reason: reason.to_owned(),
        });
        (skipped.collect(), BTreeSet::new())
    }
}
