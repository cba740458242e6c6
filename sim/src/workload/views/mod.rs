//! The clients of the scenario `views`.
//!
//! | file | concept |
//! |---|---|
//! | `client` | common parts |
//! | `writer` | writes documents and definitions |
//! | `query` | reads rows and groups, page by page |
//! | `follower` | keeps a copy of rows or groups |

mod client;
mod follower;
mod query;
mod writer;

use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use rand::SeedableRng;
use rand::rngs::StdRng;

use self::client::Client;
use self::follower::Follower;
use super::Context;
use crate::model::VIEWS;

/// Elements of keys are below this.
const ELEMENT_END: i64 = 10;

/// Time for indexes and followers to catch up. It ends just before the run's own limit, so that their invariants report the cause.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(56);

/// Runs all clients until the requests are stopped, then waits for the followers, and for the indexes of the nodes that serve.
pub async fn run(context: &Context, mut rng: StdRng) {
    let mut number = 0;
    let mut client = || {
        number += 1;
        Client::new(number, context.clone(), StdRng::from_rng(&mut rng))
    };
    let stop = &context.stop.requests;
    // Faults may delay the opening until the clients stop.
    let opening = join(
        writer::fill(client()),
        join_all(VIEWS.map(|view| writer::create(client(), view))),
    );
    if stop.run_until_cancelled(opening).await.is_none() {
        return;
    }
    let mut followers = Vec::new();
    for (view, _) in VIEWS {
        followers.extend([false, true].map(|of_groups| Follower::new(client(), view, of_groups)));
    }
    let writing = join(
        join_all((0..2).map(|_| writer::write(client()))),
        writer::replace(client()),
    );
    let querying = join_all((0..2).map(|_| query::run(client(), client())));
    let following = join_all(followers.iter_mut().map(Follower::run));
    stop.run_until_cancelled(join3(writing, querying, following)).await;

    let serving = context
        .nodes
        .iter()
        .filter(|node| context.ending.is_served_by(node.node));
    let indexes = serving.flat_map(|node| VIEWS.map(|(view, _)| query::await_index(client(), node.node, view)));
    let ending = join(
        join_all(indexes),
        join_all(followers.iter_mut().map(Follower::catch_up)),
    );
    let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, ending).await;
}
