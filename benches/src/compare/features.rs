//! `compare features`: what a history and a view add to the cost of a write, on one node.
//!
//! Each combination has a node of its own, so that all can be measured in turns. Work that follows a write counts too: CPU time and
//! bytes are read once the view has caught up and the node is idle.

use std::time::{Duration, Instant};

use banyan_mqtt::packet::ProtocolVersion;
use clap::ValueEnum;
use serde::Serialize;
use serde_json::json;

use super::cpu::{CpuMeter, MachineTime};
use super::http::Api;
use super::idle::wait_until_idle;
use super::measurement::Shape;
use super::options::{Candidate, Common};
use super::rounds::alternate;
use super::session::Session;
use super::spread::{Spread, median};
use super::system::{PREFIX, System};
use super::text::{readable, table};
use super::usage::written_bytes;
use crate::load::{self, End, Measured, TopicOrder};
use crate::message::{Naming, TOPICS_MAX};
use crate::report::rounded;
use crate::target::Mqtt;

/// Size of each document.
pub(super) const DOCUMENT_BYTES: usize = 256;
/// The first rows of the view. The answer waits for all earlier writes.
pub(super) const VIEW_ROWS: &str = "/v1/views/names/rows?limit=20";
/// Longest wait for a view that is being built, or is behind.
const VIEW_TIMEOUT: Duration = Duration::from_secs(600);
const VIEW_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The amount of data.
#[derive(Debug, Clone, Copy, clap::Args, Serialize)]
pub(super) struct Sizes {
    /// Number of topics.
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u32).range(1..=i64::from(TOPICS_MAX)))]
    pub(super) topics: u32,
    /// Number of changes that the history keeps. It is filled before the measurement.
    #[arg(long, default_value_t = 600_000, value_parser = clap::value_parser!(u32).range(10..=100_000_000))]
    pub(super) history: u32,
}

/// Arguments of `compare features`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct FeatureOptions {
    #[command(flatten)]
    sizes: Sizes,
    /// What the topics have, separated by commas. The others are compared with the first.
    #[arg(long, value_delimiter = ',', value_enum, default_value = "plain,history,view,both")]
    with: Vec<Features>,
}

/// What the topics have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Features {
    Plain,
    History,
    View,
    Both,
}

impl Features {
    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    const fn has_view(self) -> bool {
        matches!(self, Self::View | Self::Both)
    }
}

/// One measurement.
#[derive(Debug, Serialize)]
struct Cost {
    writes_per_s: f64,
    cpu_us: f64,
    /// Bytes that the node has written to its disk, for each byte of payload.
    written_per_byte: f64,
    /// Time from the last write until the view had it.
    view_behind_s: f64,
    /// The part of all processors, 0 to 1, that the host of a virtual machine has taken away.
    stolen_cpu: f64,
}

#[derive(Debug, Serialize)]
struct Series {
    system: String,
    features: Features,
    rounds: Vec<Cost>,
}

/// The result.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    sizes: Sizes,
    seconds: f64,
    build_count: usize,
    /// By features, and then by build.
    series: Vec<Series>,
}

/// Gives the topics of `filter` a history of so many `changes`.
pub(super) async fn define_history(api: &Api, filter: &str, changes: u32) -> Result<(), String> {
    let keep_bytes = (u64::from(changes) * 4 * DOCUMENT_BYTES as u64).max(1 << 20);
    let history = json!({"filter": filter, "keep_changes": changes, "keep_bytes": keep_bytes});
    api.put("/v1/histories/reports?force=true", &history).await
}

/// Gives them a view whose key changes with each write, and waits for its build.
pub(super) async fn define_view(api: &Api, filter: &str) -> Result<(), String> {
    let view = json!({"filter": filter, "key": "$.name", "value": "$.value"});
    api.put("/v1/views/names", &view).await?;
    wait_for_view(api).await
}

/// Waits until the view has all writes so far.
pub(super) async fn wait_for_view(api: &Api) -> Result<(), String> {
    let deadline = Instant::now() + VIEW_TIMEOUT;
    loop {
        match api.get(VIEW_ROWS).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(VIEW_RETRY_PAUSE).await,
            answer => return answer.map(drop),
        }
    }
}

/// A node, and the order in which its topics are written.
struct Node<'a> {
    system: &'a System,
    features: Features,
    shape: Shape,
}

