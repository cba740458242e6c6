//! The clients and checks of the scenario `links`: sites, each linked by a sink and a source with a hub. The hub is a centre, or a
//! broker that is not Banyan.
//!
//! | file | concept |
//! |---|---|
//! | `plan` | the variant of a seed |
//! | `operator` | sets keep rules and links |
//! | `device` | publishes at one place |
//! | `far` | the other broker, and its faults |
//! | `ledger` | the messages of devices, and the losses that faults have caused |
//! | `auditor` | finds the messages and values of a cluster at the end |
//! | `checks` | compares the places with each other and with the ledger |

mod auditor;
mod checks;
#[cfg(test)]
mod checks_test;
mod device;
mod far;
mod ledger;
mod operator;
mod plan;

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use self::auditor::Auditor;
use self::checks::{Ending, Place};
use self::device::Device;
use self::far::FarBroker;
pub(crate) use self::ledger::{Ledger, Rollback, payloads_in};
use self::plan::FAR;
pub use self::plan::{Imaging, LinksPlan};
use super::client::Client;
use super::{CLUSTERS, Mesh, violation};
use crate::history::Violation;
use crate::invariants::coverage::{LINKS_CARRIED, LINKS_ECHOES, LINKS_KEPT, LINKS_LETTERS};

/// A link that fails waits longer each time, and may have begun its longest wait just before the healing.
const CATCH_UP: Duration = Duration::from_secs(200);
/// Places that are silent for this time, while all links work, stay as they are.
const SETTLED: Duration = Duration::from_secs(45);

pub(super) async fn run(mesh: &Mesh, plan: &LinksPlan) -> Result<(), Violation> {
    let far = &FarBroker::new(mesh, plan);
    let clients = async {
        set_up(mesh, plan).await;
        mesh.is_set_up.set(true);
        let places = 0..CLUSTERS + usize::from(plan.hub == FAR);
        let devices = join_all(places.map(|place| Device::new(mesh, plan, place).run(far)));
        tokio::join!(devices, far.inject_faults());
        check(mesh, plan, far).await
    };
    tokio::select! {
        biased;
        never = far.listen() => match never {},
        result = clients => result,
    }
}

async fn set_up(mesh: &Mesh, plan: &LinksPlan) {
    join_all(mesh.clients("operator").map(async |mut client| {
        operator::set_rules(&mut client, plan).await;
        auditor::subscribe(&mut client).await;
    }))
    .await;
    if plan.imaging == Imaging::Cloned {
        operator::set_links(&mut Client::new(mesh, "imager", 1), plan, true).await;
        mesh.awaits_clone.set(true);
        mesh.restored.cancelled().await;
    }
    let sites = plan.sites().map(|site| Client::new(mesh, "linker", site));
    join_all(sites.map(async |mut client| operator::set_links(&mut client, plan, false).await)).await;
}

/// Waits until all places are silent, and all promises hold.
async fn check(mesh: &Mesh, plan: &LinksPlan, far: &FarBroker<'_>) -> Result<(), Violation> {
    let mut auditors = join_all(mesh.clients("auditor").map(Auditor::new)).await;
    let until = Instant::now() + CATCH_UP;
    let (mut places, mut busy_at) = (Vec::new(), Instant::now());
    loop {
        let before = far.publish_count();
        let counts = join_all(auditors.iter_mut().map(Auditor::read)).await;
        let is_silent = counts.iter().all(|count| *count == 0) && far.publish_count() == before;
        // The places were inspected before this silence, so they show one state.
        let result = match is_silent && !places.is_empty() {
            true => {
                let (ledger, places) = (&mesh.links.borrow(), &places[..]);
                Ending { plan, ledger, places }.check()
            }
            false => Err(("I-91", "messages still move between the places".to_owned())),
        };
        match result {
            Ok(()) => break,
            Err((invariant, _)) if (!is_silent || invariant == "I-95") && Instant::now() < until => {
                busy_at = Instant::now();
            }
            Err((invariant, message)) if Instant::now() >= until.min(busy_at + SETTLED) => {
                return Err(violation(invariant, message));
            }
            Err(_) => {}
        }
        places = join_all(auditors.iter_mut().map(Auditor::inspect)).await;
        places.push(far.inspect());
    }
    count(mesh, &places);
    Ok(())
}

fn count(mesh: &Mesh, places: &[Place]) {
    let ledger = mesh.links.borrow();
    let is_kept = |sent: &&ledger::Sent| sent.is_acknowledged && !sent.is_retained && sent.place != FAR;
    mesh.count(LINKS_KEPT, ledger.sent.iter().filter(is_kept).count());
    for place in places {
        let number = |name| place.source[name].as_u64().unwrap_or_default() as usize;
        mesh.count(LINKS_CARRIED, number("received"));
        mesh.count(LINKS_ECHOES, number("echoes"));
        mesh.count(LINKS_LETTERS, place.dead_letters().count());
    }
}
