//! The end of a run: waits until the clusters are equal and their links silent, then checks the contents.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::client::Client;
use super::contents::{self, Contents};
use super::follower::Follower;
use super::operator::JOB;
use super::roamer::Roamer;
use super::topics::{DATABASE, JOURNAL, SHARED};
use super::{CLUSTERS, Mesh, Topology, checks, violation, writers};
use crate::history::Violation;
use crate::invariants::coverage::{MESH_CONFLICTS, MESH_LOST_EDITS, MESH_TRANSFERS};

/// Time limit of each wait. A job may need its request timeout to detect a lost connection, and then waits for its next try.
const PATIENCE: Duration = Duration::from_secs(120);
/// Longer than the interval of a job's checkpoints.
const SILENCE: Duration = Duration::from_secs(6);
/// Most reads of all idle jobs during [`SILENCE`]: they renew their feeds and compare digests.
const IDLE_READS_MAX: usize = 4 * CLUSTERS;

pub(super) async fn run(
    mesh: &Mesh,
    roamers: &mut [Roamer<'_>],
    followers: &mut [Follower<'_>],
) -> Result<(), Violation> {
    match mesh.plan.topology {
        Topology::Islands => settle_by_courier(mesh, roamers).await?,
        _ => settle_by_jobs(mesh, roamers).await?,
    }
    sync(roamers).await;
    join_all(followers.iter_mut().map(Follower::catch_up)).await;
    let clusters = join_all(mesh.clients("auditor").map(contents::read)).await;
    count(mesh, &clusters);
    check_contents(mesh, &clusters)?;
    check_copies(roamers, followers, &clusters).map_err(|message| violation("I-84", message))
}

async fn settle_by_jobs(mesh: &Mesh, roamers: &mut [Roamer<'_>]) -> Result<(), Violation> {
    // First without any other reader: jobs must notice values by themselves.
    eventually("I-80", async || journals_are_equal(mesh).await).await?;
    sync(roamers).await;
    eventually("I-80", async || jobs_are_running(mesh).await).await?;
    eventually("I-83", async || values_have_expired(mesh).await).await?;
    eventually("I-80", async || digests_are_equal(mesh).await).await?;
    eventually("I-85", async || links_are_silent(mesh).await).await?;
    send_one_revision(mesh).await?;
    eventually("I-80", async || digests_are_equal(mesh).await).await
}

/// One more roamer carries the whole database from cluster to cluster, until a round brings nothing new.
async fn settle_by_courier(mesh: &Mesh, roamers: &mut [Roamer<'_>]) -> Result<(), Violation> {
    sync(roamers).await;
    let mut courier = Roamer::new(Client::new(mesh, "courier", 0), DATABASE);
    eventually("I-85", async || {
        let (expired, before) = (values_have_expired(mesh).await, courier.changes.len());
        for cluster in 0..CLUSTERS {
            courier.client.move_to(cluster);
            sync(std::slice::from_mut(&mut courier)).await;
        }
        match &courier.changes[before..] {
            [] => expired,
            ids => Err(format!("{ids:?} still get new revisions")),
        }
    })
    .await?;
    digests_are_equal(mesh)
        .await
        .map_err(|message| violation("I-80", message))
}

async fn eventually(
    invariant: &'static str,
    mut check: impl AsyncFnMut() -> Result<(), String>,
) -> Result<(), Violation> {
    let began = Instant::now();
    while let Err(message) = check().await {
        if began.elapsed() > PATIENCE {
            return Err(violation(
                invariant,
                format!("after {PATIENCE:?} without faults, {message}"),
            ));
        }
        sleep(Duration::from_millis(300) + began.elapsed() / 8).await;
    }
    Ok(())
}

async fn sync(roamers: &mut [Roamer<'_>]) {
    join_all(
        roamers
            .iter_mut()
            .map(async |roamer| while roamer.sync().await.is_none() {}),
    )
    .await;
}

async fn journals_are_equal(mesh: &Mesh) -> Result<(), String> {
    checks::equal(&join_all(mesh.clients("auditor").map(|client| contents::records(client, JOURNAL))).await)
}

/// The other two links of a triangle would hide a job that has stopped.
async fn jobs_are_running(mesh: &Mesh) -> Result<(), String> {
    for mut client in mesh
        .clients("auditor")
        .filter(|client| mesh.plan.partner_of(client.cluster).is_some())
    {
        let job = client.retry("GET", JOB, &Value::Null).await;
        if job["state"] != "running" {
            return Err(format!("the job of cluster {} is {job}", client.cluster));
        }
    }
    Ok(())
}

async fn values_have_expired(mesh: &Mesh) -> Result<(), String> {
    let clusters = join_all(
        mesh.clients("auditor")
            .map(|client| contents::records(client, DATABASE)),
    )
    .await;
    match clusters
        .iter()
        .flatten()
        .find(|(_, record)| !record["expires_at"].is_null())
    {
        Some((topic, record)) => Err(format!("{topic} has not expired: {record}")),
        None => Ok(()),
    }
}

async fn digests_are_equal(mesh: &Mesh) -> Result<(), String> {
    let digests = join_all(mesh.clients("auditor").map(contents::digest)).await;
    if digests.iter().all(|digest| *digest == digests[0]) {
        return Ok(());
    }
    let clusters = join_all(mesh.clients("auditor").map(contents::read)).await;
    checks::equal(clusters.iter().map(|contents| &contents.leaves))?;
    Err(format!("the digests are {digests:?}"))
}

/// Returns at the first request that an idle job does not send.
async fn links_are_silent(mesh: &Mesh) -> Result<(), String> {
    let (began, before) = (Instant::now(), mesh.wire.job_requests(0).len());
    while began.elapsed() < SILENCE {
        sleep(Duration::from_millis(200)).await;
        let requests = mesh.wire.job_requests(before);
        if requests.len() > IDLE_READS_MAX || requests.iter().any(|request| !request.starts_with("GET ")) {
            return Err(format!("jobs still send {requests:?}"));
        }
    }
    Ok(())
}

/// I-85: one revision crosses each link at most once in each direction.
async fn send_one_revision(mesh: &Mesh) -> Result<(), Violation> {
    let mut client = Client::new(mesh, "last", mesh.seed as usize % CLUSTERS);
    let (before, mut attempts) = (transfers(mesh), 1);
    while writers::put(&mut client, &format!("{JOURNAL}/last"), false)
        .await
        .is_none()
    {
        attempts += 1;
    }
    eventually("I-80", async || journals_are_equal(mesh).await).await?;
    sleep(Duration::from_secs(1)).await;
    // The two other clusters receive it, and in a triangle they may offer it to each other at the same time.
    let (sent, allowed) = (
        transfers(mesh) - before,
        if mesh.plan.topology == Topology::Chain { 2 } else { 4 },
    );
    match sent <= allowed * attempts {
        true => Ok(()),
        false => Err(violation("I-85", format!("jobs sent one revision {sent} times"))),
    }
}

/// The number of requests with which jobs have sent or fetched revisions.
fn transfers(mesh: &Mesh) -> usize {
    mesh.wire
        .job_requests(0)
        .iter()
        .filter(|request| request.contains("/_bulk_"))
        .count()
}

fn check_contents(mesh: &Mesh, clusters: &[Contents]) -> Result<(), Violation> {
    let ledger = mesh.ledger.borrow();
    checks::edits_are_kept(&ledger, clusters).map_err(|message| violation("I-81", message))?;
    for (number, contents) in clusters.iter().enumerate() {
        checks::records_are_winners(&ledger, contents)
            .and_then(|()| checks::newest_values_win(&ledger, contents))
            .map_err(|message| violation("I-83", format!("in cluster {number}: {message}")))?;
    }
    checks::equal(clusters.iter().map(|contents| &contents.leaves))
        .and_then(|()| checks::equal(clusters.iter().map(|contents| &contents.records)))
        .map_err(|message| violation("I-80", message))
}

fn check_copies(roamers: &[Roamer<'_>], followers: &[Follower<'_>], clusters: &[Contents]) -> Result<(), String> {
    for follower @ Follower { client, leaves, .. } in followers {
        checks::copy_is_complete(&client.name, leaves, &clusters[client.cluster], |topic| {
            follower.may_read(topic)
        })?;
    }
    for Roamer { client, documents, .. } in roamers {
        let leaves = documents
            .iter()
            .map(|(id, tree)| (format!("{SHARED}/{id}"), tree.leaves().cloned().collect()));
        checks::copy_is_complete(&client.name, &leaves.collect(), &clusters[client.cluster], |topic| {
            topic.starts_with(SHARED)
        })?;
    }
    Ok(())
}

fn count(mesh: &Mesh, clusters: &[Contents]) {
    mesh.count(MESH_TRANSFERS, transfers(mesh));
    let Contents { conflicts, leaves, .. } = &clusters[0];
    mesh.count(MESH_CONFLICTS, conflicts.len());
    for (topic, listed) in conflicts {
        mesh.count(
            MESH_LOST_EDITS,
            leaves.get(topic).map_or(0, |leaves| listed.difference(leaves).count()),
        );
    }
}
