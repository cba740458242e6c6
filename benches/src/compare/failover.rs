//! `compare failover`: how long writes pause when the leader is killed.

use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::time::{sleep, sleep_until};

use super::idle::wait_until_idle;
use super::measurement::{Request, Shape};
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::{Spread, median};
use super::system::System;
use super::text::{readable, table};
use crate::load::End;

/// Load before the leader is killed, after the warm-up.
const BEFORE_KILL: Duration = Duration::from_millis(500);
/// Time for a new leader to appear after a restart, and interval of asking for it.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const LEADER_INTERVAL: Duration = Duration::from_millis(100);

/// One killed leader.
#[derive(Debug, Serialize)]
struct Kill {
    /// Longest time without an acknowledgement at any client of the other nodes.
    gap_ms: f64,
    /// Writes that were refused or not acknowledged, and failed connections.
    failures: u64,
}

#[derive(Debug, Serialize)]
struct Series {
    system: String,
    kills: Vec<Kill>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    systems: Vec<Series>,
}

/// Kills the leader of each system once per round.
pub(super) async fn run(options: &Common, systems: &[Candidate]) -> Result<Report, String> {
    let mut session = Session::start(options, systems).await?;
    let Session {
        systems, interruption, ..
    } = &mut session;
    let labels: Vec<String> = systems.iter().map(|system| system.label.clone()).collect();
    let kills = alternate(
        labels.len(),
        options.rounds(),
        interruption,
        async |index| kill_leader(&mut systems[index], options).await,
        |index, kill: &Kill| format!("{} {} ms", labels[index], readable(kill.gap_ms)),
    )
    .await?;
    let series = labels.iter().zip(kills);
    Ok(Report {
        systems: series
            .map(|(label, kills)| Series {
                system: label.clone(),
                kills,
            })
            .collect(),
    })
}

async fn kill_leader(system: &mut System, options: &Common) -> Result<Kill, String> {
    let leader = wait_for_leader(system).await?;
    let mut survivors = system.addresses();
    survivors.remove(leader);
    let begin = Instant::now() + options.warmup;
    let load = Shape::FULL.load(survivors, begin, End::After(BEFORE_KILL + options.seconds));
    let mut victim = system.members.remove(leader);
    let kill = async {
        sleep_until((begin + BEFORE_KILL).into()).await;
        victim.process.kill();
    };
    let (measured, ()) = tokio::join!(system.run(Request::Write, &load), kill);
    let restarted = victim.process.restart();
    system.members.insert(leader, victim);
    restarted.map_err(|error| error.to_string())?;
    system.wait_until_ready().await?;
    wait_until_idle(system).await;
    let record = &measured.record;
    if record.longest_gap >= options.seconds {
        return Err(format!(
            "{} acknowledged no write within {} s after its leader was killed: {}",
            system.label,
            options.seconds.as_secs_f64(),
            record.reasons()
        ));
    }
    Ok(Kill {
        gap_ms: record.longest_gap.as_secs_f64() * 1e3,
        failures: record.failures(),
    })
}

async fn wait_for_leader(system: &System) -> Result<usize, String> {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(leader) = system.leader().await {
            return Ok(leader);
        }
        sleep(LEADER_INTERVAL).await;
    }
    Err(format!(
        "{} has had no leader for {} s",
        system.label,
        LEADER_TIMEOUT.as_secs()
    ))
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kills = self.systems.first().map_or(0, |series| series.kills.len());
        writeln!(
            out,
            "{kills} times SIGKILL of the leader under load; longest time without an acknowledgement at the other nodes\n"
        )?;
        let rows = self.systems.iter().map(|series| {
            let gaps = || series.kills.iter().map(|kill| kill.gap_ms);
            [
                series.system.clone(),
                readable(median(gaps())),
                readable(Spread::of(gaps()).max),
                series.kills.iter().map(|kill| kill.failures).sum::<u64>().to_string(),
            ]
        });
        write!(out, "{}", table(["", "median ms", "maximum ms", "failed writes"], rows))
    }
}
