//! Arguments of `banyan-bench compare`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;

use super::deployment::DeploymentOptions;
use super::features::FeatureOptions;
use super::fleet::FleetOptions;
use super::latency::LatencyOptions;
use super::process;
use super::sessions::SessionOptions;
use super::system::{Kind, find_program};
use super::topics::TopicOptions;
use super::tree::TreeOptions;

/// Longest measurement.
const SECONDS_MAX: Duration = Duration::from_secs(3600);

/// Arguments of `banyan-bench compare`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) common: Common,
    #[command(subcommand)]
    pub(super) work: Option<Work>,
}

/// What is measured.
#[derive(Debug, clap::Subcommand)]
pub(super) enum Work {
    /// Writes per second, latency and CPU time under full load (the default).
    Write,
    /// HTTP: PUT on 128 connections with one request in flight each, beside SET of Redis.
    Put,
    /// HTTP: the same with GET.
    Get,
    /// Thousands of devices with one message in flight each, and the workers of a shared subscription.
    Fleet(FleetOptions),
    /// CPU time and disk writes that a history and a view add to a write.
    Features(FeatureOptions),
    /// The highest rate that lasts with users, sessions, a history, a view, workers and live queries, beside Mosquitto with
    /// PostgreSQL. Takes about a quarter of an hour for each system and round.
    Deployment(DeploymentOptions),
    /// Latency of one write at a time, in relation to disk and network.
    Single,
    /// Writes per second and memory with more and more topics.
    Topics(TopicOptions),
    /// Wildcards, counts and deletes in a tree of millions of topics. Takes a quarter of an hour and 15 GB of disk for each build.
    Tree(TreeOptions),
    /// Queueing for offline MQTT sessions, and their return.
    Sessions(SessionOptions),
    /// Pause of writes when the leader is killed.
    Failover,
    /// Latency at fixed rates, also as a plot.
    Latency(LatencyOptions),
}

impl Work {
    /// The systems that can do it.
    fn systems(&self) -> &'static [Kind] {
        match self {
            Self::Write | Self::Single | Self::Topics(_) | Self::Latency(_) => Kind::value_variants(),
            Self::Fleet(_) | Self::Deployment(_) | Self::Sessions(_) | Self::Tree(_) => {
                &[Kind::Banyan, Kind::Mosquitto]
            }
            Self::Features(_) => &[Kind::Banyan],
            Self::Put | Self::Get => &[Kind::Banyan, Kind::Redis],
            Self::Failover => &[Kind::Banyan, Kind::Etcd],
        }
    }

    /// The systems and rounds that are measured unless options select others: about ten minutes, unless its help names more.
    fn defaults(&self) -> (&'static [Kind], u32) {
        match self {
            Self::Write | Self::Single | Self::Put | Self::Get => (self.systems(), 12),
            Self::Topics(_) => (&[Kind::Banyan, Kind::Mosquitto], 6),
            Self::Fleet(_) | Self::Sessions(_) => (&[Kind::Banyan, Kind::Mosquitto], 6),
            Self::Features(_) | Self::Tree(_) => (self.systems(), 3),
            Self::Deployment(_) => (self.systems(), 1),
            Self::Failover => (&[Kind::Banyan], 20),
            Self::Latency(_) => (Kind::value_variants(), 2),
        }
    }
}

/// Options of every kind of work.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Common {
    /// A build of Banyan, as LABEL=PATH; repeat it to compare several [default: the program beside banyan-bench, or on
    /// the PATH].
    #[arg(long, global = true, value_name = "LABEL=PATH", value_parser = parse_build)]
    banyan: Vec<Build>,
    /// Systems to compare, separated by commas [default: all; put, get: banyan,redis; fleet, deployment, topics, tree, sessions: banyan,mosquitto; features, failover: banyan].
    /// Those that are not installed are skipped.
    #[arg(long, global = true, value_delimiter = ',', value_enum)]
    systems: Vec<Kind>,
    /// Number of rounds; each measures every system once [default: 12; fleet, topics, sessions: 6; features, tree: 3; deployment: 1; failover: 20; latency: 2].
    #[arg(long, global = true, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rounds: Option<u32>,
    /// Seconds of each measurement.
    #[arg(long, global = true, default_value = "5", value_parser = parse_seconds)]
    pub(super) seconds: Duration,
    /// Seconds of the same load before each measurement.
    #[arg(long, global = true, default_value = "1", value_parser = parse_seconds)]
    pub(super) warmup: Duration,
    /// Folder for the data of all systems, which is removed at the end. It must be on a disk: in memory, durable writes
    /// cost nothing.
    #[arg(long, global = true, value_name = "DIR", default_value = "/var/tmp")]
    pub(super) data_dir: PathBuf,
    /// Print one JSON object, with the results of each round, instead of a table.
    #[arg(long, global = true)]
    pub(super) json: bool,
}

/// A build of Banyan.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Build {
    label: String,
    program: PathBuf,
}

/// A program to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) kind: Kind,
    pub(super) label: String,
    pub(super) program: PathBuf,
    /// Number of its servers.
    pub(super) members: u8,
    /// Whether they also accept MQTT over TLS.
    pub(super) has_tls: bool,
}

