//! The records of the scenario `history`: the answers of nodes about the past.

use serde_json::Value;

use super::Time;

/// One answer, with all its pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastAnswer {
    /// Time of the last page.
    pub at: Time,
    /// The node that has sent it.
    pub node: u64,
    /// The topics of the request.
    pub filter: String,
    /// The revision in the answer.
    pub revision: u64,
    /// The rest of request and answer.
    pub content: PastContent,
}

/// The kinds of answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PastContent {
    /// The topics at an earlier moment.
    List {
        /// The requested moment.
        moment: Moment,
        /// The values, in ascending order of topics.
        items: Vec<PastItem>,
    },
    /// Every change after a revision.
    Feed {
        /// That revision.
        since: u64,
        /// The changes.
        items: Vec<PastItem>,
    },
    /// The steps of a topic to which all [`READINGS`] were written.
    Chart(Vec<ChartStep>),
    /// A revert that has changed topics.
    Revert {
        /// The revision whose values return.
        to: u64,
        /// The last revision that the client has seen.
        unchanged_since: u64,
        /// Number of written and deleted topics.
        changed: u64,
    },
}

/// A moment in the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// A revision.
    Revision(u64),
    /// Log time, microseconds since the Unix epoch.
    Time(u64),
}

/// A value or a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastItem {
    /// The topic.
    pub topic: String,
    /// The revision of its write.
    pub revision: u64,
    /// Its timestamp.
    pub timestamp_us: u64,
    /// The number in the payload; `None` for a deletion.
    pub number: Option<u64>,
    /// Time of expiry.
    pub expires_at_us: Option<u64>,
    /// Whether it has lost by its timestamp.
    pub is_late: bool,
}

impl PastItem {
    /// The number in `payload`.
    #[must_use]
    pub fn number_of(payload: &[u8]) -> Option<u64> {
        serde_json::from_slice::<Value>(payload).ok()?["n"].as_u64()
    }
}

/// `at` in microseconds, `count`, `min`, `max`, `sum` and `last`.
pub type ChartStep = [u64; 6];

/// Timestamps in seconds, and numbers. Two have the same timestamp, and one is sent twice.
pub const READINGS: [(u64, u64); 7] = [
    (1_700_000_000, 8),
    (1_700_000_004, 1),
    (1_700_000_004, 1),
    (1_700_000_009, 2),
    (1_700_000_020, 9),
    (1_700_000_025, 3),
    (1_700_000_025, 5),
];

/// Their chart in steps of 10 s. Either of the two with one timestamp may have been written last, and then corrects the other.
pub const CHARTS: [[ChartStep; 3]; 2] = [chart_ending_with(3), chart_ending_with(5)];

const fn chart_ending_with(last: u64) -> [ChartStep; 3] {
    [
        [1_700_000_000_000_000, 3, 1, 8, 11, 2],
        [1_700_000_010_000_000, 0, 2, 2, 0, 2],
        [1_700_000_020_000_000, 2, last, 9, 9 + last, last],
    ]
}
