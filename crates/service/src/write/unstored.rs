//! Counts the events of QoS 0 that a keep rule, a sink or a group needed in the log, and that the log could not take.
//!
//! The node of the publisher sums them up in memory, and proposes the sums. That command is accepted while the disks are full.

use std::time::Duration;

use banyan_consensus::Replica;
use banyan_core::command::{CountUnstored, Operation};
use banyan_core::position::MessagePosition;
use banyan_core::topic::TopicName;
use banyan_origin::ProposeError;
use banyan_security::Access;
use parking_lot::Mutex;

use crate::layers::Layers;
use crate::write::writer::Writer;

const INTERVAL: Duration = Duration::from_secs(1);
/// The most rules, and the most groups, in one command. Their topics and texts can be long.
const PART_MAX: usize = 64;

/// The sums that this node has not proposed yet.
#[derive(Default)]
pub(crate) struct Unstored(Mutex<CountUnstored>);

impl Unstored {
    /// Counts an event of `topic` for each keep rule, sink and group that misses it.
    pub(crate) fn count(&self, replica: &Replica, topic: &TopicName) {
        let snapshot = replica.snapshot();
        let rules = snapshot.definitions().keeps.rules.matching(topic);
        let sinks = snapshot.sinks().iter();
        let sinks = sinks.filter(|(_, sink)| sink.input.matches(topic, MessagePosition::END));
        let groups = snapshot.groups_without_receiver(topic).into_iter();
        self.add(CountUnstored {
            rules: rules.map(|(name, _)| (name.clone(), (1, topic.detach()))).collect(),
            sinks: sinks.map(|(name, _)| (name.clone(), 1)).collect(),
            groups: groups
                .map(|text| (String::from_utf8_lossy(&text).into_owned(), 1))
                .collect(),
        });
    }

    fn add(&self, more: CountUnstored) {
        let sums = &mut *self.0.lock();
        for (name, (count, topic)) in more.rules {
            let former = sums.rules.get(&name).map_or(0, |(count, _)| *count);
            sums.rules.insert(name, (former + count, topic));
        }
        for (sums, more) in [(&mut sums.sinks, more.sinks), (&mut sums.groups, more.groups)] {
            for (name, count) in more {
                *sums.entry(name).or_default() += count;
            }
        }
    }

    fn take_part(&self) -> Option<CountUnstored> {
        let sums = &mut *self.0.lock();
        let part = CountUnstored {
            rules: std::iter::from_fn(|| sums.rules.pop_first()).take(PART_MAX).collect(),
            sinks: std::mem::take(&mut sums.sinks),
            groups: std::iter::from_fn(|| sums.groups.pop_first()).take(PART_MAX).collect(),
        };
        Some(part).filter(|part| *part != CountUnstored::default())
    }

    /// Sums whose outcome is unknown are not proposed again, so no message counts twice.
    pub(crate) async fn keep_proposing(&self, layers: &Layers) -> ! {
        let replica = &layers.replica;
        let writer = Writer::new(layers);
        let access = Access::free();
        loop {
            tokio::time::sleep(INTERVAL).await;
            while replica.leadership().leader.is_some()
                && let Some(part) = self.take_part()
            {
                let reply = writer.write(&access, Operation::from(part.clone())).await;
                if matches!(reply, Err(ProposeError::Unavailable(_))) {
                    self.add(part);
                    break;
                }
            }
        }
    }
}
