//! `banyanctl issuer check`

use std::collections::BTreeMap;

use banyan_api::security::{CheckJwt, CheckLogin, CheckedJwt, CheckedLogin};
use ureq::http::Method;

use crate::ask;
use crate::client::{Call, Client};
use crate::commands::security::{joined, warn};
use crate::error::CliError;
use crate::output::{Output, or_dash, printable, shorten};

pub(super) fn run(jwt: Option<&str>, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let text = jwt
        .filter(|jwt| *jwt != "-")
        .map_or_else(|| ask::text(None), |jwt| Ok(jwt.to_owned()))?;
    // As it is copied from a header, from JSON, or from a terminal that wraps lines.
    let token = text
        .rsplit("Bearer ")
        .next()
        .unwrap_or_default()
        .replace(|one: char| one.is_whitespace() || one == '"', "");
    let checked: CheckedJwt = client.fetch(&Call {
        method: Method::POST,
        path: "/v1/security/check-jwt",
        body: serde_json::to_vec(&CheckJwt { token })?,
        ..Call::default()
    })?;
    match output.is_json() {
        true => output.json(&checked)?,
        false => print(&checked, output)?,
    }
    checked.user.map(drop).ok_or(CliError::Reported(1))
}

pub(super) fn login(
    user: &str,
    client_id: Option<String>,
    client: &Client,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let (user, password) = (user.to_owned(), ask::password(&format!("Password of {user}"))?);
    let checked: CheckedLogin = client.fetch(&Call {
        method: Method::POST,
        path: "/v1/security/check-login",
        body: serde_json::to_vec(&CheckLogin {
            user,
            password,
            client_id,
        })?,
        ..Call::default()
    })?;
    if output.is_json() {
        output.json(&checked)?;
    } else {
        let first = match checked.user.as_ref().zip(checked.expires_in) {
            Some((user, seconds)) => format!(
                "accepted for {seconds} s: user {user}, roles {}",
                joined(&checked.roles)
            ),
            None => format!("not accepted: {}", or_dash(checked.cause.as_ref())),
        };
        let lines = [first, format!("issuer {}", or_dash(checked.issuer.as_ref()))];
        let mut lines = lines.into_iter().chain(placeholders(&checked.attributes));
        lines.try_for_each(|line| output.line(&printable(&line)))?;
        warn("", &checked.warnings);
    }
    checked.user.map(drop).ok_or(CliError::Reported(1))
}

fn placeholders(attributes: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    attributes.iter().map(|(name, value)| format!("%{{{name}}} = {value}"))
}

fn print(checked: &CheckedJwt, output: &mut Output<'_>) -> Result<(), CliError> {
    let mut lines = vec![match &checked.user {
        Some(user) => format!("accepted: user {user}, roles {}", joined(&checked.roles)),
        None => format!("refused: {}", or_dash(checked.cause.as_ref())),
    }];
    lines.push(format!(
        "issuer {}  kid {}",
        or_dash(checked.issuer.as_ref()),
        or_dash(checked.kid.as_ref())
    ));
    lines.extend(placeholders(&checked.attributes));
    lines.iter().try_for_each(|line| output.line(&printable(line)))?;
    if !checked.claims.is_empty() {
        let claims = checked
            .claims
            .iter()
            .map(|(name, value)| [name.clone(), shorten(&value.to_string(), 120)]);
        output.table(["CLAIM", "VALUE"], claims.collect())?;
    }
    warn("", &checked.warnings);
    Ok(())
}
