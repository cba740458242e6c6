//! The scenario `lasting`: one fault of a minority stays for good (I-67).
//!
//! A node *works* if it acknowledges writes and delivers changes. The sound nodes must work again within [`RESUME_US`]. Later, each node
//! either works, or is not ready and has no subscriber, and the first line of `health` names the fault. The leader changes at most once
//! for each victim. Without a fault, each node is ready and "healthy" all the time.

mod clients;
pub(crate) mod fault;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use self::clients::NodeClients;
use self::fault::{Fault, Kind};
use super::Run;
use crate::components::net::SimNet;
use crate::history::{Time, Violation};

const INVARIANT: &str = "I-67";
/// The longest time for which a sound node may not work.
const RESUME_US: Time = 15_000_000;
/// The time after the fault from which each node must be in its final condition.
const SETTLED_US: Time = 30_000_000;
/// A node in its final condition works in each period of this length, or in none.
const PERIOD_US: Time = 4_000_000;
const PERIOD_COUNT: usize = 4;

type Clients = BTreeMap<u64, NodeClients>;

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let nodes = run.cluster.nodes().keys();
    let clients: Rc<Clients> = Rc::new(nodes.map(|node| (*node, NodeClients::default())).collect());
    let (net, running) = (SimNet::new(Arc::clone(run.cluster.wire())), Rc::clone(&clients));
    run.cluster.start_clients(async move {
        futures_util::future::join_all(running.iter().map(|(node, clients)| clients.run(&net, *node))).await;
    });
    while !clients
        .values()
        .all(|clients| clients.acknowledged_count.get() > 2 && clients.is_subscribed.get() && clients.is_healthy())
    {
        run.check_time(0, "I-61", "not all nodes work and are healthy")?;
        run.step()?;
    }
    let fault = Fault::inject(run.config.plan.seed, &mut run.cluster, &clients);
    let (begun, leader_count) = (run.cluster.now(), run.led_since.len());
    let sound = Vec::from_iter(clients.keys().copied().filter(|node| !fault.victims.contains(node)));
    let delay_us = fault.wrong_leader_count() as Time * RESUME_US;
    while run.cluster.now() < begun + SETTLED_US + delay_us {
        match fault.kind {
            Kind::Absent => step_calmly(run, &clients)?,
            _ => require_work(run, &clients, &sound, RESUME_US + delay_us)?,
        }
    }
    let is_ready = |run: &Run<'_>, node: &u64| run.cluster.nodes()[node].check_readiness().is_ok();
    let is_served = |node: &u64| sound.contains(node) || fault.kind.can_be_bypassed() || is_ready(run, node);
    let (working, unserved): (Vec<u64>, Vec<u64>) = clients.keys().copied().partition(is_served);
    if fault.kind == Kind::BitRot && unserved.is_empty() && !fault.is_over(&run.cluster) {
        let message = format!("node {} is damaged, and still ready", fault.victims[0]);
        return Err(run.violation(INVARIANT, message));
    }
    let end = run.cluster.now() + PERIOD_COUNT as Time * PERIOD_US;
    while run.cluster.now() < end {
        require_work(run, &clients, &working, PERIOD_US)?;
        let deceives = |node: &&u64| is_ready(run, node) || clients[*node].is_subscribed.get();
        if let Some(node) = unserved.iter().find(deceives) {
            let message = format!("node {node} was not ready, and is now ready or has a subscriber");
            return Err(run.violation(INVARIANT, message));
        }
        require_true_health(run, &clients, &fault)?;
    }
    match run.led_since.len() - leader_count {
        count if count <= fault.victims.len() => Ok(()),
        count => Err(run.violation(
            INVARIANT,
            format!("one lasting fault has changed the leader {count} times"),
        )),
    }
}

/// Runs one step of a cluster without a fault.
fn step_calmly(run: &mut Run<'_>, clients: &Clients) -> Result<(), Violation> {
    for (node, clients) in clients {
        let readiness = run.cluster.nodes()[node].check_readiness();
        if readiness.is_err() || !clients.is_healthy() {
            let line = clients.health.borrow();
            let message =
                format!("without a fault, node {node} has the readiness {readiness:?} and the health {line:?}");
            return Err(run.violation(INVARIANT, message));
        }
    }
    run.step()
}

/// Judges the latest first line of `health` at each node.
fn require_true_health(run: &Run<'_>, clients: &Clients, fault: &Fault) -> Result<(), Violation> {
    for (node, clients) in clients {
        let (line, is_victim) = (clients.health.borrow(), fault.victims.contains(node));
        let is_true = match line.as_deref() {
            _ if fault.is_over(&run.cluster) => clients.is_healthy(),
            _ if is_victim && fault.kind == Kind::Thin => true,
            _ if is_victim && !fault.is_visible_to_victims() => !clients.is_healthy(),
            Some(line) => fault.is_named_by(line) && (is_victim || !line.starts_with("unavailable: ")),
            None => false,
        };
        if !is_true {
            return Err(run.violation(INVARIANT, format!("under {fault:?}, health at node {node} is {line:?}")));
        }
    }
    Ok(())
}

/// Runs until each of `nodes` has acknowledged a write and delivered a change, for at most `time_us`.
fn require_work(run: &mut Run<'_>, clients: &Clients, nodes: &[u64], time_us: Time) -> Result<(), Violation> {
    let counts = |node: &u64| {
        (
            clients[node].acknowledged_count.get(),
            clients[node].received_count.get(),
        )
    };
    let (former, until) = (Vec::from_iter(nodes.iter().map(counts)), run.cluster.now() + time_us);
    let is_idle = |(node, former): &(&u64, &(u64, u64))| counts(node).0 == former.0 || counts(node).1 == former.1;
    while let Some((node, _)) = nodes.iter().zip(&former).find(is_idle) {
        if run.cluster.now() >= until {
            let (seconds, readiness) = (time_us / 1_000_000, run.cluster.nodes()[node].check_readiness());
            let message = format!("node {node} has not worked for {seconds} s; its readiness: {readiness:?}");
            return Err(run.violation(INVARIANT, message));
        }
        run.step()?;
    }
    Ok(())
}
