//! The two texts in the row of a sink, which apply does not read.

use banyan_api::counts::Counts;
use banyan_api::sink::{self as api, Route, SinkCredential, SinkGap, SinkProgress, SinkSettings};
use banyan_api::url::BrokerUrl;
use banyan_core::delivery_outcome::{DeliveryOutcome, DropCause};
use banyan_core::keyspace::job::Sink;
use banyan_core::position::MessagePosition;
use serde::{Deserialize, Serialize};

use super::batch_size::BatchSize;
use super::item::ItemKey;
use super::offset::SinkOffset;
use super::repetition::Convergence;
use super::{BATCH_ITEMS_MAX, SinkKind};
use crate::counts::counts;
use crate::jobs::{JobKind, node_of};

/// [`Sink::definition`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SinkDefinition {
    /// The settings, without credentials.
    pub settings: SinkSettings,
    /// A random identifier. A table recognises the sink by it, also after a restore, and tells it from one of the same name in another cluster.
    pub id: String,
    /// The kind of the sink's secret.
    pub credential: Option<SinkCredential>,
    /// How often an operator has requested the sink to run, which acknowledges its gap.
    pub runs: u64,
    /// The cursor of the item that an operator has given up.
    pub skip: Option<String>,
    /// The route of a webhook without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<Route>,
    /// For a broker: a former pass has sent the deletions only up to here. MQTT has no `complete` that would replace the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletions_after: Option<ItemKey>,
    /// The Keep Alive if the settings name none, seconds. A link that version 0.5 has added lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_keep_alive_s: Option<u16>,
}

/// [`Sink::report`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkReport {
    /// The revision of the sink that the report is about.
    pub(super) revision: u64,
    /// [`SinkDefinition::runs`] at that revision.
    pub(super) runs: u64,
    /// The progress that the API shows.
    pub progress: SinkProgress,
    /// Where the sink continues.
    #[serde(rename = "place")]
    pub offset: SinkOffset,
    /// The messages up to that offset.
    #[serde(default)]
    pub passed: Passed,
    /// The size of the next batch.
    #[serde(default)]
    pub size: BatchSize,
    /// The gap of messages that an operator has skipped, with its key, until the target has had it.
    #[serde(default)]
    pub owed_gap: Option<(ItemKey, SinkGap)>,
    /// A refused message whose gap the target may have already, with the refusal. It is stored before that gap is sent, so that no
    /// successor takes the message for delivered.
    #[serde(default)]
    pub replacing: Option<(ItemKey, String)>,
    /// The number of failed requests with the first item, and the last error, for its dead letter.
    #[serde(default)]
    pub last_failure: (u32, String),
    /// In the mode `state`: the table at `offset`.
    #[serde(default)]
    pub table: Option<TableMark>,
    /// For a table: the log time by which the events after `offset` count as expired, microseconds. It is stored before it is used, so a
    /// successor finds the same events in a batch that the table has already.
    #[serde(default)]
    pub expiry_time_us: u64,
    /// For another Banyan: the last item of the last batch in which it has refused one. Up to there, messages have no number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_through: Option<ItemKey>,
    /// For a broker: the values that it gets again.
    #[serde(default, skip_serializing_if = "Convergence::is_empty")]
    pub convergence: Convergence,
    /// Always `false`. Without this member, a node of version 0.6 would disregard the [mark](banyan_core::keyspace::job::marks) of
    /// the sink, and verify less. It can go when the floor rises.
    #[serde(rename = "was_run_by_0_5", skip_deserializing)]
    pub(super) voids_mark: bool,
}

/// The facts about a table by which a sink detects that others have emptied or replaced it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableMark {
    /// The sum of the numbers of its files. A new table and `TRUNCATE` change it, and so do `VACUUM FULL` and `CLUSTER`.
    pub files: i64,
    /// Whether the table has any row.
    pub has_rows: bool,
}

