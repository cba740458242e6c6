//! Lets the node check all steps of a run before the first is taken.
//!
//! A run with many users needs several requests. Each has all other steps, and a part of the users that are no administrators.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::check::{
    CHANGES_MAX, ChangeMethod, CheckDefinitions, CheckedDefinitions, DefinitionChange, DefinitionWarning,
};
use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::url::encode;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::to_raw_value;
use ureq::http::Method;

use super::file::Wanted;
use super::kind::{Id, Kind, Member};
use super::plan::{Step, role_names};
use super::secret::new_secret;
use super::session::Session;
use crate::client::{Call, Retrying};
use crate::error::CliError;

/// Users in one request, unless the node refuses its size.
const USERS_MAX: usize = 5_000;
/// With fewer users in each, the requests of a large run would be too many.
const USERS_MIN: usize = 100;
/// Warnings about users that are printed. Those about their roles have the numbers.
const USER_WARNINGS_MAX: usize = 10;

/// A step, and whether it is about a user that no other step depends on.
pub(super) type Classified<'a> = (&'a Step<'a>, bool);

/// The secrets of the steps, apart from those that are yet to be generated.
pub(super) type Secrets<'a> = BTreeMap<(&'a Id, &'a Member), String>;

/// The answer of the node for a whole run.
#[derive(Default)]
pub(super) struct Findings<'a> {
    pub(super) refusals: BTreeMap<&'a Id, Problem>,
    /// Those about the wanted definitions, and about the roles of the wanted accounts; `None` if the node has not checked the whole run.
    pub(super) warnings: Option<Vec<Warning>>,
}

/// A warning of the node.
#[derive(Serialize, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Warning {
    #[serde(flatten)]
    id: Id,
    text: String,
}

impl Warning {
    pub(super) fn is(&self, id: &Id, text: &str) -> bool {
        self.id == *id && self.text == text
    }

    /// The text, with the line of the member or rule that it begins with.
    fn placed(&self, wanted: &Wanted) -> String {
        let lines = wanted.definitions.get(&self.id).map(|definition| &definition.lines);
        let is_written = |member: &[String]| lines.is_some_and(|lines| lines.contains_key(member));
        let rule = self.text.strip_prefix("Rule ").and_then(|rest| rest.split_once(' '));
        let rule = rule.and_then(|(number, _)| number.parse::<usize>().ok()?.checked_sub(1));
        match (rule, self.text.split_once(": ")) {
            (Some(index), _) => wanted.at(&self.id, &["rules".to_owned(), index.to_string()], &self.text),
            (_, Some((key, text))) if is_written(&[key.to_owned()]) => wanted.at(&self.id, &[key.to_owned()], text),
            _ => wanted.at(&self.id, &[], &self.text),
        }
    }
}

/// Prints `warnings`, and of those about users only the first.
pub(super) fn print(warnings: &[Warning], wanted: &Wanted) {
    let (of_users, of_others): (Vec<_>, Vec<_>) = warnings.iter().partition(|it| it.id.kind == Kind::Users);
    let printed = of_others.iter().chain(of_users.iter().take(USER_WARNINGS_MAX));
    crate::warnings::print(printed.map(|warning| warning.placed(wanted)));
    if let Some(count @ 1..) = of_users.len().checked_sub(USER_WARNINGS_MAX) {
        crate::warnings::print([format!("and {count} more about users; -o json has all")]);
    }
}

/// Checks `steps`, which are in their order.
pub(super) fn run<'a>(
    session: &Session<'_>,
    steps: &[Classified<'a>],
    secrets: &Secrets<'_>,
    wanted: &Wanted,
) -> Result<Findings<'a>, CliError> {
    let reason = match check_together(session, steps, secrets, wanted) {
        Ok(Ok(findings)) => return Ok(findings),
        Ok(Err(problem)) => CliError::from(problem),
        Err(error) => error,
    };
    crate::warnings::print([format!("the node has not checked the changes together: {reason}")]);
    check_singly(session, steps)
}

