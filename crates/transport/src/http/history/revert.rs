//! `POST /v1/history/revert`: compares an earlier state with the present one, and proposes the differences.
//!
//! Apply checks again that each topic is unchanged, and that its earlier value has not expired. Topics that have that value are no
//! difference, so a repetition continues.

use std::collections::VecDeque;

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::past::{RevertAnswer, RevertRequest, RevertedTopic};
use banyan_core::command::{EarlierValue, Revert};
use banyan_core::control::{Control, ControlNames};
use banyan_core::keyspace::{Scan, Selection, TopicRecord};
use banyan_core::state::{HistoryError, Outcome, Past};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::blocking;
use banyan_service::Consistency;

use super::moment::Moment;
use crate::http::access::Caller;
use crate::http::extract::body;
use crate::http::extract::query::{Query, parse_time};
use crate::http::respond::problem::{Answer, Failure};

/// Changed topics in one request, and at one revision.
const REQUEST_TOPICS_MAX: usize = 10_000;
const STEP_TOPICS_MAX: usize = 256;
/// Topics that a dry run shows, and the bytes of each value.
const SHOWN_TOPICS_MAX: usize = 20;
const SHOWN_BYTES_MAX: usize = 120;
/// Topics that are compared at a time, and their approximate size.
const CHUNK_TOPICS: usize = 1_024;
const CHUNK_BYTES: usize = 256 * 1024;

/// Finds the topics that differ.
struct Comparison {
    past: Past,
    /// Of the earlier state; `None` at its end.
    scan: Option<Scan>,
    unchanged_since: u64,
    now_us: u64,
    names: ControlNames,
    /// These topics show the present connections, so they are left out.
    presence: Option<TopicFilter>,
    /// Changes that are not proposed yet, each with the size of its larger value: the history copies the replaced one.
    changes: VecDeque<((TopicName, Option<EarlierValue>), usize)>,
    /// Further changes that this request may make.
    room: usize,
    answer: RevertAnswer,
}

pub(crate) async fn post(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    let body = body::read_json(&http, &headers, body).await?;
    let request: RevertRequest = serde_json::from_slice(&body).map_err(|error| Failure::body(format!("{error}.")))?;
    let mut empty = Revert {
        filter: TopicFilter::parse(&request.filter)?,
        unchanged_since: 0,
        publisher: http.publisher(),
        topics: Vec::new(),
    };
    http.authorize(&empty.clone().into())?;
    // It holds up to a packet of values for a long time, as a stream does.
    let _slot = http.list_streams.try_acquire().map_err(|_| banyan_budget::Busy)?;
    let mut comparison = Box::new(Comparison::begin(&http, &request, &empty.filter).await?);
    empty.unchanged_since = comparison.unchanged_since;
    while comparison.scan.is_some() {
        let turn = http.service.budgets().pages.take().await;
        comparison = blocking::run_in_background(move || comparison.compare_chunk().map(|()| comparison)).await?;
        drop(turn);
        while let Some(topics) = comparison.next_step(http.settings.packet_bytes_max as usize) {
            let answer = &mut comparison.answer;
            if request.dry_run {
                answer.written += topics.iter().filter(|(_, value)| value.is_some()).count() as u64;
                answer.deleted += topics.iter().filter(|(_, value)| value.is_none()).count() as u64;
                continue;
            }
            let outcome = http
                .write(Revert {
                    topics,
                    ..empty.clone()
                })
                .await?;
            let Outcome::Reverted(counts) = outcome else {
                return Err(Failure::of_outcome(&outcome));
            };
            answer.revision = counts.revision;
            answer.written += u64::from(counts.written);
            answer.deleted += u64::from(counts.deleted);
            answer.kept += u64::from(counts.kept);
            answer.expired += u64::from(counts.expired);
        }
    }
    let mut answer = comparison.answer;
    answer.after.take_if(|_| !answer.more);
    match request.dry_run {
        // The answer has values, and the rules may have changed meanwhile.
        true => http.authorize(&empty.into())?,
        false => answer.topics.clear(),
    }
    Ok(Json(answer).into_response())
}

fn moment_of(request: &RevertRequest) -> Result<Moment, Failure> {
    match (request.to, &request.to_time) {
        _ if request.unchanged_since.is_none() && !request.dry_run => Err(Failure::body(
            r#"unchanged_since is missing. Send the request with "dry_run":true first, and use the revision of its answer."#,
        )),
        (Some(revision), None) => Ok(Moment::Revision(revision)),
        (None, Some(time)) => parse_time(time.to_string().trim_matches('"'))
            .map(Moment::Time)
            .map_err(|advice| Failure::body(format!("to_time: {advice}"))),
        _ => Err(Failure::body("Give either to or to_time.")),
    }
}

