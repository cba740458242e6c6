//! `/v1/security/me`: what the sender of a request may do, and its password.

use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::security::{ChangePassword, Me};
use banyan_core::command::SecurityChange;
use banyan_core::security::{ClusterRight, Credential, Directory, EVERYONE, Rule};
use banyan_security::{Credentials, Login};

use super::passwords::PasswordChange;
use super::user_request::usable_password;
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

pub(in crate::http) async fn get(caller: Caller) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    let credential = caller.access.credential();
    let texts = |rules: &[Rule]| rules.iter().map(ToString::to_string).collect::<Vec<_>>();
    let credential = credential.as_ref();
    let token = credential.and_then(|credential| credential.token.as_ref());
    let token_rules = token
        .and_then(|id| directory.token(id))
        .map(|token| texts(&token.rules));
    let rules = rules_by_role(&directory, credential).into_iter();
    let origins = caller.service.load_statistics().origins();
    let rights = ClusterRight::ALL.iter().filter(|right| caller.access.has(**right));
    let me = Me {
        user: credential.map(|credential| credential.user.to_string()),
        tenant: credential
            .and_then(|credential| credential.tenant.as_deref())
            .map(str::to_owned),
        token: token.map(ToString::to_string),
        rules: rules.flat_map(|(_, rules)| texts(&rules)).collect(),
        token_rules,
        expires_at: credential.and_then(|credential| directory.expires_at_us(credential)),
        mode: directory.mode().name().to_owned(),
        rights: rights.map(ToString::to_string).collect(),
        origins: origins.iter().map(ToString::to_string).collect(),
    };
    Ok(Json(me).into_response())
}

/// The rules of a client, and of the role `everyone`, by the names of their roles.
pub(super) fn rules_by_role(directory: &Directory, credential: Option<&Credential>) -> Vec<(Arc<str>, Vec<Rule>)> {
    let roles = credential.and_then(|credential| directory.roles_of(credential));
    let names = roles.into_iter().flatten().chain([Arc::from(EVERYONE)]);
    let with_rules = |name: Arc<str>| {
        let rules = directory.role(&name)?.rules.clone();
        Some((name, rules))
    };
    names.filter_map(with_rules).collect()
}

/// Replaces the password of the sender, who must know the present one.
pub(in crate::http) async fn set_password(
    caller: Caller,
    target: RequestTarget,
    headers: HeaderMap,
    body: JsonBody<ChangePassword>,
) -> Answer {
    // A misspelt parameter is refused before any password is checked.
    let query = target.query()?;
    let Some(name) = caller.access.user() else {
        let detail = "Log in with a user name and its password (Authorization: Basic).";
        return Err(Failure::new(ProblemKind::CredentialsRequired, detail));
    };
    let ChangePassword { old, new } = body.read().await?;
    let login = Login {
        credentials: Credentials {
            user: Some(name.to_string()),
            password: Some(old.into_bytes()),
        },
        client_id: None,
        address: caller.address,
        certificate: None,
        is_exposed: false,
        page: None,
    };
    if !caller.service.authenticator().is_password_of(&login, &name).await {
        return Err(Failure::new(ProblemKind::Forbidden, "The old password is wrong."));
    }
    let mut change = PasswordChange::begin(&caller, &query, &name).await?;
    let password = change.hash(usable_password(new)?).await?;
    change
        .finish(&headers, SecurityChange::SetPassword { name, password })
        .await
}
