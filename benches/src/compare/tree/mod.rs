//! `compare tree`: what wildcards, counts and deletes cost in a tree of a real size.
//!
//! Topics are `d/SERIAL/state`, written in no order, and a few `d/SERIAL/alarm`.
//!
//! | module | responsibility |
//! |---|---|
//! | `wildcards` | a million values, in turns with other brokers |
//! | `lifetime` | a larger tree from its first value until all are deleted |
//! | `clients` | the requests of both |

mod clients;
mod lifetime;
mod wildcards;

use serde::Serialize;

use super::options::{Candidate, Common};
use super::session::Interruption;
use super::spread::median;
use super::system::Kind;
use super::text::{readable, table};

/// Arguments of `compare tree`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct TreeOptions {
    /// Number of values of 512 bytes that wildcards are measured on; 0 skips this part.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(..=10_000_000))]
    topics: u32,
    /// Number of values of 1 KiB that Banyan stores, overwrites and deletes; 0 skips this part.
    #[arg(long, default_value_t = 3_000_000, value_parser = clap::value_parser!(u32).range(..=10_000_000))]
    large: u32,
    /// Seconds for which those are overwritten at full rate.
    #[arg(long, default_value_t = 180, value_parser = clap::value_parser!(u64).range(1..=3600))]
    overwrite_seconds: u64,
    /// Seconds after which their deletion is given up.
    #[arg(long, default_value_t = 900, value_parser = clap::value_parser!(u64).range(1..=3600))]
    delete_seconds: u64,
}

/// One figure of one system in one round.
#[derive(Debug, Serialize)]
struct Figure {
    system: String,
    name: String,
    value: f64,
}

/// The figures of one tree, in the order of their measurement.
#[derive(Debug, Serialize)]
struct Part {
    title: String,
    figures: Vec<Figure>,
}

impl Part {
    fn new(topics: u32, payload_bytes: usize) -> Self {
        let title = format!("{} values of {payload_bytes} bytes", readable(topics.into()));
        Self {
            title,
            figures: Vec::new(),
        }
    }

    fn add(&mut self, system: &str, name: &str, value: f64) {
        eprintln!("{system}: {name}: {}", readable(value));
        self.figures.push(Figure {
            system: system.to_owned(),
            name: name.to_owned(),
            value,
        });
    }

    /// The different values of `field`, in the order of their first figures.
    fn distinct(&self, field: fn(&Figure) -> &str) -> Vec<&str> {
        let mut seen = std::collections::BTreeSet::new();
        self.figures
            .iter()
            .map(field)
            .filter(|text| seen.insert(*text))
            .collect()
    }

    fn table(&self) -> String {
        let systems = self.distinct(|figure| &figure.system);
        let rows = self.distinct(|figure| &figure.name).into_iter().map(|name| {
            let cells = systems.iter().map(|system| {
                let figures = self
                    .figures
                    .iter()
                    .filter(|figure| figure.system == *system && figure.name == name);
                let values: Vec<f64> = figures.map(|figure| figure.value).collect();
                if values.is_empty() {
                    String::new()
                } else {
                    readable(median(values))
                }
            });
            Vec::from_iter([name.to_owned()].into_iter().chain(cells))
        });
        table([&[self.title.as_str()], &systems[..]].concat(), rows)
    }
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    parts: Vec<Part>,
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let tables: Vec<_> = self.parts.iter().map(Part::table).collect();
        write!(out, "repeated measurements are medians\n\n{}", tables.join("\n\n"))
    }
}

/// Measures both trees.
pub(super) async fn run(options: &Common, candidates: &[Candidate], tree: &TreeOptions) -> Result<Report, String> {
    let builds: Vec<_> = candidates
        .iter()
        .filter(|one| one.kind == Kind::Banyan)
        .cloned()
        .collect();
    let measure = Box::pin(async {
        let mut parts = Vec::new();
        if tree.topics > 0 {
            parts.push(wildcards::run(options, candidates, tree.topics).await?);
        }
        if tree.large > 0 && !builds.is_empty() {
            parts.push(lifetime::run(options, &builds, tree).await?);
        }
        Ok(Report { parts })
    });
    let mut interruption = Interruption::watch()?;
    tokio::select! {
        report = measure => report,
        () = interruption.wait() => Err("interrupted".to_owned()),
    }
}
