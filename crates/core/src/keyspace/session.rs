//! Sessions (kind 0x20): the state of a client except its subscriptions and its will.
//!
//! The key is the [qualified](crate::tenant) client identifier. The value is rewritten at every change:
//!
//! | bytes | field |
//! |---|---|
//! | 1 | format version: 4 if it may have unrecorded messages, otherwise 3 if it has counted a message, otherwise 2 if the will has a grace period, otherwise 1 |
//! | 2 | from version 2 on: the grace period, seconds |
//! | ≥ 10 | from version 3 on: the [`DeliveryCounters`] |
//! | 8 + 4 | in version 4: the position up to which messages may have been sent |
//! | 1 | flags: bit 0 connected, bit 1 has a will, bit 2 the will has a due time, bit 3 connected, but only the end of the connection is still accepted, bit 4 has a credential, bit 5 may read a part only, bit 6 has another window than at first, bit 7 has a gap |
//! | 4 | session expiry interval, seconds |
//! | ≥ 11 | if bit 4: the credential, as in [`security`](super::security) |
//! | 4 | if bit 5: mark of what may be read |
//! | 2 | if bit 6: the window |
//! | 8 + 8 | if bit 7: the gap, from and through |
//! | 8 × 4 | if connected: fence, node id, incarnation of the node, connected since (µs) |
//! | 8 | otherwise: disconnected at (µs) |
//! | 8 | if bit 2, which excludes bit 0: when the will is published (µs) |
//! | 8 + 4 | cursor: revision, ordinal |
//! | 2, 2 × n | identifiers of received QoS 2 messages that are not released, ascending |
//! | 2, (2, text) × n | filters of the shared subscriptions that the following refer to by number |
//! | 2, 17 × n | in flight: position 8 + 4, packet identifier 2, flags 1 (bits 0-1 QoS, bit 2 received, bit 3 overdue), number of the shared subscription 2, or 0xFFFF |
//! | 4, 15 × n | assigned: position 8 + 4, number of the shared subscription 2, QoS 1 |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::record::FormatError;
use super::{KeyKind, Subscriptions};
use crate::delivery_outcome::DeliveryCounters;
use crate::gap::Gap;
use crate::limits::GROUP_WINDOW_MIN;
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_position};

const VERSION: u8 = 1;
/// The flags have no bit left.
const VERSION_WITH_GRACE: u8 = 2;
const VERSION_WITH_COUNTERS: u8 = 3;
const VERSION_WITH_UNRECORDED: u8 = 4;

const CONNECTED: u8 = 0b001;
const HAS_WILL: u8 = 0b010;
const WILL_DUE: u8 = 0b100;
const LATE: u8 = 0b1000;
const CREDENTIAL: u8 = 0b1_0000;
const READS: u8 = 0b10_0000;
const WINDOW: u8 = 0b100_0000;
const GAP: u8 = 0b1000_0000;

const QOS: u8 = 0b011;
const RECEIVED: u8 = 0b100;
const OVERDUE: u8 = 0b1000;
/// Marks a message without a shared subscription.
const PLAIN: u16 = u16::MAX;

const MICROSECONDS_PER_SECOND: u64 = 1_000_000;

/// A session expiry interval that never ends (§3.1.2.11.2).
pub const NEVER_EXPIRES: u32 = u32::MAX;

/// A session: the state of a client that outlives its connections, or only the connection itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// Client identifier, [qualified](crate::tenant).
    pub client_id: Bytes,
    /// The credential of the last connection. The session belongs to its user; `None`: it has no owner.
    pub credential: Option<Credential>,
    /// A mark of what its client could read when it connected; 0: everything.
    pub reads: u32,
    /// The current connection.
    pub connection: Option<LiveConnection>,
    /// Time that the session outlives its connection, seconds. 0: it ends with the connection; [`NEVER_EXPIRES`]: it
    /// never expires.
    pub expiry_s: u32,
    /// Log time at which the last connection ended, microseconds; `None` while connected.
    pub disconnected_at_us: Option<u64>,
    /// Whether a will is pending: published when the connection ends, or at its due time.
    pub has_will: bool,
    /// Log time at which the will is published, microseconds; `None` while connected.
    pub will_due_us: Option<u64>,
    /// Time after the end of a [redirected](crate::command::Redirect) connection in which a new one discards the will, seconds; otherwise 0.
    pub will_grace_s: u16,
    /// Subscriptions by the text of their filters. For a session that has never outlived a connection, only the shared
    /// ones.
    pub subscriptions: Subscriptions,
    /// Whether messages are stored for it: at least one subscription is not shared and has QoS 1 or 2. Derived from the
    /// subscriptions and not stored.
    pub waits: bool,
    /// Every message up to here is in flight, finished, or not for this session. Undefined unless `waits` is set.
    pub cursor: MessagePosition,
    /// A former connection may have sent the messages after `cursor` and up to here, without recording them.
    pub sent_through: Option<MessagePosition>,
    /// Messages with a packet identifier, in the order of their first sending. Each identifier occurs once.
    pub in_flight: Vec<InFlight>,
    /// Unreleased identifiers of QoS 2 messages from the client.
    pub inbound: BTreeSet<u16>,
    /// Messages of shared subscriptions that are assigned to this session and not sent yet, with the text of the
    /// subscription's filter, and their QoS.
    pub assigned: BTreeMap<(MessagePosition, Bytes), u8>,
    /// A shared subscription assigns no further messages while the session has this many of it unacknowledged. Each connection
    /// begins with [`GROUP_WINDOW_MIN`].
    pub window: u16,
    /// Messages that were dropped, until the client has acknowledged a notice of that.
    pub gap: Option<Gap>,
    /// The delivery outcomes of the messages of its own subscriptions, if it is persistent.
    pub counters: DeliveryCounters,
}

