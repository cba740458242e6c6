//! HTTP requests to the first node of a cluster.

use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use ureq::http::{Request, Response};

/// Time for a response of a crowded node on a crowded machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Sends one request.
pub fn send(cluster: &Cluster, method: &str, path: &str, body: &str) -> Response<String> {
    let agent = banyan_testing::http_client(Some(PATIENCE));
    let request = Request::builder().method(method).uri(cluster.url(0, path));
    let response = match body {
        "" => agent.run(request.body(()).expect("a request")),
        _ => agent.run(
            request
                .header("content-type", "application/json")
                .body(body)
                .expect("a request"),
        ),
    };
    let (parts, mut body) = response
        .unwrap_or_else(|error| panic!("{method} {path}: {error}"))
        .into_parts();
    let text = body.with_config().limit(u64::MAX).read_to_string();
    Response::from_parts(parts, text.unwrap_or_else(|error| panic!("{method} {path}: {error}")))
}

/// Repeats a request while the answer is 408 or has `Retry-After`, and returns the body of its success.
pub fn send_until_served(cluster: &Cluster, method: &str, path: &str, body: &str) -> String {
    let response = wait::until(path, PATIENCE, || {
        Some(send(cluster, method, path, body))
            .filter(|response| response.status() != 408 && !response.headers().contains_key("retry-after"))
    });
    assert!(response.status().is_success(), "{method} {path}: {response:?}");
    response.into_body()
}
