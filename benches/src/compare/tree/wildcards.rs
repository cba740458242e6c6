//! Filters with ten matches and with a million, on all systems in turns.

use super::Part;
use super::clients::{Tree, alarms, encoded, per_second};
use crate::compare::idle::wait_until_idle;
use crate::compare::options::{Candidate, Common};
use crate::compare::rounds::alternate;
use crate::compare::session::Session;
use crate::compare::system::Kind;

const PAYLOAD_BYTES: usize = 512;
const ALARMS: u32 = 10;
const FILTER: &str = "d/+/alarm";

pub(super) async fn run(options: &Common, candidates: &[Candidate], topics: u32) -> Result<Part, String> {
    let session = Session::start(options, candidates).await?;
    let trees: Vec<_> = session
        .systems
        .iter()
        .map(|system| Tree {
            system,
            payload_bytes: PAYLOAD_BYTES,
        })
        .collect();
    let mut part = Part::new(topics, PAYLOAD_BYTES);
    for tree in &trees {
        part.add(
            &tree.system.label,
            "new topics/s",
            per_second(&tree.fill(0..topics).await?),
        );
        wait_until_idle(tree.system).await;
    }
    let round = async |index: usize| measure(&trees[index], topics, &mut part).await;
    alternate(trees.len(), options.rounds(), &session.interruption, round, |_, ()| {
        String::new()
    })
    .await?;
    Ok(part)
}

async fn measure(tree: &Tree<'_>, topics: u32, part: &mut Part) -> Result<(), String> {
    let mut add = |name: &str, value| part.add(&tree.system.label, name, value);
    tree.retain(alarms(ALARMS)).await?;
    add(
        "SUBSCRIBE d/+/alarm, ten matches, ms",
        tree.subscribe(FILTER, 1, ALARMS).await?,
    );
    add(
        "20 such subscribers at once, ms",
        tree.subscribe(FILTER, 20, ALARMS).await?,
    );
    add(
        "SUBSCRIBE d/+/state, all match, ms",
        tree.subscribe("d/+/state", 1, topics).await?,
    );
    if tree.system.kind != Kind::Banyan {
        return Ok(());
    }
    add("list of d/+/alarm, ms", tree.list(FILTER, ALARMS as usize).await?);
    let (page, took) = tree
        .request("GET", &format!("/v1/changes?since=0&filter={}", encoded(FILTER)))
        .await?;
    add("first page of its changes, ms", took);
    add(
        "changes in that page",
        page["items"].as_array().map_or(0, Vec::len) as f64,
    );
    add("count of d/#, ms", tree.count(topics + ALARMS).await?);
    let delete = || tree.delete(FILTER);
    add(
        "other writes wait for DELETE d/+/alarm, ms",
        tree.beside_writes(delete()).await?.1,
    );
    // A delete that times out still shows how long others have waited.
    let five = Box::pin(async { Ok(tokio::join!(delete(), delete(), delete(), delete(), delete())) });
    add(
        "for five at once that match nothing, ms",
        tree.beside_writes(five).await?.1,
    );
    wait_until_idle(tree.system).await;
    Ok(())
}