/// The current connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LiveConnection {
    /// Unique in the cluster: later connections have greater fences.
    pub fence: u64,
    /// Its node.
    pub node_id: u64,
    /// The incarnation of that node.
    pub incarnation: u64,
    /// Log time at which it began, microseconds.
    pub since_us: u64,
    /// One of its commands reached the log too late, and later ones must not overtake it: only the end of the
    /// connection is still accepted.
    pub is_late: bool,
}

/// A message with its packet identifier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InFlight {
    /// Position of the message.
    pub position: MessagePosition,
    /// The identifier.
    pub packet_id: u16,
    /// QoS with which it was sent, 1 or 2.
    pub qos: u8,
    /// The text of the shared subscription that assigned it.
    pub shared: Option<Bytes>,
    /// PUBREC has arrived: only the identifier is still needed.
    pub received: bool,
    /// Retention had passed it before it was put in flight, so that it may not be stored for a second attempt.
    pub overdue: bool,
}

impl Session {
    /// An empty session without a connection. No message up to `cursor` is for it.
    #[must_use]
    pub fn new(client_id: Bytes, cursor: MessagePosition) -> Self {
        Self {
            client_id,
            credential: None,
            reads: 0,
            connection: None,
            expiry_s: 0,
            disconnected_at_us: None,
            has_will: false,
            will_due_us: None,
            will_grace_s: 0,
            subscriptions: Subscriptions::default(),
            waits: false,
            cursor,
            sent_through: None,
            in_flight: Vec::new(),
            inbound: BTreeSet::new(),
            assigned: BTreeMap::new(),
            window: GROUP_WINDOW_MIN,
            gap: None,
            counters: DeliveryCounters::default(),
        }
    }

    /// Log time at which the session ends unless the client connects, microseconds; `None` while connected, and if it
    /// never expires.
    #[must_use]
    pub fn expires_at_us(&self) -> Option<u64> {
        let disconnected_at_us = self.disconnected_at_us?;
        (self.expiry_s != NEVER_EXPIRES).then(|| seconds_after(disconnected_at_us, self.expiry_s))
    }

    /// The time of the session's next event unless the client connects: publication of its will, or its end.
    #[must_use]
    pub fn due_us(&self) -> Option<u64> {
        // `None` is less than any time.
        match (self.will_due_us, self.expires_at_us()) {
            // The row stays for its will, even if the session has expired.
            (Some(will_due_us), _) if self.will_grace_s > 0 => Some(will_due_us),
            (Some(will_due_us), Some(expires_at_us)) => Some(will_due_us.min(expires_at_us)),
            (one, other) => one.or(other),
        }
    }

    /// For each unfinished message of a shared subscription, the text of that subscription.
    pub fn shared_texts(&self) -> impl Iterator<Item = &Bytes> {
        let in_flight = self.in_flight.iter().filter_map(|message| message.shared.as_ref());
        in_flight.chain(self.assigned.keys().map(|(_, text)| text))
    }

    /// The number of unfinished messages of each shared subscription.
    pub(crate) fn shared_counts(&self) -> BTreeMap<&Bytes, u32> {
        let (mut counts, mut texts) = (BTreeMap::new(), self.shared_texts().peekable());
        while let Some(text) = texts.next() {
            let count = counts.entry(text).or_insert(0);
            *count += 1;
            // Most sessions have one such subscription, and may have thousands of messages that share its text.
            while texts
                .next_if(|other| std::ptr::eq(other.as_ref(), text.as_ref()))
                .is_some()
            {
                *count += 1;
            }
        }
        counts
    }

