//! Records as JSON.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::record::{Payload, Record, encode_base64};
use banyan_core::keyspace::TopicRecord;
use banyan_core::topic::TopicName;
use serde::Serialize;

use super::problem::{Answer, Failure};
use super::query::Query;
use crate::blocking;

/// What the items of a list contain, in addition to topic, revision, times and content type.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shown {
    /// Payloads.
    pub(super) values: bool,
    /// Bytes after which payloads are cut.
    pub(super) preview: Option<usize>,
    /// The other fields, among them the publisher.
    pub(super) details: bool,
    /// Whether JSON payloads are embedded, which does not keep their line ends; otherwise they are text.
    pub(super) json: bool,
}

impl Shown {
    /// The whole record.
    pub(super) const WHOLE: Self = Self {
        values: true,
        preview: None,
        details: true,
        json: true,
    };

    /// What `query` requests by `preview`, `details` and `json`.
    pub(super) fn of(query: &Query, values: bool) -> Result<Self, Failure> {
        Ok(Self {
            values,
            preview: query.number("preview")?,
            details: query.flag("details", false)?,
            json: query.flag("json", true)?,
        })
    }
}

/// A record as JSON.
pub(super) fn item(topic: &TopicName, record: &TopicRecord, shown: Shown) -> Record {
    let metadata = record.metadata();
    let content_type = metadata.content_type();
    let (payload, size) = payload(&record.payload(), content_type, shown);
    let mut item = Record {
        topic: topic.as_str().to_owned(),
        revision: record.revision(),
        timestamp: record.timestamp_us(),
        expires_at: record.expires_at_us(),
        payload,
        size,
        truncated: size.is_some(),
        content_type: content_type.map(str::to_owned),
        ..Record::default()
    };
    if shown.details {
        item.created_revision = Some(record.created_revision());
        item.payload_format = Some(metadata.payload_format().unwrap_or(0));
        item.response_topic = metadata.response_topic().map(str::to_owned);
        item.correlation_data_base64 = metadata.correlation_data().map(encode_base64);
        let properties = metadata.user_properties();
        item.user_properties = properties
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        item.publisher = Some(record.publisher().to_owned());
    }
    item
}

/// A payload as JSON, and its whole size if the preview has cut it.
pub(super) fn payload(bytes: &[u8], content_type: Option<&str>, shown: Shown) -> (Payload, Option<u64>) {
    match shown.preview.filter(|preview| bytes.len() > *preview) {
        _ if !shown.values => (Payload::default(), None),
        Some(preview) => (Payload::of(beginning(bytes, preview), None), Some(bytes.len() as u64)),
        None => (Payload::of(bytes, content_type.filter(|_| shown.json)), None),
    }
}

/// Number of items from which a response is made on a thread that may block, as this takes milliseconds.
const MANY_ITEMS: usize = 200;

/// The response with what `make` returns, which contains `count` items.
pub(super) async fn respond<T: Serialize>(count: usize, make: impl FnOnce() -> T + Send + 'static) -> Answer {
    let encode = move || serde_json::to_vec(&make());
    let encoded = match count < MANY_ITEMS {
        true => encode(),
        false => blocking::run(encode).await,
    };
    let body = encoded.map_err(|error| Failure::new(ProblemKind::Internal, error.to_string()))?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// The first `bytes_max` bytes, without the beginning of a character that is not complete.
fn beginning(bytes: &[u8], bytes_max: usize) -> &[u8] {
    let cut = bytes.get(..bytes_max).unwrap_or(bytes);
    match std::str::from_utf8(cut) {
        Err(error) if error.error_len().is_none() => cut.get(..error.valid_up_to()).unwrap_or(cut),
        _ => cut,
    }
}

/// Appends `value` and a line end.
pub(super) fn json_line<T: serde::Serialize>(value: &T, out: &mut Vec<u8>) -> Result<(), serde_json::Error> {
    serde_json::to_writer(&mut *out, value)?;
    out.push(b'\n');
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_ends_with_a_whole_character() {
        for (text, bytes_max, shown) in [
            ("aßb", 1, "a"),
            ("aßb", 2, "a"),
            ("aßb", 3, "aß"),
            ("aßb", 9, "aßb"),
            ("ß", 0, ""),
        ] {
            assert_eq!(
                beginning(text.as_bytes(), bytes_max),
                shown.as_bytes(),
                "{text} {bytes_max}"
            );
        }
        assert_eq!(beginning(b"\xff\xff\xff", 2), b"\xff\xff");
    }
}
