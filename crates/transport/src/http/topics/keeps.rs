//! `/v1/keeps`: rules that turn messages into values.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::keep::{CleanRequest, Cleaned, KeepChanged, KeepList, KeepSettings, LeftValues, UnkeptFilters};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{SetKeep, Withdraw};
use banyan_core::keep::{FormerRule, KeepRule, KeptAs, TopicTemplate};
use banyan_core::limits::KEEP_SKIPS_MAX;
use banyan_core::security::{Placeholder, is_name, meet};
use banyan_core::state::Outcome;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_service::definitions::spelling;
use banyan_service::read::reader::Consistency;
use banyan_service::write::keeps::describe;
use banyan_service::write::keeps::leftovers::{self, Search};

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::jobs::latest;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

/// The leftovers that the answer to a change names, and those that one request deletes.
const NAMED_MAX: usize = 10;
const CLEANED_MAX: usize = 1_000;

pub(crate) async fn list(http: Caller, target: RequestTarget) -> Answer {
    consistency::respond(&http, &target, |snapshot| {
        let rows = snapshot.definitions().keeps.table.iter();
        Ok(Json(KeepList {
            revision: snapshot.revision,
            items: rows.map(|(name, row)| describe(name, row)).collect(),
        }))
    })
    .await
}

pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&JOB_NAME)?;
    consistency::respond(&http, &target, |snapshot| {
        let row = snapshot.definitions().keeps.table.get(&name);
        Ok(Json(describe(&name, row.ok_or_else(not_found)?)))
    })
    .await
}

pub(crate) async fn unkept(http: Caller) -> Answer {
    let filters = http.service.keeps().unkept_filters().into_iter();
    let readable = filters.filter(|filter| http.access.among(filter).is_none());
    let filters = readable.map(|filter| filter.to_string()).collect();
    Ok(Json(UnkeptFilters { filters }).into_response())
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<KeepSettings>) -> Answer {
    let is_confirmed = target.query()?.flag("confirm", false)?;
    let (name, state) = (target.name(&JOB_NAME)?, latest(&http).await?);
    let former = state.definitions().keeps.rules.0.get(&name).cloned();
    drop(state);
    let rule = plan(&http, body, former.as_ref()).await?;
    if former.as_ref() != Some(&rule) && !is_confirmed && rule.stores_in_place() && !rule.withholds {
        refuse_listeners(&http, &rule).await?;
    }
    set(&http, name, Some(rule)).await
}

/// The rule that a `PUT` requests in place of the `former` one.
pub(in crate::http) async fn plan(
    http: &Caller,
    body: JsonBody<KeepSettings>,
    former: Option<&KeepRule>,
) -> Result<KeepRule, Failure> {
    let mut settings = body.read_with_advice(r#"{"filter":"tele/#"}"#).await?;
    if settings.replay.is_none() && former.is_some_and(|former| former.stores_in_place() && !former.withholds) {
        settings.replay = Some(true);
    }
    let rule = parse(http, &settings)?;
    refuse_misspelled(spelling::of_keep_rule(&rule))?;
    Ok(rule)
}

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    set(&http, target.name(&JOB_NAME)?, None).await
}

async fn set(http: &Caller, name: String, rule: Option<KeepRule>) -> Answer {
    // If no leader answers, the write reports that.
    let before = http.service.reader().read(Consistency::Linearizable).await;
    let before = before.unwrap_or_else(|_| http.service.reader().local());
    let former = before.definitions().keeps.table.get(&name);
    let former = former.filter(|row| row.rule.form != KeptAs::Event).cloned();
    drop(before);
    let change = SetKeep {
        name: name.clone(),
        rule,
    };
    let Json(changed) = http.define(change, Kind::Keeps, &name, not_found).await?;
    let mut answer = KeepChanged {
        revision: changed.revision,
        warnings: changed.warnings,
        left: None,
    };
    if let Some(row) = former {
        let former = FormerRule {
            filter: row.rule.filter.clone(),
            skip: row.rule.skip.clone(),
            to: row.rule.to.clone(),
            unmarked_through: row.unmarked_through,
        };
        answer.left = left_by(http, former).await?;
    }
    Ok(Json(answer).into_response())
}

async fn left_by(http: &Caller, former: FormerRule) -> Result<Option<LeftValues>, Failure> {
    let clean = CleanRequest {
        filter: former.filter.to_string(),
        skip: former.skip.iter().map(ToString::to_string).collect(),
        to: former.to.as_ref().map(|to| to.as_str().to_owned()),
        unmarked_through: former.unmarked_through,
        ..CleanRequest::default()
    };
    let found = leftovers::find(http.service.reader().local(), former, None, Search::Count(NAMED_MAX)).await?;
    Ok((found.count > 0 || found.is_partial).then(|| LeftValues {
        count: found.count,
        is_partial: found.is_partial,
        uncertain: found.unmarked_count,
        topics: found.values.iter().map(|(topic, _)| topic.to_string()).collect(),
        clean,
    }))
}

