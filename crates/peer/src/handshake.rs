//! The handshake at the start of every connection: identifies the opener and the purpose, and accepts or refuses it.
//!
//! The opener sends a hello, the other side answers with a welcome or a refusal, and a refused connection is closed.
//! Both frames are small and bounded, so nothing is buffered for a program that is not a peer.
//!
//! Hello (33 bytes): magic `BNYN`, lowest protocol version u16, cluster id u64, own node id u64, requested node id u64
//! (0 = any), purpose u8 (a lane, 253 to ask about the founding, 254 to join, 255 to identify the node), highest protocol version
//! u16. The cluster id is that of the founding ([`ClusterIds`](crate::ClusterIds)). Welcome: node id u64, protocol version u16 of the connection. Refusal: kind = [`HandshakeRefusal`], body = text. The kind of a
//! hello or a welcome is 1 if its sender has no data yet, otherwise 0 ([`DataLossCheck`](crate::DataLossCheck)).
//!
//! Both sides support a range of versions, and a connection uses the highest common one. Programs that support only
//! version 1 send 0 as the highest version, and accept only a welcome of 8 bytes, which they get. So nodes of two
//! consecutive versions can always communicate. ADR 11 defines which changes need a new version.

use std::io;
use std::ops::RangeInclusive;

use banyan_runtime::net::BoxStream;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::data_loss::DataLossCheck;
use crate::frame::{FRAME_HEADER_BYTES, Frame, FrameError, FrameType};
use crate::{ClusterIdentity, Lane};

/// Protocol versions that this program supports, for all communication between nodes.
const PROTOCOL_VERSIONS: RangeInclusive<u16> = 1..=2;
/// The version of nodes that give each founding an id of its own. Its formats are those of version 1.
const FOUNDING_VERSION: u16 = 2;

const MAGIC: u32 = u32::from_be_bytes(*b"BNYN");
const HELLO_BYTES: usize = 33;
/// Largest frame of the handshake, bytes.
const HANDSHAKE_FRAME_BYTES_MAX: usize = FRAME_HEADER_BYTES + 256;

/// [`Purpose::Identify`] on the wire.
const IDENTIFY: u8 = 255;
/// [`Purpose::Join`] on the wire.
const JOIN: u8 = 254;
/// [`Purpose::Founding`] on the wire.
const FOUNDING: u8 = 253;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Communication between members.
    Lane(Lane),
    /// A request to join the cluster; the connection is closed after the answer.
    Join,
    /// The question of a node without a cluster, to a node of any cluster or none; the connection is closed after the answer.
    Founding,
    /// Identifies the node at an address; the connection is closed after the welcome.
    Identify,
}

impl Purpose {
    const fn to_u8(self) -> u8 {
        match self {
            Self::Lane(lane) => lane as u8,
            Self::Join => JOIN,
            Self::Founding => FOUNDING,
            Self::Identify => IDENTIFY,
        }
    }

    fn from_u8(byte: u8) -> Option<Self> {
        match byte {
            IDENTIFY => Some(Self::Identify),
            JOIN => Some(Self::Join),
            FOUNDING => Some(Self::Founding),
            lane => Lane::from_u8(lane).map(Self::Lane),
        }
    }
}

/// The kind of a hello or welcome from a node without data.
const BLANK: u8 = 1;

/// Why a node refuses a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeRefusal {
    /// The first frame is not a hello.
    #[error("the connection does not begin with a hello of this protocol")]
    NotAHello,
    /// There is no common protocol version.
    #[error("the nodes have no version of the peer protocol in common: upgrade one version at a time")]
    Version,
    /// The nodes belong to different clusters.
    #[error("the node belongs to another cluster")]
    Cluster,
    /// The node at this address is not the requested one.
    #[error("another node listens at this address")]
    Node,
    /// The opener has this node's own id.
    #[error("a node cannot be its own peer")]
    Oneself,
    /// Too many connections.
    #[error("the node has too many peer connections")]
    TooMany,
    /// The opener was removed from the cluster.
    #[error("the node was removed from the cluster")]
    Removed,
    /// The opener has no data, although it has taken part in the cluster.
    #[error(
        "this node has taken part in the cluster but has lost its data: replace it with `banyanctl member add --replace ID`"
    )]
    DataGone,
    /// The node waits for its cluster to be founded.
    #[error("the node has no cluster yet")]
    NotFounded,
}

