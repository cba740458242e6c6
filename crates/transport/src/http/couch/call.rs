//! A request of the CouchDB protocol.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::AsHeaderName;
use axum::http::{HeaderMap, Method, Uri};
use banyan_api::problem::ProblemKind;
use banyan_core::sync::Rev;
use banyan_couch::Shown;
use banyan_outbound::spool::{Folder, Patience, Spool, SpoolError};
use serde::de::DeserializeOwned;

use super::error::{CouchError, Result};
use super::memory::Memory;
use super::scope::Scope;
use crate::http::Http;
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::request::query::{NOT_DECODABLE, Query, percent_decode};
use crate::request::refuse_array;

/// The one method of CouchDB that HTTP lacks.
pub(super) const COPY: &str = "COPY";

/// Most values in a body with parameters.
const VALUES_MAX: usize = 100_000;
/// Memory of a parsed value in addition to its text, bytes.
pub(super) const VALUE_BYTES: usize = 64;

/// A request without its path.
pub(super) struct Call {
    /// `GET` also for `HEAD`.
    pub(super) method: &'static str,
    pub(super) query: Query,
    uri: Uri,
    headers: HeaderMap,
    /// The lock only makes it `Sync`.
    body: parking_lot::Mutex<Body>,
}

/// The decoded segments of `path` after `/couch`.
pub(super) fn segments(path: &str) -> Result<Vec<String>> {
    let decode = |segment| {
        let bytes = percent_decode(segment).ok_or_else(|| CouchError::bad_request(NOT_DECODABLE))?;
        String::from_utf8(bytes).map_err(|_| CouchError::bad_request("the path is not UTF-8"))
    };
    path.trim_end_matches('/').split('/').skip(2).map(decode).collect()
}

/// The commas of `json` outside of its strings.
fn count_commas(json: &[u8]) -> usize {
    let (mut bytes, mut is_quoted, mut count) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => _ = bytes.next(),
            b',' if !is_quoted => count += 1,
            _ => {}
        }
    }
    count
}

impl Call {
    pub(super) fn of(request: Request) -> Result<Self> {
        let (parts, body) = request.into_parts();
        // Of two parameters with one name, CouchDB takes the last.
        let reversed = parts
            .uri
            .query()
            .map(|query| Vec::from_iter(query.rsplit('&')).join("&"));
        Ok(Self {
            method: match parts.method {
                Method::PUT => "PUT",
                Method::POST => "POST",
                Method::DELETE => "DELETE",
                _ if parts.method == COPY => COPY,
                _ => "GET",
            },
            query: Query::parse_any(reversed.as_deref())?,
            uri: parts.uri,
            headers: parts.headers,
            body: body.into(),
        })
    }

    pub(super) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The names in the URL, in order.
    pub(super) fn parameter_names(&self) -> impl Iterator<Item = &str> {
        let pairs = self.uri.query().unwrap_or_default().split('&');
        pairs.filter_map(|pair| pair.split('=').next())
    }

    /// A parameter that is `false` by default.
    pub(super) fn flag(&self, name: &str) -> Result<bool> {
        Ok(self.query.flag(name, false)?)
    }

    /// A parameter that is JSON.
    pub(super) fn json_parameter<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let parsed = self.query.get(name).map(serde_json::from_str).transpose();
        Ok(parsed.map_err(|error| Failure::parameter(name, format_args!("invalid JSON: {error}.")))?)
    }

    /// The parameter `rev`.
    pub(super) fn rev(&self) -> Result<Option<Rev>> {
        Ok(self.query.get("rev").map(str::parse).transpose()?)
    }

    /// A parameter that is a JSON array of revisions.
    pub(super) fn revs(&self, name: &str) -> Result<Option<Vec<Rev>>> {
        let parse = |texts: Vec<String>| texts.iter().map(|text| Ok(text.parse()?)).collect();
        self.json_parameter(name)?.map(parse).transpose()
    }

    /// The optional members of documents.
    pub(super) fn shown(&self) -> Result<Shown> {
        let (meta, atts_since) = (self.flag("meta")?, self.revs("atts_since")?);
        Ok(Shown {
            revs: self.flag("revs")?,
            revs_info: meta || self.flag("revs_info")?,
            conflicts: meta || self.flag("conflicts")?,
            deleted_conflicts: meta || self.flag("deleted_conflicts")?,
            attachments: atts_since.is_some() || self.flag("attachments")?,
            short_revs: self.flag("short_revs")?,
            atts_since: atts_since.unwrap_or_default(),
        })
    }

    /// Receives a body with documents. Only clients that may write can send more than fits into memory.
    pub(super) async fn documents(&self, scope: &Scope) -> Result<Spool> {
        let overflow = scope.require_some_write().map(|()| Folder::of(&scope.http.service));
        self.receive(&scope.http, overflow).await
    }

    /// Receives a body that must fit into memory.
    pub(super) async fn small_body(&self, http: &Http) -> Result<Spool> {
        let too_large = Failure::new(
            ProblemKind::PayloadTooLarge,
            "The request has more than 8 MiB. Shorten it.",
        );
        self.receive(http, Err(too_large)).await
    }

    /// Receives a JSON body with parameters. An empty one is `{}`. Keep the memory as long as the result.
    pub(super) async fn json<T: DeserializeOwned>(&self, http: &Caller) -> Result<(T, Memory)> {
        let too_large = Failure::new(
            ProblemKind::PayloadTooLarge,
            "The request has more than 8 MiB, or 100,000 values. Split it.",
        );
        let spool = self.receive(http, Err(too_large.clone())).await?;
        let bytes = spool.read(spool.all())?;
        let values = count_commas(&bytes);
        if values >= VALUES_MAX {
            return Err(too_large.into());
        }
        refuse_array(&bytes)?;
        let memory = Memory::for_request(http, bytes.len() + values * VALUE_BYTES)?;
        match serde_json::from_slice(if bytes.is_empty() { b"{}" } else { &bytes }) {
            Ok(parsed) => Ok((parsed, memory)),
            Err(error) => Err(CouchError::bad_request(format!("invalid JSON: {error}"))),
        }
    }

    async fn receive(&self, http: &Http, overflow: std::result::Result<Folder, Failure>) -> Result<Spool> {
        let overflow = overflow.map_err(|Failure(problem)| SpoolError {
            kind: problem.kind().unwrap_or(ProblemKind::Internal),
            detail: problem.detail,
        });
        let body = std::mem::take(&mut *self.body.lock());
        Spool::new(overflow)
            .receive(
                body,
                self.header("content-encoding"),
                Patience::Request(http.settings.body_timeout),
            )
            .await
            .map_err(CouchError::from)
    }
}
