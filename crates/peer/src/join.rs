//! The requests of a node that has no cluster yet: to join one, or about the founding.
//!
//! The connection begins with a hello like any other. One request and one response follow, both bounded, and the connection is closed.

use std::time::Duration;

use banyan_runtime::net::BoxStream;
use bytes::{Bytes, BytesMut};

use crate::data_loss::NoDataLossCheck;
use crate::frame::{FRAME_HEADER_BYTES, Frame, FrameType, Status};
use crate::handshake::{HandshakeError, HandshakeRefusal, Hello, Purpose};
use crate::secret::Proof;
use crate::{PeerHandler, PeerNet, handshake};

/// Largest request and response, bytes: room for two lists of nodes.
const FRAME_BYTES_MAX: usize = FRAME_HEADER_BYTES + 32 * 1024;
/// Longest time until the response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a [`Question`] got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The node could not be reached, or did not respond. It may have accepted the request; repeating it is safe.
    #[error("{0}")]
    Unreachable(String),
    /// The node refused the connection.
    #[error("{0}")]
    Refused(HandshakeRefusal),
}

/// The subject of a [`Question`]. The handler defines the contents of request and response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// [`PeerHandler::on_join`]
    Join,
    /// [`PeerHandler::on_founding`]
    Founding,
}

/// A request of a node that has no cluster yet.
#[derive(Debug, Clone, Copy)]
pub struct Question<'a> {
    /// Its subject.
    pub topic: Topic,
    /// The founding that the other node must belong to for [`Topic::Join`].
    pub cluster_id: u64,
    /// This node.
    pub from: u64,
    /// The other node; 0 for any.
    pub to: u64,
    /// The peer address of the other node.
    pub address: &'a str,
    /// Longest time until the response.
    pub timeout: Duration,
}

/// The response to a [`Question`].
#[derive(Debug, Clone)]
pub struct Reply {
    /// Its contents.
    pub body: Bytes,
    /// Whether its sender has the secret of this node. Nodes of 0.6 cannot prove that.
    pub is_proven: bool,
}

impl Question<'_> {
    /// Sends the request `body`, and waits for the response.
    ///
    /// # Errors
    /// [`JoinError`].
    pub async fn ask(&self, net: &PeerNet, body: Bytes) -> Result<Reply, JoinError> {
        let unreachable = |reason: &dyn std::fmt::Display| JoinError::Unreachable(reason.to_string());
        match tokio::time::timeout(self.timeout, self.exchange(net, body)).await {
            Ok(Ok((response, is_proven))) => match Status::from_u8(response.kind) {
                _ if response.frame_type != FrameType::Response => Err(unreachable(&HandshakeError::Unexpected)),
                Some(Status::Ok) => Ok(Reply {
                    body: response.body,
                    is_proven,
                }),
                _ => Err(unreachable(&String::from_utf8_lossy(&response.body))),
            },
            Ok(Err(HandshakeError::Refused(refusal))) => Err(JoinError::Refused(refusal)),
            Ok(Err(error)) => Err(unreachable(&error)),
            Err(_) => Err(unreachable(&"no answer in time")),
        }
    }

    async fn exchange(&self, net: &PeerNet, body: Bytes) -> Result<(Frame, bool), HandshakeError> {
        let mut stream = net.connect(self.address).await?;
        let mut buffer = BytesMut::new();
        let hello = Hello {
            cluster_id: self.cluster_id,
            from: self.from,
            to: self.to,
            process_id: 0,
            purpose: match self.topic {
                Topic::Join => Purpose::Join,
                Topic::Founding => Purpose::Founding,
            },
        };
        let proof = handshake::open(&mut stream, &mut buffer, &hello, net, &NoDataLossCheck)
            .await?
            .proof;
        let request = Frame {
            frame_type: FrameType::Request,
            kind: 0,
            id: 1,
            timeout_ms: u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX),
            body,
        };
        handshake::write(&mut stream, &proof.seal(request)).await?;
        let response = handshake::read_bounded(&mut stream, &mut buffer, FRAME_BYTES_MAX).await?;
        Ok((proof.unseal(response)?, proof.is_valid()))
    }
}

/// Answers the [`Question`] on a connection that began with `hello`.
///
/// # Errors
/// The connection broke, or the request was invalid.
pub(crate) async fn answer(
    stream: &mut BoxStream,
    buffer: &mut BytesMut,
    hello: &Hello,
    proof: &Proof,
    handler: &dyn PeerHandler,
) -> Result<(), HandshakeError> {
    let question = handshake::in_time(handshake::read_bounded(stream, buffer, FRAME_BYTES_MAX)).await?;
    let question = proof.unseal(question)?;
    if question.frame_type != FrameType::Request {
        return Err(HandshakeError::Unexpected);
    }
    let timeout = Duration::from_millis(question.timeout_ms.into()).min(ANSWER_TIMEOUT);
    let answer = match hello.purpose {
        Purpose::Founding => handler.on_founding(hello.from, question.body),
        _ => handler.on_join(hello.from, question.body),
    };
    let (status, body) = match tokio::time::timeout(timeout, answer).await {
        Ok(Ok(body)) => (Status::Ok, body),
        Ok(Err(reason)) => (Status::Failed, Bytes::from(reason)),
        Err(_) => (Status::Failed, Bytes::from_static(b"no answer in time")),
    };
    let response = Frame::of(FrameType::Response, status as u8, question.id, body);
    Ok(handshake::write(stream, &proof.seal(response)).await?)
}
