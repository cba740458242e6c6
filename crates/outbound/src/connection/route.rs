//! The route to a server: directly, or through the proxy of the environment. The first one that works is kept, and the other is never
//! tried again, because a server that is down or a proxy that refuses must not send requests and credentials another way.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_api::sink::Route;
use banyan_runtime::net::BoxStream;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::ConnectError;

/// Time for the first route, while none has worked. Callers wait only a few seconds, and a firewall may drop packets.
const FIRST_TIME: Duration = Duration::from_secs(3);

/// The route that has first worked. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeptRoute(Arc<OnceLock<Route>>);

/// The routes to the servers of issuers by their URLs, until the node stops.
#[derive(Default)]
pub(crate) struct KeptRoutes(Mutex<BTreeMap<String, KeptRoute>>);

impl KeptRoute {
    pub(crate) fn new(known: Option<Route>) -> Self {
        Self(Arc::new(known.map_or_else(OnceLock::new, OnceLock::from)))
    }

    pub(crate) fn get(&self) -> Option<Route> {
        self.0.get().copied()
    }

    /// Records that `route` works, unless a route is kept already.
    pub(super) fn keep(&self, route: Route) {
        self.0.get_or_init(|| route);
    }
}

impl KeptRoutes {
    pub(crate) fn of(&self, url: &str) -> KeptRoute {
        self.0.lock().entry(url.to_owned()).or_default().clone()
    }
}

/// Tries the routes one after the other. If both fail, the error is that of the proxy.
///
/// Without TLS the direct route comes first, because the refusal of a proxy looks like an answer of the server.
pub(super) async fn first_open<F: Future<Output = Result<BoxStream, ConnectError>>>(
    has_tls: bool,
    open: impl Fn(Route) -> F,
) -> Result<(BoxStream, Route), ConnectError> {
    let (first, second) = match has_tls {
        true => (Route::Proxy, Route::Direct),
        false => (Route::Direct, Route::Proxy),
    };
    let of_first = match timeout(FIRST_TIME, open(first)).await {
        Ok(Ok(stream)) => return Ok((stream, first)),
        ended => ended.ok(),
    };
    let second_error = match open(second).await {
        Ok(stream) => return Ok((stream, second)),
        Err(error) => error,
    };
    let of_first = match of_first {
        Some(failed) => failed,
        // It may only be slow.
        None => open(first).await,
    };
    of_first
        .map(|stream| (stream, first))
        .map_err(|error| if has_tls { error } else { second_error })
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Each route answers after some seconds, and works or fails.
    async fn chosen(has_tls: bool, direct: (u64, bool), proxy: (u64, bool)) -> Result<Route, String> {
        let open = async |route| {
            let (seconds, works) = if route == Route::Direct { direct } else { proxy };
            sleep(Duration::from_secs(seconds)).await;
            let stream = works.then(|| BoxStream::new(tokio::io::duplex(1).0));
            stream.ok_or_else(|| ConnectError::Other(format!("{route:?}")))
        };
        let opened = first_open(has_tls, open).await;
        opened.map(|(_, route)| route).map_err(|error| error.to_string())
    }

    #[tokio::test(start_paused = true)]
    async fn the_second_route_is_tried_only_if_the_first_fails_or_is_silent() {
        assert_eq!(chosen(false, (2, true), (0, true)).await, Ok(Route::Direct));
        assert_eq!(chosen(true, (0, true), (2, true)).await, Ok(Route::Proxy));
        assert_eq!(chosen(false, (99, false), (0, true)).await, Ok(Route::Proxy));
        assert_eq!(chosen(true, (0, true), (0, false)).await, Ok(Route::Direct));
        assert_eq!(chosen(true, (0, false), (5, true)).await, Ok(Route::Proxy));
        for has_tls in [false, true] {
            assert_eq!(chosen(has_tls, (0, false), (0, false)).await, Err("Proxy".to_owned()));
        }
    }
}
