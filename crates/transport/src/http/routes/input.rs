//! Input that a route does not take, in a request that changes something: headers, query parameters and bodies.
//!
//! It is refused if the client has probably meant something that the route would otherwise not do, such as a condition or a dry
//! run. The rest is named in the response header `Banyan-Ignored`.

use std::collections::BTreeMap;

use axum::body::{Body, HttpBody};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName};
use banyan_core::spelling;
use serde::de::IgnoredAny;

use crate::http::Http;
use crate::http::extract::body;
use crate::http::openapi::Description;
use crate::http::respond::problem::Failure;
use crate::request::names;

/// Largest unwanted body whose names are examined, bytes.
const EXAMINED_BYTES_MAX: usize = 64 * 1024;

/// The headers that describe a write, each with the member of a message that has its meaning.
const HEADERS: [(&str, &str); 8] = [
    ("Banyan-Timestamp", "timestamp"),
    ("Banyan-Expiry", "expiry_s"),
    ("Banyan-Expires", "expires_at"),
    ("Banyan-User-Property", "user_properties"),
    ("If-Match", "if_revision"),
    ("If-None-Match", "if_absent"),
    ("Idempotency-Key", "write_id"),
    (banyan_api::VERBATIM_HEADER, ""),
];

/// The input that a route takes.
pub(super) struct Taken {
    headers: Vec<&'static str>,
    parameters: Vec<&'static str>,
    has_body: bool,
    /// Whether it is the route of transactions, whose body has all that headers describe elsewhere.
    is_transaction: bool,
}

/// Checks the input before the handler runs. Returns the names of what has no effect.
pub(super) async fn check(taken: &Taken, http: &Http, parts: &Parts, body: &mut Body) -> Result<Vec<String>, Failure> {
    taken.check_parameters(parts.uri.query().unwrap_or_default())?;
    let mut ignored = taken.check_headers(&parts.headers)?;
    if !taken.has_body && !body.is_end_stream() {
        let unwanted = Box::pin(body::read(http, &parts.headers, std::mem::take(body))).await?;
        if taken.check_body(&unwanted)? {
            ignored.push("body");
        }
    }
    Ok(names::listed(ignored))
}

/// The header with the meaning of the member of a message that `name` was meant to be.
fn meant_header(name: &str) -> Option<&'static str> {
    let member = match names::meant_member(name)? {
        "timestamp_us" => "timestamp",
        "if_present" => "if_revision",
        member => member,
    };
    HEADERS
        .into_iter()
        .find(|(_, same)| *same == member)
        .map(|(header, _)| header)
}

impl Taken {
    pub(super) fn of(path: &str, description: &Description, has_entity_tags: bool) -> Self {
        let (mut headers, parameters) = (description.names_in("header"), description.names_in("query"));
        if has_entity_tags {
            headers.extend(["If-Match", "If-None-Match"]);
        }
        // These handlers observe or refuse the headers, depending on method and parameters.
        if path.starts_with("/v1/topics") {
            headers.extend(["Banyan-Timestamp", "Banyan-User-Property", banyan_api::VERBATIM_HEADER]);
        }
        Self {
            headers,
            parameters,
            has_body: description.has_body(),
            is_transaction: path == "/v1/transactions",
        }
    }

    fn takes(&self, header: &str) -> bool {
        self.headers.iter().any(|taken| taken.eq_ignore_ascii_case(header))
    }

    /// The way to write what `name` was meant to be, if this route has one.
    fn advice(&self, name: &str) -> Option<String> {
        if let Some(parameter) = spelling::meant(name, self.parameters.iter().copied()) {
            return Some(format!("write the query parameter {parameter}."));
        }
        let header = meant_header(name).filter(|header| self.takes(header))?;
        Some(format!("write the header {header}."))
    }

    /// Adds the right spelling to the refusal of an unknown parameter. The handler refuses the others.
    fn check_parameters(&self, query: &str) -> Result<(), Failure> {
        let unknown = names_in_form(query).filter(|name| !self.parameters.contains(name));
        unknown
            .take(names::EXAMINED_MAX)
            .find_map(|name| {
                Some(Failure::parameter(
                    name,
                    format_args!("unknown parameter; {}", self.advice(name)?),
                ))
            })
            .map_or(Ok(()), Err)
    }

    /// Returns the headers that have no effect.
    fn check_headers<'a>(&self, headers: &'a HeaderMap) -> Result<Vec<&'a str>, Failure> {
        let mut ignored = Vec::new();
        for name in headers.keys().map(HeaderName::as_str).filter(|name| !self.takes(name)) {
            let bare = name.strip_prefix("x-").unwrap_or(name);
            let is_ours = bare.starts_with("banyan");
            if HEADERS.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)) {
                self.check_known_header(name)?;
            } else if matches!(name, "if-modified-since" | "if-unmodified-since" | "if-range") {
                // RFC 9110 §13.1.3 to §13.1.5 require that they are ignored.
            } else if name == "banyan-revision" {
                // A copy of the headers of a response has it.
            } else if is_ours || bare.starts_with("if-") {
                let unprefixed = bare.trim_start_matches("banyan").trim_start_matches(['-', '_']);
                let advice = self.advice(unprefixed).or_else(|| {
                    names::is_restriction(unprefixed).then(|| "this call does not have it; remove it.".to_owned())
                });
                if let Some(advice) = advice {
                    return Err(Failure::header(name, format_args!("unknown header; {advice}")));
                }
            } else if !matches!(
                bare,
                "idempotency-key" | "write-id" | "timestamp" | "expiry" | "dry-run"
            ) {
                continue;
            }
            ignored.push(name);
        }
        Ok(ignored)
    }

    /// Refuses a header of other routes unless it is safe to ignore.
    fn check_known_header(&self, name: &str) -> Result<(), Failure> {
        match name {
            "if-none-match" => Err(Failure::header(
                name,
                "this call has no such condition; remove the header.",
            )),
            "if-match" | "banyan-timestamp" | "banyan-expiry" | "banyan-expires" | "banyan-user-property"
                if self.is_transaction =>
            {
                Err(Failure::header(
                    name,
                    r#"does not apply to a transaction. Write conditions into "if", and expiry_s and user_properties into each operation."#,
                ))
            }
            _ => Ok(()),
        }
    }

    /// Checks the body of a route that has none, as JSON object or as form. Returns whether it has any content.
    fn check_body(&self, body: &[u8]) -> Result<bool, Failure> {
        if body.len() > EXAMINED_BYTES_MAX {
            return Err(Failure::body("This call has no body. Remove it."));
        }
        let text = String::from_utf8_lossy(body);
        let text = text.trim_start_matches('\u{feff}').trim();
        let members = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(text);
        let sent: Vec<&str> = match &members {
            Ok(members) => members.keys().map(String::as_str).collect(),
            Err(_) if text == "null" => Vec::new(),
            Err(_) => names_in_form(text).collect(),
        };
        for name in sent.iter().take(names::EXAMINED_MAX) {
            let advice = self
                .advice(name)
                .or_else(|| names::is_restriction(name).then(|| "remove it.".to_owned()));
            if let Some(advice) = advice {
                let name = names::shortened(name);
                return Err(Failure::body(format!(
                    "This call has no body, so `{name}` would be ignored: {advice}"
                )));
            }
        }
        Ok(!sent.is_empty())
    }
}

fn names_in_form(text: &str) -> impl Iterator<Item = &str> {
    let pairs = text.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').map_or(pair, |(name, _)| name))
}
