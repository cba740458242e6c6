//! The parameters that select earlier values, and the cursors that contain them.
//!
//! A cursor is JSON in base64url. It holds no snapshot: versions never change, so every node can continue it.

use std::sync::Arc;

use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_core::keyspace::history::Stamp;
use banyan_core::position::MessagePosition;
use banyan_core::topic::TopicFilter;
use banyan_service::read::lists::ListError;
use banyan_service::read::past::{PageStart, Selection};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::steps;
use crate::request::Requester;
use crate::request::failure::Failure;
use crate::request::query::Query;

/// The parameters that a cursor contains.
pub(super) const SELECTING: [&str; 14] = [
    "filter",
    "topic",
    "from",
    "to",
    "since",
    "until",
    "step_s",
    "step_offset_s",
    "zone",
    "group_by",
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
        Ok((parameters, selection, Some((topic, stamp))))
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
        let zone = steps::zone(&query)?;
        let times = steps::times(&query, zone.as_ref(), self.now_us)?;
        let steps = steps::steps(&query, zone, times.clone(), self.now_us)?;
        Ok(Selection {
            filter,
            times,
            since: query.number("since")?.unwrap_or(0),
            until: query.number("until")?.unwrap_or(u64::MAX),
            first_horizon: None,
            steps: steps.map(Arc::new),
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
            topic: topic.clone(),
            stamp: stamp.map(|Stamp { timestamp_us, position }| (timestamp_us, position.revision, position.ordinal)),
        };
        encode_base64url(&serde_json::to_vec(&cursor).unwrap_or_default())
    }
}
