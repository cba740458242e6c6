//! `POST /v1/definitions/compare`: compares given secrets with the stored ones.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::compare::{CompareSecrets, ComparedSecrets, GivenSecret, SECRETS_MAX, SecretState};
use banyan_api::definition::Kind;
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_runtime::blocking;
use banyan_security::{NewPassword, Succession};
use banyan_service::jobs::JobKind;
use banyan_service::jobs::sinks::{Secrets, SinkKind};
use banyan_service::jobs::sync_jobs;
use bytes::Bytes;
use futures_util::future::try_join_all;
use ring::digest::{SHA256, digest};

use super::access::Caller;
use super::extract::json::JsonBody;
use super::jobs::latest;
use super::respond::problem::{Answer, Failure};
use super::sync::jobs::authorization;

pub(super) async fn post(http: Caller, body: JsonBody<CompareSecrets>) -> Answer {
    let CompareSecrets { secrets } = body.read().await?;
    if secrets.len() > SECRETS_MAX {
        return Err(Failure::body(format!(
            "secrets: write at most {SECRETS_MAX}, and the others in further requests."
        )));
    }
    let state = latest(&http).await?;
    let mut comparisons = Vec::new();
    for secret in secrets {
        comparisons.push(compare(&http, &state, secret));
    }
    let results = try_join_all(comparisons).await?;
    Ok(Json(ComparedSecrets { results }).into_response())
}

async fn compare(http: &Caller, state: &StateSnapshot, secret: GivenSecret) -> Result<SecretState, Failure> {
    let Some(kind) = Kind::of_table(&secret.kind).filter(|kind| kind.is_secret(&secret.member)) else {
        return Err(Failure::body(
            r#"secrets: write the kind and the member of a secret, such as "users" and ["password"]."#,
        ));
    };
    if kind == Kind::Users {
        return Ok(compare_password(http, state, secret).await);
    }
    let stored = blocking::read(true, || stored(state, kind, &secret));
    let Some(stored) = stored.map_err(|error| Failure::unavailable(&error.to_string()))? else {
        return Ok(SecretState::Missing);
    };
    let given = match state.jobs().get(&secret.name).filter(|_| kind == Kind::Jobs) {
        Some(job) => {
            let user = sync_jobs::describe(&secret.name, job).settings.user;
            let user = user.filter(|_| secret.member == ["password"]);
            authorization(user.as_deref(), &secret.value)
        }
        None => secret.value,
    };
    // With digests, the time does not reveal a common beginning.
    let is_same = digest(&SHA256, &stored).as_ref() == digest(&SHA256, given.as_bytes()).as_ref();
    Ok(match is_same {
        true => SecretState::Same,
        false => SecretState::Different,
    })
}

async fn compare_password(http: &Caller, state: &StateSnapshot, secret: GivenSecret) -> SecretState {
    let user = state.directory().user(&secret.name).cloned();
    let password = match secret.member == ["password"] {
        true => NewPassword::Text(secret.value),
        false => NewPassword::Imported(secret.value.into()),
    };
    let succession = Succession {
        passwords: http.service.authenticator().passwords(),
        name: &secret.name,
        user: user.as_deref(),
        password: &password,
    };
    if succession.is_current().await {
        SecretState::Same
    } else if succession.is_replaced().await {
        SecretState::Replaced
    } else if user.as_ref().is_some_and(|user| user.password.is_some()) {
        SecretState::Different
    } else {
        SecretState::Missing
    }
}

/// The stored secret at the place of `secret`. That of a sync job is its header `Authorization`. Blocks.
fn stored(state: &StateSnapshot, kind: Kind, secret: &GivenSecret) -> Result<Option<Bytes>, StoreError> {
    let name = secret.name.as_str();
    let mut secrets = match kind {
        Kind::Issuers => return state.login_secret(name),
        Kind::Jobs if state.jobs().contains_key(name) => return state.job_secret(name),
        Kind::Sinks => match state.sinks().get(name).map(SinkKind::definition) {
            Some(Ok(definition)) => Secrets::decode(state.sink_secret(name)?.as_deref(), &definition),
            _ => return Ok(None),
        },
        Kind::Sources => serde_json::from_slice(&state.source_secret(name)?.unwrap_or_default()).unwrap_or_default(),
        _ => return Ok(None),
    };
    let text = match &secret.member[..] {
        [table, header] if table == "headers" => secrets.headers.remove(header),
        [_, _] => secrets.key,
        _ => secrets.credential,
    };
    Ok(text.map(Bytes::from))
}
