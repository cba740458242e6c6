//! Both sides of the handshake, over a pipe.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_runtime::net::Tcp;
use banyan_runtime::random::SystemRandom;

use super::*;
use crate::SecretMatch;

const HELLO: Hello = Hello {
    cluster_id: 9,
    from: 1,
    to: 2,
    purpose: Purpose::Channel(Channel::Append),
    process_id: 5,
};

/// A node that may have no data and has seen nodes 1 and 2 take part; records whether it was notified of its own
/// data loss.
#[derive(Default)]
struct Known {
    is_blank: bool,
    is_notified: AtomicBool,
    progress: Progress,
    witnessed: Progress,
}

impl PeerHandler for Known {
    fn data_loss_check(&self) -> &dyn DataLossCheck {
        self
    }

    fn is_removed(&self, node: u64) -> bool {
        node == 66
    }

    fn on_request(&self, _: u64, _: Channel, _: u8, _: Bytes) -> crate::Response {
        Box::pin(std::future::pending())
    }

    fn on_message(&self, _: u64, _: Channel, _: u8, _: Bytes) {}

    fn on_stream(&self, _: u64, _: Channel, _: u8, _: crate::PeerStream) {}
}

impl DataLossCheck for Known {
    fn progress(&self) -> Progress {
        self.progress
    }

    fn witnessed(&self, _node_id: u64) -> Progress {
        self.witnessed
    }

    fn verify(&self, witnessed: Progress) -> bool {
        self.progress.covers(witnessed)
    }

    fn is_blank(&self) -> bool {
        self.is_blank
    }

    fn has_taken_part(&self, node_id: u64) -> bool {
        [1, 2].contains(&node_id)
    }

