//! The replica of a cluster of one, in memory and on one thread: for the rules of the layers above consensus.
//!
//! Tests run with a paused clock, as `#[tokio::test(start_paused = true)]`. Blocking work runs in place and takes no time.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::common_settings::CommonSettings;
use banyan_alarms::space::SpaceSettings;
use banyan_alarms::{AlarmSettings, Alarms};
use banyan_consensus::leader::proposal_queue::Submission;
use banyan_consensus::replica::ReplicaComponents;
use banyan_consensus::timing::timings::Timings;
use banyan_consensus::{ApplyObserver, Replica, ReplicaSettings};
use banyan_core::command::{Condition, Delete, Operation, Put, SecurityChange, Step, Transaction};
use banyan_core::feature::FeatureLevel;
use banyan_core::metadata::Metadata;
use banyan_core::security::{Bounds, Mode, Token, User};
use banyan_core::state::{
    Assigned, BatchOutcome, Closed, DeliveryOutcomes, OriginOpened, Outcome, StateSnapshot, TombstoneBounds,
};
use banyan_core::store::{MemoryStore, Store};
use banyan_core::topic::TopicName;
use banyan_origin::{Completion, Origin};
use banyan_peer::{ClusterIdentity, PeerNet, Peers};
use banyan_runtime::clock::Clock;
use banyan_runtime::net::Tcp;
use banyan_runtime::random::{Random, SystemRandom};
use banyan_runtime::simulation;
use banyan_runtime::tasks::Tasks;
use banyan_runtime::trace::Telemetry;
use banyan_security::{Access, Authenticator, AuthenticatorSettings, Cluster, Credentials, Login, Rules, TokenText};
use banyan_storage::disk::MemoryDisk;
use banyan_storage::fatal::Fatal;
use banyan_storage::log::LogSettings;
use banyan_storage::{IndexStores, StoreOpenError, Stores};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// The id of the node.
pub const NODE_ID: u64 = 1;
/// The settings with which clients are let in.
pub const AUTHENTICATOR_SETTINGS: AuthenticatorSettings = AuthenticatorSettings {
    requires_credentials: false,
    ignores_wrong_logins: false,
    awaits_administrator: false,
    password_checks_max: 1,
    are_peers_private: true,
};

/// The time of the clock at its start, microseconds since the Unix epoch.
const START_US: u64 = 1_800_000_000_000_000;
/// The longest wait for a write or a condition, by the paused clock.
const PATIENCE: Duration = Duration::from_secs(60);
const DATA_DIR: &str = "/data";

/// The only member of its cluster, which leads it at the highest feature level.
pub struct LoneReplica {
    /// Log and state.
    pub replica: Arc<Replica>,
    /// Proposes writes.
    pub origin: Origin,
    /// Has no connections.
    pub peers: Peers,
    /// Contains only the alarms that the layers above set.
    pub alarms: Alarms,
    /// Clock, disk and store.
    pub components: ReplicaComponents,
    /// The stores of state and indexes.
    pub stores: Arc<MemoryStores>,
    /// For the tasks of the layers above.
    pub tasks: Tasks,
    authenticator: Authenticator,
}

impl LoneReplica {
    /// Founds the cluster, and turns this thread into a [simulation].
    pub async fn start() -> Self {
        simulation::begin(0, Duration::ZERO);
        let stores = Arc::<MemoryStores>::default();
        let components = ReplicaComponents {
            clock: Arc::new(PausedClock(Instant::now())),
            disk: Arc::new(MemoryDisk::new()),
            stores: stores.clone(),
            tombstone_bounds: TombstoneBounds::default(),
        };
        let (random, fatal): (Arc<dyn Random>, _) = (Arc::new(SystemRandom), Fatal::default());
        let net = PeerNet::new(Arc::new(Tcp), random.clone(), "", None);
        let peers = Peers::new(NODE_ID, ClusterIdentity::default(), net);
        let (origin, pending) = Origin::new(NODE_ID, PATIENCE, Telemetry::default());
        let opening = Replica::open(
            replica_settings(),
            Path::new(DATA_DIR),
            &components,
            peers.clone(),
            Arc::new(OriginObserver(origin.clone())),
            origin.rejections(peers.clone()),
            fatal.clone(),
        );
        let (replica, tasks) = (Box::pin(opening).await.expect("an empty replica"), fatal.tasks());
        let members = BTreeMap::from([(NODE_ID, "node:1".to_owned())]);
        replica.bootstrap(members).await.expect("a first membership");
        pending.start(replica.clone(), peers.clone(), &random, &tasks);
        until("a leader", || replica.is_leader()).await;
        replica.submit(Submission::RaiseLevel(FeatureLevel::KNOWN));
        until("the feature level", || replica.feature_level() == FeatureLevel::KNOWN).await;
        let timed = replica.clone();
        let rules = Rules::new(replica.follow_directory(), replica.enforced_revision(), move || {
            timed.log_time_us()
        });
        Self {
            authenticator: Authenticator::new(rules, AUTHENTICATOR_SETTINGS, &*random, Arc::new(UpToDate)),
            alarms: Alarms::new(NODE_ID, alarm_settings(), components.clock.clone()),
            replica,
            origin,
            peers,
            components,
            stores,
            tasks,
        }
    }

