//! Clients that stall in a large transfer, on every transport and route and in both directions: the node stays within
//! the memory of `docs/reference/limits.md`, and serves others. The long form gives each kind a run of its own:
//!
//! ```text
//! BANYAN_CGROUP=/sys/fs/cgroup cargo test --release -p banyan-node --test hostile -- --ignored --nocapture
//! ```
//!
//! `BANYAN_ATTACKERS` (1,000), `BANYAN_ATTACK` and `BANYAN_SECONDS` (4 for each kind) apply as in the other test.

mod clients;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::QoS;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::{self, let_run};
use banyan_testing::{OnDrop, number_from_environment};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tempfile::TempDir;
use tokio::sync::{Barrier, Semaphore};

use self::clients::{Kind, LARGE_BYTES, Target};
use crate::requests::{PATIENCE, send, send_until_served};
use crate::{certificates, memory};

/// Memory that a node may use: its budgets, a thousand connections, and the node itself. Bytes.
const MEMORY_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Clients that connect at a time: fewer than the backlog of a listener.
const OPENING_MAX: usize = 64;

/// A cluster with large values, a database and a view. Clients stall at its first node.
struct Scene {
    cluster: Cluster,
    target: Target,
    large: String,
    _reserved: ([ReservedPort; 2], TempDir),
}

/// The service that other clients got.
#[derive(Debug, Default)]
struct Served {
    /// The slowest round of a small write, a small list and a small message.
    small: Duration,
    /// Including repetitions after 429.
    large_write: Duration,
    large_read: Duration,
}

#[test]
#[ignore = "slow"]
fn stalled_clients_of_all_kinds_stay_within_the_budgets() {
    let scene = Scene::start(1);
    let watch = memory::Watch::new(&scene.cluster, MEMORY_BYTES_MAX / 4 * 3);
    let served = scene.stall(&clients::kinds().repeat(4), Duration::from_secs(1));
    println!("{served:.1?}, {} MiB", watch.restart_peak());
}

#[test]
#[ignore = "takes some ten minutes"]
fn a_thousand_stalled_clients_of_each_kind_cause_no_election() {
    let count = number_from_environment("BANYAN_ATTACKERS", 1_000);
    let time = Duration::from_secs(number_from_environment("BANYAN_SECONDS", 4) as u64);
    let only = std::env::var("BANYAN_ATTACK").unwrap_or_default();
    let kinds = Vec::from_iter(
        clients::kinds()
            .into_iter()
            .filter(|kind| kind.to_string().contains(&only)),
    );
    assert!(!kinds.is_empty(), "BANYAN_ATTACK={only} selects no kind of client");
    let mut groups = memory::Groups::default();
    let scene = Scene::start(3);
    if let Some(parent) = std::env::var_os("BANYAN_CGROUP") {
        groups.limit(parent.as_ref(), &scene.cluster, MEMORY_BYTES_MAX);
    }
    let watch = memory::Watch::new(&scene.cluster, MEMORY_BYTES_MAX);
    let term = || wait::until("the status", PATIENCE, || scene.cluster.status(0)).term;
    let first_term = term();
    println!(
        "leader: node {}, {} MiB",
        scene.cluster.wait_for_leader() + 1,
        watch.restart_peak()
    );
    for kind in kinds {
        let served = scene.stall(&vec![kind; count], time);
        println!("{:>4} MiB, term {}, {served:.1?}: {kind}", watch.restart_peak(), term());
    }
    assert_eq!(term(), first_term, "there was an election");
}

