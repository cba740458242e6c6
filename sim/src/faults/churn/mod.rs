//! M1: the membership changes while all other faults occur; leadership is transferred, and elections are triggered.
//!
//! All changes are operator requests through some running node: they set goals, which the leader works towards. A
//! request may be lost, unanswered, decided twice or late; then it is repeated through another node. Its effect may
//! occur at any later time, or never. So the damage budget is informed of every set of voters that may result, and only
//! requests that leave an undamaged majority in each of them are made: voters that have lost their disks are replaced
//! first.
//!
//! A new node joins with a token, which it presents itself; or another node presents it on its behalf while the new
//! node is cut off and the others purge their log, so that it starts with a snapshot. Ids of former members are never
//! reused. Removed nodes learn of their removal from the others, and stop. Sometimes the leader loses power between two
//! sets of voters.

mod effect;
mod newcomers;
mod requests;

use std::sync::Arc;

use banyan_core::state::Members;
use banyan_service::cluster::members::MemberRequest;
use parking_lot::Mutex;
use rand::RngExt;

use self::effect::{Effect, reachable};
use self::newcomers::{Newcomer, others, purge};
use self::requests::{ATTEMPTS_MAX, Answer, Job, REQUEST_US, UndecidedRequest};
use super::episode::{Episode, World};
use crate::cluster::links::host;
use crate::history::MembershipSeen;

/// Smallest number of voters.
const VOTERS_MIN: usize = 3;
/// Changes of members and leaders.
#[derive(Default)]
pub struct Churn {
    /// Requests that are repeated until they are accepted.
    job: Option<Job>,
    newcomers: Vec<Newcomer>,
    /// Requests that may still be decided.
    undecided: Vec<UndecidedRequest>,
    /// Accepted changes that have not taken effect yet.
    accepted: Vec<ExpectedChange>,
    answers: Arc<Mutex<Vec<Answer>>>,
    /// The goals in the state with the greatest applied index, and that index.
    goals: (u64, Arc<Members>),
}

/// An expected change.
#[derive(Debug, Clone, Copy)]
struct ExpectedChange {
    effect: Effect,
    /// The expected member, with or without a vote.
    member: Option<u64>,
}

/// A change in progress.
#[derive(Default)]
pub struct Underway {
    /// The joining node.
    comes: Option<u64>,
    /// Whether it is cut off from the others meanwhile.
    cut_off: bool,
}

impl Episode for Churn {
    type Active = Underway;

    fn gap_s(&self) -> (f64, f64) {
        (3.0, 9.0)
    }

    fn length_s(&self) -> (f64, f64) {
        (1.0, 6.0)
    }

    fn begin(&mut self, world: &mut World<'_>) -> Option<Underway> {
        self.observe(world);
        self.start_newcomers(world);
        let mut underway = Underway::default();
        match world.random.random_range(0..10) {
            0 => elect(world)?,
            1 => self.lead(world)?,
            _ => {
                if self.job.is_none() {
                    (self.job, underway) = self.choose(world);
                }
                match self.job.is_some() {
                    true => self.send_job(world)?,
                    false => self.lead(world)?,
                }
            }
        }
        // This outlasts the episode, because the voters often change later: a new node must catch up first.
        let crashes = world.random.random_bool(0.6);
        world.cluster.crash_in_between(crashes);
        Some(underway)
    }

    fn struck(&self, underway: &Underway) -> Vec<u64> {
        underway.comes.into_iter().collect()
    }

    fn end(&mut self, world: &mut World<'_>, underway: Underway) {
        if let Some(id) = underway.comes.filter(|_| underway.cut_off) {
            purge(world);
            let others = others(world, id);
            world.cluster.change_links(|links| {
                for other in &others {
                    links.mend(&host(id), other);
                    links.mend(other, &host(id));
                }
            });
        }
        self.observe(world);
        self.start_newcomers(world);
    }
}

impl Churn {
    /// Evaluates the results of requests, and updates the damage budget.
    fn observe(&mut self, world: &mut World<'_>) {
        let answers = std::mem::take(&mut *self.answers.lock());
        for answer in answers {
            self.take_in(world, answer);
        }
        if self.job.as_ref().is_some_and(|job| job.attempts >= ATTEMPTS_MAX) {
            self.give_up(world, "no node accepts");
        }
        self.observe_goals(world);
        let (goals, memberships) = (Arc::clone(&self.goals.1), world.cluster.memberships());
        let settled = memberships.settled().cloned();
        let open = self.accepted.len();
        self.accepted.retain(|expected| {
            !settled
                .as_ref()
                .is_some_and(|settled| expected.is_reached(settled, &goals))
        });
        let reached = (open - self.accepted.len()) as u64;
        world.cluster.count(|counters| counters.member_goals += reached);
        let now = world.cluster.now();
        // A node that was refused, or has lost everything, sends no more requests.
        let undecided = &mut self.undecided;
        self.newcomers.retain(|newcomer| {
            let is_out = newcomer.is_started && world.damage_budget.stays_down(newcomer.id);
            if is_out {
                let (effect, until) = (newcomer.expected.effect, now + REQUEST_US);
                undecided.push(UndecidedRequest { effect, until });
            }
            !is_out
        });
        // If this is too much, the previous plan remains in force.
        self.plan(world, None);
    }

