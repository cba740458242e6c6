//! `$SYS/sync/conflicts/DATABASE`: the number of documents in conflict. `$SYS/sync/jobs/NAME`: a job as JSON. An empty message follows
//! their removal.

use std::time::Duration;

use banyan_core::state::{Databases, Jobs};
use banyan_core::topic::TopicName;

use crate::jobs::sync_jobs::describe;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_millis(250);

/// Updates the topics.
pub(super) async fn run(layers: &Layers) {
    let mut databases = Databases::default();
    let mut jobs = Jobs::default();
    let publish = |rest: String, value: Option<String>| {
        if let Ok(topic) = TopicName::parse(&format!("$SYS/sync/{rest}")) {
            layers.broker.publish_status(&topic, value.unwrap_or_default().into());
        }
    };
    loop {
        let former = std::mem::replace(&mut databases, layers.replica.definitions().databases);
        for name in former.differing(&databases) {
            publish(
                format!("conflicts/{name}"),
                databases.get(name).map(|database| database.conflict_count.to_string()),
            );
        }
        let former = std::mem::replace(&mut jobs, layers.replica.definitions().jobs);
        for name in former
            .keys()
            .chain(jobs.keys())
            .filter(|name| former.get(*name) != jobs.get(*name))
        {
            publish(
                format!("jobs/{name}"),
                jobs.get(name).and_then(|job| {
                    let mut job = describe(name, job);
                    job.progress.hide_documents();
                    serde_json::to_string(&job).ok()
                }),
            );
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
