//! The founding of a cluster, from `members` or from restored data: once, and with a random id.
//!
//! A node without a cluster asks all other listed members. Once each has answered that it has none either, the one with the lowest id
//! draws the id of the founding, and stores it with the nonce of every member's data directory. The others find their nonces there, and
//! enter. An emptied directory has another nonce, so it can neither enter that founding nor repeat it. ADR 21 gives the reasons.
//!
//! Meanwhile the node runs, without Raft membership and without peers, and reports what it waits for.
//!
//! | module | responsibility |
//! |---|---|
//! | `record` | the file `founding` |
//! | `rules` | the decision, given the answers of the other members |
//! | `question` | asking and answering |

mod question;
mod record;
mod rules;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_consensus::replica::ClusterMember;
use banyan_core::store::Scrub;
use banyan_peer::{PeerNet, Peers};
use banyan_runtime::backoff::Backoff;
use banyan_runtime::{blocking, simulation};
use banyan_service::components::Components;
use banyan_settings::{Entry, InitialMember, Settings};
use banyan_storage::fatal::FatalError;
use banyan_storage::identity::Identity;
use banyan_storage::in_place;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(super) use self::record::{Founding, Record};
use self::rules::{Candidate, Decision};
use super::{RunError, files};

/// Pauses between rounds of questions that have the same result.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
/// Interval at which a node checks whether it has data yet.
const DATA_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A founding without some members waits this long for them: they may be starting too.
const ABSENCE_MIN: Duration = Duration::from_secs(2);
/// A reason to wait is logged once it has lasted this long.
const LOG_AFTER: Duration = Duration::from_secs(1);

/// This node's part in the founding of its cluster.
pub(super) struct Founder {
    settings: Settings,
    components: Components,
    replica: Arc<Replica>,
    peers: Peers,
    record: Mutex<Record>,
    /// Set if the node had no cluster at its start.
    candidate: Option<Candidate>,
    /// Set once the record is final.
    identity: OnceLock<Identity>,
}

impl Founder {
    /// Reads the data directory. If it belongs to a cluster, or no other member has to agree, the node is open to its peers afterwards.
    ///
    /// # Errors
    /// The directory cannot be used, or has lost its log.
    pub(super) async fn open(
        settings: &Settings,
        components: &Components,
        replica: &Arc<Replica>,
        peers: &Peers,
    ) -> Result<Arc<Self>, RunError> {
        let has_log = replica.is_initialized().await?;
        let (disk, data_dir) = (&*components.disk, &settings.data_dir);
        let cluster_id = files::read_number(disk, &data_dir.join(files::CLUSTER_ID))?;
        let stored = Record::read(disk, data_dir)?;
        let (nonce, claimed_by) = match stored {
            Some(Record::Waiting { nonce, claimed_by }) => (nonce, claimed_by),
            _ => (components.random.next_u64(), None),
        };
        let waiting = |plan, members, is_restored| {
            let candidate = candidate(settings, replica, nonce, plan, members, is_restored);
            (Record::Waiting { nonce, claimed_by }, Some(candidate))
        };
        // The data of the first releases has no file `founding`.
        let without_record = |plan| (Record::Founded(Founding::of_plan(plan)), None);
        let (record, candidate) = match (stored, cluster_id, &settings.entry) {
            (Some(Record::HasData(_)), ..) if !has_log => return Err(FatalError::DataGone(settings.node_id).into()),
            (Some(record @ (Record::Founded(_) | Record::HasData(_))), ..) => (record, None),
            (_, Some(plan), _) if let Some(members) = replica.restored_members() => {
                waiting(plan, parse_members(members)?, true)
            }
            (_, _, Entry::Bootstrap(members)) if !has_log => waiting(plan_of(members), members.clone(), false),
            (_, None, Entry::Listed(_)) if !has_log => (Record::Waiting { nonce, claimed_by }, None),
            (_, Some(cluster_id), _) => without_record(cluster_id),
            (_, None, Entry::Bootstrap(members)) => without_record(plan_of(members)),
            (_, None, _) => return Err(files::unreadable(&data_dir.join(files::CLUSTER_ID), &"it is missing")),
        };
        if let Some(restored) = candidate.as_ref().filter(|candidate| candidate.is_restored) {
            peers.identity().set_cluster_id(restored.plan);
        }
        let founder = Arc::new(Self {
            settings: settings.clone(),
            components: components.clone(),
            replica: Arc::clone(replica),
            peers: peers.clone(),
            record: Mutex::new(record.clone()),
            candidate,
            identity: OnceLock::new(),
        });
        match (record, &founder.candidate) {
            (Record::HasData(founding), _) => founder.activate(&founding).await?,
            (Record::Founded(founding), _) => founder.enter(founding).await?,
            (Record::Waiting { claimed_by: None, .. }, Some(candidate))
                if candidate.others.is_empty()
                    && !matches!(settings.entry, Entry::Listed(_))
                    && founder.listening_time(candidate).is_zero() =>
            {
                let founders = BTreeMap::from([(candidate.node_id, nonce)]);
                founder.found(candidate, founders).await?;
            }
            (record, _) => founder.store(record).await?,
        }
        Ok(founder)
    }

