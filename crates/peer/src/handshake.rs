//! The handshake at the start of every connection: identifies the opener and the purpose, and accepts or refuses it.
//!
//! The opener sends a hello, the other side answers with a welcome or a refusal, and a refused connection is closed.
//! In between, both [prove their secret](crate::secret). All these frames are small and bounded, so nothing is buffered for a program
//! that is not a peer.
//!
//! Hello (33 bytes): magic `BNYN`, lowest protocol version u16, cluster id u64, own node id u64, requested node id u64
//! (0 = any), purpose u8 (a channel, 253 to ask about the founding, 254 to join, 255 to identify the node), highest protocol version
//! u16. The cluster id is that of the founding ([`ClusterIds`](crate::ClusterIds)). Welcome: node id u64, protocol version u16 of the connection, and two
//! values of [`Progress`]: the sender's own, and what it has witnessed of the opener. Refusal: kind = [`HandshakeRefusal`], body = text. The kind of a
//! hello or a welcome is 1 if its sender has no data yet, otherwise 0 ([`DataLossCheck`](crate::DataLossCheck)).
//!
//! The id of both frames is that of the sender's process. An opener that has witnessed more progress of the other side sends that in a refusal.
//!
//! Both sides support a range of versions, and a connection uses the highest common one. So nodes of two
//! consecutive versions can always communicate. ADR 11 defines which changes need a new version.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use banyan_runtime::net::BoxStream;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::data_loss::{DataLossCheck, Progress};
use crate::frame::{FRAME_HEADER_BYTES, Frame, FrameError, FrameType};
use crate::secret::Proof;
use crate::{Channel, ClusterIdentity, PeerHandler, PeerNet, Peers};

/// Protocol versions that this program supports, for all communication between nodes.
const PROTOCOL_VERSIONS: RangeInclusive<u16> = 3..=4;
/// The first version with the proof of the secret.
const PROOF_VERSION: u16 = 4;
/// Longest time for a connection to open, and for each frame of its handshake.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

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
    Channel(Channel),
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
            Self::Channel(channel) => channel as u8,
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
            channel => Channel::from_u8(channel).map(Self::Channel),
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
    #[error(
        "the nodes have no version of the peer protocol in common: stop all nodes first, or upgrade one version at a time"
    )]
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
        "this node has taken part in the cluster but has lost its data: without a list of nodes, replace it with `banyanctl member add --replace ID`"
    )]
    DataGone,
    /// The node waits for its cluster to be founded.
    #[error("the node has no cluster yet")]
    NotFounded,
    /// Another process runs under the id of the opener.
    #[error("the node is a copy of a member that still runs")]
    Duplicate,
    /// The nodes have no secret in common.
    #[error(
        "the node has another `join_secret`: set the same on every node, also on loopback if their Unix users differ"
    )]
    Secret,
}

impl HandshakeRefusal {
    const ALL: [Self; 11] = [
        Self::NotAHello,
        Self::Version,
        Self::Cluster,
        Self::Node,
        Self::Oneself,
        Self::TooMany,
        Self::Removed,
        Self::DataGone,
        Self::NotFounded,
        Self::Duplicate,
        Self::Secret,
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
        "node {0} has lost its data and must not continue under its id: without a list of nodes, replace it with `banyanctl member add --replace ID`"
    )]
    DataGone(u64),
    #[error(
        "node {0} runs on an earlier copy of its data: without a list of nodes, replace it with `banyanctl member add --replace {0}`"
    )]
    RolledBack(u64),
    #[error("the other side does not speak the peer protocol")]
    Unexpected,
    #[error("a frame of the handshake was changed on its way")]
    Forged,
    #[error("the connection was opened without the proof of the secret, which the cluster requires by now")]
    Outdated,
    #[error(
        "small packets pass, but a large one gets no answer: check the MTU of both machines and of the network between them"
    )]
    LargePacketsLost,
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
    /// The opener's process; 0 if unknown.
    pub(crate) process_id: u64,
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
        Frame::of(FrameType::Hello, 0, self.process_id, body.freeze())
    }

    /// Parses a hello and selects a version.
    fn decode(frame: &Frame) -> Result<(Self, u16), HandshakeRefusal> {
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
        let version = settle(lowest..=body.get_u16(), &PROTOCOL_VERSIONS).ok_or(HandshakeRefusal::Version)?;
        let hello = Self {
            cluster_id,
            from,
            to,
            purpose,
            process_id: frame.id,
        };
        Ok((hello, version))
    }
}

