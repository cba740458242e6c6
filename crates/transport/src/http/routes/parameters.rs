//! Parameters and headers that several routes have.

use banyan_api::schema::{TopicFilter, TopicName};

use crate::http::openapi::Values::{self, Flag, Like, Number, OneOf, Text};
use crate::http::openapi::{Parameter, header, path, query, schema};

pub(super) const TOPIC_NAME: Values = Like(schema::<TopicName>);

pub(super) const TOPIC: Parameter = path("topic", TOPIC_NAME, "The topic name.");
pub(super) const LETTERS_SINCE: Parameter = query(
    "unchanged_since",
    Number,
    "Dead letters that were written after this revision stay. By default, it is the revision of the request.",
);
pub(super) const FILTER: Parameter = query(
    "filter",
    Like(schema::<TopicFilter>),
    "An MQTT topic filter: `+` stands for one level, a last `#` (`%23`) for any number.",
);
pub(super) const CURSOR: Parameter = query("cursor", Text, "The `next` of the previous page.");
pub(super) const DRY_RUN: Parameter = query("dry_run", Flag, "Only reports what would happen.");

pub(super) const CONSISTENCY: &[Parameter] = &[
    query(
        "consistency",
        OneOf(&["linearizable", "local"]),
        "`local` reads the state of this node, also without a quorum.",
    ),
    query(
        "at_least",
        Number,
        "Instead of `consistency`: reads this node's state once it has this revision.",
    ),
];

pub(super) const IF_MATCH: Parameter = header(
    "If-Match",
    Text,
    r#"Only if the revision is that of this `ETag`, such as `"12"`; `*`: only if it exists."#,
);
pub(super) const CONDITIONS: &[Parameter] = &[
    IF_MATCH,
    header("If-None-Match", Text, "`*`: only if it does not exist."),
];

/// The router supports the header on exactly the routes that list it.
pub(super) const IDEMPOTENCY_KEY: Parameter = header(
    "Idempotency-Key",
    Text,
    "1 to 255 bytes, such as a random UUID. For ten minutes, a repetition of the request changes nothing and gets \
     the first answer.",
);

pub(super) const ETAG: Parameter = header("ETag", Text, "For `If-Match` and `If-None-Match`.");
pub(super) const REVISION: Parameter = header("Banyan-Revision", Number, "The revision.");
pub(super) const USER_PROPERTY: Parameter = header(
    "Banyan-User-Property",
    Values::Matching("="),
    "`NAME=VALUE`; may be repeated.",
);
pub(super) const STALENESS: Parameter = header(
    "Banyan-Staleness",
    Text,
    "With `consistency=local`: the greatest possible age of the state, seconds.",
);

/// `limit` of a list whose default is its maximum.
pub(super) const fn limit(max: usize) -> Parameter {
    query(
        "limit",
        Values::Between(1, max as u64),
        "Items per page; by default the maximum.",
    )
}