/// Checks the kinds that have a dry run of their own. It replaces a check of the whole run that has failed, as one that is too large does.
fn check_singly<'a>(session: &Session<'_>, steps: &[Classified<'a>]) -> Result<Findings<'a>, CliError> {
    let mut findings = Findings::default();
    for (step, _) in steps {
        if let (Kind::Views | Kind::Policies, Some(mut settings)) = (step.id.kind, step.after.clone()) {
            // The database may not exist yet. The view has its filter without it.
            settings.as_object_mut().and_then(|members| members.remove("database"));
            let path = step.id.path();
            let mut call = step.id.call(&path);
            call.query.push(("dry_run", Some("true".to_owned())));
            let problem = session.send(&with_body(call, Method::PUT, &settings)?)?.err();
            let problem = problem.filter(|problem| problem.status == 400);
            findings.refusals.extend(problem.map(|problem| (step.id, problem)));
        }
    }
    Ok(findings)
}

/// The inner error is the reason why the node has not checked the steps.
fn check_together<'a>(
    session: &Session<'_>,
    steps: &[Classified<'a>],
    secrets: &Secrets<'_>,
    wanted: &Wanted,
) -> Result<Result<Findings<'a>, Problem>, CliError> {
    let user_count = steps.iter().filter(|(_, is_independent)| *is_independent).count();
    let room = CHANGES_MAX.saturating_sub(2 * (steps.len() - user_count));
    let (mut first, mut count) = (0, room.clamp(USERS_MIN, USERS_MAX).min(user_count));
    let (mut findings, mut earlier_users) = (Findings::default(), 0);
    let (mut of_users, mut of_others) = (Vec::new(), None::<Vec<DefinitionWarning>>);
    loop {
        let part = part_of(steps, first..first + count, count < user_count);
        let (ids, changes): (Vec<_>, _) = changes_of(part.iter().map(|(step, _)| *step), secrets)?
            .into_iter()
            .unzip();
        let request = CheckDefinitions { changes, earlier_users };
        let checked = match session.send(&with_body(Call::get("/v1/definitions/check"), Method::POST, &request)?)? {
            Ok(answer) => serde_json::from_value::<CheckedDefinitions>(answer)?,
            Err(problem) if problem.kind() == Some(ProblemKind::PayloadTooLarge) && count > USERS_MIN => {
                count /= 2;
                continue;
            }
            Err(problem) => return Ok(Err(problem)),
        };
        // The real run repeats a request after a transient refusal, so later refusals may not happen.
        let refusals = checked
            .refusals
            .into_iter()
            .take_while(|it| !Retrying::is_transient(&it.problem));
        let refusals = refusals.filter_map(|refusal| Some((*ids.get(refusal.change)?, refusal.problem)));
        findings.refusals.extend(refusals);
        let (own, others): (Vec<_>, _) = checked
            .warnings
            .into_iter()
            .partition(|it| it.kind == Kind::Users.table());
        of_users.extend(own);
        // A warning that one request lacks is about users that this request corrects.
        let common = of_others.get_or_insert_with(|| others.clone());
        common.retain(|warning| others.contains(warning));
        let creates = |(step, is_independent): &&Classified<'_>| *is_independent && step.before.is_none();
        earlier_users += part.iter().filter(creates).count();
        first += count;
        if first >= user_count {
            break;
        }
    }
    drop_consequences(&mut findings.refusals, steps);
    findings.warnings = Some(relevant(of_others.into_iter().flatten().chain(of_users), wanted));
    Ok(Ok(findings))
}

/// The steps of one request: the independent ones with the numbers `users`, and all others.
fn part_of<'a>(steps: &[Classified<'a>], users: std::ops::Range<usize>, is_split: bool) -> Vec<Classified<'a>> {
    let mut numbers = 0..;
    let is_part = |(step, is_independent): &Classified<'_>| match is_independent {
        true => numbers.next().is_some_and(|number| users.contains(&number)),
        // Users of other requests would still have such a role. `conflicts` has checked that none keeps it.
        false => !(is_split && step.id.kind == Kind::Roles && step.after.is_none()),
    };
    steps.iter().copied().filter(is_part).collect()
}

