//! Publishers under a common load: starts them, stops them, and collects their measurements.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::publisher::{Publisher, Shared};
use crate::record::Record;
use crate::target::Target;

/// Time to wait for acknowledgements after the last message was sent.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// How much is written, over how many connections, and for how long.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    /// `host:port`; connections are spread over them.
    pub(crate) addresses: Vec<String>,
    pub(crate) connections: u32,
    /// Writes in flight per connection.
    pub(crate) inflight: u16,
    pub(crate) topics: u32,
    pub(crate) order: TopicOrder,
    /// Writes per second over all connections; `None`: as fast as they are acknowledged.
    pub(crate) rate: Option<u32>,
    /// End of the warm-up, start of the measurement.
    pub(crate) begin: Instant,
    pub(crate) end: End,
    /// A connection without an acknowledgement for this long is closed.
    pub(crate) stall_timeout: Duration,
}

/// The order in which topics are written. Each is written once before any is written again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicOrder {
    /// Number of writes that earlier loads have made in this order.
    pub(crate) done: u64,
    /// Whether consecutive writes go to distant topics, instead of neighbours.
    pub(crate) is_scattered: bool,
}

impl TopicOrder {
    /// By name, from the first.
    pub(crate) const ASCENDING: Self = Self {
        done: 0,
        is_scattered: false,
    };

    /// Takes the number of the next of `topics`.
    pub(crate) fn take(&mut self, topics: u32) -> u32 {
        /// A prime above every number of topics.
        const SCATTERING_STEP: u64 = 36_183_737;
        let step = if self.is_scattered { SCATTERING_STEP } else { 1 };
        let topic = self.done % u64::from(topics) * step % u64::from(topics);
        self.done += 1;
        topic as u32
    }
}

/// When a load ends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End {
    /// This long after its begin.
    After(Duration),
    /// After this number of writes.
    Count(u64),
}

/// What a load measured.
pub(crate) struct Measured {
    pub(crate) record: Record,
    /// From the begin until sending ended.
    pub(crate) duration: Duration,
    /// Whether everything in flight was acknowledged, or its connection ended, before the timeout.
    pub(crate) drained: bool,
}

/// Puts `load` on `target` until its end, or until `stopped` completes.
pub(crate) async fn run<T: Target>(target: T, load: &Load, stopped: impl Future<Output = ()>) -> Measured {
    let shared = Rc::new(Shared {
        target,
        addresses: load.addresses.clone(),
        connections: load.connections,
        topics: load.topics,
        order: RefCell::new(load.order),
        inflight: load.inflight,
        interval: load
            .rate
            .map(|rate| Duration::from_secs(load.connections.into()) / rate),
        stall_timeout: load.stall_timeout,
        record: RefCell::new(Record::new(load.begin, load.addresses.len())),
        remaining: Cell::new(match load.end {
            End::After(_) => u64::MAX,
            End::Count(count) => count,
        }),
        stopping: Cell::new(false),
        run_id: std::process::id(),
    });
    let mut publishers = JoinSet::new();
    for index in 0..load.connections {
        publishers.spawn_local(Publisher::new(Rc::clone(&shared), index).run());
    }
    let time_is_up = async {
        match load.end {
            End::After(duration) => tokio::time::sleep_until((load.begin + duration).into()).await,
            End::Count(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        () = time_is_up => {}
        () = all_ended(&mut publishers) => {}
        () = stopped => {}
    }
    let end = Instant::now();
    shared.record.borrow_mut().end(end);
    shared.stopping.set(true);
    let drained = tokio::time::timeout(DRAIN_TIMEOUT, all_ended(&mut publishers))
        .await
        .is_ok();
    publishers.shutdown().await;
    let record = shared.record.replace(Record::new(end, 0));
    Measured {
        record,
        duration: end.saturating_duration_since(load.begin),
        drained,
    }
}

async fn all_ended(publishers: &mut JoinSet<()>) {
    while publishers.join_next().await.is_some() {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scattered_writes_reach_every_topic_from_any_start() {
        for count in [10_000, 7_000] {
            let mut order = TopicOrder {
                done: 12_345,
                is_scattered: true,
            };
            let mut topics: Vec<u32> = (0..count).map(|_| order.take(count)).collect();
            assert!(topics.windows(2).all(|pair| pair[0].abs_diff(pair[1]) > count / 10));
            topics.sort_unstable();
            assert!(topics.into_iter().eq(0..count));
        }
    }
}
