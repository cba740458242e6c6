//! The proof that both sides of a connection have the same secret. The secret itself is never sent.
//!
//! It follows the hello from protocol version 4 on:
//!
//! | sender | frame | body |
//! |---|---|---|
//! | acceptor | `Challenge` | a nonce |
//! | opener | `Proof` | a nonce, and a tag for each of its secrets, the current one first |
//! | acceptor | `Proof` | a tag by the first of these secrets that it has too; empty if it has none |
//!
//! A tag is an HMAC-SHA-256 of its frame and of its sender's side, so it cannot be reflected. Its key is derived from the secret, the hello
//! and both nonces, so it is valid on no other connection. The opener goes first, so a stranger who connects gets nothing to test guesses on.
//!
//! The welcome or refusal, and a [`Question`](crate::Question) with its response, also end in a tag. They may be addressed to any node, so a
//! program at the address of a stopped member could pass the proof on to a running one, and then answer in its place.

use std::sync::Arc;

use banyan_runtime::net::{BoxStream, Net};
use banyan_runtime::random::Random;
use bytes::{Bytes, BytesMut};
use ring::hmac;
use tokio::sync::watch;

use crate::frame::{Frame, FrameType};
use crate::handshake::{HandshakeError, HandshakeRefusal, Purpose, read, write};

const NONCE_BYTES: usize = 16;
const TAG_BYTES: usize = 32;
/// In the kind of a proof: its sender accepts no peer without one.
const IS_REQUIRED: u8 = 1;
/// In the kind of the acceptor's proof: it is made with its former secret.
const IS_FORMER: u8 = 2;

/// How the secrets of two nodes compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretMatch {
    /// Their current secrets are equal.
    Same,
    /// They share a secret that one of them is replacing.
    Former,
    /// They share none.
    Different,
}

/// The network between nodes, with the secrets of this one. Clones share whether proofs are required.
#[derive(Clone)]
pub struct PeerNet(Arc<Inner>);

struct Inner {
    net: Arc<dyn Net>,
    random: Arc<dyn Random>,
    /// The current secret, and perhaps the former one.
    secrets: Vec<hmac::Key>,
    is_required: watch::Sender<bool>,
}

impl PeerNet {
    /// Connects through `net`, and proves `secret` or else `former_secret`. A node without a secret has the empty one.
    #[must_use]
    pub fn new(net: Arc<dyn Net>, random: Arc<dyn Random>, secret: &str, former_secret: Option<&str>) -> Self {
        let secrets = [secret].into_iter().chain(former_secret);
        let keys = secrets.map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()));
        Self(Arc::new(Inner {
            net,
            random,
            secrets: keys.collect(),
            is_required: watch::Sender::new(false),
        }))
    }

    /// From now on, connections without a proof are refused, and open ones are closed. Members that connect adopt this, because a new or
    /// lagging node cannot read it from its own state.
    pub fn require_proofs(&self) {
        self.0.is_required.send_replace(true);
    }

    pub(crate) fn random(&self) -> &dyn Random {
        &*self.0.random
    }

    pub(crate) async fn connect(&self, address: &str) -> std::io::Result<BoxStream> {
        self.0.net.connect(address).await
    }

    /// Decides whether a connection with `proof` may be used for `purpose`.
    pub(crate) fn check(&self, proof: &Proof, purpose: Purpose) -> Result<(), HandshakeRefusal> {
        // Only members may differ, since they were admitted before secrets were compared.
        let is_of_members = matches!(purpose, Purpose::Channel(_) | Purpose::Identify);
        match (proof.secret, *self.0.is_required.borrow()) {
            (Some(SecretMatch::Same | SecretMatch::Former), _) | (None, false) => Ok(()),
            (Some(SecretMatch::Different), false) if is_of_members => Ok(()),
            (Some(SecretMatch::Different), _) => Err(HandshakeRefusal::Secret),
            (None, true) => Err(HandshakeRefusal::Version),
        }
    }

    /// Requires proofs if the member that has given `proof` does. Other clusters may have the same secret, but another level.
    pub(crate) fn follow_member(&self, proof: &Proof) {
        if proof.is_required_by_peer {
            self.require_proofs();
        }
    }

    /// Resolves when the connection with `proof` must be closed.
    pub(crate) async fn outdates(&self, proof: &Proof) {
        if proof.is_valid() {
            return std::future::pending().await;
        }
        // `self` holds the sender.
        let _ = self.0.is_required.subscribe().wait_for(|required| *required).await;
    }

    /// The opener's part, after it has sent `hello` and received `challenge`.
    pub(crate) async fn prove(
        &self,
        stream: &mut BoxStream,
        buffer: &mut BytesMut,
        hello: &Frame,
        challenge: &Frame,
    ) -> Result<Proof, HandshakeError> {
        if challenge.body.len() != NONCE_BYTES {
            return Err(HandshakeError::Unexpected);
        }
        let mut own = Frame::of(FrameType::Proof, self.flags(), 0, self.nonce());
        let keys = self.keys(hello, &challenge.body, &own.body);
        let mut body = own.body.to_vec();
        for key in &keys {
            body.extend_from_slice(hmac::sign(key, &Side::Opener.message(&own)).as_ref());
        }
        own.body = body.into();
        write(stream, &own).await?;
        let theirs = read(stream, buffer).await?;
        if theirs.frame_type != FrameType::Proof {
            return Err(HandshakeError::Unexpected);
        }
        let is_current_there = theirs.kind & IS_FORMER == 0;
        let mut proofs = keys
            .into_iter()
            .enumerate()
            .map(|(at, key)| Proof::valid(Side::Opener, key, at == 0 && is_current_there, theirs.kind));
        let valid = proofs.find(|proof| proof.unseal(theirs.clone()).is_ok());
        Ok(valid.unwrap_or(Proof::FAILED))
    }

    /// The acceptor's part, after it has received `hello`.
    pub(crate) async fn challenge(
        &self,
        stream: &mut BoxStream,
        buffer: &mut BytesMut,
        hello: &Frame,
    ) -> Result<Proof, HandshakeError> {
        let challenge = Frame::new(FrameType::Challenge, self.nonce());
        write(stream, &challenge).await?;
        let mut theirs = read(stream, buffer).await?;
        if theirs.frame_type != FrameType::Proof || theirs.body.len() < NONCE_BYTES {
            return Err(HandshakeError::Unexpected);
        }
        let tags = theirs.body.split_off(NONCE_BYTES);
        let keys = self.keys(hello, &challenge.body, &theirs.body);
        let message = Side::Opener.message(&theirs);
        let shared = tags.chunks(TAG_BYTES).take(2).enumerate().find_map(|(their_at, tag)| {
            let own_at = keys.iter().position(|key| hmac::verify(key, &message, tag).is_ok())?;
            Some((their_at, own_at))
        });
        let (proof, flags) = match shared {
            None => (Proof::FAILED, 0),
            Some((their_at, own_at)) => {
                let is_same = their_at == 0 && own_at == 0;
                let proof = Proof::valid(Side::Acceptor, keys[own_at].clone(), is_same, theirs.kind);
                (proof, self.flags() | if own_at == 0 { 0 } else { IS_FORMER })
            }
        };
        write(stream, &proof.seal(Frame::of(FrameType::Proof, flags, 0, Bytes::new()))).await?;
        Ok(proof)
    }

    fn flags(&self) -> u8 {
        if *self.0.is_required.borrow() { IS_REQUIRED } else { 0 }
    }

    fn nonce(&self) -> Bytes {
        let words = [(); NONCE_BYTES / 8].map(|()| self.0.random.next_u64().to_be_bytes());
        words.concat().into()
    }

    /// The keys of one connection, one for each secret.
    fn keys(&self, hello: &Frame, challenge: &[u8], nonce: &[u8]) -> Vec<hmac::Key> {
        let transcript = [&b"banyan peers "[..], challenge, nonce, &Side::Opener.message(hello)].concat();
        let derive = |secret: &hmac::Key| hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(secret, &transcript).as_ref());
        self.0.secrets.iter().map(derive).collect()
    }
}

