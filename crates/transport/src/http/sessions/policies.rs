//! `/v1/groups/{name}/policy`, `/skip` and `/retry`

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::group::{self, PolicyChanged, ScopedPolicy, Skipped};
use banyan_api::past::SettingChanged;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{ChangeGroup, GroupPolicy, PolicyScope};
use banyan_core::control::parse_cursor;
use banyan_core::dead_letter::LetterOwner;
use banyan_core::limits::TOPIC_LEVELS_MAX;
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_core::tenant::Qualified;
use banyan_core::topic::{SubscriptionFilter, TopicFilter, TopicName};
use banyan_service::Consistency;
use banyan_service::clients::groups::reach;
use banyan_service::definitions::spelling;

use crate::http::access::Caller;
use crate::http::dead_letters;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{NameRule, RequestTarget};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::refuse_misspelled;

const GROUP_NAME: NameRule = NameRule {
    is_encoded: true,
    is_valid: |name| !name.contains('/') && TopicName::parse(name).is_ok(),
    refusal: || {
        let advice = "write only the GROUP of $share/GROUP/FILTER, which contains no /, + or #.";
        Failure::parameter("name", advice)
    },
};

/// The qualified name of the groups that a request is about.
pub(super) fn group_name(target: &RequestTarget) -> Result<String, Failure> {
    let name = target.name(&GROUP_NAME)?;
    super::selection::qualified(&target.query()?, &name)
}

/// The text of the scope of the policy that a request is about.
pub(in crate::http) fn scope(target: &RequestTarget) -> Result<String, Failure> {
    let (name, query) = (&group_name(target)?, target.query()?);
    let filter = query.get("filter").map(TopicFilter::parse).transpose()?;
    let filter = filter.as_ref().map(TopicFilter::as_str);
    let unqualified = PolicyScope {
        name: Qualified::of(name).name,
        filter,
    };
    if filter.is_some() {
        SubscriptionFilter::parse(&format!("$share/{}", unqualified.text()))?;
    }
    Ok(PolicyScope { name, filter }.text())
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<group::GroupPolicy>) -> Answer {
    let (scope, is_dry_run) = (scope(&target)?, target.query()?.flag("dry_run", false)?);
    let policy = plan(&http, &scope, body).await?;
    let (snapshot, planned) = (http.service.reader().local(), (scope.clone(), policy.clone()));
    let warnings = http.service.inspector().run(&snapshot, move |snapshot| {
        reach::warnings(snapshot, PolicyScope::of(&planned.0), &planned.1)
    });
    let mut warnings = warnings.await;
    // Clients take each warning of a dry run as a reason to confirm `shared`, so it lacks the others.
    let mut revision = snapshot.revision;
    if !is_dry_run {
        let Json(changed) = set(&http, scope, Some(policy)).await?;
        revision = changed.revision;
        warnings.extend(changed.warnings);
    }
    Ok(Json(PolicyChanged { revision, warnings }).into_response())
}

/// The policy that a `PUT` requests for `scope`.
pub(in crate::http) async fn plan(
    http: &Caller,
    scope: &str,
    body: JsonBody<group::GroupPolicy>,
) -> Result<GroupPolicy, Failure> {
    let settings = body.read().await?;
    if settings
        .key_levels
        .is_some_and(|levels| usize::from(levels.get()) > TOPIC_LEVELS_MAX)
    {
        return Err(Failure::body(format!(
            "key_levels: write 1 to {TOPIC_LEVELS_MAX}, which stands for the whole topic."
        )));
    }
    let dead_letters = settings.dead_letters.as_deref().map(TopicName::parse).transpose()?;
    dead_letters
        .as_ref()
        .map(|topic| refuse_reserved(&http.service, topic))
        .transpose()?;
    let policy = GroupPolicy {
        key_levels: settings.key_levels,
        ack_timeout_s: settings.ack_timeout_s,
        max_deliveries: settings.max_deliveries,
        dead_letters,
        idle_timeout_s: settings.idle_timeout_s,
        is_shared: settings.shared,
        mark: None,
    };
    dead_letter_topic(&policy, PolicyScope::of(scope).name, MessagePosition::END)?;
    refuse_misspelled(spelling::of_policy(PolicyScope::of(scope), &policy))?;
    Ok(policy)
}

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    Ok(set(&http, scope(&target)?, None).await?.into_response())
}

