//! Persistent sessions over real sockets: on one node, on three, and while nodes are killed.
//!
//! | module | about |
//! |---|---|
//! | [`lifecycle`] | takeover, clean start, expiry, disconnection by an operator |
//! | [`lists`] | sessions and groups as an operator lists them |
//! | [`selection`] | the details of a session, and selections of sessions |
//! | [`ends`] | the cause of each ended connection |
//! | [`offline`] | messages for offline clients: order, options, `banyan-deliver=latest`, expiry, gaps |
//! | [`failover`] | nodes killed and restarted |
//! | [`unrecorded`] | messages that are sent before they are recorded; late acknowledgements |
//! | [`retained`] | retained messages of a session |
//! | [`shared`] | shared subscriptions over three nodes |
//! | [`policies`] | workers that crash and hang; the order of keys; dead letters |
//! | [`accounting`] | the delivery outcomes of messages: restarts, failed deliveries, retries and counts |
//! | [`cursors`] | the cursor and time of each message |
//! | [`clock_jumps`] | expiry after a jump of the clock |
//! | [`slow`] | connected clients that fall behind |
//! | [`wills`] | when a will is published, and when not |

mod accounting;
mod clock_jumps;
mod crowds;
mod cursors;
mod ends;
mod failover;
mod lifecycle;
mod lists;
mod offline;
mod policies;
mod retained;
mod selection;
mod shared;
mod slow;
mod unrecorded;
mod wills;
mod workers;

use std::net::SocketAddr;
use std::time::Duration;

use banyan_api::session::Session;
use banyan_mqtt::packet::{Disconnect, Packet, Publish};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions};
use banyan_testing::wait::until;

use crate::in_process::Node;

/// How long to wait before concluding that no message arrives.
const SILENCE: Duration = Duration::from_millis(700);

/// CONNECT of a session that outlives its connection.
pub(crate) fn session(client_id: &str) -> ConnectOptions {
    let mut options = ConnectOptions::v5(client_id);
    options.connect.clean_start = false;
    options.connect.session_expiry_s = Some(3_600);
    options
}

/// Connects as soon as the cluster accepts clients, and asserts whether the session was present.
#[track_caller]
fn resume(address: SocketAddr, options: &ConnectOptions, present: bool) -> Client {
    let client = Client::connect_soon(address, options);
    assert_eq!(client.connack().session_present, present, "Session Present");
    client
}

/// The replicated session once it satisfies `as_awaited`: acknowledgements and DISCONNECT are replicated shortly after
/// the node has received them.
#[track_caller]
fn session_once(node: &Node, client_id: &str, as_awaited: impl Fn(&Session) -> bool) -> Session {
    until(&format!("session {client_id} as awaited"), ANSWER_TIMEOUT, || {
        let (status, body) = node.get(&format!("/v1/sessions/{client_id}"));
        let session = (status == 200).then(|| serde_json::from_str(&body).expect("a session"));
        session.filter(&as_awaited)
    })
}

/// Waits until the cluster has no such session.
#[track_caller]
fn wait_until_gone(node: &Node, client_id: &str) {
    until(&format!("end of session {client_id}"), ANSWER_TIMEOUT, || {
        let (status, _) = node.get(&format!("/v1/sessions/{client_id}"));
        (status == 404).then_some(())
    });
}

/// Sends DISCONNECT, and waits until it is replicated.
#[track_caller]
fn go_away(client: Client, node: &Node, client_id: &str) {
    client.disconnect();
    session_once(node, client_id, |session| !session.connected);
}

/// Closes the socket without DISCONNECT.
fn lose(client: Client) {
    drop(client);
}

/// Sends DISCONNECT with a code and optionally a new session expiry.
fn leave(mut client: Client, reason: ReasonCode, session_expiry_s: Option<u32>) {
    let disconnect = Disconnect {
        reason,
        session_expiry_s,
        ..Disconnect::default()
    };
    client.send(&Packet::Disconnect(disconnect)).expect("DISCONNECT");
}

/// The next PUBLISH, not acknowledged.
#[track_caller]
pub(crate) fn next_unacknowledged(client: &mut Client) -> Publish {
    loop {
        match client.receive(ANSWER_TIMEOUT).expect("a packet") {
            Packet::Publish(publish) => return *publish,
            Packet::Disconnect(disconnect) => panic!("{disconnect:?}"),
            _ => {}
        }
    }
}

/// Publishes `messages` of QoS 1, many at a time, and waits for their acknowledgements.
#[track_caller]
pub(crate) fn publish_all(client: &mut Client, messages: impl Iterator<Item = Publish>) {
    for chunk in Vec::from_iter(messages).chunks(256) {
        for message in chunk {
            let packet_id = Some(client.next_packet_id());
            client.queue(&Packet::Publish(Box::new(Publish {
                packet_id,
                ..message.clone()
            })));
        }
        client.flush().expect("PUBLISH");
        for _ in chunk {
            let answer = client.receive(ANSWER_TIMEOUT).expect("PUBACK");
            assert!(
                matches!(&answer, Packet::PubAck(ack) if !ack.reason.is_failure()),
                "{answer:?}"
            );
        }
    }
}

/// Asserts that no message arrives.
#[track_caller]
fn expect_silence(client: &mut Client) {
    match client.next_message(SILENCE) {
        Err(ClientError::Timeout) => {}
        Err(error) => panic!("{error}"),
        Ok(publish) => panic!("a message: {publish:?}"),
    }
}
