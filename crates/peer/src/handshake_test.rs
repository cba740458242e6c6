//! Both sides of the handshake, over a pipe.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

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
    let (near, far) = tokio::io::duplex(4096);
    let (mut near, mut far) = (BoxStream::new(near), BoxStream::new(far));
    let (mut near_buffer, mut far_buffer) = (BytesMut::new(), BytesMut::new());
    let identity = ClusterIdentity::from(9);
    let (opened, answered) = tokio::join!(
        open(&mut near, &mut near_buffer, &hello, opener),
        answer(&mut far, &mut far_buffer, 2, &identity, false, other)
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
    assert_eq!(Hello::decode(&good), Ok((HELLO, 3)));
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
    assert_eq!(with(5, 0), Ok((HELLO, 3)), "earlier ones too");
    assert_eq!(with(32, 7), Ok((HELLO, 3)), "later ones too");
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