pub(crate) async fn clean(http: Caller, body: JsonBody<CleanRequest>) -> Answer {
    let request = body.read_with_advice(r#"{"filter":"tele/#"}"#).await?;
    if request.skip.len() > KEEP_SKIPS_MAX {
        return Err(Failure::body(format!("skip: write at most {KEEP_SKIPS_MAX} filters.")));
    }
    let (skip, to) = (request.skip.iter(), request.to.as_deref().map(TopicTemplate::parse));
    let former = FormerRule {
        filter: TopicFilter::parse(&request.filter)?,
        skip: skip.map(|text| TopicFilter::parse(text)).collect::<Result<_, _>>()?,
        to: to.transpose().map_err(|error| Failure::body(format!("to: {error}.")))?,
        unmarked_through: request.unmarked_through,
    };
    let after = request.after.as_deref().map(TopicName::parse).transpose();
    let after = after.map_err(|error| Failure::body(format!("after: {error}.")))?;
    let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
    let found = leftovers::find(snapshot, former, after, Search::Page(CLEANED_MAX)).await?;
    let mut cleaned = Cleaned {
        topics: found.values.iter().map(|(topic, _)| topic.to_string()).collect(),
        deleted: 0,
        next: found.last.filter(|_| found.is_partial).map(|topic| topic.to_string()),
    };
    let mut values = if request.dry_run { Vec::new() } else { found.values };
    while !values.is_empty() {
        let withdraw = Withdraw {
            publisher: http.publisher(),
            values: values.clone(),
        };
        // The request is idempotent by itself.
        match http.write_with_key(withdraw.into(), None).await? {
            Outcome::DeletedMany { count, kept, .. } => {
                cleaned.deleted += u64::from(count);
                values.drain(..values.len().min(count as usize + kept as usize));
            }
            other => return Err(Failure::of_outcome(&other)),
        }
    }
    Ok(Json(cleaned).into_response())
}

async fn refuse_listeners(http: &Caller, rule: &KeepRule) -> Result<(), Failure> {
    let listeners = http.service.keeps().listeners(rule).await;
    if listeners.is_empty() {
        return Ok(());
    }
    let named = listeners
        .iter()
        .map(|one| format!("`{}` of the client `{}`", one.filter, one.client_id));
    Err(Failure::new(
        ProblemKind::KeepUnconfirmed,
        format!(
            "These subscriptions look like those of devices, which would get the last message again whenever they subscribe: {}. \
             Skip the topics of commands, turn off replay, or confirm the rule.",
            Vec::from_iter(named).join(", ")
        ),
    ))
}

fn parse(http: &Caller, settings: &KeepSettings) -> Result<KeepRule, Failure> {
    let to = settings.to.as_deref().map(TopicTemplate::parse).transpose();
    let rule = KeepRule {
        filter: TopicFilter::parse(&settings.filter)?,
        skip: settings
            .skip
            .iter()
            .map(|text| TopicFilter::parse(text))
            .collect::<Result<_, _>>()?,
        to: to.map_err(|error| Failure::body(format!("to: {error}.")))?,
        form: match (settings.merge, settings.events) {
            (false, false) => KeptAs::Value,
            (true, false) => KeptAs::Merged,
            (false, true) => KeptAs::Event,
            (true, true) => {
                return Err(Failure::body(
                    "merge: events have no value to merge with; omit one of them.",
                ));
            }
        },
        expiry_s: settings.expiry_s.map(Into::into),
        follows_deletes: settings.follow_deletes,
        withholds: settings.to.is_none() && !settings.events && settings.replay != Some(true),
    };
    if settings.replay == Some(false) && rule.to.is_some() {
        return Err(Failure::body(
            "replay: a copy is always replayed, so choose a topic to which no device subscribes.",
        ));
    }
    mistake_in(http, &rule)
        .or_else(|| mistake_in_following(&rule))
        .map_or(Ok(rule), |mistake| Err(Failure::body(mistake)))
}

fn mistake_in(http: &Caller, KeepRule { filter, skip, to, .. }: &KeepRule) -> Option<String> {
    let roots = http.service.ordinary_roots();
    if let Err(reserved) = roots.check(filter.as_str()) {
        return Some(format!("filter: {reserved}."));
    } else if skip.len() > KEEP_SKIPS_MAX {
        return Some(format!("skip: write at most {KEEP_SKIPS_MAX} filters."));
    } else if let Some(outside) = skip.iter().find(|skipped| meet(skipped, filter).is_none()) {
        return Some(format!(
            "skip: `{outside}` matches no topic of `{filter}`; write it from the first level on."
        ));
    }
    let to = to.as_ref()?;
    let is_impossible = |placeholder| matches!(placeholder, Placeholder::Attribute(name) if !is_name(name));
    if let Err(reserved) = roots.check(to.as_str()) {
        Some(format!("to: {reserved}."))
    } else if !filter.as_str().ends_with('#') && filter.levels().count() < to.levels_min() {
        Some(format!(
            "to: the topics of `{filter}` have no level {}; %1 is the first.",
            to.levels_min()
        ))
    } else if to.placeholders().any(is_impossible) {
        Some("to: no attribute can have that name.".to_owned())
    } else {
        (to.as_str() == "%t").then(|| "to: that is the topic of the message itself; omit it.".to_owned())
    }
}

fn mistake_in_following(rule: &KeepRule) -> Option<String> {
    let mistake = match &rule.to {
        _ if !rule.follows_deletes => return None,
        None => "only a rule with `to` has copies; without it, a deletion deletes the value itself",
        Some(_) if rule.form == KeptAs::Event => "events leave no copy to delete; omit one of them",
        Some(to) if to.placeholders().next().is_some() => {
            "the topic of the copy depends on the publisher, and another client may delete the original; write `to` with %1, %2, … or %t"
        }
        Some(_) => return None,
    };
    Some(format!("follow_deletes: {mistake}."))
}

fn not_found() -> Failure {
    Failure::new(ProblemKind::KeepNotFound, "GET /v1/keeps lists the rules.")
}
