//! Requests from web pages: which origins may read responses (CORS), which may change anything, and which credentials count.
//!
//! A page is *foreign* unless this node has served it, or `cors_origins` or a member names its origin. A browser lets a foreign
//! page send a GET, send a POST with a text body, and open a WebSocket, all without a preflight. So for such a page:
//!
//! - a request that changes something is refused here, unless `*` covers it;
//! - the credentials that browsers add by themselves are removed: certificates, cookies and a cached `Basic`;
//! - the request gets an [`UnlistedPage`], by which its login is refused unless it proves a user.
//!
//! A browser that has reached the node under an unknown name ([`OwnNames`](banyan_security::OwnNames)) gets that mark too.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD,
    AUTHORIZATION, CONTENT_TYPE, HOST, ORIGIN, REFERER, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_runtime::net::Peer;
use banyan_security::{UnlistedName, UnlistedPage, is_from_browser};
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
     Banyan-User, Banyan-Partial, Banyan-Truncated",
);
/// Seconds that a browser may cache the response to a preflight. Chromium's maximum.
const PREFLIGHT_MAX_AGE_S: HeaderValue = HeaderValue::from_static("7200");
/// Longest origin or host name that an error text quotes, bytes.
const QUOTED_BYTES_MAX: usize = 256;

/// The web page that has sent a request, if any.
pub(super) struct Page {
    /// Its `Origin`, if it may read the response.
    listed: Option<HeaderValue>,
    allows_credentials: bool,
    is_foreign: bool,
}

impl Page {
    /// Applies the rules to `request`. Also returns the response if the request must not reach its route.
    pub(super) fn judge(http: &Http, request: &mut Request) -> (Self, Option<Response>) {
        let origins = &http.settings.cors_origins;
        let members = || http.service.load_statistics().member_origins();
        let (method, headers) = (request.method(), request.headers());
        let has_page = origins_sent(headers).next().is_some();
        let is_named = has_page && (is_listed(headers, origins) || is_listed(headers, &members()));
        let is_foreign = has_page && !is_named && !is_own_page(headers);
        let is_any_listed = origins.iter().any(PageOrigin::is_any);
        // While no rules apply, `*` would give every page that a user opens full access.
        let is_covered = is_any_listed
            && http.service.authenticator().rules().are_enforced()
            && origins_sent(headers).all(|origin| PageOrigin::parse(origin).is_some());
        let page = Self {
            listed: headers.get(ORIGIN).filter(|_| is_named || is_covered).cloned(),
            // PouchDB sends all requests with credentials. `*` does not extend to them.
            allows_credentials: is_named && couch::serves(request.uri().path()),
            is_foreign,
        };
        let is_preflight = method == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
        let response = match &page.listed {
            Some(_) if is_preflight => Some(preflight()),
            Some(_) if is_foreign && may_write_with_cached_login(method, headers) => {
                Some(login_refusal().into_response())
            }
            None if is_foreign && !method.is_safe() => Some(refusal(headers).into_response()),
            _ => None,
        };
        let name = if is_foreign {
            Some(UnlistedName::Origin(quoted(
                origins_sent(headers).last().unwrap_or_default(),
            )))
        } else if is_named {
            None
        } else {
            let host = http
                .settings
                .own_names
                .foreign_host(request.version(), headers, members);
            host.map(|host| UnlistedName::Host(quoted(&host)))
        };
        if let Some(name) = name {
            request
                .extensions_mut()
                .insert(Arc::new(UnlistedPage { name, is_any_listed }));
        }
        if is_foreign {
            page.remove_browser_credentials(request);
        }
        (page, response)
    }

    fn remove_browser_credentials(&self, request: &mut Request) {
        if let Some(peer) = request.extensions_mut().get_mut::<Peer>() {
            peer.certificate = None;
        }
        // A page that `*` covers may have set it. If the browser has, the page cannot read the response.
        if self.listed.is_none() && has_basic(request.headers()) {
            request.headers_mut().remove(AUTHORIZATION);
        }
    }

