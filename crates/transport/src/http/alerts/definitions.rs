//! `/v1/alerts`: sets and deletes alerts.

use std::time::Duration;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::alert::{self as api, AlertSettings};
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{AlertPlace, ChangeAlert, ChangeJob, JobChange};
use banyan_core::keyspace::job::alert::AlertJob;
use banyan_core::limits::{TOPIC_BYTES_MAX, TOPIC_LEVELS_MAX};
use banyan_core::security::meet;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_document::alert::Rule;
use banyan_service::definitions::{spelling, warnings};
use banyan_service::jobs::alerts::{AlertKind, conflicts, describe};
use banyan_service::jobs::local_node::LocalNode;
use banyan_service::jobs::{JobKind, encode};
use banyan_service::objects::Roots;
use banyan_service::read::lists::ListError;

use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::jobs::{ServedKind, answer_put, commit, find, latest};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

/// Largest size of the stored settings, bytes.
const SETTINGS_BYTES_MAX: usize = 32 * 1024;
const SELECT_MAX: usize = 32;
/// A change is answered once it has reached all objects, so that its answer has their numbers; but after so many of these intervals at most.
const WAIT: (u32, Duration) = (120, Duration::from_millis(25));

impl ServedKind for AlertKind {
    type Shown = api::Alert;

    const NOUN: &str = "alert";

    fn not_found(name: &str) -> Failure {
        let detail = format!("No alert has the name {name}. GET /v1/alerts lists them.");
        Failure::new(ProblemKind::AlertNotFound, detail)
    }

    async fn visible(_: &Caller, snapshot: &StateSnapshot, only: Option<&str>) -> Result<Vec<api::Alert>, Failure> {
        let warned = |(name, alert): (&String, &AlertJob)| api::Alert {
            warnings: warnings::of(snapshot, Kind::Alerts, name),
            ..describe(name, alert)
        };
        Ok(Self::select(snapshot.definitions(), only).map(warned).collect())
    }
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<AlertSettings>) -> Answer {
    let (name, settings) = (&target.name(&JOB_NAME)?, body.read().await?);
    let state = latest(&http).await?;
    let former_revision = find::<AlertKind>(&state, name).map_or(0, |alert| alert.revision);
    let change = plan(&http, name, &settings, &state).await?;
    drop(state);
    commit::<AlertKind>(&http, change).await?;
    wait_while(&http, name, |alert| describe(name, alert).progress.starting).await;
    answer_put::<AlertKind>(&http, name, former_revision).await
}

/// Answers with the alert as it was.
pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let (name, state) = (&target.name(&JOB_NAME)?, latest(&http).await?);
    let alert = find::<AlertKind>(&state, name)?.clone();
    drop(state);
    commit::<AlertKind>(&http, AlertKind::command(name, &alert, JobChange::Delete)).await?;
    wait_while(&http, name, AlertKind::is_deleted).await;
    Ok(Json(describe(name, &alert)).into_response())
}

/// The change that a `PUT` requests in `state`.
pub(crate) async fn plan(
    http: &Caller,
    name: &str,
    settings: &AlertSettings,
    state: &StateSnapshot,
) -> Result<ChangeAlert, Failure> {
    refuse_misspelled(spelling::of_alert(settings))?;
    let (place, topics) = place_of(name, settings)?;
    let definition = encode(settings);
    if definition.len() > SETTINGS_BYTES_MAX || settings.select.len() > SELECT_MAX {
        return Err(Failure::body(format!(
            "Write at most {} KiB, and select at most {SELECT_MAX} paths.",
            SETTINGS_BYTES_MAX / 1024
        )));
    }
    let (raises, mut clears) = (condition(http, "where", &settings.condition).await?, None);
    if let Some(text) = &settings.until {
        clears = Some(condition(http, "until", text).await?);
    }
    let rule = Rule::new(raises, clears, &settings.select).map_err(|advice| Failure::body(format!("{advice}.")))?;
    let others = AlertKind::select(state.definitions(), None).filter(|(other, _)| *other != name);
    let places = Vec::from_iter(others.map(|(_, other)| &other.input.place).chain([&place]));
    if let Some(read) = places
        .into_iter()
        .find(|other| meet(&other.roots, &place.roots).is_some() && rule.reads(&other.below))
    {
        return Err(Failure::body(format!(
            "The conditions of alerts do not see alert topics such as {}. Test the values of the object instead.",
            read.below
        )));
    }
    if let Some(detail) = conflicts::other_writer(state.definitions(), name, &topics) {
        return Err(Failure::new(ProblemKind::UnsafeChange, detail));
    }
    // The state of a dry run has no values.
    let (values, own_name) = (http.service.reader().local(), name.to_owned());
    let search = move |values: &StateSnapshot| conflicts::other_value(values, &own_name, topics);
    if let Some(topic) = (http.service.inspector().run(&values, search).await).map_err(ListError::from)? {
        let detail =
            format!("The alert would delete the value of {topic}. Choose another topic, or delete such values first.");
        return Err(Failure::new(ProblemKind::UnsafeChange, detail));
    }
    let former = state.definitions().alerts.get(name);
    let job = ChangeJob {
        name: name.to_owned(),
        revision: former.map_or(0, |alert| alert.revision),
        change: JobChange::Put {
            definition,
            secret: None,
            is_paused: false,
            starts_over: former.is_none_or(|former| AlertKind::shown(former).0.condition != settings.condition),
        },
    };
    Ok(ChangeAlert { place, job })
}

/// Also returns the filter of its topics.
fn place_of(name: &str, settings: &AlertSettings) -> Result<(AlertPlace, TopicFilter), Failure> {
    let roots = TopicFilter::parse(&settings.filter).map_err(|error| Failure::body(format!("filter: {error}.")))?;
    let advice = "filter: write the roots of the objects without `#` and outside of $SYS, such as fleet/+/+.";
    (Roots::of(roots.clone()).filter(|roots| !roots.listing().selects_node_topics()))
        .ok_or_else(|| Failure::body(advice))?;
    let below = settings.topic.clone().unwrap_or_else(|| format!("alerts/{name}"));
    let is_valid =
        TopicName::parse(&format!("root/{below}")).is_ok() && below.split('/').all(|level| !level.is_empty());
    if !is_valid {
        let advice = "topic: write the levels below the root of an object, without wildcards and empty levels, such as alerts/too-warm.";
        return Err(Failure::body(advice));
    }
    let place = AlertPlace { roots, below };
    let topics = place.topics().ok_or_else(|| {
        Failure::body(format!(
            "topic: together with the filter, it exceeds {TOPIC_LEVELS_MAX} levels or {TOPIC_BYTES_MAX} bytes. Write a shorter one."
        ))
    })?;
    Ok((place, topics))
}

async fn condition(http: &Caller, member: &str, text: &str) -> Result<Condition, Failure> {
    let parsed = http.service.budgets().conditions.parse_of_query(text, &http.access);
    parsed.await.map_err(|error| match error {
        banyan_budget::ConditionError::Invalid(error) => Failure::body(format!("{member}: {error}")),
        other => other.into(),
    })
}

async fn wait_while(http: &Caller, name: &str, is_busy: impl Fn(&AlertJob) -> bool) {
    for _ in 0..WAIT.0 {
        if !http.service.definitions().alerts.get(name).is_some_and(&is_busy) {
            return;
        }
        tokio::time::sleep(WAIT.1).await;
    }
}
