//! `/v1/sinks`: sets and controls sinks.

mod settings;

use axum::body::Body;
use axum::http::HeaderMap;
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_api::sink::{self as api, SinkMode};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::keyspace::job::Sink;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_service::definitions::warnings;
use banyan_service::jobs::links::{LinkName, Links};
use banyan_service::jobs::sinks::{SinkDefinition, SinkKind};
use banyan_service::jobs::{JobKind, encode};

pub(super) use self::settings::Proposal;
use crate::http::access::Caller;
use crate::http::dead_letters;
use crate::http::extract::body;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::jobs::{self, ServedKind, answer_put, commit, find, latest};
use crate::http::respond::problem::{Answer, Failure};

impl ServedKind for SinkKind {
    type Shown = api::Sink;

    const NOUN: &str = "sink";

    fn not_found(name: &str) -> Failure {
        let detail = format!("No sink has the name {name}. GET /v1/sinks lists them.");
        Failure::new(ProblemKind::SinkNotFound, detail)
    }

    async fn visible(http: &Caller, snapshot: &StateSnapshot, only: Option<&str>) -> Result<Vec<api::Sink>, Failure> {
        describe(http, snapshot, only.map(str::to_owned)).await
    }
}

pub(crate) async fn put(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let is_tried = target.query()?.flag("try", true)?;
    let name = &target.name(&JOB_NAME)?;
    let body = body::read_object(&http, &headers, body).await?;
    let proposal = Proposal::new(&http, name, &body, &latest(&http).await?)?;
    let change = match is_tried && !proposal.is_paused {
        true => Box::pin(proposal.after_trial()).await.map_err(|error| {
            Failure::new(
                ProblemKind::TargetFailed,
                format!("Node {} has tried it: {error}.", http.service.node_id()),
            )
        })?,
        false => proposal.change,
    };
    let revision = change.job.revision;
    commit::<SinkKind>(&http, change).await?;
    answer_put::<SinkKind>(&http, name, revision).await
}

pub(crate) async fn pause(http: Caller, target: RequestTarget) -> Answer {
    restart(&http, &target, false, |_, definition| {
        definition.settings.paused = true;
        Ok(())
    })
    .await
}

pub(crate) async fn run(http: Caller, target: RequestTarget) -> Answer {
    let starts_over = target.query()?.flag("from_start", false)?;
    restart(&http, &target, starts_over, |_, definition| {
        if starts_over && definition.settings.mode != SinkMode::State {
            return Err(refused(
                "Sent messages are not stored, so only a sink of the mode state can start again.",
            ));
        }
        (definition.settings.paused, definition.runs) = (false, definition.runs + 1);
        Ok(())
    })
    .await
}

pub(crate) async fn skip(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let cursor = query
        .get("cursor")
        .ok_or_else(|| Failure::parameter("cursor", "write that of the item that the sink shows as failing."))?;
    restart(&http, &target, false, |sink, definition| {
        let progress = SinkKind::report(sink, definition).progress;
        let item = progress
            .failing
            .or(progress.refused)
            .filter(|item| item.cursor == cursor);
        let item = item.ok_or_else(|| refused("The sink does not wait at this item now. Read the sink again."))?;
        definition.skip = Some(item.cursor);
        Ok(())
    })
    .await
}

/// Sends the dead letters of a sink again.
pub(crate) async fn retry(http: Caller, target: RequestTarget) -> Answer {
    let (name, snapshot) = (target.name(&JOB_NAME)?, latest(&http).await?);
    find::<SinkKind>(&snapshot, &name)?;
    dead_letters::retry(&http, &target, &snapshot, LetterOwner::Sink(name)).await
}

/// Stores a changed definition, at which the node of the sink starts it again.
async fn restart(
    http: &Caller,
    target: &RequestTarget,
    starts_over: bool,
    change: impl FnOnce(&Sink, &mut SinkDefinition) -> Result<(), Failure>,
) -> Answer {
    jobs::restart::<SinkKind>(http, target, starts_over, |sink| {
        let mut definition = SinkKind::definition(sink).map_err(refused)?;
        definition.settings.paused = sink.is_paused;
        // Otherwise the sink may have yet to skip its item. It never returns to one that it has passed.
        definition.skip.take_if(|_| starts_over);
        if starts_over {
            definition.deletions_after = definition.unsent_deletions(sink);
        }
        change(sink, &mut definition)?;
        let is_paused = definition.settings.paused;
        definition.settings.paused = SinkKind::stored_pause(Some(sink), is_paused);
        Ok((encode(&definition), is_paused))
    })
    .await
}

fn refused(detail: impl Into<String>) -> Failure {
    Failure::new(ProblemKind::SinkRefused, detail)
}

/// The sinks, or `only` one, as this caller may see them.
async fn describe(http: &Caller, snapshot: &StateSnapshot, only: Option<String>) -> Result<Vec<api::Sink>, Failure> {
    let (service, ages) = (http.service.clone(), http.service.groups().ages());
    let described = http.service.inspector().run(snapshot, move |snapshot| {
        service.sinks().describe(snapshot, only.as_deref(), &ages)
    });
    let mut sinks = described
        .await
        .map_err(|error| Failure::unavailable(&error.to_string()))?;
    let is_hidden =
        |topic: &mut String| !TopicName::parse(topic).is_ok_and(|topic| http.access.permissions().may_read(&topic));
    let reads_all =
        |filter: &String| TopicFilter::parse(filter).is_ok_and(|filter| http.access.among(&filter).is_none());
    let links = Links::of(snapshot.definitions());
    for sink in &mut sinks {
        sink.shares_connection_with = links.partners(&LinkName::Sink(sink.name.clone()));
        sink.warnings = warnings::of(snapshot, Kind::Sinks, &sink.name);
        let progress = &mut sink.progress;
        // A batch has failed, which may have any item of the sink.
        let is_of_any = progress.failing.is_none()
            && (sink.waiting > 0 || progress.sent > 0)
            && !sink.settings.filters.iter().all(reads_all);
        let items = [&mut progress.refused, &mut progress.failing].into_iter().flatten();
        if items.filter_map(|item| item.topic.take_if(is_hidden)).count() > 0 || is_of_any {
            // The answer of the target may quote the item.
            let error = match progress.refused {
                Some(_) => "the target refuses an item that you may not read",
                None => "the target fails, or cannot be reached, at an item that you may not read",
            };
            progress.error = progress.error.take().map(|_| error.to_owned());
        }
    }
    Ok(sinks)
}