/// The requests of the real run, each with its definition.
fn changes_of<'a>(
    steps: impl Iterator<Item = &'a Step<'a>>,
    secrets: &Secrets<'_>,
) -> Result<Vec<(&'a Id, DefinitionChange)>, CliError> {
    let (mut first, mut changes) = (Vec::new(), Vec::new());
    for step in steps {
        let change = |method, body| {
            let path = target_of(step.id);
            (step.id, DefinitionChange { method, path, body })
        };
        if step.replaces && step.id.kind == Kind::Histories {
            first.push(change(ChangeMethod::Delete, None));
        } else if step.replaces || step.after.is_none() {
            changes.push(change(ChangeMethod::Delete, None));
        }
        if let Some(settings) = &step.after {
            let body = to_raw_value(&with_secrets(settings, step, secrets))?;
            changes.push(change(ChangeMethod::Put, Some(body)));
        }
    }
    first.append(&mut changes);
    Ok(first)
}

fn target_of(id: &Id) -> String {
    let path = id.path();
    let query = id.call(&path).query.into_iter();
    let query = Vec::from_iter(query.filter_map(|(name, value)| Some(format!("{name}={}", encode(&value?)))));
    match query.is_empty() {
        true => path,
        false => format!("{path}?{}", query.join("&")),
    }
}

/// A secret that does not exist yet is replaced by one of the same form.
fn with_secrets(settings: &Value, step: &Step<'_>, secrets: &Secrets<'_>) -> Value {
    let mut body = settings.clone();
    for &(member, _) in &step.secrets {
        let text = secrets.get(&(step.id, member)).cloned();
        let text = text.unwrap_or_else(|| new_secret(&member[member.len() - 1]));
        *member.iter().fold(&mut body, |json, key| &mut json[key]) = text.into();
    }
    body
}

pub(super) fn with_body<'a>(mut call: Call<'a>, method: Method, body: &impl Serialize) -> Result<Call<'a>, CliError> {
    (call.method, call.body) = (method, serde_json::to_vec(body)?);
    call.headers.push(("Content-Type", Some("application/json".to_owned())));
    Ok(call)
}

/// Removes the refusals of accounts whose new role is refused.
fn drop_consequences(refusals: &mut BTreeMap<&Id, Problem>, steps: &[Classified<'_>]) {
    let is_missing = |step: &&Step<'_>| step.id.kind == Kind::Roles && step.before.is_none();
    let new_roles = steps.iter().map(|(step, _)| *step).filter(is_missing);
    let missing = BTreeSet::from_iter(
        new_roles
            .filter(|role| refusals.contains_key(role.id))
            .map(|role| role.id.name.as_str()),
    );
    for (step, _) in steps {
        if step
            .after
            .iter()
            .flat_map(role_names)
            .any(|role| missing.contains(role))
        {
            refusals.remove(step.id);
        }
    }
}

fn relevant(warnings: impl Iterator<Item = DefinitionWarning>, wanted: &Wanted) -> Vec<Warning> {
    let roles = BTreeSet::from_iter(wanted.definitions.values().flat_map(|it| role_names(&it.settings)));
    let is_relevant =
        |id: &Id| wanted.definitions.contains_key(id) || id.kind == Kind::Roles && roles.contains(id.name.as_str());
    let mut seen = BTreeSet::new();
    let identified = warnings.filter_map(|DefinitionWarning { kind, name, text }| {
        let kind = Kind::of_table(&kind)?;
        Some(Warning {
            id: Id::new(kind, &name),
            text,
        })
        .filter(|found| is_relevant(&found.id) && seen.insert(found.clone()))
    });
    identified.collect()
}
