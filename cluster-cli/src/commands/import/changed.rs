//! Finds the skipped rows that differ from the cluster's value. Without a timestamp, nothing shows which of the two is right.

use std::collections::BTreeMap;

use banyan_api::record::{Record, is_json};
use banyan_core::json::Json;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use ureq::http::Method;

use super::source::ItemLocation;
use super::summary::Summary;
use super::value::Value;
use crate::client::{Call, Retrying};
use crate::error::CliError;
use crate::output::{counted, printable};

/// An expiry is written as a duration, so the stored time differs by the delay of the write and by the clocks.
const EXPIRY_TOLERANCE_US: u64 = 60_000_000;

/// The changed rows of one import.
#[derive(Default)]
pub(super) struct ChangedRows {
    /// Skipped rows that are not compared yet: at most one batch.
    skipped: Vec<(ItemLocation, Value)>,
    /// The topics whose latest row differs. An earlier row of a topic does not count, because the later one wins.
    places: BTreeMap<String, ItemLocation>,
}

/// The part of the answer to a transaction that contains its reads.
#[derive(Default, Deserialize)]
struct Reads {
    results: Vec<Box<RawValue>>,
}

impl ChangedRows {
    /// Adds a row without a timestamp that was not written.
    pub(super) fn add_skipped(&mut self, place: ItemLocation, value: Value) {
        self.skipped.push((place, value));
    }

    /// Compares the added rows with the cluster, and counts those that differ.
    pub(super) fn compare(&mut self, nodes: &mut Retrying<'_>, summary: &mut Summary) -> Result<(), CliError> {
        let skipped = std::mem::take(&mut self.skipped);
        if skipped.is_empty() {
            return Ok(());
        }
        let get = |(_, value): &(_, Value)| json!({ "get": { "topic": value.topic.as_str() } });
        let reply = nodes.send(&Call {
            method: Method::POST,
            headers: vec![("Content-Type", Some("application/json".to_owned()))],
            body: serde_json::to_vec(&json!({ "then": Vec::from_iter(skipped.iter().map(get)) }))?,
            ..Call::get("/v1/transactions")
        })?;
        let reads: Reads = reply.map_or_else(|_| Ok(Reads::default()), |body| serde_json::from_slice(&body))?;
        for (at, (place, value)) in skipped.into_iter().enumerate() {
            let stored = match reads.results.get(at).map(|result| serde_json::from_str(result.get())) {
                Some(Ok(record)) => Some(record),
                // A transaction omits values that do not fit into its answer.
                _ => read_alone(nodes, &value)?,
            };
            if stored.is_some_and(|stored| is_same(&value, &stored)) {
                summary.changed -= u64::from(self.places.remove(value.topic.as_str()).is_some());
            } else {
                summary.changed += u64::from(self.places.insert(value.topic.to_string(), place).is_none());
            }
        }
        Ok(())
    }

    /// The error of an import with `count` changed rows, if it has any.
    pub(super) fn failure(&self, count: u64) -> Option<String> {
        if count == 0 {
            return None;
        }
        let example = self.places.first_key_value();
        let example = example.map(|(topic, place)| format!(", such as {place} ({})", printable(topic)));
        Some(format!(
            "skipped {} without a timestamp{}: replace the cluster's values with --overwrite, or keep them with --if-absent",
            counted(count, "changed row"),
            example.unwrap_or_default()
        ))
    }
}

fn read_alone(nodes: &mut Retrying<'_>, value: &Value) -> Result<Option<Record>, CliError> {
    let record = nodes.fetch(&Call {
        query: vec![
            ("topic", Some(value.topic.to_string())),
            ("view", Some("record".to_owned())),
        ],
        ..Call::get("/v1/topics")
    });
    match record {
        Err(CliError::NotFound(_)) => Ok(None),
        record => record.map(Some),
    }
}

/// Whether `stored` has the payload of `row`, and its expiry if it names one.
fn is_same(row: &Value, stored: &Record) -> bool {
    let payload = stored.payload.to_bytes().unwrap_or_default();
    // A table does not keep the order of fields, and a record not the white space of JSON.
    let is_json = stored.payload.json.is_some() || row.metadata.content_type().is_some_and(is_json);
    let is_same_json = || {
        Json::parse(&payload)
            .zip(Json::parse(&row.payload))
            .is_some_and(|(one, other)| one == other)
    };
    let has_same_expiry = match (row.expires_at_us, stored.expires_at) {
        (Some(one), Some(other)) => one.abs_diff(other) <= EXPIRY_TOLERANCE_US,
        (Some(_), None) => false,
        (None, stored) => !row.never_expires || stored.is_none(),
    };
    has_same_expiry && (payload == row.payload || (is_json && is_same_json()))
}
