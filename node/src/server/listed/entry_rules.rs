//! The next step of a listed node without a cluster or with damaged data, given the reports of all listed nodes. Pure functions.

use std::collections::BTreeMap;

use banyan_core::planted::{Bug, planted};
use banyan_service::cluster::members::quorum;
use banyan_settings::InitialMember;
use banyan_settings::node_list::NodeList;

use super::report::{DAMAGED, Membership, Report, Reports, Stage};
use crate::server::founding::Founding;

/// The next step of a node without data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// Poll again.
    Wait(String),
    /// Poll again, and meanwhile let the leader of this founding admit the node.
    Apply { founding_id: u64, reason: String },
    /// Found a cluster of these data directories, by node id.
    Found(BTreeMap<u64, u64>),
    /// Take the id that a cluster has assigned.
    Enter { founding: Founding, node_id: u64 },
}

/// Decides for the empty node at `address`. `reports` include its own.
pub(super) fn decide(address: &str, nodes: &NodeList, reports: &Reports) -> Decision {
    let answered = reports.values().flatten();
    let members: Vec<_> = answered
        .filter_map(|report| Some((report, report.membership()?)))
        .collect();
    // Even if it is no longer listed: the cluster may need its vote to remove it.
    for (_, membership) in &members {
        if let Some(node_id) = membership.assigned_id {
            return Decision::Enter {
                founding: membership.founding.clone(),
                node_id,
            };
        }
    }
    if !nodes.contains(address) {
        return Decision::Wait(unlisted(address));
    }
    let Some((first, Membership { founding, .. })) = members.first() else {
        return decide_founding(address, nodes, reports);
    };
    match members.iter().find(|(_, other)| other.founding.id != founding.id) {
        Some((other, _)) => Decision::Wait(format!(
            "{} and {} belong to different clusters: keep the one that has your data, and give the other an empty data directory",
            first.address, other.address
        )),
        None => Decision::Apply {
            founding_id: founding.id,
            reason: not_admitted(address, &members),
        },
    }
}

fn unlisted(address: &str) -> String {
    format!("its address {address} is not in the list of nodes: add it on every node, or stop this one")
}

/// The reason why the cluster of `members` has not admitted `address` yet.
fn not_admitted(address: &str, members: &[(&Report, &Membership)]) -> String {
    let Some(leader) = members.iter().find_map(|(_, membership)| membership.leader) else {
        let holders: Vec<_> = members.iter().map(|(report, _)| report.address.as_str()).collect();
        return format!(
            "the cluster has no quorum to admit it; its data is at {}: start the other members that have data, or, if a majority \
             has lost its data, run `banyanctl recover` there",
            holders.join(", ")
        );
    };
    let lists_this_node = |report: &Report| report.nodes.split(',').any(|listed| listed == address);
    match members
        .iter()
        .any(|(report, _)| report.node_id == leader && lists_this_node(report))
    {
        true => format!(
            "the leader (node {leader}) has not admitted it yet; if this lasts, the leader's log has the reason"
        ),
        false => format!("the leader (node {leader}) has no list with {address} yet: give every node the same list"),
    }
}

/// Decides when no listed node reports a cluster. Only the first in the list founds one.
fn decide_founding(address: &str, nodes: &NodeList, reports: &Reports) -> Decision {
    let (mut founders, mut obstacles, mut any_has_seen_data) = (BTreeMap::new(), Vec::new(), false);
    for (listed, report) in reports {
        match report.as_ref().map(|report| (&report.nodes, &report.stage)) {
            Err(_) if planted(Bug::Unanswered) => {}
            Err(reason) => obstacles.push(format!("{listed} {reason}")),
            Ok((other, _)) if *other != nodes.to_string() => obstacles.push(format!("{listed} {OTHER_LIST}")),
            Ok((
                _,
                Stage::Empty {
                    nonce, has_seen_data, ..
                },
            )) => {
                any_has_seen_data |= has_seen_data;
                founders.insert(nodes.first_id(listed), *nonce);
            }
            Ok(_) => obstacles.push(format!("{listed} has restored data, and is to found the cluster")),
        }
    }
    if !obstacles.is_empty() {
        return Decision::Wait(obstacles.join("; "));
    }
    if any_has_seen_data {
        let reason = "these nodes had a cluster, but none of them has its data now: list the nodes that have it, or restore a backup. \
                      To begin with an empty cluster, stop all nodes and empty their data directories again";
        return Decision::Wait(reason.to_owned());
    }
    match nodes.addresses().next().filter(|first| *first != address) {
        Some(first) => Decision::Wait(format!("{first} is to found the cluster")),
        None => Decision::Found(founders),
    }
}

