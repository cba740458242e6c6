//! Requests from web pages: which origins may read responses (CORS), and which may change anything.
//!
//! A browser lets a page read responses of another origin only if that origin permits it, but it sends a request with a
//! text body without a preflight. So a request that changes something is refused if it comes from a page of another
//! origin. Origins in `cors_origins` and those of the members are exempt from both rules. Programs other than browsers
//! send no `Origin` and are not affected.
//!
//! An open node on loopback also refuses browsers that have reached it under a foreign name ([`OwnNames`]).
//!
//! MQTT over WebSocket begins with a GET and has a rule of its own, `websocket_origins`.

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD,
    HOST, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_security::OwnNames;
use banyan_settings::PageOrigin;

use super::respond::problem::Failure;
use super::{Http, couch};

/// Methods that pages of listed origins may use.
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, PUT, PATCH, POST, DELETE, COPY");
/// Request headers that such pages may set, in addition to those that browsers always allow.
const REQUEST_HEADERS: HeaderValue = HeaderValue::from_static(
    "Authorization, Content-Type, If-Match, If-None-Match, Last-Event-ID, Banyan-Timestamp, Banyan-Expiry, \
     Banyan-Expires, Banyan-Verbatim, Banyan-User-Property, Idempotency-Key, \
     Content-Encoding, Destination, traceparent, tracestate",
);
/// Response headers that such pages may read, in addition to those that browsers always expose.
const RESPONSE_HEADERS: HeaderValue = HeaderValue::from_static(
    "ETag, Retry-After, Allow, Banyan-Revision, Banyan-As-Of, Banyan-Created-Revision, Banyan-Timestamp, Banyan-Expires, \
     Banyan-Publisher, Banyan-User-Property, Banyan-Staleness, Banyan-Digest, Banyan-Data-Digest, Banyan-Ignored, \
     Banyan-User",
);
/// Seconds that a browser may cache the response to a preflight. Chromium's maximum.
const PREFLIGHT_MAX_AGE_S: HeaderValue = HeaderValue::from_static("7200");

/// The web page that has sent a request, if its origin is listed.
pub(super) struct Page {
    listed: Option<HeaderValue>,
    allows_credentials: bool,
}

impl Page {
    /// Applies both rules to `request`. Also returns the response if the request must not reach its route.
    pub(super) fn judge(http: &Http, request: &Request) -> (Self, Option<Response>) {
        let origins = &http.settings.cors_origins;
        let headers = request.headers();
        // In an open cluster `*` would give every page that a user opens full access.
        let is_secure = http.service.authenticator().rules().are_enforced();
        let listed = headers
            .get(ORIGIN)
            .filter(|_| {
                is_listed(headers, origins, is_secure)
                    || is_listed(headers, &http.service.load_statistics().member_origins(), is_secure)
            })
            .cloned();
        // PouchDB sends all requests with credentials. `*` does not extend to them.
        let allows_credentials = couch::serves(request.uri().path())
            && (is_listed(headers, origins, false)
                || is_listed(headers, &http.service.load_statistics().member_origins(), false));
        let is_preflight =
            request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
        let is_open = !is_secure && !http.service.authenticator().requires_credentials();
        let names = request.extensions().get::<OwnNames>();
        let foreign_host = names.filter(|_| is_open && listed.is_none()).and_then(|names| {
            names.foreign_host(request.version(), headers, || {
                http.service.load_statistics().member_origins()
            })
        });
        let response = if let Some(host) = foreign_host {
            Some(host_refusal(&host).into_response())
        } else if listed.is_some() && is_preflight {
            Some(preflight())
        } else if !request.method().is_safe() && listed.is_none() && !is_own_page(headers) {
            Some(refusal(headers).into_response())
        } else {
            None
        };
        (
            Self {
                listed,
                allows_credentials,
            },
            response,
        )
    }

    /// Whether the cookies among `headers` count. Browsers add them also to the requests of foreign pages.
    pub(super) fn may_use_cookies(&self, headers: &HeaderMap) -> bool {
        self.allows_credentials || is_own_page(headers)
    }

