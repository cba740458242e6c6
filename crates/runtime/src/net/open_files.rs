//! Keeps clients from using up the open files of the process. Storage, peers, views and jobs take theirs from the same
//! table, and a node whose log cannot open a file stops.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::time::Instant;

use super::{BoxStream, Listener, Peer};
use crate::log_limit::LogLimit;
use crate::metrics::Gauge;

/// Limits to try if the system refuses the hard limit, as macOS does if that is "unlimited".
const FALLBACK_LIMITS: [u64; 2] = [1 << 20, 10_240];
/// Bounds of the files that clients leave to the node: an eighth of the limit.
const RESERVED_MIN: u64 = 320;
const RESERVED_MAX: u64 = 8_192;
/// Files that stay free in addition to those that the node has open, if many views or jobs exceed the reserve.
const FREE_MIN: u64 = 192;
/// Above this limit the files of the node are not counted: that takes long, and the reserve suffices.
const COUNTED_LIMIT_MAX: u64 = 32_768;
/// Time for which a count is used.
const COUNT_LASTS: Duration = Duration::from_secs(1);
/// Connections that MQTT listeners leave to HTTP, so that health checks and operators reach a full node.
const HTTP_ONLY: u64 = 32;
/// Time between two checks for room.
const FULL_PAUSE: Duration = Duration::from_millis(50);

/// The open files that the clients of all listeners share.
pub struct ClientFiles {
    limit: u64,
    connections: Gauge,
    /// The number of other open files, and when it was counted.
    others: Mutex<Option<(u64, Instant)>>,
    log: LogLimit,
}

impl ClientFiles {
    /// Raises the soft limit of open files to the hard limit, and logs how many clients that allows.
    #[must_use]
    pub fn raise_limit() -> Arc<Self> {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let before = current.unwrap_or(u64::MAX);
        let is_set = |limit: &u64| {
            let current = Some(*limit);
            *limit > before && setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
        };
        let files = Self {
            limit: maximum
                .into_iter()
                .chain(FALLBACK_LIMITS)
                .find(is_set)
                .unwrap_or(before),
            connections: Gauge::default(),
            others: Mutex::default(),
            log: LogLimit::fading(),
        };
        let (open_files_max, clients_max) = (files.limit, files.unreserved());
        tracing::info!(open_files_max, clients_max, "open files limit the number of clients");
        Arc::new(files)
    }

    /// Wraps `listener`, which then leaves connections in its backlog while there is no room.
    #[must_use]
    pub fn guard(self: &Arc<Self>, listener: Box<dyn Listener>, is_http: bool) -> Box<dyn Listener> {
        Box::new(Guarded {
            listener,
            files: Arc::clone(self),
            left_to_others: if is_http { 0 } else { HTTP_ONLY },
        })
    }

    /// The number of open connections of clients, and the most that the limit allows.
    #[must_use]
    pub fn usage(&self) -> (u64, u64) {
        let connections = self.connections.read();
        let beside_others = self.limit.saturating_sub(self.count_others(connections) + FREE_MIN);
        (
            connections,
            self.unreserved().min(beside_others).max(2 * HTTP_ONLY) - HTTP_ONLY,
        )
    }

    fn unreserved(&self) -> u64 {
        let reserved = (self.limit / 8).clamp(RESERVED_MIN, RESERVED_MAX);
        self.limit - reserved.min(self.limit / 2)
    }

    fn has_room(&self, left_to_others: u64) -> bool {
        let connections = self.connections.read();
        let wanted = connections + left_to_others;
        // A few clients are always served.
        wanted < 2 * HTTP_ONLY
            || wanted < self.unreserved() && wanted + self.count_others(connections) + FREE_MIN < self.limit
    }

    fn count_others(&self, connections: u64) -> u64 {
        if self.limit > COUNTED_LIMIT_MAX || connections < self.limit / 2 && self.limit > RESERVED_MAX {
            return 0;
        }
        let mut others = self.others.lock();
        if others.is_none_or(|(_, counted_at)| counted_at.elapsed() >= COUNT_LASTS) {
            let open = std::fs::read_dir("/dev/fd").map_or(0, Iterator::count) as u64;
            *others = Some((open.saturating_sub(connections), Instant::now()));
        }
        others.map_or(0, |(count, _)| count)
    }
}

struct Guarded {
    listener: Box<dyn Listener>,
    files: Arc<ClientFiles>,
    left_to_others: u64,
}

impl Listener for Guarded {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let files = &self.files;
            while !files.has_room(self.left_to_others) {
                if files.log.pass().is_some() {
                    tracing::warn!(
                        connections = files.connections.read(),
                        open_files_max = files.limit,
                        "not accepting clients: too few open files are left; raise the hard limit (ulimit -Hn, LimitNOFILE)"
                    );
                }
                tokio::time::sleep(FULL_PAUSE).await;
            }
            let (stream, peer) = self.listener.accept().await?;
            Ok((stream.counted_by(&files.connections), peer))
        })
    }
}