/// Whether the listed nodes other than `address` are a quorum that follows one of them, in the cluster of `founding_id`. They then have every
/// acknowledged write. `own_id` is the id that the node at `address` has there, if it may have led.
///
/// # Errors
/// The obstacle, with its remedy.
pub(super) fn quorum_without(
    address: &str,
    own_id: Option<u64>,
    founding_id: u64,
    reports: &Reports,
) -> Result<(), String> {
    let (mut following_count, mut member_count, mut absent, mut lost) = (0, 0, Vec::new(), Vec::new());
    for (listed, report) in reports.iter().filter(|(listed, _)| *listed != address) {
        match report.as_ref().map(Report::membership) {
            Ok(Some(membership)) if membership.founding.id == founding_id => {
                member_count += 1;
                following_count += usize::from(membership.leader.is_some() && membership.leader != own_id);
            }
            Ok(Some(_)) => lost.push(format!("{listed} belongs to another cluster")),
            Ok(None) => lost.push(format!("{listed} has no data of this cluster")),
            Err(reason) if reason == DAMAGED => lost.push(format!("{listed} is damaged too")),
            Err(reason) => absent.push(format!("{listed} {reason}")),
        }
    }
    let needed = quorum(member_count + absent.len() + lost.len() + 1);
    if following_count >= needed {
        Ok(())
    } else if member_count >= needed {
        Err("they have no leader without it; if this lasts, repair the network between them".to_owned())
    } else if member_count + absent.len() >= needed {
        Err(absent.join("; "))
    } else {
        let remedy = "too few are sound, so run `banyanctl recover` on a sound node or restore a backup, and then start this node on an \
                      empty data directory";
        lost.push(remedy.to_owned());
        Err(lost.join("; "))
    }
}

/// The problem of a node whose list differs.
pub(super) const OTHER_LIST: &str = "has another list of nodes: give every node the same";

/// The reasons why a node that was restored by `plan`, together with `partners`, must not found its cluster yet. Listed nodes serve the
/// same clients, so none of them may have other data.
pub(super) fn obstacles_to_restore(
    address: &str,
    plan: u64,
    partners: &[InitialMember],
    reports: &Reports,
) -> Vec<String> {
    if !reports.contains_key(address) {
        return vec![unlisted(address)];
    }
    let obstacle = |(listed, report): (&String, &Result<Report, String>)| {
        let other_plan = match report.as_ref().map(|report| &report.stage) {
            Err(reason) if reason == DAMAGED => {
                return Some(format!("{listed} has damaged data: give it an empty data directory"));
            }
            Err(reason) => return Some(format!("{listed} {reason}")),
            Ok(Stage::Empty { .. }) => return None,
            Ok(Stage::Restored { plan }) => *plan,
            Ok(Stage::Member(membership)) => membership.founding.plan,
        };
        let is_partner = listed == address || partners.iter().any(|partner| partner.address.as_str() == listed);
        (other_plan != plan || !is_partner).then(|| {
            format!("{listed} has other data than was restored or recovered here: give one of the two an empty data directory")
        })
    };
    reports.iter().filter_map(obstacle).collect()
}
