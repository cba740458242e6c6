//! Listeners over real sockets: TLS, WebSocket, the PROXY protocol, and mutual TLS between nodes.
//!
//! | module | about |
//! |---|---|
//! | [`tls`] | versions, ALPN, client certificates, certificate reload |
//! | [`websocket`] | MQTT over WebSocket, with and without TLS |
//! | [`proxy`] | client addresses from a load balancer |
//! | [`peers`] | mutual authentication of nodes |
//! | [`secrets`] | the secret that nodes prove to each other |
//! | [`unavailable`] | clients of a node that cannot serve them at present |
//! | [`certificates`] | a certificate authority for one test |
//! | [`tunnel`] | local ports that forward through TLS or a WebSocket, for clients that support neither |

pub(crate) mod certificates;
mod fleet_ca;
mod peers;
mod proxy;
mod secrets;
pub(crate) mod tls;
mod tunnel;
mod unavailable;
pub(crate) mod websocket;

use std::net::SocketAddr;
use std::time::Duration;

use banyan_mqtt::packet::{ProtocolVersion, QoS};
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, message};

/// Checks what every transport must carry: a small and a large message, in both directions and both protocol versions.
fn exercise(address: SocketAddr) {
    for version in [ProtocolVersion::V5, ProtocolVersion::V3] {
        let mut client = Client::connect_soon(address, &ConnectOptions::new(version, "exercise"));
        client.subscribe(&SubscribeOptions::new("way/#")).expect("SUBACK");
        for payload in [vec![b'x'; 9], vec![b'y'; 700_000]] {
            client
                .publish(message("way/there", &payload, QoS::AtLeastOnce, false))
                .expect("PUBACK");
            let back = client.next_message(Duration::from_secs(20)).expect("a message");
            assert!(back.payload == payload, "{} bytes came back", back.payload.len());
        }
        client.disconnect();
    }
}

/// Shows [MQTT-4.2.0-1]; 3.1.1 [MQTT-7.1.1-1].
#[test]
fn several_listeners_of_one_kind() {
    let node = crate::in_process::Node::start_with(|settings| {
        let any_port = settings.mqtt[0].clone();
        settings.mqtt.push(any_port);
    });
    let addresses = node.server().mqtt_addresses();
    assert_eq!(addresses.len(), 2);
    addresses.iter().copied().for_each(exercise);
}
