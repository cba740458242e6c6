//! `POST /v1/transactions`: several reads and writes at one revision.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;

use crate::http::access::Caller;
use crate::http::extract::body;
use crate::http::respond::problem::Answer;
use crate::request::transaction;

pub(crate) async fn post(http: Caller, headers: HeaderMap, body: Body) -> Answer {
    let body = body::read(&http, &headers, body).await?;
    let (transaction, layout) = transaction::prepare(&http.requester(), &body).await?;
    let outcome = http.transact(transaction).await?;
    let answer = layout.answer(&http.access, &outcome, usize::MAX)?;
    Ok(([(CONTENT_TYPE, "application/json")], answer).into_response())
}