impl HandshakeRefusal {
    const ALL: [Self; 9] = [
        Self::NotAHello,
        Self::Version,
        Self::Cluster,
        Self::Node,
        Self::Oneself,
        Self::TooMany,
        Self::Removed,
        Self::DataGone,
        Self::NotFounded,
    ];

    fn code(self) -> u8 {
        Self::ALL
            .iter()
            .position(|refusal| *refusal == self)
            .map_or(0, |at| at as u8)
    }

    fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

/// Why a connection was not established.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Refused(HandshakeRefusal),
    /// The other side has no data, although it has taken part in the cluster.
    #[error(
        "node {0} has lost its data and must not continue under its id: replace it with `banyanctl member add --replace ID`"
    )]
    DataGone(u64),
    #[error("the other side does not speak the peer protocol")]
    Unexpected,
}

/// The hello of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) cluster_id: u64,
    pub(crate) from: u64,
    /// 0 = any node.
    pub(crate) to: u64,
    /// Purpose of the connection.
    pub(crate) purpose: Purpose,
}

impl Hello {
    pub(crate) fn encode(&self) -> Frame {
        let mut body = BytesMut::with_capacity(HELLO_BYTES);
        body.put_u32(MAGIC);
        body.put_u16(*PROTOCOL_VERSIONS.start());
        body.put_u64(self.cluster_id);
        body.put_u64(self.from);
        body.put_u64(self.to);
        body.put_u8(self.purpose.to_u8());
        body.put_u16(*PROTOCOL_VERSIONS.end());
        Frame::new(FrameType::Hello, body.freeze())
    }

    /// Parses a hello and selects a version: `None` for an opener that supports only version 1.
    fn decode(frame: &Frame) -> Result<(Self, Option<u16>), HandshakeRefusal> {
        let mut body = &frame.body[..];
        if frame.frame_type != FrameType::Hello || body.len() < 6 || body.get_u32() != MAGIC {
            return Err(HandshakeRefusal::NotAHello);
        }
        let lowest = body.get_u16();
        if body.len() != HELLO_BYTES - 6 {
            // Another version may use a different format for everything after magic and version.
            let is_known = PROTOCOL_VERSIONS.contains(&lowest);
            return Err(if is_known {
                HandshakeRefusal::NotAHello
            } else {
                HandshakeRefusal::Version
            });
        }
        let (cluster_id, from, to, purpose) = (body.get_u64(), body.get_u64(), body.get_u64(), body.get_u8());
        let purpose = Purpose::from_u8(purpose).ok_or(HandshakeRefusal::NotAHello)?;
        let version = match body.get_u16() {
            0 => None,
            highest => Some(highest),
        };
        let settled =
            settle(lowest..=version.unwrap_or(lowest), &PROTOCOL_VERSIONS).ok_or(HandshakeRefusal::Version)?;
        let hello = Self {
            cluster_id,
            from,
            to,
            purpose,
        };
        Ok((hello, version.map(|_| settled)))
    }
}

/// The highest version that is in both ranges.
fn settle(theirs: RangeInclusive<u16>, ours: &RangeInclusive<u16>) -> Option<u16> {
    let highest = *theirs.end().min(ours.end());
    (theirs.contains(&highest) && ours.contains(&highest)).then_some(highest)
}

/// The node that has accepted a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Welcome {
    pub(crate) node_id: u64,
    /// Whether it has no data yet.
    pub(crate) is_blank: bool,
    /// Whether it runs a version before 0.3.
    pub(crate) is_earlier_version: bool,
}

/// Opens a connection: sends `hello` and returns the node that accepts it.
///
/// # Errors
/// The connection broke, or was refused. The caller sets the deadline.
pub(crate) async fn open(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    hello: &Hello,
    data_loss_check: &dyn DataLossCheck,
) -> Result<Welcome, HandshakeError> {
    let mut said = hello.encode();
    said.kind = u8::from(data_loss_check.is_blank());
    write(stream, &said).await?;
    let frame = read(stream, buffer).await?;
    match frame.frame_type {
        FrameType::Welcome => {
            let (node_id, version) = welcomed(&frame.body).ok_or(HandshakeError::Unexpected)?;
            let is_blank = frame.kind == BLANK;
            if is_blank && data_loss_check.has_taken_part(node_id) {
                return Err(HandshakeError::DataGone(node_id));
            }
            if is_outdated(version, data_loss_check) {
                return Err(HandshakeError::Refused(HandshakeRefusal::Version));
            }
            Ok(Welcome {
                node_id,
                is_blank,
                is_earlier_version: version < FOUNDING_VERSION,
            })
        }
        FrameType::Refusal => {
            let refusal = HandshakeRefusal::from_code(frame.kind);
            if refusal == Some(HandshakeRefusal::DataGone) {
                data_loss_check.on_data_gone();
            }
            Err(refusal.map_or(HandshakeError::Unexpected, HandshakeError::Refused))
        }
        _ => Err(HandshakeError::Unexpected),
    }
}

