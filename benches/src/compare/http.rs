//! Single HTTP requests, such as those that find the leader of a cluster.

use std::time::Duration;

use banyan_api::cluster::ClusterStatus;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Time for one answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than a node lets a request wait for a view.
const API_TIMEOUT: Duration = Duration::from_secs(30);

/// The HTTP API of a Banyan node.
pub(super) struct Api {
    address: String,
    /// Lines of the request's head.
    headers: String,
}

impl Api {
    pub(super) fn of(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            headers: String::new(),
        }
    }

    /// The same, with the rights of `token`.
    pub(super) fn with(&self, token: &str) -> Self {
        Self {
            headers: format!("Authorization: Bearer {token}\r\n"),
            ..Self::of(&self.address)
        }
    }

    /// The same, with the rights of `user`.
    pub(super) fn as_user(&self, user: &str, password: &str) -> Self {
        let credentials = banyan_api::record::encode_base64(format!("{user}:{password}").as_bytes());
        Self {
            headers: format!("Authorization: Basic {credentials}\r\n"),
            ..Self::of(&self.address)
        }
    }

    pub(super) async fn get(&self, path: &str) -> Result<String, String> {
        self.fetch("GET", path, "", API_TIMEOUT).await
    }

    pub(super) async fn put(&self, path: &str, body: &Value) -> Result<(), String> {
        self.fetch("PUT", path, &body.to_string(), API_TIMEOUT).await.map(drop)
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Value, String> {
        let answer = self.fetch("POST", path, &body.to_string(), API_TIMEOUT).await?;
        serde_json::from_str(&answer).map_err(|error| format!("POST {path}: {error}"))
    }

    async fn fetch(&self, method: &str, path: &str, body: &str, patience: Duration) -> Result<String, String> {
        let Self { address, headers } = self;
        let failed = |error: &dyn std::fmt::Display| format!("{method} http://{address}{path}: {error}");
        let exchange = async {
            let mut stream = TcpStream::connect(address).await?;
            let length = body.len();
            let request = format!(
                "{method} {path} HTTP/1.0\r\nHost: {address}\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
            );
            stream.write_all(request.as_bytes()).await?;
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).await?;
            Ok::<_, std::io::Error>(answer)
        };
        let answer = timeout(patience, exchange).await.map_err(|error| failed(&error))?;
        let answer = answer.map_err(|error| failed(&error))?;
        let body = successful_body(&answer).ok_or_else(|| failed(&String::from_utf8_lossy(&answer)))?;
        Ok(String::from_utf8_lossy(body).into_owned())
    }
}

/// Id of the leader that the Banyan node at `address` reports.
pub(super) async fn banyan_leader(address: &str) -> Result<Option<usize>, String> {
    let status: ClusterStatus = request(address, "GET", "/v1/cluster", "").await?;
    Ok(status.leader.and_then(|id| usize::try_from(id).ok()))
}

/// Whether the etcd member at `address` is the leader.
pub(super) async fn is_etcd_leader(address: &str) -> Result<bool, String> {
    let status: Value = request(address, "POST", "/v3/maintenance/status", "{}").await?;
    Ok(status["leader"].is_string() && status["leader"] == status["header"]["member_id"])
}

async fn request<T: DeserializeOwned>(address: &str, method: &str, path: &str, body: &str) -> Result<T, String> {
    let answer = fetch(address, method, path, body, TIMEOUT).await?;
    serde_json::from_str(&answer).map_err(|error| format!("{method} http://{address}{path}: {error}"))
}

/// The body of the answer, which must be successful and arrive within `patience`.
pub(super) async fn fetch(
    address: &str,
    method: &str,
    path: &str,
    body: &str,
    patience: Duration,
) -> Result<String, String> {
    Api::of(address).fetch(method, path, body, patience).await
}

/// The body of a successful answer. HTTP/1.0 answers have no chunks.
fn successful_body(answer: &[u8]) -> Option<&[u8]> {
    let head_end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n")?;
    let (head, body) = answer.split_at(head_end);
    let status = head.split(|&byte| byte == b' ').nth(1)?;
    status.starts_with(b"2").then_some(&body[4..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_successful_answers_have_a_body() {
        assert_eq!(successful_body(b"HTTP/1.0 200 OK\r\nA: b\r\n\r\n{}"), Some(&b"{}"[..]));
        assert_eq!(successful_body(b"HTTP/1.0 503 Unavailable\r\n\r\n{}"), None);
        assert_eq!(successful_body(b"HTTP/1.0 200 OK\r\nA: b"), None);
    }
}
