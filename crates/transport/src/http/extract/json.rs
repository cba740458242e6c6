//! Request bodies that are one JSON object.

use std::marker::PhantomData;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::http::HeaderMap;
use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::body;
use crate::http::Http;
use crate::http::routes::RouteState;
use crate::request::failure::Failure;

/// A body that should be a `T`. It is read on demand, so the handler can check rights and names first.
pub(in crate::http) struct JsonBody<T> {
    http: Http,
    headers: HeaderMap,
    body: Body,
    expected: PhantomData<fn() -> T>,
}

impl<T> FromRequest<RouteState> for JsonBody<T> {
    type Rejection = !;

    async fn from_request(request: Request, state: &RouteState) -> Result<Self, !> {
        let (parts, body) = request.into_parts();
        Ok(Self {
            http: state.http.clone(),
            headers: parts.headers,
            body,
            expected: PhantomData,
        })
    }
}

impl<T: DeserializeOwned> JsonBody<T> {
    /// The body of a request that another one contains.
    pub(in crate::http) fn of(http: &Http, json: Bytes) -> Self {
        Self {
            http: http.clone(),
            headers: HeaderMap::new(),
            body: json.into(),
            expected: PhantomData,
        }
    }

    pub(in crate::http) async fn read(self) -> Result<T, Failure> {
        parse(&self.bytes().await?)
    }

    /// As [`read`](Self::read), and an empty body stands for `{}`.
    pub(in crate::http) async fn read_optional(self) -> Result<T, Failure> {
        let json = self.bytes().await?;
        parse(if json.is_empty() { b"{}" } else { &json })
    }

    /// As [`read`](Self::read), and the refusal of invalid JSON advises the client to write `form`.
    pub(in crate::http) async fn read_with_advice(self, form: &str) -> Result<T, Failure> {
        let parsed = serde_json::from_slice(&self.bytes().await?);
        parsed.map_err(|error| Failure::body(format!("{error}. Write {form}.")))
    }

    async fn bytes(self) -> Result<Bytes, Failure> {
        body::read_object(&self.http, &self.headers, self.body).await
    }
}

/// Parses a body that has a lower limit than a packet.
pub(in crate::http) fn parse_up_to<T: DeserializeOwned>(json: &[u8], bytes_max: usize) -> Result<T, Failure> {
    match json.len() <= bytes_max {
        true => parse(json),
        false => Err(Failure::body(format!("Write at most {bytes_max} bytes."))),
    }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(json).map_err(|error| Failure::body(format!("{error}.")))
}
