//! Collects work before a step that costs as much for one item as for many.

/// Lets all tasks that are ready run, and those whose messages have arrived, `rounds` times: what they produce can join the next step.
///
/// This takes some microseconds on an idle node, and longer the more there is to do, so neither a single write waits nor does a
/// loaded node work for a few at a time.
pub async fn let_others_run(rounds: usize) {
    for _ in 0..rounds {
        tokio::task::yield_now().await;
    }
}
