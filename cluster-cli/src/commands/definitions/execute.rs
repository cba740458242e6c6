//! Checks the steps of a plan, shows them, and carries them out.

use std::collections::BTreeSet;

use banyan_api::compare::SecretState;
use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::security::{Me, SecurityStatus};
use clap::Args;
use serde_json::Value;
use ureq::http::Method;

use super::change::{Change, Skipped, first_of};
use super::check::{self, Secrets, Warning};
use super::file::{Wanted, refuse};
use super::kind::{Id, Kind};
use super::plan::{Step, role_names, texts};
use super::risks::{self, Caller};
use super::session::Session;
use super::stored::Stored;
use super::widening::Comparison;
use super::{first_administrator, lacking};
use crate::client::Call;
use crate::commands::leftovers;
use crate::commands::paused::Paused;
use crate::error::CliError;
use crate::output::{Output, counted, printable};
use crate::progress::ProgressLine;
use crate::{ask, complain};

/// Users that are written at a time. A node hashes their passwords on all of its processors.
const USERS_AT_ONCE: usize = 16;
/// Without `--dry-run`, further steps are listed only if they are marked.
const LISTED_MAX: usize = 100;

/// How the changes are made.
#[derive(Debug, Args)]
pub(super) struct RunOptions {
    /// Only show the differences; exit code 0 if there are none, otherwise 1
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask before changes that discard data, replace a secret, resume or enable something, or may lock you out. Also import a
    /// user of another tenant
    #[arg(long)]
    pub(super) yes: bool,
}

/// The differences that a run names, and does not remove.
#[derive(Default)]
pub(super) struct LeftOut<'a> {
    pub(super) skipped: Vec<Skipped>,
    /// The definitions that only the cluster has.
    pub(super) lacking: Vec<&'a Id>,
}

pub(super) fn run(
    session: &Session<'_>,
    steps: Vec<Step<'_>>,
    left_out: &LeftOut<'_>,
    (wanted, stored): (&Wanted, &Stored),
    options: &RunOptions,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let mut run = Run {
        session,
        wanted,
        stored,
        options,
        warnings: None,
    };
    let secrets = run.read_secrets(&steps)?;
    let steps = run.assess(steps)?;
    run.warnings = run.check(&steps, &secrets)?;
    if !output.is_json() {
        for (at, (step, change)) in steps.iter().enumerate() {
            match at {
                _ if at < LISTED_MAX || options.dry_run || change.is_marked() => change.print(step.id, output)?,
                LISTED_MAX => output.line("…")?,
                _ => {}
            }
        }
        left_out.skipped.iter().try_for_each(|skipped| skipped.print(output))?;
    }
    check::print(run.warnings.as_deref().unwrap_or_default(), wanted);
    if !options.dry_run {
        run.confirm(&steps)?;
        run.carry_out(&Vec::from_iter(steps.iter().map(|(step, _)| step)))?;
    }
    let differs = options.dry_run && !(steps.is_empty() && left_out.skipped.is_empty());
    let count = counted(steps.len() as u64, "change");
    match (output.is_json(), differs) {
        (true, _) => output.json(&serde_json::json!({
            "changes": Vec::from_iter(steps.iter().map(|(_, change)| change)),
            "skipped": left_out.skipped,
            "only_in_cluster": left_out.lacking,
            "warnings": run.warnings.as_deref().unwrap_or_default(),
        }))?,
        (false, true) => output.line(&format!("{count} to make; nothing was changed"))?,
        (false, false) => output.line(&count)?,
    }
    run.remark(&steps, left_out);
    (!differs).then_some(()).ok_or(CliError::Reported(1))
}

/// The steps, each as it is shown.
type Assessed<'a> = Vec<(Step<'a>, Change)>;

/// Definitions that a warning names.
pub(super) const NAMED_MAX: usize = 5;

fn warn_of<'a>(text: &str, ids: impl Iterator<Item = &'a Id>) {
    let names = Vec::from_iter(ids.map(ToString::to_string));
    if !names.is_empty() {
        let names = first_of(names.into_iter(), NAMED_MAX, ", ");
        complain(&format_args!("warning: {text}: {}", printable(&names)));
    }
}

/// Names the values that the change of a keep rule has left.
fn report_leftovers(id: &Id, answer: &Value) {
    if let (Kind::Keeps, Ok(left)) = (id.kind, serde_json::from_value(answer["left"].clone())) {
        leftovers::report(&id.name, &left);
    }
}

struct Run<'a> {
    session: &'a Session<'a>,
    wanted: &'a Wanted,
    stored: &'a Stored,
    options: &'a RunOptions,
    /// Those about the definitions after all steps, if the node has checked them.
    warnings: Option<Vec<Warning>>,
}