impl Comparison {
    async fn begin(http: &Caller, request: &RevertRequest, filter: &TopicFilter) -> Result<Self, Failure> {
        let moment = moment_of(request)?;
        let now = http.service.reader().read(Consistency::Linearizable).await?;
        let past = now.past(Some(std::slice::from_ref(filter)))?;
        let earlier = moment.state_in(&past, &http.service)?;
        let unchanged_since = request.unchanged_since.unwrap_or(now.revision);
        if unchanged_since > now.revision {
            return Err(HistoryError::Future(now.revision).into());
        }
        let selection = Selection::Filter(filter.clone());
        Ok(Self {
            answer: RevertAnswer {
                revision: unchanged_since,
                to: earlier.revision,
                partial: past.is_partial(),
                ..RevertAnswer::default()
            },
            past,
            scan: Some(match &request.after {
                Some(after) => earlier.resume_scan(selection, Direction::Ascending, &TopicName::parse(after)?),
                None => earlier.scan(selection, Direction::Ascending),
            }),
            unchanged_since,
            // The estimate of this node may be ahead of the leader's clock, so it only serves for a forecast.
            now_us: if request.dry_run {
                http.service.log_time_us()
            } else {
                now.log_time_us
            },
            names: http.service.control_names(),
            presence: now
                .presence()
                .and_then(|presence| TopicFilter::parse(&presence.topic.as_str().replace("%c", "+")).ok()),
            changes: VecDeque::new(),
            room: REQUEST_TOPICS_MAX,
        })
    }

    /// Blocks.
    fn compare_chunk(&mut self) -> Result<(), StoreError> {
        let (mut rows, Some(mut scan)) = (Vec::new(), self.scan.take()) else {
            return Ok(());
        };
        let more = scan.next_chunk_with_absent(CHUNK_TOPICS, CHUNK_BYTES, &mut rows)?;
        for (topic, then) in rows {
            let is_presence = self.presence.as_ref().is_some_and(|filter| filter.matches(&topic));
            if !self.answer.more && !is_presence && self.past.history_of(&topic).is_some() {
                self.compare(topic, then.as_ref())?;
            }
        }
        self.scan = (more && !self.answer.more).then_some(scan);
        Ok(())
    }

    fn compare(&mut self, topic: TopicName, then: Option<&TopicRecord>) -> Result<(), StoreError> {
        let current = self.past.now().get(&topic)?;
        let [now, mut then] = [current.as_ref(), then].map(|record| record.map(|record| self.value_of(record)));
        if now == then {
            return Ok(());
        }
        let has_expired = then.take_if(|value| value.has_expired(self.now_us)).is_some();
        let is_changed = match &current {
            Some(record) => record.revision() > self.unchanged_since,
            None => !has_expired && self.past.was_deleted_after(&topic, self.unchanged_since)?,
        };
        let is_reverted = !is_changed && now != then;
        if is_reverted && self.room == 0 {
            self.answer.more = true;
            return Ok(());
        }
        self.answer.after = Some(topic.to_string());
        self.answer.kept += u64::from(is_changed);
        self.answer.expired += u64::from(has_expired && !is_changed);
        if is_reverted {
            if self.answer.topics.len() < SHOWN_TOPICS_MAX {
                self.answer.topics.push(RevertedTopic {
                    topic: topic.to_string(),
                    now: now.as_ref().map(excerpt),
                    then: then.as_ref().map(excerpt),
                });
            }
            self.room -= 1;
            let bytes = topic.len() + now.iter().chain(&then).map(EarlierValue::bytes).max().unwrap_or(0);
            self.changes.push_back(((topic, then), bytes));
        }
        Ok(())
    }

    fn value_of(&self, record: &TopicRecord) -> EarlierValue {
        let is_of_write =
            |name: &str| self.names.meaning(name) == Some(Control::Timestamp) || !self.names.is_delivered(name);
        EarlierValue {
            payload: record.payload(),
            metadata: record.metadata().without_user_properties(is_of_write),
            qos: record.qos(),
            expires_at_us: record.expires_at_us(),
        }
    }

    /// The changes of the next revision, once no further one can join them.
    fn next_step(&mut self, bytes_max: usize) -> Option<Vec<(TopicName, Option<EarlierValue>)>> {
        let mut bytes = 0;
        let fitting = self.changes.iter().take(STEP_TOPICS_MAX).take_while(|(_, size)| {
            bytes += size;
            bytes <= bytes_max
        });
        let count = fitting.count().max(1);
        (count < self.changes.len() || count == self.changes.len() && self.scan.is_none())
            .then(|| self.changes.drain(..count).map(|(change, _)| change).collect())
    }
}

fn excerpt(value: &EarlierValue) -> String {
    if value.payload.len() <= SHOWN_BYTES_MAX {
        return String::from_utf8_lossy(&value.payload).into_owned();
    }
    let shown = String::from_utf8_lossy(value.payload.get(..SHOWN_BYTES_MAX).unwrap_or_default());
    // The cut may have divided a character.
    format!("{}…", shown.strip_suffix(char::REPLACEMENT_CHARACTER).unwrap_or(&shown))
}
