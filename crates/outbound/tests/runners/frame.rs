//! The rules of the frame, for each kind of job. No server accepts the connections, so each attempt dials once, and fails.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::job::JobState;
use banyan_core::command::JobChange;
use banyan_service::jobs::sinks::SinkKind;
use banyan_service::jobs::sources::SourceKind;
use banyan_service::jobs::sync_jobs::SyncKind;
use banyan_service::jobs::{JobKind, encode};
use serde_json::json;
use tokio::time::sleep;

use crate::cluster::{Cluster, NAME, Node, put};
use crate::{A_WHILE, gaps_s, sinks, sources, sync_jobs, until};

const SECOND: Duration = Duration::from_secs(1);

trait Tested: JobKind {
    /// The waits after the first errors, seconds, up to the second of the longest.
    const WAITS_S: &[f64];

    /// Adds a job that has something to do.
    fn add(cluster: &Cluster);
}

impl Tested for SyncKind {
    const WAITS_S: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 300.0, 300.0];

    fn add(cluster: &Cluster) {
        sync_jobs::add(cluster, json!({}));
    }
}

impl Tested for SinkKind {
    const WAITS_S: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0];

    fn add(cluster: &Cluster) {
        sinks::add(cluster, json!({}));
        cluster.publish("a/1", "1");
    }
}

impl Tested for SourceKind {
    const WAITS_S: &[f64] = &[0.5, 1.0, 2.0, 4.0, 8.0, 10.0, 10.0];

    fn add(cluster: &Cluster) {
        sources::add(cluster, "t/#");
    }
}

/// A cluster whose node 1 has a job, which it starts at the first wait of the test.
fn cluster_with<K: Tested>() -> (Arc<Cluster>, Arc<Node>) {
    let cluster = Cluster::new();
    K::add(&cluster);
    let node = cluster.start(1);
    (cluster, node)
}

/// The state, the error and the time of the next attempt, as they are stored.
fn status<K: Tested>(cluster: &Cluster) -> (JobState, Option<String>, Option<u64>) {
    let mut report = cluster.report::<K>();
    let status = K::status(&mut report);
    (*status.state, status.error.clone(), *status.next_try_at)
}

/// Asserts that `node` makes no further attempt, once it has seen the last change.
async fn assert_rests(node: &Node) {
    sleep(SECOND).await;
    let count = node.dial_count();
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), count);
}

async fn waits_double_up_to_a_limit<K: Tested>() {
    let (_, node) = cluster_with::<K>();
    until("the attempts", || node.dial_count() > K::WAITS_S.len()).await;
    assert_eq!(gaps_s(&node.dials.lock()), K::WAITS_S);
}

async fn the_report_has_the_error_and_the_time_of_the_next_attempt<K: Tested>() {
    let (cluster, node) = cluster_with::<K>();
    until("some attempts", || node.dial_count() == 4).await;
    sleep(SECOND).await;
    let (state, error, next_try_at) = status::<K>(&cluster);
    assert_eq!(state, JobState::Waiting);
    assert!(error.unwrap().contains("connection refused"));
    until("the next attempt", || node.dial_count() == 5).await;
    assert!(cluster.now_us().abs_diff(next_try_at.unwrap()) < 100_000);
}

async fn an_unchanged_report_is_not_stored_again<K: Tested>() {
    let (_, node) = cluster_with::<K>();
    until("some attempts", || node.dial_count() == 5).await;
    sleep(SECOND).await;
    let count = *node.write_count.lock();
    sleep(6 * SECOND).await;
    assert_eq!((node.dial_count(), *node.write_count.lock()), (5, count));
}

async fn a_pause_ends_the_attempts_and_a_new_revision_ends_the_wait<K: Tested>() {
    let (cluster, node) = cluster_with::<K>();
    until("some attempts", || node.dial_count() == 5).await;
    cluster.set_paused::<K>(false);
    sleep(SECOND / 4).await;
    assert_eq!(node.dial_count(), 6);
    until("a stored error", || status::<K>(&cluster).1.is_some()).await;
    cluster.set_paused::<K>(true);
    assert_rests(&node).await;
    assert_eq!(status::<K>(&cluster), (JobState::Paused, None, None));
}

