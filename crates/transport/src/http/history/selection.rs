//! The parameters that select earlier values, and the cursors that contain them.
//!
//! A cursor is JSON in base64url. It holds no snapshot: versions never change, so every node can continue it.

use std::ops::Range;

use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_core::keyspace::history::Stamp;
use banyan_core::position::MessagePosition;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::{Condition, Path};
use banyan_service::Service;
use banyan_service::lists::ListError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::extract::query::Query;
use crate::http::respond::problem::Failure;

/// The parameters that a cursor contains.
pub(super) const SELECTING: [&str; 12] = [
    "filter",
    "topic",
    "from",
    "to",
    "since",
    "until",
    "step_s",
    "step_offset_s",
    "path",
    "where",
    "order",
    "values",
];

/// The selected versions.
pub(super) struct Selection {
    parameters: Map<String, Value>,
    pub(super) filter: TopicFilter,
    /// Timestamps, microseconds.
    pub(super) times: Range<u64>,
    /// Only writes after this revision.
    pub(super) since: u64,
    /// Only writes up to this revision.
    pub(super) until: u64,
    /// The length of a step in microseconds, and the path of the numbers.
    pub(super) steps: Option<(u64, Path)>,
    /// The beginning of the first whole step, microseconds since the epoch.
    step_offset_us: u64,
    pub(super) condition: Option<Condition>,
    pub(super) direction: Direction,
    pub(super) values: bool,
}

/// The first version of a page. Without a stamp, it is the first of the topic.
pub(super) type Place = (TopicName, Option<Stamp>);

#[derive(Serialize, Deserialize)]
struct Cursor {
    parameters: Map<String, Value>,
    until: u64,
    topic: String,
    stamp: Option<(u64, u64, u32)>,
}

impl Selection {
    /// The selection of `query` or of its cursor, and the place of that.
    pub(super) async fn parse(query: &Query, service: &Service) -> Result<(Self, Option<Place>), Failure> {
        let given: Map<_, _> = SELECTING
            .iter()
            .filter_map(|name| Some(((*name).to_owned(), query.get(name)?.into())))
            .collect();
        let Some(text) = query.get("cursor") else {
            return Ok((Self::of(given, service).await?, None));
        };
        let cursor = decode_base64url(text).and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let Cursor {
            parameters,
            until,
            topic,
            stamp,
        } = cursor.ok_or(ListError::InvalidCursor)?;
        if given.iter().any(|(name, value)| parameters.get(name) != Some(value)) {
            return Err(Failure::parameter(
                "cursor",
                "belongs to another list; omit the parameters that select the values.",
            ));
        }
        let stamp = stamp.map(|(timestamp_us, revision, ordinal)| Stamp {
            timestamp_us,
            position: MessagePosition { revision, ordinal },
        });
        Ok((
            Self {
                until,
                ..Self::of(parameters, service).await?
            },
            Some((TopicName::parse(&topic)?, stamp)),
        ))
    }

    async fn of(parameters: Map<String, Value>, service: &Service) -> Result<Self, Failure> {
        let query = Query::of_json(&parameters, &SELECTING)?;
        let filter = match (query.filter()?, query.topic("topic")?) {
            (Some(filter), None) => filter,
            (None, Some(topic)) => TopicFilter::parse(topic.as_str())?,
            _ => return Err(Failure::parameter("filter", "give either filter or topic.")),
        };
        let steps = match (query.number_up_to("step_s", u32::MAX as usize)?, query.get("path")) {
            (None, None) => None,
            (None, Some(_)) => return Err(Failure::parameter("path", "can only be used with step_s.")),
            (Some(step_s), path) => Some((
                step_s as u64 * 1_000_000,
                Path::parse(path.unwrap_or("$")).map_err(|error| Failure::parameter("path", error))?,
            )),
        };
        let step_offset_us = match (query.get("step_offset_s").map(str::parse::<i32>), &steps) {
            (None, _) => 0,
            (Some(Ok(offset_s)), Some((length_us, _))) => {
                (i64::from(offset_s) * 1_000_000).rem_euclid(*length_us as i64) as u64
            }
            (Some(Ok(_)), None) => return Err(Failure::parameter("step_offset_s", "can only be used with step_s.")),
            (Some(Err(_)), _) => {
                return Err(Failure::parameter(
                    "step_offset_s",
                    "write whole seconds, such as -7200.",
                ));
            }
        };
        let times = query.time("from")?.unwrap_or(0)..query.time("to")?.unwrap_or(u64::MAX);
        if times.start > times.end {
            return Err(Failure::parameter(
                "from",
                "is later than `to`; for the latest first, write order=desc.",
            ));
        }
        Ok(Self {
            parameters,
            filter,
            times,
            since: query.number("since")?.unwrap_or(0),
            until: query.number("until")?.unwrap_or(u64::MAX),
            steps,
            step_offset_us,
            condition: query.condition(&service.budgets().conditions).await?,
            direction: query.direction()?,
            values: query.flag("values", true)?,
        })
    }

    /// The beginning of the step that contains `time_us`, and the path of its numbers.
    pub(super) fn step_of(&self, time_us: u64) -> Option<(u64, &Path)> {
        let (length_us, path) = self.steps.as_ref()?;
        let passed_us = time_us.checked_sub(self.step_offset_us);
        Some((passed_us.map_or(0, |passed_us| time_us - passed_us % length_us), path))
    }

    /// The cursor of the page that begins at this place.
    pub(super) fn cursor(&self, (topic, stamp): &Place) -> String {
        let cursor = Cursor {
            parameters: self.parameters.clone(),
            until: self.until,
            topic: topic.to_string(),
            stamp: stamp.map(|Stamp { timestamp_us, position }| (timestamp_us, position.revision, position.ordinal)),
        };
        encode_base64url(&serde_json::to_vec(&cursor).unwrap_or_default())
    }
}
