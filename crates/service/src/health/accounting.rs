//! The delivery outcomes of messages as operators see them: metrics, and the alarms about drops and dead letters.
//!
//! Alarms and metrics contain no topics or filters, which their readers may have no right to see.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_core::dead_letter::LetterOwner;
use banyan_core::delivery_outcome::{ConsumerKind, DeliveryOutcome, DropCause};
use banyan_core::state::Dropped;
use banyan_runtime::blocking;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::counter;

use crate::counts::{quoted, summary};
use crate::jobs::sinks::{counts_of, dead_letters};
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a drop raises the alarm, microseconds.
const ALARM_US: u64 = 300_000_000;

fn describe(dropped @ Dropped { kind, name, cause, .. }: &Dropped) -> String {
    let text = String::from_utf8_lossy(name);
    let consumer = match (kind, text.split('/').nth(1), dropped.consumer().tenant) {
        (ConsumerKind::Group, Some(group), _) => format!("the group {}", quoted(group)),
        (.., Some(tenant)) => format!("a persistent session of tenant {tenant}"),
        _ => "a persistent session".to_owned(),
    };
    format!("{consumer} has lost messages (cause: {})", cause.name())
}

/// The drops of one sink that this node has seen.
#[derive(Default)]
struct SinkDrops {
    counts: BTreeMap<String, u64>,
    /// The cause whose count has last risen, with the log time of that.
    last: Option<(String, u64)>,
}

/// All nodes find the same, so only the leader raises the alarms.
pub(crate) async fn keep_watching(layers: Layers) -> ! {
    let Layers {
        replica,
        registry,
        alarms,
        ..
    } = &layers;
    let mut sinks = None::<BTreeMap<String, SinkDrops>>;
    // The detail of the alarm about dead letters, and the revision at which they were searched.
    let mut letters = None;
    let mut letters_revision = 0;
    loop {
        let now_us = replica.log_time_us();
        let is_leader = replica.is_leader();
        let mut former = sinks.take();
        for (name, sink) in &replica.definitions().sinks {
            let counts = counts_of(sink).dropped;
            // The counts at the start of this process are no news.
            let known = former.as_mut().map(|former| former.remove(name).unwrap_or_default());
            let last = known.and_then(|known| {
                let risen = counts
                    .iter()
                    .find(|(cause, count)| known.counts.get(*cause) < Some(count));
                risen.map(|(cause, _)| (cause.clone(), now_us)).or(known.last)
            });
            sinks
                .get_or_insert_default()
                .insert(name.clone(), SinkDrops { counts, last });
        }
        let of_sinks = sinks.get_or_insert_default().iter().filter_map(|(name, drops)| {
            let (cause, at_us) = drops.last.as_ref()?;
            Some((format!("the sink {name} has lost messages (cause: {cause})"), *at_us))
        });
        let last_drop = registry.outcome_log().totals().last_drop;
        let all = of_sinks.chain(last_drop.map(|(dropped, at_us)| (describe(&dropped), at_us)));
        let recent = all.filter(|(_, at_us)| is_leader && now_us.abs_diff(*at_us) < ALARM_US);
        alarms.set(
            AlarmKind::MessagesDropped,
            replica.node_id(),
            summary(&Vec::from_iter(recent.map(|(text, _)| text))),
        );

        let revision = replica.applied().revision;
        if !is_leader || !replica.has_groups() && !replica.has_defined_consumers() {
            letters = None;
            letters_revision = 0;
        } else if letters_revision != revision {
            let snapshot = replica.snapshot();
            let owners = blocking::run(move || dead_letters::owners(&snapshot)).await;
            let texts = owners.iter().map(|owner| match owner {
                LetterOwner::Group(name) => format!("the group {} has dead letters", quoted(name)),
                LetterOwner::Sink(name) => format!("the sink {name} has dead letters"),
            });
            letters = summary(&Vec::from_iter(texts));
            letters_revision = revision;
        }
        alarms.set(AlarmKind::DeadLetters, replica.node_id(), letters.clone());
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Adds the sums of all groups, and of all sessions.
#[rustfmt::skip] // one line a row
pub(crate) fn gather(layers: &Layers, families: &mut Families) {
    let totals = layers.registry.outcome_log().totals();
    families.add([counter("banyan_dead_letters", totals.letter_count, "Messages that groups and sinks have given up.")]);
    for kind in [ConsumerKind::Group, ConsumerKind::Session] {
        let count = |outcome| totals.counters[kind as usize].of(outcome);
        let delivered = counter("banyan_consumer_delivered", count(DeliveryOutcome::Delivered), "Messages that groups or persistent sessions have acknowledged.");
        let dropped = DropCause::ALL.map(|cause| {
            counter("banyan_consumer_dropped", count(DeliveryOutcome::Dropped(cause)), "Messages that groups or persistent sessions will never get.").label("cause", cause.name())
        });
        families.add([delivered].into_iter().chain(dropped).map(|sample| sample.label("consumer", kind.name())));
    }
}
