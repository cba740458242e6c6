//! The clients that write at one cluster.

use banyan_core::limits::HISTORY_REVS;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::client::{Client, couch, text};
use super::contents::payload_of;
use super::topics::{self, DATABASE, JOURNAL, SHARED, UNLINKED, Writes};
use super::tree::{FullRev, Rev};
use crate::client::http::{elements, encoded};
use crate::components::clock::{EPOCH_US, simulated_us};
use crate::faults::clocks::MESH_SPREAD_US;
use crate::invariants::coverage::{
    MESH_DELETIONS, MESH_EDITS, MESH_EXPIRING, MESH_LONG_HISTORIES, MESH_RESOLUTIONS, MESH_VALUES,
};

/// Puts and deletes topics, as a device does.
pub(super) async fn write_values(mut client: Client<'_>) {
    for number in 0..=u64::MAX {
        client.pause(350).await;
        let kinds = [Writes::Values, Writes::Merges, Writes::Edits, Writes::All];
        let (kind, id) = topics::draw(&kinds, &mut client.rng);
        let topic = format!("{SHARED}/{id}");
        match (kind, client.rng.random_range(0..4)) {
            (Writes::Edits | Writes::All, 0) => delete(&mut client, &topic).await,
            (Writes::Edits, _) => {
                let topic = format!("{JOURNAL}/{}-{number}", client.name);
                put(&mut client, &topic, false).await
            }
            (_, choice) => put(&mut client, &topic, kind == Writes::All && choice == 1).await,
        };
    }
}

pub(super) async fn put(client: &mut Client<'_>, topic: &str, expires: bool) -> Option<()> {
    let (mesh, acknowledged, body) = (client.mesh, (client.cluster, simulated_us()), client.next_body());
    mesh.ledger.borrow_mut().of(topic).may_be_ended |= expires;
    let expiry = expires.then(|| ("banyan-expiry", client.rng.random_range(1..=3).to_string()));
    let mut headers = Vec::from_iter(expiry);
    // No clock of a node is behind this.
    let mut timestamp_us = EPOCH_US + simulated_us() - MESH_SPREAD_US / 2;
    if client.rng.random_bool(0.6) {
        timestamp_us += client.rng.random_range(0..MESH_SPREAD_US * 9 / 10);
        headers.push(("banyan-timestamp", timestamp_us.to_string()));
    }
    let answer = client
        .send_with("PUT", &format!("/v1/topics/{topic}"), headers, &body)
        .await?;
    (answer["applied"] == true).then_some(())?;
    mesh.ledger
        .borrow_mut()
        .of(topic)
        .values
        .push((timestamp_us, acknowledged));
    mesh.count(if expires { MESH_EXPIRING } else { MESH_VALUES }, 1);
    Some(())
}

async fn delete(client: &mut Client<'_>, topic: &str) -> Option<()> {
    client.mesh.ledger.borrow_mut().of(topic).may_be_ended = true;
    let answer = client
        .send("DELETE", &format!("/v1/topics/{topic}"), &Value::Null)
        .await?;
    client
        .mesh
        .count(MESH_DELETIONS, usize::from(answer["deleted"] == true));
    Some(())
}

/// Edits documents over `/couch`, and resolves their conflicts over `/v1`.
pub(super) async fn edit_and_resolve(mut client: Client<'_>) {
    loop {
        client.pause(700).await;
        let (_, id) = topics::draw(&[Writes::Edits, Writes::All], &mut client.rng);
        match client.rng.random_bool(0.25) {
            true => resolve(&mut client, &format!("{SHARED}/{id}")).await,
            false => edit(&mut client, &id).await,
        };
    }
}

async fn edit(client: &mut Client<'_>, id: &str) -> Option<()> {
    let (mesh, topic, mut body) = (client.mesh, format!("{SHARED}/{id}"), client.next_body());
    let record = client.get(&format!("/v1/topics/{topic}?view=record")).await?;
    let (mut target, parent) = (couch(SHARED, id), Rev::parse(&record["rev"]));
    if let Some(parent) = &parent {
        target = format!("{target}?rev={parent}");
        mesh.ledger
            .borrow_mut()
            .of(&topic)
            .records
            .push((parent.clone(), payload_of(&record)));
        if client.rng.random_bool(0.15) {
            body["_deleted"] = true.into();
            mesh.ledger.borrow_mut().of(&topic).may_be_ended = true;
        }
    }
    mesh.ledger.borrow_mut().of(&topic).may_be_replaced = true;
    let acknowledged = (client.cluster, simulated_us());
    let rev = Rev::parse(&client.send("PUT", &target, &body).await?["rev"])?;
    mesh.ledger
        .borrow_mut()
        .of(&topic)
        .edits
        .push((rev.clone(), Some(acknowledged)));
    let path = [rev].into_iter().chain(parent).collect();
    client.record(&topic, &FullRev { path, body });
    mesh.count(MESH_EDITS, 1);
    Some(())
}

async fn resolve(client: &mut Client<'_>, topic: &str) -> Option<()> {
    let (mesh, acknowledged) = (client.mesh, (client.cluster, simulated_us()));
    let page = client
        .get(&format!("/v1/sync/conflicts?filter={}", encoded(topic)))
        .await?;
    let kept = elements(&page["items"][0]["branches"]).choose(&mut client.rng)?;
    let mut request = json!({ "keep": kept["rev"] });
    if client.rng.random_bool(0.5) {
        request["json"] = client.next_body();
    }
    mesh.ledger.borrow_mut().of(topic).may_be_ended = true;
    let answer = client
        .send("POST", &format!("/v1/sync/conflicts/{topic}"), &request)
        .await?;
    mesh.ledger
        .borrow_mut()
        .of(topic)
        .edits
        .push((Rev::parse(&answer["rev"])?, Some(acknowledged)));
    mesh.count(MESH_RESOLUTIONS, 1);
    Some(())
}

/// Continues documents by more revisions at once than a cluster keeps.
pub(super) async fn bring_long_histories(mut client: Client<'_>) {
    client.pause(2_000).await;
    let leaves = loop {
        if let Some(leaves) = bring_long_history(&mut client, UNLINKED).await {
            break leaves;
        }
    };
    if leaves.len() > 1 {
        let message = format!(
            "an edit is in conflict with its own descendant at node {}: {leaves:?}",
            client.node
        );
        client.mesh.fail("I-81", message);
    }
    client.mesh.count(MESH_LONG_HISTORIES, 1);
    // Other clusters receive the cut history, so here a conflict is correct. They must still end alike.
    if client.rng.random_bool(0.25) {
        bring_long_history(&mut client, DATABASE).await;
    }
}

/// Returns the resulting leaves. Each attempt has its own document, since an unanswered request may still arrive.
async fn bring_long_history(client: &mut Client<'_>, database: &str) -> Option<Vec<Rev>> {
    let id = text(&client.next_body()["by"]).to_owned();
    for length in [1, HISTORY_REVS as u64 + client.rng.random_range(1..100)] {
        let path = (1..=length)
            .rev()
            .map(|generation| Rev(generation, format!("h{generation}")));
        let revision = FullRev {
            path: path.collect(),
            body: client.next_body(),
        };
        client.record(&format!("{database}/{id}"), &revision);
        client.store(database, vec![revision.into_document(&id)]).await?;
    }
    let leaves = client.fetch(database, vec![json!({ "id": id })]).await?;
    Some(leaves.iter().map(|(_, leaf)| leaf.path[0].clone()).collect())
}