    /// Lets the page read the response with `headers`.
    pub(super) fn annotate(self, headers: &mut HeaderMap) {
        headers.append(VARY, HeaderValue::from_static("Origin"));
        if let Some(origin) = self.listed {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, RESPONSE_HEADERS);
            if self.allows_credentials {
                headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
            }
        }
    }
}

/// The response to a preflight.
fn preflight() -> Response {
    let headers = [
        (ACCESS_CONTROL_ALLOW_METHODS, METHODS),
        (ACCESS_CONTROL_ALLOW_HEADERS, REQUEST_HEADERS),
        (ACCESS_CONTROL_MAX_AGE, PREFLIGHT_MAX_AGE_S),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

fn refusal(headers: &HeaderMap) -> Failure {
    let origin = headers.get(ORIGIN).map_or("", |origin| origin.to_str().unwrap_or("?"));
    Failure::new(
        ProblemKind::OriginNotAllowed,
        format!(
            "The request comes from a page of another origin ({origin}), and such pages may not change anything. To allow \
             it, list the origin in the setting cors_origins."
        ),
    )
}

fn host_refusal(host: &str) -> Failure {
    Failure::new(
        ProblemKind::OriginNotAllowed,
        format!(
            "This node is open and listens on loopback, so it accepts browsers only under IP addresses, localhost and the names \
             in its settings. If {host} is your name for it, list http://{host} in the setting cors_origins."
        ),
    )
}

/// The origins of the page that sends the request; `None` for one that cannot be listed, such as `null`.
fn origins_sent(headers: &HeaderMap) -> impl Iterator<Item = Option<PageOrigin>> {
    let sent = headers.get_all(ORIGIN).iter();
    sent.map(|origin| origin.to_str().ok().and_then(PageOrigin::parse))
}

fn is_listed(headers: &HeaderMap, listed: &[PageOrigin], is_secure: bool) -> bool {
    let listed = || listed.iter().filter(|listed| is_secure || !listed.is_any());
    let is_listed = |origin: PageOrigin| listed().any(|listed| listed.includes(&origin));
    origins_sent(headers).all(|origin| origin.is_some_and(is_listed))
}

/// Whether the request comes from no page, or from a page served by this node or by the proxy in front of it.
pub(super) fn is_own_page(headers: &HeaderMap) -> bool {
    // No page can set this header, nor `X-Forwarded-Host` without a preflight.
    if headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin") {
        return true;
    }
    let hosts = || {
        let hosts = headers.get_all(HOST).iter().chain(headers.get_all("x-forwarded-host"));
        hosts
            .filter_map(|hosts| hosts.to_str().ok())
            .flat_map(|hosts| hosts.split(','))
            .map(str::trim)
    };
    let is_own = |origin: PageOrigin| hosts().any(|host| origin.is_served_at(host));
    origins_sent(headers).all(|origin| origin.is_some_and(is_own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_pages_are_told_from_foreign_ones() {
        for (sent, is_own) in [
            (&[][..], true),
            (&[("host", "db:8080")], true),
            (&[("host", "db:8080"), ("origin", "http://db:8080")], true),
            (&[("host", "db:8080"), ("origin", "http://db:3000")], false),
            (&[("host", "db:8080"), ("origin", "null")], false),
            (
                &[
                    ("host", "db:8080"),
                    ("origin", "null"),
                    ("sec-fetch-site", "same-origin"),
                ],
                true,
            ),
            (
                &[
                    ("host", "db:8080"),
                    ("origin", "http://db:3000"),
                    ("sec-fetch-site", "same-site"),
                ],
                false,
            ),
            (
                &[
                    ("host", "10.0.0.1:8080"),
                    ("origin", "https://db.example"),
                    ("x-forwarded-host", "db.example"),
                ],
                true,
            ),
            (
                &[
                    ("host", "10.0.0.1:8080"),
                    ("origin", "https://db.example"),
                    ("x-forwarded-host", "a.example, db.example"),
                ],
                true,
            ),
            (
                &[
                    ("host", "db:8080"),
                    ("origin", "http://db:8080"),
                    ("origin", "http://evil.example"),
                ],
                false,
            ),
        ] {
            let mut headers = HeaderMap::new();
            for (name, value) in sent {
                headers.append(*name, HeaderValue::from_static(value));
            }
            assert_eq!(is_own_page(&headers), is_own, "{sent:?}");
        }
    }
}