fn is_outdated(version: u16, data_loss_check: &dyn DataLossCheck) -> bool {
    version < FOUNDING_VERSION && data_loss_check.refuses_earlier_versions()
}

/// The id of the accepting node and the version that it selected, if this program supports that.
fn welcomed(mut body: &[u8]) -> Option<(u64, u16)> {
    let node_id = body.try_get_u64().ok()?;
    let version = match body.len() {
        0 => 1,
        _ => body.try_get_u16().ok()?,
    };
    (body.is_empty() && PROTOCOL_VERSIONS.contains(&version)).then_some((node_id, version))
}

/// Answers the hello of an incoming connection; refuses it if it is not for node `local` of the cluster `identity`.
///
/// # Errors
/// The connection broke, or was refused (the opener has been notified). The caller sets the deadline.
pub(crate) async fn answer(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    local: u64,
    identity: &ClusterIdentity,
    full: bool,
    is_removed: impl FnOnce(u64) -> bool,
    data_loss_check: &dyn DataLossCheck,
) -> Result<Hello, HandshakeError> {
    let mut is_blank = false;
    let hello = match read(stream, buffer).await {
        Ok(frame) => {
            is_blank = frame.kind == BLANK;
            Hello::decode(&frame)
        }
        Err(HandshakeError::Frame(_)) => Err(HandshakeRefusal::NotAHello),
        Err(error) => return Err(error),
    };
    let founding_id = identity.ids().map(|ids| ids.founding_id);
    let checked = hello.and_then(|(hello, version)| match hello {
        hello if hello.purpose != Purpose::Founding && Some(hello.cluster_id) != founding_id => {
            // A node without a cluster may have had another id before it lost its data.
            if matches!(hello.purpose, Purpose::Lane(_)) && (hello.to == local || founding_id.is_none()) {
                identity.note_stranger(hello.from);
            }
            Err(founding_id.map_or(HandshakeRefusal::NotFounded, |_| HandshakeRefusal::Cluster))
        }
        hello if hello.to != 0 && hello.to != local => Err(HandshakeRefusal::Node),
        hello if hello.purpose == Purpose::Founding && !full => Ok((hello, version)),
        hello if hello.from == local && hello.purpose != Purpose::Identify => Err(HandshakeRefusal::Oneself),
        hello if is_removed(hello.from) => Err(HandshakeRefusal::Removed),
        hello if is_blank && data_loss_check.has_taken_part(hello.from) => Err(HandshakeRefusal::DataGone),
        _ if is_outdated(version.unwrap_or(1), data_loss_check) => Err(HandshakeRefusal::Version),
        _ if full => Err(HandshakeRefusal::TooMany),
        hello => Ok((hello, version)),
    });
    match checked {
        Ok((hello, version)) => {
            let mut body = BytesMut::new();
            body.put_u64(local);
            if let Some(version) = version {
                body.put_u16(version);
            }
            let mut welcome = Frame::new(FrameType::Welcome, body.freeze());
            welcome.kind = u8::from(data_loss_check.is_blank());
            write(stream, &welcome).await?;
            Ok(hello)
        }
        Err(refusal) => {
            let text = Bytes::from(refusal.to_string());
            write(stream, &Frame::of(FrameType::Refusal, refusal.code(), 0, text)).await?;
            Err(HandshakeError::Refused(refusal))
        }
    }
}

/// Sends a frame.
///
/// # Errors
/// The connection broke. The caller sets the deadline.
pub(crate) async fn write(stream: &mut BoxStream, frame: &Frame) -> io::Result<()> {
    let mut bytes = BytesMut::with_capacity(frame.len());
    frame.encode_header(&mut bytes);
    bytes.extend_from_slice(&frame.body);
    stream.write_all(&bytes).await?;
    stream.flush().await
}