    /// The contents of the file `founding`.
    pub(super) fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// The plan of the restored or recovered data that this node has started with, and the other members of that plan.
    pub(super) fn restored(&self) -> Option<(u64, &[InitialMember])> {
        let candidate = self.candidate.as_ref().filter(|candidate| candidate.is_restored)?;
        Some((candidate.plan, &candidate.others))
    }

    /// Whether this node is, or may become, one of the first members of its cluster.
    pub(super) fn is_first_member(&self) -> bool {
        let is_founder = |founding: &Founding| founding.founders.contains_key(&self.settings.node_id);
        match self.settings.entry {
            Entry::Bootstrap(_) => true,
            Entry::Listed(_) => self.record.lock().founding().is_none_or(is_founder),
            Entry::Join(..) | Entry::None => false,
        }
    }

    /// Founds or enters the cluster if the node has none, and then records that the node has data.
    pub(super) async fn run(&self, net: &PeerNet) -> Result<(), RunError> {
        if let (Some(candidate), None) = (&self.candidate, self.peers.identity().ids()) {
            self.agree(candidate, net).await?;
        }
        while !self.replica.has_data() {
            tokio::time::sleep(DATA_POLL_INTERVAL).await;
        }
        let record = self.record();
        if let Record::Founded(founding) = record {
            self.store(Record::HasData(founding)).await?;
        }
        if matches!(self.record(), Record::HasData(_)) && !simulation::is_active() {
            let data_dir = self.settings.data_dir.clone();
            match blocking::run(move || Identity::seal(&data_dir)).await {
                Ok(identity) => drop(self.identity.set(identity)),
                Err(error) => tracing::warn!(%error, "cannot write log/identity; the next start tries again"),
            }
        }
        self.warn_of_unlisted_members().await;
        Ok(())
    }

    /// Begins a pass over the files that name the node and its cluster.
    pub(super) fn scrub(self: &Arc<Self>) -> Scrub {
        let founder = Arc::clone(self);
        in_place::step(move || founder.identity.get().map_or(Ok(()), Identity::scrub))
    }

    /// Answers the question of node `from`, which has no cluster.
    pub(super) async fn answer(&self, from: u64, request: &[u8]) -> Result<Bytes, String> {
        let record = self.record();
        if record.founding().is_some() && self.peers.identity().ids().is_none() {
            return Err("it is storing the founding".to_owned());
        }
        let own_plan = self.candidate.as_ref().map_or(0, |candidate| candidate.plan);
        question::answer(&self.replica, record, own_plan, from, request).await
    }

    /// An unlisted node that has taken this one for a member. It is stored, because a recovery begins with stopping that node.
    async fn claimant(&self, candidate: &Candidate) -> Result<Option<u64>, RunError> {
        if let Record::Waiting {
            claimed_by: Some(claimant),
            ..
        } = *self.record.lock()
        {
            return Ok(Some(claimant));
        }
        let (nonce, claimed_by) = (candidate.nonce, candidate.claimant(&self.peers.identity().strangers()));
        if claimed_by.is_some() {
            self.store(Record::Waiting { nonce, claimed_by }).await?;
        }
        Ok(claimed_by)
    }

    /// The time in which running members that are not listed connect, if they have a cluster with this node.
    fn listening_time(&self, candidate: &Candidate) -> Duration {
        match candidate.is_restored {
            true => Duration::ZERO,
            false => Duration::from_millis(self.settings.bootstrap_wait_ms),
        }
    }

