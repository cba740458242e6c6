//! Runs one source. Each round takes the messages that have arrived, commits them, and only then acknowledges them.
//!
//! After any failure the connection ends, so the broker sends the unacknowledged messages again, in their order.
//!
//! The messages of a round are one command. From another Banyan, that command also stores the position of its last message, so apply skips a
//! repetition.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::source::SourceGap;
use banyan_core::command::{FingerprintNote, Import, Operation, PeerPosition};
use banyan_core::publisher::SOURCE_PREFIX;
use banyan_core::state::Outcome;
use banyan_mqtt::packet::{Ack, Publish, RetainHandling};
use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use banyan_runtime::backoff::Backoff;
use banyan_runtime::blocking;
use banyan_runtime::log_limit::LogLimit;
use banyan_service::jobs::sinks::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use banyan_service::jobs::sources::{SourceDefinition, SourceKind, SourceReport};
use banyan_service::jobs::{Assignment, JobKind};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::Upstream;
use super::convert::{Converted, Converter, dropped};
use super::echoes::Echoes;
use super::fetch::{self, Fetch};
use super::old_values::OldValues;
use super::refresh::{Line, Refresh, Step};
use super::subscribe::Subscribing;
use crate::connection::of_cluster;
use crate::frame::{JobParts, Retries};
use crate::link::loop_detection::plain_filters;
use crate::link::{End, Incoming, RENEWED, SESSION_EXPIRY_S, Session, Unread};

/// Waits after errors. They stay short, because the queue at the other broker is often short too.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
/// A connection that has lasted so long counts as a success, also without a message.
const STEADY_TIME: Duration = Duration::from_secs(10);
/// The wait for the CONNACK of a second connection, after the first has ended.
const PROBE_TIME: Duration = Duration::from_secs(2);
/// The most fingerprints that one command removes.
const NOTES_MAX: usize = 1_000;
const LOST_SESSION: &str = "the broker has lost the session, with the messages that waited in it";
const OVERFLOWED: &str = "the broker's values have overflowed the queue of the session, which may have dropped messages; \
                          use MQTT 5, or enlarge the queue (max_queued_messages of Mosquitto)";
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
        refresh: Refresh::new(Arc::clone(&job.node), &job.name, Vec::new()),
        parts,
        job,
        definition,
        report,
        stored: None,
        is_subscribed: false,
        subscribing: Subscribing::default(),
        old_values: OldValues::None,
        has_lost_session: false,
        is_resumed: false,
        may_fetch: true,
        gap_lines: LogLimit::default(),
    };
    loop {
        let Err(error) = runner.serve().await;
        if error != RENEWED {
            runner.wait_after(&error).await;
        }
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
    subscribing: Subscribing,
    /// Replaced for each connection.
    refresh: Refresh,
    old_values: OldValues,
    /// Whether the present connection has found its session lost.
    has_lost_session: bool,
    /// Whether the session had subscriptions of this source before the present connection.
    is_resumed: bool,
    /// False once a second connection may have displaced the first.
    may_fetch: bool,
    retries: Retries,
    gap_lines: LogLimit,
}

/// The messages of one round.
#[derive(Default)]
struct ReceivedBatch {
    messages: Vec<(Operation, Option<PeerPosition>)>,
    /// For each packet that needs an answer: the number of `messages` up to it, and that answer.
    acks: Vec<(usize, Packet)>,
    bytes: usize,
    notes: Vec<FingerprintNote>,
    /// Whether no further packet has arrived.
    is_last: bool,
    /// Whether the report must be stored before anything is acknowledged.
    is_urgent: bool,
}

fn ack(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}

