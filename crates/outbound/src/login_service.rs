//! Posts logins to the service of an issuer, signed as a webhook is.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use banyan_api::security::{LoginAnswer, LoginRequest};
use banyan_api::url::RemoteUrl;
use banyan_security::login_service::{CallService, SECRET_MISSING};
use banyan_service::Service;
use banyan_settings::Remotes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::connection::{Ca, ConnectError, Connection, Connector, IDLE_TIME_MAX, excerpt};
use crate::signature::{SigningKey, sign};

/// Largest answer, bytes.
const BYTES_MAX: usize = 64 * 1024;
/// After this time, the trusted authorities and the proxy are read again.
const POOL_AGE_MAX: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

struct Caller {
    service: Service,
    /// By URL and the setting `proxy`.
    pools: Mutex<BTreeMap<(String, bool), Arc<Pool>>>,
}

/// The connections to one service.
struct Pool {
    url: RemoteUrl,
    connector: Connector,
    created_at: Instant,
    /// With the time of their last use, the latest last.
    idle: Mutex<VecDeque<(Connection, Instant)>>,
}

/// The function with which `service` calls login services.
pub fn caller(service: Service) -> CallService {
    let pools = Mutex::default();
    let caller = Arc::new(Caller { service, pools });
    Box::new(move |url, names_proxy, login| {
        let caller = Arc::clone(&caller);
        Box::pin(async move {
            let answer = caller.post(&url, names_proxy, &login).await;
            answer.map_err(|error| excerpt(&error.to_string()))
        })
    })
}

impl Caller {
    async fn post(&self, url: &str, names_proxy: bool, login: &LoginRequest) -> Result<Option<LoginAnswer>> {
        let pool = self.pool(url, names_proxy)?;
        let (request, mut connection) = (self.request(&pool.url, login)?, pool.connect().await?);
        let (head, body) = connection.send(request).await?.into_parts();
        let (body, proxy) = (to_bytes(body, BYTES_MAX).await, connection.proxy().map(str::to_owned));
        if body.is_ok() {
            pool.idle.lock().push_back((connection, Instant::now()));
        }
        match (head.status, proxy) {
            // Devices must not be told "bad password" because a proxy refuses the node.
            (StatusCode::FORBIDDEN, Some(proxy)) => Err(format!(
                "it, or its proxy, answers 403. The request went {proxy}; refuse with 401, or use https"
            )
            .into()),
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _) => Ok(None),
            (status, _) if status.is_success() => Ok(Some(parse(&body?)?)),
            (status, _) => {
                Err(format!("it answers {status}; it must accept with 200, or refuse with 401 or 403").into())
            }
        }
    }

    fn pool(&self, url: &str, names_proxy: bool) -> Result<Arc<Pool>> {
        let mut pools = self.pools.lock();
        pools.retain(|_, pool| pool.created_at.elapsed() < POOL_AGE_MAX);
        let key = (url.to_owned(), names_proxy);
        if let Some(pool) = pools.get(&key) {
            return Ok(Arc::clone(pool));
        }
        let parsed = RemoteUrl::parse_document(url)?;
        let pool = Arc::new(Pool {
            connector: Connector::new(&self.service.handle(), parsed.clone(), Ca::System, names_proxy)
                .map_err(ConnectError::for_issuers)?,
            url: parsed,
            created_at: Instant::now(),
            idle: Mutex::default(),
        });
        pools.insert(key, Arc::clone(&pool));
        Ok(pool)
    }

    fn request(&self, url: &RemoteUrl, login: &LoginRequest) -> Result<Request> {
        let secret = self.service.reader().local().login_secret(&login.issuer)?;
        let secret = secret.ok_or(SECRET_MISSING)?;
        let (key, body) = (SigningKey::parse(str::from_utf8(&secret)?)?, serde_json::to_vec(login)?);
        let request = Request::post(&url.path)
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json")
            .header(USER_AGENT, "banyan");
        let id = format!("login_{:016x}{:016x}", self.service.random(), self.service.random());
        Ok(sign(request, &id, self.service.now_us(), &body, Some(&key)).body(Body::from(body))?)
    }
}

impl Pool {
    async fn connect(&self) -> Result<Connection> {
        while let Some(mut connection) = self.take_idle() {
            if connection.is_ready().await {
                return Ok(connection);
            }
        }
        let connection = self.connector.connect(&Remotes::default()).await;
        Ok(connection.map_err(ConnectError::for_issuers)?)
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        while idle
            .pop_front_if(|(_, since)| since.elapsed() >= IDLE_TIME_MAX)
            .is_some()
        {}
        idle.pop_back().map(|(connection, _)| connection)
    }
}

/// The error quotes no value: a service may repeat the password in its answer.
fn parse(body: &[u8]) -> std::result::Result<LoginAnswer, String> {
    const FORM: &str =
        r#"write a JSON object such as {"roles":["device"],"attributes":{"site":"7"},"expires_in":3600}, or {}"#;
    let object: serde_json::Map<_, _> =
        serde_json::from_slice(body).map_err(|_| format!("its answer is no JSON object; {FORM}"))?;
    // serde's errors quote values, so each member is tried alone. Every known one accepts `null`.
    for (name, value) in &object {
        let with = |value: &Value| serde_json::from_value::<LoginAnswer>(json!({ name: value }));
        if with(&Value::Null).is_err() {
            return Err(format!("its answer has the unknown member {name:.40}; {FORM}"));
        }
        with(value).map_err(|_| format!("`{name}` in its answer has the wrong type; {FORM}"))?;
    }
    serde_json::from_value(object.into()).map_err(|_| format!("its answer is malformed; {FORM}"))
}
