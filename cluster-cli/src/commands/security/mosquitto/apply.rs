//! Creates the users, roles and links of a plan. It is safe to repeat, and changes only users that have nothing but imported roles.

use std::collections::BTreeMap;

use banyan_api::problem::ProblemKind;
use banyan_api::security::{Role, RoleSettings, SecurityStatus, User, UserSettings};
use banyan_core::security::EVERYONE;
use ureq::http::Method;

use super::differences::Differences;
use super::plan::Plan;
use super::roles::PREFIX;
use crate::client::{Call, Client, Retrying};
use crate::commands::definitions::accounts::Accounts;
use crate::commands::security::{change, fetch_all, path, warn};
use crate::error::CliError;
use crate::output::{Output, counted};
use crate::progress::ProgressLine;

pub(super) fn apply(plan: &Plan, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let before = Accounts::read(client)?;
    let roles = fetch_all::<Role>(client, "roles", ("", None))?.items;
    for (name, rules) in &plan.roles {
        if !roles.iter().any(|role| role.name == *name && role.rules == *rules) {
            change(
                client,
                Method::PUT,
                &path("roles", name),
                Some(&RoleSettings {
                    rules: rules.clone(),
                    limits: None,
                }),
                None,
            )?;
        }
    }
    let mut notes = Differences::default();
    let imported = put_users(plan, client, &mut notes)?;
    for (text, definition) in before.widenings(&Accounts::read(client)?) {
        notes.add("widens access", text, Some(&definition));
    }
    let link_count = put_links(plan, client, &mut notes);
    if !plan.roles.contains_key(EVERYONE) && roles.iter().any(|role| role.name == EVERYONE && !role.rules.is_empty()) {
        notes.add("role everyone", "its rules apply to the imported users too", None);
    }
    if client.fetch::<SecurityStatus>(&Call::get("/v1/security"))?.mode != "enforce" {
        notes.add(
            "security",
            "every client may read and write all topics until you run `banyanctl security enforce`",
            None,
        );
    }
    warn("", &Vec::from_iter(notes.lines()));
    if !output.is_json() {
        output.line("")?;
        output.line(&format!("{} imported", counted(imported as u64, "user")))?;
        if !plan.links.is_empty() {
            output.line(&format!("{} imported", counted(link_count as u64, "link")))?;
        }
    }
    ((imported, link_count) == (plan.users.len(), plan.links.len()))
        .then_some(())
        .ok_or(CliError::Reported(1))
}

/// Returns the number of links that were written.
fn put_links(plan: &Plan, client: &Client, notes: &mut Differences) -> usize {
    let mut link_count = 0;
    for link in &plan.links {
        match link.put(client) {
            Ok(()) => link_count += 1,
            Err(error) => notes.add(
                format_args!("{} {}", link.kind, link.name),
                format_args!("not imported: {error}"),
                None,
            ),
        }
    }
    link_count
}

/// Returns the number of users that were written.
fn put_users(plan: &Plan, client: &Client, notes: &mut Differences) -> Result<usize, CliError> {
    let users = fetch_all::<User>(client, "users", ("", None))?.items;
    let mut existing: BTreeMap<_, _> = users.iter().map(|user| (&user.name, user)).collect();
    let is_imported = |user: &User| {
        !user.settings.roles.is_empty() && user.settings.roles.iter().all(|role| role.starts_with(PREFIX))
    };
    let (mut progress, mut count) = (ProgressLine::new("users"), 0);
    for (name, settings) in &plan.users {
        let former = existing.remove(name);
        if former.is_some_and(|user| !is_imported(user)) {
            notes.add(
                "users",
                "not imported, because the cluster has a user of this name with other roles",
                Some(name),
            );
            continue;
        }
        let is_replaced = put_user(client, name, settings, former)
            .inspect_err(|_| warn("", &[format!("stopped at the user {name}; the import can be repeated")]))?;
        if is_replaced {
            notes.add(
                "passwords",
                "skipped, because they were replaced in the cluster",
                Some(name),
            );
        }
        count += 1;
        progress.show(count as u64, Some(plan.users.len() as u64), 0);
    }
    for user in existing.into_values().filter(|user| is_imported(user)) {
        notes.add(
            "users",
            "imported earlier, but not in these files; `banyanctl user delete` removes one",
            Some(&user.name),
        );
    }
    Ok(count)
}

/// Returns whether the cluster has replaced the password of `settings`.
fn put_user(client: &Client, name: &str, settings: &UserSettings, former: Option<&User>) -> Result<bool, CliError> {
    let (path, seen) = (path("users", name), former.map(|user| user.revision));
    let mut is_replaced = false;
    if let (Some(revision), Some(_)) = (seen, &settings.password_hash) {
        let call = Call {
            method: Method::PUT,
            path: &path,
            query: vec![("unless_replaced", Some("true".to_owned()))],
            headers: vec![("If-Match", Some(format!("\"{revision}\"")))],
            body: serde_json::to_vec(settings)?,
        };
        match Retrying::new(client).send(&call)? {
            Ok(_) => return Ok(false),
            Err(problem) if problem.kind() == Some(ProblemKind::PasswordReplaced) => is_replaced = true,
            Err(problem) => return Err(problem.into()),
        }
    }
    let mut settings = settings.clone();
    settings.password_hash.take_if(|_| is_replaced);
    change(client, Method::PUT, &path, Some(&settings), seen).map(|_| is_replaced)
}
