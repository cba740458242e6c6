//! `banyanctl acl`: which rule decides.

use banyan_api::security::{Check, Checked};
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::user::attributes;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;

/// Exit code if the rules forbid it.
const FORBIDDEN: u8 = 1;

/// Subcommands of `acl`.
#[derive(Debug, Subcommand)]
pub(crate) enum Acl {
    /// Say whether a user may do something, and by which rule; exit code 0 yes, 1 no
    Check(Question),
}

/// Arguments of `acl check`.
#[derive(Debug, Args)]
pub(crate) struct Question {
    /// The user; ISSUER:SUBJECT for one of an issuer
    user: String,
    /// read, put, delete, event or join
    action: String,
    /// The topic
    topic: String,
    /// With this token of the user
    #[arg(long, value_name = "ID")]
    token_id: Option<String>,
    /// With this MQTT client identifier
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// With a JSON Web Token that claims this role; repeat for several
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// With a JSON Web Token that claims this attribute; repeat for several
    #[arg(long = "attribute", value_name = "NAME=VALUE")]
    attributes: Vec<String>,
}

impl Acl {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let Self::Check(question) = self;
        let check = Check {
            user: Some(question.user.clone()),
            roles: question.roles.clone(),
            attributes: attributes(&question.attributes)?,
            token: question.token_id.clone(),
            client_id: question.client_id.clone(),
            action: question.action.clone(),
            topic: question.topic.clone(),
        };
        let checked: Checked = client.fetch(&Call {
            method: Method::POST,
            path: "/v1/security/check",
            body: serde_json::to_vec(&check)?,
            ..Call::default()
        })?;
        if output.is_json() {
            output.json(&checked)?;
        } else {
            output.line(&answer(&checked, question.token_id.is_some()))?;
        }
        match checked.allowed {
            true => Ok(()),
            false => Err(CliError::Reported(FORBIDDEN)),
        }
    }
}

fn answer(checked: &Checked, has_token: bool) -> String {
    let yes = if checked.allowed { "yes" } else { "no" };
    let by_role = match (&checked.role, &checked.rule) {
        (Some(role), Some(rule)) => format!("role {role} has \"{rule}\""),
        _ => "no rule of the user is about it".to_owned(),
    };
    let by_token = match (&checked.token_rule, has_token) {
        (Some(rule), _) => format!(", and the token has \"{rule}\""),
        (None, true) => ", and no rule of the token is about it".to_owned(),
        (None, false) => String::new(),
    };
    let note = checked
        .note
        .as_ref()
        .map(|note| format!("; {note}"))
        .unwrap_or_default();
    format!("{yes}: {by_role}{by_token}{note}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_names_the_rules() {
        let mut checked = Checked {
            allowed: true,
            role: Some("plant".into()),
            rule: Some("allow read,write plant/#".into()),
            token_rule: Some("allow read plant/7/#".into()),
            note: None,
        };
        assert_eq!(
            answer(&checked, true),
            "yes: role plant has \"allow read,write plant/#\", and the token has \"allow read plant/7/#\""
        );
        checked = Checked::default();
        assert_eq!(answer(&checked, false), "no: no rule of the user is about it");
    }
}
