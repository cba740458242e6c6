//! Keeps one task for each job of a kind that the leader has given to this node.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_core::keyspace::job::Job;
use banyan_core::state::Jobs;
use banyan_runtime::blocking;
use banyan_service::Service;

/// Interval at which a node compares its running jobs with the state.
const INTERVAL: Duration = Duration::from_millis(100);

/// Runs until it is dropped. A job that is set again gets a new task. For a moment, two nodes may run the same job.
pub(crate) async fn supervise<S, F: Future<Output = ()> + Send + 'static>(
    service: &Service,
    all: impl Fn() -> Jobs<S>,
    start: impl Fn(&str, &Job<S>) -> F,
) {
    let mut running = BTreeMap::new();
    // Until then its state may be outdated, or that of a backup whose jobs are not paused yet.
    while service.readiness().check().is_err() {
        tokio::time::sleep(INTERVAL).await;
    }
    loop {
        let mut former = std::mem::take(&mut running);
        for (name, job) in all()
            .iter()
            .filter(|(_, job)| job.node_id == service.node_id() && !job.is_paused)
        {
            let key = (name.clone(), job.revision);
            let task = former
                .remove(&key)
                .unwrap_or_else(|| blocking::spawn_aside(start(name, job)));
            running.insert(key, task);
        }
        drop(former);
        tokio::time::sleep(INTERVAL).await;
    }
}
