//! JSON requests and answers that HTTP and MQTT have in common, translated to and from commands.
//!
//! | module | responsibility |
//! |---|---|
//! | `failure` | why a request was not served |
//! | `message` | a value or event as an operation |
//! | `names` | unknown names: which are refused, and which are listed as ignored |
//! | `objects` | queries of objects |
//! | `patch` | a merge patch as a step |
//! | `query` | parameters, from a URI or a JSON object |
//! | `history` | pages of earlier values |
//! | `transaction` | from the text of a transaction to its answer |
//! | `audit` | the log lines of requests that change much, or need a right over the cluster |
//! | `cost` | the topics that a command may examine |
//! | `key`, `write_id` | idempotency keys |
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

pub(crate) mod audit;
pub(crate) mod cost;
pub(crate) mod failure;
pub(crate) mod history;
pub(crate) mod key;
pub(crate) mod message;
pub(crate) mod names;
pub(crate) mod objects;
pub(crate) mod patch;
pub(crate) mod query;
pub(crate) mod transaction;
pub(crate) mod write_id;

use std::sync::Arc;

use banyan_api::problem::ProblemKind;
use banyan_api::record::within_bounds;
use banyan_core::feature::Need;
use banyan_core::security::warnings::Misspelling;
use banyan_security::Access;
use banyan_service::Service;
use bytes::Bytes;

use self::audit::Audit;
use self::failure::{Failure, sentence};

/// Largest size of a PUBLISH without topic, metadata and payload, bytes: fixed header, topic length, packet identifier,
/// property length, message expiry, and the properties that a delivery adds.
const PUBLISH_OVERHEAD_BYTES_MAX: u32 = 128;

/// The client that sends a request, on either transport.
#[derive(Clone)]
pub(crate) struct Requester {
    pub(crate) service: Service,
    pub(crate) access: Arc<Access>,
    /// The name under which its writes are stored.
    pub(crate) publisher: Bytes,
    /// The audit line of the request.
    pub(crate) audit: Option<Arc<Audit>>,
    /// The setting of that name.
    pub(crate) packet_bytes_max: u32,
}

/// Largest size of topic, metadata and payload that can be delivered as one packet, bytes.
#[must_use]
pub const fn record_bytes_max(packet_bytes_max: u32) -> u32 {
    packet_bytes_max.saturating_sub(PUBLISH_OVERHEAD_BYTES_MAX)
}

/// Refuses a definition that has a certain mistake among its `misspellings`, and names the first.
pub(crate) fn refuse_misspelled(misspellings: Vec<Misspelling>) -> Result<(), Failure> {
    match misspellings.into_iter().find(|found| found.is_certain) {
        Some(mistake) => Err(Failure::body(mistake.text)),
        None => Ok(()),
    }
}

/// Refuses a request with `need` until all members support it, and names those that do not.
///
/// Each write over HTTP passes this check. A handler calls it earlier if it acts or reads before it writes.
pub(crate) async fn require_level(service: &Service, need: Need) -> Result<(), Failure> {
    if need.level <= Need::NONE.level {
        return Ok(());
    }
    // Boxed, so that the future of every write stays small.
    let level = Box::pin(service.levels().require(need)).await;
    level.map_err(|error| {
        // Without a quorum, this node may not have applied the level yet.
        let is_temporary = error.by.is_empty() || service.readiness().check().is_err();
        let kind = if is_temporary {
            ProblemKind::Unavailable
        } else {
            ProblemKind::UpgradeIncomplete
        };
        Failure::new(kind, sentence(&error))
    })
}

/// The text of a JSON body, if it is within the limits of depth and number length.
pub(crate) fn json_text(body: &[u8]) -> Result<&str, Failure> {
    let text = std::str::from_utf8(body).map_err(|_| Failure::body("The body is not UTF-8."))?;
    match within_bounds(text) {
        true => Ok(text),
        false => Err(Failure::body(
            "The body is nested too deeply or contains a number that is too long.",
        )),
    }
}

/// JSON without the byte order mark that editors on Windows put before it (RFC 8259 §8.1).
pub(crate) fn unmarked(json: &[u8]) -> &[u8] {
    json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json)
}

/// Refuses an array in the place of a request's object: serde would assign its elements to the members by position. An
/// empty array passes, because PHP and Lua write an empty object that way.
pub(crate) fn refuse_array(json: &[u8]) -> Result<(), Failure> {
    match json.trim_ascii() {
        [b'[', elements @ .., b']'] if !elements.trim_ascii().is_empty() => Err(Failure::body(
            r#"The body is an array. Write one object, as in {"name":value}."#,
        )),
        _ => Ok(()),
    }
}
