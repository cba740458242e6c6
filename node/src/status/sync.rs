//! `$SYS/sync/conflicts/DATABASE`: the number of documents in conflict; an empty message once the database is dropped.

use std::time::Duration;

use banyan_core::state::Databases;
use banyan_core::topic::TopicName;

use crate::service::Service;

const INTERVAL: Duration = Duration::from_millis(250);

/// Updates the topics.
pub(super) async fn run(service: &Service) {
    let mut published = Databases::default();
    loop {
        let former = std::mem::replace(&mut published, service.databases());
        for name in former.differing(&published) {
            let count = published.get(name).map(|database| database.conflict_count.to_string());
            if let Ok(topic) = TopicName::parse(&format!("$SYS/sync/conflicts/{name}")) {
                service.publish_status(&topic, count.unwrap_or_default().into());
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
