//! The events of the scenario. Each begins and ends with a cluster that matches its list.

use std::sync::Arc;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::{HOSTS, INVARIANT, LIVENESS_US, Platform, ROUND_US};
use crate::cluster::links::Links;
use crate::history::Violation;
use crate::invariants::coverage as seen;

impl Platform<'_, '_> {
    pub(super) fn first_start(&mut self) -> Result<(), Violation> {
        if self.random.random_ratio(1, 5) {
            return self.adopt_list();
        }
        self.begin(seen::LISTED_FOUNDINGS);
        self.size = if self.random.random_ratio(3, 4) { 3 } else { HOSTS };
        for host in 1..=HOSTS {
            self.empty(host);
            self.run.cluster.nodes()[&host].set_list(self.size);
        }
        for host in self.shuffled(self.size) {
            self.wanted.insert(host);
            self.disturb()?;
        }
        // Possibly before the cluster has reached the lowest feature level at which it serves.
        if self.random.random_ratio(1, 3) {
            self.empty(self.size);
        }
        self.settle().map(drop)
    }

    pub(super) fn any_event(&mut self) -> Result<(), Violation> {
        match self.random.random_range(0..14) {
            _ if self.size < 3 => self.grow(3),
            0..5 if self.size < HOSTS => self.grow(HOSTS),
            0..5 => self.shrink(),
            5 | 6 => self.lose_minority(),
            7 | 8 => self.change_lists_quickly(),
            9 => self.stay_away(),
            10 => self.restart_in_turn(),
            11 | 12 => self.rot_minority(),
            _ => self.lose_majority(),
        }?;
        self.disturb()?;
        self.settle().map(drop)
    }

    fn begin(&mut self, event: &'static str) {
        self.run.cluster.note(format!("event: {event}"));
        self.run.seen.add(event, 1);
    }

    fn shuffled(&mut self, count: u64) -> Vec<u64> {
        let mut hosts: Vec<_> = (1..=count).collect();
        hosts.shuffle(&mut self.random);
        hosts
    }

    /// The new list reaches the hosts at different times.
    fn spread_list(&mut self, size: u64) -> Result<(), Violation> {
        self.size = size;
        for host in self.shuffled(HOSTS) {
            self.run.cluster.nodes()[&host].set_list(size);
            self.wanted.extend((host <= size).then_some(host));
            self.disturb()?;
        }
        Ok(())
    }

    /// A cluster that was founded with `bootstrap` changes its settings.
    fn adopt_list(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_ADOPTIONS);
        self.wanted = (1..=HOSTS).collect();
        self.settle()?;
        (1..=HOSTS).for_each(|host| self.run.cluster.nodes()[&host].set_list(HOSTS));
        self.restart_in_turn()
    }

    fn grow(&mut self, size: u64) -> Result<(), Violation> {
        self.begin(seen::LISTED_GROWTHS);
        for host in self.size + 1..=size {
            if self.random.random_ratio(1, 3) {
                self.empty(host);
            }
            let has_data = self.run.cluster.nodes()[&host].cluster_id_file().is_some();
            self.run.seen.add(seen::LISTED_OLD_DISKS, has_data.into());
        }
        self.spread_list(size)
    }

    /// As in Kubernetes, the surplus nodes stop before the others have the new list.
    fn shrink(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_SHRINKS);
        for host in 4..=HOSTS {
            self.wanted.remove(&host);
            self.run.cluster.nodes()[&host].terminate();
        }
        self.spread_list(3)
    }

    /// All hosts run meanwhile, since the quorum may need any of them.
    fn change_lists_quickly(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_OVERLAPS);
        self.wanted = (1..=HOSTS).collect();
        for _ in 0..3 {
            let size = self.random.random_range(1..=HOSTS);
            self.spread_list(size)?;
        }
        Ok(())
    }

    /// The same disks may be lost again while their nodes join.
    fn lose_minority(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_REPLACEMENTS);
        let mut lost = self.shuffled(self.size);
        lost.truncate((lost.len() - 1) / 2);
        for host in lost.repeat(self.random.random_range(1..=3)) {
            self.empty(host);
            self.disturb()?;
        }
        Ok(())
    }

    /// The damaged nodes must replace their states, with no operator.
    fn rot_minority(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_REPAIRS);
        let hosts = self.shuffled(self.size);
        let rotten = Vec::from_iter(
            hosts[..(hosts.len() - 1) / 2]
                .iter()
                .map(|host| Arc::clone(&self.run.cluster.nodes()[host])),
        );
        rotten.iter().for_each(|node| node.stores().rot());
        self.disturb()?;
        self.run.cluster.change_links(Links::heal);
        let until = self.run.cluster.now() + LIVENESS_US;
        while let Some(node) = rotten.iter().find(|node| node.stores().is_rotten()) {
            if self.run.cluster.now() >= until {
                return Err(self
                    .run
                    .violation(INVARIANT, format!("n{} still has its damaged data", node.id())));
            }
            self.run_for(ROUND_US)?;
        }
        Ok(())
    }

    fn stay_away(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_ABSENCES);
        self.keeping_ids(|this| {
            let host = this.random.random_range(1..=this.size);
            this.stop(host);
            this.run_for(12_000_000)?;
            this.wanted.insert(host);
            Ok(())
        })
    }

    fn restart_in_turn(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_ROLLING_RESTARTS);
        self.keeping_ids(|this| {
            for host in (1..=this.size).rev() {
                this.run.cluster.nodes()[&host].terminate();
                this.run_for(10 * ROUND_US)?;
                this.settle()?;
            }
            Ok(())
        })
    }

    fn keeping_ids(&mut self, event: impl FnOnce(&mut Self) -> Result<(), Violation>) -> Result<(), Violation> {
        let before = self.settle()?;
        event(self)?;
        match self.settle()? {
            after if after == before => Ok(()),
            after => Err(self.run.violation(
                INVARIANT,
                format!("the ids {before:?} became {after:?}, although no disk was lost"),
            )),
        }
    }

    /// One host keeps its disk, and starts after the others. No node may become ready until it is recovered.
    fn lose_majority(&mut self) -> Result<(), Violation> {
        self.begin(seen::LISTED_RECOVERIES);
        let survivor = self.random.random_range(1..=self.size);
        let server = self.run.cluster.nodes()[&survivor].server();
        let state = server.expect("the cluster has settled").replica().snapshot();
        self.stop(survivor);
        for host in (1..=HOSTS).filter(|host| *host != survivor) {
            self.empty(host);
            self.ledger.borrow_mut().on_emptied(host);
        }
        for _ in 0..2 {
            self.run_for(4_000_000)?;
            if !self.ready_clusters().is_empty() {
                return Err(self
                    .run
                    .violation(INVARIANT, "a node is ready after the loss of a majority".to_owned()));
            }
            self.wanted.insert(survivor);
        }
        self.run.cluster.restore_to(&[survivor], &state);
        Ok(())
    }
}
