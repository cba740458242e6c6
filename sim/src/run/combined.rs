//! The phases of the scenario [`combined`](crate::combined): users, traffic under faults and after them, and the last deliveries.

use super::{FAULTS_US, OBSERVE_US, Run};
use crate::combined::{Breach, Combined};
use crate::faults::plan::ClientSet;
use crate::fleet::Phase;
use crate::history::{Time, Violation};
use crate::invariants::coverage::{ALERT_RUNS, COMBINED_RUNS};

/// Time in which features are defined before the first fault.
const CALM_US: Time = 1_500_000;
/// The longest time for which traffic continues after the healing, while a feature has not shown its effect.
const AWAITED_US: Time = 12_000_000;
/// The length of an outage of the whole cluster.
const OUTAGE_US: Time = 70_000_000;
/// Time between two attempts at the final checks.
const AUDIT_US: Time = 500_000;

pub(super) fn whole(run: &mut Run<'_>) -> Result<(), Violation> {
    let combined = Combined::start(&mut run.cluster, &run.config.plan, &run.settings);
    let result = phases(run, &combined);
    run.seen.merge(&combined.coverage());
    run.seen.add(
        if run.config.plan.clients == ClientSet::Alerts {
            ALERT_RUNS
        } else {
            COMBINED_RUNS
        },
        1,
    );
    result
}

fn phases(run: &mut Run<'_>, combined: &Combined) -> Result<(), Violation> {
    while combined.phase() == Phase::Setup {
        run.check_time(0, "I-61", "the users are not set up")?;
        step(run, combined)?;
    }
    let faults_from = run.cluster.now() + CALM_US;
    while run.cluster.now() < faults_from + run.config.safety_us {
        step(run, combined)?;
        if run.cluster.now() >= faults_from && run.cluster.now().is_multiple_of(FAULTS_US) {
            run.faults.tick(&mut run.cluster);
        }
    }
    if run.config.plan.clients == ClientSet::Alerts && !run.config.plan.seed.is_multiple_of(3) {
        stop_cluster(run, combined)?;
    }
    run.settings.core = run.faults.heal(&mut run.cluster);
    run.disable_fault_points();
    let healed_at = run.cluster.now();
    combined.on_healed(&run.settings.core, healed_at);
    let mut busy_at = healed_at;
    while run.cluster.now() < busy_at + run.config.plan.after_healing_us {
        step_healed(run, combined)?;
        if let Err((invariant, message)) = combined.check_traffic() {
            run.check_time(healed_at, invariant, &message)?;
            busy_at = run.cluster.now();
        }
        if run.cluster.now() < healed_at + AWAITED_US && combined.is_awaited() {
            busy_at = run.cluster.now();
        }
    }
    combined.end_traffic();
    let ended_at = run.cluster.now();
    loop {
        step_healed(run, combined)?;
        if run.cluster.now().is_multiple_of(AUDIT_US) {
            match combined.check_end() {
                Err((invariant, message)) => run.check_time(ended_at, invariant, &message)?,
                Ok(()) if run.core_agrees() => return judged(run, combined.check_digests(&run.cluster)),
                Ok(()) => {
                    let (invariant, message) = run.why_not_agreed();
                    run.check_time(ended_at, invariant, message)?;
                }
            }
        }
    }
}

/// Stops all nodes for the time of an outage. With every other seed, one keeps running.
fn stop_cluster(run: &mut Run<'_>, combined: &Combined) -> Result<(), Violation> {
    let running = Vec::from_iter(run.cluster.up().iter().copied());
    let kept_count = usize::from(run.config.plan.seed.is_multiple_of(2) && run.config.plan.node_count > 1);
    running
        .into_iter()
        .skip(kept_count)
        .for_each(|id| run.cluster.stop_now(id));
    let until = run.cluster.now() + OUTAGE_US;
    while run.cluster.now() < until {
        step(run, combined)?;
    }
    Ok(())
}

fn step(run: &mut Run<'_>, combined: &Combined) -> Result<(), Violation> {
    run.step()?;
    judged(run, combined.follow(run.log.committed()))?;
    if run.cluster.now().is_multiple_of(OBSERVE_US) {
        combined.act_on(&mut run.cluster);
    }
    if run.cluster.now().is_multiple_of(AUDIT_US) {
        judged(run, combined.check_digests(&run.cluster))?;
    }
    Ok(())
}

fn step_healed(run: &mut Run<'_>, combined: &Combined) -> Result<(), Violation> {
    step(run, combined)?;
    run.faults.keep_up(&mut run.cluster);
    Ok(())
}

fn judged(run: &Run<'_>, result: Result<(), Breach>) -> Result<(), Violation> {
    result.map_err(|(invariant, message)| run.violation(invariant, message))
}
