//! The raised alerts of all definitions that a client may read, the oldest first.

use std::collections::BinaryHeap;
use std::sync::Arc;

use banyan_api::alert::{RaisedAlert, RaisedAlerts};
use banyan_api::object::RESULT_BYTES_MAX;
use banyan_core::keyspace::{Selection, TopicRecord};
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_core::topic::TopicName;
use banyan_runtime::blocking;
use banyan_security::Access;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Alerts;
use crate::objects::QueryError;
use crate::read::lists::ListError;

/// Topics that are read with one permit, and their approximate size in bytes.
const CHUNK_ROWS: usize = 2_048;
const CHUNK_BYTES: usize = 256 * 1024;

/// The payload of an alert topic.
#[derive(Deserialize)]
struct Payload<'a> {
    since: &'a str,
    values: &'a RawValue,
    computed: Option<&'a RawValue>,
}

fn payload_of(record: &TopicRecord) -> Option<Payload<'_>> {
    serde_json::from_slice(record.payload_bytes()).ok()
}

impl Alerts {
    /// The first `limit` of all alerts, or `only` of the one with that name, as far as they fit into a result.
    ///
    /// # Errors
    /// The store cannot be read, or other clients take all permits.
    pub async fn raised(
        &self,
        access: &Arc<Access>,
        snapshot: StateSnapshot,
        only: Option<&str>,
        limit: usize,
    ) -> Result<RaisedAlerts, QueryError> {
        let mut answer = RaisedAlerts {
            revision: snapshot.revision,
            now: self.layers.replica.log_time_us(),
            ..RaisedAlerts::default()
        };
        let pages = &self.layers.broker.budgets().pages;
        let mut oldest = BinaryHeap::<(String, TopicName)>::new();
        let alerts = snapshot.definitions().alerts.iter();
        for (name, alert) in alerts.filter(|(name, _)| only.is_none_or(|only| only == *name)) {
            let Some(topics) = alert.input.place.topics() else {
                continue;
            };
            let readable = access.readable(Some(&topics));
            let filters = readable.filters().unwrap_or_default();
            answer.filters.extend(filters.iter().map(ToString::to_string));
            let mut scan = readable.narrow(snapshot.scan(Selection::Filter(topics), Direction::Ascending));
            let mut has_more = alert.input.raised > 0 && !filters.is_empty();
            while has_more {
                let permit = pages.take_soon(access).await?;
                let name = name.clone();
                let found;
                (found, scan) = blocking::run_in_background(move || {
                    let _permit = permit;
                    let mut rows = Vec::new();
                    let read = scan.next_chunk(CHUNK_ROWS, CHUNK_BYTES, &mut rows);
                    rows.retain(|(_, record)| record.alert() == Some(&name));
                    let keys = (rows.iter())
                        .filter_map(|(topic, record)| Some((payload_of(record)?.since.to_owned(), topic.detach())));
                    (read.map(|has_more| (has_more, Vec::from_iter(keys))), scan)
                })
                .await;
                let keys;
                (has_more, keys) = found.map_err(ListError::from)?;
                answer.count += keys.len() as u64;
                oldest.extend(keys);
                // The top of the heap is the latest alert.
                while oldest.len() > limit {
                    oldest.pop();
                }
            }
        }
        let permit = pages.take_soon(access).await?;
        blocking::run_in_background(move || {
            let _permit = permit;
            let mut bytes = 0;
            for (_, topic) in oldest.into_sorted_vec() {
                if bytes >= RESULT_BYTES_MAX {
                    break;
                }
                let Some(record) = snapshot.get(&topic).map_err(ListError::from)? else {
                    break;
                };
                bytes += 2 * topic.len() + record.payload_bytes().len();
                if let Some(mut item) = item(&snapshot, &topic, &record) {
                    let object = snapshot
                        .alert_object(&item.alert, &item.object)
                        .map_err(ListError::from)?;
                    item.unknown = object.is_some_and(|object| object.state.is_unknown);
                    answer.items.push(item);
                }
            }
            Ok(answer)
        })
        .await
    }
}

fn item(snapshot: &StateSnapshot, topic: &TopicName, record: &TopicRecord) -> Option<RaisedAlert> {
    let name = record.alert()?;
    let payload = payload_of(record)?;
    let below = &snapshot.definitions().alerts.get(name)?.input.place.below;
    Some(RaisedAlert {
        alert: name.to_owned(),
        object: topic.as_str().strip_suffix(below)?.strip_suffix('/')?.to_owned(),
        topic: topic.to_string(),
        since: payload.since.to_owned(),
        unknown: false,
        values: payload.values.to_owned(),
        computed: payload.computed.map(ToOwned::to_owned),
    })
}