/// The counts of a sink's node. Apply has the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passed {
    /// Messages that the target has confirmed.
    pub delivered: u64,
    /// Events that had expired.
    pub expired: u64,
    /// Messages that were skipped at a feature level without dead letters.
    pub refused: u64,
    /// Messages that apply has counted as dropped by retention, although the node had read them before. From feature level 7 on,
    /// apply counts these.
    pub rescued: u64,
}

impl SinkDefinition {
    /// Whether an earlier version has chosen the proxy for the sink, and no administrator has decided since.
    #[must_use]
    pub fn has_unnamed_proxy(&self) -> bool {
        self.route == Some(Route::Proxy) && self.settings.proxy.is_none()
    }

    /// The [`deletions_after`](Self::deletions_after) if `sink` begins a new pass to the same target now.
    #[must_use]
    pub fn unsent_deletions(&self, sink: &Sink) -> Option<ItemKey> {
        let offset = SinkKind::shown(sink).1.offset;
        let sent = offset.position().max(MessagePosition::end_of(offset.read.pass));
        let own = (offset.read.pass > 0 && BrokerUrl::is_meant(&self.settings.to)).then(|| ItemKey::new(0, sent));
        // A complete pass has sent the deletions that an earlier one owed.
        if offset.is_complete {
            own
        } else {
            self.deletions_after.or(own)
        }
    }

    /// Whether the sink presents a client certificate to a broker.
    #[must_use]
    pub fn has_certificate(&self) -> bool {
        self.settings
            .mqtt
            .as_ref()
            .is_some_and(|link| link.certificate.is_some())
    }

    /// The most items of a batch.
    #[must_use]
    pub fn batch_items_max(&self) -> usize {
        match self.settings.batch_items {
            _ if self.settings.single => 1,
            Some(items) => BATCH_ITEMS_MAX.min(items.get().into()),
            None => BATCH_ITEMS_MAX,
        }
    }
}

impl SinkReport {
    /// Whether it differs from `former` only by items that were sent or passed over as usual. No alarm depends on such a difference.
    pub(super) fn has_only_advanced_from(&self, former: &Self) -> bool {
        let mut rest = self.clone();
        rest.offset = former.offset;
        rest.size = former.size;
        rest.passed.delivered = former.passed.delivered;
        let progress = &mut rest.progress;
        let before = &former.progress;
        progress.sent = before.sent;
        progress.qos0_sent = before.qos0_sent;
        progress.oldest_at = before.oldest_at;
        progress.left_out = before.left_out;
        rest == *former
    }

    fn counts(&self, sink: &Sink) -> Counts {
        let mut counters = sink.input.counters;
        let Passed {
            delivered,
            expired,
            refused,
            rescued,
        } = self.passed;
        counters.add(DeliveryOutcome::Delivered, delivered);
        counters.add(DeliveryOutcome::Dropped(DropCause::Expired), expired);
        counters.add(DeliveryOutcome::Dropped(DropCause::Refused), refused);
        counters.add(DeliveryOutcome::Dropped(DropCause::Qos0), self.progress.qos0_dropped);
        counters.add(DeliveryOutcome::Rescued, rescued);
        counts(&counters.corrected())
    }
}

/// A sink as the API shows it, without its waiting items, and its offset.
pub(super) fn describe(name: &str, sink: &Sink) -> (api::Sink, SinkOffset) {
    let (definition, report) = SinkKind::shown(sink);
    let counts = report.counts(sink);
    let next_batch_items = report.size.items(definition.batch_items_max()) as u64;
    let SinkReport { progress, offset, .. } = report;
    let described = api::Sink {
        name: name.to_owned(),
        settings: SinkSettings {
            paused: sink.is_paused,
            ..definition.settings
        },
        credential: definition.credential,
        restored: SinkKind::is_restored(sink),
        node: node_of(sink),
        progress,
        counts,
        next_batch_items,
        ..api::Sink::default()
    };
    (described, offset)
}

/// The delivery outcomes of the messages of `sink`.
pub(crate) fn counts_of(sink: &Sink) -> Counts {
    SinkKind::shown(sink).1.counts(sink)
}
