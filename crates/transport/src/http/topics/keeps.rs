//! `/v1/keeps`: rules that turn messages into values.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::keep::{KeepList, KeepSettings, UnkeptFilters};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{OperationKind, SetKeep};
use banyan_core::keep::{KeepRule, KeptAs, TopicTemplate};
use banyan_core::limits::KEEP_SKIPS_MAX;
use banyan_core::security::{Placeholder, is_name, meet};
use banyan_core::topic::TopicFilter;
use banyan_service::keeps::describe;
use banyan_service::warnings::Defined;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::require_level;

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
    let rule = plan(&http, body).await?;
    let name = target.name(&JOB_NAME)?;
    require_level(&http.service, OperationKind::SetKeep.need()).await?;
    let is_new = http.service.reader().local().definitions().keeps.rules.0.get(&name) != Some(&rule);
    if is_new && !is_confirmed && rule.to.is_none() && rule.form != KeptAs::Event {
        refuse_listeners(&http, &rule).await?;
    }
    set(&http, name, Some(rule)).await
}

/// The rule that a `PUT` requests.
pub(in crate::http) async fn plan(http: &Caller, body: JsonBody<KeepSettings>) -> Result<KeepRule, Failure> {
    parse(http, &body.read_with_advice(r#"{"filter":"tele/#"}"#).await?)
}

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    set(&http, target.name(&JOB_NAME)?, None).await
}

async fn set(http: &Caller, name: String, rule: Option<KeepRule>) -> Answer {
    let change = SetKeep {
        name: name.clone(),
        rule,
    };
    Ok(http
        .define(change, Defined::Keep(&name), not_found)
        .await?
        .into_response())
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
             Skip the topics of commands, or confirm the rule.",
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
    };
    mistake_in(http, &rule).map_or(Ok(rule), |mistake| Err(Failure::body(mistake)))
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

fn not_found() -> Failure {
    Failure::new(ProblemKind::KeepNotFound, "GET /v1/keeps lists the rules.")
}
