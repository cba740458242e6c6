//! Sends requests to the first reachable node that can serve them.

mod incoming;
mod options;
mod retry;

use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use banyan_api::problem::{Problem, ProblemKind};
use banyan_runtime::net::proxies::Proxy;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use ureq::http::{HeaderMap, Method, Request, Response, StatusCode};
use ureq::{Agent, AsSendBody, Body};

use self::incoming::Incoming;
pub(crate) use self::options::{ClientOptions, is_exposed};
pub(crate) use self::retry::Retrying;
use crate::error::CliError;

/// Requests that a command sends at a time, at most. Each keeps its connection for the next one.
const REQUESTS_AT_ONCE: usize = 16;
/// Time limit for connecting to a node before the next one is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Time limit for the beginning of an answer: longer than the node's own timeouts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for one body. A feed is reopened after it, so a dead connection does not block forever.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// Characters that need no encoding in a query.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// The nodes of a cluster.
pub(crate) struct Client {
    agent: Agent,
    /// For bodies without a time limit.
    streams: Agent,
    endpoints: Vec<String>,
    /// Forms of the credentials; empty without any.
    authorizations: Vec<String>,
    /// Index of the first form that no node has refused.
    authorization: Arc<AtomicUsize>,
}

/// A successful answer.
pub(crate) struct Answer(Body, HeaderMap);

