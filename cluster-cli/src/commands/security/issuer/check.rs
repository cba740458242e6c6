//! `banyanctl issuer check`

use banyan_api::security::{CheckJwt, CheckedJwt};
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
    lines.extend(
        checked
            .attributes
            .iter()
            .map(|(name, value)| format!("%{{{name}}} = {value}")),
    );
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
