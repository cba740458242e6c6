//! `/v1/security/me/token`: exchanges the credentials of a request for a sign-in token, and deletes that token.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::security::{NewToken, SIGN_IN_S_MAX, SignIn};
use banyan_core::command::SecurityChange;
use banyan_core::security::Credential;
use banyan_runtime::blocking;
use banyan_security::{LoginError, TokenText, sign_in};

use super::{apply, change, invalid, tokens};
use crate::http::access::{Caller, sentence};
use crate::http::extract::conditions;
use crate::http::extract::json::JsonBody;
use crate::http::respond::problem::{Answer, Failure};

/// Longest time that a sign-in waits for those before it.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

pub(in crate::http) async fn post(caller: Caller, headers: HeaderMap, body: JsonBody<SignIn>) -> Answer {
    credential(&caller)?;
    conditions::refuse_tags(&headers)?;
    let expires_s = expires_s(&body.read_optional().await?)?;
    Ok((StatusCode::CREATED, Json(exchange(&caller, expires_s).await?)).into_response())
}

/// Creates a sign-in token for the credentials of `caller`.
pub(in crate::http) async fn exchange(caller: &Caller, expires_s: u64) -> Result<NewToken, Failure> {
    let credential = credential(caller)?;
    if !sign_in::is_open_to(&caller.service.authenticator().rules().directory(), &credential) {
        let detail =
            "Sign-in tokens, minted tokens and JWTs cannot be exchanged. Keep using this one, or send a password.";
        return Err(Failure::new(ProblemKind::Forbidden, detail));
    }
    let Ok(mut recent) = tokio::time::timeout(QUEUE_TIMEOUT, caller.sign_in.lock()).await else {
        let detail = "Too many sign-ins are waiting on this node. Try again soon, or use another node.";
        return Err(Failure::new(ProblemKind::TooManyRequests, detail));
    };
    if !recent.admit(&credential.user, tokio::time::Instant::now()) {
        let detail = "This user signs in too often. Keep a token until it expires.";
        return Err(Failure::new(ProblemKind::TooManyRequests, detail));
    }
    make_room(caller, credential.clone()).await?;
    let text = TokenText::generate(caller.service.randomness());
    let expires_at_us = caller.service.log_time_us().saturating_add(expires_s * 1_000_000);
    let token = sign_in::token(&credential, text.hash(), expires_at_us);
    tokens::create(caller, &HeaderMap::new(), text, token).await
}

/// Deletes only sign-in tokens: a token that was pasted into a page may be in use elsewhere.
pub(in crate::http) async fn delete(caller: Caller, headers: HeaderMap) -> Answer {
    let credential = credential(&caller)?;
    let Some(id) = sign_in::token_in_use(&caller.service.authenticator().rules().directory(), &credential) else {
        let detail = "The request has no sign-in token. Send the token to delete as Authorization: Bearer.";
        return Err(Failure::new(ProblemKind::AccountNotFound, detail));
    };
    change(&caller, &headers, SecurityChange::DeleteToken(Arc::clone(id))).await
}

/// The credential of the request, which is required in every mode.
fn credential(caller: &Caller) -> Result<Credential, Failure> {
    caller
        .access
        .credential()
        .ok_or_else(|| match caller.access.has_invalid_credentials() {
            true => Failure::new(ProblemKind::InvalidCredentials, sentence(&LoginError::Invalid)),
            false => Failure::new(ProblemKind::CredentialsRequired, sentence(&LoginError::Required)),
        })
}

fn expires_s(settings: &SignIn) -> Result<u64, Failure> {
    match settings.expires_s.unwrap_or(SIGN_IN_S_MAX) {
        expires_s @ 1..=SIGN_IN_S_MAX => Ok(expires_s),
        _ => Err(invalid(&format!("expires_s: write 1 to {SIGN_IN_S_MAX}."))),
    }
}

async fn make_room(caller: &Caller, credential: Credential) -> Result<(), Failure> {
    let rules = caller.service.authenticator().rules();
    let directory = rules.directory();
    for id in blocking::compute(move || sign_in::surplus(&directory, &credential)).await {
        let deleted = apply(caller, &HeaderMap::new(), SecurityChange::DeleteToken(Arc::clone(&id))).await;
        // A sign-in at another node may have deleted it first.
        if rules.directory().token(&id).is_some() {
            deleted?;
        }
    }
    Ok(())
}
