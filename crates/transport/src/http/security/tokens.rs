//! `/v1/security/tokens`

use std::sync::Arc;

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use banyan_api::security as api;
use banyan_core::command::SecurityChange;
use banyan_core::security::warnings::Accounts;
use banyan_core::security::{ClusterRight, Directory, Token};
use banyan_security::TokenText;

use super::users::bounds;
use super::{ACCOUNT_NAME, apply, change, invalid, not_found, page, rules, tagged};
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

/// Shortest time after which a token ends by disuse, seconds: uses are recorded at intervals.
const IDLE_S_MIN: u64 = 3_600;

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    require(&caller, query.get("user"))?;
    let directory = caller.service.authenticator().rules().directory();
    let is_selected = |token: &Arc<Token>| query.get("user").is_none_or(|user| *token.user == *user);
    page(&caller, &query, directory.tokens(), is_selected, |id, token| {
        render(&directory, id, token)
    })
}

pub(in crate::http) async fn get(caller: Caller, target: RequestTarget) -> Answer {
    let id = target.name(&ACCOUNT_NAME)?;
    let directory = caller.service.authenticator().rules().directory();
    let token = directory.token(&id);
    require(&caller, token.map(|token| &*token.user))?;
    let token = token.ok_or_else(not_found)?;
    Ok(tagged(
        token.revision,
        Json(render(&directory, &id, token)).into_response(),
    ))
}

/// Creates a token, whose secret only this answer contains.
pub(in crate::http) async fn post(caller: Caller, headers: HeaderMap, body: JsonBody<api::TokenSettings>) -> Answer {
    let settings = body.read().await?;
    let own = || caller.access.user().as_deref().map(str::to_owned);
    let user = settings
        .user
        .or_else(own)
        .ok_or_else(|| invalid("user: name the user for whom the token acts."))?;
    require(&caller, Some(&user))?;
    // What an administrator makes is limited by its rules alone.
    let is_minted = !caller.access.has(ClusterRight::Admin);
    let maker = caller.access.credential().filter(|_| is_minted);
    if maker.as_ref().is_some_and(|credential| credential.claims.is_some()) {
        return Err(invalid(
            "The users of an issuer cannot make tokens: the issuer signs others for them.",
        ));
    }
    let parent = maker.and_then(|credential| credential.token.clone());
    if settings.idle_s.is_some_and(|seconds| seconds < IDLE_S_MIN) {
        return Err(invalid(&format!("idle_s: write at least {IDLE_S_MIN}.")));
    }
    let text = TokenText::generate(caller.service.randomness());
    let lifetime_us = settings.expires_s.map(|seconds| seconds.saturating_mul(1_000_000));
    let expires_at_us = lifetime_us.map(|lifetime_us| caller.service.log_time_us().saturating_add(lifetime_us));
    let token = Token {
        hash: text.hash(),
        user: user.into(),
        is_minted,
        parent,
        rules: rules(&settings.rules)?,
        bounds: bounds(settings.client_ids, settings.networks)?,
        expires_at_us,
        idle_us: settings.idle_s.map(|seconds| seconds.saturating_mul(1_000_000)),
        last_used_us: None,
        note: settings.note,
        created_at_us: 0,
        revision: 0,
    };
    Ok((StatusCode::CREATED, Json(create(&caller, &headers, text, token).await?)).into_response())
}

/// Stores `token`, and answers with its `text`.
pub(super) async fn create(
    caller: &Caller,
    headers: &HeaderMap,
    text: TokenText,
    token: Token,
) -> Result<api::NewToken, Failure> {
    let expires_at_us = token.expires_at_us;
    let warnings = Accounts::new(&caller.service.authenticator().rules().directory()).of_token(&token);
    let id = Arc::from(text.id.as_str());
    let changed = apply(caller, headers, SecurityChange::AddToken { id, token }).await?;
    // Its parent may expire earlier.
    let directory = caller.service.authenticator().rules().directory();
    let expires_at_us = directory
        .token(&text.id)
        .map_or(expires_at_us, |token| token.expires_at_us);
    Ok(api::NewToken {
        id: text.id.clone(),
        token: text.reveal(),
        expires_at: expires_at_us,
        revision: changed.number,
        warnings,
    })
}

pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let id = Arc::from(target.name(&ACCOUNT_NAME)?);
    change(&caller, &headers, SecurityChange::DeleteToken(id)).await
}

/// Checks that the sender may see and make tokens of `user`; `None`: of all.
fn require(caller: &Caller, user: Option<&str>) -> Result<(), Failure> {
    let required = caller.access.require_tokens_of(user);
    required.map_err(|refused| Failure::refused(&caller.access, &refused))
}

fn render(directory: &Directory, id: &str, token: &Token) -> api::Token {
    api::Token {
        id: id.to_owned(),
        user: token.user.to_string(),
        parent: token.parent.as_deref().map(str::to_owned),
        rules: token.rules.iter().map(ToString::to_string).collect(),
        expires_at: token.expires_at_us,
        idle_s: token.idle_us.map(|idle_us| idle_us / 1_000_000),
        last_used_at: token.last_used_us,
        client_ids: token.bounds.client_ids.clone(),
        networks: token.bounds.networks.clone(),
        note: token.note.clone(),
        created_at: token.created_at_us,
        revision: token.revision,
        warnings: Accounts::new(directory).of_token(token),
    }
}
