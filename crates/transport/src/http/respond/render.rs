//! Responses with records.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_runtime::blocking;
pub(crate) use banyan_service::read::record::{Shown, item, payload, weight};
use serde::Serialize;

use super::problem::{Answer, Failure};

/// Number of items from which a response is made in the background, as this takes milliseconds.
const MANY_ITEMS: usize = 200;

/// Runs `render`, which renders `count` items.
pub(crate) async fn run<T: Send + 'static>(count: usize, render: impl FnOnce() -> T + Send + 'static) -> T {
    match count < MANY_ITEMS {
        true => render(),
        false => blocking::run_in_background(render).await,
    }
}

/// The response with what `make` returns, which contains `count` items.
pub(crate) async fn respond<T: Serialize>(count: usize, make: impl FnOnce() -> T + Send + 'static) -> Answer {
    respond_with(count, move || serde_json::to_vec(&make())).await
}

/// The response with the JSON that `encode` returns, which contains `count` items.
pub(crate) async fn respond_with(
    count: usize,
    encode: impl FnOnce() -> Result<Vec<u8>, serde_json::Error> + Send + 'static,
) -> Answer {
    let encoded = run(count, encode).await;
    let body = encoded.map_err(|error| Failure::new(ProblemKind::Internal, error.to_string()))?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// Appends `value` and a line end.
pub(crate) fn json_line<T: serde::Serialize>(value: &T, out: &mut Vec<u8>) -> Result<(), serde_json::Error> {
    serde_json::to_writer(&mut *out, value)?;
    out.push(b'\n');
    Ok(())
}
