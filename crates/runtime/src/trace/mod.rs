//! Reports on individual operations: spans for OpenTelemetry, and a log line for each slow operation.
//!
//! The decision to report an operation is made when it has ended, since its duration is known only then: an operation
//! that is not reported costs one comparison. Spans of requests with a `traceparent` of a sampled trace are always
//! exported, as children of the client's span.
//!
//! | module | responsibility |
//! |---|---|
//! | [`context`] | the parent span of an operation |
//! | [`export`] | export of spans to the collector, as OTLP over HTTP |
//! | [`span`] | a span and its JSON encoding |
//! | this one | selection of the reported operations |

pub mod context;
pub mod export;
pub mod span;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

pub use self::context::SpanContext;
use self::export::Exporter;
use self::span::{Span, SpanKind};
use crate::clock::Clock;
use crate::log_limit::LogLimit;
use crate::random::Random;

/// Longest topic in a log line or span, characters.
const TOPIC_CHARACTERS_MAX: usize = 256;

/// Which operations are reported, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TelemetrySettings {
    /// Operations that take longer are logged; `None`: no operation is.
    pub slow: Option<Duration>,
    /// URL of the collector; `None`: spans are not exported.
    pub otlp_endpoint: Option<String>,
    /// Sampling: one in this many requests is traced.
    pub trace_one_in: u64,
    /// Name of this node in its spans.
    pub node_id: u64,
}

/// Selects the operations to report, and reports them. Cheap to clone.
#[derive(Clone, Default)]
pub struct Telemetry(Option<Arc<Inner>>);

struct Inner {
    slow: Option<Duration>,
    limit: LogLimit,
    tracer: Option<Tracer>,
}

struct Tracer {
    exporter: Exporter,
    one_in: u64,
    requests: AtomicU64,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
}

/// A completed operation.
#[derive(Debug)]
pub struct OperationReport<'a> {
    /// The kind of operation: `mqtt put`, `http read`.
    pub kind: &'a str,
    /// The subject of the operation: a topic, a filter, a path.
    pub subject: &'a str,
    /// The result.
    pub outcome: &'a str,
    /// Start time.
    pub begun: Instant,
    /// End time.
    pub ended: Instant,
    /// Its consecutive parts, from the start.
    pub parts: &'a [(&'static str, Duration)],
}

impl Telemetry {
    /// Starts reporting according to `settings`.
    ///
    /// # Errors
    /// The export thread cannot be started.
    pub fn start(
        settings: &TelemetrySettings,
        clock: &Arc<dyn Clock>,
        random: &Arc<dyn Random>,
    ) -> std::io::Result<Self> {
        let tracer = match &settings.otlp_endpoint {
            None => None,
            Some(endpoint) => Some(Tracer {
                exporter: Exporter::start(endpoint, settings.node_id)?,
                one_in: settings.trace_one_in.max(1),
                requests: AtomicU64::new(0),
                clock: Arc::clone(clock),
                random: Arc::clone(random),
            }),
        };
        if settings.slow.is_none() && tracer.is_none() {
            return Ok(Self::default());
        }
        Ok(Self(Some(Arc::new(Inner {
            slow: settings.slow,
            limit: LogLimit::default(),
            tracer,
        }))))
    }

    /// The reasons for reporting an operation with this duration within `parent`.
    #[must_use]
    pub fn reasons_to_report(&self, took: Duration, parent: Option<SpanContext>) -> Option<Reasons> {
        let inner = self.0.as_ref()?;
        let slow = inner.slow.is_some_and(|slow| took >= slow);
        let traced = inner.tracer.as_ref().is_some_and(|tracer| match parent {
            Some(_) => true,
            None => tracer.samples(),
        });
        (slow || traced).then_some(Reasons { slow, traced })
    }

    /// Reports an operation, for the given reasons.
    pub fn report(&self, report: &OperationReport<'_>, reasons: Reasons, parent: Option<SpanContext>) {
        let Some(inner) = &self.0 else {
            return;
        };
        if reasons.slow {
            inner.log(report);
        }
        if let Some(tracer) = inner.tracer.as_ref().filter(|_| reasons.traced) {
            tracer.export(report, parent, None);
        }
    }

    /// Reports a part of the work within `parent`.
    pub fn report_part(&self, kind: &str, outcome: &str, (begun, ended): (Instant, Instant), parent: SpanContext) {
        if let Some(tracer) = self.0.as_ref().and_then(|inner| inner.tracer.as_ref()) {
            let report = OperationReport {
                kind,
                subject: "",
                outcome,
                begun,
                ended,
                parts: &[],
            };
            tracer.export(&report, Some(parent), None);
        }
    }

    /// The context for serving a request with header `traceparent`: spans of its work become children of this context.
    /// `None` if the request is not traced.
    #[must_use]
    pub fn begin_request(&self, traceparent: Option<&str>) -> Option<SpanContext> {
        let tracer = self.0.as_ref()?.tracer.as_ref()?;
        let (trace_id, parent) = match traceparent.map(context::parse) {
            // The sampling decision belongs to the client that started the trace.
            Some(Some(given)) if !given.sampled => return None,
            Some(Some(given)) => (given.trace_id, Some(given.span_id)),
            _ if !tracer.samples() => return None,
            _ => (tracer.trace_id(), None),
        };
        Some(SpanContext {
            trace_id,
            span_id: tracer.span_id(),
            parent,
        })
    }