impl Scene {
    fn start(size: usize) -> Self {
        let (ports, dir) = (
            [(); 2].map(|()| ReservedPort::new()),
            TempDir::new().expect("a directory"),
        );
        let [mqtts, https] = [0, 1].map(|at| std::net::SocketAddr::from(([127, 0, 0, 1], ports[at].number())));
        let authority = certificates::Authority::new("clients");
        let files = authority.issue("node", &[certificates::SERVER]).write(dir.path());
        let cluster = Cluster::new(size, &[]);
        cluster.spawn_with(
            0,
            &[
                ("mqtts", &mqtts.to_string()),
                ("https", &https.to_string()),
                ("tls_certificate", &files.certificate.to_string_lossy()),
                ("tls_key", &files.key.to_string_lossy()),
            ],
        );
        cluster.start_all();
        let target = Target {
            mqtt: cluster.mqtt(0),
            mqtts,
            http: cluster.http(0),
            https,
            tls: authority.client(None, &[&rustls::version::TLS13], &[]),
        };
        // Random digits, so that gzip leaves half of them.
        let digits: String = (0..LARGE_BYTES / 16)
            .map(|_| format!("{:016x}", rand::random::<u64>()))
            .collect();
        let document = |bytes: usize| format!(r#"{{"text":"{}"}}"#, &digits[..bytes]);
        let put = |path: &str, body: &str| send_until_served(&cluster, "PUT", path, body);
        let large = document(LARGE_BYTES);
        put("/v1/sync/databases/big", "{}");
        put(
            "/v1/views/wide",
            r#"{"filter":"wide/#","key":"topic","value":"$.text"}"#,
        );
        for number in 0..2 {
            put(&format!("/v1/topics/big/{number}"), &large);
        }
        for number in 0..40 {
            put(&format!("/v1/topics/wide/{number}"), &document(60_000));
        }
        for path in ["/v1/views/wide/rows", "/couch/big/_all_docs?include_docs=true"] {
            let bytes = send_until_served(&cluster, "GET", path, "").len();
            assert!(bytes > LARGE_BYTES / 2, "{path} has only {bytes} bytes");
        }
        Self {
            cluster,
            target,
            large,
            _reserved: (ports, dir),
        }
    }

    /// Stalls a client for each of `kinds`, and uses the node meanwhile for at least `time`.
    fn stall(&self, kinds: &[Kind], time: Duration) -> Served {
        let (begun, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
        thread::scope(|scope| {
            let _stop = OnDrop(|| stop.store(true, Ordering::Relaxed));
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime
                    .expect("a runtime")
                    .block_on(self.run_clients(kinds, &begun, &stop));
            });
            wait::until("all clients to begin", PATIENCE, || {
                (begun.load(Ordering::Relaxed) == kinds.len()).then_some(())
            });
            self.serve_others(time)
        })
    }

    async fn run_clients(&self, kinds: &[Kind], begun: &AtomicUsize, stop: &AtomicBool) {
        let (opening, all_open) = (
            &Semaphore::new(OPENING_MAX),
            &Barrier::new(kinds.iter().filter(|kind| kind.may_wait()).count()),
        );
        let stall = async |(number, kind): (usize, &Kind)| {
            let mut is_first = kind.may_wait();
            // A client that the node disconnects after it has begun stays away.
            let mut has_begun = false;
            while !has_begun {
                let place = opening.acquire().await;
                let Ok(stream) = kind.open(&self.target).await else {
                    continue;
                };
                drop(place);
                if std::mem::take(&mut is_first) {
                    all_open.wait().await;
                }
                let begin = || {
                    has_begun = true;
                    begun.fetch_add(1, Ordering::Relaxed);
                };
                let _disconnected = kind.stall(stream, number, begin).await;
            }
        };
        let clients: FuturesUnordered<_> = kinds.iter().enumerate().map(stall).collect();
        let stopped = async {
            while !stop.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        clients.take_until(stopped).count().await;
    }

    fn serve_others(&self, time: Duration) -> Served {
        let cluster = &self.cluster;
        let timed = |work: &mut dyn FnMut()| {
            let start = Instant::now();
            work();
            start.elapsed()
        };
        let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("other"));
        client.subscribe(&SubscribeOptions::new("other")).expect("SUBACK");
        let (end, mut served) = (Instant::now() + time, Served::default());
        thread::scope(|scope| {
            let large = scope.spawn(|| {
                let write = timed(&mut || drop(send_until_served(cluster, "PUT", "/v1/topics/live/0", &self.large)));
                let read = || send_until_served(cluster, "GET", "/v1/topics/big/1", "");
                (write, timed(&mut || assert!(read() == self.large, "another value")))
            });
            while Instant::now() < end || !large.is_finished() {
                served.small = served.small.max(timed(&mut || {
                    let written = send(cluster, "PUT", "/v1/topics/small", "1");
                    assert!(written.status().is_success(), "{written:?}");
                    assert!(send_until_served(cluster, "GET", "/v1/topics?filter=small", "").contains("small"));
                    client
                        .publish(message("other", "1", QoS::AtLeastOnce, false))
                        .expect("PUBACK");
                    client.next_message(ANSWER_TIMEOUT).expect("the message");
                }));
                let_run(Duration::from_millis(100));
            }
            (served.large_write, served.large_read) = large.join().expect("large values are served");
        });
        served
    }
}
