//! One link's handle on a connection, and the task that moves the bytes of that connection.
//!
//! The connection ends with its last handle, without a DISCONNECT, so that the broker publishes the will.

use std::sync::Arc;
use std::time::Duration;

use banyan_mqtt::packet::{ConnAck, Disconnect};
use banyan_mqtt::{Packet, ProtocolVersion, ReasonCode};
use banyan_service::jobs::links::LinkName;
use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::exchange::{Exchange, RENEWED};
use super::wire::{End, Ending, Incoming, Wire};

/// Interval at which a connection checks whether an answer is overdue.
const TICK: Duration = Duration::from_secs(1);
/// The longest wait for queued acknowledgements to leave. If they are lost, the broker repeats their messages.
const FLUSH_TIME: Duration = Duration::from_secs(1);

/// The part of a connection that its task and its handles share.
pub(super) struct Shared {
    pub(super) exchange: Mutex<Exchange>,
    /// Wakes the task.
    pub(super) wake: Notify,
}

/// A connection that the broker has accepted.
pub(super) struct Connection {
    pub(super) shared: Arc<Shared>,
    version: ProtocolVersion,
    ack: ConnAck,
    peer: Option<u64>,
    _task: AbortOnDropHandle<()>,
}

/// A link's use of a connection. Its packet identifiers are its own.
pub(crate) struct Session {
    connection: Arc<Connection>,
    id: u64,
    wake: Arc<Notify>,
    pub(crate) version: ProtocolVersion,
    /// Its Session Present is about the time since this link has last used the session.
    pub(crate) ack: ConnAck,
    /// The id of the other side, if it is a Banyan cluster and the version is 5.
    pub(crate) peer: Option<u64>,
    /// How the broker has ended the connection, if another client may be the cause.
    pub(crate) end: Option<End>,
    /// The reason of the broker's DISCONNECT.
    pub(crate) disconnect: Option<ReasonCode>,
}

impl Connection {
    /// Starts the task, which also runs `beside`, and returns the handle of the first link.
    pub(super) fn start(
        wire: Wire,
        shared: Arc<Shared>,
        name: &LinkName,
        beside: impl Future<Output = !> + Send + 'static,
    ) -> (Arc<Self>, Session) {
        let (version, ack, peer) = (wire.version(), wire.ack.clone(), wire.peer);
        // The first link joins before any message is routed.
        let wake = Arc::default();
        let id = shared.exchange.lock().join(name, &wake);
        let own = Arc::clone(&shared);
        let task = async move {
            let ending = tokio::select! {
                biased;
                Err(ending) = transfer(wire, &own) => ending,
                never = beside => match never {},
            };
            own.exchange.lock().end(ending);
        };
        let connection = Arc::new(Self {
            shared,
            version,
            ack,
            peer,
            _task: AbortOnDropHandle::new(tokio::spawn(task)),
        });
        let session = connection.session(id, wake);
        (connection, session)
    }

    pub(super) fn join(self: &Arc<Self>, exchange: &mut Exchange, name: &LinkName) -> Session {
        let wake = Arc::default();
        self.session(exchange.join(name, &wake), wake)
    }

    fn session(self: &Arc<Self>, id: u64, wake: Arc<Notify>) -> Session {
        Session {
            connection: Arc::clone(self),
            id,
            wake,
            version: self.version,
            ack: self.ack.clone(),
            peer: self.peer,
            end: None,
            disconnect: None,
        }
    }
}

impl Shared {
    pub(super) fn new(exchange: Exchange) -> Arc<Self> {
        Arc::new(Self {
            exchange: Mutex::new(exchange),
            wake: Notify::new(),
        })
    }
}

/// Reads and writes at the same time, until the connection fails.
async fn transfer(wire: Wire, shared: &Shared) -> Result<!, Ending> {
    let Wire { stream, mut input, .. } = wire;
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (mut output, mut is_written, mut tick_at) = (BytesMut::new(), true, Instant::now());
    loop {
        let may_read = {
            let mut exchange = shared.exchange.lock();
            if let Some(ending) = &exchange.ending {
                return Err(ending.clone());
            }
            while !exchange.is_full()
                && let Some(incoming) = input.take()?
            {
                exchange.route(incoming)?;
            }
            if exchange.inboxes.need_new_connection() && exchange.renew_at.is_none() {
                exchange.renew();
            }
            if Instant::now() >= tick_at {
                exchange.tick()?;
                tick_at = exchange.requests.ping_at().min(Instant::now() + TICK);
            }
            exchange.encode(&mut output, is_written);
            is_written &= output.is_empty();
            !exchange.is_full()
        };
        let write = async {
            match output.is_empty() {
                true => writer.flush().await.map(|()| true),
                false => match writer.write_buf(&mut output).await? {
                    0 => Err(std::io::ErrorKind::BrokenPipe.into()),
                    _ => Ok(false),
                },
            }
        };
        tokio::select! {
            biased;
            written = write, if !is_written => match written {
                Ok(is_flushed) => {
                    is_written = is_flushed;
                    shared.exchange.lock().requests.written_at = Instant::now();
                }
                // The broker may have sent answers, and a reason, before it has closed the connection.
                Err(error) => {
                    while let Ok(Ok(())) = timeout(Duration::ZERO, input.fill(&mut reader)).await {
                        while let Some(incoming) = input.take()? {
                            shared.exchange.lock().route(incoming)?;
                        }
                    }
                    return Err(error.into());
                }
            },
            filled = input.fill(&mut reader), if may_read => {
                filled?;
                shared.exchange.lock().requests.read_at = Instant::now();
            }
            () = shared.wake.notified() => {}
            () = sleep_until(tick_at) => {}
        }
    }
}

