//! `GET /v1/cluster/snapshot`: a backup of the state at one revision, streamed from a snapshot in constant memory.
//!
//! The snapshot has no lease: it exists as long as the client keeps reading. The rate is limited, so that the backup hardly
//! affects writes. A backup that cannot be completed is aborted, and has no trailer.

use std::sync::Arc;

use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use banyan_api::problem::ProblemKind;
use banyan_core::security::ClusterRight;
use banyan_core::state::StateSnapshot;
use banyan_runtime::tasks;
use banyan_security::Access;
use banyan_service::Service;
use tokio::time::{Duration, Instant};

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::stream;
use crate::http::respond::stream::Writer;
use crate::request::audit::End;

const BANYAN_REVISION: HeaderName = HeaderName::from_static("banyan-revision");
/// Digest of the state, hexadecimal.
const BANYAN_DIGEST: HeaderName = HeaderName::from_static("banyan-digest");
/// Digest of topics and tombstones alone.
const BANYAN_DATA_DIGEST: HeaderName = HeaderName::from_static("banyan-data-digest");

/// Default rate, bytes per second.
const RATE_DEFAULT: u64 = 32 * 1024 * 1024;

/// Streams a backup.
pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let rate = query.number::<u64>("rate")?.unwrap_or(RATE_DEFAULT);
    let Ok(slot) = http.snapshots.clone().try_acquire_owned() else {
        return Err(Failure::new(
            ProblemKind::TooManyRequests,
            "This node is writing as many snapshots as it may at a time. Try again when one of them is done, or use another \
             node.",
        ));
    };
    let mut read = consistency::read(&http, &query).await?;
    if !query.flag("history", true)? {
        read.snapshot = read.snapshot.without_histories();
    }
    if let Some(audit) = &http.audit {
        let text = format!("backup of {} topics", read.snapshot.topic_count);
        audit
            .begin_change("backup begun", text)
            .end(End::done(Some(read.snapshot.revision)));
    }
    let mut headers = HeaderMap::new();
    describe(&read.snapshot, &mut headers);
    read.annotate(&mut headers);
    let service = http.service.clone();
    let backup =
        banyan_backup::BackupWriter::new(read.snapshot, service.cluster_id(), service.node_id(), service.now_us());
    let (writer, body) = stream::body(&http);
    let shutdown = http.shutdown.clone();
    let access = Arc::clone(&http.access);
    tasks::spawn(async move {
        tokio::select! {
            biased;
            () = shutdown.cancelled() => writer.abort("the node is stopping").await,
            () = writer.closed() => tracing::info!("backup aborted by its reader"),
            reason = write(backup, rate, &writer, &access, &service) => if let Some(reason) = reason {
                writer.abort(reason).await;
            },
        }
        drop(slot);
    });
    let mut response = Response::new(body);
    *response.headers_mut() = headers;
    Ok(response)
}

fn describe(snapshot: &StateSnapshot, headers: &mut HeaderMap) {
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(banyan_backup::MEDIA_TYPE));
    headers.insert(BANYAN_REVISION, snapshot.revision.into());
    let texts = [
        (BANYAN_DIGEST, snapshot.digest().to_string()),
        (BANYAN_DATA_DIGEST, snapshot.data_digest().to_string()),
        (
            CONTENT_DISPOSITION,
            format!("attachment; filename=\"banyan-{}.snapshot\"", snapshot.revision),
        ),
    ];
    for (name, text) in texts {
        if let Ok(value) = HeaderValue::from_str(&text) {
            headers.insert(name, value);
        }
    }
}

/// Writes the whole backup at a maximum `rate` in bytes per second (0: no limit); returns the reason if it cannot be
/// completed.
async fn write(
    mut backup: banyan_backup::BackupWriter,
    rate: u64,
    writer: &Writer,
    access: &Access,
    service: &Service,
) -> Option<&'static str> {
    let started = Instant::now();
    let mut written = 0_u64;
    loop {
        let (returned, piece) = banyan_runtime::blocking::run_in_background(move || {
            let piece = backup.next_piece();
            (backup, piece)
        })
        .await;
        backup = returned;
        if access.require(ClusterRight::Admin).is_err() {
            return Some("the right to read it was taken away");
        }
        let piece = match piece {
            Ok(Some(piece)) => piece,
            Ok(None) => {
                service.last_backup().record(service.now_us()).await;
                return None;
            }
            Err(error) => {
                tracing::error!(%error, "backup aborted");
                return Some("the state of this node cannot be read");
            }
        };
        written += piece.len() as u64;
        // The client has stopped reading.
        if writer.write_patiently(piece).await.is_err() {
            tracing::info!("backup aborted by its reader");
            return None;
        }
        if rate > 0 {
            let due = Duration::from_secs_f64(written as f64 / rate as f64);
            tokio::time::sleep_until(started + due).await;
        }
    }
}