    /// The unfinished messages of the shared subscription with this text.
    pub fn positions_of<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = MessagePosition> {
        let in_flight = self
            .in_flight
            .iter()
            .filter_map(|message| Some((message.position, message.shared.as_ref()?)));
        let all = in_flight.chain(self.assigned.keys().map(|(position, text)| (*position, text)));
        all.filter(move |(_, group)| *group == text)
            .map(|(position, _)| position)
    }

    /// Removes the messages of shared subscriptions that go to another member when the connection ends.
    pub(crate) fn give_up_shared(&mut self) {
        self.assigned.clear();
        self.in_flight
            .retain(|message| message.shared.is_none() || message.qos == 2);
    }

    /// The stored form.
    ///
    /// # Panics
    /// If the session is neither connected nor disconnected, or has more than 65,535 messages in flight.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(128 + 17 * self.in_flight.len() + 15 * self.assigned.len());
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        let flags = flag(self.connection.is_some(), CONNECTED)
            | flag(self.has_will, HAS_WILL)
            | flag(self.will_due_us.is_some(), WILL_DUE)
            | flag(self.connection.is_some_and(|connection| connection.is_late), LATE)
            | flag(self.credential.is_some(), CREDENTIAL)
            | flag(self.reads != 0, READS)
            | flag(self.window != GROUP_WINDOW_MIN, WINDOW)
            | flag(self.gap.is_some(), GAP);
        if !self.counters.is_empty() || self.sent_through.is_some() {
            out.push(
                self.sent_through
                    .map_or(VERSION_WITH_COUNTERS, |_| VERSION_WITH_UNRECORDED),
            );
            out.extend_from_slice(&self.will_grace_s.to_be_bytes());
            self.counters.encode(&mut out);
            self.sent_through
                .iter()
                .for_each(|position| put_position(&mut out, *position));
        } else if self.will_grace_s == 0 {
            out.push(VERSION);
        } else {
            out.push(VERSION_WITH_GRACE);
            out.extend_from_slice(&self.will_grace_s.to_be_bytes());
        }
        out.push(flags);
        out.extend_from_slice(&self.expiry_s.to_be_bytes());
        if let Some(credential) = &self.credential {
            credential.encode(&mut out);
        }
        if self.reads != 0 {
            out.extend_from_slice(&self.reads.to_be_bytes());
        }
        if self.window != GROUP_WINDOW_MIN {
            out.extend_from_slice(&self.window.to_be_bytes());
        }
        Gap::encode(self.gap, &mut out);
        if let Some(connection) = &self.connection {
            connection.encode(&mut out);
        } else {
            let disconnected_at_us = self.disconnected_at_us.expect("connected or disconnected");
            out.extend_from_slice(&disconnected_at_us.to_be_bytes());
        }
        if let Some(will_due_us) = self.will_due_us {
            out.extend_from_slice(&will_due_us.to_be_bytes());
        }
        put_position(&mut out, self.cursor);
        put_count(&mut out, self.inbound.len());
        for packet_id in &self.inbound {
            out.extend_from_slice(&packet_id.to_be_bytes());
        }
        let shared = SharedTexts::of(self);
        shared.encode(&mut out);
        put_count(&mut out, self.in_flight.len());
        for message in &self.in_flight {
            put_position(&mut out, message.position);
            out.extend_from_slice(&message.packet_id.to_be_bytes());
            out.push(message.qos | flag(message.received, RECEIVED) | flag(message.overdue, OVERDUE));
            let number = message.shared.as_ref().map_or(PLAIN, |text| shared.number(text));
            out.extend_from_slice(&number.to_be_bytes());
        }
        let count = u32::try_from(self.assigned.len()).expect("assigned messages are bounded by subscriptions");
        out.extend_from_slice(&count.to_be_bytes());
        for ((position, text), qos) in &self.assigned {
            put_position(&mut out, *position);
            out.extend_from_slice(&shared.number(text).to_be_bytes());
            out.push(*qos);
        }
        Bytes::from(out)
    }

    /// Reads the stored form. Variable fields are slices of it. Subscriptions are separate rows.
    ///
    /// # Errors
    /// The bytes are not a session: storage is damaged, or a newer version wrote it.
    pub fn parse(client_id: Bytes, bytes: &Bytes) -> Result<Self, FormatError> {
        let (will_grace_s, start) = match bytes[..] {
            [VERSION, ..] => (0, 1),
            [VERSION_WITH_GRACE, high, low, ..] if [high, low] != [0, 0] => (u16::from_be_bytes([high, low]), 3),
            [VERSION_WITH_COUNTERS | VERSION_WITH_UNRECORDED, high, low, ..] => (u16::from_be_bytes([high, low]), 3),
            _ => return Err(FormatError::new("session", "has an unknown version")),
        };
        let mut reader = FieldReader::new(bytes, start..bytes.len());
        Self::read(client_id, will_grace_s, bytes[0], &mut reader)
            .map_err(|_| FormatError::new("session", "is malformed"))
    }

    fn read(
        client_id: Bytes,
        will_grace_s: u16,
        version: u8,
        reader: &mut FieldReader<'_>,
    ) -> Result<Self, DecodeError> {
        let counters = (version >= VERSION_WITH_COUNTERS)
            .then(|| DeliveryCounters::decode(reader))
            .transpose()?
            .unwrap_or_default();
        let sent_through = (version == VERSION_WITH_UNRECORDED)
            .then(|| reader.position())
            .transpose()?;
        let flags = reader.flags(CONNECTED | HAS_WILL | WILL_DUE | LATE | CREDENTIAL | READS | WINDOW | GAP)?;
        let is_connected = flags & CONNECTED != 0;
        let has_will = flags & HAS_WILL != 0;
        let has_due = flags & WILL_DUE != 0;
        let is_late = flags & LATE != 0;
        if (has_due && (is_connected || !has_will)) || (is_late && !is_connected) {
            return Err(DecodeError::Flags(flags));
        }
        let expiry_s = reader.u32()?;
        let credential = match flags & CREDENTIAL {
            0 => None,
            _ => Some(Credential::decode(reader)?),
        };
        let reads = reader.reads_if(flags & READS)?;
        let window = match flags & WINDOW {
            0 => GROUP_WINDOW_MIN,
            _ => reader.u16()?,
        };
        let gap = Gap::decode_if(flags & GAP, reader)?;
        let (connection, disconnected_at_us) = if is_connected {
            (Some(LiveConnection::read(reader, is_late)?), None)
        } else {
            (None, Some(reader.u64()?))
        };
        let will_due_us = if has_due { Some(reader.u64()?) } else { None };
        let cursor = reader.position()?;
        let inbound = reader.list(FieldReader::packet_id)?;
        let shared = reader.list(FieldReader::field)?;
        let text = |number: u16| shared.get(usize::from(number)).cloned().ok_or(DecodeError::Truncated);
        let in_flight = reader.list(|reader| {
            let position = reader.position()?;
            let packet_id = reader.packet_id()?;
            let flags = reader.flags(QOS | RECEIVED | OVERDUE)?;
            let number = reader.u16()?;
            Ok(InFlight {
                position,
                packet_id,
                qos: flags & QOS,
                shared: if number == PLAIN { None } else { Some(text(number)?) },
                received: flags & RECEIVED != 0,
                overdue: flags & OVERDUE != 0,
            })
        })?;
        let count = reader.u32()?;
        let mut assigned = BTreeMap::new();
        for _ in 0..count {
            let position = reader.position()?;
            let text = text(reader.u16()?)?;
            assigned.insert((position, text), reader.flags(QOS)?);
        }
        reader.finish()?;
        Ok(Self {
            credential,
            reads,
            connection,
            expiry_s,
            disconnected_at_us,
            has_will,
            will_due_us,
            will_grace_s,
            sent_through,
            in_flight,
            inbound: inbound.into_iter().collect(),
            assigned,
            window,
            gap,
            counters,
            ..Self::new(client_id, cursor)
        })
    }
}

