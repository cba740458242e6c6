//! Requests to change the membership, and their results.

use std::sync::Arc;

use banyan_service::cluster::members::{MemberRequest, MemberRequestError};
use rand::RngExt;

use super::effect::Effect;
use super::{Churn, ExpectedChange, any};
use crate::faults::episode::World;
use crate::history::Time;

/// A node gives up a request after this time, microseconds.
pub(super) const REQUEST_US: Time = 12_000_000;
/// A pending request may still be decided until this much later, microseconds.
pub(super) const LATE_US: Time = 15_000_000;
/// Number of attempts for one request.
pub(super) const ATTEMPTS_MAX: u32 = 4;
/// Number of refusals after which a request is abandoned.
pub(super) const REFUSALS_MAX: u32 = 2;
/// Requests that are repeated until they are accepted, in this order.
pub(super) struct Job {
    pub(super) requests: Vec<MemberRequest>,
    pub(super) expected: ExpectedChange,
    pub(super) attempts: u32,
    pub(super) refusals: u32,
}

/// A pending request, and the time until which the contacted node pursues it.
pub(super) struct UndecidedRequest {
    pub(super) effect: Effect,
    pub(super) until: Time,
}

/// The result of a request.
pub(super) struct Answer {
    pub(super) request: MemberRequest,
    pub(super) sent_at: Time,
    pub(super) result: Result<(), MemberRequestError>,
}

impl Churn {
    pub(super) fn take_in(&mut self, world: &mut World<'_>, answer: Answer) {
        let Answer {
            request,
            sent_at,
            result,
        } = answer;
        let is_decided = match &result {
            Ok(()) => true,
            Err(
                MemberRequestError::NotLeader | MemberRequestError::Unavailable(_) | MemberRequestError::Unknown(_),
            ) => false,
            Err(_) => true,
        };
        let told = match &result {
            Ok(()) => "yes".to_owned(),
            Err(refusal) => refusal.to_string(),
        };
        world.cluster.note(format!("{}: {told}", text(&request)));
        if !is_decided {
            return;
        }
        // A deciding leader has applied everything that earlier leaders have written.
        self.undecided.retain(|request| request.until + LATE_US >= sent_at);
        let is_yes = result.is_ok();
        world.cluster.count(|counters| match is_yes {
            true => counters.member_acceptances += 1,
            false => counters.member_refusals += 1,
        });
        if let (MemberRequest::IssueToken { token, .. }, true) = (&request, is_yes) {
            let issued = self.newcomers.iter_mut().filter(|one| one.token.hash() == *token);
            issued.for_each(|newcomer| newcomer.is_issued = true);
        }
        let Some(job) = self.job.as_mut().filter(|job| job.requests.contains(&request)) else {
            return;
        };
        match result {
            Ok(()) if job.requests.last() == Some(&request) => {
                self.accepted.push(job.expected);
                self.job = None;
            }
            Ok(()) => {}
            Err(refusal) => {
                job.refusals += 1;
                let is_final = matches!(
                    refusal,
                    MemberRequestError::Entry(_) | MemberRequestError::NoSuchMember(_)
                );
                if is_final || job.refusals >= REFUSALS_MAX {
                    self.give_up(world, "it is refused");
                }
            }
        }
    }

    pub(super) fn give_up(&mut self, world: &mut World<'_>, why: &str) {
        let Some(job) = self.job.take() else { return };
        let told: Vec<_> = job.requests.iter().map(text).collect();
        world.cluster.note(format!("{}: abandoned, {why}", told.join(", ")));
    }

    pub(super) fn send_job(&mut self, world: &mut World<'_>) -> Option<()> {
        let job = self.job.as_mut()?;
        job.attempts += 1;
        let (requests, effect) = (job.requests.clone(), job.expected.effect);
        let until = world.cluster.now() + REQUEST_US * requests.len() as Time;
        self.undecided.push(UndecidedRequest { effect, until });
        if world.random.random_bool(0.15) {
            // Through two nodes at the same time.
            self.send(world, requests.clone());
        }
        self.send(world, requests)
    }

    /// Sends the `requests` to a running node, until it refuses one or gives no definite answer.
    pub(super) fn send(&self, world: &mut World<'_>, requests: Vec<MemberRequest>) -> Option<()> {
        let id = world.any_up()?;
        let service = world.cluster.nodes()[&id].server()?.service().clone();
        let told: Vec<_> = requests.iter().map(text).collect();
        world.cluster.note(format!("request to n{id}: {}", told.join(", ")));
        world.cluster.count(|counters| counters.member_requests += 1);
        let (answers, sent_at) = (Arc::clone(&self.answers), world.cluster.now());
        world.cluster.nodes()[&id].spawn(async move {
            for request in requests {
                let result = service.members().change(request.clone(), false).await.map(drop);
                let goes_on = result.is_ok();
                answers.lock().push(Answer {
                    request,
                    sent_at,
                    result,
                });
                if !goes_on {
                    return;
                }
            }
        })?;
        Some(())
    }

    pub(super) fn lead(&self, world: &mut World<'_>) -> Option<()> {
        let membership = world.cluster.memberships().possible().last()?.settled();
        let voters: Vec<u64> = membership.voters.iter().flatten().copied().collect();
        let heir = any(world, &voters).filter(|_| world.random.random_bool(0.8));
        world.cluster.count(|counters| counters.transfers += 1);
        self.send(world, vec![MemberRequest::Lead(heir)])
    }
}

/// Describes a request.
fn text(request: &MemberRequest) -> String {
    match request {
        MemberRequest::IssueToken { voter, replaces, .. } => {
            let what = if *voter { "a voter" } else { "a learner" };
            let place = replaces.map(|old| format!(" in place of n{old}")).unwrap_or_default();
            format!("a token for {what}{place}")
        }
        MemberRequest::Enter { node_id, .. } => format!("admit n{node_id}"),
        MemberRequest::Promote(id) => format!("promote n{id}"),
        MemberRequest::Demote(id) => format!("demote n{id}"),
        MemberRequest::Remove(id) => format!("remove n{id}"),
        MemberRequest::Replace { old, new } => format!("replace n{old} by n{new}"),
        MemberRequest::Lead(Some(id)) => format!("transfer leadership to n{id}"),
        MemberRequest::Lead(None) => "transfer leadership to another node".to_owned(),
    }
}