    /// Reports a request that was served in a context or was slow.
    pub fn end_request(&self, report: &OperationReport<'_>, context: Option<SpanContext>) {
        let Some(inner) = &self.0 else {
            return;
        };
        let took = report.ended.saturating_duration_since(report.begun);
        if inner.slow.is_some_and(|slow| took >= slow) {
            inner.log(report);
        }
        self.end_request_unlogged(report, context);
    }

    /// As [`end_request`](Self::end_request), for a request that must not be logged as slow: its parts log that themselves, or it
    /// is slow by design.
    pub fn end_request_unlogged(&self, report: &OperationReport<'_>, context: Option<SpanContext>) {
        if let Some(tracer) = self.0.as_ref().and_then(|inner| inner.tracer.as_ref())
            && let Some(context) = context
        {
            tracer.export(report, None, Some(context));
        }
    }
}

/// Why an operation is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reasons {
    slow: bool,
    traced: bool,
}

impl Inner {
    fn log(&self, report: &OperationReport<'_>) {
        let Some(suppressed) = self.limit.pass() else {
            return;
        };
        let took = report.ended.saturating_duration_since(report.begun);
        let parts: Vec<_> = report
            .parts
            .iter()
            .map(|(name, part)| format!("{name} {}", part.as_millis()))
            .collect();
        tracing::warn!(
            kind = report.kind,
            subject = %shortened(report.subject),
            took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
            parts_ms = %parts.join(", "),
            outcome = report.outcome,
            more = suppressed,
            "slow operation"
        );
    }
}

/// Prepares `text` for a log line: escapes control characters, and limits its length.
fn shortened(text: &str) -> String {
    let mut characters = text.chars();
    let mut shown: String = characters
        .by_ref()
        .take(TOPIC_CHARACTERS_MAX)
        .flat_map(char::escape_debug)
        .collect();
    if characters.next().is_some() {
        shown.push('…');
    }
    shown
}

impl Tracer {
    fn samples(&self) -> bool {
        self.requests
            .fetch_add(1, Ordering::Relaxed)
            .is_multiple_of(self.one_in)
    }

    fn trace_id(&self) -> u128 {
        (u128::from(self.span_id()) << 64) | u128::from(self.random.next_u64())
    }

    /// Never 0, which is not a valid id.
    fn span_id(&self) -> u64 {
        self.random.next_u64().max(1)
    }

    /// Exports the spans of an operation: its own, with ids from `context` if given, and those of its parts.
    fn export(&self, report: &OperationReport<'_>, parent: Option<SpanContext>, context: Option<SpanContext>) {
        let now = Instant::now();
        let now_us = self.clock.now_us();
        let wall_us = |at: Instant| {
            let ago = u64::try_from(now.saturating_duration_since(at).as_micros()).unwrap_or(u64::MAX);
            now_us.saturating_sub(ago)
        };
        let context = context.unwrap_or_else(|| SpanContext {
            trace_id: parent.map_or_else(|| self.trace_id(), |parent| parent.trace_id),
            span_id: self.span_id(),
            parent: parent.map(|parent| parent.span_id),
        });
        let start_us = wall_us(report.begun);
        let mut spans = vec![Span {
            context,
            name: report.kind.to_owned(),
            kind: if parent.is_some() {
                SpanKind::Internal
            } else {
                SpanKind::Server
            },
            start_us,
            end_us: wall_us(report.ended),
            attributes: [
                ("banyan.subject", shortened(report.subject)),
                ("banyan.outcome", report.outcome.to_owned()),
            ]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .collect(),
        }];
        let mut from_us = start_us;
        for (name, took) in report.parts {
            let until_us = from_us.saturating_add(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
            spans.push(Span {
                context: SpanContext {
                    trace_id: context.trace_id,
                    span_id: self.span_id(),
                    parent: Some(context.span_id),
                },
                name: (*name).to_owned(),
                kind: SpanKind::Internal,
                start_us: from_us,
                end_us: until_us,
                attributes: Vec::new(),
            });
            from_us = until_us;
        }
        self.exporter.send(spans);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_text_stays_on_one_line() {
        assert_eq!(shortened("a/b\nc\u{1b}[2J"), "a/b\\nc\\u{1b}[2J");
        let long = shortened(&"x".repeat(TOPIC_CHARACTERS_MAX + 1));
        assert_eq!(long.chars().count(), TOPIC_CHARACTERS_MAX + 1);
        assert!(long.ends_with('…'));
    }

    #[test]
    fn reports_nothing_by_default() {
        let telemetry = Telemetry::default();
        assert_eq!(telemetry.reasons_to_report(Duration::from_secs(3600), None), None);
        assert!(telemetry.begin_request(None).is_none());
    }

    #[test]
    fn reports_operations_from_the_threshold_on() {
        let telemetry = Telemetry(Some(Arc::new(Inner {
            slow: Some(Duration::from_millis(500)),
            limit: LogLimit::default(),
            tracer: None,
        })));
        assert_eq!(telemetry.reasons_to_report(Duration::from_millis(499), None), None);
        let reasons = Reasons {
            slow: true,
            traced: false,
        };
        assert_eq!(
            telemetry.reasons_to_report(Duration::from_millis(500), None),
            Some(reasons)
        );
    }
}
