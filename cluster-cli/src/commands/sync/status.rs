//! `banyanctl sync status`, `sync job list` and `sync job show`.

use banyan_api::job::{FlowProgress, Job, JobList, JobState, PENDING_MAX};
use serde::Serialize;

use super::report;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text, counted, duration, or_dash, printable};

const JOBS: &str = "/v1/sync/jobs";

/// The state of every link. Exit code 1 if one waits after an error, or has refused documents.
pub(super) fn overview(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let header = [
        "JOB",
        "DATABASE",
        "STATE",
        "TO SEND",
        "TO FETCH",
        "BEHIND FOR",
        "REFUSED",
        "IN SYNC",
        "ERROR",
    ];
    let refused = |job: &Job| job.progress.push.refused.len() + job.progress.pull.refused.len();
    let jobs = table(client, output, header, |job, now| {
        let [name, database, _, _, state, _, to_send, to_fetch, in_sync, error] = row(job, now);
        let behind = or_dash(Some(job.progress.lag_s(now)).filter(|lag_s| *lag_s > 0).map(duration));
        [
            name,
            database,
            state,
            to_send,
            to_fetch,
            behind,
            refused(job).to_string(),
            in_sync,
            error,
        ]
    })?;
    match jobs
        .iter()
        .any(|job| job.progress.state == JobState::Waiting || refused(job) > 0)
    {
        true => Err(CliError::Reported(1)),
        false => Ok(()),
    }
}

pub(super) fn list(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let header = [
        "JOB",
        "DATABASE",
        "REMOTE",
        "DIRECTION",
        "STATE",
        "NODE",
        "TO SEND",
        "TO FETCH",
        "IN SYNC",
        "ERROR",
    ];
    table(client, output, header, row).map(drop)
}

pub(super) fn show(job: &Job, output: &mut Output<'_>) -> Result<(), CliError> {
    let Job { settings, progress, .. } = job;
    let [
        _,
        database,
        remote,
        direction,
        state,
        node,
        to_send,
        to_fetch,
        in_sync,
        _,
    ] = row(job, 0);
    let copied = |flow: &FlowProgress| format!("{}, {}", counted(flow.revisions, "revision"), bytes_text(flow.bytes));
    let mut lines = vec![
        ("database", database),
        (
            "remote",
            remote + if settings.proxy { ", through the proxy" } else { "" },
        ),
        ("direction", direction),
        ("filter", or_dash(settings.filter.as_ref())),
        ("state", state),
        ("error", or_dash(progress.error.as_ref())),
        ("node", node),
        ("sent", copied(&progress.push)),
        ("to send", to_send),
        ("fetched", copied(&progress.pull)),
        ("to fetch", to_fetch),
        ("in sync", in_sync),
    ];
    for (label, flow) in [("refused there", &progress.push), ("refused here", &progress.pull)] {
        lines.extend(
            flow.refused
                .iter()
                .map(|one| (label, format!("{}: {}", one.id, one.reason))),
        );
    }
    let lines: Vec<_> = lines
        .iter()
        .map(|(label, text)| format!("{label:15}{}", printable(text)))
        .collect();
    report(job, &lines.join("\n"), output)
}

fn table<const N: usize>(
    client: &Client,
    output: &mut Output<'_>,
    header: [&str; N],
    row: impl Fn(&Job, u64) -> [String; N],
) -> Result<Vec<Job>, CliError> {
    let list: JobList = client.fetch(&Call::get(JOBS))?;
    match output.is_json() || list.items.is_empty() {
        true => report(&list, "no jobs", output)?,
        false => output.table(header, list.items.iter().map(|job| row(job, list.now)).collect())?,
    }
    Ok(list.items)
}

fn row(
    Job {
        name,
        settings,
        node,
        progress,
        ..
    }: &Job,
    now: u64,
) -> [String; 10] {
    let pending = |flow: &FlowProgress| {
        or_dash(
            flow.pending
                .map(|count| count_text(count) + if count == PENDING_MAX as u64 { "+" } else { "" }),
        )
    };
    let error = progress
        .error
        .as_ref()
        .map(|error| error.trim_end_matches('.'))
        .zip(progress.next_try_at)
        .map(|(error, at)| match at.saturating_sub(now) {
            0 => format!("{error}; trying again"),
            left_us => format!("{error}; next try in {}", duration(left_us.div_ceil(1_000_000))),
        });
    [
        name.clone(),
        settings.database.clone(),
        settings.remote.clone(),
        word(settings.direction),
        word(progress.state),
        or_dash(*node),
        pending(&progress.push),
        pending(&progress.pull),
        or_dash(progress.in_sync.map(|is_equal| if is_equal { "yes" } else { "no" })),
        error.unwrap_or_default(),
    ]
}

/// The name that a variant has in JSON.
fn word(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().to_owned()
}
