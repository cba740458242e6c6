//! Defines, shows and deletes views.

use axum::Json;
use axum::body::Body;
use axum::http::header::ETAG;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::view::{ViewDefined, ViewList, ViewState};
use banyan_api::write::DeleteAnswer;
use banyan_core::command::{ChangeView, ViewChange};
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_index::{Definition, InvalidDefinition};
use banyan_runtime::blocking;
use banyan_service::Consistency;
use banyan_service::definitions::spelling;
use banyan_views::ViewError;
use bytes::Bytes;

use super::VIEW_NAME;
use crate::http::access::Caller;
use crate::http::extract::conditions::{Form, entity_tag};
use crate::http::extract::target::RequestTarget;
use crate::http::extract::{body, conditions, consistency};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

pub(in crate::http) async fn list(http: Caller, target: RequestTarget) -> Answer {
    Ok(Json(read_all(&http, &target).await?).into_response())
}

pub(in crate::http) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let name = target.name(&VIEW_NAME)?;
    let view = read_all(&http, &target)
        .await?
        .items
        .into_iter()
        .find(|view| view.name == name);
    let view = view.ok_or_else(|| Failure::of_view(&http.access, ViewError::NotFound))?;
    let latest = view.replacement.as_ref().unwrap_or(&view.active).revision;
    // Never 304: the tag is that of the definition, and the indexes change without it.
    conditions::judge_read(&headers, latest, Form::Payload)?;
    Ok(([(ETAG, entity_tag(latest, Form::Payload))], Json(view)).into_response())
}

pub(in crate::http) async fn put(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let name = target.name(&VIEW_NAME)?;
    let is_dry_run = target.query()?.flag("dry_run", false)?;
    let body = body::read_object(&http, &headers, body).await?;
    let definition = parse(&http, body).await?;
    let views = http.service.views();
    if definition.database.is_some() || is_dry_run {
        let state = http.service.reader().read(Consistency::Linearizable).await?;
        check_database(&definition, &state)?;
        if is_dry_run {
            let tried = views.try_out(&http.access, definition, state).await;
            return Ok(Json(tried.map_err(|error| Failure::of_view(&http.access, error))?).into_response());
        }
    }
    let put = compile(&http, definition).await?;
    let (status, revision) = match change(&http, &name, &headers, put).await? {
        Outcome::Applied {
            revision,
            created: true,
        } => (StatusCode::CREATED, revision),
        Outcome::Applied { revision, .. } | Outcome::Unchanged { revision } => (StatusCode::OK, revision),
        other => return Err(not_changed(&http, &other)),
    };
    let state = if views.answers_by(&name, revision) {
        ViewState::Active
    } else {
        ViewState::Building
    };
    let warnings = http.warnings(Kind::Views, &name);
    Ok((
        status,
        [(ETAG, entity_tag(revision, Form::Payload))],
        Json(ViewDefined {
            revision,
            state,
            warnings,
        }),
    )
        .into_response())
}

pub(in crate::http) async fn delete(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    match change(&http, &target.name(&VIEW_NAME)?, &headers, ViewChange::Delete).await? {
        Outcome::Deleted { revision } => Ok(Json(DeleteAnswer {
            revision: Some(revision),
            deleted: true,
            superseded_by: None,
        })
        .into_response()),
        other => Err(not_changed(&http, &other)),
    }
}

/// The change that a `PUT` requests in `state`.
pub(in crate::http) async fn plan(http: &Caller, body: Bytes, state: &StateSnapshot) -> Result<ViewChange, Failure> {
    let definition = parse(http, body).await?;
    check_database(&definition, state)?;
    compile(http, definition).await
}

async fn parse(http: &Caller, body: Bytes) -> Result<Definition, Failure> {
    let definition = blocking::compute(move || Definition::parse(&body)).await?;
    refuse_misspelled(spelling::of_selection(Some(definition.filter.as_str())))?;
    if definition.filter.is_reserved() {
        let checked = http.service.ordinary_roots().check(definition.filter.as_str());
        checked.map_err(|reserved| InvalidDefinition::new("filter", reserved))?;
    }
    Ok(definition)
}

fn check_database(definition: &Definition, state: &StateSnapshot) -> Result<(), Failure> {
    match &definition.database {
        Some(name) if state.databases().enclosing(name).is_none() => {
            let advice = format!("{name} does not exist; create it with `banyanctl sync set`");
            Err(InvalidDefinition::new("database", advice).into())
        }
        _ => Ok(()),
    }
}

/// Checks the function of `definition`, if it has one.
async fn compile(http: &Caller, definition: Definition) -> Result<ViewChange, Failure> {
    let put = ViewChange::Put {
        text: definition.text.clone().into(),
        has_function: definition.has_function(),
    };
    let checked = http.service.views().check(definition).await;
    checked.map_err(|error| Failure::of_view(&http.access, error))?;
    Ok(put)
}

async fn read_all(http: &Caller, target: &RequestTarget) -> Result<ViewList, Failure> {
    let state = consistency::snapshot(http, target).await?;
    Ok(ViewList {
        revision: state.revision,
        items: http.service.views().describe(state.catalog()).await,
    })
}

async fn change(http: &Caller, name: &str, headers: &HeaderMap, change: ViewChange) -> Result<Outcome, Failure> {
    let condition = conditions::of_change(headers)?;
    http.write(ChangeView {
        name: name.to_owned(),
        condition,
        change,
    })
    .await
}

fn not_changed(http: &Caller, outcome: &Outcome) -> Failure {
    match outcome {
        Outcome::NotFound => Failure::of_view(&http.access, ViewError::NotFound),
        Outcome::ConditionFailed { current } => Failure::condition_failed("view", *current),
        other => Failure::of_outcome(other),
    }
}
