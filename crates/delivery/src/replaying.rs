//! Takes the messages of replays: the part of the driver that reads the state instead of the outbox.

use std::sync::Arc;

use banyan_broker::{Delivery, send_retained};
use banyan_core::command::ReplayFrom;
use banyan_core::store::StoreError;
use banyan_core::topic::SubscriptionFilter;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::packet::QoS;
use bytes::BytesMut;

use crate::batch::{Outgoing, Recording};
use crate::driver::{Collected, Driver, Replayed};
use crate::replay::{Next, Replay};

impl Driver {
    /// Sends the next message of `replay`, or adds it to the next `Progress`. Keeps the replay unless it is finished.
    pub(crate) fn replay(
        &mut self,
        mut replay: Box<Replay>,
        connection: &mut Connection,
        out: &mut BytesMut,
        replayed: &mut Replayed,
    ) -> Result<Collected, StoreError> {
        // A snapshot that a client does not read would hold old data without any use.
        let is_blocked =
            (replay.needs_snapshot() && !connection.can_deliver(QoS::AtLeastOnce)) || !self.replays.may_send();
        if is_blocked || replay.put_back_qos().is_some_and(|qos| !connection.can_deliver(qos)) {
            self.replays.current = Some(replay);
            return Ok(Collected::Blocked);
        }
        if replay.needs_snapshot() && self.recording == Recording::SharedExactlyOnce {
            self.start_over(replay);
            return Ok(Collected::More);
        }
        if replay.needs_snapshot() {
            replay.read_from(self.context.state.snapshot());
        }
        let collected = match replay.next(self.outbox.client_id(), self.outbox.access())? {
            Next::Yield => Collected::Yield,
            Next::Finished(filter) => {
                if self.recording == Recording::All {
                    self.next.grow(filter.as_str().len());
                    replayed.insert(SubscriptionFilter::Plain(filter), None);
                }
                Collected::More
            }
            Next::Done => {
                match (replay.marker(), self.recording) {
                    (None, _) => {}
                    (Some(marker), Recording::All) => self.next.messages.push(Outgoing::Marker(marker)),
                    (Some(marker), Recording::SharedExactlyOnce) => marker.send(connection, out),
                }
                return Ok(Collected::More);
            }
            Next::Message(message, filter, reset) => {
                let qos = message.qos().min(filter.qos);
                if !message.is_replayed_to(connection) && matches!(filter.from, ReplayFrom::Topics { .. }) {
                    replay.advance();
                    Collected::More
                } else if !connection.can_deliver(qos)
                    || !self
                        .room
                        .admit(message.bytes(), self.conditions.as_ref().map(|_| self.outbox.access()))
                {
                    replay.put_back(qos);
                    Collected::Blocked
                } else if let Some(conditions) = &mut self.conditions
                    && !conditions.admit(&filter.filter, message)
                {
                    replay.advance();
                    Collected::More
                } else if self.recording == Recording::All {
                    self.record_retained(&mut replay, qos, connection, replayed);
                    Collected::More
                } else {
                    let before = out.len();
                    let log_time_us = || self.context.state.log_time_us();
                    let outgoing = message.outgoing(qos, true, filter.subscription_id.as_slice(), log_time_us);
                    // An expired message is not sent [MQTT-3.3.2-5].
                    if let Some(outgoing) = outgoing {
                        let _ = send_retained(outgoing, reset, |message| connection.deliver(message, out));
                    } else if matches!(filter.from, ReplayFrom::Changes { .. }) {
                        message.send_expired(true, filter.subscription_id.as_slice(), connection, out);
                    }
                    replay.advance();
                    self.replays.sent(out.len() - before);
                    Collected::More
                }
            }
        };
        self.replays.current = Some(replay);
        Ok(collected)
    }

    /// Adds the next message of `replay` to the next `Progress`.
    fn record_retained(&mut self, replay: &mut Replay, qos: QoS, connection: &mut Connection, replayed: &mut Replayed) {
        let reset = replay.reset();
        let subscription_id = replay.subscription_id();
        let Some((message, filter, from)) = replay.take() else {
            return;
        };
        let is_change = matches!(from, ReplayFrom::Changes { .. });
        replayed.insert(filter, Some(from));
        let delivery = Delivery {
            message: Arc::new(message),
            qos,
            retain: true,
            subscription_ids: subscription_id.into_iter().collect(),
            shared: false,
            latest: false,
        };
        let log_time_us = || self.context.state.log_time_us();
        if delivery.message.outgoing(qos, true, &[], log_time_us).is_none() {
            if is_change {
                self.next.push_expired(connection, delivery);
            }
            return;
        }
        self.next.grow(delivery.message.bytes());
        self.replays.sent(delivery.message.bytes());
        let packet_id = delivery.message.position().and_then(|_| connection.reserve(qos));
        self.next.put_in_flight(&delivery, packet_id);
        self.next.messages.push(Outgoing::Retained {
            delivery,
            packet_id,
            reset,
        });
    }

    /// Restarts `expired` with a newer snapshot, at a new position in the outbox.
    fn start_over(&mut self, mut expired: Box<Replay>) {
        let number = self.replays.next_number();
        let context = Arc::clone(&self.context);
        // The subscriptions exist already, possibly with newer options, so none are passed.
        let snapshot = context
            .broker
            .subscribe(&self.outbox, number, [], || context.state.snapshot());
        expired.restart(snapshot);
        self.replays.insert(number, expired);
    }
}