/// A request.
#[derive(Debug, Default)]
pub(crate) struct Call<'a> {
    /// `GET` by default.
    pub(crate) method: Method,
    /// The path, beginning with `/`.
    pub(crate) path: &'a str,
    /// Parameters, not encoded yet; `None` omits one.
    pub(crate) query: Vec<(&'a str, Option<String>)>,
    /// Headers; `None` omits one.
    pub(crate) headers: Vec<(&'a str, Option<String>)>,
    /// The body, with `PUT`, `PATCH` and `POST`.
    pub(crate) body: Vec<u8>,
}

impl<'a> Call<'a> {
    /// A `GET` without parameters.
    pub(crate) fn get(path: &'a str) -> Self {
        Self {
            path,
            ..Self::default()
        }
    }
}

impl Client {
    /// Creates a client.
    pub(crate) fn new(options: &ClientOptions) -> Result<Self, CliError> {
        let endpoints = options
            .endpoints
            .iter()
            .map(|endpoint| normalise(endpoint))
            .collect::<Result<Vec<_>, _>>()?;
        let tls = options.tls()?;
        let authorizations = options.authorizations()?;
        if !authorizations.is_empty() {
            options::warn_if_exposed(&endpoints);
        }
        let agent = |body_timeout| {
            let config = Agent::config_builder()
                .user_agent(concat!("banyanctl/", env!("CARGO_PKG_VERSION")))
                .http_status_as_error(false)
                .timeout_connect(Some(CONNECT_TIMEOUT))
                .timeout_send_body(Some(BODY_TIMEOUT))
                .timeout_recv_response(Some(RESPONSE_TIMEOUT))
                .timeout_recv_body(body_timeout)
                .tls_config(tls.clone())
                .max_idle_connections(REQUESTS_AT_ONCE)
                .max_idle_connections_per_host(REQUESTS_AT_ONCE)
                .proxy(None)
                .max_redirects(0);
            config.build().into()
        };
        Ok(Self {
            agent: agent(Some(BODY_TIMEOUT)),
            streams: agent(None),
            endpoints,
            authorizations,
            authorization: Arc::default(),
        })
    }

    /// Adds the nodes at `more` as a fallback; invalid addresses are skipped, and those to which credentials would travel
    /// unencrypted, unless a given endpoint is like that.
    pub(crate) fn or_else(&self, more: impl Iterator<Item = String>) -> Self {
        let mut endpoints = self.endpoints.clone();
        let may_be_exposed = self.authorizations.is_empty() || endpoints.iter().any(|given| is_exposed(given));
        for endpoint in more.filter_map(|address| normalise(&address).ok()) {
            if !endpoints.contains(&endpoint) && (may_be_exposed || !is_exposed(&endpoint)) {
                endpoints.push(endpoint);
            }
        }
        Self {
            agent: self.agent.clone(),
            streams: self.streams.clone(),
            endpoints,
            authorizations: self.authorizations.clone(),
            authorization: Arc::clone(&self.authorization),
        }
    }

    /// Whether it sends a login, a token or a certificate.
    pub(crate) fn has_credentials(&self) -> bool {
        !self.authorizations.is_empty() || self.agent.config().tls_config().client_cert().is_some()
    }

    /// The same nodes, with another login.
    pub(crate) fn logged_in(&self, user: &str, password: &str) -> Self {
        Self {
            authorizations: vec![options::basic(user, password)],
            authorization: Arc::default(),
            ..self.or_else(std::iter::empty())
        }
    }

    /// Sends `call` to the nodes in turn until one answers. Another node is tried only if nothing can have happened:
    /// the node was unreachable, or reported that it cannot serve at present.
    pub(crate) fn send(&self, call: &Call<'_>) -> Result<Answer, CliError> {
        self.send_with(&self.agent, call)
    }

    /// Like [`Self::send`], for a body without a time limit as long as data keeps arriving.
    pub(crate) fn send_for_stream(&self, call: &Call<'_>) -> Result<Incoming, CliError> {
        Ok(self.send_for_stream_and_headers(call)?.0)
    }

    /// Like [`Self::send_for_stream`], and also returns the headers of the answer.
    pub(crate) fn send_for_stream_and_headers(&self, call: &Call<'_>) -> Result<(Incoming, HeaderMap), CliError> {
        let Answer(body, headers) = self.send_with(&self.streams, call)?;
        Ok((Incoming::new(body.into_with_config().limit(u64::MAX).reader()), headers))
    }

    fn send_with(&self, agent: &Agent, call: &Call<'_>) -> Result<Answer, CliError> {
        let mut last = CliError::Usage("give an --endpoint".to_owned());
        for endpoint in &self.endpoints {
            last = match self.send_to(agent, endpoint, call) {
                Err(CliError::Unavailable(reason)) => CliError::Unavailable(format!("{endpoint}: {reason}")),
                other => return other,
            };
        }
        Err(last)
    }

    /// Like [`Self::send`], and parses the answer as JSON.
    pub(crate) fn fetch<T: DeserializeOwned>(&self, call: &Call<'_>) -> Result<T, CliError> {
        Ok(serde_json::from_slice(&self.send(call)?.into_bytes()?)?)
    }

    fn send_to(&self, agent: &Agent, endpoint: &str, call: &Call<'_>) -> Result<Answer, CliError> {
        let response = self.request(agent, endpoint, call)?;
        answer(response.map_err(|error| not_answered(&error, &call.method))?)?.map_err(CliError::from)
    }

    /// Sends one request. The outer error is an invalid request, the inner one a missing answer.
    fn request(
        &self,
        agent: &Agent,
        endpoint: &str,
        call: &Call<'_>,
    ) -> Result<Result<Response<Body>, ureq::Error>, CliError> {
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(format!("{endpoint}{}", target(call)));
        for (name, value) in &call.headers {
            if let Some(value) = value {
                request = request.header(*name, value.as_bytes());
            }
        }
        let form = self.authorization.load(Ordering::Relaxed);
        if let Some(authorization) = self.authorizations.get(form) {
            request = request.header("Authorization", authorization.as_bytes());
        }
        let usage = |error: ureq::http::Error| CliError::Usage(format!("{endpoint}: {error}"));
        let has_body = call.method == Method::PUT || !call.body.is_empty();
        let response = if has_body {
            run(agent, endpoint, request.body(call.body.as_slice()).map_err(usage)?)?
        } else {
            run(agent, endpoint, request.body(()).map_err(usage)?)?
        };
        let is_refused = |response: &Response<Body>| response.status() == StatusCode::UNAUTHORIZED;
        if form + 1 < self.authorizations.len() && response.as_ref().is_ok_and(is_refused) {
            self.authorization.store(form + 1, Ordering::Relaxed);
            return self.request(agent, endpoint, call);
        }
        Ok(response)
    }
}

/// Sends `request` to `endpoint`, through its proxy if it has one.
fn run(
    agent: &Agent,
    endpoint: &str,
    request: Request<impl AsSendBody>,
) -> Result<Result<Response<Body>, ureq::Error>, CliError> {
    let Some(proxy) = Proxy::of(endpoint) else {
        return Ok(agent.run(request));
    };
    let parsed = proxy.tunnel();
    let parsed = parsed.map_err(|error| CliError::Usage(format!("{endpoint}: {error}, {proxy}")))?;
    let response = agent.run(agent.configure_request(request).proxy(Some(parsed)).build());
    Ok(response.map_err(|error| match error {
        ureq::Error::ConnectProxyFailed(reason) => ureq::Error::ConnectProxyFailed(format!("{reason}, {proxy}")),
        error if is_never_sent(&error) => ureq::Error::ConnectProxyFailed(format!("{error}, {proxy}")),
        ureq::Error::Io(error) if !error.get_ref().is_some_and(is_of_tls) => {
            ureq::Error::Io(std::io::Error::new(error.kind(), format!("{error}, {proxy}")))
        }
        error => error,
    }))
}

/// Separates successful answers from problems.
fn answer(response: Response<Body>) -> Result<Result<Answer, Problem>, CliError> {
    let (parts, body) = response.into_parts();
    let answer = Answer(body, parts.headers);
    if parts.status.is_success() {
        return Ok(Ok(answer));
    }
    let body = answer.into_bytes()?;
    match serde_json::from_slice::<Problem>(&body) {
        Ok(problem) => Ok(Err(problem)),
        Err(_) if parts.status == StatusCode::PAYLOAD_TOO_LARGE => Ok(Err(Problem::new(
            ProblemKind::PayloadTooLarge,
            "A proxy in front of the node has refused the request. Raise its limit for bodies.",
        ))),
        Err(_) => Err(CliError::Failed(format!(
            "answered {}; is this a Banyan node?",
            parts.status
        ))),
    }
}

/// Whether the node has refused the certificate of this client, or the lack of one.
fn is_of_own_certificate(error: &(dyn std::error::Error + Send + Sync + 'static)) -> bool {
    use rustls::AlertDescription as Alert;
    let Some(rustls::Error::AlertReceived(alert)) = error.downcast_ref() else {
        return false;
    };
    matches!(
        alert,
        Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateExpired
            | Alert::CertificateRevoked
            | Alert::CertificateUnknown
            | Alert::CertificateRequired
    )
}

fn is_of_tls(error: &(dyn std::error::Error + Send + Sync + 'static)) -> bool {
    error.is::<rustls::Error>()
}

fn is_never_sent(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::HostNotFound | ureq::Error::ConnectionFailed | ureq::Error::ConnectProxyFailed(_) => true,
        ureq::Error::Timeout(when) => matches!(when, ureq::Timeout::Connect | ureq::Timeout::Resolve),
        ureq::Error::Io(error) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        _ => false,
    }
}

/// Creates the error for a missing answer. A write that may have been sent is not repeated.
fn not_answered(error: &ureq::Error, method: &Method) -> CliError {
    let text = error.to_string();
    match error {
        ureq::Error::Io(error) if error.get_ref().is_some_and(is_of_own_certificate) => CliError::Usage(format!(
            "{text}. The node does not accept the certificate of this client: sign it with the authority that the node trusts \
             (tls_client_ca), and name it with --client-cert and --client-key"
        )),
        // Of the handshake, before a request is sent.
        ureq::Error::Io(error) if error.get_ref().is_some_and(is_of_tls) => CliError::Usage(format!(
            "{text}. Name the authority that has signed the nodes' certificates with --ca FILE"
        )),
        ureq::Error::BadUri(_) | ureq::Error::TlsRequired => CliError::Usage(text),
        _ if is_never_sent(error) || *method == Method::GET => CliError::Unavailable(text),
        _ => CliError::Failed(format!("{text}. The write may or may not have taken effect.")),
    }
}

impl Answer {
    /// The whole body.
    pub(crate) fn into_bytes(self) -> Result<Vec<u8>, CliError> {
        let mut bytes = Vec::new();
        self.0
            .into_with_config()
            .limit(u64::MAX)
            .reader()
            .read_to_end(&mut bytes)
            .map_err(|error| CliError::Unavailable(format!("the answer is incomplete: {error}")))?;
        Ok(bytes)
    }

    /// The lines of the body as they arrive.
    pub(crate) fn into_lines(self) -> impl Iterator<Item = std::io::Result<String>> {
        BufReader::new(self.0.into_with_config().limit(u64::MAX).reader()).lines()
    }
}

/// Encodes path and query.
fn target(call: &Call<'_>) -> String {
    let mut target = call.path.to_owned();
    let mut separator = '?';
    for (name, value) in &call.query {
        if let Some(value) = value {
            target.push(separator);
            target.push_str(name);
            target.push('=');
            target.extend(utf8_percent_encode(value, QUERY));
            separator = '&';
        }
    }
    target
}

/// An endpoint without trailing slash, with a scheme.
fn normalise(endpoint: &str) -> Result<String, CliError> {
    let endpoint = endpoint.trim();
    let url = if endpoint.contains("://") {
        endpoint.to_owned()
    } else {
        format!("http://{endpoint}")
    };
    let url = url.strip_suffix('/').map(str::to_owned).unwrap_or(url);
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    match rest {
        Some(rest) if !rest.is_empty() && !rest.starts_with('/') && !rest.contains(['?', '#']) => Ok(url),
        _ => Err(CliError::Usage(format!(
            "--endpoint {endpoint}: write http://HOST:PORT, or http://HOST:PORT/PATH behind a proxy"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_completed() {
        assert_eq!(normalise("127.0.0.1:8080").unwrap(), "http://127.0.0.1:8080");
        assert_eq!(normalise("http://node-1:8080/").unwrap(), "http://node-1:8080");
        assert_eq!(normalise("[::1]:8080").unwrap(), "http://[::1]:8080");
        assert_eq!(normalise("https://x/db/banyan/").unwrap(), "https://x/db/banyan");
        for wrong in ["", "ftp://x", "http://", "http:///path", "http://x?y"] {
            assert_eq!(normalise(wrong).unwrap_err().exit_code(), 2, "{wrong}");
        }
    }

    #[test]
    fn parameters_are_encoded() {
        let call = Call {
            path: "/v1/topics",
            query: vec![
                ("filter", Some("a b/+/ß/#%".into())),
                ("limit", None),
                ("order", Some("desc".into())),
            ],
            ..Call::default()
        };
        assert_eq!(target(&call), "/v1/topics?filter=a%20b/%2B/%C3%9F/%23%25&order=desc");
    }

    #[test]
    fn a_cluster_that_cannot_be_reached_is_unavailable() {
        // No process listens on port 1, and no other test can be given that port.
        let options = ClientOptions {
            endpoints: vec!["127.0.0.1:1".to_owned()],
            ..ClientOptions::default()
        };
        let client = Client::new(&options).unwrap();
        let call = Call {
            path: "/v1/topics",
            method: Method::PUT,
            body: b"x".to_vec(),
            ..Call::default()
        };
        assert_eq!(client.send(&call).err().unwrap().exit_code(), 4);
    }
}
