//! Sends one request to several members at a time.

use std::time::Duration;

use banyan_consensus::Replica;
use banyan_peer::{Peers, Request};

/// An operator gets the answers of the others after this time.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The answers to a request.
pub(crate) struct Survey<A> {
    pub(crate) answers: Vec<A>,
    /// The members without an answer.
    pub(crate) silent: Vec<u64>,
}

/// Sends `body` to the members that are `wanted`; `answer_here` answers for this node.
pub(crate) async fn survey<Q: Sync, A: 'static, F: Future<Output = A>>(
    replica: &Replica,
    peers: &Peers,
    request: fn() -> Request<Q, A>,
    body: &Q,
    wanted: impl Fn(u64) -> bool,
    answer_here: impl Fn() -> F,
) -> Survey<A> {
    let answer_here = &answer_here;
    let ask = |node_id| async move {
        match node_id == replica.node_id() {
            true => Ok(answer_here().await),
            false => request().send(peers, node_id, body, TIMEOUT).await.or(Err(node_id)),
        }
    };
    let members = replica.members();
    let asked: Vec<_> = members
        .iter()
        .map(|member| member.node_id)
        .filter(|id| wanted(*id))
        .collect();
    let mut answers = Vec::new();
    let mut silent = Vec::new();
    for answer in futures_util::future::join_all(asked.into_iter().map(ask)).await {
        match answer {
            Ok(answer) => answers.push(answer),
            Err(node_id) => silent.push(node_id),
        }
    }
    Survey { answers, silent }
}
