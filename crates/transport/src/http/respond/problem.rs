//! Error responses: `application/problem+json`. The kind depends on what the client should do next.

use axum::http::header::{ACCEPT_ENCODING, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use banyan_api::PROBLEM_JSON;
use banyan_api::problem::ProblemKind;

pub(crate) use crate::request::failure::{Failure, topic_not_found};

/// Suggested delay before a retry, seconds: by then an election is over.
const RETRY_AFTER_S: u64 = 1;

/// What handlers return.
pub(crate) type Answer = Result<Response, Failure>;

impl Failure {
    /// An invalid request header.
    pub(crate) fn header(name: &str, detail: impl std::fmt::Display) -> Self {
        Self::new(ProblemKind::InvalidHeader, format!("Header {name}: {detail}"))
    }

    /// The feed no longer contains changes as old as the reader's cursor.
    pub(crate) fn since_too_old(oldest: String) -> Self {
        let mut failure = Self::new(
            ProblemKind::SinceTooOld,
            "Changes since this cursor are incomplete: older deletions are no longer kept, or the cluster was restored \
             or recovered. Read the state again (list, or since=0) and continue from there.",
        );
        failure.0.oldest = Some(oldest);
        failure
    }

    /// The reader's cursor has a revision that this cluster has not reached.
    pub(crate) fn since_in_future(revision: u64, latest: u64, oldest: String) -> Self {
        let mut failure = Self::since_too_old(oldest);
        failure.0.detail = format!(
            "Revision {revision} is in the future: this cluster is at revision {latest}. The cursor may belong to another \
             cluster. Read the state again (list, or since=0) and continue from there."
        );
        failure
    }

    /// Whether the cause is this node and not the request: a later attempt, or another node, may succeed.
    pub(crate) fn is_caused_by_node(&self) -> bool {
        self.0.status >= 500 || self.0.status == StatusCode::TOO_MANY_REQUESTS.as_u16()
    }
}

/// The client has no session.
pub(crate) fn session_not_found() -> Failure {
    Failure::new(
        ProblemKind::SessionNotFound,
        "The client never connected, its session has ended, or it needs the parameter `tenant`. List the sessions with GET /v1/sessions.",
    )
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, self.to_json()).into_response();
        response
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        if status == StatusCode::SERVICE_UNAVAILABLE || status == StatusCode::TOO_MANY_REQUESTS {
            response
                .headers_mut()
                .insert(RETRY_AFTER, self.0.retry_after_s.unwrap_or(RETRY_AFTER_S).into());
        }
        // RFC 6750 §3. Never `Basic`, for which browsers open a login window.
        if status == StatusCode::UNAUTHORIZED {
            let is_invalid = self.0.kind() == Some(ProblemKind::InvalidCredentials);
            let challenge = match is_invalid {
                true => r#"Bearer realm="banyan", error="invalid_token""#,
                false => r#"Bearer realm="banyan""#,
            };
            response
                .headers_mut()
                .insert(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        // RFC 9110 §12.5.3: the reason is always the encoding.
        if status == StatusCode::UNSUPPORTED_MEDIA_TYPE {
            response
                .headers_mut()
                .insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        }
        // For `couch::translate`.
        response.extensions_mut().insert(self.0);
        response
    }
}

/// The response to an unknown path.
pub(crate) fn route_not_found(uri: &Uri) -> Failure {
    Failure::new(
        ProblemKind::RouteNotFound,
        format!(
            "The path {} does not exist. Topics are at /v1/topics/TOPIC, lists at /v1/topics?filter=FILTER; /docs describes all paths.",
            uri.path()
        ),
    )
}

/// The response to a method that a path does not support. The router adds `Allow`.
pub(crate) fn method_not_allowed(method: &Method, uri: &Uri) -> Failure {
    Failure::new(
        ProblemKind::MethodNotAllowed,
        format!("{} does not support {method}.", uri.path()),
    )
}

#[cfg(test)]
mod tests {
    use banyan_core::state::Outcome;
    use banyan_security::Access;
    use banyan_service::ProposeError;

    use super::*;

    #[test]
    fn what_may_have_happened_is_told_from_what_cannot_have() {
        let unavailable =
            Failure::not_written(&Access::free(), ProposeError::Unavailable("no leader".to_owned())).into_response();
        assert_eq!(unavailable.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(unavailable.headers().contains_key(RETRY_AFTER));
        let unknown =
            Failure::not_written(&Access::free(), ProposeError::Unknown("no answer".to_owned())).into_response();
        assert_eq!(unknown.status(), StatusCode::GATEWAY_TIMEOUT);
        assert!(!unknown.headers().contains_key(RETRY_AFTER));
        let late = Failure::of_outcome(&Outcome::TooLate).into_response();
        assert_eq!(late.status(), StatusCode::SERVICE_UNAVAILABLE);
    }

    #[test]
    fn problems_have_their_media_type() {
        let response = topic_not_found().into_response();
        assert_eq!(response.headers().get(CONTENT_TYPE).unwrap(), PROBLEM_JSON);
        assert_eq!(response.status(), StatusCode::NOT_FOUND);
    }
}
