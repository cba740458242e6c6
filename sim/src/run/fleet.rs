//! The phases of the scenario [`fleet`](crate::fleet): subscriptions, traffic under faults, and the delivery of what remains.

use std::rc::Rc;
use std::sync::Arc;

use super::{FAULTS_US, OBSERVE_US, Run};
use crate::faults::plan::ClientSet;
use crate::fleet::{Fleet, Kind, Phase};
use crate::history::Violation;
use crate::invariants::coverage::SINK_REPETITIONS;
use crate::model::Replay;

/// Time for publishers to get their last answers.
const LAST_ANSWERS_US: u64 = 3_000_000;
/// Time between two replays of the log.
const AUDIT_US: u64 = 2_000_000;

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let plan = &run.config.plan;
    let kind = match plan.clients {
        ClientSet::Workers => Kind::Workers,
        ClientSet::Sinks => Kind::Sinks,
        _ => Kind::Devices,
    };
    let fleet = Rc::new(Fleet::new(
        Arc::clone(run.cluster.wire()),
        plan.node_count,
        plan.seed,
        kind,
        if plan.clients == ClientSet::Tenants {
            &["a", "b"]
        } else {
            &[]
        },
    ));
    let clients = Rc::clone(&fleet);
    run.cluster.start_clients(async move { clients.run().await });
    let result = phases(run, &fleet);
    fleet.ledger.borrow().count_in(&mut run.seen);
    run.seen.add(SINK_REPETITIONS, fleet.repetitions.get());
    result
}

fn phases(run: &mut Run<'_>, fleet: &Fleet) -> Result<(), Violation> {
    while fleet.unsubscribed.get() > 0 || !run.cluster.is_founded() {
        run.check_time(0, "I-61", "the fleet is not set up")?;
        run.step()?;
    }
    fleet.phase.set(Phase::Traffic);
    let healed_at = run.cluster.now() + run.config.safety_us;
    while run.cluster.now() < healed_at {
        run.step()?;
        check(run, fleet)?;
        if run.cluster.now().is_multiple_of(FAULTS_US) {
            run.faults.tick(&mut run.cluster);
        }
    }
    run.settings.core = run.faults.heal(&mut run.cluster);
    run.disable_fault_points();
    fleet.phase.set(Phase::Ending);
    loop {
        run.step_healed()?;
        check(run, fleet)?;
        if run.cluster.now() >= healed_at + LAST_ANSWERS_US && run.cluster.now().is_multiple_of(OBSERVE_US) {
            let ledger = fleet.ledger.borrow();
            match (ledger.missing(), ledger.disorder()) {
                (Some(missing), _) => run.check_time(healed_at, "I-30", &missing)?,
                // It may be a dead letter that the operator has not read yet.
                (None, Some(disorder)) => run.check_time(healed_at, "I-33", &disorder)?,
                (None, None) => match fleet.copy.borrow().difference() {
                    Some(difference) => run.check_time(healed_at, "I-34", &difference)?,
                    None if !run.cluster.now().is_multiple_of(AUDIT_US) => {}
                    None => match imbalance(run, fleet) {
                        Some(imbalance) => run.check_time(healed_at, "I-35", &imbalance)?,
                        None => return Ok(()),
                    },
                },
            }
        }
    }
}

fn imbalance(run: &Run<'_>, fleet: &Fleet) -> Option<String> {
    match Replay::under(run.log.committed(), &run.settings) {
        Ok(replay) => fleet.imbalance(&replay),
        Err(error) => Some(error.to_string()),
    }
}

fn check(run: &Run<'_>, fleet: &Fleet) -> Result<(), Violation> {
    let failure = fleet.ledger.borrow_mut().failure.take();
    failure.map_or(Ok(()), |(invariant, message)| Err(run.violation(invariant, message)))
}