/// The highest version that is in both ranges.
fn settle(theirs: RangeInclusive<u16>, ours: &RangeInclusive<u16>) -> Option<u16> {
    let highest = *theirs.end().min(ours.end());
    (theirs.contains(&highest) && ours.contains(&highest)).then_some(highest)
}

/// The node that has accepted a connection.
#[derive(Debug)]
pub(crate) struct Welcome {
    pub(crate) node_id: u64,
    /// Its process; 0 if unknown.
    pub(crate) process_id: u64,
    /// Whether it has no data yet.
    pub(crate) is_blank: bool,
    pub(crate) proof: Proof,
}

/// Opens a connection: sends `hello` and returns the node that accepts it.
///
/// # Errors
/// The connection broke, or was refused.
pub(crate) async fn open(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    hello: &Hello,
    net: &PeerNet,
    data_loss_check: &dyn DataLossCheck,
) -> Result<Welcome, HandshakeError> {
    // Read first, so that the progress in the welcome is the later of the two.
    let witnessed = data_loss_check.witnessed(hello.to);
    let mut said = hello.encode();
    said.kind = u8::from(data_loss_check.is_blank());
    write(stream, &said).await?;
    let first = read(stream, buffer).await?;
    let (proof, frame) = match first.frame_type {
        FrameType::Challenge => {
            let proof = net.prove(stream, buffer, &said, &first).await?;
            let frame = proof.unseal(read(stream, buffer).await?)?;
            (proof, frame)
        }
        _ => (Proof::NONE, first),
    };
    // Before the answer is read: a refusal can stop this node for good.
    net.check(&proof, hello.purpose).map_err(HandshakeError::Refused)?;
    match frame.frame_type {
        FrameType::Welcome => {
            let (node_id, [theirs, own]) = welcomed(&frame.body).ok_or(HandshakeError::Unexpected)?;
            let is_blank = frame.kind == BLANK;
            if is_blank && data_loss_check.has_taken_part(node_id) {
                return Err(HandshakeError::DataGone(node_id));
            }
            if !is_blank && !theirs.covers(witnessed) {
                // It may open no connection itself, for example if it once was the only member.
                let mut body = BytesMut::new();
                witnessed.put(&mut body);
                write(stream, &Frame::new(FrameType::Refusal, body.freeze())).await?;
                return Err(HandshakeError::RolledBack(node_id));
            }
            if matches!(hello.purpose, Purpose::Channel(_)) && !data_loss_check.verify(own) {
                return Err(HandshakeError::RolledBack(hello.from));
            }
            if matches!(hello.purpose, Purpose::Channel(_)) {
                net.follow_member(&proof);
            }
            Ok(Welcome {
                node_id,
                process_id: frame.id,
                is_blank,
                proof,
            })
        }
        FrameType::Refusal => {
            let refusal = HandshakeRefusal::from_code(frame.kind);
            match refusal {
                Some(HandshakeRefusal::DataGone) => data_loss_check.on_data_gone(),
                Some(HandshakeRefusal::Duplicate) => data_loss_check.on_duplicate(),
                _ => {}
            }
            Err(refusal.map_or(HandshakeError::Unexpected, HandshakeError::Refused))
        }
        _ => Err(HandshakeError::Unexpected),
    }
}

/// The id of the accepting node, and the progress of both sides; `None` if it has selected an unsupported version.
fn welcomed(mut body: &[u8]) -> Option<(u64, [Progress; 2])> {
    let node_id = body.try_get_u64().ok()?;
    let version = body.try_get_u16().ok()?;
    let progress = [Progress::take(&mut body)?, Progress::take(&mut body)?];
    (body.is_empty() && PROTOCOL_VERSIONS.contains(&version)).then_some((node_id, progress))
}