    fn on_data_gone(&self) {
        self.is_notified.store(true, Ordering::Relaxed);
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
    let ((near, mut far), net) = (pipe(), strict(&["secret"]));
    // The stream stays open, because the opener may refuse the welcome.
    let (mut buffer, identity) = (BytesMut::new(), ClusterIdentity::from(9));
    let answering = answer(&mut far, &mut buffer, 2, &identity, &net, false, other);
    let (opened, answered) = tokio::join!(open_on(near, hello, &net, opener), answering);
    (opened.map(|welcome| welcome.node_id), answered.map(|(hello, _)| hello))
}

fn pipe() -> (BoxStream, BoxStream) {
    let (near, far) = tokio::io::duplex(4096);
    (BoxStream::new(near), BoxStream::new(far))
}

/// A node below feature level 8 with these secrets, the current one first.
fn lenient(secrets: &[&str]) -> PeerNet {
    PeerNet::new(
        Arc::new(Tcp),
        Arc::new(SystemRandom),
        secrets[0],
        secrets.get(1).copied(),
    )
}

fn strict(secrets: &[&str]) -> PeerNet {
    let net = lenient(secrets);
    net.require_proofs();
    net
}

async fn open_on(mut stream: BoxStream, hello: Hello, net: &PeerNet, node: &Known) -> Result<Welcome, HandshakeError> {
    open(&mut stream, &mut BytesMut::new(), &hello, net, node).await
}

async fn answer_on(mut stream: BoxStream, net: &PeerNet, node: &Known) -> Result<(Hello, Proof), HandshakeError> {
    let identity = ClusterIdentity::from(9);
    answer(&mut stream, &mut BytesMut::new(), 2, &identity, net, false, node).await
}

/// The result at the opener.
async fn shake_with(hello: Hello, opener: &PeerNet, other: &PeerNet) -> Result<SecretMatch, HandshakeRefusal> {
    let ((near, far), node) = (pipe(), Known::default());
    match tokio::join!(open_on(near, hello, opener, &node), answer_on(far, other, &node)) {
        (Ok(welcome), Ok((_, proof))) if welcome.proof.secret == proof.secret => Ok(proof.secret.unwrap()),
        (Err(HandshakeError::Refused(refusal)), _) => Err(refusal),
        other => panic!("{other:?}"),
    }
}

/// Runs a handshake of two strict nodes, and passes each of its five frames through `change`, with its number.
async fn shake_through(opener: &Known, mut change: impl FnMut(usize, &mut Frame)) -> (bool, bool) {
    let ((near, of_near), (of_far, far)) = (pipe(), pipe());
    let (net, other) = (strict(&["secret"]), Known::default());
    let relay = async {
        let mut ends = [(of_near, BytesMut::new()), (of_far, BytesMut::new())];
        for (number, from) in [0, 1, 0, 1, 1].into_iter().enumerate() {
            let (stream, buffer) = &mut ends[from];
            let Ok(mut frame) = read(stream, buffer).await else {
                break;
            };
            change(number, &mut frame);
            let _closed = write(&mut ends[1 - from].0, &frame).await;
        }
        ends
    };
    let (opened, answered, _) = tokio::join!(open_on(near, HELLO, &net, opener), answer_on(far, &net, &other), relay);
    (opened.is_ok(), answered.is_ok())
}

#[tokio::test]
async fn nodes_connect_if_they_share_a_secret() {
    let refused = Err(HandshakeRefusal::Secret);
    let cases: [(&[&str], &[&str], _); 7] = [
        (&["new"], &["new"], Ok(SecretMatch::Same)),
        (&["new", "old"], &["new", "old"], Ok(SecretMatch::Same)),
        (&["new", "old"], &["old"], Ok(SecretMatch::Former)),
        (&["new", "old"], &["old", "new"], Ok(SecretMatch::Former)),
        (&["new", ""], &[""], Ok(SecretMatch::Former)),
        (&["new"], &["old"], refused),
        (&["new"], &[""], refused),
    ];
    for (one, other, expected) in cases {
        for (opener, acceptor) in [(one, other), (other, one)] {
            assert_eq!(shake_with(HELLO, &strict(opener), &lenient(acceptor)).await, expected);
            assert_eq!(shake_with(HELLO, &lenient(opener), &strict(acceptor)).await, expected);
        }
    }
}

#[tokio::test]
async fn only_members_may_differ_until_proofs_are_required() {
    let (one, other) = (lenient(&["one"]), lenient(&["other"]));
    assert_eq!(shake_with(HELLO, &one, &other).await, Ok(SecretMatch::Different));
    for purpose in [Purpose::Join, Purpose::Founding] {
        let shaken = shake_with(Hello { purpose, ..HELLO }, &one, &other).await;
        assert_eq!(shaken, Err(HandshakeRefusal::Secret));
    }
    // A node of another cluster has the same secret, but another level.
    let founding = Hello {
        purpose: Purpose::Founding,
        ..HELLO
    };
    shake_with(founding, &strict(&["other"]), &other).await.unwrap();
    assert_eq!(shake_with(HELLO, &one, &other).await, Ok(SecretMatch::Different));
    shake_with(HELLO, &strict(&["other"]), &other).await.unwrap();
    assert_eq!(shake_with(HELLO, &one, &other).await, Err(HandshakeRefusal::Secret));
}

#[tokio::test]
async fn no_frame_of_a_handshake_can_be_replayed_reflected_or_changed() {
    let (node, mut recorded) = (Known::default(), Vec::new());
    assert_eq!(
        shake_through(&node, |_, frame| recorded.push(frame.clone())).await,
        (true, true)
    );
    for (at, earlier) in recorded.iter().enumerate().skip(1) {
        assert!(!earlier.body.windows(6).any(|bytes| bytes == b"secret"));
        let replay = |number, frame: &mut Frame| {
            if number == at {
                frame.clone_from(earlier);
            }
        };
        assert_eq!(shake_through(&node, replay).await, (false, at > 2), "frame {at}");
    }
    let mut tag = Bytes::new();
    let reflect = |number, frame: &mut Frame| match number {
        2 => tag = frame.body.slice(16..),
        3 => frame.body = tag.clone(),
        _ => {}
    };
    assert!(!shake_through(&node, reflect).await.0);
    // The id of the opener, and its highest version.
    for (at, byte) in [(21, 3), (32, 3)] {
        let edit = |number, frame: &mut Frame| {
            if number == 0 {
                frame.body = [&frame.body[..at], &[byte], &frame.body[at + 1..]].concat().into();
            }
        };
        assert_eq!(shake_through(&node, edit).await, (false, false), "byte {at}");
    }
}

#[tokio::test]
async fn a_refusal_without_a_proof_stops_no_node() {
    let refusal = Frame::of(FrameType::Refusal, HandshakeRefusal::DataGone.code(), 0, Bytes::new());
    for at in [1, 3, 4] {
        let node = Known::default();
        let replace = |number, frame: &mut Frame| {
            if number == at {
                frame.clone_from(&refusal);
            }
        };
        assert!(!shake_through(&node, replace).await.0);
        assert!(!node.is_notified.load(Ordering::Relaxed), "frame {at}");
    }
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
    for purpose in [Purpose::Channel(Channel::Control), Purpose::Join, Purpose::Identify] {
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
    assert_matches!(opened, Err(HandshakeError::Refused(HandshakeRefusal::DataGone)));
    assert_matches!(answered, Err(HandshakeError::Refused(HandshakeRefusal::DataGone)));
    assert!(gone.is_notified.load(Ordering::Relaxed));
    // Another node opens a connection to it.
    let (opened, _) = shake_as(HELLO, &Known::default(), &blank()).await;
    assert_matches!(opened, Err(HandshakeError::DataGone(2)));
    // A new node is accepted.
    let new = Hello { from: 3, ..HELLO };
    assert_eq!(shake_as(new, &blank(), &Known::default()).await.0.unwrap(), 2);
}

#[tokio::test]
async fn a_node_without_a_witnessed_vote_or_entry_gets_no_connection() {
    let witness = Known {
        witnessed: Progress { term: 4, index: 70 },
        ..Known::default()
    };
    for (term, index, is_whole) in [(4, 70, true), (5, 69, false), (3, 71, false)] {
        let node = Known {
            progress: Progress { term, index },
            ..Known::default()
        };
        for (opener, other, id) in [(&node, &witness, 1), (&witness, &node, 2)] {
            match shake_as(HELLO, opener, other).await.0 {
                Err(HandshakeError::RolledBack(named)) => assert!(named == id && !is_whole),
                opened => assert!(opened.is_ok() && is_whole, "{opened:?}"),
            }
        }
    }
}

#[test]
fn a_hello_is_checked_field_by_field() {
    let good = HELLO.encode();
    assert_eq!(Hello::decode(&good), Ok((HELLO, 4)));
    let with = |at: usize, byte: u8| {
        let mut body = good.body.to_vec();
        body[at] = byte;
        Hello::decode(&Frame {
            body: body.into(),
            ..good
        })
    };
    assert_eq!(with(0, b'X'), Err(HandshakeRefusal::NotAHello));
    assert_eq!(with(5, 99), Err(HandshakeRefusal::Version), "only later versions");
    assert_eq!(with(5, 0), Ok((HELLO, 4)), "earlier ones too");
    assert_eq!(with(32, 7), Ok((HELLO, 4)), "later ones too");
    assert_eq!(with(32, 3), Ok((HELLO, 3)), "0.6");
    for highest in 0..3 {
        assert_eq!(with(32, highest), Err(HandshakeRefusal::Version), "only earlier ones");
    }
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
    let welcome = |version: u16| [&7_u64.to_be_bytes()[..], &version.to_be_bytes(), &[0; 32]].concat();
    assert_eq!(welcomed(&welcome(3)), Some((7, [Progress::default(); 2])));
    assert_eq!(welcomed(&welcome(2)), None);
    assert_eq!(welcomed(&welcome(9)), None);
    assert_eq!(welcomed(&welcome(3)[..10]), None);
}

#[test]
fn every_refusal_travels() {
    for refusal in HandshakeRefusal::ALL {
        assert_eq!(HandshakeRefusal::from_code(refusal.code()), Some(refusal));
    }
}