    /// Asks the other members until their answers permit a founding, or show one.
    async fn agree(&self, candidate: &Candidate, net: &PeerNet) -> Result<(), RunError> {
        let identity = self.peers.identity();
        let earliest = Instant::now() + self.listening_time(candidate);
        let (mut previous, mut since, mut backoff, mut logged) = (None, Instant::now(), BACKOFF, String::new());
        loop {
            let asked = candidate
                .others
                .iter()
                .map(|member| question::ask(net, candidate, member));
            let answers = futures_util::future::join_all(asked).await;
            let decision = candidate.decide(&answers, self.claimant(candidate).await?);
            // Answers arrive at different times. If two rounds agree, all of them were true at one moment in between.
            let is_repeated = previous.replace(decision.clone()).as_ref() == Some(&decision);
            if !is_repeated {
                since = Instant::now();
                backoff.reset();
            }
            let mut pause = backoff.next_wait();
            match decision {
                Decision::DataGone => return Err(FatalError::DataGone(candidate.node_id).into()),
                Decision::Removed => return Err(FatalError::Removed(candidate.node_id).into()),
                Decision::Enter(founding) if is_repeated || founding.founders.contains_key(&candidate.node_id) => {
                    return self.enter(founding).await;
                }
                Decision::Found { founders }
                    if is_repeated && (founders.len() > candidate.others.len() || since.elapsed() >= ABSENCE_MIN) =>
                {
                    if Instant::now() >= earliest {
                        return self.found(candidate, founders).await;
                    }
                    pause = earliest.saturating_duration_since(Instant::now());
                }
                Decision::Enter(_) | Decision::Found { .. } => {}
                Decision::Wait(reason) => {
                    if since.elapsed() >= LOG_AFTER && logged != reason {
                        tracing::warn!(%reason, "cluster not founded yet; waiting");
                        logged.clone_from(&reason);
                    }
                    identity.set_waiting(reason);
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn found(&self, candidate: &Candidate, founders: BTreeMap<u64, u64>) -> Result<(), RunError> {
        let plan = candidate.plan;
        let id = self.components.random.next_u64();
        let founding = Founding {
            id,
            cluster_id: if candidate.is_restored { plan } else { id },
            plan,
            founders,
            addresses: BTreeMap::new(),
        };
        let cluster = format!("{:016x}", founding.cluster_id);
        let members: Vec<u64> = founding.founders.keys().copied().collect();
        self.enter(founding).await?;
        tracing::info!(cluster, ?members, "cluster founded");
        Ok(())
    }

    /// Stores the founding, also with the state, and opens the node to its peers.
    pub(super) async fn enter(&self, founding: Founding) -> Result<(), RunError> {
        self.store(Record::Founded(founding.clone())).await?;
        let (disk, data_dir) = (Arc::clone(&self.components.disk), self.settings.data_dir.clone());
        let owner = founding.owner();
        blocking::run(move || owner.claim(&*disk, &data_dir)).await?;
        self.activate(&founding).await
    }

    /// Replaces the record. It changes in memory first, so that the node stops answering that it has no cluster.
    pub(super) async fn store(&self, record: Record) -> Result<(), RunError> {
        *self.record.lock() = record.clone();
        let (disk, data_dir) = (Arc::clone(&self.components.disk), self.settings.data_dir.clone());
        blocking::run(move || record.write(&*disk, &data_dir)).await
    }

    /// Opens the node to its peers, and gives Raft its first membership if it has none.
    async fn activate(&self, founding: &Founding) -> Result<(), RunError> {
        self.peers.identity().set_founded(founding.ids());
        if self.replica.is_initialized().await? {
            return Ok(());
        }
        if founding.addresses.contains_key(&self.settings.node_id) {
            return Ok(self.replica.bootstrap(founding.addresses.clone()).await?);
        }
        let Entry::Bootstrap(members) = &self.settings.entry else {
            return Ok(());
        };
        if plan_of(members) != founding.plan {
            return Err(RunError::Settings(format!(
                "{} belongs to cluster {:016x}, which has other `members`; restore the former settings of this node",
                self.settings.data_dir.display(),
                founding.cluster_id
            )));
        }
        let addresses = members
            .iter()
            .map(|member| (member.node_id, member.address.to_string()));
        Ok(self.replica.bootstrap(addresses.collect()).await?)
    }

    /// Waits until the cluster has a member that `members` does not list. Such a member is not asked before a founding, so it prevents
    /// a second one only while it runs.
    async fn warn_of_unlisted_members(&self) {
        let Entry::Bootstrap(listed) = &self.settings.entry else {
            return;
        };
        let is_listed = |member: &ClusterMember| listed.iter().any(|listed| listed.node_id == member.node_id);
        let mut members = self.replica.follow_members();
        if members.wait_for(|members| !members.iter().all(is_listed)).await.is_ok() {
            tracing::warn!(
                "the cluster has members that the setting `members` does not list; remove `bootstrap` and `members`, or this node \
                 may found a second cluster if it loses its data while they are down"
            );
        }
    }
}

fn candidate(
    settings: &Settings,
    replica: &Replica,
    nonce: u64,
    plan: u64,
    mut members: Vec<InitialMember>,
    is_restored: bool,
) -> Candidate {
    members.retain(|member| member.node_id != settings.node_id);
    Candidate {
        node_id: settings.node_id,
        nonce,
        plan,
        others: members,
        is_restored,
        incarnation: incarnation(replica, settings.node_id),
        accepts_majority: settings.bootstrap_majority,
    }
}

/// The plan of a cluster of `members`. It is the id of a cluster that has no file `founding`.
fn plan_of(members: &[InitialMember]) -> u64 {
    let mut sorted: Vec<_> = members
        .iter()
        .map(|member| format!("{}@{}", member.node_id, member.address))
        .collect();
    sorted.sort();
    xxhash_rust::xxh3::xxh3_64(sorted.join(",").as_bytes())
}

fn parse_members(members: &[ClusterMember]) -> Result<Vec<InitialMember>, RunError> {
    let parsed = members.iter().map(|member| {
        InitialMember::parse(&format!("{}@{}", member.node_id, member.peer_address)).map_err(|error| {
            RunError::DataDirectory(format!("the restored member {} is invalid: {error}", member.node_id))
        })
    });
    parsed.collect()
}

fn incarnation(replica: &Replica, node_id: u64) -> u64 {
    replica
        .snapshot()
        .origin(node_id)
        .map_or(0, |origin| origin.incarnation)
}