impl LiveConnection {
    fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.fence, self.node_id, self.incarnation, self.since_us] {
            out.extend_from_slice(&number.to_be_bytes());
        }
    }

    fn read(reader: &mut FieldReader<'_>, is_late: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            fence: reader.u64()?,
            node_id: reader.u64()?,
            incarnation: reader.u64()?,
            since_us: reader.u64()?,
            is_late,
        })
    }
}

/// The filters of shared subscriptions that assigned a session's messages, each once, in order.
struct SharedTexts<'a>(Vec<&'a Bytes>);

impl<'a> SharedTexts<'a> {
    fn of(session: &'a Session) -> Self {
        Self(session.shared_counts().into_keys().collect())
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.0.len());
        self.0.iter().for_each(|text| put_field(out, text));
    }

    fn number(&self, text: &Bytes) -> u16 {
        let number = match self.0.len() {
            1 => 0,
            _ => self.0.partition_point(|other| *other < text),
        };
        let number = u16::try_from(number).ok().filter(|number| *number != PLAIN);
        number.expect("the shared subscriptions of a session are limited")
    }
}

/// The time `seconds` after `time_us`.
pub(crate) fn seconds_after(time_us: u64, seconds: u32) -> u64 {
    time_us.saturating_add(u64::from(seconds) * MICROSECONDS_PER_SECOND)
}