    /// The revision of the state.
    pub fn revision(&self) -> u64 {
        self.replica.applied().revision
    }

    /// Applies `operation`, and returns its outcome.
    pub async fn propose(&self, operation: impl Into<Operation>) -> Outcome {
        let (completion, reply) = Completion::oneshot();
        self.origin.propose(operation.into(), completion);
        reply.await.expect("a reply").expect("an outcome")
    }

    /// Applies `operation`, which must take a revision.
    pub async fn write(&self, operation: impl Into<Operation>) {
        let before = self.revision();
        let outcome = self.propose(operation).await;
        assert!(self.revision() > before, "{outcome:?}");
    }

    /// Stores a value.
    pub async fn put(&self, topic: &str, payload: impl Display) {
        self.write(put(topic, payload)).await;
    }

    /// Stores each value at a revision of its own.
    pub async fn put_each(&self, values: impl IntoIterator<Item = (String, impl Display)>) {
        let values = values.into_iter();
        join_all(values.map(async |(topic, payload)| self.put(&topic, payload).await)).await;
    }

    /// Stores all values at one revision.
    pub async fn put_together(&self, values: impl IntoIterator<Item = (String, impl Display)>) {
        let step = |(topic, payload): (String, _)| Step::Write(put(&topic, payload).into());
        self.write(Transaction {
            tests: Vec::new(),
            then: values.into_iter().map(step).collect(),
            otherwise: Vec::new(),
        })
        .await;
    }

    /// Deletes a value.
    pub async fn delete(&self, topic: &str) {
        self.write(Delete {
            topic: TopicName::parse(topic).expect("a topic"),
            publisher: Bytes::new(),
            timestamp_us: None,
            condition: Condition::None,
            metadata: Metadata::empty(),
            qos: 1,
            is_publish: false,
        })
        .await;
    }

    /// Creates or replaces a role.
    pub async fn set_role(&self, name: &str, rules: &[impl AsRef<str>]) {
        let rules = rules.iter().map(|rule| rule.as_ref().parse().expect("a rule"));
        self.write(SecurityChange::PutRole {
            name: name.into(),
            rules: rules.collect(),
            limits: None,
        })
        .await;
    }

    /// Creates a user with a role of its name that has `rules`, and logs it in to read. The rules are enforced from now on.
    pub async fn add_reader(&self, name: &str, rules: &[impl AsRef<str>]) -> Arc<Access> {
        if self.authenticator.rules().mode() != Mode::Enforce {
            self.add_user("admin").await;
        }
        self.set_role(name, rules).await;
        self.add_user(name).await;
        let text = TokenText::generate(&SystemRandom);
        let token = Token {
            hash: text.hash(),
            user: name.into(),
            is_minted: false,
            parent: None,
            rules: vec!["allow read #".parse().expect("a rule")],
            bounds: Bounds::default(),
            expires_at_us: None,
            idle_us: None,
            last_used_us: None,
            note: String::new(),
            created_at_us: 0,
            revision: 0,
        };
        let id = text.id.as_str().into();
        self.write(SecurityChange::AddToken { id, token }).await;
        let login = Login {
            credentials: Credentials::from_authorization(&format!("Bearer {}", text.reveal())),
            client_id: None,
            address: Ipv4Addr::LOCALHOST.into(),
            certificate: None,
            is_exposed: false,
            page: None,
        };
        self.authenticator.admit_later(&login).await.expect("a valid token")
    }

    /// Creates a user that has the role of its name.
    async fn add_user(&self, name: &str) {
        let user = User {
            roles: [name.into()].into(),
            certificate: true,
            ..User::default()
        };
        self.write(SecurityChange::PutUser {
            name: name.into(),
            user,
            keeps_password: false,
        })
        .await;
    }
}

