//! Publishes batches to another broker. Its acknowledgements confirm a batch.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the messages in flight |
//! | `left_out` | the messages that are not sent back |
//! | `loops` | the loops that marks cannot prevent |
//! | `numbers` | the numbers by which another Banyan recognises a repetition |
//! | `publish` | from an item to a PUBLISH |
//! | `refusal` | the meaning of a broker's answers |
//! | `evidence` | tells a refusal of one message from one of all, and from a failing line |
//! | `witness` | the search for a later message that the broker accepts |
//! | `text` | characters that brokers reject |

mod evidence;
mod left_out;
mod loops;
mod numbers;
mod publish;
mod refusal;
mod text;
mod witness;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::url::BrokerUrl;
use banyan_mqtt::{Packet, ProtocolVersion};
use banyan_service::jobs::links::Link;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{Item, ItemKey, Secrets, SinkDefinition};
use banyan_service::read::feeds::Message;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use self::evidence::{Cause, Evidence, Traits};
pub(super) use self::left_out::LeftOut;
use self::loops::LoopWatch;
use self::refusal::{cause_of_end, refusal_of};
pub(super) use self::witness::Found;
use self::witness::Search;
use super::Outlets;
use super::resend::Connected;
use super::target::{ANSWER_TIME, Blame, TargetError};
use crate::connection::transfer_time;
use crate::link::loop_detection::{self, LinkTopics};
use crate::link::{End, Endpoint, Incoming, Session, window_of};

/// Time for the answer to the ping that follows a missing acknowledgement. It is also the interval of pings during a trial.
const PING_TIME: Duration = Duration::from_secs(5);

pub(super) struct Broker {
    node: NodeHandle,
    endpoint: Endpoint,
    own: LinkTopics,
    sink_id: String,
    link_id: u32,
    pub(super) left_out: LeftOut,
    pub(super) loops: LoopWatch,
    /// The lock only makes the runner `Sync`.
    session: Mutex<Option<Session>>,
    /// The acknowledged items of batches that have failed, with the hash of their topic and their round. They are not sent again, unless
    /// a later round delivers an earlier message of their topic.
    acknowledged: BTreeMap<ItemKey, (u64, u64)>,
    /// The number of times that the sink has begun to send some items.
    round: u64,
    evidence: Evidence,
    search: Option<Search>,
    /// The first message that has failed. It is sent alone.
    suspect: Option<ItemKey>,
    /// The last item of the batch during which a connection has last ended, and whether that was the second end before it was passed.
    /// The sink then sends one message at a time up to there, because an end may swallow acknowledgements.
    ended_before: Option<(ItemKey, bool)>,
    /// Whether the broker has ended a connection at properties with control characters.
    cleans_properties: bool,
    /// Messages up to this one have no number.
    pub(super) refused_through: Option<ItemKey>,
    /// How the broker has ended the last connection, if another client may be the cause.
    pub(super) end: Option<End>,
    /// A new connection that the runner has not seen.
    pub(super) connected: Option<Connected>,
    /// The earliest time for the next message, if there is a rate.
    next_at: Instant,
}

/// The state of one batch.
#[derive(Default)]
struct Flight<'a> {
    /// By packet identifier.
    unacknowledged: BTreeMap<u16, &'a Item>,
    /// The first refusal; nothing is sent after it.
    refusal: Option<TargetError>,
    /// The messages of QoS 0 that the next PINGRESP confirms.
    unconfirmed: Vec<&'a Item>,
    /// Whether an acknowledged message must be sent again, behind an earlier one of its topic.
    is_reordered: bool,
    /// Whether the broker has answered a ping, but not the messages before it.
    is_ignored: bool,
    awaits_pong: bool,
}

impl Flight<'_> {
    /// Whether `message` deletes a value that is on its way. A Banyan without room accepts only the deletion, and then takes the
    /// repeated value for a late write.
    fn could_be_overtaken_by(&self, message: &Message) -> bool {
        let mut earlier = self.unacknowledged.values().filter_map(|item| item.message());
        message.retain() && message.payload().is_empty() && earlier.any(|other| other.topic() == message.topic())
    }
}

