//! Lists, creates, sets and drops databases.

use axum::Json;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_api::sync::{self as api, DatabaseList};
use banyan_core::command::{ChangeSync, Condition, SyncChange};
use banyan_core::keyspace::sync::Database;
use banyan_core::security::meet;
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_core::sync::DatabaseSettings;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_service::definitions::{spelling, warnings};
use banyan_service::jobs::alerts::conflicts;

use super::sharing;
use crate::http::access::{Caller, sentence};
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

/// Limits of a name, which leave room for ids and for the status topic.
const NAME_BYTES_MAX: usize = 255;
const NAME_LEVELS_MAX: usize = 16;
/// Most filters in `skip`. Each document is compared with all of them.
const SKIP_FILTERS_MAX: usize = 32;

pub async fn list(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    let items = snapshot.databases().iter().map(|database| render(&snapshot, database));
    let (revision, items) = (snapshot.revision, items.collect::<Result<_, _>>()?);
    Ok(Json(DatabaseList { revision, items }).into_response())
}

pub async fn get(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    Ok(Json(render(&snapshot, find(&snapshot, &target.topic()?)?)?).into_response())
}

pub async fn put(http: Caller, target: RequestTarget, body: JsonBody<api::DatabaseSettings>) -> Answer {
    let name = name_of(&target)?;
    let request = body.read_optional().await?;
    let status = loop {
        let snapshot = consistency::snapshot(&http, &target).await?;
        let (condition, settings) = plan(&name, &request, &snapshot)?;
        let is_shared = |database: &Database| database.settings.shares_locals;
        if settings.shares_locals && !snapshot.databases().get(&name).is_some_and(is_shared) {
            sharing::prepare(&http, &name).await?;
        }
        match store(&http, name.clone(), condition, settings).await? {
            Outcome::Applied { created: true, .. } => break StatusCode::CREATED,
            Outcome::Applied { .. } | Outcome::Unchanged { .. } => break StatusCode::OK,
            // Another request has changed the settings that this one omits.
            Outcome::ConditionFailed { .. } => {}
            other => return Err(Failure::of_outcome(&other)),
        }
    };
    let snapshot = http.service.reader().local();
    Ok((status, Json(render(&snapshot, find(&snapshot, &name)?)?)).into_response())
}

/// The name in the path of a `PUT`.
pub fn name_of(target: &RequestTarget) -> Result<TopicName, Failure> {
    let name = target.topic()?;
    check_name(&name).map_err(|reason| Failure::new(ProblemKind::InvalidTopic, sentence(&reason)))?;
    Ok(name)
}

/// The settings that a `PUT` requests in `state`, with the condition that they are still based on it.
pub fn plan(
    name: &TopicName,
    request: &api::DatabaseSettings,
    state: &StateSnapshot,
) -> Result<(Condition, DatabaseSettings), Failure> {
    let (condition, former) = match state.databases().get(name) {
        Some(database) => (Condition::Revision(database.revision), database.settings.clone()),
        None => (Condition::Absent, DatabaseSettings::default()),
    };
    let settings = updated(former, request, name)?;
    refuse_misspelled(spelling::of_database(name.as_str(), &settings))?;
    refuse_alerts(state, name, &settings).map(|()| (condition, settings))
}

/// Refuses a database in which sync could write the topics of an alert.
pub fn refuse_alerts(state: &StateSnapshot, name: &TopicName, settings: &DatabaseSettings) -> Result<(), Failure> {
    let conflict = conflicts::of_database(state.definitions(), name, &settings.skip);
    conflict.map_or(Ok(()), |detail| Err(Failure::new(ProblemKind::UnsafeChange, detail)))
}

/// Answers with the database as it was.
pub async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    let database = find(&snapshot, &target.topic()?)?.clone();
    let former = render(&snapshot, &database)?;
    drop(snapshot);
    remove(&http, &database, false).await?;
    Ok(Json(former).into_response())
}

/// Checks the name of a new database.
pub fn check_name(name: &TopicName) -> Result<(), String> {
    if name.as_str().starts_with(['$', '_']) || name.as_str().ends_with('/') {
        return Err("the name of a database must not begin with `$` or `_`, nor end with `/`".to_owned());
    }
    match name.len() <= NAME_BYTES_MAX && name.levels().count() <= NAME_LEVELS_MAX {
        true => Ok(()),
        false => Err(format!(
            "the name of a database has at most {NAME_BYTES_MAX} bytes and {NAME_LEVELS_MAX} levels"
        )),
    }
}

pub async fn store(
    http: &Caller,
    topic: TopicName,
    condition: Condition,
    settings: DatabaseSettings,
) -> Result<Outcome, Failure> {
    let change = SyncChange::PutDatabase { condition, settings };
    http.change_sync(ChangeSync { topic, change }).await
}

pub async fn remove(http: &Caller, database: &Database, deletes_topics: bool) -> Result<(), Failure> {
    let topic = database.name.clone();
    let change = SyncChange::DropDatabase {
        instance: database.instance,
        deletes_topics,
    };
    match http.change_sync(ChangeSync { topic, change }).await? {
        Outcome::Done => Ok(()),
        other => Err(Failure::of_outcome(&other)),
    }
}

fn updated(
    former: DatabaseSettings,
    request: &api::DatabaseSettings,
    name: &TopicName,
) -> Result<DatabaseSettings, Failure> {
    if request.keep_deletions == Some(0) {
        return Err(Failure::body("keep_deletions: write 1 second or more."));
    }
    let all = TopicFilter::parse(&format!("{name}/+/#"))?;
    let parse = |text: &String| match TopicFilter::parse(text)? {
        filter if meet(&filter, &all).is_some() => Ok(filter),
        _ => Err(Failure::body(format!(
            "skip: {text} matches no topic of the database. Write {name}/{text}."
        ))),
    };
    Ok(DatabaseSettings {
        skip: match &request.skip {
            Some(texts) if texts.len() > SKIP_FILTERS_MAX => {
                return Err(Failure::body(format!(
                    "skip: write at most {SKIP_FILTERS_MAX} filters."
                )));
            }
            Some(texts) => texts.iter().map(parse).collect::<Result<_, _>>()?,
            None => former.skip,
        },
        pace_s: request.pace.unwrap_or(former.pace_s),
        keep_deletions_s: request.keep_deletions.unwrap_or(former.keep_deletions_s),
        shares_locals: request.shared_local.unwrap_or(former.shares_locals),
    })
}

/// The created database `name`.
pub fn find<'a>(snapshot: &'a StateSnapshot, name: &TopicName) -> Result<&'a Database, Failure> {
    let detail = match snapshot.databases().enclosing(name) {
        Some(database) if database.name == *name => return Ok(database),
        Some(database) => format!("{name} is a part of the database {}.", database.name),
        None => format!("No database has the name {name}. `banyanctl sync set` makes one."),
    };
    Err(Failure::new(ProblemKind::DatabaseNotFound, detail))
}

fn render(snapshot: &StateSnapshot, database: &Database) -> Result<api::Database, Failure> {
    let totals = snapshot.subtree(database, &database.name)?;
    Ok(api::Database {
        name: database.name.to_string(),
        skip: database.settings.skip.iter().map(TopicFilter::to_string).collect(),
        pace: database.settings.pace_s,
        keep_deletions: database.settings.keep_deletions_s,
        shared_local: database.settings.shares_locals,
        documents: totals.live_count,
        deletions: totals.deleted_count,
        conflicts: database.conflict_count,
        discarded: database.discarded_count,
        bytes: totals.bytes,
        warnings: warnings::of(snapshot, Kind::Databases, database.name.as_str()),
    })
}