    fn observe_goals(&mut self, world: &World<'_>) {
        for id in world.cluster.up() {
            let Some(server) = world.cluster.nodes()[id].server() else {
                continue;
            };
            let applied = server.replica().snapshot().applied.map_or(0, |applied| applied.index);
            if applied > self.goals.0 {
                self.goals = (applied, server.replica().member_goals());
            }
        }
    }

    /// Plans all memberships that may result, with `more` added. Returns whether all of them are safe.
    fn plan(&self, world: &mut World<'_>, more: Option<Effect>) -> bool {
        let mut effects = Effect::of_goals(&self.goals.1);
        effects.extend(self.undecided.iter().map(|request| request.effect));
        let entering = self.newcomers.iter().filter(|newcomer| newcomer.is_started);
        effects.extend(entering.map(|newcomer| newcomer.expected.effect));
        effects.extend(more);
        let possible: Vec<_> = world.cluster.memberships().possible().cloned().collect();
        let planned = reachable(&possible, &effects, &self.goals.1);
        let enough = |membership: &MembershipSeen| membership.voters.iter().all(|voters| voters.len() >= VOTERS_MIN);
        (more.is_none() || planned.iter().all(enough)) && world.damage_budget.plan(planned)
    }

    /// Chooses a random change that leaves an undamaged majority.
    fn choose(&mut self, world: &mut World<'_>) -> (Option<Job>, Underway) {
        let Some(now) = world
            .cluster
            .memberships()
            .possible()
            .last()
            .map(MembershipSeen::settled)
        else {
            return Default::default();
        };
        let voters: Vec<u64> = now.voters.iter().flatten().copied().collect();
        let (learns, silent): (Vec<u64>, Vec<u64>) =
            now.learners.iter().partition(|id| world.damage_budget.is_intact(**id));
        let lost = voters.iter().copied().find(|id| !world.damage_budget.is_intact(*id));
        let (Some(voter), learner) = (any(world, &voters), any(world, &learns)) else {
            return Default::default();
        };
        let choice = match (lost, silent.first()) {
            (Some(_), _) if world.random.random_bool(0.6) => world.random.random_range(0..2),
            (_, Some(silent)) if world.random.random_bool(0.3) => {
                return (self.job(world, MemberRequest::Remove(*silent)), Underway::default());
            }
            _ => world.random.random_range(0..9),
        };
        let old = lost.unwrap_or(voter);
        let request = match (choice, self.spare(world), learner) {
            (0, Some(new), _) => return self.let_in(world, new, true, Some(old)),
            (2 | 3, Some(new), _) => {
                let votes = world.random.random_bool(0.7);
                return self.let_in(world, new, votes, None);
            }
            (0 | 1, _, Some(new)) => MemberRequest::Replace { old, new },
            (3 | 4, _, Some(learner)) => MemberRequest::Promote(learner),
            (5, _, Some(learner)) => MemberRequest::Remove(learner),
            (4..=6, ..) => MemberRequest::Demote(voter),
            _ => MemberRequest::Remove(voter),
        };
        (self.job(world, request), Underway::default())
    }

    fn job(&self, world: &mut World<'_>, request: MemberRequest) -> Option<Job> {
        let (effect, member) = match request {
            MemberRequest::Promote(id) => (
                Effect {
                    comes: Some(id),
                    ..Effect::default()
                },
                None,
            ),
            MemberRequest::Demote(id) => (
                Effect {
                    goes: Some(id),
                    ..Effect::default()
                },
                Some(id),
            ),
            MemberRequest::Remove(id) => (
                Effect {
                    goes: Some(id),
                    leaves: true,
                    ..Effect::default()
                },
                None,
            ),
            MemberRequest::Replace { old, new } => (
                Effect {
                    comes: Some(new),
                    goes: Some(old),
                    leaves: true,
                },
                None,
            ),
            _ => return None,
        };
        self.plan(world, Some(effect)).then(|| Job {
            requests: vec![request],
            expected: ExpectedChange { effect, member },
            attempts: 0,
            refusals: 0,
        })
    }
}

impl ExpectedChange {
    fn is_reached(&self, settled: &MembershipSeen, goals: &Members) -> bool {
        let Effect { comes, goes, leaves } = self.effect;
        self.member.is_none_or(|id| settled.members().contains(&id))
            && comes.is_none_or(|id| settled.has_vote(id))
            && goes.is_none_or(|id| !settled.has_vote(id) && (!leaves || goals.is_gone(id)))
    }
}

fn elect(world: &mut World<'_>) -> Option<()> {
    let id = world.any_up()?;
    let raft = world.cluster.nodes()[&id].server()?.replica().raft().clone();
    let has_prevote = world.random.random_bool(0.3);
    world.cluster.note(format!("n{id} is made to stand for election"));
    world.cluster.count(|counters| counters.elections += 1);
    world.cluster.nodes()[&id].spawn(async move {
        // The node may have stopped.
        let _ = raft.trigger().elect(has_prevote).await;
    })?;
    Some(())
}

fn any(world: &mut World<'_>, of: &[u64]) -> Option<u64> {
    (!of.is_empty()).then(|| of[world.random.random_range(0..of.len())])
}
