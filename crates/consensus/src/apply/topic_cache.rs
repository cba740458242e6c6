//! Loads the topic cache of a state that was just opened, while entries are applied.

use std::sync::Arc;

use banyan_runtime::{blocking, tasks};
use banyan_storage::fatal::FatalError;
use tokio_util::task::AbortOnDropHandle;

use super::state_machine::SharedState;

/// Begins to load the cache, and ends the load for an earlier state.
pub(crate) fn load_topic_cache(shared: &Arc<SharedState>) {
    let task = tasks::spawn(run(Arc::clone(shared)));
    *shared.cache_load.lock() = Some(AbortOnDropHandle::new(task));
}

/// Ends when the cache has all topics, or cannot hold them.
async fn run(shared: Arc<SharedState>) {
    let mut next = shared.state.lock().await.begin_cache_load();
    if next.is_none() {
        return;
    }
    while let Some(load) = next {
        // Not in the background: the busier the node, the more it needs the cache.
        match blocking::run(move || load.read()).await {
            Ok(load) => next = shared.state.lock().await.continue_cache_load(load),
            Err(error) => return shared.fatal.stop(FatalError::Storage(error.to_string())),
        }
    }
    let state = shared.state.lock().await;
    let (topics, topic_cache_bytes) = (state.topic_count(), state.topic_cache_bytes());
    match state.cached_topic_count() == topics {
        true => tracing::info!(topics, topic_cache_bytes, "topic cache loaded"),
        false => tracing::info!(
            topics,
            topic_cache_bytes,
            "not all topics fit into the topic cache: if many of them are rewritten, raise `topic_cache_bytes`"
        ),
    }
}