async fn set(http: &Caller, scope: String, policy: Option<GroupPolicy>) -> Result<Json<SettingChanged>, Failure> {
    let not_found = || {
        let detail = "No policy has this name, tenant and filter. GET /v1/groups lists them.";
        Failure::new(ProblemKind::GroupNotFound, detail)
    };
    let change = ChangeGroup::SetPolicy {
        scope: scope.clone(),
        policy,
    };
    http.define(change, Kind::Policies, &scope, not_found).await
}

/// Makes a dead letter of one message.
pub(crate) async fn skip(http: Caller, target: RequestTarget) -> Answer {
    let (name, query) = (group_name(&target)?, target.query()?);
    let position = query.get("cursor").and_then(parse_cursor).ok_or_else(|| {
        Failure::parameter(
            "cursor",
            "write that of the message, such as 0.412.0. GET /v1/groups has that of the oldest.",
        )
    })?;
    let snapshot = consistency::read(&http, &query).await?.snapshot;
    let search = http.service.inspector().run(&snapshot, move |snapshot| {
        let group = snapshot
            .groups_named(&name)
            .find(|group| snapshot.is_unacknowledged(group, position));
        group.map(|group| group.filter().clone())
    });
    let gone = || {
        let detail =
            "It is acknowledged or skipped, or no member has had it yet. GET /v1/groups has the oldest message.";
        Failure::new(ProblemKind::MessageNotFound, detail)
    };
    let filter = search.await.ok_or_else(gone)?;
    let policy = snapshot.policy_of_group(&filter).map(|(_, policy)| policy.clone());
    let dead_letter = dead_letter_topic(&policy.unwrap_or_default(), filter.group(), position)?.to_string();
    match http.write(ChangeGroup::Skip { filter, position }).await? {
        Outcome::Applied { revision, .. } => {
            // The letter may be private, or have a suffix because a group with another filter has given up the same message.
            let (snapshot, position) = (http.service.reader().local(), MessagePosition::first_of(revision));
            let written = http
                .service
                .inspector()
                .run(&snapshot, move |snapshot| snapshot.message_at(position))
                .await?;
            let dead_letter = Some(written.map_or(dead_letter, |letter| letter.topic.to_string()));
            Ok(Json(Skipped { dead_letter, revision }).into_response())
        }
        Outcome::Done => {
            let (dead_letter, revision) = (None, http.service.reader().local().revision);
            Ok(Json(Skipped { dead_letter, revision }).into_response())
        }
        Outcome::NotFound => Err(gone()),
        other => Err(Failure::of_outcome(&other)),
    }
}

/// Sends the dead letters of the groups of one name again.
pub(crate) async fn retry(http: Caller, target: RequestTarget) -> Answer {
    let name = group_name(&target)?;
    let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
    if snapshot.policies_named(&name).next().is_none() && snapshot.groups_named(&name).next().is_none() {
        return Err(not_found());
    }
    dead_letters::retry(&http, &target, &snapshot, LetterOwner::Group(name)).await
}

fn dead_letter_topic(policy: &GroupPolicy, name: &str, position: MessagePosition) -> Result<TopicName, Failure> {
    policy.dead_letter_topic(name, position).ok_or_else(|| {
        Failure::body(
            "The topics of dead letters would be too long or too deep: shorten dead_letters, or the name of the group.",
        )
    })
}

pub(super) fn render(policy: &GroupPolicy) -> group::GroupPolicy {
    let policy = policy.unmarked();
    group::GroupPolicy {
        key_levels: policy.key_levels,
        ack_timeout_s: policy.ack_timeout_s,
        max_deliveries: policy.max_deliveries,
        dead_letters: policy.dead_letters.as_ref().map(ToString::to_string),
        idle_timeout_s: policy.idle_timeout_s,
        shared: policy.is_shared,
    }
}

pub(super) fn render_scoped((scope, policy): (PolicyScope<'_>, &GroupPolicy)) -> ScopedPolicy {
    let Qualified { tenant, name } = Qualified::of(scope.name);
    ScopedPolicy {
        group: name.to_owned(),
        tenant: tenant.map(str::to_owned),
        filter: scope.filter.map(str::to_owned),
        policy: render(policy),
    }
}

pub(super) fn not_found() -> Failure {
    Failure::new(
        ProblemKind::GroupNotFound,
        "A group exists while it has members or a policy. GET /v1/groups lists them.",
    )
}
