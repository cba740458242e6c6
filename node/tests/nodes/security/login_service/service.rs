//! A login service that verifies signatures, and whose answers a test chooses.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;
use ring::hmac;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use crate::security::PASSWORD;

pub(crate) const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

#[derive(Default)]
struct State {
    /// By user; `None`: no answer ever comes.
    answers: BTreeMap<String, Option<(StatusCode, String)>>,
    requests: Vec<Value>,
    /// Answers wait while it is true.
    is_held: watch::Sender<bool>,
}

/// Unless it is told otherwise, it accepts every user with [`PASSWORD`]. It stops when it is dropped.
pub(crate) struct Service {
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
    _runtime: Runtime,
}

impl State {
    fn answer(&mut self, headers: &HeaderMap, body: &[u8]) -> Option<(StatusCode, String)> {
        let header = |name| headers[name].to_str().unwrap();
        let key = hmac::Key::new(hmac::HMAC_SHA256, &BASE64_STANDARD.decode(&SECRET[6..]).unwrap());
        let signed = [
            format!("{}.{}.", header("webhook-id"), header("webhook-timestamp")).as_bytes(),
            body,
        ]
        .concat();
        if header("webhook-signature") != format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(&key, &signed))) {
            return Some((StatusCode::BAD_REQUEST, String::new()));
        }
        let request: Value = serde_json::from_slice(body).unwrap();
        self.requests.push(request.clone());
        let grant = json!({ "roles": ["device", "admin"], "attributes": { "serial": request["user"] } });
        let status = if request["password"] == PASSWORD {
            StatusCode::OK
        } else {
            StatusCode::FORBIDDEN
        };
        let chosen = self.answers.get(request["user"].as_str().unwrap()).cloned();
        chosen.unwrap_or_else(|| Some((status, grant.to_string())))
    }
}

impl Service {
    pub(crate) fn start() -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}/login", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        let handler = move |headers: HeaderMap, body: Bytes| {
            let answer = shared.lock().answer(&headers, &body);
            let mut is_held = shared.lock().is_held.subscribe();
            async move {
                is_held.wait_for(|is_held| !is_held).await.unwrap();
                match answer {
                    Some(answer) => answer,
                    None => std::future::pending().await,
                }
            }
        };
        let routes = Router::new().route("/login", axum::routing::post(handler));
        runtime.spawn(axum::serve(listener, routes).into_future());
        Self {
            url,
            state,
            _runtime: runtime,
        }
    }

    pub(crate) fn answer(&self, user: &str, status: u16, body: &str) {
        let answer = (StatusCode::from_u16(status).unwrap(), body.to_owned());
        self.state.lock().answers.insert(user.to_owned(), Some(answer));
    }

    pub(super) fn never_answer(&self, user: &str) {
        self.state.lock().answers.insert(user.to_owned(), None);
    }

    /// While `is_held`, it chooses its answers but does not send them.
    pub(super) fn hold(&self, is_held: bool) {
        self.state.lock().is_held.send_replace(is_held);
    }

    /// The signed requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<Value> {
        std::mem::take(&mut self.state.lock().requests)
    }
}