impl Run<'_> {
    /// Fails if a secret is missing.
    fn read_secrets<'s>(&self, steps: &[Step<'s>]) -> Result<Secrets<'s>, CliError> {
        let (mut secrets, mut mistakes) = (Secrets::new(), Vec::new());
        for step in steps {
            for &(member, secret) in step.secrets.iter().filter(|(_, secret)| !secret.is_to_generate()) {
                match secret.read(&member[member.len() - 1]) {
                    Ok(text) => drop(secrets.insert((step.id, member), text)),
                    Err(error) => mistakes.push(self.wanted.at(step.id, member, error)),
                }
            }
        }
        refuse(&mistakes).map(|()| secrets)
    }

    /// Fails if the node would refuse a step. Returns its warnings, if it has checked the whole run.
    fn check(&self, steps: &Assessed<'_>, secrets: &Secrets<'_>) -> Result<Option<Vec<Warning>>, CliError> {
        let steps = Vec::from_iter(steps.iter().map(|(step, _)| (step, self.is_independent(step))));
        let findings = check::run(self.session, &steps, secrets, self.wanted)?;
        let refusals = findings.refusals.iter();
        let refused = refuse(&Vec::from_iter(refusals.map(|(id, problem)| self.refusal(id, problem))));
        let is_mistake =
            |(id, problem): (&&Id, &Problem)| matches!(id.kind, Kind::Views | Kind::Policies) && problem.status == 400;
        match refused {
            Ok(()) => Ok(findings.warnings),
            Err(error) if self.options.dry_run || findings.refusals.iter().any(is_mistake) => Err(error),
            // The exit code of a refusal in the middle of a run.
            Err(error) => Err(CliError::Failed(error.to_string())),
        }
    }

    /// Whether `step` is about a user on which no other step depends.
    fn is_independent(&self, step: &Step<'_>) -> bool {
        let mut settings = step.before.into_iter().chain(&step.after);
        step.id.kind == Kind::Users && !settings.any(|user| self.is_administrator(user))
    }

    fn is_administrator(&self, user: &Value) -> bool {
        risks::is_administrator(user, |name| {
            let id = Id::new(Kind::Roles, name);
            let wanted = self.wanted.definitions.get(&id).map(|role| &role.settings);
            wanted.or_else(|| Some(&self.stored.get(&id)?.settings))
        })
    }

    /// Also orders the steps about security: an account is deleted only once its successor exists, and a step that may end the
    /// caller's access comes last.
    fn assess<'s>(&self, mut steps: Vec<Step<'s>>) -> Result<Assessed<'s>, CliError> {
        let me: Me = serde_json::from_value(self.session.send(&Call::get("/v1/security/me"))??)?;
        let status: SecurityStatus =
            serde_json::from_value(self.session.send(&Call::get(Kind::Security.list_path()))??)?;
        let own_id = me.user.as_deref().map(|name| Id::new(Kind::Users, name));
        let caller = Caller {
            name: me.user.as_deref(),
            user: own_id.as_ref().and_then(|id| Some(&self.stored.get(id)?.settings)),
            cluster_has_administrator: !status.administrators.is_empty(),
        };
        if !caller.cluster_has_administrator {
            first_administrator::put_first(&mut steps, |user| self.is_administrator(user));
            if !self.session.has_credentials() {
                refuse(
                    first_administrator::lockout(&steps, self.wanted, |user| self.is_administrator(user)).as_slice(),
                )?;
            }
        }
        let lockout = |step: &Step<'_>| caller.lockout(step, |user| self.is_administrator(user));
        let renews_secret = |step: &Step<'_>| {
            let has_secret = self
                .stored
                .get(step.id)
                .is_some_and(|former| !former.secrets.is_empty());
            has_secret && step.secrets.iter().any(|(_, secret)| secret.is_to_generate())
        };
        // Its clients are locked out until they have the new one, and the file may be older than the cluster.
        let replaces_secret = |step: &Step<'_>| {
            let former = self.stored.get(step.id).filter(|_| !step.drops_secrets);
            let mut states = former.into_iter().flat_map(|former| former.compared.values());
            states.any(|state| *state == SecretState::Different)
        };
        let comparison = Comparison::new(self.stored, &steps);
        let widenings = Vec::from_iter(steps.iter().map(|step| comparison.widenings(step)));
        let mut steps = Vec::from_iter(steps.into_iter().zip(widenings).map(|(step, widens)| {
            let renewal = renews_secret(&step)
                .then_some("replaces its secret by a random one, because the secret's file is missing");
            let risk = lockout(&step)
                .or(renewal)
                .or_else(|| risks::loss(&step))
                .or_else(|| risks::relaxation(&step, &widens))
                .or_else(|| replaces_secret(&step).then_some("replaces its secret"));
            let change = Change::of(&step, risk, widens);
            (step, change)
        }));
        let is_last = |step: &Step<'_>| {
            caller.name.is_some() && step.id.kind != Kind::Security && lockout(step).is_some()
                || Some(step.id) == own_id.as_ref() && !step.secrets.is_empty()
        };
        let last_accounts = steps
            .iter()
            .filter(|(step, _)| is_last(step))
            .filter_map(|(step, _)| step.before);
        let last_roles = Vec::from_iter(last_accounts.flat_map(role_names));
        steps.sort_by_cached_key(|(step, _)| match (step.id.kind, &step.after) {
            (Kind::Roles, None) if last_roles.contains(&step.id.name.as_str()) => 5,
            _ if is_last(step) => 4,
            (Kind::Security, _) if caller.cluster_has_administrator || lockout(step).is_some() => 3,
            (Kind::Roles | Kind::Issuers | Kind::Users, None) => 2,
            _ => 0,
        });
        Ok(steps)
    }

    /// A wider access alone needs no confirmation, because scripts make such changes.
    fn confirm(&self, steps: &Assessed<'_>) -> Result<(), CliError> {
        if self.options.yes {
            return Ok(());
        }
        if steps.iter().any(|(_, change)| change.risk.is_some()) {
            ask::to_confirm("Type yes to continue, also with the changes that have a !:", "yes")?;
        }
        let widening = steps.iter().filter(|(_, change)| !change.widens.is_empty());
        warn_of("these changes widen access", widening.map(|(step, _)| step.id));
        Ok(())
    }

    /// Ends the output with what a long list of changes would hide.
    fn remark(&self, steps: &Assessed<'_>, left_out: &LeftOut<'_>) {
        if self.options.yes && !self.options.dry_run {
            let erasing = steps.iter().filter(|(step, _)| step.id.kind == Kind::Histories);
            let erasing = erasing.filter(|(step, _)| risks::loss(step).is_some());
            warn_of("earlier values are erased", erasing.map(|(step, _)| step.id));
        }
        warn_of("skipped", left_out.skipped.iter().map(|skipped| &skipped.id));
        lacking::report(&left_out.lacking);
        self.report_restored();
    }

    /// Names the links that stay paused after a restore, although the files do not pause them.
    fn report_restored(&self) {
        for (id, definition) in &self.wanted.definitions {
            if definition.settings["paused"] == true
                || !self.stored.get(id).is_some_and(|former| former.is_restored_link)
            {
                continue;
            }
            let paused = match id.kind {
                Kind::Sources => Paused::source(&id.name),
                _ => Paused::sink(&id.name),
            };
            complain(&format_args!(
                "warning: {id} stays paused, because a restore or recovery has paused it. If this cluster replaces the original, \
                 continue it with `{}`",
                paused.command
            ));
        }
    }

    /// Writes the missing files of secrets side by side, so that the disk syncs several at a time.
    fn generate_secrets(&self, steps: &[&Step<'_>]) -> Result<(), CliError> {
        let (mut files, mut missing) = (BTreeSet::new(), Vec::new());
        for step in steps {
            for (member, secret) in &step.secrets {
                if secret.file_to_generate().is_some_and(|file| files.insert(file)) {
                    missing.push(move || {
                        let generated = secret.generate(&member[member.len() - 1]);
                        generated.map_err(|error| CliError::Failed(self.wanted.at(step.id, member, error)))
                    });
                }
            }
        }
        std::thread::scope(|scope| {
            let parts = missing.chunks(missing.len().div_ceil(USERS_AT_ONCE).max(1));
            let threads = Vec::from_iter(parts.map(|part| scope.spawn(|| part.iter().try_for_each(|write| write()))));
            threads
                .into_iter()
                .try_for_each(|thread| thread.join().expect("no write panics"))
        })
    }

    fn carry_out(&self, steps: &[&Step<'_>]) -> Result<(), CliError> {
        self.generate_secrets(steps)?;
        // A history may get the topics that another one has had.
        let mut replaced = steps
            .iter()
            .filter(|step| step.replaces && step.id.kind == Kind::Histories);
        replaced.try_for_each(|step| self.delete(step.id))?;
        let runs = steps.chunk_by(|one, next| self.is_independent(one) && self.is_independent(next));
        let (mut progress, mut done) = (ProgressLine::new("changes"), 0);
        for batch in runs.flat_map(|run| run.chunks(USERS_AT_ONCE)) {
            let results = std::thread::scope(|scope| {
                let threads = Vec::from_iter(batch.iter().map(|step| scope.spawn(|| self.take(step))));
                Vec::from_iter(threads.into_iter().map(|thread| thread.join().expect("no step panics")))
            });
            done += results.iter().filter(|result| result.is_ok()).count() as u64;
            progress.show(done, Some(steps.len() as u64), 0);
            if let Some(error) = results.into_iter().find_map(Result::err) {
                complain(&error);
                complain(&format_args!(
                    "stopped after {done} of {}; the same command makes the others",
                    counted(steps.len() as u64, "change")
                ));
                return Err(CliError::Reported(error.exit_code()));
            }
        }
        Ok(())
    }

    fn delete(&self, id: &Id) -> Result<(), CliError> {
        let path = id.path();
        let call = Call {
            method: Method::DELETE,
            ..id.call(&path)
        };
        let answer = self.session.send(&call)?;
        answer.iter().for_each(|answer| report_leftovers(id, answer));
        let problem = answer.err().filter(|problem| problem.status != 404);
        problem.map_or(Ok(()), |problem| Err(CliError::Failed(self.refusal(id, &problem))))
    }

    fn take(&self, step: &Step<'_>) -> Result<(), CliError> {
        let id = step.id;
        let refused = |problem| {
            let note = if step.replaces {
                " The former definition is deleted."
            } else {
                ""
            };
            CliError::Failed(self.refusal(id, &problem) + note)
        };
        let warn = |text: &str| complain(&format_args!("warning: {}", printable(&self.wanted.at(id, &[], text))));
        if step.after.is_none() || step.replaces {
            self.delete(id)?;
        }
        let Some(mut body) = step.after.clone() else {
            return Ok(());
        };
        for (member, secret) in &step.secrets {
            let text = secret.read(&member[member.len() - 1]).map_err(CliError::Failed)?;
            *member.iter().fold(&mut body, |json, key| &mut json[key]) = text.into();
        }
        // Somebody may have replaced the password since it was compared.
        let guard = (id.kind == Kind::Users && !step.secrets.is_empty()).then_some(("unless_replaced", "true"));
        let answer = match self.put(id, &body, guard)? {
            Err(problem) if problem.kind() == Some(ProblemKind::KeepUnconfirmed) => {
                warn(&problem.detail);
                if !self.options.yes && ask::to_confirm("Type yes to set the rule:", "yes").is_err() {
                    return Err(CliError::Usage(format!("{id} is not confirmed: add --yes")));
                }
                self.put(id, &body, Some(("confirm", "true")))?
            }
            // The target may start after the cluster.
            Err(problem)
                if matches!(
                    problem.kind(),
                    Some(ProblemKind::TargetFailed | ProblemKind::BrokerFailed)
                ) =>
            {
                warn(&format!(
                    "the other side does not work yet, so the cluster will keep trying. {}",
                    problem.detail
                ));
                self.put(id, &body, Some(("try", "false")))?
            }
            answer => answer,
        };
        let answer = answer.map_err(refused)?;
        report_leftovers(id, &answer);
        // The other warnings of an answer may be about a state in the middle of the run.
        let is_news = |text: &&str| {
            self.warnings.as_ref().is_none_or(|known| {
                let is_about_change = matches!(id.kind, Kind::Issuers | Kind::Policies);
                is_about_change && !known.iter().any(|it| it.is(id, text))
            })
        };
        texts(&answer["warnings"]).filter(is_news).for_each(warn);
        if answer["pending"].as_array().is_some_and(|nodes| !nodes.is_empty()) {
            warn(&format!(
                "the nodes {} keep the former rights until they have caught up",
                answer["pending"]
            ));
        }
        Ok(())
    }

    fn put(&self, id: &Id, body: &Value, parameter: Option<(&str, &str)>) -> Result<Result<Value, Problem>, CliError> {
        let path = id.path();
        let mut call = id.call(&path);
        (call.method, call.body) = (Method::PUT, serde_json::to_vec(body)?);
        call.query
            .extend(parameter.map(|(name, value)| (name, Some(value.to_owned()))));
        call.headers.push(("Content-Type", Some("application/json".to_owned())));
        self.session.send(&call)
    }

    /// A node begins its text with the wrong member, if it is about one.
    fn refusal(&self, id: &Id, problem: &Problem) -> String {
        let advice = match problem.kind() {
            Some(ProblemKind::CredentialsRequired) => " With banyanctl: --login USER, --token or --token-file.",
            _ => "",
        };
        let key = problem.detail.split([':', ',', '[', '.']).next().map(str::to_owned);
        let is_written = |member: &Vec<String>| {
            self.wanted
                .definitions
                .get(id)
                .is_some_and(|own| own.lines.contains_key(member))
        };
        let member = Some(Vec::from_iter(key)).filter(is_written).unwrap_or_default();
        let detail = member
            .first()
            .and_then(|key| problem.detail.strip_prefix(&format!("{key}: ")));
        self.wanted.at(
            id,
            &member,
            format_args!("{}{advice}", detail.unwrap_or(&problem.detail)),
        )
    }
}