impl Broker {
    pub(super) fn new(
        node: &NodeHandle,
        outlets: &Outlets,
        name: &str,
        definition: &SinkDefinition,
        secrets: Secrets,
    ) -> Result<Self, String> {
        let settings = &definition.settings;
        let url = BrokerUrl::parse(&settings.to).map_err(|advice| format!("to: {advice}"))?;
        if settings.table.is_some() || settings.single || !settings.headers.is_empty() {
            return Err("table, single and headers have no effect with a broker; omit them".to_owned());
        }
        let link = settings.mqtt.clone().unwrap_or_default();
        let endpoint = Endpoint::new(
            node,
            outlets,
            url.clone(),
            (&link, settings.ca.as_deref()),
            Link::of_sink(name, definition),
            secrets,
        )?;
        let broker = Self {
            node: Arc::clone(node),
            own: LinkTopics {
                name: name.to_owned(),
                broker: url,
                filters: endpoint.renaming.filters(&settings.filters)?,
                is_v3: link.version == Some(MqttVersion::V3),
                account: loop_detection::account_of(&link),
                heard_sinks: Vec::new(),
            },
            endpoint,
            sink_id: definition.id.clone(),
            link_id: definition.link_id(),
            left_out: LeftOut::default(),
            loops: LoopWatch::default(),
            session: Mutex::default(),
            acknowledged: BTreeMap::new(),
            round: 0,
            evidence: Evidence::default(),
            search: None,
            suspect: None,
            ended_before: None,
            cleans_properties: false,
            refused_through: None,
            end: None,
            connected: None,
            next_at: Instant::now(),
        };
        broker.refuse_loops().map(|()| broker)
    }

    fn refuse_loops(&self) -> Result<(), String> {
        loop_detection::subscribers(&self.node).try_for_each(|source| loop_detection::refuse_loops(&self.own, &source))
    }

    /// Logs in, unless a link that shares the connection has done so.
    pub(super) async fn try_once(&mut self) -> Result<(), String> {
        if self.endpoint.is_proven() {
            return Ok(());
        }
        let session = self.endpoint.begin_trial().await?;
        self.own.is_v3 = session.version == ProtocolVersion::V3;
        self.endpoint.end_trial(session).await;
        self.refuse_loops()
    }

    /// Whether the sink has a connection that lasts. The connection sends its own pings.
    pub(super) fn is_connected(&self) -> bool {
        let session = self.session.lock();
        session
            .as_ref()
            .is_some_and(|session| !session.has_ended() && !session.is_outdated())
    }

