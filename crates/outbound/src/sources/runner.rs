//! Runs one source. Each round takes the messages that have arrived, commits them, and only then acknowledges them.
//!
//! After any failure the connection ends, so the broker sends the unacknowledged messages again, in their order.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::source::SourceGap;
use banyan_core::command::{Import, Operation};
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_mqtt::packet::{Ack, Unsubscribe};
use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use banyan_runtime::backoff::Backoff;
use banyan_runtime::blocking;
use banyan_runtime::log_limit::LogLimit;
use banyan_service::jobs::{Assignment, JobKind};
use banyan_service::sinks::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use banyan_service::sources::{PUBLISHER_PREFIX, SourceDefinition, SourceKind, SourceReport};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::Upstream;
use super::convert::{Converted, Converter, dropped};
use crate::frame::{JobParts, Retries, of_cluster};
use crate::link::loop_detection::plain_filters;
use crate::link::{End, Incoming, Session};

/// Waits after errors. They stay short, because the queue at the other broker is often short too.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
/// Interval of PINGREQ. A broker that sends nothing for a whole one counts as lost.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Interval at which changed counts are stored.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

type Result<T> = std::result::Result<T, String>;

/// Runs until it is dropped.
pub(crate) async fn run(parts: Arc<JobParts>, job: Assignment<SourceKind>) {
    // Every node shows the error of unreadable settings.
    let Ok(definition) = SourceKind::definition(&job.row) else {
        return;
    };
    tracing::info!(source = job.name, "source started");
    let report = SourceKind::report(&job.row, &definition);
    let mut runner = SourceRunner {
        retries: Retries::new(&job.node, BACKOFF),
        parts,
        job,
        definition,
        report,
        stored: None,
        is_subscribed: false,
        gap_lines: LogLimit::default(),
    };
    loop {
        let Err(error) = runner.serve().await;
        runner.wait_after(&error).await;
    }
}

struct SourceRunner {
    parts: Arc<JobParts>,
    job: Assignment<SourceKind>,
    definition: SourceDefinition,
    report: SourceReport,
    /// The report that this runner has stored last, and when.
    stored: Option<(SourceReport, Instant)>,
    /// Whether this runner has seen that the session has its subscriptions. A CONNECT without an answer may have replaced the session.
    is_subscribed: bool,
    retries: Retries,
    gap_lines: LogLimit,
}

/// The messages of one round.
#[derive(Default)]
struct ReceivedBatch {
    messages: Vec<(Operation, Option<MessagePosition>)>,
    /// For each PUBLISH of QoS 1: the number of `messages` up to it, and its packet identifier.
    acks: Vec<(usize, u16)>,
    bytes: usize,
    /// Whether the report must be stored before anything is acknowledged.
    is_urgent: bool,
}

impl SourceRunner {
    /// Connects, and receives until something fails.
    async fn serve(&mut self) -> Result<std::convert::Infallible> {
        let mut upstream = self.upstream().await?;
        let received = self.connect_and_receive(&mut upstream).await;
        received.map_err(|error| upstream.endpoint.secrets.hide_in(error))
    }

    /// A node that has lost the source, or its cluster, must not take the session from its successor.
    async fn upstream(&self) -> Result<Upstream> {
        let confirmed = self.job.confirm().await.map_err(of_cluster)?;
        let state = confirmed.ok_or_else(|| of_cluster("another node runs the source"))?;
        let secret = blocking::read(true, || state.source_secret(&self.job.name)).map_err(of_cluster)?;
        let secrets = serde_json::from_slice(&secret.unwrap_or_default()).unwrap_or_default();
        Upstream::new(
            &self.job.node,
            &self.parts.permitted,
            &self.job.name,
            &self.definition,
            secrets,
        )
    }

    async fn connect_and_receive(&mut self, upstream: &mut Upstream) -> Result<std::convert::Infallible> {
        let was_subscribed = std::mem::take(&mut self.is_subscribed);
        let mut session = upstream.connect().await?;
        self.is_subscribed = was_subscribed && session.ack.session_present;
        let Err(error) = self.receive(upstream, &mut session).await;
        // Some brokers refuse a subscription by closing the connection.
        if let Some(end) = session.end.filter(|end| *end == End::TakenOver || self.is_subscribed) {
            end.count(&mut self.report.progress.displaced, self.job.node.log_time_us());
        }
        Err(error)
    }