#[derive(Debug, Clone, Copy)]
enum Side {
    Opener,
    Acceptor,
}

impl Side {
    const fn other(self) -> Self {
        match self {
            Self::Opener => Self::Acceptor,
            Self::Acceptor => Self::Opener,
        }
    }

    /// The bytes that the tag of this side covers.
    fn message(self, frame: &Frame) -> Vec<u8> {
        let header = [self as u8, frame.frame_type as u8, frame.kind];
        [&header[..], &frame.id.to_be_bytes(), &frame.body[..]].concat()
    }
}

/// The result of the proof on one connection.
#[derive(Debug)]
pub(crate) struct Proof {
    /// `None` if the protocol version has no proof.
    pub(crate) secret: Option<SecretMatch>,
    /// The side of this node and the key of the connection, if there is a common secret.
    key: Option<(Side, hmac::Key)>,
    is_required_by_peer: bool,
}

impl Proof {
    /// The other side is too old for a proof.
    pub(crate) const NONE: Self = Self {
        secret: None,
        key: None,
        is_required_by_peer: false,
    };
    const FAILED: Self = Self {
        secret: Some(SecretMatch::Different),
        ..Self::NONE
    };

    const fn valid(side: Side, key: hmac::Key, is_same: bool, their_flags: u8) -> Self {
        Self {
            secret: Some(if is_same {
                SecretMatch::Same
            } else {
                SecretMatch::Former
            }),
            key: Some((side, key)),
            is_required_by_peer: their_flags & IS_REQUIRED != 0,
        }
    }

    pub(crate) const fn is_valid(&self) -> bool {
        self.key.is_some()
    }

    /// Appends the tag of this side, if the proof is valid.
    pub(crate) fn seal(&self, mut frame: Frame) -> Frame {
        if let Some((side, key)) = &self.key {
            let tag = hmac::sign(key, &side.message(&frame));
            frame.body = [&frame.body[..], tag.as_ref()].concat().into();
        }
        frame
    }

    /// Verifies and removes the tag of the other side, if the proof is valid.
    pub(crate) fn unseal(&self, mut frame: Frame) -> Result<Frame, HandshakeError> {
        if let Some((side, key)) = &self.key {
            let tag = frame.body.split_off(frame.body.len().saturating_sub(TAG_BYTES));
            hmac::verify(key, &side.other().message(&frame), &tag).map_err(|_| HandshakeError::Forged)?;
        }
        Ok(frame)
    }
}
