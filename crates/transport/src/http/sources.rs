//! `/v1/sources`: sets, controls and removes sources.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_api::source::{self as api, SourceSettings};
use banyan_core::command::{ChangeJob, ChangeSource, JobChange};
use banyan_core::keyspace::job::SourceJob;
use banyan_core::limits::SINK_FILTERS_MAX;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicFilter;
use banyan_outbound::sources::{Upstream, random_client_id};
use banyan_runtime::blocking;
use banyan_service::definitions::{spelling, warnings};
use banyan_service::jobs::alerts::conflicts;
use banyan_service::jobs::links::{KEEP_ALIVE_S, LinkName, Links};
use banyan_service::jobs::local_node::LocalNode;
use banyan_service::jobs::sinks::Secrets;
use banyan_service::jobs::sources::{SourceDefinition, SourceKind, describe, written_filters};
use banyan_service::jobs::{JobKind, encode};

use crate::http::access::Caller;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::extract::{body, json};
use crate::http::jobs::{self, ServedKind, answer_put, commit, find, latest};
use crate::http::links::{refuse_key_in, take_key};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

/// Largest body, bytes.
const BODY_BYTES_MAX: usize = 60 * 1024;
/// A tried source is answered once it has subscribed, so that its caller can publish at once; but after so many of these intervals at most.
const START_WAIT: (u32, Duration) = (200, Duration::from_millis(25));

impl ServedKind for SourceKind {
    type Shown = api::Source;

    const NOUN: &str = "source";

    fn not_found(name: &str) -> Failure {
        let detail = format!("No source has the name {name}. GET /v1/sources lists them.");
        Failure::new(ProblemKind::SourceNotFound, detail)
    }

    async fn visible(http: &Caller, snapshot: &StateSnapshot, only: Option<&str>) -> Result<Vec<api::Source>, Failure> {
        let sources = Self::select(snapshot.definitions(), only);
        let links = Links::of(snapshot.definitions());
        let warned = |(name, source): (&String, &SourceJob)| {
            let mut shown = shown(http, name, source);
            shown.shares_connection_with = links.partners(&LinkName::Source(name.clone()));
            shown.warnings = warnings::of(snapshot, Kind::Sources, name);
            shown.warnings.extend(shown.progress.granted.warnings(source.is_paused));
            shown
        };
        Ok(sources.map(warned).collect())
    }
}

pub(crate) async fn put(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let (is_tried, name) = (target.query()?.flag("try", true)?, &target.name(&JOB_NAME)?);
    let settings = parse(&body::read_object(&http, &headers, body).await?)?;
    let (change, upstream) = plan(&http, name, settings, &latest(&http).await?)?;
    let is_tried = is_tried && matches!(change.0.change, JobChange::Put { is_paused: false, .. });
    let failed = |node_id, error| {
        Failure::new(
            ProblemKind::BrokerFailed,
            format!("Node {node_id} has tried it: {error}."),
        )
    };
    // A trial would displace the link with which the source shares its connection, so the first start takes its place.
    let is_tried_by_start = is_tried && upstream.is_proven();
    if is_tried && !is_tried_by_start {
        let tried = Box::pin(upstream.try_once()).await;
        tried.map_err(|error| failed(http.service.node_id(), error))?;
    }
    let revision = change.0.revision;
    commit::<SourceKind>(&http, change).await?;
    if is_tried {
        await_start(&http, name).await;
    }
    if is_tried_by_start
        && revision == 0
        && let Some(source) = http.service.definitions().sources.get(name).cloned()
        && let Some(error) = describe(name, &source).progress.error
    {
        commit::<SourceKind>(&http, SourceKind::command(name, &source, JobChange::Delete)).await?;
        return Err(failed(source.node_id, error));
    }
    answer_put::<SourceKind>(&http, name, revision).await
}

pub(super) fn parse(body: &[u8]) -> Result<SourceSettings, Failure> {
    json::parse_up_to(body, BODY_BYTES_MAX)
}

/// The change that a `PUT` requests in `state`, and the broker, which is not contacted yet.
pub(super) fn plan(
    http: &Caller,
    name: &str,
    settings: SourceSettings,
    state: &StateSnapshot,
) -> Result<(ChangeSource, Upstream), Failure> {
    refuse_misspelled(spelling::of_source(&settings))?;
    if let Some(detail) = conflicts::of_source(state.definitions(), &written_filters(&settings)) {
        return Err(Failure::new(ProblemKind::UnsafeChange, detail));
    }
    let source = state.definitions().sources.get(name);
    let former = source.map(|source| stored(state, name, source)).transpose()?;
    let session = |definition: &SourceDefinition| (definition.settings.from.clone(), definition.client_id.clone());
    let former_session = former.as_ref().map(|(definition, _)| session(definition));
    let is_paused = settings.paused;
    let (mut definition, secrets) = combine(http, settings, former)?;
    definition.settings.paused = SourceKind::stored_pause(source, is_paused);
    let upstream = Upstream::new(
        &http.service.handle_at(state),
        &http.settings.sink_targets,
        name,
        &definition,
        secrets.clone(),
    );
    let upstream = upstream.map_err(|advice| Failure::body(format!("{advice}.")))?;
    let change = JobChange::Put {
        definition: encode(&definition),
        secret: Some(serde_json::to_vec(&secrets).unwrap_or_default().into()),
        is_paused,
        starts_over: former_session != Some(session(&definition)),
    };
    let job = ChangeJob {
        name: name.to_owned(),
        revision: source.map_or(0, |source| source.revision),
        change,
    };
    Ok((ChangeSource(job), upstream))
}

