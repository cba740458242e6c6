//! The path and query of a request, parsed as the table of routes describes them.
//!
//! Nothing is parsed until the handler calls for it, so the handler determines which of several faults is reported.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::Uri;
use axum::http::request::Parts;
use banyan_api::problem::ProblemKind;
use banyan_core::limits::JOB_NAME_BYTES_MAX;
use banyan_core::topic::TopicName;
use bytes::Bytes;

use crate::http::openapi::Description;
use crate::http::routes::RouteState;
use crate::request::failure::Failure;
use crate::request::query::{NOT_DECODABLE, Query, percent_decode};

/// The form of the path and query of one route.
pub(in crate::http) struct TargetSyntax {
    /// The path in front of its first placeholder.
    prefix: &'static str,
    /// Whether that placeholder is the whole rest of the path, instead of one segment.
    takes_rest: bool,
    /// The names of the query parameters.
    parameters: Vec<&'static str>,
    /// Those that may be repeated.
    repeated: Vec<&'static str>,
}

impl TargetSyntax {
    /// The syntax of `path` without query parameters.
    pub(in crate::http) fn of_path(path: &'static str) -> Self {
        let (prefix, placeholder) = path.split_once('{').unwrap_or((path, ""));
        Self {
            prefix,
            takes_rest: placeholder.starts_with('*'),
            parameters: Vec::new(),
            repeated: Vec::new(),
        }
    }

    pub(in crate::http) fn set_parameters(&mut self, description: &Description) {
        self.parameters = description.names_in("query");
        self.repeated = self
            .parameters
            .iter()
            .copied()
            .filter(|name| description.repeats(name))
            .collect();
    }

    pub(in crate::http) fn has_parameters(&self) -> bool {
        !self.parameters.is_empty()
    }

    /// Parses the query of `uri`, and refuses parameters that the route does not have.
    pub(in crate::http) fn query(&self, uri: &Uri) -> Result<Query, Failure> {
        self.query_among(uri, &self.parameters)
    }

    fn query_among(&self, uri: &Uri, allowed: &[&str]) -> Result<Query, Failure> {
        Query::parse_repeating(uri.query(), allowed, &self.repeated)
    }
}

/// The valid names of one kind of resource.
pub(in crate::http) struct NameRule {
    /// Whether the name is percent-decoded, once, before it is checked.
    pub(in crate::http) is_encoded: bool,
    pub(in crate::http) is_valid: fn(&str) -> bool,
    /// The answer to an invalid name.
    pub(in crate::http) refusal: fn() -> Failure,
}

/// The names of jobs and sinks.
pub(in crate::http) const JOB_NAME: NameRule = NameRule {
    is_encoded: false,
    is_valid: |name| {
        let is_plain = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
        (1..=JOB_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain) && !name.starts_with(['_', '-'])
    },
    refusal: || {
        let advice =
            format!("write up to {JOB_NAME_BYTES_MAX} lowercase letters and digits, with `_` or `-` after the first.");
        Failure::parameter("name", advice)
    },
};

/// The path and query of a request (RFC 9112 §3.2).
pub(in crate::http) struct RequestTarget {
    uri: Uri,
    syntax: Arc<TargetSyntax>,
}

impl FromRequestParts<RouteState> for RequestTarget {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, state: &RouteState) -> Result<Self, !> {
        Ok(Self {
            uri: parts.uri.clone(),
            syntax: Arc::clone(&state.syntax),
        })
    }
}

impl RequestTarget {
    /// The target of a request that another one contains.
    pub(in crate::http) const fn of(uri: Uri, syntax: Arc<TargetSyntax>) -> Self {
        Self { uri, syntax }
    }

    /// The query parameters. Refuses those that the route does not have.
    pub(in crate::http) fn query(&self) -> Result<Query, Failure> {
        self.syntax.query(&self.uri)
    }

    /// As [`query`](Self::query), for a request to which only the parameters `allowed` apply.
    pub(in crate::http) fn query_among(&self, allowed: &[&str]) -> Result<Query, Failure> {
        self.syntax.query_among(&self.uri, allowed)
    }

    /// The names of the route's query parameters.
    pub(in crate::http) fn parameters(&self) -> &[&'static str] {
        &self.syntax.parameters
    }

    /// The name in the path.
    pub(in crate::http) fn name(&self, rule: &NameRule) -> Result<String, Failure> {
        let name = match rule.is_encoded {
            true => percent_decode(self.placeholder()).and_then(|name| String::from_utf8(name).ok()),
            false => Some(self.placeholder().to_owned()),
        };
        name.filter(|name| (rule.is_valid)(name)).ok_or_else(rule.refusal)
    }

    /// The topic in the path, percent-decoded once. `%2F` is a level separator like `/`; `..` is a level like any other.
    pub(in crate::http) fn topic(&self) -> Result<TopicName, Failure> {
        let decoded = percent_decode(self.placeholder());
        let decoded = decoded.ok_or_else(|| Failure::new(ProblemKind::InvalidTopic, NOT_DECODABLE))?;
        Ok(TopicName::from_utf8(Bytes::from(decoded))?)
    }

    /// The still encoded text at the first placeholder of the route's path; empty if it has none.
    fn placeholder(&self) -> &str {
        let rest = self.uri.path().strip_prefix(self.syntax.prefix).unwrap_or_default();
        match self.syntax.takes_rest {
            true => rest,
            false => rest.split_once('/').map_or(rest, |(segment, _)| segment),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_is_a_segment_or_the_rest() {
        for (route, uri, text) in [
            ("/v1/views/{name}", "/v1/views/a%2Fb?limit=1", "a%2Fb"),
            ("/v1/views/{name}/rows", "/v1/views/rooms/rows", "rooms"),
            ("/v1/topics/{*topic}", "/v1/topics//a/b/", "/a/b/"),
            ("/v1/topics/", "/v1/topics/", ""),
        ] {
            let target = RequestTarget {
                uri: Uri::from_static(uri),
                syntax: Arc::new(TargetSyntax::of_path(route)),
            };
            assert_eq!(target.placeholder(), text, "{uri}");
        }
    }
}
