//! Posts batches as JSON arrays, or single items, with the signature of Standard Webhooks (standardwebhooks.com) or a bearer token.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use banyan_api::messages::MessageItem;
use banyan_api::sink::{Route, SinkCredential, SinkItem, SinkItemContent};
use banyan_api::url::RemoteUrl;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{Content, Item, Secrets, SinkDefinition};
use banyan_service::read::record::{self, Shown};
use futures_util::StreamExt;
use tokio::time::{Instant, timeout};
use xxhash_rust::xxh3::Xxh3;

use super::Permitted;
use super::target::{Blame, TargetError};
use crate::connection::{Connection, Connector, IDLE_TIME_MAX, Traffic, excerpt, retry_after};
use crate::signature::{SigningKey, sign};

/// The most of a response that is read, bytes.
const BODY_BYTES_MAX: usize = 16 * 1024;
/// Time for the body of a response. The status alone decides.
const BODY_TIME: Duration = Duration::from_secs(1);

/// Headers that belong to the connection or to the sink.
const RESERVED_HEADERS: [&str; 13] = [
    "banyan-sink",
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];

enum Proof {
    None,
    Signature(Box<SigningKey>),
    Token(String),
}

pub(super) struct Webhook {
    node: NodeHandle,
    permitted: Permitted,
    url: RemoteUrl,
    sink_name: String,
    sink_id: String,
    proof: Proof,
    headers: HeaderMap,
    secrets: Secrets,
    ca: Option<String>,
    is_single: bool,
    names_proxy: bool,
    pub(super) traffic: Traffic,
    /// Kept until an error, so that a retry reads the trusted authorities again.
    connector: Option<Connector>,
    idle: Option<(Connection, Instant)>,
}

impl Webhook {
    pub(super) fn new(
        node: &NodeHandle,
        permitted: &Permitted,
        name: &str,
        definition: &SinkDefinition,
        secrets: &Secrets,
    ) -> Result<Self, String> {
        let url = RemoteUrl::parse_webhook(&definition.settings.to).map_err(|advice| format!("to: {advice}"))?;
        if definition.settings.table.is_some() {
            return Err("table: only PostgreSQL has one; omit it".to_owned());
        }
        if definition.settings.ca.is_some() && !url.has_tls {
            return Err("ca: it has no effect without TLS; write https:// in the URL".to_owned());
        }
        let proof = match definition.credential.zip(secrets.credential.as_deref()) {
            None => Proof::None,
            Some((SinkCredential::Secret, secret)) => Proof::Signature(
                SigningKey::parse(secret)
                    .map_err(|advice| format!("secret: {advice}"))?
                    .into(),
            ),
            Some((SinkCredential::Token, token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
                Proof::Token(token.to_owned())
            }
            Some((SinkCredential::Token, _)) => return Err("token: write it in ASCII, without blanks".to_owned()),
            Some((SinkCredential::Password, _)) => {
                return Err("a webhook takes a secret or a token, not a password".to_owned());
            }
        };
        Ok(Self {
            node: Arc::clone(node),
            permitted: permitted.clone(),
            url,
            sink_name: name.to_owned(),
            sink_id: definition.id.clone(),
            headers: headers_of(secrets, &proof)?,
            proof,
            secrets: secrets.clone(),
            ca: definition.settings.ca.clone(),
            is_single: definition.settings.single,
            names_proxy: definition.route == Some(Route::Proxy),
            traffic: Traffic::default(),
            connector: None,
            idle: None,
        })
    }

    pub(super) async fn send(&mut self, items: &[Item]) -> Result<(), TargetError> {
        let request = self.request(items)?;
        let mut connection = self.connect().await?;
        let response = connection
            .send(request)
            .await
            .map_err(|error| TargetError::broken(&error))?;
        let (head, body) = response.into_parts();
        // These statuses may be the proxy's own.
        let proxy = connection
            .proxy()
            .filter(|_| matches!(head.status.as_u16(), 403 | 407 | 502..=504));
        let (proxy, mut text) = (
            proxy
                .map(|proxy| format!(". The request went {proxy}"))
                .unwrap_or_default(),
            Vec::new(),
        );
        if timeout(BODY_TIME, read_start(body, &mut text)).await == Ok(true) {
            self.idle = Some((connection, Instant::now()));
        }
        if head.status.is_success() {
            return Ok(());
        }
        // Before the text is cut.
        let text = self.secrets.hide_in(String::from_utf8_lossy(&text).into_owned());
        let quoted = Some(excerpt(text.trim())).filter(|text| !text.is_empty() && !text.starts_with('<'));
        let quoted = quoted.map(|text| format!(" ({text})")).unwrap_or_default();
        Err(TargetError {
            text: format!(
                "the webhook answers {}{quoted}; {}{proxy}",
                head.status,
                advice(head.status, items, self.is_single)
            ),
            blame: if matches!(head.status.as_u16(), 400 | 413 | 422) {
                Blame::Content
            } else {
                Blame::Unknown
            },
            retry_after: retry_after(&head.headers, &self.node),
        })
    }

    async fn connect(&mut self) -> Result<Connection, TargetError> {
        if let Some((mut connection, since)) = self.idle.take()
            && since.elapsed() < IDLE_TIME_MAX
            && connection.is_ready().await
        {
            return Ok(connection);
        }
        let new = || {
            Connector::new(
                &self.node,
                self.url.clone(),
                self.permitted.authorities(self.ca.as_deref()),
                self.names_proxy,
            )
            .map(|connector| connector.watched_by(&self.traffic))
        };
        let connector = self.connector.take().map_or_else(new, Ok)?;
        let connection = connector.connect(&self.permitted.remotes).await?;
        self.connector = Some(connector);
        Ok(connection)
    }

    fn request(&self, items: &[Item]) -> Result<Request, TargetError> {
        let items = Vec::from_iter(items.iter().map(|item| render(&self.sink_name, item)));
        let body = match (self.is_single, items.as_slice()) {
            (true, []) => serde_json::to_vec(&serde_json::json!({ "kind": "test", "sink": self.sink_name })),
            (true, [item]) => serde_json::to_vec(item),
            _ => serde_json::to_vec(&items),
        };
        let body = body.map_err(TargetError::new)?;
        // Equal only for equal batches, because receivers may discard a request whose id they have seen.
        let mut hash = Xxh3::new();
        hash.update(self.sink_id.as_bytes());
        hash.update(&body);
        let id = format!("msg_{:032x}", hash.digest128());
        let request = Request::post(&self.url.path)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, "banyan")
            .header("banyan-sink", self.sink_name.as_bytes());
        let (request, key) = match &self.proof {
            Proof::None => (request, None),
            Proof::Token(token) => (request.header(AUTHORIZATION, format!("Bearer {token}")), None),
            Proof::Signature(key) => (request, Some(&**key)),
        };
        let request = sign(request, &id, self.node.now_us(), &body, key);
        let mut request = request.body(Body::from(body)).map_err(TargetError::new)?;
        request.headers_mut().extend(self.headers.clone());
        Ok(request)
    }
}

