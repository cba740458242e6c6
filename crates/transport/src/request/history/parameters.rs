//! The parameters that select earlier values, and the cursors that contain them.
//!
//! A cursor is JSON in base64url. It holds no snapshot: versions never change, so every node can continue it.

use banyan_api::duration::parse_offset_s;
use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_core::keyspace::history::Stamp;
use banyan_core::position::MessagePosition;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Path;
use banyan_service::read::lists::ListError;
use banyan_service::read::past::{PageStart, Selection};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::request::Requester;
use crate::request::failure::Failure;
use crate::request::query::Query;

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

/// The selecting parameters of a request, as the client has written them.
pub(super) struct Parameters {
    given: Map<String, Value>,
    /// The time of the first page, so that `from=-10m` means the same on every page.
    now_us: u64,
}

#[derive(Serialize, Deserialize)]
struct Cursor {
    parameters: Map<String, Value>,
    #[serde(default)]
    now_us: u64,
    until: u64,
    first_horizon: u64,
    topic: String,
    stamp: Option<(u64, u64, u32)>,
}

impl Parameters {
    /// The parameters of `query` or of its cursor, their selection, and the place of the cursor.
    pub(super) async fn parse(
        query: &Query,
        requester: &Requester,
    ) -> Result<(Self, Selection, Option<PageStart>), Failure> {
        let given: Map<_, _> = SELECTING
            .iter()
            .filter_map(|name| Some(((*name).to_owned(), query.get(name)?.into())))
            .collect();
        let Some(text) = query.get("cursor") else {
            let now_us = requester.service.now_us();
            let parameters = Self { given, now_us };
            let selection = parameters.selection(requester).await?;
            return Ok((parameters, selection, None));
        };
        let cursor = decode_base64url(text).and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let Cursor {
            parameters,
            now_us,
            until,
            first_horizon,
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
        let parameters = Self {
            given: parameters,
            now_us,
        };
        let selection = Selection {
            until,
            first_horizon: Some(first_horizon),
            ..parameters.selection(requester).await?
        };
        Ok((parameters, selection, Some((TopicName::parse(&topic)?, stamp))))
    }

    /// Whether items have their payloads.
    pub(super) fn has_values(&self) -> Result<bool, Failure> {
        Query::of_json(&self.given, &SELECTING)?.flag("values", true)
    }

    async fn selection(&self, requester: &Requester) -> Result<Selection, Failure> {
        let query = Query::of_json(&self.given, &SELECTING)?;
        let filter = match (query.filter()?, query.topic("topic")?) {
            (Some(filter), None) => filter,
            (None, Some(topic)) => TopicFilter::parse(topic.as_str())?,
            _ => return Err(Failure::parameter("filter", "give either filter or topic.")),
        };
        let steps = match (query.seconds::<u32>("step_s")?, query.get("path")) {
            (None, None) => None,
            (None, Some(_)) => return Err(Failure::parameter("path", "can only be used with step_s.")),
            (Some(0), _) => return Err(Failure::parameter("step_s", "write 1 or more.")),
            (Some(step_s), path) => Some((
                u64::from(step_s) * 1_000_000,
                Path::parse(path.unwrap_or("$")).map_err(|error| Failure::parameter("path", error))?,
            )),
        };
        let offset_s = query.parsed("step_offset_s", |text| parse_offset_s(text.trim_start()))?;
        let step_offset_us = match (offset_s, &steps) {
            (None, _) => 0,
            (Some(offset_s), Some((length_us, _))) => {
                (i64::from(offset_s) * 1_000_000).rem_euclid(*length_us as i64) as u64
            }
            (Some(_), None) => return Err(Failure::parameter("step_offset_s", "can only be used with step_s.")),
        };
        let time = |name| query.time(name, self.now_us);
        let times = time("from")?.unwrap_or(0)..time("to")?.unwrap_or(u64::MAX);
        if times.start > times.end {
            return Err(Failure::parameter(
                "from",
                "is later than `to`; for the latest first, write order=desc.",
            ));
        }
        Ok(Selection {
            filter,
            times,
            since: query.number("since")?.unwrap_or(0),
            until: query.number("until")?.unwrap_or(u64::MAX),
            first_horizon: None,
            steps,
            step_offset_us,
            condition: query
                .condition(&requester.service.budgets().conditions, &requester.access)
                .await?,
            direction: query.direction()?,
        })
    }

    /// The cursor of the page that begins at this place.
    pub(super) fn cursor(&self, until: u64, first_horizon: u64, (topic, stamp): &PageStart) -> String {
        let cursor = Cursor {
            parameters: self.given.clone(),
            now_us: self.now_us,
            until,
            first_horizon,
            topic: topic.to_string(),
            stamp: stamp.map(|Stamp { timestamp_us, position }| (timestamp_us, position.revision, position.ordinal)),
        };
        encode_base64url(&serde_json::to_vec(&cursor).unwrap_or_default())
    }
}
