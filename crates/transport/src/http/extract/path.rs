//! Topics and names in the path of a URI.

use axum::http::Uri;
use banyan_api::problem::ProblemKind;
use banyan_core::limits::JOB_NAME_BYTES_MAX;
use banyan_core::topic::TopicName;
use bytes::Bytes;

use crate::request::failure::Failure;
use crate::request::query;

/// The rest of the path after `prefix`, percent-decoded once. `%2F` is a level separator like `/`; `..` is a level like any other.
pub(crate) fn topic_of_path(uri: &Uri, prefix: &str) -> Result<TopicName, Failure> {
    let raw = uri.path().strip_prefix(prefix).unwrap_or_default();
    let decoded =
        query::percent_decode(raw).ok_or_else(|| Failure::new(ProblemKind::InvalidTopic, query::NOT_DECODABLE))?;
    Ok(TopicName::from_utf8(Bytes::from(decoded))?)
}

/// The name of a job or sink, which is the segment of the path with this `index`.
pub(crate) fn job_name(uri: &Uri, index: usize) -> Result<&str, Failure> {
    let is_plain = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    let is_valid = |name: &&str| {
        (1..=JOB_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain) && !name.starts_with(['_', '-'])
    };
    let advice =
        format!("write up to {JOB_NAME_BYTES_MAX} lowercase letters and digits, with `_` or `-` after the first.");
    uri.path()
        .split('/')
        .nth(index)
        .filter(is_valid)
        .ok_or_else(|| Failure::parameter("name", advice))
}