impl Session {
    pub(crate) fn queue(&mut self, packet: &Packet) {
        self.connection.shared.exchange.lock().queue(self.id, packet.clone());
    }

    /// Sends the queued packets. It does not wait for a thin line.
    pub(crate) async fn flush(&mut self) -> Result<(), String> {
        let shared = &self.connection.shared;
        shared.wake.notify_one();
        let is_flushing = || {
            let exchange = shared.exchange.lock();
            exchange.is_flushing && exchange.ending.is_none()
        };
        let flushed = async {
            while is_flushing() {
                self.wake.notified().await;
            }
        };
        let _ = timeout(FLUSH_TIME, flushed).await;
        self.has_packet().map(drop)
    }

    /// Waits for a packet. It can be cancelled.
    ///
    /// # Errors
    /// The connection has ended, or an answer is overdue. A source gets [`RENEWED`] as soon as the connection is to be replaced.
    pub(crate) async fn fill(&mut self) -> Result<(), String> {
        self.connection.shared.wake.notify_one();
        while !self.has_packet()? {
            self.wake.notified().await;
        }
        Ok(())
    }

    fn has_packet(&mut self) -> Result<bool, String> {
        let exchange = self.connection.shared.exchange.lock();
        let member = exchange.members.get(&self.id).ok_or(RENEWED)?;
        if !member.answers.is_empty() || exchange.inboxes.has_waiting(&member.name) {
            return Ok(true);
        }
        match exchange.ending_for(self.id) {
            Some(Ending { text, end, disconnect }) => {
                (self.end, self.disconnect) = (end, disconnect);
                Err(text)
            }
            None if exchange.renew_at.is_some() && member.name.is_source() => Err(RENEWED.to_owned()),
            None => Ok(false),
        }
    }

    /// Fails if the broker has ended a connection on which no answer is due. It does not wait.
    pub(crate) fn check_idle(&mut self) -> Result<(), String> {
        match self.has_packet()? {
            true => Err("the broker has sent a packet that was not requested".to_owned()),
            false => Ok(()),
        }
    }

    /// Whether the connection is being replaced, so that the link should connect again before its next batch.
    pub(crate) fn is_outdated(&self) -> bool {
        self.connection.shared.exchange.lock().renew_at.is_some()
    }

    /// Whether the line carries the packets of other links, so that a late answer is no failure.
    pub(crate) fn is_line_busy(&self) -> bool {
        self.connection.shared.exchange.lock().requests.are_held_up(self.id)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.connection.shared.exchange.lock().ending.is_some()
    }

    /// The next packet that has arrived for this link.
    ///
    /// # Errors
    /// Another runner of the link has taken its place.
    pub(crate) fn take(&mut self) -> Result<Option<Incoming>, String> {
        let exchange = &mut *self.connection.shared.exchange.lock();
        let member = exchange.members.get_mut(&self.id).ok_or(RENEWED)?;
        let count = member.answers.front().map_or(u64::MAX, |(count, _)| *count);
        let message = exchange.inboxes.take(&member.name, count);
        Ok(message.or_else(|| member.answers.pop_front().map(|(_, answer)| Incoming::Packet(answer))))
    }

    /// Ends the connection of a trial in order, which discards the will. With MQTT 5, `ends_session` also ends the session.
    pub(super) async fn close(mut self, ends_session: bool) {
        self.queue(&Packet::Disconnect(Disconnect {
            session_expiry_s: ends_session.then_some(0),
            ..Disconnect::default()
        }));
        let _ = self.flush().await;
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let shared = &self.connection.shared;
        let mut exchange = shared.exchange.lock();
        exchange.leave(self.id);
        if exchange.members.is_empty() {
            exchange.end(RENEWED.to_owned().into());
        }
        shared.wake.notify_one();
    }
}