async fn read(stream: &mut BoxStream, buffer: &mut BytesMut) -> Result<Frame, HandshakeError> {
    read_bounded(stream, buffer, HANDSHAKE_FRAME_BYTES_MAX).await
}

/// Receives a frame of at most `bytes_max`, header included.
///
/// # Errors
/// The connection broke, or the data is not a valid frame. The caller sets the deadline.
pub(crate) async fn read_bounded(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    bytes_max: usize,
) -> Result<Frame, HandshakeError> {
    loop {
        if let Some(frame) = Frame::decode(buffer, bytes_max)? {
            return Ok(frame);
        }
        if stream.read_buf(buffer).await? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    const HELLO: Hello = Hello {
        cluster_id: 9,
        from: 1,
        to: 2,
        purpose: Purpose::Lane(Lane::Append),
    };

    /// A node that may have no data and has seen nodes 1 and 2 take part; records whether it was notified of its own
    /// data loss.
    #[derive(Default)]
    struct Known {
        is_blank: bool,
        is_notified: AtomicBool,
        refuses_earlier_versions: bool,
    }

    impl DataLossCheck for Known {
        fn is_blank(&self) -> bool {
            self.is_blank
        }

        fn has_taken_part(&self, node_id: u64) -> bool {
            [1, 2].contains(&node_id)
        }

        fn on_data_gone(&self) {
            self.is_notified.store(true, Ordering::Relaxed);
        }

        fn refuses_earlier_versions(&self) -> bool {
            self.refuses_earlier_versions
        }
    }

    /// Runs both sides over a pipe and returns both results.
    async fn shake(hello: Hello) -> (Result<u64, HandshakeError>, Result<Hello, HandshakeError>) {
        shake_as(hello, &Known::default(), &Known::default()).await
    }

    async fn shake_as(
        hello: Hello,
        opener: &Known,
        other: &Known,
    ) -> (Result<u64, HandshakeError>, Result<Hello, HandshakeError>) {
        let (near, far) = tokio::io::duplex(4096);
        let (mut near, mut far): (BoxStream, BoxStream) = (Box::new(near), Box::new(far));
        let (mut near_buffer, mut far_buffer) = (BytesMut::new(), BytesMut::new());
        let identity = ClusterIdentity::from(9);
        let (opened, answered) = tokio::join!(
            open(&mut near, &mut near_buffer, &hello, opener),
            answer(&mut far, &mut far_buffer, 2, &identity, false, |node| node == 66, other)
        );
        (opened.map(|welcome| welcome.node_id), answered)
    }

    async fn refusal_of(hello: Hello) -> HandshakeRefusal {
        match shake(hello).await {
            (Err(HandshakeError::Refused(told)), Err(HandshakeError::Refused(meant))) if told == meant => meant,
            other => panic!("not refused: {other:?}"),
        }
    }

    #[tokio::test]
    async fn welcomes_a_peer_and_says_who_is_there() {
        let (opened, answered) = shake(HELLO).await;
        assert_eq!(opened.unwrap(), 2);
        assert_eq!(answered.unwrap(), HELLO);
        assert_eq!(
            shake(Hello {
                to: 0,
                purpose: Purpose::Identify,
                ..HELLO
            })
            .await
            .0
            .unwrap(),
            2
        );
    }

    #[tokio::test]
    async fn refuses_strangers_with_a_reason() {
        assert_eq!(
            refusal_of(Hello { cluster_id: 8, ..HELLO }).await,
            HandshakeRefusal::Cluster
        );
        assert_eq!(refusal_of(Hello { to: 3, ..HELLO }).await, HandshakeRefusal::Node);
        assert_eq!(refusal_of(Hello { from: 2, ..HELLO }).await, HandshakeRefusal::Oneself);
        for purpose in [Purpose::Lane(Lane::Control), Purpose::Join, Purpose::Identify] {
            let removed = Hello {
                from: 66,
                purpose,
                ..HELLO
            };
            assert_eq!(refusal_of(removed).await, HandshakeRefusal::Removed);
        }
    }

    #[tokio::test]
    async fn a_node_whose_data_is_gone_gets_no_connection() {
        let blank = || Known {
            is_blank: true,
            ..Known::default()
        };
        // The node without data opens a connection.
        let gone = blank();
        let (opened, answered) = shake_as(HELLO, &gone, &Known::default()).await;
        assert!(
            matches!(opened, Err(HandshakeError::Refused(HandshakeRefusal::DataGone))),
            "{opened:?}"
        );
        assert!(
            matches!(answered, Err(HandshakeError::Refused(HandshakeRefusal::DataGone))),
            "{answered:?}"
        );
        assert!(gone.is_notified.load(Ordering::Relaxed));
        // Another node opens a connection to it.
        let (opened, _) = shake_as(HELLO, &Known::default(), &blank()).await;
        assert!(matches!(opened, Err(HandshakeError::DataGone(2))), "{opened:?}");
        // A new node is accepted.
        let new = Hello { from: 3, ..HELLO };
        assert_eq!(shake_as(new, &blank(), &Known::default()).await.0.unwrap(), 2);
    }

    #[tokio::test]
    async fn an_earlier_version_is_refused_once_all_members_have_left_it() {
        for refuses_earlier_versions in [false, true] {
            let known = Known {
                refuses_earlier_versions,
                ..Known::default()
            };
            let (near, far) = tokio::io::duplex(4096);
            let (mut earlier, mut own): (BoxStream, BoxStream) = (Box::new(near), Box::new(far));
            let mut hello = HELLO.encode().body.to_vec();
            hello[HELLO_BYTES - 1] = 1;
            let welcome = Bytes::copy_from_slice(&1_u64.to_be_bytes());
            write(&mut earlier, &Frame::new(FrameType::Hello, hello.into()))
                .await
                .unwrap();
            write(&mut earlier, &Frame::new(FrameType::Welcome, welcome))
                .await
                .unwrap();
            let (mut buffer, identity) = (BytesMut::new(), ClusterIdentity::from(9));
            let answered = answer(&mut own, &mut buffer, 2, &identity, false, |_| false, &known).await;
            let opened = open(&mut own, &mut buffer, &HELLO, &known).await;
            assert_eq!([answered.is_err(), opened.is_err()], [refuses_earlier_versions; 2]);
        }
    }

    #[test]
    fn a_hello_is_checked_field_by_field() {
        let good = HELLO.encode();
        assert_eq!(Hello::decode(&good), Ok((HELLO, Some(2))));
        let with = |at: usize, byte: u8| {
            let mut body = good.body.to_vec();
            body[at] = byte;
            Hello::decode(&Frame::new(FrameType::Hello, body.into()))
        };
        assert_eq!(with(0, b'X'), Err(HandshakeRefusal::NotAHello));
        assert_eq!(with(5, 99), Err(HandshakeRefusal::Version), "only later versions");
        assert_eq!(with(5, 0), Ok((HELLO, Some(2))), "earlier ones too");
        assert_eq!(with(32, 7), Ok((HELLO, Some(2))), "later ones too");
        assert_eq!(with(32, 1), Ok((HELLO, Some(1))), "version 0.2");
        assert_eq!(with(32, 0), Ok((HELLO, None)), "the first version of the program");
        assert_eq!(with(30, 77), Err(HandshakeRefusal::NotAHello));
        for len in 0..good.body.len() {
            assert!(Hello::decode(&Frame::new(FrameType::Hello, good.body.slice(..len))).is_err());
        }
    }

    #[test]
    fn the_highest_version_of_both_is_settled_on() {
        for (theirs, ours, settled) in [
            (1..=1, 1..=1, Some(1)),
            (1..=3, 2..=2, Some(2)),
            (2..=3, 1..=2, Some(2)),
            (1..=2, 1..=4, Some(2)),
            (1..=1, 2..=3, None),
            (3..=4, 1..=2, None),
        ] {
            assert_eq!(settle(theirs.clone(), &ours), settled, "{theirs:?} and {ours:?}");
        }
        assert_eq!(
            welcomed(&7_u64.to_be_bytes()),
            Some((7, 1)),
            "of the first version of the program"
        );
        assert_eq!(welcomed(&[&7_u64.to_be_bytes()[..], &[0, 2]].concat()), Some((7, 2)));
        assert_eq!(welcomed(&[&7_u64.to_be_bytes()[..], &[0, 9]].concat()), None);
        assert_eq!(welcomed(&[0; 9]), None);
        assert_eq!(welcomed(&[0; 7]), None);
    }

    #[test]
    fn every_refusal_travels() {
        for refusal in HandshakeRefusal::ALL {
            assert_eq!(HandshakeRefusal::from_code(refusal.code()), Some(refusal));
        }
    }
}