fn headers_of(secrets: &Secrets, proof: &Proof) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in &secrets.headers {
        // An invalid name may be a misplaced value.
        let name = HeaderName::try_from(name)
            .map_err(|_| "headers: write names of letters, digits and -, such as X-Api-Key")?;
        if RESERVED_HEADERS.contains(&name.as_str()) || name == AUTHORIZATION && matches!(proof, Proof::Token(_)) {
            return Err(format!("headers: {name} is set by the sink, or not supported; omit it"));
        }
        let value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|_| format!("headers: write the value of {name} on one line"))?;
        if headers.insert(&name, value).is_some() {
            return Err(format!("headers: {name} is given twice; join its values with a comma"));
        }
    }
    Ok(headers)
}

/// Returns whether `body` has ended.
async fn read_start(body: Body, out: &mut Vec<u8>) -> bool {
    let mut chunks = body.into_data_stream();
    while out.len() < BODY_BYTES_MAX {
        match chunks.next().await {
            Some(Ok(chunk)) => out.extend_from_slice(&chunk),
            end => return end.is_none(),
        }
    }
    false
}

const fn advice(status: StatusCode, items: &[Item], is_single: bool) -> &'static str {
    match status.as_u16() {
        300..400 => "redirects are not followed, so give the final URL",
        401 | 403 => "check the secret or token on both sides",
        407 => "write user and password in the URL of the proxy",
        404 | 405 => "check the path of the URL, which must accept POST",
        400 | 413 | 422 if items.is_empty() && is_single => {
            "it must accept an item of the kind `test`, or add the sink with --no-try"
        }
        400 | 413 | 422 if items.is_empty() => {
            "it must accept a JSON array, also an empty one; with --single it gets objects"
        }
        400 | 413 | 422 => "make it accept the item, or skip that",
        _ => "check the log of the receiver",
    }
}

fn render(sink: &str, item: &Item) -> SinkItem {
    let key = item.key.unwrap_or_default();
    let notice = |gap| SinkItemContent::Notice {
        revision: key.revision,
        gap,
    };
    SinkItem {
        kind: item.kind(),
        sink: sink.to_owned(),
        late: item.is_late,
        expired: item.expired_at_us.is_some(),
        cursor: item.key.map(|key| key.position().to_string()),
        pass: key.pass,
        ordinal: item.key.map(|key| key.ordinal),
        content: match &item.content {
            Content::Message(message) => SinkItemContent::Message(Box::new(MessageItem {
                timestamp: item.time_us(),
                ..record::message(message, Shown::whole())
            })),
            Content::Gap(gap) => notice(Some(*gap)),
            Content::Reset | Content::Complete => notice(None),
        },
    }
}
