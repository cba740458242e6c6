//! `/v1/histories`

use axum::Json;
use axum::http::HeaderMap;
use axum::http::header::ETAG;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::past::{HistoryList, HistorySettings, HistoryStatus, Horizon};
use banyan_api::problem::ProblemKind;
use banyan_api::view::is_view_name;
use banyan_core::command::{ChangeHistory, HistoryDefinition};
use banyan_core::keyspace::history::History;
use banyan_core::limits::HISTORY_SKIPS_MAX;
use banyan_core::security::meet;
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_core::topic::TopicFilter;
use banyan_service::definitions::spelling;

use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{NameRule, RequestTarget};
use crate::http::extract::{conditions, consistency};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

pub(in crate::http) const HISTORY_NAME: NameRule = NameRule {
    is_encoded: false,
    is_valid: is_view_name,
    refusal: || {
        let advice = "write up to 64 lowercase letters, digits, _ and -, beginning with a letter or digit.";
        Failure::parameter("name", advice)
    },
};

pub(crate) async fn list(http: Caller, target: RequestTarget) -> Answer {
    consistency::respond(&http, &target, |snapshot| {
        let mut items: Vec<_> = snapshot.histories().iter().map(render).collect();
        items.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Json(HistoryList {
            revision: snapshot.revision,
            items,
        }))
    })
    .await
}

pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    consistency::respond(&http, &target, |snapshot| {
        let name = target.name(&HISTORY_NAME)?;
        let history = snapshot.histories().named(&name).ok_or_else(not_found)?;
        Ok(([(ETAG, format!("\"{}\"", history.revision))], Json(render(history))))
    })
    .await
}

pub(crate) async fn put(
    http: Caller,
    target: RequestTarget,
    headers: HeaderMap,
    body: JsonBody<HistorySettings>,
) -> Answer {
    let definition = plan(&http, &target, body, &http.service.reader().local()).await?;
    change(&http, &target, &headers, Some(definition)).await
}

/// The definition that a `PUT` requests in `state`.
pub(in crate::http) async fn plan(
    http: &Caller,
    target: &RequestTarget,
    body: JsonBody<HistorySettings>,
    state: &StateSnapshot,
) -> Result<Box<HistoryDefinition>, Failure> {
    let is_forced = target.query()?.flag("force", false)?;
    let definition = parse(http, &body.read().await?)?;
    refuse_misspelled(spelling::of_history(&definition))?;
    if !is_forced {
        check_room(http, state, &target.name(&HISTORY_NAME)?, definition.keep_bytes)?;
    }
    Ok(Box::new(definition))
}

pub(crate) async fn delete(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    change(&http, &target, &headers, None).await
}

async fn change(
    http: &Caller,
    target: &RequestTarget,
    headers: &HeaderMap,
    definition: Option<Box<HistoryDefinition>>,
) -> Answer {
    let name = target.name(&HISTORY_NAME)?;
    let change = ChangeHistory {
        name: name.clone(),
        condition: conditions::of_change(headers)?,
        definition,
    };
    match http.write(change).await? {
        Outcome::Applied { revision, .. } | Outcome::Unchanged { revision } | Outcome::Deleted { revision } => {
            Ok(http.changed(revision, Kind::Histories, &name).into_response())
        }
        Outcome::NotFound => Err(not_found()),
        Outcome::ConditionFailed { current } => Err(Failure::condition_failed("history", current)),
        other => Err(Failure::of_outcome(&other)),
    }
}

fn parse(http: &Caller, settings: &HistorySettings) -> Result<HistoryDefinition, Failure> {
    let filter = TopicFilter::parse(&settings.filter)?;
    let skip: Vec<_> = settings
        .skip
        .iter()
        .map(|text| TopicFilter::parse(text))
        .collect::<Result<_, _>>()?;
    let mistake = if http.service.ordinary_roots().check(filter.as_str()).is_err() {
        "filter: topics that begin with $ are not stored, and have no history, except those of the setting ordinary_roots.".to_owned()
    } else if skip.len() > HISTORY_SKIPS_MAX {
        format!(
            "skip: write at most {HISTORY_SKIPS_MAX} filters. To erase earlier values, which works any number of times, use `banyanctl history erase FILTER` or DELETE /v1/history."
        )
    } else if let Some(outside) = skip.iter().find(|skipped| meet(skipped, &filter).is_none()) {
        format!("skip: `{outside}` matches no topic of `{filter}`; write it from the first level on.")
    } else if [settings.keep_s, settings.keep_changes, Some(settings.keep_bytes)].contains(&Some(0)) {
        "A bound of 0 keeps nothing. For no limit of age or count, write null.".to_owned()
    } else {
        return Ok(HistoryDefinition {
            filter,
            skip,
            keep_s: settings.keep_s,
            keep_changes: settings.keep_changes,
            keep_bytes: settings.keep_bytes,
        });
    };
    Err(Failure::body(mistake))
}

/// Refuses a new or higher bound with which the histories could still grow by more than half of a voter's free space.
fn check_room(http: &Caller, snapshot: &StateSnapshot, name: &str, keep_bytes: u64) -> Result<(), Failure> {
    let (histories, free_bytes) = (
        snapshot.histories(),
        http.service.least_free_bytes().unwrap_or(u64::MAX),
    );
    let added = keep_bytes.saturating_sub(histories.named(name).map_or(0, |former| former.definition.keep_bytes));
    let growth = histories
        .iter()
        .map(|history| history.definition.keep_bytes.saturating_sub(history.bytes))
        .fold(added, u64::saturating_add);
    match added == 0 || growth <= free_bytes / 2 {
        true => Ok(()),
        false => Err(Failure::new(
            ProblemKind::InsufficientStorage,
            format!(
                "The histories could grow by {growth} bytes, more than half of the {free_bytes} that a voter has free. Lower keep_bytes, or add force=true."
            ),
        )),
    }
}

fn render(history: &History) -> HistoryStatus {
    let definition = &history.definition;
    HistoryStatus {
        name: history.name.to_string(),
        settings: HistorySettings {
            filter: definition.filter.to_string(),
            skip: definition.skip.iter().map(ToString::to_string).collect(),
            keep_s: definition.keep_s,
            keep_changes: definition.keep_changes,
            keep_bytes: definition.keep_bytes,
        },
        revision: history.revision,
        horizon: Horizon {
            revision: history.horizon(),
            time: history.horizon_us,
        },
        changes: history.changes,
        bytes: history.bytes,
        limited_by: history.limited_by.map(|bound| bound.name().to_owned()),
    }
}

fn not_found() -> Failure {
    Failure::new(
        ProblemKind::HistoryNotFound,
        "List the histories with GET /v1/histories.",
    )
}
