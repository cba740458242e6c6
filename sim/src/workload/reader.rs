//! A client with limited rights over HTTP: it reads, lists and writes whatever the others do, permitted or not.

use std::sync::Arc;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::Context;
use super::calls::{Calls, percent};
use super::plan::{Reader, around};
use super::topics::Topics;
use crate::client::http::{HttpClient, Listing};
use crate::client::tap::TapNet;
use crate::client::{Credentials, Login};
use crate::history::{Answer, Call, LimitedList, Operation, Sighting, Transport};

/// Records of a list that fits into one page.
const WHOLE: usize = 1_000;

pub(super) async fn run(client: u32, behaviour: Reader, topics: Topics, context: Context, mut rng: StdRng) {
    let mut calls = Calls::new(client, topics, behaviour.writes.clone());
    let mut connection: Option<(u64, Credentials, HttpClient)> = None;
    while !context.stop.requests.is_cancelled() {
        tokio::time::sleep(around(behaviour.pause, &mut rng)).await;
        let Some(credentials) = context.keys.of(client).get() else {
            continue;
        };
        let kept = connection
            .take()
            .filter(|(_, former, _)| *former == credentials && !percent(&mut rng, 20));
        let (node, credentials, mut http) = match kept {
            Some(connection) => connection,
            None => match connect(&behaviour, credentials, &context, &mut rng) {
                Some(connection) => connection,
                None => return,
            },
        };
        let call = match rng.random_range(0..10) {
            0..=3 => calls.list(&mut rng),
            4 | 5 => calls.get(&mut rng),
            _ => calls.write(context.wall.now_us(), &mut rng),
        };
        let listing = match rng.random_range(0..4) {
            0 => Listing::Pages(3),
            1 => Listing::Pages(WHOLE),
            _ => Listing::Stream,
        };
        let asked_at = (context.now)();
        let who = credentials.who.clone();
        if let Call::List { filter, .. } = &call {
            if let Answer::Rows { revision, rows } = http.call(&call, 0, listing, context.timeout).await {
                context.recorder.limited_list(LimitedList {
                    who,
                    node,
                    asked_at,
                    at: (context.now)(),
                    filter: filter.clone(),
                    revision,
                    is_whole: match listing {
                        Listing::Stream => true,
                        Listing::Pages(limit) => rows.len() < limit,
                    },
                    rows,
                });
            }
        } else {
            let operation = Operation {
                client,
                node,
                transport: Transport::Http,
                call: call.clone(),
                invoked_at: asked_at,
                returned_at: None,
                answer: None,
            };
            let id = context.recorder.begin_limited(operation, who);
            let answer = http.call(&call, 0, listing, context.timeout).await;
            calls.learn(&call, &answer);
            context.recorder.finish(id, (context.now)(), answer);
        }
        connection = Some((node, credentials, http));
    }
}

/// A client of any node that keeps these credentials, and whose incoming bytes are searched for marks.
fn connect(
    behaviour: &Reader,
    credentials: Credentials,
    context: &Context,
    rng: &mut StdRng,
) -> Option<(u64, Credentials, HttpClient)> {
    let node = context.nodes.choose(rng)?;
    let (recorder, now, who) = (
        context.recorder.clone(),
        Arc::clone(&context.now),
        credentials.who.clone(),
    );
    let (since, id) = (now(), node.node);
    let found = move |mark| {
        recorder.sighting(Sighting {
            who: who.clone(),
            client_id: String::new(),
            node: id,
            since,
            at: now(),
            mark,
        });
    };
    let net = TapNet::new(Arc::clone(&context.net), behaviour.steward, Arc::new(found));
    let login = Login::default();
    login.set(credentials.clone());
    Some((id, credentials, HttpClient::new(Arc::new(net), &node.http, &login)))
}