    /// Whether the cookies of the request count.
    pub(super) const fn may_use_cookies(&self) -> bool {
        !self.is_foreign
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
    let origin = quoted(origins_sent(headers).last().unwrap_or_default());
    Failure::new(
        ProblemKind::OriginNotAllowed,
        format!(
            "The request comes from a page of another origin ({origin}), and such pages may not change anything. To allow \
             it, list the origin in the setting cors_origins."
        ),
    )
}

fn login_refusal() -> Failure {
    Failure::new(
        ProblemKind::OriginNotAllowed,
        "A browser may have added Basic by itself to this POST of a page that only * covers. Send a token (Bearer) or the \
         Content-Type application/json, or list the origin in the setting cors_origins.",
    )
}

/// `text` as a part of an error text, which may become a string of MQTT.
fn quoted(text: &str) -> String {
    text.chars()
        .filter(char::is_ascii_graphic)
        .take(QUOTED_BYTES_MAX)
        .collect()
}

fn has_basic(headers: &HeaderMap) -> bool {
    begins_with(headers.get(AUTHORIZATION), "basic")
}

fn begins_with(value: Option<&HeaderValue>, start: &str) -> bool {
    let first = value.and_then(|value| value.as_bytes().trim_ascii_start().get(..start.len()));
    first.is_some_and(|first| first.eq_ignore_ascii_case(start.as_bytes()))
}

/// Other writes need a preflight, whose response forbids the browser to add credentials.
fn may_write_with_cached_login(method: &Method, headers: &HeaderMap) -> bool {
    method == Method::POST && has_basic(headers) && !begins_with(headers.get(CONTENT_TYPE), "application/json")
}

/// The origins of the page that sends the request, as text.
fn origins_sent(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let sent = headers
        .get_all(ORIGIN)
        .iter()
        .map(|origin| origin.to_str().unwrap_or("?"));
    sent.chain(embedding_origin(headers))
}

/// The origin of another site's page that loads the response as an image, a script or a frame, for which browsers send no `Origin`.
fn embedding_origin(headers: &HeaderMap) -> Option<&str> {
    let site = headers.get("sec-fetch-site")?;
    let is_link = headers.get("sec-fetch-dest").is_some_and(|target| target == "document");
    if site != "cross-site" && site != "same-site" || is_link || headers.contains_key(ORIGIN) {
        return None;
    }
    // A page can omit `Referer`, but not forge it.
    let referer = headers.get(REFERER).and_then(|referer| referer.to_str().ok());
    let origin = referer.and_then(|url| url.get(..url.match_indices('/').nth(2)?.0));
    Some(origin.unwrap_or("null"))
}

/// Whether `listed` names the origin of the page; `*` names none.
fn is_listed(headers: &HeaderMap, listed: &[PageOrigin]) -> bool {
    let is_listed = |origin: PageOrigin| listed.iter().any(|listed| !listed.is_any() && listed.includes(&origin));
    origins_sent(headers).all(|origin| PageOrigin::parse(origin).is_some_and(is_listed))
}

/// Whether the request comes from no page, or from a page served by this node or by the proxy in front of it.
fn is_own_page(headers: &HeaderMap) -> bool {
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
    // Paho sends the address of the node as its origin: with the port that a proxy may omit from `Host`, and IPv6 without brackets.
    let is_of_program = |origin: &str| {
        let authority = origin.split_once("://").map_or("", |(_, authority)| authority);
        let mut rests = hosts().filter_map(|host| authority.strip_prefix(host));
        rests.any(|rest| rest.is_empty() || rest.starts_with(':')) && !is_from_browser(headers)
    };
    origins_sent(headers).all(|origin| PageOrigin::parse(origin).is_some_and(is_own) || is_of_program(origin))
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
