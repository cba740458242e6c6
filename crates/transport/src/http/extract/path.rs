//! Topics in the path of a URI.

use axum::http::Uri;
use banyan_api::problem::ProblemKind;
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
