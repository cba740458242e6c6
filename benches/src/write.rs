//! `banyan-bench write`: retained MQTT messages as fast as they are acknowledged.

use std::time::{Duration, Instant};

use banyan_mqtt::packet::ProtocolVersion;

use crate::load::{self, End, Load, TopicOrder};
use crate::message::{DOCUMENT_BYTES_MIN, Naming, TOPICS_MAX};
use crate::report::Report;
use crate::target::Mqtt;

/// Arguments of `banyan-bench write`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// MQTT addresses, as HOST:PORT separated by commas; connections are spread over them.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:1883")]
    pub(crate) addresses: Vec<String>,
    /// Number of topics, below --prefix.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=i64::from(TOPICS_MAX)))]
    pub(crate) topics: u32,
    /// Write the topics in no particular order, as devices do, instead of by name.
    #[arg(long)]
    pub(crate) scattered: bool,
    /// Name the topics PREFIX/SERIAL/state, with 16 hexadecimal digits in no order.
    #[arg(long)]
    pub(crate) devices: bool,
    /// Number of connections.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) connections: u32,
    /// Messages in flight per connection, or the broker's Receive Maximum if that is lower.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) inflight: u16,
    /// Messages per second over all connections; if a message has to wait because too many are in flight, its latency
    /// counts from the time at which it was due. Without it: as fast as they are acknowledged.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Bytes of each payload.
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) payload: u32,
    /// Send JSON documents with the members site, name, value, on, tags and note.
    #[arg(long)]
    pub(crate) documents: bool,
    /// Do not set the retain flag.
    #[arg(long)]
    pub(crate) events: bool,
    /// Seconds to measure.
    #[arg(long, default_value_t = 10.0)]
    pub(crate) seconds: f64,
    /// Seconds of the same load before the measurement.
    #[arg(long, default_value_t = 1.0)]
    pub(crate) warmup: f64,
    /// Send this number of messages after the warm-up instead of measuring for a fixed time.
    #[arg(long)]
    pub(crate) count: Option<u64>,
    /// MQTT version: 5, or 3 for 3.1.1.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=5))]
    pub(crate) version: u8,
    /// First level or levels of all topics.
    #[arg(long, default_value = "bench")]
    pub(crate) prefix: String,
    /// Seconds without any acknowledgement after which a connection is closed.
    #[arg(long, default_value_t = 15.0)]
    pub(crate) stall: f64,
    /// Print one JSON object instead of a table.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Runs the load. Ctrl-C ends it early, with a report.
pub(crate) async fn run(options: Options) -> Result<Report, String> {
    let seconds = |name: &str, seconds: f64| {
        Duration::try_from_secs_f64(seconds).map_err(|_| format!("--{name} must be a number of seconds, not {seconds}"))
    };
    let (duration, warmup) = (seconds("seconds", options.seconds)?, seconds("warmup", options.warmup)?);
    if options.prefix.is_empty() || options.prefix.contains(['#', '+', '\0']) || options.prefix.len() > 512 {
        return Err(format!(
            "--prefix {:?} is not a valid topic name of at most 512 bytes",
            options.prefix
        ));
    }
    let is_no_address = |address: &&String| {
        let port = address
            .rsplit_once(':')
            .filter(|(host, _)| !host.is_empty())
            .map(|(_, port)| port.parse::<u16>());
        !matches!(port, Some(Ok(_)))
    };
    if let Some(wrong) = options.addresses.iter().find(is_no_address) {
        return Err(format!("--addresses {wrong}: write HOST:PORT"));
    }
    let version = match options.version {
        5 => ProtocolVersion::V5,
        3 | 4 => ProtocolVersion::V3,
        other => return Err(format!("MQTT version {other} is not supported: use 3 or 5")),
    };
    let load = Load {
        addresses: options.addresses.clone(),
        connections: options.connections,
        inflight: options.inflight,
        topics: options.topics,
        order: TopicOrder {
            is_scattered: options.scattered,
            ..TopicOrder::ASCENDING
        },
        rate: options.rate,
        begin: Instant::now() + warmup,
        end: options.count.map_or(End::After(duration), End::Count),
        stall_timeout: seconds("stall", options.stall)?,
    };
    if options.documents && options.payload < DOCUMENT_BYTES_MIN {
        return Err(format!(
            "--documents needs a --payload of at least {DOCUMENT_BYTES_MIN} bytes"
        ));
    }
    let naming = if options.devices {
        Naming::Device
    } else {
        Naming::Number
    };
    let mut target = Mqtt::new(version, &options.prefix, naming, options.payload as usize);
    target.message.is_document = options.documents;
    target.message.is_event = options.events;
    let interrupted = async {
        let _interrupted = tokio::signal::ctrl_c().await;
    };
    let measured = load::run(target, &load, interrupted).await;
    Ok(Report::new(
        &options,
        &measured.record,
        measured.duration,
        measured.drained,
    ))
}
