//! The scenario `listed`: the life of a cluster whose nodes have the same settings (I-48).
//!
//! This module is the platform: it restarts nodes, disturbs them, and checks the cluster. `events` is the operator. Every
//! linearizable read must contain every acknowledged write, except those that a recovery gives up.

mod events;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{LIVENESS_US, Run};
use crate::cluster::links::{Links, host};
use crate::components::random::stream;
use crate::founding::{Ledger, start_clients};
use crate::history::{Time, Violation};
use crate::invariants::coverage::FOUNDING_READS;

const INVARIANT: &str = "I-48";
const HOSTS: u64 = 5;
/// Interval of restarts and checks.
const ROUND_US: Time = 50_000;

struct Platform<'a, 'b> {
    run: &'a mut Run<'b>,
    ledger: Rc<RefCell<Ledger>>,
    random: StdRng,
    /// The list contains the hosts from 1 to this one.
    size: u64,
    /// The hosts whose nodes are restarted when they end.
    wanted: BTreeSet<u64>,
}

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let mut platform = Platform {
        ledger: start_clients(&mut run.cluster, Duration::from_millis(700)),
        random: stream(run.config.plan.seed, "listed"),
        size: HOSTS,
        wanted: BTreeSet::new(),
        run,
    };
    let mut result = platform.first_start();
    while result.is_ok() && platform.run.cluster.now() < platform.run.config.safety_us {
        result = platform.any_event();
    }
    let checked_read_count = platform.ledger.borrow().checked_read_count;
    run.seen.add(FOUNDING_READS, checked_read_count);
    result
}

impl Platform<'_, '_> {
    fn stop(&mut self, host: u64) {
        self.wanted.remove(&host);
        self.run.cluster.stop_now(host);
    }

    fn empty(&mut self, host: u64) {
        self.run.cluster.stop_now(host);
        self.run.cluster.nodes()[&host].wipe();
        self.run.cluster.note(format!("the disk of n{host} is emptied"));
    }

    /// Lets a moment pass, and then perhaps crashes a node or breaks a link.
    fn disturb(&mut self) -> Result<(), Violation> {
        let longest_us = if self.random.random() { 300_000 } else { 2_000_000 };
        let pause_us = self.random.random_range(0..longest_us);
        self.run_for(pause_us)?;
        let [one, other] = [(); 2].map(|()| self.random.random_range(1..=HOSTS));
        let cluster = &mut self.run.cluster;
        match self.random.random_range(0..8) {
            0 => cluster.crash(one, false, false),
            1 => cluster.crash(one, true, false),
            2 if one != other => cluster.change_links(|links| links.cut(&host(one), &host(other))),
            3 if one != other => cluster.change_links(|links| links.hold(&host(one), &host(other))),
            4 | 5 => cluster.change_links(Links::heal),
            _ => {}
        }
        Ok(())
    }

    /// Ends all faults, and waits until the listed nodes are the members and each has acknowledged a write. Returns their ids by host.
    fn settle(&mut self) -> Result<BTreeMap<u64, u64>, Violation> {
        self.run.cluster.change_links(Links::heal);
        let until = self.run.cluster.now() + LIVENESS_US;
        let counts = |this: &Self| -> Vec<u64> {
            (1..=this.size)
                .map(|host| this.ledger.borrow().acknowledged_by(host))
                .collect()
        };
        let before = counts(self);
        loop {
            self.run_for(ROUND_US)?;
            // The first acknowledgement may have been sent before.
            let all_write = counts(self).iter().zip(&before).all(|(now, before)| *now > before + 1);
            match self.listed_members() {
                Ok(ids) if all_write => return Ok(ids),
                _ if self.run.cluster.now() < until => {}
                found => {
                    return Err(self.run.violation(
                        INVARIANT,
                        format!("the listed nodes do not all write after 60 s: {found:?}"),
                    ));
                }
            }
        }
    }

    /// The ids of the listed nodes, if each is ready and has exactly these as voters.
    fn listed_members(&self) -> Result<BTreeMap<u64, u64>, String> {
        let cluster = &self.run.cluster;
        let running = |host| cluster.nodes()[&host].server().filter(|_| !cluster.is_dying(host));
        let servers: Option<Vec<_>> = (1..=self.size).map(running).collect();
        let servers = servers.ok_or("a node is down")?;
        let ids: BTreeMap<_, _> = (1..)
            .zip(servers.iter().map(|server| server.replica().node_id()))
            .collect();
        let expected: BTreeSet<_> = ids.values().map(|id| (*id, true)).collect();
        for (host, server) in (1..).zip(&servers) {
            cluster.nodes()[&host]
                .check_readiness()
                .map_err(|reason| format!("n{host}: {reason}"))?;
            let members: BTreeSet<_> = server
                .replica()
                .members()
                .iter()
                .map(|member| (member.node_id, member.voter))
                .collect();
            if members != expected {
                return Err(format!(
                    "n{host} has the members {members:?}, but the hosts have {ids:?}"
                ));
            }
        }
        Ok(ids)
    }

    fn run_for(&mut self, time_us: Time) -> Result<(), Violation> {
        let until = self.run.cluster.now() + time_us;
        while self.run.cluster.now() < until {
            self.run.step_cluster();
            if !self.run.cluster.now().is_multiple_of(ROUND_US) {
                continue;
            }
            self.check()?;
            for host in &self.wanted {
                if self.random.random_ratio(1, 4) {
                    self.run.cluster.restart(*host);
                }
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<(), Violation> {
        if let Some(failure) = self.ledger.borrow_mut().failure.take() {
            return Err(self.run.violation("I-47", failure));
        }
        if self.run.cluster.counters().refusals > 0 {
            return Err(self.run.violation(INVARIANT, "a node refuses to start".to_owned()));
        }
        match self.ready_clusters() {
            clusters if clusters.len() > 1 => Err(self
                .run
                .violation(INVARIANT, format!("nodes of the clusters {clusters:x?} are ready"))),
            _ => Ok(()),
        }
    }

    fn ready_clusters(&self) -> BTreeSet<u64> {
        let nodes = self.run.cluster.nodes().values();
        let ready = nodes.filter(|node| node.check_readiness().is_ok());
        ready
            .filter_map(|node| Some(node.server()?.service().cluster_id()))
            .collect()
    }
}