/// Answers the hello of an incoming connection; refuses it if it is not for node `local` of the cluster `identity`.
///
/// # Errors
/// The connection broke, or was refused (the opener has been notified).
pub(crate) async fn answer(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    local: u64,
    identity: &ClusterIdentity,
    net: &PeerNet,
    full: bool,
    handler: &dyn PeerHandler,
) -> Result<(Hello, Proof), HandshakeError> {
    let data_loss_check = handler.data_loss_check();
    let (mut is_blank, mut proof) = (false, Proof::NONE);
    let hello = match read(stream, buffer).await {
        Ok(frame) => {
            is_blank = frame.kind == BLANK;
            let hello = Hello::decode(&frame);
            if hello.is_ok_and(|(_, version)| version >= PROOF_VERSION) {
                proof = net.challenge(stream, buffer, &frame).await?;
            }
            // First, so that a stranger learns nothing about this node, and changes nothing in it.
            hello.and_then(|(hello, version)| net.check(&proof, hello.purpose).map(|()| (hello, version)))
        }
        Err(HandshakeError::Frame(_)) => Err(HandshakeRefusal::NotAHello),
        Err(error) => return Err(error),
    };
    let founding_id = identity.ids().map(|ids| ids.founding_id);
    let mut checked = hello.and_then(|(hello, version)| match hello {
        hello if hello.purpose != Purpose::Founding && Some(hello.cluster_id) != founding_id => {
            // A node without a cluster may have had another id before it lost its data.
            if matches!(hello.purpose, Purpose::Channel(_)) && (hello.to == local || founding_id.is_none()) {
                identity.note_stranger(hello.from);
            }
            Err(founding_id.map_or(HandshakeRefusal::NotFounded, |_| HandshakeRefusal::Cluster))
        }
        hello if hello.to != 0 && hello.to != local => Err(HandshakeRefusal::Node),
        hello if hello.purpose == Purpose::Founding && !full => Ok((hello, version)),
        hello if hello.from == local && hello.purpose != Purpose::Identify => Err(HandshakeRefusal::Oneself),
        hello if handler.is_removed(hello.from) => Err(HandshakeRefusal::Removed),
        hello if is_blank && data_loss_check.has_taken_part(hello.from) => Err(HandshakeRefusal::DataGone),
        _ if full => Err(HandshakeRefusal::TooMany),
        hello => Ok((hello, version)),
    });
    if let (Ok((hello, _)), Some(peers)) = (checked, handler.peers())
        && matches!(hello.purpose, Purpose::Channel(_))
        && peers.is_duplicate(hello.from, hello.process_id).await
    {
        checked = Err(HandshakeRefusal::Duplicate);
    }
    match checked {
        Ok((hello, version)) => {
            let mut body = BytesMut::new();
            body.put_u64(local);
            body.put_u16(version);
            data_loss_check.progress().put(&mut body);
            data_loss_check.witnessed(hello.from).put(&mut body);
            let mut welcome = Frame::new(FrameType::Welcome, body.freeze());
            welcome.id = handler.peers().map_or(0, Peers::process_id);
            welcome.kind = u8::from(data_loss_check.is_blank());
            if matches!(hello.purpose, Purpose::Channel(_)) {
                net.follow_member(&proof);
            }
            write(stream, &proof.seal(welcome)).await?;
            Ok((hello, proof))
        }
        Err(refusal) => {
            let text = Bytes::from(refusal.to_string());
            write(
                stream,
                &proof.seal(Frame::of(FrameType::Refusal, refusal.code(), 0, text)),
            )
            .await?;
            Err(HandshakeError::Refused(refusal))
        }
    }
}

/// Sends a frame.
///
/// # Errors
/// The connection broke, or took longer than [`STEP_TIMEOUT`].
pub(crate) async fn write(stream: &mut BoxStream, frame: &Frame) -> io::Result<()> {
    let mut bytes = BytesMut::with_capacity(frame.len());
    frame.encode_header(&mut bytes);
    bytes.extend_from_slice(&frame.body);
    in_time(async {
        stream.write_all(&bytes).await?;
        stream.flush().await
    })
    .await
}

/// Receives a frame of the handshake.
pub(crate) async fn read(stream: &mut BoxStream, buffer: &mut BytesMut) -> Result<Frame, HandshakeError> {
    in_time(read_bounded(stream, buffer, HANDSHAKE_FRAME_BYTES_MAX)).await
}

/// Ends `step` with an error after [`STEP_TIMEOUT`].
pub(crate) async fn in_time<T, E: From<io::Error>>(step: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let ended = tokio::time::timeout(STEP_TIMEOUT, step).await;
    ended.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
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
#[path = "handshake_test.rs"]
mod handshake_test;
