//! `GET /metrics`, and the counters of HTTP itself.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::extract::{Request, State};
use axum::http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, VARY};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use banyan_runtime::blocking;
use banyan_runtime::metrics::exposition::Format;
use banyan_runtime::metrics::sample::{counter, gauge, histogram};
use banyan_runtime::metrics::{Families, Histogram, exposition};
use banyan_runtime::trace::{OperationReport, SpanContext};
use tokio::time::Instant;

use crate::http::{Http, couch, views};

/// Categories of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum About {
    /// Reads one topic, a list or a view.
    Read,
    /// Writes or deletes a topic, or publishes messages.
    Write,
    /// Change feeds and message streams.
    Changes,
    /// The cluster and its sessions.
    Cluster,
    /// Health and metrics, and `OPTIONS`.
    Monitoring,
    /// The CouchDB protocol without its feeds, and the settings and conflicts of databases.
    Sync,
    /// Anything else.
    Other,
}

const ABOUT: [(About, &str); 7] = [
    (About::Read, "read"),
    (About::Write, "write"),
    (About::Changes, "changes"),
    (About::Cluster, "cluster"),
    (About::Monitoring, "watch"),
    (About::Sync, "sync"),
    (About::Other, "other"),
];

/// Classes of status codes, from 1xx on.
const STATUSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

impl About {
    fn of(method: &Method, path: &str) -> Self {
        // Of health checks and preflights, whatever the path.
        if *method == Method::OPTIONS {
            return Self::Monitoring;
        }
        let begins = |prefix: &str| path.starts_with(prefix);
        if begins("/v1/topics") || begins("/v1/children") || begins("/v1/views") && !views::is_feed(path) {
            return match *method {
                Method::GET | Method::HEAD => Self::Read,
                _ => Self::Write,
            };
        }
        if begins("/v1/publish") || begins("/v1/transactions") {
            Self::Write
        } else if begins("/v1/changes") || begins("/v1/messages") || views::is_feed(path) {
            Self::Changes
        } else if couch::serves(path) || begins("/v1/sync") {
            if path.ends_with("/_changes") {
                Self::Changes
            } else {
                Self::Sync
            }
        } else if begins("/v1/cluster") || begins("/v1/sessions") || begins("/v1/groups") || begins("/v1/backlogs") {
            Self::Cluster
        } else if begins("/health") || path == "/metrics" {
            Self::Monitoring
        } else {
            Self::Other
        }
    }
}

/// Counters of answered requests.
#[derive(Debug, Default)]
pub(crate) struct HttpCounts {
    times: [Histogram; ABOUT.len()],
    answers: [[AtomicU64; STATUSES.len()]; ABOUT.len()],
}

/// A request that is counted when its answer begins.
pub(crate) struct Measured {
    begun: Instant,
    about: About,
    /// Its place in a trace, if it is traced.
    pub(crate) context: Option<SpanContext>,
    /// Only of the few requests that may be reported with it.
    subject: Option<Uri>,
}

impl Measured {
    pub(crate) fn begin(http: &Http, request: &Request) -> Self {
        let about = About::of(request.method(), request.uri().path());
        let context = match about {
            About::Read | About::Write => {
                let header = request.headers().get("traceparent");
                http.service
                    .telemetry()
                    .begin_request(header.and_then(|header| header.to_str().ok()))
            }
            _ => None,
        };
        Self {
            begun: Instant::now(),
            about,
            context,
            subject: (about == About::Read || context.is_some()).then(|| request.uri().clone()),
        }
    }

    pub(crate) fn end(self, http: &Http, status: StatusCode) {
        let Self {
            begun,
            about,
            context,
            subject,
        } = self;
        let (ended, telemetry) = (Instant::now(), http.service.telemetry());
        let subject = subject.as_ref().and_then(Uri::path_and_query);
        let report = OperationReport {
            kind: if about == About::Read {
                "http read"
            } else {
                "http write"
            },
            subject: subject.map_or("", |subject| subject.as_str()),
            outcome: status.as_str(),
            begun,
            ended,
            parts: &[],
        };
        match about {
            About::Read => telemetry.end_request(&report, context),
            // The write itself is reported if it is slow, with the parts of its duration.
            _ => telemetry.end_request_unlogged(&report, context),
        }
        let about = about as usize;
        let class = usize::from(status.as_u16() / 100).saturating_sub(1);
        if let Some(times) = http.counts.times.get(about) {
            times.record(ended - begun);
        }
        if let Some(count) = http.counts.answers.get(about).and_then(|answers| answers.get(class)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// `GET /metrics`
pub(crate) async fn get(State(http): State<Http>, headers: HeaderMap) -> Response {
    let format = Format::accepted(headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()));
    let text = blocking::compute(move || {
        let mut families = Families::default();
        http.service.gather(&mut families);
        http.gather(&mut families);
        exposition::render(families, format)
    })
    .await;
    let headers = [
        (CONTENT_TYPE, format.content_type()),
        (CACHE_CONTROL, "no-store"),
        (VARY, "Accept"),
    ];
    (headers, text).into_response()
}

impl Http {
    #[rustfmt::skip] // one line a row
    fn gather(&self, families: &mut Families) {
        families.add(ABOUT.iter().zip(&self.counts.times).map(|(&(_, about), times)| {
            histogram("banyan_http_request", times.read(), "Time until the answer to an HTTP request began.").label("about", about)
        }));
        for (&(_, about), answers) in ABOUT.iter().zip(&self.counts.answers) {
            families.add(STATUSES.into_iter().zip(answers).map(|(status, count)| {
                counter("banyan_http_requests", count, "HTTP requests answered.").label("about", about).label("status", status)
            }));
        }
        let (feeds, streams) = (self.feeds.taken_count(), self.list_streams.taken_count());
        let leases = self.service.lists().leases().count();
        families.add([
            gauge("banyan_http_feeds", feeds, "Change feeds that are open."),
            gauge("banyan_http_list_streams", streams, "Lists that are being streamed."),
            gauge("banyan_http_list_views", leases, "Moments of the state that are held for cursors of lists."),
        ]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_told_apart_by_few_kinds() {
        for (method, path, about) in [
            (Method::GET, "/v1/topics/a/b", About::Read),
            (Method::HEAD, "/v1/topics", About::Read),
            (Method::PUT, "/v1/topics/a/b", About::Write),
            (Method::POST, "/v1/publish", About::Write),
            (Method::GET, "/v1/changes", About::Changes),
            (Method::GET, "/v1/cluster/members", About::Cluster),
            (Method::GET, "/health/live", About::Monitoring),
            (Method::GET, "/metrics", About::Monitoring),
            (Method::OPTIONS, "/", About::Monitoring),
            (Method::OPTIONS, "/v1/topics/a", About::Monitoring),
            (Method::GET, "/nowhere", About::Other),
        ] {
            assert_eq!(About::of(&method, path), about, "{method} {path}");
        }
    }

    #[test]
    fn the_names_are_in_the_order_of_the_kinds() {
        for (at, (about, _)) in ABOUT.into_iter().enumerate() {
            assert_eq!(about as usize, at);
        }
    }
}
