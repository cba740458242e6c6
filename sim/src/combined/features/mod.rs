//! The features among which a seed chooses. A new feature is a file with a [`Kind`], and a row in [`FEATURES`].

mod alerts;
mod deny_rules;
mod departures;
mod expiry;
mod full_disks;
mod groups;
mod histories;
mod keep_rules;
mod large_values;
mod link_sink;
mod little_memory;
mod losses;
mod operations;
mod presence;
mod queries;
mod quotas;
mod retries;
mod rights;
mod sessions;
mod shedding;
mod source;
mod sync_job;
pub(super) mod tenants;
mod upgrade;
mod views;
mod webhook;
mod writes;

use futures_util::future::LocalBoxFuture;
use rand::RngExt;

use super::Breach;
use super::journal::Entry;
use super::world::World;
use crate::cluster::Cluster;
use crate::components::random::stream;
use crate::faults::plan::{ClientSet, Plan};

/// All features. Their checks run in this order, so a feature stands before those whose checks its faults would break too.
pub(super) const FEATURES: &[Kind] = &[
    upgrade::KIND,
    rights::KIND,
    tenants::KIND,
    departures::KIND,
    quotas::KIND,
    keep_rules::KIND,
    writes::KIND,
    losses::KIND,
    deny_rules::KIND,
    large_values::KIND,
    expiry::KIND,
    presence::KIND,
    operations::KIND,
    full_disks::KIND,
    little_memory::KIND,
    source::KIND,
    sync_job::KIND,
    groups::KIND,
    retries::KIND,
    sessions::KIND,
    shedding::KIND,
    webhook::KIND,
    link_sink::KIND,
    histories::KIND,
    views::KIND,
    queries::KIND,
    alerts::KIND,
];

/// The features among which the scenario `alerts` chooses, beside the alerts themselves.
const BESIDE_ALERTS: [&str; 4] = [
    rights::KIND.name,
    tenants::KIND.name,
    quotas::KIND.name,
    histories::KIND.name,
];

/// One seed in this many has all features, beginning with seed 0.
pub const ALL_EVERY: u64 = 8;

/// A row of the table of features.
pub(super) struct Kind {
    pub(super) name: &'static str,
    /// The share of the seeds that choose it.
    pub(super) share: f64,
    /// The coverage that proves its effect. A set of seeds must contain each of these events.
    pub(super) events: &'static [&'static str],
    /// Changes the settings or the faults of a seed that has chosen it.
    pub(super) adapt: fn(&mut Plan),
    pub(super) create: fn(&World) -> Box<dyn Feature>,
}

/// The clients and checks of a feature in one run.
pub(super) trait Feature {
    /// Defines the feature, and runs its clients. It begins with the traffic, and may last until the run ends.
    fn run<'a>(&'a self, _world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Restarts nodes, or changes their settings. Called every 50 ms.
    fn act_on(&self, _cluster: &mut Cluster, _world: &World) {}

    /// Checks a log entry, which the journal already contains.
    fn check_entry(&self, _world: &World, _entry: &Entry) -> Result<(), Breach> {
        Ok(())
    }

    /// Whether the traffic should continue after the healing, because the feature has not shown its effect yet.
    fn is_awaited(&self, _world: &World) -> bool {
        false
    }

    /// A condition that must become true before the traffic ends. The traffic continues for it, up to 60 s after the healing.
    fn check_traffic(&self, _world: &World) -> Result<(), Breach> {
        Ok(())
    }

    /// A condition that must become true after the traffic has ended.
    fn check_end(&self, _world: &World) -> Result<(), Breach> {
        Ok(())
    }
}

/// Each feature draws from its own stream, so a new one does not change the choice among the others.
pub(super) fn is_chosen(feature: &Kind, plan: &Plan) -> bool {
    if plan.clients == ClientSet::Alerts && !BESIDE_ALERTS.contains(&feature.name) {
        return feature.name == alerts::KIND.name;
    }
    plan.seed.is_multiple_of(ALL_EVERY)
        || stream(plan.seed, &format!("feature {}", feature.name)).random_bool(feature.share)
}

pub(super) fn chosen(plan: &Plan) -> Vec<&'static Kind> {
    FEATURES.iter().filter(|feature| is_chosen(feature, plan)).collect()
}