    /// The time between two messages that the setting `rate` demands.
    fn spacing(&self) -> Duration {
        self.endpoint
            .settings
            .rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.get())
    }

    /// Without a message for the broker, it sends a ping. If it is cancelled, the connection ends.
    pub(super) async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<(), TargetError> {
        self.acknowledged.retain(|key, _| *key > previous);
        self.evidence.pass(previous);
        self.left_out.begin(previous);
        self.loops.watch(&self.node, items).await;
        let mut session = self
            .ready_for(items)
            .await
            .inspect_err(|_| self.evidence.note_outage())?;
        let (mut flight, begun) = (Flight::default(), Instant::now());
        let mut sent = self.publish_all(&mut session, items, &mut flight).await;
        while sent.is_ok() && flight.refusal.is_none() && std::mem::take(&mut flight.is_reordered) {
            sent = self.publish_all(&mut session, items, &mut flight).await;
        }
        let last = items.iter().rev().find_map(|item| item.key);
        if flight.refusal.is_some() {
            self.refused_through = self.refused_through.max(last);
        }
        if sent.is_err() || flight.refusal.is_some() {
            let mut keys = items.iter().filter_map(Traits::of).map(|message| message.key);
            self.suspect = keys.find(|key| !self.acknowledged.contains_key(key)).or(self.suspect);
        }
        // A broker of 3.1.1 can refuse a message only by closing the connection.
        self.end = session.end.filter(|end| *end == End::TakenOver || items.is_empty());
        if let Err(error) = sent {
            if items.len() > 1 {
                let is_repeated = self.ended_before.is_some_and(|(last, _)| Some(last) >= self.suspect);
                self.ended_before = last.map(|last| (last, is_repeated));
            }
            return Err(self.judge_end(&error, cause_of_end(&session, &flight), items, begun.elapsed()));
        }
        *self.session.get_mut() = Some(session);
        flight.refusal.map_or(Ok(()), Err)
    }

    /// Sends `item` ahead of its turn. Returns whether the broker has accepted it.
    async fn send_witness(&mut self, item: &Item) -> bool {
        let (Some(message), Ok(mut session)) = (Traits::of(item), self.ready_for(&[]).await) else {
            self.evidence.note_outage();
            return false;
        };
        // Its number would overtake those of the messages before it.
        let (refused_through, mut flight) = (self.refused_through.replace(message.key), Flight::default());
        let sent = self
            .publish_all(&mut session, std::slice::from_ref(item), &mut flight)
            .await;
        self.refused_through = refused_through;
        match (sent, cause_of_end(&session, &flight)) {
            (Ok(()), _) => *self.session.get_mut() = Some(session),
            (Err(_), Some(cause)) => {
                self.evidence.note_refused(message, cause);
            }
            (Err(_), None) => self.evidence.note_outage(),
        }
        self.acknowledged.contains_key(&message.key)
    }

    /// A connection for `items`. Before a message that is on trial, it has worked for a while.
    async fn ready_for(&mut self, items: &[Item]) -> Result<Session, TargetError> {
        let mut session = match self.session.get_mut().take().filter(|session| !session.is_outdated()) {
            Some(session) => session,
            None => self.connect().await.map_err(TargetError::new)?,
        };
        let first = items.first().and_then(Traits::of);
        let checked = match first.and_then(|message| self.evidence.idle_before(message)) {
            Some(time) => self.stay_idle(&mut session, time).await,
            None => session.check_idle(),
        };
        self.end = session.end;
        checked.map_err(|error| TargetError::new(format!("{error}; check the log of the broker")))?;
        Ok(session)
    }

    async fn stay_idle(&mut self, session: &mut Session, time: Duration) -> Result<(), String> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep_until(end.min(Instant::now() + PING_TIME)).await;
            self.publish_all(session, &[], &mut Flight::default()).await?;
        }
        Ok(())
    }

    async fn connect(&mut self) -> Result<Session, String> {
        let session = self.endpoint.connect().await?;
        self.connected = Some(Connected::new(&session, self.acknowledged.keys().next_back().copied()));
        self.own.is_v3 = session.version == ProtocolVersion::V3;
        self.refuse_loops().map(|()| session)
    }

    async fn publish_all<'a>(
        &mut self,
        session: &mut Session,
        items: &'a [Item],
        flight: &mut Flight<'a>,
    ) -> Result<(), String> {
        let window = window_of(session.version, &session.ack);
        let mut needs_ping = true;
        self.round += 1;
        for (packet_id, item) in (1..).zip(items) {
            let is_due = |_: &&Message| item.key.is_none_or(|key| !self.acknowledged.contains_key(&key));
            let Some(message) = item.message().filter(is_due) else {
                continue;
            };
            let is_careful = self
                .ended_before
                .is_some_and(|(last, is_repeated)| is_repeated && item.key.is_some_and(|key| key <= last));
            if is_careful && !flight.unconfirmed.is_empty() {
                session.queue(&Packet::PingReq);
                flight.awaits_pong = true;
            }
            while flight.awaits_pong
                || flight.unacknowledged.len() >= if is_careful { 1 } else { window.into() }
                || session.peer.is_some() && flight.could_be_overtaken_by(message)
            {
                self.receive(session, flight).await?;
            }
            match self.publish_of(session, item, message, packet_id) {
                _ if flight.refusal.is_some() => break,
                Ok(None) => {}
                Ok(Some(mut publish)) => {
                    if self.cleans_properties {
                        publish.metadata = text::cleaned(&publish.metadata).unwrap_or(publish.metadata);
                    }
                    self.pace(session).await?;
                    needs_ping = publish.packet_id.is_none();
                    flight.unconfirmed.extend(needs_ping.then_some(item));
                    flight
                        .unacknowledged
                        .extend(publish.packet_id.map(|packet_id| (packet_id, item)));
                    session.queue(&Packet::Publish(Box::new(publish)));
                }
                Err(reason) => flight.refusal = Some(TargetError::new(reason).blaming(Blame::Content)),
            }
        }
        // The answer shows that the broker has read the messages of QoS 0 before it.
        if needs_ping {
            session.queue(&Packet::PingReq);
            flight.awaits_pong = true;
        }
        while flight.awaits_pong || !flight.unacknowledged.is_empty() {
            self.receive(session, flight).await?;
        }
        Ok(())
    }

    async fn pace(&mut self, session: &mut Session) -> Result<(), String> {
        if !self.spacing().is_zero() {
            let now = Instant::now();
            if self.next_at > now {
                // The rest stays queued.
                timeout(self.spacing(), session.flush()).await.unwrap_or(Ok(()))?;
                sleep_until(self.next_at).await;
            }
            // The timer is coarse, so the messages of one tick may catch up.
            self.next_at = self
                .next_at
                .max(now.checked_sub(Duration::from_millis(5)).unwrap_or(now))
                + self.spacing();
        }
        Ok(())
    }

    /// Sends the queued packets, and handles the next answers.
    async fn receive<'a>(&mut self, session: &mut Session, flight: &mut Flight<'a>) -> Result<(), String> {
        let in_flight = flight.unacknowledged.values().chain(&flight.unconfirmed);
        let time = ANSWER_TIME + transfer_time(in_flight.map(|item| item.bytes()).sum());
        if let Ok(received) = timeout(time, self.exchange(session, flight)).await {
            return received;
        }
        if !std::mem::replace(&mut flight.awaits_pong, true) {
            session.queue(&Packet::PingReq);
            let count = flight.unacknowledged.len();
            loop {
                match timeout(PING_TIME, self.exchange(session, flight)).await {
                    Ok(received) => break received?,
                    Err(_) if session.is_line_busy() => {}
                    Err(_) => break,
                }
            }
            flight.is_ignored = !flight.awaits_pong && flight.unacknowledged.len() == count;
            if flight.unacknowledged.len() < count {
                return Ok(());
            }
        }
        Err(match flight.is_ignored {
            true => "the broker answers pings, but does not acknowledge a message. Above a rate limit, lower --rate"
                .to_owned(),
            false => format!("no answer within {} s", time.as_secs()),
        })
    }

    async fn exchange<'a>(&mut self, session: &mut Session, flight: &mut Flight<'a>) -> Result<(), String> {
        session.fill().await?;
        self.take_answers(session, flight)
    }

    fn note_accepted(&mut self, item: &Item, flight: &mut Flight<'_>) {
        let Some(message) = Traits::of(item) else { return };
        let is_overtaken =
            |_: &ItemKey, (topic, round): &mut (u64, u64)| *topic == message.class.0 && *round < self.round;
        flight.is_reordered |= self.acknowledged.extract_if(message.key.., is_overtaken).count() > 0;
        self.acknowledged.insert(message.key, (message.class.0, self.round));
        self.evidence.note_accepted(message);
    }

    fn take_answers(&mut self, session: &mut Session, flight: &mut Flight<'_>) -> Result<(), String> {
        while let Some(incoming) = session.take()? {
            match incoming {
                Incoming::Packet(Packet::PingResp) => {
                    flight.awaits_pong = false;
                    for item in std::mem::take(&mut flight.unconfirmed) {
                        self.note_accepted(item, flight);
                    }
                }
                Incoming::Packet(Packet::PubAck(ack)) => {
                    let item = flight.unacknowledged.remove(&ack.packet_id);
                    let item = item.ok_or("the broker has acknowledged no message of this sink")?;
                    match refusal_of(&ack, session.peer.is_some()) {
                        Some(_) if self.left_out.take_answer(session, item, &ack) => {
                            self.acknowledged.extend(item.key.map(|key| (key, (0, self.round))));
                        }
                        Some(mut refusal) => {
                            if let Some(message) = Traits::of(item).filter(|_| refusal.blame == Blame::Unproven) {
                                refusal.blame = self.evidence.note_refused(message, Cause::Code(ack.reason));
                            }
                            flight.refusal.get_or_insert(refusal);
                        }
                        None => self.note_accepted(item, flight),
                    }
                }
                _ => return Err("the broker has sent a packet that this sink has not requested".to_owned()),
            }
        }
        Ok(())
    }
}
