//! A webhook that records what it confirms, and whose answers a test chooses.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_testing::wait::until;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use super::PATIENCE;

type Answer = Box<dyn FnMut(&HeaderMap, &[Value]) -> Response + Send>;

#[derive(Default)]
struct Received {
    answer: Option<Answer>,
    /// Without repetitions, as the manual describes.
    items: Vec<Value>,
    /// By the name of the sink.
    last_keys: BTreeMap<String, [u64; 3]>,
    request_count: usize,
}

pub(crate) struct Hook {
    pub(crate) url: String,
    received: Arc<Mutex<Received>>,
    _runtime: Runtime,
}

impl Received {
    fn take(&mut self, headers: &HeaderMap, body: &[u8]) -> Response {
        let items = match serde_json::from_slice(body).expect("JSON") {
            Value::Array(items) => items,
            mut item => {
                item["was_single"] = true.into();
                vec![item]
            }
        };
        assert!(
            items.len() <= 500 && (items.len() == 1 || body.len() < 2 << 20),
            "{} items",
            items.len()
        );
        self.request_count += 1;
        let answer = self.answer.as_mut().map(|answer| answer(headers, &items));
        let answer = answer.unwrap_or_else(|| StatusCode::NO_CONTENT.into_response());
        for item in items.into_iter().filter(|_| answer.status().is_success()) {
            let key = ["pass", "revision", "ordinal"].map(|name| item[name].as_u64().unwrap_or(0));
            let last_key = self.last_keys.entry(item["sink"].to_string()).or_default();
            if item["cursor"].is_null() || key > *last_key {
                *last_key = key.max(*last_key);
                self.items.push(item);
            }
        }
        answer
    }
}

impl Hook {
    pub(crate) fn start() -> Self {
        Self::at(0)
    }

    /// Listens at `port` until it is dropped.
    pub(crate) fn at(port: u16) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind(("127.0.0.1", port)))
            .unwrap();
        let url = format!("http://{}/hook?of=test", listener.local_addr().unwrap());
        let received = Arc::<Mutex<Received>>::default();
        let shared = Arc::clone(&received);
        let handler = move |headers: HeaderMap, body: Bytes| std::future::ready(shared.lock().take(&headers, &body));
        let routes = Router::new()
            .route("/hook", axum::routing::post(handler))
            .layer(DefaultBodyLimit::disable());
        runtime.spawn(axum::serve(listener, routes).into_future());
        Self {
            url,
            received,
            _runtime: runtime,
        }
    }

    pub(crate) fn answer<R: IntoResponse>(&self, mut answer: impl FnMut(&HeaderMap, &[Value]) -> R + Send + 'static) {
        self.received.lock().answer = Some(Box::new(move |headers, items| answer(headers, items).into_response()));
    }

    pub(crate) fn answer_always(&self, status: StatusCode) {
        self.answer(move |_, _| status);
    }

    /// The value of `http_proxy` with which this webhook takes the requests for all others.
    pub(crate) fn as_proxy(&self) -> &str {
        self.url.split_once("/hook").expect("the path").0
    }

    pub(crate) fn request_count(&self) -> usize {
        self.received.lock().request_count
    }

    /// Waits for an item whose `member` is `value`, and takes all items.
    #[track_caller]
    pub(crate) fn take_through(&self, member: &str, value: &str) -> Vec<Value> {
        until(&format!("an item with {member} {value}"), PATIENCE, || {
            let items = &mut self.received.lock().items;
            items
                .iter()
                .any(|item| item[member] == value)
                .then(|| std::mem::take(items))
        })
    }
}
