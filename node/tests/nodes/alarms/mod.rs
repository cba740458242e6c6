//! Alarms: how a cluster reports problems, and how it reacts to them.
//!
//! | module | about |
//! |---|---|
//! | [`disks`] | full or slow disks, simulated |
//! | [`divergence`] | a state that differs on one node |
//! | [`histories`] | a history that its size cuts short |
//! | [`quorum`] | a node without a quorum |
//! | [`resources`] | a node near its limit of open files |
//! | [`settings`] | a node whose settings differ |
//! | [`real_disks`] | full or slow real disks: long, needs root and a C compiler |

mod disks;
mod divergence;
mod histories;
mod quorum;
mod real_disks;
mod resources;
mod settings;

use std::time::Duration;

use banyan_api::cluster::{Alarm, ClusterStatus};

/// Time for an alarm to be raised or cleared. Generous: debug builds on busy machines.
const ALARM_TIMEOUT: Duration = Duration::from_secs(60);

/// The alarm of this kind about this node.
fn alarm<'a>(status: &'a ClusterStatus, kind: &str, node_id: u64) -> Option<&'a Alarm> {
    let mut alarms = status.alarms.iter();
    alarms.find(|alarm| alarm.kind == kind && alarm.node_id == node_id)
}