impl Node<'_> {
    fn api(&self) -> Api {
        Api::of(&self.system.members[0].http)
    }

    async fn write(&mut self, end: End) -> Result<Measured, String> {
        let mut target = Mqtt::new(ProtocolVersion::V5, PREFIX, Naming::Device, DOCUMENT_BYTES);
        target.message.is_document = true;
        let load = self.shape.load(self.system.addresses(), Instant::now(), end);
        let measured = load::run(target, &load, std::future::pending()).await;
        self.shape.order.done += measured.record.acknowledged;
        match measured.record.failures() {
            0 => Ok(measured),
            _ => Err(format!("{}: {}", self.system.label, measured.record.reasons())),
        }
    }

    async fn prepare(&mut self, sizes: Sizes) -> Result<(), String> {
        eprintln!("filling {}", self.system.label);
        let filter = format!("{PREFIX}/#");
        self.write(End::Count(sizes.topics.into())).await?;
        if matches!(self.features, Features::History | Features::Both) {
            define_history(&self.api(), &filter, sizes.history).await?;
            self.write(End::Count(sizes.history.into())).await?;
        }
        if self.features.has_view() {
            define_view(&self.api(), &filter).await?;
        }
        wait_until_idle(self.system).await;
        Ok(())
    }

    async fn measure(&mut self, duration: Duration) -> Result<Cost, String> {
        rustix::fs::sync();
        let process = self.system.members[0].process.id();
        let mut meter = CpuMeter::new(process);
        let (cpu_before, written_before, machine_before) = (meter.read(), written_bytes(process), MachineTime::now());
        let measured = self.write(End::After(duration)).await?;
        let (ended, writes) = (Instant::now(), measured.record.acknowledged.max(1) as f64);
        if self.features.has_view() {
            wait_for_view(&self.api()).await?;
        }
        let view_behind = ended.elapsed();
        wait_until_idle(self.system).await;
        let written = written_bytes(process).saturating_sub(written_before) as f64;
        Ok(Cost {
            writes_per_s: rounded(measured.record.acknowledged_in_time as f64 / measured.duration.as_secs_f64()),
            cpu_us: rounded(meter.read().saturating_sub(cpu_before).as_secs_f64() * 1e6 / writes),
            written_per_byte: rounded(written / writes / DOCUMENT_BYTES as f64),
            view_behind_s: rounded(view_behind.as_secs_f64()),
            stolen_cpu: rounded(MachineTime::now().stolen_since(machine_before)),
        })
    }
}

/// Starts and fills a node for each build and combination of features, and measures all in turns.
pub(super) async fn run(common: &Common, builds: &[Candidate], options: &FeatureOptions) -> Result<Report, String> {
    let features = |index: usize| options.with[index / builds.len()];
    let build = |index: usize| &builds[index % builds.len()];
    let copies = Vec::from_iter((0..options.with.len() * builds.len()).map(|index| Candidate {
        label: format!("{}-{}-{index}", build(index).label, features(index).name()),
        members: 1,
        ..build(index).clone()
    }));
    let session = Session::start(common, &copies).await?;
    let (mut nodes, mut interruption) = (Vec::new(), session.interruption.clone());
    for (index, system) in session.systems.iter().enumerate() {
        let shape = Shape {
            inflight: 64,
            topics: options.sizes.topics,
            order: TopicOrder {
                is_scattered: true,
                ..TopicOrder::ASCENDING
            },
            ..Shape::FULL
        };
        let node = nodes.push_mut(Node {
            system,
            features: features(index),
            shape,
        });
        tokio::select! {
            prepared = node.prepare(options.sizes) => prepared?,
            () = interruption.wait() => return Err("interrupted".to_owned()),
        }
    }
    let measure = async |index: usize| nodes[index].measure(common.seconds).await;
    let describe = |index: usize, cost: &Cost| format!("{} {} µs", copies[index].label, readable(cost.cpu_us));
    let rounds = alternate(copies.len(), common.rounds(), &interruption, measure, describe).await?;
    let series = rounds.into_iter().enumerate().map(|(index, rounds)| Series {
        system: build(index).label.clone(),
        features: features(index),
        rounds,
    });
    Ok(Report {
        sizes: options.sizes,
        seconds: common.seconds.as_secs_f64(),
        build_count: builds.len(),
        series: series.collect(),
    })
}

impl std::fmt::Display for Report {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Some(first) = self.series.first() else {
            return Ok(());
        };
        writeln!(
            out,
            "one node, {} topics in no order, {DOCUMENT_BYTES} bytes, a history of {} changes; medians of {} rounds of {} s\n",
            readable(self.sizes.topics.into()),
            readable(self.sizes.history.into()),
            first.rounds.len(),
            self.seconds
        )?;
        let header = [
            "",
            "build",
            "writes/s",
            "CPU µs each",
            &format!("/ {}", first.features.name()),
            &format!("/ {}", first.system),
            "bytes written / payload",
            "view behind, s",
            "stolen CPU, %",
        ];
        let cpu = |index: usize| Vec::from_iter(self.series[index].rounds.iter().map(|cost| cost.cpu_us));
        let rows = self.series.iter().enumerate().map(|(index, series)| {
            let median = |value: fn(&Cost) -> f64| readable(median(series.rounds.iter().map(value)));
            let (build, ratio) = (index % self.build_count, |to| Spread::of_ratios(&cpu(index), &cpu(to)));
            [
                series.features.name(),
                series.system.clone(),
                median(|cost| cost.writes_per_s),
                median(|cost| cost.cpu_us),
                ratio(build).to_string(),
                ratio(index - build).to_string(),
                median(|cost| cost.written_per_byte),
                median(|cost| cost.view_behind_s),
                median(|cost| cost.stolen_cpu * 100.0),
            ]
        });
        write!(out, "{}", table(header, rows))
    }
}
