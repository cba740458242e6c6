//! The cause of each MQTT connection that has ended, and of each failed attempt: in the log, as metrics, and for operators at any
//! member. Also the alarms about clients that keep displacing each other, or whose writes keep failing unseen.

mod closings;
mod journal;
mod series;

use std::cmp::Reverse;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_api::disconnect::{self, Disconnect};
use banyan_consensus::Replica;
use banyan_core::cause::Cause;
use banyan_core::state::Closed;
use banyan_core::tenant::Qualified;
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_runtime::clock::Clock;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::counter;
use banyan_runtime::net::Peer;
use banyan_runtime::tasks;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, MissedTickBehavior};
use xxhash_rust::xxh3::xxh3_64;

use self::closings::Closings;
pub use self::journal::End;
use self::journal::{Entry, Journal, Line};
use self::series::Series;
use crate::clients::selector::Selector;
use crate::cluster::survey::survey;
use crate::layers::Layers;

pub(crate) const DISCONNECTS: Request<Search, Vec<Disconnect>> =
    Request::new(kinds::DISCONNECTS, Codec::JSON, Codec::JSON);

/// Announces the hash of a client that was disconnected for a refused message.
pub(crate) const CLOSING: Request<u64, ()> = Request::new(kinds::CLOSING, Codec::JSON, Codec::JSON);

/// The disconnects that an operator wants to see.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Search {
    /// The clients whose disconnects are wanted.
    pub selector: Selector,
    /// Only those of this client.
    pub client_id: Option<String>,
    /// Only those whose cause has this name.
    pub cause: Option<String>,
    /// Only so many of the latest.
    pub limit: usize,
}

impl Search {
    fn matches(&self, end: &End) -> bool {
        let client_id = end.client_id.as_deref().unwrap_or_default();
        self.cause.as_ref().is_none_or(|cause| cause == end.cause.name())
            && self
                .client_id
                .as_ref()
                .is_none_or(|wanted| wanted == Qualified::of(client_id).name)
            && self.selector.locates(end.ip())
            && self.selector.names(client_id.as_bytes(), end.user.as_deref())
    }
}

/// Records the ends of this node's connections. It exists before the service, because the listeners do.
pub struct Recorder {
    node_id: u64,
    clock: Arc<dyn Clock>,
    journal: Mutex<Journal>,
    takeovers: Mutex<Series>,
    dropped_writes: Mutex<Series>,
    late_writes: Mutex<Series>,
    closings: Mutex<Closings>,
    counts: [AtomicU64; Cause::ALL.len()],
}

impl std::fmt::Debug for Recorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recorder").finish_non_exhaustive()
    }
}

impl Recorder {
    /// Creates the empty record of the node `node_id`.
    #[must_use]
    pub fn new(node_id: u64, clock: Arc<dyn Clock>) -> Self {
        Self {
            node_id,
            clock,
            journal: Mutex::default(),
            takeovers: Mutex::new(Series::of_takeovers()),
            dropped_writes: Mutex::new(Series::of_dropped_writes()),
            late_writes: Mutex::new(Series::of_late_writes()),
            closings: Mutex::default(),
            counts: Default::default(),
        }
    }

    /// Counts, keeps and logs `end`.
    pub fn record(&self, end: End) {
        self.counts[end.cause as usize].fetch_add(1, Ordering::Relaxed);
        if let (Cause::TakenOver, Some(client_id)) = (end.cause, &end.client_id) {
            self.takeovers.lock().add(client_id, "", Instant::now());
        }
        let line = self.journal.lock().add(end, self.clock.now_us(), Instant::now());
        if let Some(line) = &line {
            log(line);
        }
    }

    /// Records an attempt that has failed before the client could send CONNECT.
    pub fn record_attempt(&self, peer: &Peer, claimed_user: Option<String>, cause: Cause, detail: String) {
        self.record(End {
            client_id: None,
            user: claimed_user,
            address: Some(peer.canonical_address()),
            node_id: self.node_id,
            cause,
            detail,
            was_accepted: false,
        });
    }

    /// Records that a message of `client_id` was refused for `reason`, and acknowledged nevertheless.
    pub fn record_dropped(&self, client_id: &str, reason: &str) {
        self.dropped_writes.lock().add(client_id, reason, Instant::now());
    }

    /// Records that a write of `client_id` has lost by its timestamp.
    pub fn record_late(&self, client_id: &str) {
        self.late_writes.lock().add(client_id, "", Instant::now());
    }

    /// Records that the client with the hash `client` is disconnected for a refused message. Returns whether that is permitted.
    pub(crate) fn record_closing(&self, client: u64) -> bool {
        self.closings.lock().add(client, Instant::now())
    }

