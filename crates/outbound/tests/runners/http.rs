//! The HTTP of the fake webhook and the fake database.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;

use crate::cluster::Cluster;

/// Lets `answer` serve the connections of the nodes of `cluster`.
pub fn serve<F: Future<Output = Response> + Send + 'static>(
    cluster: &Cluster,
    answer: impl Fn(Request) -> F + Clone + Send + 'static,
) {
    cluster.serve(move |stream| {
        let answer = answer.clone();
        let service = service_fn(move |request: Request<Incoming>| answer(request.map(Body::new)).map(Ok::<_, !>));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    });
}

/// The body as JSON; `null` if it is empty.
pub async fn json_of(body: Body) -> Value {
    serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap_or_default()
}

pub fn response(status: u16, body: &str) -> Response {
    Response::builder().status(status).body(body.to_owned().into()).unwrap()
}

/// A response that demands a wait of `seconds`.
pub fn retry_after(status: u16, seconds: u32) -> Response {
    let mut response = response(status, "");
    response.headers_mut().insert("retry-after", seconds.into());
    response
}