    async fn receive(&mut self, upstream: &Upstream, session: &mut Session) -> Result<std::convert::Infallible> {
        self.begin(upstream, session).await?;
        let (node, filters) = (Arc::clone(&self.job.node), plain_filters(&self.report.filters));
        let converter = Converter {
            node: &node,
            endpoint: &upstream.endpoint,
            peer: session.peer,
            publisher: [PUBLISHER_PREFIX, &self.job.name].concat().into(),
            filters: &filters,
            is_in_order: !self.report.filters.iter().any(|filter| filter.starts_with("$share/")),
            record_bytes_max: self.parts.record_bytes_max,
        };
        let keep_alive_s = session.ack.server_keep_alive_s.filter(|seconds| *seconds > 0);
        let interval = keep_alive_s.map_or(PING_INTERVAL, |seconds| {
            PING_INTERVAL.min(Duration::from_secs(seconds.into()) / 2)
        });
        let (mut ping_at, mut has_heard) = (Instant::now() + interval, true);
        loop {
            let batch = self.take_batch(upstream, session, &converter)?;
            let is_drained = batch.messages.is_empty() && batch.acks.is_empty();
            self.commit(batch, session).await?;
            if Instant::now() >= ping_at {
                if !std::mem::take(&mut has_heard) && is_drained {
                    return Err(format!("no answer within {} s; check the network", interval.as_secs()));
                }
                session.queue(&Packet::PingReq);
                ping_at = Instant::now() + interval;
            }
            timeout(PING_INTERVAL, session.flush())
                .await
                .map_err(|_| "the broker reads nothing; check the network")??;
            if is_drained
                && let Ok(filled) = timeout_at(ping_at.min(Instant::now() + REPORT_INTERVAL), session.fill()).await
            {
                filled?;
                has_heard = true;
            }
        }
    }

    /// Reports a lost session, and brings the subscriptions up to date.
    async fn begin(&mut self, upstream: &Upstream, session: &mut Session) -> Result<()> {
        if !session.ack.session_present && !std::mem::take(&mut self.report.filters).is_empty() {
            self.note_gap("the broker has lost the session, with the messages that waited in it".to_owned());
        }
        upstream.refuse_loops()?;
        let former = Vec::from_iter(
            self.report
                .filters
                .iter()
                .filter(|text| !upstream.filters.contains(text))
                .cloned(),
        );
        self.report.filters = [&former[..], &upstream.filters].concat();
        self.store().await?;
        if !former.is_empty() {
            session.queue(&Packet::Unsubscribe(Unsubscribe {
                packet_id: 2,
                user_properties: Vec::new(),
                filters: former.into_iter().map(Into::into).collect(),
            }));
        }
        match self.is_subscribed {
            true => self.set_connected(session),
            false => session.queue(&upstream.subscribe_packet()),
        }
        Ok(())
    }

    fn take_batch(
        &mut self,
        upstream: &Upstream,
        session: &mut Session,
        converter: &Converter<'_>,
    ) -> Result<ReceivedBatch> {
        let mut batch = ReceivedBatch::default();
        while batch.messages.len() < BATCH_ITEMS_MAX && batch.bytes < BATCH_BYTES_MAX {
            let (converted, packet_id) = match session.take()? {
                None => break,
                Some(Incoming::Unreadable {
                    topic,
                    packet_id,
                    reason,
                }) => (Converted::Dropped(dropped(&topic, reason)), packet_id),
                Some(Incoming::Packet(Packet::Publish(publish))) if publish.qos < QoS::ExactlyOnce => {
                    let packet_id = publish.packet_id;
                    (converter.convert(*publish), packet_id)
                }
                Some(Incoming::Packet(Packet::SubAck(ack))) => {
                    upstream.check_suback(&ack)?;
                    (self.is_subscribed, batch.is_urgent) = (true, true);
                    self.set_connected(session);
                    continue;
                }
                Some(Incoming::Packet(Packet::UnsubAck(_))) => {
                    self.report.filters.clone_from(&upstream.filters);
                    continue;
                }
                Some(Incoming::Packet(Packet::PingResp)) => {
                    self.note_success();
                    continue;
                }
                Some(Incoming::Packet(_)) => {
                    return Err("the broker has sent a packet that this source has not requested".to_owned());
                }
            };
            batch.is_urgent |= matches!(converted, Converted::Gap | Converted::Dropped(_));
            match converted {
                Converted::Message(operation, position) => {
                    batch.bytes += operation.held_bytes();
                    batch.messages.push((operation, position));
                }
                Converted::Echo => self.report.progress.echoes += 1,
                Converted::Gap => {
                    self.note_gap("the other cluster has dropped messages that waited too long".to_owned());
                }
                Converted::Dropped(reason) => {
                    self.report.progress.dropped += 1;
                    self.note_gap(reason);
                }
            }
            batch
                .acks
                .extend(packet_id.map(|packet_id| (batch.messages.len(), packet_id)));
        }
        Ok(batch)
    }

