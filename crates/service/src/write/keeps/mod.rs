//! Keep rules as a node sees them. Apply executes them.
//!
//! | module | responsibility |
//! |---|---|
//! | this one | the placeholders of a message; answers, metrics and the alarm |
//! | [`leftovers`] | the values that a former rule has left |
//! | `listeners` | the devices that would get a kept command again |

pub mod leftovers;
mod listeners;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_api::keep::{Keep, KeepSettings};
use banyan_core::command::{Attributed, Event, Operation, Put};
use banyan_core::keep::{KeepRules, KeptAs, TopicTemplate, Unkept};
use banyan_core::keyspace::keep::KeepRow;
use banyan_core::security::{Placeholder, meet};
use banyan_core::topic::TopicFilter;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::counter;
use banyan_security::Access;
use tokio::time::Instant;

pub(crate) use self::listeners::LISTENERS;
pub use self::listeners::Listener;
use crate::counts::summary;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);
/// The alarm lasts so long after the last message that was not kept.
const ALARM_TIME: Duration = Duration::from_secs(300);

/// `operation` with the placeholders of its client, if a copy of it needs them.
pub(crate) fn attributed(operation: Operation, rules: &KeepRules, access: &Access) -> Operation {
    let (Operation::Put(Put { topic, .. }) | Operation::Event(Event { topic, .. })) = &operation else {
        return operation;
    };
    if matches!(operation, Operation::Event(_)) {
        access.observe_keeping(topic, rules);
    }
    let templates = rules.matching(topic).filter_map(|(_, rule)| rule.to.as_ref());
    let needed = Vec::from_iter(templates.flat_map(TopicTemplate::placeholders));
    if needed.is_empty() {
        return operation;
    }
    let mut subject = access.subject();
    subject
        .attributes
        .retain(|name, _| needed.contains(&Placeholder::Attribute(name)));
    Attributed {
        subject,
        is_event_only: false,
        message: operation,
    }
    .into()
}

/// A rule as the API shows it.
#[must_use]
pub fn describe(name: &str, KeepRow { rule, counts, .. }: &KeepRow) -> Keep {
    let causes = Unkept::ALL
        .into_iter()
        .zip(counts.unkept)
        .filter(|(_, count)| *count > 0);
    Keep {
        name: name.to_owned(),
        settings: KeepSettings {
            filter: rule.filter.to_string(),
            skip: rule.skip.iter().map(ToString::to_string).collect(),
            to: rule.to.as_ref().map(|to| to.as_str().to_owned()),
            merge: rule.form == KeptAs::Merged,
            events: rule.form == KeptAs::Event,
            expiry_s: rule.expiry_s.and_then(|seconds| seconds.try_into().ok()),
            follow_deletes: rule.follows_deletes,
            replay: rule.stores_in_place().then_some(!rule.withholds),
        },
        kept: counts.kept,
        not_kept: causes.map(|(cause, count)| (cause.name().to_owned(), count)).collect(),
        last_not_kept: counts.last_unkept.as_ref().map(ToString::to_string),
    }
}

/// Observes the keep rules.
#[derive(Clone)]
pub struct Keeps {
    layers: Layers,
}

impl Keeps {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self { layers: layers.clone() }
    }

    /// The rules, if there are any.
    #[must_use]
    pub fn rules(&self) -> Option<Arc<KeepRules>> {
        self.layers.replica.keep_rules()
    }

    /// A filter `ROOT/#` for some of the first levels in which this node has seen events, and for which there is no rule.
    #[must_use]
    pub fn unkept_filters(&self) -> Vec<TopicFilter> {
        let rules = self.layers.replica.keep_rules().unwrap_or_default();
        let roots = self.layers.broker.event_roots();
        let filters = roots
            .iter()
            .filter_map(|root| TopicFilter::parse(&format!("{root}/#")).ok());
        filters
            .filter(|filter| rules.0.values().all(|rule| meet(&rule.filter, filter).is_none()))
            .collect()
    }

    /// All nodes have the same counts, so only the leader raises the alarm.
    pub(crate) async fn keep_watching(self) -> ! {
        let replica = &self.layers.replica;
        // The number of failures of each rule, and when it last rose.
        let mut seen: BTreeMap<String, (u64, Option<Instant>)> = BTreeMap::new();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let table = match replica.keep_rules() {
                Some(_) => replica.definitions().keeps.table,
                None => Default::default(),
            };
            let former = std::mem::take(&mut seen);
            for (name, KeepRow { counts, .. }) in table.iter() {
                let causes = Unkept::ALL.into_iter().filter(|cause| cause.is_failure());
                let failures: u64 = causes.map(|cause| counts.unkept[cause as usize]).sum();
                let rose_at = match former.get(name) {
                    Some((count, _)) if failures > *count => Some(Instant::now()),
                    Some((count, rose_at)) if failures == *count => *rose_at,
                    _ => None,
                };
                seen.insert(name.clone(), (failures, rose_at));
            }
            let is_recent = |at: Instant| replica.is_leader() && at.elapsed() < ALARM_TIME;
            let failing = seen.iter().filter(|(_, (_, rose_at))| rose_at.is_some_and(is_recent));
            let details = Vec::from_iter(failing.map(|(name, _)| format!("the rule {name} could not keep messages")));
            self.layers
                .alarms
                .set(AlarmKind::NotKept, replica.node_id(), summary(&details));
        }
    }

    /// Adds the samples of the rules, which are the same on all nodes.
    pub(crate) fn gather(&self, families: &mut Families) {
        for (name, KeepRow { counts, .. }) in self.layers.replica.definitions().keeps.table.iter() {
            let kept = counter("banyan_keep_kept", counts.kept, "Messages that a rule has kept.");
            let unkept = Unkept::ALL.into_iter().zip(counts.unkept).map(|(cause, count)| {
                counter(
                    "banyan_keep_not_kept",
                    count,
                    "Messages of a rule that were only delivered.",
                )
                .label("cause", cause.name())
            });
            families.add(
                [kept]
                    .into_iter()
                    .chain(unkept)
                    .map(|sample| sample.label("rule", name.as_str())),
            );
        }
    }
}