/// Answers with the source as it was, and with an error if its session is left at the broker.
pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let (name, snapshot) = (&target.name(&JOB_NAME)?, latest(&http).await?);
    let source = find::<SourceKind>(&snapshot, name)?;
    commit::<SourceKind>(&http, SourceKind::command(name, source, JobChange::Delete)).await?;
    let upstream = stored(&snapshot, name, source).ok().and_then(|(definition, secrets)| {
        Upstream::new(
            &http.service.handle(),
            &http.settings.sink_targets,
            name,
            &definition,
            secrets,
        )
        .ok()
    });
    let mut answer = shown(&http, name, source);
    // Without a node, it has never run in this cluster. After a restore, the session may be that of the original.
    let has_ended = match upstream.filter(|_| source.node_id != 0) {
        Some(upstream) => upstream.end_session().await,
        None => false,
    };
    answer.progress.error = (!has_ended).then(|| {
        format!(
            "the broker may keep the session of {} until it expires",
            answer.client_id
        )
    });
    Ok(Json(answer).into_response())
}

pub(crate) async fn pause(http: Caller, target: RequestTarget) -> Answer {
    restart(&http, &target, true).await
}

pub(crate) async fn run(http: Caller, target: RequestTarget) -> Answer {
    restart(&http, &target, false).await
}

async fn restart(http: &Caller, target: &RequestTarget, is_paused: bool) -> Answer {
    jobs::restart::<SourceKind>(http, target, false, |source| {
        let mut definition = definition_of(source)?;
        definition.settings.paused = SourceKind::stored_pause(Some(source), is_paused);
        definition.runs += u64::from(!is_paused);
        Ok((encode(&definition), is_paused))
    })
    .await
}

/// Takes the secrets out of `settings`. Those that it omits, and the client identifier, are those of the `former` source.
fn combine(
    http: &Caller,
    mut settings: SourceSettings,
    former: Option<(SourceDefinition, Secrets)>,
) -> Result<(SourceDefinition, Secrets), Failure> {
    if !(1..=SINK_FILTERS_MAX).contains(&settings.filters.len()) {
        return Err(Failure::body(format!("filters: write 1 to {SINK_FILTERS_MAX}.")));
    }
    refuse_key_in("ca", settings.ca.as_ref())?;
    let default_keep_alive_s = former
        .as_ref()
        .map_or(Some(KEEP_ALIVE_S), |(former, _)| former.default_keep_alive_s);
    let (former, stored) = former.unwrap_or_default();
    let credential = match settings.password.take() {
        Some(password) => Some(password).filter(|password| !password.is_empty()),
        // A password never goes to another server than the one it was given for.
        None if former.has_password && former.settings.from != settings.from => {
            return Err(Failure::body(
                "Give the password again with a new URL; an empty one stands for none.",
            ));
        }
        None if former.has_password && stored.credential.is_none() => {
            return Err(Failure::body(
                "The password is not in backups. Give it again; an empty one stands for none.",
            ));
        }
        None => stored.credential,
    };
    let key = take_key(&mut settings.mqtt, Some(&former.settings.mqtt), stored.key)?;
    let random_id = Some(former.client_id).filter(|id| !id.is_empty() && former.settings.mqtt.client_id.is_none());
    let definition = SourceDefinition {
        client_id: settings
            .mqtt
            .client_id
            .clone()
            .or(random_id)
            .unwrap_or_else(|| random_client_id(&http.service)),
        settings,
        has_password: credential.is_some(),
        runs: former.runs,
        default_keep_alive_s,
    };
    Ok((
        definition,
        Secrets {
            credential,
            key,
            ..Secrets::default()
        },
    ))
}

fn definition_of(source: &SourceJob) -> Result<SourceDefinition, Failure> {
    SourceKind::definition(source).map_err(|error| Failure::unavailable(&error))
}

fn stored(snapshot: &StateSnapshot, name: &str, source: &SourceJob) -> Result<(SourceDefinition, Secrets), Failure> {
    let definition = definition_of(source)?;
    let secret = blocking::read(true, || snapshot.source_secret(name));
    let secret = secret.map_err(|error| Failure::unavailable(&error.to_string()))?;
    Ok((
        definition,
        serde_json::from_slice(&secret.unwrap_or_default()).unwrap_or_default(),
    ))
}

async fn await_start(http: &Caller, name: &str) {
    for _ in 0..START_WAIT.0 {
        let sources = http.service.definitions().sources;
        let progress = sources.get(name).map(|source| describe(name, source).progress);
        if progress.is_none_or(|progress| progress.connected.is_some() || progress.error.is_some()) {
            return;
        }
        tokio::time::sleep(START_WAIT.1).await;
    }
}

/// The reason of a gap may name any topic.
fn shown(http: &Caller, name: &str, source: &SourceJob) -> api::Source {
    let mut described = describe(name, source);
    let reads_all = TopicFilter::parse("#").is_ok_and(|all| http.access.among(&all).is_none());
    if let Some(gap) = described
        .progress
        .gap
        .as_mut()
        .filter(|gap| !reads_all && gap.reason.contains('`'))
    {
        "a message that you may not read was dropped".clone_into(&mut gap.reason);
    }
    described
}