impl Common {
    /// Checks what the parser cannot, and fills in the defaults of `work`.
    pub(super) fn validated(mut self, work: &Work) -> Result<Self, String> {
        let (systems, rounds) = work.defaults();
        self.rounds.get_or_insert(rounds);
        if self.systems.is_empty() {
            self.systems = systems.to_vec();
        }
        self.systems.sort_unstable();
        self.systems.dedup();
        if let Some(kind) = self.systems.iter().find(|kind| !work.systems().contains(kind)) {
            let possible: Vec<&str> = work.systems().iter().map(|kind| kind.name()).collect();
            return Err(format!(
                "--systems: {} cannot take part in this measurement: choose from {}",
                kind.name(),
                possible.join(", ")
            ));
        }
        if self.seconds < Duration::from_millis(100) {
            return Err("--seconds must be at least 0.1".to_owned());
        }
        let mut labels: BTreeSet<&str> = [Kind::Mosquitto, Kind::Redis, Kind::Nats, Kind::Etcd]
            .map(Kind::name)
            .into();
        for build in &self.banyan {
            if !labels.insert(&build.label) {
                return Err(format!(
                    "--banyan {0}=…: the label {0:?} is in use: choose another",
                    build.label
                ));
            }
        }
        if !self.banyan.is_empty() && !self.systems.contains(&Kind::Banyan) {
            return Err("--banyan has no effect, because --systems does not contain banyan".to_owned());
        }
        if !self.data_dir.is_dir() {
            return Err(format!("--data-dir {}: is not a folder", self.data_dir.display()));
        }
        Ok(self)
    }

    /// Number of rounds.
    pub(super) fn rounds(&self) -> u32 {
        self.rounds.unwrap_or(1)
    }

    /// The installed programs among the selected systems. Prints a line for each that is missing.
    pub(super) fn candidates(&self) -> Result<Vec<Candidate>, String> {
        let mut candidates = Vec::new();
        for &kind in &self.systems {
            let candidate = |label: &str, program: &Path| Candidate {
                kind,
                label: label.to_owned(),
                program: program.to_owned(),
                members: kind.members(),
                has_tls: false,
            };
            match kind {
                Kind::Banyan if self.banyan.is_empty() => candidates.push(candidate("banyan", &own_build()?)),
                Kind::Banyan => {
                    let builds = self.banyan.iter();
                    candidates.extend(builds.map(|build| candidate(&build.label, &build.program)));
                }
                _ => match find_program(kind) {
                    Ok(program) => candidates.push(candidate(kind.name(), &program)),
                    Err(skipped) => eprintln!("{skipped}"),
                },
            }
        }
        if candidates.is_empty() {
            return Err("none of the selected systems is installed".to_owned());
        }
        Ok(candidates)
    }
}

/// The `banyan` of the same build as this program, or an installed one.
fn own_build() -> Result<PathBuf, String> {
    let beside = std::env::current_exe()
        .ok()
        .map(|program| program.with_file_name("banyan"))
        .filter(|program| program.is_file());
    beside.or_else(|| process::find("banyan")).ok_or_else(|| {
        "there is no program `banyan` beside banyan-bench or on the PATH: build it with `cargo build --profile dist \
         -p banyan-node`, or name one with --banyan LABEL=PATH"
            .to_owned()
    })
}

fn parse_build(text: &str) -> Result<Build, String> {
    let (label, path) = text
        .split_once('=')
        .filter(|(label, path)| !label.is_empty() && !path.is_empty())
        .ok_or("write LABEL=PATH, such as new=target/dist/banyan")?;
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-_.".contains(char);
    if !label.chars().all(is_allowed) {
        return Err(format!(
            "the label {label:?} may contain only letters, digits, `-`, `_` and `.`"
        ));
    }
    let program = PathBuf::from(path);
    if !program.is_file() {
        return Err(format!("there is no program {path}"));
    }
    // A relative path would be searched on the PATH if it has no slash.
    let program = program.canonicalize().map_err(|error| format!("{path}: {error}"))?;
    Ok(Build {
        label: label.to_owned(),
        program,
    })
}

pub(super) fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text
        .parse()
        .ok()
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.filter(|seconds| *seconds <= SECONDS_MAX).ok_or_else(|| {
        format!(
            "write a number of seconds up to {}, such as 5 or 0.5",
            SECONDS_MAX.as_secs()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_needs_a_label_and_a_program() {
        for (text, part) in [
            ("target/release/banyan", "LABEL=PATH"),
            ("=x", "LABEL=PATH"),
            ("a b=/bin/sh", "only letters"),
            ("new=/nowhere/banyan", "no program /nowhere/banyan"),
        ] {
            let error = parse_build(text).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
        assert_eq!(parse_build("new=/proc/self/exe").unwrap().label, "new");
    }

    #[test]
    fn seconds_are_not_negative() {
        assert_eq!(parse_seconds("0.5"), Ok(Duration::from_millis(500)));
        assert!(parse_seconds("-1").is_err() && parse_seconds("5s").is_err() && parse_seconds("1e9").is_err());
    }
}
