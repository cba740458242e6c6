//! Keeps the keys of issuers current: the leader fetches them, and stores them through the log.
//!
//! Requests for one issuer share *rounds*, which run one after the other. A request joins the round that has not begun yet, so it sees
//! every key that was published before it. Tokens with invented keys therefore cannot make a valid login fail, and the pause between
//! rounds bounds their effect on the provider.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::Replica;
use banyan_core::command::{Operation, SecurityChange};
use banyan_core::security::{Directory, Issuer};
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_runtime::log_limit::LogLimit;
use banyan_security::{Access, Cluster};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::layers::Layers;
use crate::write::writer::Writer;

/// Shortest time between two fetches for one issuer.
const PAUSE: Duration = Duration::from_secs(3);
/// Interval of regular fetches. A key that the provider withdraws is accepted for this long.
const INTERVAL: Duration = Duration::from_secs(5 * 60);
/// A new leader fetches within this time, because the last fetch may be long ago.
const LEADERSHIP_INTERVAL: Duration = Duration::from_secs(60);
/// Longest time that a request waits for its round.
const WAIT_MAX: Duration = Duration::from_secs(9);

/// The body is the name of the issuer.
pub(crate) const ISSUER_KEYS: Request<Arc<str>, Renewed> = Request::new(kinds::ISSUER_KEYS, Codec::JSON, Codec::JSON);

/// Fetches the keys of an issuer from its provider, in the form in which the cluster stores them.
pub type FetchKeys = Box<dyn Fn(Arc<Issuer>) -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

/// The error is a text for operators.
type Renewed = Result<(), String>;
type Round = Shared<BoxFuture<'static, Renewed>>;

/// The keys of the issuers that have a URL; cheap to clone.
#[derive(Clone)]
pub struct IssuerKeys(Arc<Inner>);

struct Inner {
    replica: Arc<Replica>,
    peers: Peers,
    alarms: Alarms,
    writer: Writer,
    directory: watch::Receiver<Arc<Directory>>,
    read_timeout: Duration,
    /// Weak, because it holds the service.
    fetch: OnceLock<Weak<FetchKeys>>,
    rounds: Mutex<BTreeMap<Arc<str>, Arc<Rounds>>>,
    failures: AtomicU64,
}

/// The rounds of one issuer.
struct Rounds {
    /// The round that has not begun.
    next: Mutex<Option<Round>>,
    /// The earliest time of the next fetch. Locked by the round that runs.
    not_before: tokio::sync::Mutex<Instant>,
    failed: LogLimit,
}

impl IssuerKeys {
    pub(crate) fn new(layers: &Layers, read_timeout: Duration) -> Self {
        Self(Arc::new(Inner {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            alarms: layers.alarms.clone(),
            writer: Writer::new(layers),
            directory: layers.replica.follow_directory(),
            read_timeout,
            fetch: OnceLock::new(),
            rounds: Mutex::default(),
            failures: AtomicU64::new(0),
        }))
    }

    /// Renews all keys with `fetch` at regular times, while this node leads.
    pub async fn follow(self, fetch: FetchKeys) -> ! {
        let fetch = Arc::new(fetch);
        let _ = self.0.fetch.set(Arc::downgrade(&fetch));
        let mut due = Instant::now();
        loop {
            tokio::time::sleep(LEADERSHIP_INTERVAL).await;
            let directory = Arc::clone(&self.0.directory.borrow());
            self.0.rounds.lock().retain(|name, _| directory.issuer(name).is_some());
            if !self.leads() || Instant::now() < due {
                continue;
            }
            due = Instant::now() + INTERVAL;
            for (name, _) in directory
                .issuers()
                .iter()
                .filter(|(_, issuer)| issuer.keys_url.is_some())
            {
                // It runs in a task of its own.
                drop(self.next_round(name));
            }
        }
    }

    /// Number of failed fetches since the start.
    pub(crate) fn failure_count(&self) -> u64 {
        self.0.failures.load(Ordering::Relaxed)
    }

