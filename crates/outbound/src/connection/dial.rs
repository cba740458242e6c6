//! Opens a stream to one of the addresses of a host, and secures it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::blocking;
use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes::{self, Identity, Trust};
use banyan_service::jobs::local_node::NodeHandle;
use banyan_settings::Remotes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::ConnectError;

/// Time to connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Head start of each attempt over that for the next address (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// TLS to one host.
#[derive(Clone)]
pub(crate) struct Tls {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Tls {
    pub(crate) fn new(trust: Trust, host: &str) -> Result<Self, ConnectError> {
        Self::with_identity(trust, None, host)
    }

    /// With a client certificate, if `identity` is one.
    pub(crate) fn with_identity(trust: Trust, identity: Option<Identity>, host: &str) -> Result<Self, ConnectError> {
        let connector = blocking::read(true, || remotes::connector(trust, identity));
        Ok(Self {
            connector: connector.map_err(|error| ConnectError::Tls(error.to_string()))?,
            name: ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?,
        })
    }

    /// Names `protocol` by ALPN.
    pub(crate) fn offering(mut self, protocol: Option<&str>) -> Self {
        if let Some(protocol) = protocol {
            let mut config = (**self.connector.config()).clone();
            config.alpn_protocols = vec![protocol.into()];
            self.connector = Arc::new(config).into();
        }
        self
    }

    pub(crate) async fn secure(&self, stream: BoxStream) -> Result<TlsStream<BoxStream>, ConnectError> {
        let secured = self.connector.connect(self.name.clone(), stream).await;
        secured.map_err(|error| match remotes::explain(&error) {
            (cause, true) => ConnectError::Tls(cause),
            (cause, false) => ConnectError::Explained(format!("TLS: {cause}")),
        })
    }
}

/// Tries the `permitted` addresses of `host` in turn, from a random one, until `greet` succeeds with a stream: a name can stand for all
/// nodes of a cluster.
pub(crate) async fn dial<T, E: From<ConnectError>, F: Future<Output = Result<T, E>>>(
    node: &NodeHandle,
    host: &str,
    port: u16,
    permitted: Option<&Remotes>,
    greet: impl Fn(BoxStream) -> F,
) -> Result<T, E> {
    let mut addresses = node
        .net()
        .resolve(&format!("{host}:{port}"))
        .await
        .map_err(ConnectError::from)?;
    addresses.retain(|address| permitted.is_none_or(|permitted| permitted.permit(host, address.ip())));
    addresses.sort_by_cached_key(|_| node.random());
    let (greet, mut attempts) = (&greet, Vec::new());
    for address in addresses {
        attempts.push(in_time(async move {
            greet(
                node.net()
                    .connect(&address.to_string())
                    .await
                    .map_err(ConnectError::from)?,
            )
            .await
        }));
    }
    let connected = first_success(attempts, ATTEMPT_DELAY).await;
    connected.map_err(|mut errors| errors.pop().unwrap_or_else(|| ConnectError::NotPermitted.into()))
}

/// Gives `attempt` the time for one address.
pub(super) async fn in_time<T, E: From<ConnectError>>(attempt: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let ended = timeout(CONNECT_TIMEOUT, attempt).await;
    ended.map_err(|_| ConnectError::Other("connecting timed out".to_owned()))?
}

/// Begins the next of `attempts` when one has failed or has had its `head_start`, so that a silent address does not use up the caller's
/// time. Returns all errors if none succeeds.
pub(crate) async fn first_success<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
    head_start: Duration,
) -> Result<T, Vec<E>> {
    let (mut attempts, mut running, mut errors) = (attempts.into_iter(), FuturesUnordered::new(), Vec::new());
    loop {
        running.extend(attempts.next());
        match timeout(head_start, running.next()).await {
            Ok(None) => return Err(errors),
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => errors.push(error),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_delays_the_next_only_briefly() {
        let answers_after = |seconds| {
            in_time(async move {
                sleep(Duration::from_secs(seconds)).await;
                Ok::<_, ConnectError>(seconds)
            })
        };
        let start = Instant::now();
        let first = first_success(vec![answers_after(99), answers_after(0)], ATTEMPT_DELAY).await;
        assert_eq!((first.unwrap(), start.elapsed()), (0, ATTEMPT_DELAY));
        let errors = first_success(vec![answers_after(99)], ATTEMPT_DELAY).await.unwrap_err();
        assert_matches!(errors[..], [ConnectError::Other(_)]);
    }
}
