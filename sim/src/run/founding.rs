//! The episodes of the scenario [`founding`](crate::founding). Each begins with empty disks:
//!
//! 1. The nodes start in any order, while some crash and links fail. In a third of the episodes disks are emptied meanwhile, and the
//!    episode ends here. Otherwise every node must accept a write once all are up.
//! 2. Nodes stop, any number of them lose their disks, and all start again in the same way. If a majority has kept its disks, each
//!    of these must accept a write.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::{LIVENESS_US, Run};
use crate::cluster::links::{Links, host};
use crate::components::random::stream;
use crate::founding::{Ledger, start_clients};
use crate::history::{Time, Violation};
use crate::invariants::coverage::{
    BLANK_RETURNS, FOUNDING_DIRECTORIES_OF_0_2, FOUNDING_MAJORITIES_EMPTIED, FOUNDING_MINORITIES_EMPTIED,
    FOUNDING_READS, FOUNDINGS,
};

const INVARIANT: &str = "I-47";

struct Episodes<'a, 'b> {
    run: &'a mut Run<'b>,
    ledger: Rc<RefCell<Ledger>>,
    random: StdRng,
    nodes: Vec<u64>,
}

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let ledger = start_clients(&mut run.cluster, Duration::from_millis(200));
    let nodes: Vec<u64> = run.cluster.nodes().keys().copied().collect();
    let mut episodes = Episodes {
        random: stream(run.config.plan.seed, "founding"),
        run,
        ledger,
        nodes,
    };
    let mut result = Ok(());
    while result.is_ok() && episodes.run.cluster.now() < episodes.run.config.safety_us {
        result = episodes.episode();
    }
    let checked_read_count = episodes.ledger.borrow().checked_read_count;
    run.seen.add(FOUNDING_READS, checked_read_count);
    result
}

impl Episodes<'_, '_> {
    fn episode(&mut self) -> Result<(), Violation> {
        let all = self.nodes.clone();
        all.iter().for_each(|node| self.empty(*node));
        let empties_disks = self.random.random_ratio(1, 3);
        self.start_in_any_order(empties_disks)?;
        if empties_disks {
            return Ok(());
        }
        self.require_writes(&all)?;
        self.run.seen.add(FOUNDINGS, 1);

        let is_of_0_2 = self.random.random_ratio(1, 3);
        if is_of_0_2 || self.random.random_ratio(2, 3) {
            all.iter().for_each(|node| self.run.cluster.stop_now(*node));
        }
        if is_of_0_2 {
            self.run.cluster.note("all directories become those of version 0.2");
            self.run
                .cluster
                .nodes()
                .values()
                .for_each(|node| node.forget_founding());
            self.run.seen.add(FOUNDING_DIRECTORIES_OF_0_2, 1);
        }
        let mut emptied = all;
        emptied.shuffle(&mut self.random);
        let intact = emptied.split_off(self.random.random_range(1..self.nodes.len()));
        emptied.iter().for_each(|node| self.empty(*node));
        self.run.seen.add(BLANK_RETURNS, emptied.len() as u64);
        self.start_in_any_order(false)?;
        if intact.len() < emptied.len() {
            self.run.seen.add(FOUNDING_MAJORITIES_EMPTIED, 1);
            return Ok(());
        }
        self.run.seen.add(FOUNDING_MINORITIES_EMPTIED, 1);
        self.require_writes(&intact)
    }

    fn empty(&mut self, node: u64) {
        self.run.cluster.stop_now(node);
        self.run.cluster.nodes()[&node].wipe();
        self.ledger.borrow_mut().on_emptied(node);
        self.run.cluster.note(format!("the disk of n{node} is emptied"));
    }

    /// Starts every node once, and then some again, with a disturbance after each.
    fn start_in_any_order(&mut self, empties_disks: bool) -> Result<(), Violation> {
        let mut order = self.nodes.clone();
        order.shuffle(&mut self.random);
        let again = self.random.random_range(1..=2 * order.len());
        order.extend((0..again).map(|_| self.any_node()).collect::<Vec<_>>());
        for node in order {
            self.run.cluster.restart(node);
            self.pause()?;
            self.disturb(empties_disks);
        }
        self.run.cluster.change_links(Links::heal);
        self.run_for(2_000_000)
    }

    fn disturb(&mut self, empties_disks: bool) {
        let (one, other) = (self.any_node(), self.any_node());
        match self.random.random_range(0..12) {
            0 => self.run.cluster.crash(one, false, false),
            1 => self.run.cluster.crash(one, true, false),
            2 if one != other => self
                .run
                .cluster
                .change_links(|links| links.cut(&host(one), &host(other))),
            3 if one != other => self
                .run
                .cluster
                .change_links(|links| links.hold(&host(one), &host(other))),
            4 | 5 => self.run.cluster.change_links(Links::heal),
            6..=8 if empties_disks => {
                self.empty(one);
                self.run.cluster.restart(one);
            }
            _ => {}
        }
    }

    /// Waits for a moment within the steps of a founding, or long enough for a cluster to serve.
    fn pause(&mut self) -> Result<(), Violation> {
        let longest_us = *[50_000, 600_000, 6_000_000]
            .choose(&mut self.random)
            .expect("three choices");
        let pause_us = self.random.random_range(0..longest_us);
        self.run_for(pause_us)
    }

    /// Keeps `nodes` running until each has acknowledged a write.
    fn require_writes(&mut self, nodes: &[u64]) -> Result<(), Violation> {
        let until = self.run.cluster.now() + LIVENESS_US;
        let count = |this: &Self, node: u64| this.ledger.borrow().acknowledged_by(node);
        // The first acknowledgement may have been sent before.
        let goals: Vec<_> = nodes.iter().map(|node| (*node, count(self, *node) + 2)).collect();
        while let Some((node, _)) = goals.iter().find(|(node, goal)| count(self, *node) < *goal) {
            if self.run.cluster.now() >= until {
                let message = format!("nodes {nodes:?} have their disks, but node {node} accepts no write for 60 s");
                return Err(self.run.violation("I-61", message));
            }
            nodes.iter().for_each(|node| self.run.cluster.restart(*node));
            self.run_for(100_000)?;
        }
        Ok(())
    }

    fn run_for(&mut self, time_us: Time) -> Result<(), Violation> {
        let until = self.run.cluster.now() + time_us;
        while self.run.cluster.now() < until {
            self.run.step_cluster();
            if let Some(failure) = self.ledger.borrow_mut().failure.take() {
                return Err(self.run.violation(INVARIANT, failure));
            }
        }
        Ok(())
    }

    fn any_node(&mut self) -> u64 {
        *self.nodes.choose(&mut self.random).expect("a cluster has nodes")
    }
}
