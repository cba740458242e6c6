//! One-line requests to a node.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use ureq::http::{HeaderMap, Method, Request, Response};
use ureq::{Agent, Body};

use crate::in_memory;

/// The HTTP interface of a node.
pub(crate) struct Endpoint {
    /// Precedes the path of each request. Empty for a node in memory.
    pub(crate) url: String,
    target: Target,
}

enum Target {
    Listener(Agent),
    Router(Box<in_memory::Node>),
}

/// A response with its complete body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Endpoint {
    pub(crate) fn at(address: SocketAddr) -> Self {
        Self {
            url: format!("http://{address}"),
            target: Target::Listener(banyan_testing::http_client(None)),
        }
    }

    /// The router of a new, empty node [in memory](in_memory).
    pub(crate) fn in_memory() -> Self {
        Self {
            url: String::new(),
            target: Target::Router(Box::new(in_memory::Node::start())),
        }
    }

    /// Sends a request.
    pub(crate) fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response<Body> {
        let mut request = Request::builder()
            .method(Method::from_bytes(method.as_bytes()).unwrap())
            .uri(format!("{}{path}", self.url));
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        match &self.target {
            Target::Listener(agent) if body.is_empty() && matches!(method, "GET" | "HEAD" | "DELETE") => {
                agent.run(request.body(()).unwrap()).unwrap()
            }
            Target::Listener(agent) => agent.run(request.body(body).unwrap()).unwrap(),
            Target::Router(node) => {
                let response = node.respond(request.body(body).unwrap());
                response.map(|bytes| Body::builder().data(bytes))
            }
        }
    }

    /// Sends a request and reads the response.
    pub(crate) fn call(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        let response = self.send(method, path, headers, body);
        let (parts, body) = response.into_parts();
        let mut bytes = Vec::new();
        body.into_with_config()
            .limit(u64::MAX)
            .reader()
            .read_to_end(&mut bytes)
            .unwrap();
        Answer {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: bytes,
        }
    }

    pub(crate) fn get(&self, path: &str) -> Answer {
        self.call("GET", path, &[], b"")
    }

    /// The lines of a stream of NDJSON, which fails after a minute.
    pub(crate) fn json_lines(&self, path: &str) -> impl Iterator<Item = Value> + use<> {
        let Target::Listener(agent) = &self.target else {
            panic!("a stream needs a real node");
        };
        let request = agent.get(format!("{}{path}", self.url)).config();
        let response = request
            .timeout_global(Some(Duration::from_secs(60)))
            .build()
            .call()
            .unwrap();
        assert_eq!(response.status(), 200);
        let lines = BufReader::new(response.into_body().into_reader()).lines();
        lines.map(|line| line.unwrap().parse().unwrap())
    }

    /// Writes `payload` to all `topics`, many per request.
    pub(crate) fn put_all(&self, topics: impl Iterator<Item = String>, payload: &str) {
        let entry = |topic| serde_json::json!({ "topic": topic, "payload": payload, "retain": true });
        let entries: Vec<_> = topics.map(entry).collect();
        for chunk in entries.chunks(banyan_api::publish::EVENTS_MAX) {
            let body = serde_json::to_string(chunk).unwrap();
            assert_eq!(self.call("POST", "/v1/publish", &[], body.as_bytes()).status, 200);
        }
    }

    /// Writes a topic and returns its revision.
    pub(crate) fn put(&self, topic: &str, payload: &str) -> u64 {
        let answer = self.call("PUT", &format!("/v1/topics/{topic}"), &[], payload.as_bytes());
        assert!(answer.status < 300, "{answer:?}");
        answer.json()["revision"].as_u64().unwrap()
    }
}

impl Answer {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// Asserts that this is a problem of type `name`, and returns its detail.
    #[track_caller]
    pub(crate) fn is_problem(&self, status: u16, name: &str) -> String {
        assert_eq!(self.status, status, "{self:?}");
        assert_eq!(self.header("content-type"), Some("application/problem+json"));
        let json = self.json();
        assert_eq!(json["type"], format!("/problems/{name}"));
        assert_eq!(json["status"], status);
        assert!(json["title"].as_str().is_some_and(|title| !title.is_empty()));
        json["detail"].as_str().unwrap().to_owned()
    }

    /// The topics of a list page.
    pub(crate) fn topics(&self) -> Vec<String> {
        assert_eq!(self.status, 200, "{self:?}");
        let json = self.json();
        json["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|item| item["topic"].as_str().unwrap().to_owned())
            .collect()
    }
}