/// Key of the session of a client.
#[must_use]
pub fn session_key(client_id: &[u8]) -> Bytes {
    Bytes::from([&[KeyKind::Session as u8], client_id].concat())
}

/// Client identifier of a key of kind 0x20: a slice of it.
///
/// # Errors
/// The key is malformed.
pub fn session_of_key(key: &Bytes) -> Result<Bytes, FormatError> {
    match key.split_first() {
        Some((kind, client_id)) if *kind == KeyKind::Session as u8 && !client_id.is_empty() => Ok(key.slice(1..)),
        _ => Err(FormatError::new("session", "has a malformed key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(revision: u64) -> MessagePosition {
        MessagePosition { revision, ordinal: 1 }
    }

    fn sessions() -> [Session; 3] {
        let text = |text: &'static str| Bytes::from_static(text.as_bytes());
        let in_flight = |packet_id, shared| InFlight {
            position: at(u64::from(packet_id)),
            packet_id,
            qos: 2,
            shared,
            received: packet_id == 9,
            overdue: false,
        };
        let idle = Session {
            disconnected_at_us: Some(5),
            expiry_s: NEVER_EXPIRES,
            ..Session::new(text("idle"), at(7))
        };
        let busy = Session {
            connection: Some(LiveConnection {
                fence: 1,
                node_id: 2,
                incarnation: 3,
                since_us: 4,
                is_late: true,
            }),
            has_will: true,
            window: 512,
            gap: Some(Gap { from: 3, through: 9 }),
            in_flight: vec![
                in_flight(9, None),
                in_flight(3, Some(text("$share/g/a"))),
                in_flight(4, Some(text("$share/h/a"))),
            ],
            inbound: [7, 65_535].into(),
            assigned: [
                ((at(1), text("$share/g/a")), 1),
                ((at(1), text("$share/h/a")), 2),
                ((at(2), text("$share/i/+")), 1),
            ]
            .into(),
            ..Session::new(text("busy"), MessagePosition::end_of(6))
        };
        let waiting = Session {
            credential: Some(Credential {
                user: "ann".into(),
                created: 3,
                token: Some("t".into()),
                tenant: Some("acme".into()),
                claims: None,
            }),
            reads: 5,
            sent_through: Some(at(9)),
            has_will: true,
            will_due_us: Some(6),
            ..idle.clone()
        };
        [idle, busy, waiting]
    }

    #[test]
    fn sessions_come_back_as_they_went() {
        for session in sessions() {
            let bytes = session.encode();
            assert_eq!(Session::parse(session.client_id.clone(), &bytes), Ok(session));
        }
    }

    #[test]
    fn other_bytes_are_refused() {
        for session in sessions() {
            let bytes = session.encode();
            for length in 0..bytes.len() {
                assert!(Session::parse(session.client_id.clone(), &bytes.slice(..length)).is_err());
            }
            let longer = Bytes::from([&bytes[..], &[0]].concat());
            assert!(Session::parse(session.client_id.clone(), &longer).is_err());
            let newer = Bytes::from([&[2], &bytes[1..]].concat());
            assert!(Session::parse(session.client_id.clone(), &newer).is_err());
        }
    }

    #[test]
    fn keys_return_to_their_client() {
        let key = session_key(b"probe");
        assert_eq!(key[..], *b"\x20probe");
        assert_eq!(session_of_key(&key), Ok(Bytes::from_static(b"probe")));
        assert!(session_of_key(&key.slice(..1)).is_err());
        assert!(session_of_key(&key.slice(1..)).is_err());
    }

    #[test]
    fn a_session_is_due_when_the_first_thing_happens() {
        let [idle, busy, waiting] = sessions();
        assert_eq!((idle.expires_at_us(), idle.due_us()), (None, None));
        assert_eq!((busy.expires_at_us(), busy.due_us()), (None, None));
        assert_eq!((waiting.expires_at_us(), waiting.due_us()), (None, Some(6)));
        let expiring = Session { expiry_s: 1, ..waiting };
        assert_eq!(expiring.expires_at_us(), Some(1_000_005));
        assert_eq!(expiring.due_us(), Some(6));
    }
}
