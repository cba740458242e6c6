//! A sink publishes the messages of all subtrees to a broker, which drops connections, and refuses some messages.
//!
//! The source has another broker, so this sink passes its messages on too.

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Ack, Packet};
use banyan_runtime::net::BoxStream;
use futures_util::future::{LocalBoxFuture, join3};

use super::webhook::{account_of, follow, operate};
use super::{Feature, Kind};
use crate::client::mqtt::MqttError;
use crate::cluster::CLIENTS;
use crate::combined::Breach;
use crate::combined::account::{Account, Consumer};
use crate::combined::broker::Broker;
use crate::combined::journal::{Entry, number_in};
use crate::combined::world::{TIMEOUT, World};

pub(super) const SINK: &str = "/v1/sinks/link";
const PUBLISHED: &str = "messages at the other broker";
const PORT: u16 = 9001;
/// The broker refuses one message in this many.
const POISON_EVERY: u64 = 90;
/// A connection ends after this many messages, before their last acknowledgement.
const MESSAGES_MAX: u32 = 150;

pub(super) const KIND: Kind = Kind {
    name: "link sink",
    share: 0.5,
    events: &[PUBLISHED],
    adapt: |_| {},
    create: |_| {
        Box::new(LinkSink {
            account: account_of(Consumer::Link, SINK),
            broker: Broker::default(),
        })
    },
};

struct LinkSink {
    account: Account,
    broker: Broker,
}

impl Feature for LinkSink {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            join3(
                world.listen(PORT, |stream| self.serve(world, stream)),
                operate(world, SINK, &self.account, format!("mqtt://{CLIENTS}:{PORT}")),
                self.account.audit(world),
            )
            .await;
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        follow(world, entry, SINK, &self.account);
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        self.account.check_end(world)
    }
}

impl LinkSink {
    async fn serve(&self, world: &World, stream: BoxStream) -> Result<(), MqttError> {
        let (mut link, mut count) = (self.broker.accept(stream, false).await?, 0);
        loop {
            let Some(Packet::Publish(publish)) = link.next(TIMEOUT).await? else {
                continue;
            };
            let key = (
                String::from_utf8_lossy(&publish.topic).into_owned(),
                number_in(&publish.payload),
            );
            let mut reason = ReasonCode::PayloadFormatInvalid;
            if !self.account.is_poison(world, &key, POISON_EVERY) {
                reason = ReasonCode::Success;
                self.account.on_received(world, key);
                world.count(PUBLISHED, 1);
            }
            count += 1;
            if count >= MESSAGES_MAX && world.has_traffic() {
                return Ok(());
            }
            if let Some(packet_id) = publish.packet_id {
                link.send(&Packet::PubAck(Ack {
                    packet_id,
                    reason,
                    ..Ack::default()
                }))
                .await?;
            }
        }
    }
}