    /// Commits `batch`, and queues the acknowledgements. Those before a refused message are sent at once.
    async fn commit(&mut self, batch: ReceivedBatch, session: &mut Session) -> Result<()> {
        if batch.is_urgent
            || self
                .stored
                .as_ref()
                .is_none_or(|(_, at)| at.elapsed() >= REPORT_INTERVAL)
        {
            self.store().await?;
        }
        let (mut acks, mut done) = (batch.acks.into_iter().peekable(), 0);
        loop {
            while let Some((_, packet_id)) = acks.next_if(|(count, _)| *count <= done) {
                session.queue(&Packet::PubAck(Ack {
                    packet_id,
                    ..Ack::default()
                }));
            }
            let Some(rest @ [_, ..]) = batch.messages.get(done..) else {
                return Ok(());
            };
            match self.import(rest, session.peer).await {
                Ok(count) => done += count,
                Err(error) => {
                    // If these are lost, the broker repeats their messages.
                    let _ = timeout(REPORT_INTERVAL, session.flush()).await;
                    return Err(error);
                }
            }
            self.note_success();
        }
    }

    /// Returns the number of the first `messages` that have taken effect.
    async fn import(&self, messages: &[(Operation, Option<MessagePosition>)], peer: Option<u64>) -> Result<usize> {
        let import = Import {
            name: self.job.name.clone(),
            revision: self.job.row.revision,
            node_id: self.job.node.id(),
            peer: peer.unwrap_or(0),
            messages: messages.to_vec(),
        };
        match self.job.node.write(import.into()).await.map_err(of_cluster)? {
            Outcome::Imported { count } => Ok(count),
            Outcome::OverQuota(over) => Err(of_cluster(over)),
            _ => Err(of_cluster("the messages were not committed")),
        }
    }

    fn set_connected(&mut self, session: &Session) {
        if SourceKind::status(&mut self.report).recover() {
            tracing::info!(source = self.job.name, "source reconnected");
        }
        self.report.progress.connected = Some(match session.version {
            ProtocolVersion::V3 => MqttVersion::V3,
            ProtocolVersion::V5 => MqttVersion::V5,
        });
    }

    /// A connection alone is no success: its first message may be refused each time.
    fn note_success(&mut self) {
        self.retries.reset();
        let now_us = self.job.node.log_time_us();
        self.report
            .progress
            .displaced
            .take_if(|series| series.has_ended(now_us));
        self.report.progress.failing_since = None;
    }

    fn note_gap(&mut self, reason: String) {
        if let Some(suppressed) = self.gap_lines.pass() {
            tracing::warn!(source = self.job.name, reason, suppressed, "source has a gap");
        }
        let (gap, last_at) = (&mut self.report.progress.gap, self.job.node.log_time_us());
        let first_at = gap.as_ref().map_or(last_at, |gap| gap.first_at);
        *gap = Some(SourceGap {
            first_at,
            last_at,
            reason,
        });
    }

    /// Stores the report unless it is stored already.
    async fn store(&mut self) -> Result<()> {
        if self.stored.as_ref().is_none_or(|(stored, _)| *stored != self.report) {
            if !self.job.store(&self.report).await.map_err(of_cluster)? {
                return Err(of_cluster("the progress of the source cannot be stored"));
            }
            self.stored = Some((self.report.clone(), Instant::now()));
        }
        Ok(())
    }

    async fn wait_after(&mut self, error: &str) {
        let wait = self
            .retries
            .fail(SourceKind::status(&mut self.report), error, Duration::ZERO);
        tracing::warn!(source = self.job.name, error, wait_s = wait.seconds, "source failed");
        let progress = &mut self.report.progress;
        progress.connected = None;
        progress.failing_since.get_or_insert(self.job.node.log_time_us());
        // The next attempt stores it too.
        let _ = self.store().await;
        sleep_until(wait.until).await;
    }
}