/// An unconditional write of a value.
pub fn put(topic: &str, payload: impl Display) -> Put {
    Put {
        topic: TopicName::parse(topic).expect("a topic"),
        payload: payload.to_string().into(),
        metadata: Metadata::empty(),
        publisher: Bytes::new(),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    }
}

/// Advances the paused clock until `is_met`.
///
/// # Panics
/// If that takes a minute.
pub async fn until(what: &str, mut is_met: impl FnMut() -> bool) {
    let polling = async {
        while !is_met() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(
        timeout(PATIENCE, polling).await.is_ok(),
        "no {what} within {PATIENCE:?}"
    );
}

fn replica_settings() -> ReplicaSettings {
    ReplicaSettings {
        node_id: NODE_ID,
        log: LogSettings {
            segment_bytes: 1 << 20,
            // The paused clock would jump while the runtime waits for another thread.
            thread: false,
            ..LogSettings::default()
        },
        log_keep_bytes: 1 << 30,
        checkpoint_bytes: 64 << 20,
        topic_cache_bytes: 1 << 20,
        change_ring_bytes: 16 << 20,
        cache_bytes: 0,
        timings: Timings {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(500),
            election_max: Duration::from_secs(1),
            are_fixed: true,
        },
        clock_jump_wait: Duration::ZERO,
        feature_level_max: FeatureLevel::KNOWN,
        owner: None,
    }
}

fn alarm_settings() -> AlarmSettings {
    AlarmSettings {
        data_dir: DATA_DIR.into(),
        space: SpaceSettings {
            free_min_bytes: 0,
            free_min_percent: 0,
            reserve_bytes: 0,
            working_bytes: 0,
        },
        disk_slow: PATIENCE,
        insecure_peer: None,
        common: CommonSettings {
            message_keep_bytes: 1 << 30,
            message_keep_s: 3_600,
            node_lost_s: 30,
            plain_user_properties: Vec::new(),
        },
    }
}

/// The stores of a node, in memory.
#[derive(Default)]
pub struct MemoryStores {
    indexes: Mutex<BTreeMap<PathBuf, MemoryStore>>,
    failures: Mutex<Vec<StoreOpenError>>,
}

impl MemoryStores {
    /// Lets one more attempt to open an index fail with `error`.
    pub fn fail_to_open_index(&self, error: StoreOpenError) {
        self.failures.lock().push(error);
    }

    /// The number of indexes that exist.
    pub fn index_count(&self) -> usize {
        self.indexes.lock().len()
    }
}

impl Stores for MemoryStores {
    fn open(&self, _directory: &Path, _cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError> {
        Ok(Arc::new(MemoryStore::new()))
    }
}

impl IndexStores for MemoryStores {
    fn open(&self, directory: &Path) -> Result<Arc<dyn Store>, StoreOpenError> {
        let store = self.indexes.lock().entry(directory.to_owned()).or_default().clone();
        self.failures.lock().pop().map_or(Ok(Arc::new(store)), Err)
    }

    fn list(&self, _parent: &Path) -> Vec<PathBuf> {
        self.indexes.lock().keys().cloned().collect()
    }

    fn bytes(&self, _directory: &Path) -> u64 {
        0
    }

    fn remove(&self, directory: &Path) -> io::Result<()> {
        self.indexes.lock().remove(directory);
        Ok(())
    }
}

/// A wall clock that follows tokio's time since this instant.
struct PausedClock(Instant);

impl Clock for PausedClock {
    fn now_us(&self) -> u64 {
        START_US + self.0.elapsed().as_micros() as u64
    }
}

/// Returns outcomes to the origin. The node has no connections, which all other events concern.
struct OriginObserver(Origin);

impl ApplyObserver for OriginObserver {
    fn on_batch(&self, outcome: BatchOutcome) {
        self.0.on_batch(outcome);
    }

    fn on_origin_opened(&self, opened: OriginOpened) {
        self.0.on_origin_opened(opened);
    }

    fn on_closed(&self, _: &Closed) {}

    fn on_assigned(&self, _: &Assigned, _: u64, _: u64) {}

    fn on_dead_letter(&self, _: &TopicName) {}

    fn on_delivery_outcomes(&self, _: &DeliveryOutcomes, _: u64) {}

    fn on_installed(&self, snapshot: &StateSnapshot) {
        self.0.on_installed(snapshot);
    }
}

/// The cluster of a node that has applied every entry.
struct UpToDate;

impl Cluster for UpToDate {
    fn catch_up(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    fn is_cut_off(&self) -> bool {
        false
    }

    fn renew_keys(&self, issuer: Arc<str>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { Err(format!("{issuer} is unreachable")) })
    }
}
