//! Export of spans to the collector: OTLP over HTTP, as JSON (OTLP 1.x §OTLP/HTTP).
//!
//! A thread of its own sends many spans per request, so a slow or unreachable collector blocks no operation: spans that
//! do not fit into the queue are dropped, and failed requests are not repeated.
//!
//! The official SDK with its leanest exporter (`opentelemetry-otlp`, feature `http-proto`) would add ten crates, including a code
//! generator, to send four kinds of spans. This module needs only `serde_json` and `ureq`. TLS to the collector is left to a proxy.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use ureq::Agent;

use super::span::{Span, export_request};
use crate::log_limit::LogLimit;

/// Largest number of operations in the queue.
const QUEUE_MAX: usize = 4_096;
/// Approximate number of spans in one request.
const BATCH_SPANS: usize = 512;
/// Longest delay of a span while more are collected for the same request.
const BATCH_WAIT: Duration = Duration::from_secs(1);
/// Timeout of a request to the collector.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Queues spans for export. Dropping it ends the export thread after the queued spans are sent.
pub(super) struct Exporter {
    queue: SyncSender<Vec<Span>>,
    dropped: Arc<AtomicU64>,
}

impl Exporter {
    /// Starts the export to the collector at `endpoint`, for node `node_id`.
    pub(super) fn start(endpoint: &str, node_id: u64) -> std::io::Result<Self> {
        let (queue, waiting) = sync_channel(QUEUE_MAX);
        let dropped = Arc::new(AtomicU64::new(0));
        let sender = Sender {
            url: format!("{}/v1/traces", endpoint.trim_end_matches('/')),
            node_id,
            agent: Agent::config_builder()
                .timeout_global(Some(TIMEOUT))
                // ureq would take one from the environment, and plain HTTP goes directly.
                .proxy(None)
                .max_redirects(0)
                .build()
                .into(),
            failures: LogLimit::default(),
            dropped: Arc::clone(&dropped),
        };
        std::thread::Builder::new()
            .name("otlp".to_owned())
            .spawn(move || sender.run(&waiting))?;
        Ok(Self { queue, dropped })
    }

    /// Queues the spans of one operation; never blocks.
    pub(super) fn send(&self, spans: Vec<Span>) {
        if self.queue.try_send(spans).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

struct Sender {
    url: String,
    node_id: u64,
    agent: Agent,
    failures: LogLimit,
    dropped: Arc<AtomicU64>,
}

impl Sender {
    fn run(&self, waiting: &Receiver<Vec<Span>>) {
        while let Ok(mut spans) = waiting.recv() {
            let is_open = gather(waiting, &mut spans);
            self.send(&spans);
            if !is_open {
                return;
            }
        }
    }

    fn send(&self, spans: &[Span]) {
        let request = export_request(spans, self.node_id);
        let dropped = self.dropped.swap(0, Ordering::Relaxed);
        match self.agent.post(&self.url).send_json(&request) {
            Ok(_) if dropped == 0 => self.failures.reset(),
            Ok(_) => tracing::warn!(dropped, "traces dropped: the collector is too slow"),
            Err(error) => {
                if self.failures.pass().is_some() {
                    let (url, spans) = (&self.url, spans.len());
                    tracing::warn!(%url, spans, dropped, %error, "spans dropped: cannot send them to the collector");
                }
            }
        }
    }
}

/// Collects spans for one request; returns whether more may follow later.
fn gather(waiting: &Receiver<Vec<Span>>, spans: &mut Vec<Span>) -> bool {
    let until = tokio::time::Instant::now() + BATCH_WAIT;
    while spans.len() < BATCH_SPANS {
        let left = until.saturating_duration_since(tokio::time::Instant::now());
        match waiting.recv_timeout(left) {
            Ok(more) => spans.extend(more),
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => return false,
        }
    }
    true
}
