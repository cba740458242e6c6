//! Parsing of requests.
//!
//! | module | responsibility |
//! |---|---|
//! | `target` | the query, and topics and names in the path |
//! | `headers` | the metadata of a write |
//! | `conditions` | `If-Match` and the like |
//! | `body` | bodies of limited size |
//! | `json` | bodies that are one JSON object |
//! | `consistency` | the consistency of a read |
//! | `idempotency` | writes that are safe to repeat |

pub(super) mod body;
pub(super) mod conditions;
pub(super) mod consistency;
pub(super) mod headers;
pub(super) mod idempotency;
pub(super) mod json;
pub(super) mod target;