async fn a_job_moves_with_its_assignment_and_ends_with_its_row<K: Tested>() {
    let (cluster, first) = cluster_with::<K>();
    let second = cluster.start(2);
    until("some attempts", || first.dial_count() == 2).await;
    assert_eq!(second.dial_count(), 0);
    cluster.change::<K>(JobChange::Assign(2));
    assert_rests(&first).await;
    assert_ne!(second.dial_count(), 0);
    cluster.change::<K>(JobChange::Delete);
    assert_rests(&second).await;
}

async fn a_node_that_is_cut_off_does_not_connect_for_a_job_that_it_has_lost<K: Tested>() {
    let (cluster, node) = cluster_with::<K>();
    node.cut_off();
    cluster.change::<K>(JobChange::Assign(2));
    sleep(A_WHILE).await;
    node.rejoin();
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), 0);
    assert!(cluster.row::<K>().report.is_empty());
}

async fn a_node_that_lags_learns_from_its_read_that_it_has_lost_the_job<K: Tested>() {
    let (cluster, node) = cluster_with::<K>();
    node.lag();
    cluster.change::<K>(JobChange::Assign(2));
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), 0);
}

async fn a_node_runs_nothing_until_it_is_ready<K: Tested>() {
    let (_, node) = cluster_with::<K>();
    *node.is_ready.lock() = false;
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), 0);
    *node.is_ready.lock() = true;
    until("an attempt", || node.dial_count() > 0).await;
}

async fn a_job_with_unreadable_settings_shows_an_error_and_does_not_connect<K: Tested>() {
    let (cluster, node) = cluster_with::<K>();
    cluster.change::<K>(put(r#"{"of_a_later_version":1}"#.into(), false));
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), 0);
    assert!(status::<K>(&cluster).1.unwrap().contains("upgrade all nodes"));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_returns_continues_the_last_report_of_its_former_runner() {
    let (cluster, node) = cluster_with::<SinkKind>();
    until("some attempts", || node.dial_count() == 2).await;
    cluster.change::<SinkKind>(JobChange::Assign(2));
    assert_rests(&node).await;
    let mut report = cluster.report::<SinkKind>();
    report.passed.delivered = 7;
    let row = cluster.row::<SinkKind>();
    let mut late = SinkKind::command(NAME, &row, JobChange::Report(1, encode(&report)));
    late.hold.cursor = row.input.cursor;
    *node.in_flight.lock() = Some(late.into());
    cluster.change::<SinkKind>(JobChange::Assign(1));
    until("further attempts", || node.dial_count() == 5).await;
    assert_eq!(cluster.report::<SinkKind>().passed.delivered, 7);
}

/// Makes a module of each rule, with one test for each kind.
macro_rules! for_each_kind {
    ($($rule:ident,)+) => {$(
        mod $rule {
            #[tokio::test(start_paused = true)]
            async fn sync_job() {
                super::$rule::<super::SyncKind>().await;
            }

            #[tokio::test(start_paused = true)]
            async fn sink() {
                super::$rule::<super::SinkKind>().await;
            }

            #[tokio::test(start_paused = true)]
            async fn source() {
                super::$rule::<super::SourceKind>().await;
            }
        }
    )+};
}

for_each_kind! {
    waits_double_up_to_a_limit,
    the_report_has_the_error_and_the_time_of_the_next_attempt,
    an_unchanged_report_is_not_stored_again,
    a_pause_ends_the_attempts_and_a_new_revision_ends_the_wait,
    a_job_moves_with_its_assignment_and_ends_with_its_row,
    a_node_that_is_cut_off_does_not_connect_for_a_job_that_it_has_lost,
    a_node_that_lags_learns_from_its_read_that_it_has_lost_the_job,
    a_node_runs_nothing_until_it_is_ready,
    a_job_with_unreadable_settings_shows_an_error_and_does_not_connect,
}