impl SourceRunner {
    /// Connects, and receives until something fails.
    async fn serve(&mut self) -> Result<!> {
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
            &self.parts.outlets,
            &self.job.name,
            &self.definition,
            secrets,
        )
    }

    async fn connect_and_receive(&mut self, upstream: &mut Upstream) -> Result<!> {
        let was_subscribed = std::mem::take(&mut self.is_subscribed);
        let mut session = upstream.connect().await?;
        session.ack.session_present &= !std::mem::take(&mut self.report.has_lost_session);
        self.is_subscribed = was_subscribed && session.ack.session_present;
        let Err(error) = self.receive(upstream, &mut session).await;
        // Some brokers refuse a subscription by closing the connection.
        if let Some(end) = session.end.filter(|end| *end == End::TakenOver || self.is_subscribed) {
            end.count(&mut self.report.progress.displaced, self.job.node.log_time_us());
        }
        Err(error)
    }

    async fn receive(&mut self, upstream: &Upstream, session: &mut Session) -> Result<!> {
        self.begin(upstream, session).await?;
        let (mut fetch, second) = Fetch::new(&upstream.endpoint, session.version, upstream.unshared_filters());
        let mut second = pin!(second);
        let Err(error) = tokio::select! {
            biased;
            never = &mut second => match never {},
            failed = self.receive_rounds(upstream, session, &mut fetch) => failed,
        };
        // The end of the first connection may arrive before the CONNACK that explains it.
        if session.end.is_some() && self.refresh.is_fetching() {
            tokio::select! {
                biased;
                never = second => match never {},
                _ = timeout(PROBE_TIME, fetch.fill()) => {}
            }
            self.may_fetch &= !matches!(fetch.step(), Some(fetch::Step::End(Err(Unread::SameSession))));
        }
        Err(error)
    }

    async fn receive_rounds(&mut self, upstream: &Upstream, session: &mut Session, fetch: &mut Fetch) -> Result<!> {
        let (node, filters) = (Arc::clone(&self.job.node), plain_filters(&self.report.filters));
        let converter = Converter {
            node: &node,
            endpoint: &upstream.endpoint,
            peer: session.peer,
            peer_start: session.peer_start(),
            echoes: Echoes::default(),
            publisher: [SOURCE_PREFIX, &self.job.name].concat().into(),
            filters: &filters,
            is_in_order: !self.report.filters.iter().any(|filter| filter.starts_with("$share/")),
            record_bytes_max: self.parts.record_bytes_max,
        };
        let steady_at = Instant::now() + STEADY_TIME;
        loop {
            let batch = self.take_batch(upstream, session, fetch, &converter)?;
            let is_drained = batch.is_last && batch.messages.is_empty() && batch.acks.is_empty();
            self.commit(batch, session).await?;
            if !self.refresh.try_charge() {
                return Err(of_cluster("the node has no memory left to compare the broker's values"));
            }
            self.advance_fetch(upstream, session, fetch).await?;
            let refresh_at = self.advance_refresh(upstream, session, fetch).await?;
            session.flush().await?;
            if self.is_subscribed && Instant::now() >= steady_at {
                self.note_success();
            }
            if is_drained {
                tokio::select! {
                    biased;
                    filled = timeout_at(refresh_at, session.fill()) => filled.unwrap_or(Ok(()))?,
                    () = fetch.fill() => {}
                }
            }
        }
    }

    /// Reports a lost session, and brings the subscriptions up to date.
    async fn begin(&mut self, upstream: &Upstream, session: &mut Session) -> Result<()> {
        let has_session = session.ack.session_present;
        self.has_lost_session = !has_session && !std::mem::take(&mut self.report.filters).is_empty();
        if self.has_lost_session {
            self.note_gap(LOST_SESSION.to_owned());
        }
        self.is_resumed = !self.report.filters.is_empty();
        let has_new_filter = upstream.filters.iter().any(|text| !self.report.filters.contains(text));
        self.create_refresh(upstream, session)?;
        upstream.refuse_loops()?;
        let former = Vec::from_iter(
            self.report
                .filters
                .iter()
                .filter(|text| !upstream.filters.contains(text))
                .cloned(),
        );
        self.report.filters = [&former[..], &upstream.filters].concat();
        self.report.progress.granted.session_expiry_s = session
            .ack
            .session_expiry_s
            .filter(|seconds| *seconds < SESSION_EXPIRY_S);
        self.store().await?;
        self.subscribing = Subscribing::default();
        self.subscribing.unsubscribe(session, &former);
        let is_v3 = session.version == ProtocolVersion::V3;
        // With 3.1.1 each SUBSCRIBE requests the retained messages, which would mix with the queue.
        let is_deferred = is_v3 && !has_new_filter && self.refresh.has_filters();
        let subscribes = !self.is_subscribed && !is_deferred;
        // The values of a new filter could displace the messages of the others from the queue, so the refresh reads them.
        self.refresh.has_new_filter = self.is_resumed && has_new_filter && session.peer.is_none();
        let values = match self.refresh.has_new_filter {
            true => RetainHandling::DoNotSend,
            false => RetainHandling::SendIfNew,
        };
        match subscribes {
            true => self.subscribing.subscribe(session, &upstream.filters, values),
            false => self.set_connected(session),
        }
        if subscribes && (is_v3 || !has_session) {
            self.refresh.compare();
        } else {
            // Another Banyan too may have sent values of QoS 0 into a connection that was dead.
            self.refresh.drain();
        }
        Ok(())
    }

    fn create_refresh(&mut self, upstream: &Upstream, session: &Session) -> Result<()> {
        self.report.has_fingerprints |= self.report.filters.is_empty();
        let filters = upstream.endpoint.renaming.filters(&upstream.unshared_filters())?;
        self.refresh = Refresh::new(Arc::clone(&self.job.node), &self.job.name, filters);
        self.old_values = match self.report.has_fingerprints {
            true => OldValues::None,
            false => OldValues::of(session),
        };
        Ok(())
    }

    /// Takes the next step of the refresh. Returns the time of the next round.
    async fn advance_refresh(&mut self, upstream: &Upstream, session: &mut Session, fetch: &Fetch) -> Result<Instant> {
        let latest = Instant::now() + REPORT_INTERVAL;
        if self.subscribing.is_pending() {
            return Ok(latest);
        }
        match self.refresh.step() {
            None => return Ok(self.refresh.due().map_or(latest, |due| due.min(latest))),
            Some(Step::Ping) => session.queue(&Packet::PingReq),
            // Another Banyan does not queue retained messages. With 3.1.1, the subscription may have been deferred until now.
            Some(_)
                if self.may_fetch
                    && session.peer.is_none()
                    && (self.is_subscribed || self.refresh.has_proven(upstream.filters.len()))
                    && let Some(known_count) = self.refresh.begin_fetching().map_err(of_cluster)? =>
            {
                self.is_subscribed = true;
                fetch.start(known_count);
            }
            Some(Step::Subscribe) => self.subscribe_again(upstream, session),
            Some(Step::Finish) => self.finish_refresh(session).await?,
        }
        Ok(latest)
    }

    async fn advance_fetch(&mut self, upstream: &Upstream, session: &mut Session, fetch: &mut Fetch) -> Result<()> {
        match fetch.step() {
            None => {}
            Some(fetch::Step::Ping) => session.queue(&Packet::PingReq),
            // Rights may depend on the client identifier, so the session asks too if that is safe.
            Some(fetch::Step::End(Ok(()))) if self.refresh.has_few() && !self.refresh.has_subscribed() => {
                self.subscribe_again(upstream, session);
            }
            Some(fetch::Step::End(Ok(()))) => self.finish_refresh(session).await?,
            Some(fetch::Step::End(Err(unread))) => {
                let reason = match unread {
                    Unread::Failed(reason) => upstream.endpoint.secrets.hide_in(reason),
                    Unread::SameSession => {
                        self.may_fetch = false;
                        "the broker takes the client identifier from the login".to_owned()
                    }
                };
                tracing::warn!(
                    source = self.job.name,
                    reason,
                    "source cannot read values on a second connection"
                );
                match self.refresh.has_subscribed() {
                    true => self.finish_refresh(session).await?,
                    false => self.subscribe_again(upstream, session),
                }
            }
        }
        Ok(())
    }

    fn subscribe_again(&mut self, upstream: &Upstream, session: &mut Session) {
        self.refresh.compare();
        self.subscribing
            .subscribe_again(session, &upstream.filters, self.old_values);
    }

    /// Reports the values that the broker has not sent.
    async fn finish_refresh(&mut self, session: &Session) -> Result<()> {
        if std::mem::take(&mut self.refresh.has_overflowed) && self.is_resumed {
            self.note_gap(OVERFLOWED.to_owned());
        }
        if let Some((missing, notes)) = self.refresh.finish().await.map_err(of_cluster)? {
            self.note_gap(match self.has_lost_session {
                true => format!("{LOST_SESSION}; {missing}"),
                false => missing,
            });
            self.store().await?;
            for notes in notes.chunks(NOTES_MAX) {
                self.import(&[], notes.to_vec(), session.peer).await?;
            }
        }
        (self.report.has_fingerprints, self.old_values) = (true, OldValues::None);
        Ok(())
    }

    /// Converts a message that would follow `index` others in its batch. `None` if the cluster has had it.
    fn convert(
        &mut self,
        converter: &Converter<'_>,
        publish: Publish,
        index: usize,
        line: Line,
    ) -> Result<Option<Converted>> {
        let refresh = &mut self.refresh;
        if publish.retain || publish.qos > QoS::AtMostOnce {
            refresh.note_message();
        }
        let retained = publish.retain.then(|| publish.clone());
        let converted = converter.convert(publish);
        if let (Converted::Message(operation, _), Line::First) = (&converted, line) {
            refresh.note_topic(operation);
        }
        Ok(match (converted, retained) {
            (Converted::Message(operation, _), _) if line == Line::Second && refresh.has_heard(&operation) => None,
            (Converted::Message(operation, position), Some(retained)) => {
                let is_old = match line {
                    Line::First => self.old_values.include(&retained),
                    Line::Second => self.old_values != OldValues::None,
                };
                let is_new = refresh.is_new(&operation, index, is_old, line).map_err(of_cluster)?;
                is_new.then_some(Converted::Message(operation, position))
            }
            // Between Banyans, the timestamps decide.
            (found @ Converted::Echo(_), Some(echo)) if converter.peer.is_none() => {
                match converter.convert_echo(echo) {
                    Some(operation) if line == Line::Second && refresh.has_heard(&operation) => None,
                    Some(operation) if refresh.is_echo_needed(&operation, index).map_err(of_cluster)? => {
                        Some(Converted::Message(operation, None))
                    }
                    _ => Some(found),
                }
            }
            (Converted::Gap, _) => {
                refresh.drain();
                Some(Converted::Gap)
            }
            (other, _) => Some(other),
        })
    }

    fn take_batch(
        &mut self,
        upstream: &Upstream,
        session: &mut Session,
        fetch: &mut Fetch,
        converter: &Converter<'_>,
    ) -> Result<ReceivedBatch> {
        let mut batch = ReceivedBatch::default();
        // Messages that are left out count too, since each may have a note.
        for _ in 0..BATCH_ITEMS_MAX {
            if batch.bytes >= BATCH_BYTES_MAX {
                break;
            }
            let (incoming, line) = match fetch.take() {
                None => (session.take()?, Line::First),
                value => (value, Line::Second),
            };
            let (converted, qos, packet_id) = match incoming {
                None => {
                    batch.is_last = true;
                    break;
                }
                Some(Incoming::Unreadable {
                    topic,
                    qos,
                    packet_id,
                    reason,
                }) => (Some(Converted::Dropped(dropped(&topic, reason))), qos, packet_id),
                Some(Incoming::Packet(Packet::Publish(publish))) => {
                    let (qos, packet_id) = (publish.qos, publish.packet_id);
                    (
                        self.convert(converter, *publish, batch.messages.len(), line)?,
                        qos,
                        packet_id,
                    )
                }
                // The PUBREC may be that of an earlier connection, or of the client whose session the source has inherited.
                Some(Incoming::Packet(Packet::PubRel(release))) => {
                    batch
                        .acks
                        .push((batch.messages.len(), Packet::PubComp(ack(release.packet_id))));
                    continue;
                }
                Some(Incoming::Packet(Packet::SubAck(ack))) => {
                    self.refresh.note_message();
                    if let Some(qos0_filters) = self.subscribing.note_suback(&ack)? {
                        self.report.progress.granted.qos0_filters = qos0_filters;
                        (self.is_subscribed, batch.is_urgent) = (true, true);
                        self.set_connected(session);
                    }
                    continue;
                }
                Some(Incoming::Packet(Packet::UnsubAck(_))) => {
                    if self.subscribing.note_unsuback() {
                        self.report.filters.clone_from(&upstream.filters);
                    }
                    continue;
                }
                Some(Incoming::Packet(Packet::PingResp)) => {
                    fetch.note_pong();
                    // The broker may still refuse the subscription that follows.
                    if !self.refresh.note_pong() {
                        self.note_success();
                    }
                    continue;
                }
                Some(Incoming::Packet(_)) => {
                    return Err("the broker has sent a packet that this source has not requested".to_owned());
                }
            };
            batch.is_urgent |= matches!(converted, Some(Converted::Gap | Converted::Dropped(_)));
            match converted {
                None => {}
                Some(Converted::Message(operation, position)) => {
                    batch.bytes += operation.held_bytes();
                    batch.messages.push((operation, position));
                }
                Some(Converted::Echo(echo)) => {
                    self.report.progress.echoes += 1;
                    batch.is_urgent |= echo.of_sink.is_some_and(|id| self.note_heard(upstream.own.heard(id)));
                }
                Some(Converted::Gap) => {
                    self.note_gap("the other cluster has dropped messages that waited too long".to_owned());
                }
                Some(Converted::Dropped(reason)) => {
                    self.report.progress.dropped += 1;
                    self.note_gap(reason);
                }
            }
            // A source subscribes with QoS 1, but an inherited session may have messages of QoS 2.
            let answer = if qos == QoS::ExactlyOnce {
                Packet::PubRec
            } else {
                Packet::PubAck
            };
            batch
                .acks
                .extend(packet_id.map(|packet_id| (batch.messages.len(), answer(ack(packet_id)))));
        }
        batch.notes = self.refresh.take_notes();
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
        if batch.messages.is_empty() && !batch.notes.is_empty() {
            self.import(&[], batch.notes.clone(), session.peer).await?;
        }
        let (mut acks, mut done) = (batch.acks.into_iter().peekable(), 0);
        loop {
            while let Some((_, answer)) = acks.next_if(|(count, _)| *count <= done) {
                session.queue(&answer);
            }
            let Some(rest @ [_, ..]) = batch.messages.get(done..) else {
                return Ok(());
            };
            let notes = batch.notes.iter().filter_map(|note| {
                let after = note.after.checked_sub(done)?;
                Some(FingerprintNote { after, ..*note })
            });
            match self.import(rest, notes.collect(), session.peer).await {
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
    async fn import(
        &self,
        messages: &[(Operation, Option<PeerPosition>)],
        notes: Vec<FingerprintNote>,
        peer: Option<u64>,
    ) -> Result<usize> {
        let import = Import {
            name: self.job.name.clone(),
            revision: self.job.row.revision,
            node_id: self.job.node.id(),
            peer: peer.unwrap_or(0),
            messages: messages.to_vec(),
            notes,
        };
        match self.job.node.write(import.into()).await.map_err(of_cluster)? {
            Outcome::Counted { count } => Ok(count),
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

    /// Returns whether the record is new.
    fn note_heard(&mut self, heard: u64) -> bool {
        let known = &mut self.report.heard_sinks;
        let is_new = !known.contains(&heard);
        if is_new {
            known.insert(0, heard);
            known.truncate(banyan_core::limits::SINKS_MAX);
        }
        is_new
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