    /// Answers another node. The request is not passed on, so that it cannot return to its sender.
    pub(crate) async fn answer(&self, name: &Arc<str>) -> Renewed {
        match self.leads() {
            true => self.next_round(name).await,
            false => Err("the leader has changed".to_owned()),
        }
    }

    fn leads(&self) -> bool {
        self.0.replica.leadership().leader == Some(self.0.replica.node_id())
    }

    fn next_round(&self, name: &Arc<str>) -> Round {
        let new = || {
            Arc::new(Rounds {
                next: Mutex::default(),
                not_before: Instant::now().into(),
                failed: LogLimit::fading(),
            })
        };
        let rounds = Arc::clone(self.0.rounds.lock().entry(Arc::clone(name)).or_insert_with(new));
        let start = || {
            let task = tokio::spawn(self.clone().run_round(Arc::clone(name), Arc::clone(&rounds)));
            task.map(|ended| ended.map_err(|error| error.to_string())?)
                .boxed()
                .shared()
        };
        rounds.next.lock().get_or_insert_with(start).clone()
    }

    async fn run_round(self, name: Arc<str>, rounds: Arc<Rounds>) -> Renewed {
        let mut not_before = rounds.not_before.lock().await;
        tokio::time::sleep_until(*not_before).await;
        *rounds.next.lock() = None;
        if !self.leads() {
            return self.ask_leader(&name).await;
        }
        *not_before = Instant::now() + PAUSE;
        let renewed = self.fetch_and_store(&name).await;
        if let Err(error) = &renewed {
            self.0.failures.fetch_add(1, Ordering::Relaxed);
            if let Some(more) = rounds.failed.pass() {
                tracing::warn!(
                    issuer = &*name,
                    error,
                    more,
                    "cannot fetch the keys of an issuer; its last keys stay valid"
                );
            }
        }
        renewed
    }

    async fn ask_leader(&self, name: &Arc<str>) -> Renewed {
        let leader = self.0.replica.leadership().leader.ok_or("no leader is known")?;
        let answer = ISSUER_KEYS.send(&self.0.peers, leader, name, WAIT_MAX).await;
        self.catch_up().await;
        answer.map_err(|error| format!("the leader has not answered: {error}"))?
    }

    async fn fetch_and_store(&self, name: &Arc<str>) -> Renewed {
        // The node that asks may have applied more than this one.
        self.catch_up().await;
        let issuer = self.0.directory.borrow().issuer(name).cloned();
        let Some((url, issuer)) = issuer.and_then(|issuer| Some((issuer.keys_url.clone()?, issuer))) else {
            return Ok(());
        };
        let fetch = self
            .0
            .fetch
            .get()
            .and_then(Weak::upgrade)
            .ok_or("the leader is starting or stopping")?;
        let keys = fetch(Arc::clone(&issuer)).await?;
        if keys != issuer.keys {
            let change = SecurityChange::SetKeys {
                name: Arc::clone(name),
                url,
                keys,
            };
            let written = self.0.writer.write(&Access::free(), Operation::from(change)).await;
            written.map_err(|error| format!("cannot store them: {error}"))?;
            tracing::info!(target: "audit", issuer = &**name, "keys of an issuer changed");
        }
        Ok(())
    }
}

impl Cluster for IssuerKeys {
    fn catch_up(&self) -> BoxFuture<'_, bool> {
        self.0
            .replica
            .catch_up(Instant::now() + self.0.read_timeout)
            .map(|caught_up| caught_up.is_ok())
            .boxed()
    }

    fn is_cut_off(&self) -> bool {
        self.0.alarms.is_raised(AlarmKind::NoQuorum)
    }

    fn renew_keys(&self, name: Arc<str>) -> BoxFuture<'_, Renewed> {
        let round = tokio::time::timeout(WAIT_MAX, self.next_round(&name));
        round
            .map(|ended| ended.map_err(|_| format!("no result after {WAIT_MAX:?}"))?)
            .boxed()
    }
}