    /// Writes the log lines that had to wait, and raises the alarms.
    pub(crate) async fn keep_reporting(self: Arc<Self>, alarms: Alarms) -> ! {
        let mut tick = tokio::time::interval(Duration::from_secs(1));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = tick.tick().await;
            let (lines, count) = self.journal.lock().take_lines(now);
            for line in &lines {
                log(line);
            }
            if count > 0 {
                tracing::info!(count, "disconnects not logged; there are too many");
            }
            for (kind, series) in [
                (AlarmKind::Takeovers, &self.takeovers),
                (AlarmKind::WritesDropped, &self.dropped_writes),
                (AlarmKind::LateWrites, &self.late_writes),
            ] {
                let detail = series.lock().check(now);
                alarms.set(kind, self.node_id, detail);
            }
        }
    }

    /// Up to one more than the limit of `search`, the latest first.
    pub(crate) fn find(&self, search: &Search) -> Vec<Disconnect> {
        let journal = self.journal.lock();
        let found = journal.entries().filter(|entry| search.matches(&entry.end));
        found.take(search.limit.saturating_add(1)).map(render).collect()
    }

    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        families.add(Cause::NAMES.iter().zip(&self.counts).map(|(name, count)| {
            counter("banyan_mqtt_disconnects", count, "MQTT connections that have ended, and failed attempts to connect.").label("cause", *name)
        }));
    }
}

/// The disconnects at all members.
pub struct Disconnects {
    replica: Arc<Replica>,
    peers: Peers,
    recorder: Arc<Recorder>,
}

impl Disconnects {
    pub(crate) fn new(layers: &Layers, recorder: &Arc<Recorder>) -> Self {
        let replica = Arc::downgrade(&layers.replica);
        let of_lost = Arc::clone(recorder);
        layers
            .registry
            .report_lost(Box::new(move |closed| record_lost(&replica, &of_lost, closed)));
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            recorder: Arc::clone(recorder),
        }
    }

    /// The record of this node.
    #[must_use]
    pub const fn recorder(&self) -> &Arc<Recorder> {
        &self.recorder
    }

    /// Returns whether the client with `identity` may be disconnected for a refused message. If so, no member does that again for an
    /// hour.
    #[must_use]
    pub fn begin_closing(&self, identity: &str) -> bool {
        let client = xxh3_64(identity.as_bytes());
        if !self.recorder.record_closing(client) {
            return false;
        }
        let (replica, peers) = (Arc::clone(&self.replica), self.peers.clone());
        // A member that misses this closes the client once more.
        tasks::spawn(async move {
            survey(
                &replica,
                &peers,
                || CLOSING,
                &client,
                |_| true,
                || std::future::ready(()),
            )
            .await;
        });
        true
    }

    /// Searches at all members.
    pub async fn find(&self, search: &Search) -> disconnect::Disconnects {
        let here = || std::future::ready(self.recorder.find(search));
        let survey = survey(&self.replica, &self.peers, || DISCONNECTS, search, |_| true, here).await;
        let mut items = survey.answers.concat();
        items.sort_by_key(|item| Reverse(item.last));
        let more = items.len() > search.limit;
        items.truncate(search.limit);
        disconnect::Disconnects {
            items,
            more,
            silent: survey.silent,
        }
    }
}

/// A lost node may never record the ends of its connections, so the leader does.
fn record_lost(replica: &Weak<Replica>, recorder: &Recorder, closed: &Closed) {
    if replica.upgrade().is_some_and(|replica| replica.is_leader()) {
        recorder.record(End {
            client_id: Some(String::from_utf8_lossy(&closed.client_id).into_owned()),
            user: None,
            address: None,
            node_id: closed.node_id,
            cause: Cause::NodeLost,
            detail: "its node has failed, or the cluster has lost contact with it".to_owned(),
            was_accepted: true,
        });
    }
}

fn render(entry: &Entry) -> Disconnect {
    let end = &entry.end;
    Disconnect {
        client_id: end.client().map(|client| client.name.to_owned()),
        tenant: end.client().and_then(|client| client.tenant).map(str::to_owned),
        user: end.user.clone(),
        address: end.address.map(|address| address.to_string()),
        node: end.node_id,
        cause: end.cause.name().to_owned(),
        detail: end.detail.clone(),
        accepted: end.was_accepted,
        count: entry.count,
        first: entry.first_us,
        last: entry.last_us,
    }
}

fn log(Line { end, count }: &Line) {
    let message = match end.was_accepted {
        true => "client disconnected",
        false => "client not connected",
    };
    tracing::info!(
        client = end.client().map(|client| client.name),
        tenant = end.client().and_then(|client| client.tenant),
        user = end.user,
        address = end.address.map(tracing::field::display),
        cause = end.cause.name(),
        detail = end.detail,
        count,
        "{message}"
    );
}
