//! `compare sessions`: how fast messages are queued for offline sessions, and received when all return at once.

use std::time::Duration;

use serde::Serialize;
use tokio::time::sleep;

use super::idle::wait_until_idle;
use super::measurement::PAYLOAD_BYTES;
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::{Spread, median};
use super::system::Kind;
use super::text::{readable, table};
use crate::offline;

/// Seconds until a round is aborted.
const TIMEOUT_S: f64 = 600.0;
/// Banyan begins to remove received messages within this time. That must not slow down the next system.
const CLEAN_UP_DELAY: Duration = Duration::from_millis(2_200);

/// Arguments of `compare sessions`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct SessionOptions {
    /// Number of persistent sessions, each with a topic of its own.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    sessions: u32,
    /// Messages for each session while it is offline.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    messages: u64,
}

/// All rounds of one system.
#[derive(Debug, Serialize)]
struct Series {
    system: String,
    queued_ratio: Spread,
    received_ratio: Spread,
    rounds: Vec<offline::Report>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    sessions: u32,
    messages: u64,
    /// The system that the ratios refer to.
    reference: String,
    systems: Vec<Series>,
}

/// Measures all systems in turns.
pub(super) async fn run(options: &Common, systems: &[Candidate], sessions: &SessionOptions) -> Result<Report, String> {
    let session = Session::start(options, systems).await?;
    let systems = &session.systems;
    let rounds = alternate(
        systems.len(),
        options.rounds(),
        &session.interruption,
        async |index| {
            let report = offline::run(sessions.offline(systems[index].addresses()))
                .await
                .map_err(|error| format!("{}: {error}", systems[index].label))?;
            sleep(CLEAN_UP_DELAY).await;
            wait_until_idle(&systems[index]).await;
            match report.missing {
                0 => Ok(report),
                missing => Err(format!("{} lost {missing} messages", systems[index].label)),
            }
        },
        |index, report: &offline::Report| {
            let (queued, received) = (readable(report.published_per_s), readable(report.received_per_s));
            format!("{} queued {queued}/s, received {received}/s", systems[index].label)
        },
    )
    .await?;
    let reference = session.reference(Kind::Mosquitto);
    let rates = |index: usize, rate: fn(&offline::Report) -> f64| rounds[index].iter().map(rate).collect::<Vec<_>>();
    let ratio = |index, rate| Spread::of_ratios(&rates(index, rate), &rates(reference, rate));
    let series = systems.iter().enumerate().map(|(index, system)| Series {
        system: system.label.clone(),
        queued_ratio: ratio(index, |report| report.published_per_s),
        received_ratio: ratio(index, |report| report.received_per_s),
        rounds: rounds[index].clone(),
    });
    Ok(Report {
        sessions: sessions.sessions,
        messages: sessions.messages,
        reference: systems[reference].label.clone(),
        systems: series.collect(),
    })
}

impl SessionOptions {
    fn offline(&self, addresses: Vec<String>) -> offline::Options {
        offline::Options {
            addresses,
            sessions: self.sessions,
            messages: self.messages,
            own: true,
            topics: 1,
            retain: false,
            latest: false,
            payload: PAYLOAD_BYTES,
            qos: 1,
            receive_maximum: 1_024,
            before_resume: None,
            timeout: TIMEOUT_S,
        }
    }
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(
            out,
            "{} offline sessions, {} messages for each, QoS 1, {PAYLOAD_BYTES} bytes; medians of {} rounds\n",
            self.sessions,
            self.messages,
            self.systems.first().map_or(0, |series| series.rounds.len()),
        )?;
        let reference = format!("/ {}", self.reference);
        let header = ["", "queued/s", &reference, "received/s", &reference];
        let rows = self.systems.iter().map(|series| {
            let median = |rate: fn(&offline::Report) -> f64| readable(median(series.rounds.iter().map(rate)));
            [
                series.system.clone(),
                median(|report| report.published_per_s),
                series.queued_ratio.to_string(),
                median(|report| report.received_per_s),
                series.received_ratio.to_string(),
            ]
        });
        write!(out, "{}", table(header, rows))
    }
}
