//! Subscriptions to `$query/NAME`: each is a live query, whose parameters are the user property `banyan-query` of its SUBSCRIBE.
//!
//! A task evaluates it, and passes one update at a time. So a slow client skips to the latest result. Updates have QoS 0, because a
//! query ends with its connection. Any failure is a last message, which stock clients show, unlike the reason string of a SUBACK.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use banyan_api::problem::ProblemKind;
use banyan_core::metadata::Metadata;
use banyan_core::topic::{SubscriptionFilter, TopicName, is_query};
use banyan_mqtt::connection::NewSubscription;
use banyan_mqtt::connection::deliver::{DeliverResult, OutgoingMessage};
use banyan_mqtt::connection::effect::SubscribeRequest;
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::tasks;
use banyan_security::Access;
use banyan_service::{Consistency, Service};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::task::{Task, WRITE_BYTES_TARGET};
use crate::request::failure::Failure;
use crate::request::objects;
use crate::request::query::Query;

#[rustfmt::skip]
const PARAMETERS: &[&str] = &[
    "filter", "where", "params", "select", "order_by", "order", "after", "limit", "count", "group_by", "total", "consistency", "at_least",
];

/// The queries of one connection.
#[derive(Default)]
pub(super) struct Queries {
    /// In the order of their turns.
    running: VecDeque<Running>,
    /// Whether the write buffer has had room since an update filled it. Other messages then had their turn.
    has_room: bool,
}

struct Running {
    topic: TopicName,
    subscription_id: Option<u32>,
    /// Its task ends when this is dropped.
    updates: mpsc::Receiver<Vec<u8>>,
}

/// The topic of `filter`, if it is that of a query.
pub(super) fn topic_of(filter: &SubscriptionFilter) -> Option<TopicName> {
    match filter {
        SubscriptionFilter::Plain(filter) if is_query(filter) => TopicName::parse(filter.as_str()).ok(),
        _ => None,
    }
}

impl Task {
    /// Starts the queries of a SUBSCRIBE. This node is as current as that requires.
    pub(super) fn start_queries(&mut self, request: &SubscribeRequest) {
        for NewSubscription {
            filter, subscription, ..
        } in &request.subscriptions
        {
            let Some(topic) = topic_of(filter) else { continue };
            self.stop_query(filter);
            let (sender, updates) = mpsc::channel(1);
            let (service, access, parameters) = (self.service.clone(), Arc::clone(&self.access), request.query.clone());
            tasks::spawn(async move {
                tokio::select! {
                    biased;
                    () = sender.closed() => {}
                    Err(failure) = run(&service, &access, parameters, &sender) => {
                        let _ = sender.send(objects::failed(failure)).await;
                    }
                }
            });
            self.queries.get_or_insert_default().running.push_back(Running {
                topic,
                subscription_id: subscription.subscription_id,
                updates,
            });
        }
    }

    pub(super) fn stop_query(&mut self, filter: &SubscriptionFilter) {
        if let (Some(queries), Some(topic)) = (&mut self.queries, topic_of(filter)) {
            queries.running.retain(|running| running.topic != topic);
        }
    }

    /// Precedes the sending of other messages.
    pub(super) fn note_room_for_queries(&mut self) {
        if let Some(queries) = &mut self.queries {
            queries.has_room |= self.write.bytes.len() < WRITE_BYTES_TARGET;
        }
    }

    /// Writes one update, if there is room. Ready if it has done anything.
    pub(super) fn poll_queries(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(queries) = self.queries.as_mut().filter(|queries| queries.has_room) else {
            return Poll::Pending;
        };
        let ready =
            queries
                .running
                .iter_mut()
                .enumerate()
                .find_map(|(at, running)| match running.updates.poll_recv(cx) {
                    Poll::Ready(update) => Some((at, update)),
                    Poll::Pending => None,
                });
        let Some((at, update)) = ready else {
            return Poll::Pending;
        };
        queries.running.rotate_left(at);
        let running = queries.running.pop_front().zip(update);
        let continues = running.and_then(|(running, update)| self.send_update(running, update));
        if let Some(queries) = &mut self.queries {
            queries.running.extend(continues);
            queries.has_room = self.write.bytes.len() < WRITE_BYTES_TARGET;
        }
        Poll::Ready(())
    }

    /// Returns the query if it continues.
    fn send_update(&mut self, running: Running, update: Vec<u8>) -> Option<Running> {
        let metadata = Metadata::of_json();
        let bytes = update.len();
        self.write.prepare();
        let mut deliver = |payload: Vec<u8>| {
            let message = OutgoingMessage {
                topic: &running.topic,
                payload: &Bytes::from(payload),
                metadata: &metadata,
                qos: QoS::AtMostOnce,
                retain: false,
                subscription_ids: running.subscription_id.as_slice(),
                message_expiry_s: None,
                annotations: None,
                logged: None,
                user_properties: &[],
                templates: None,
            };
            self.connection.deliver(&message, &mut self.write.bytes)
        };
        if deliver(update) != DeliverResult::TooLarge {
            return Some(running);
        }
        let detail = format!("An update of {bytes} bytes exceeds the client's maximum packet size. Lower the limit.");
        if deliver(objects::failed(Failure::new(ProblemKind::QueryTooLarge, detail))) == DeliverResult::TooLarge {
            self.connection.on_shutdown(
                ReasonCode::PacketTooLarge,
                "the result of a query is too large",
                &mut self.effects,
            );
            self.carry_out();
        }
        None
    }
}

async fn run(
    service: &Service,
    access: &Arc<Access>,
    parameters: Option<Box<str>>,
    sender: &mpsc::Sender<Vec<u8>>,
) -> Result<!, Failure> {
    let advice = r#"Subscribe with the user property banyan-query of MQTT 5, such as {"filter":"fleet/+/+"}."#;
    let query = Query::of_json_text(
        &parameters.ok_or_else(|| Failure::body(advice))?,
        PARAMETERS,
        &["select", "order_by", "order"],
    )?;
    let consistency = match query.consistency()? {
        at_least @ Consistency::AtLeast(_) => at_least,
        Consistency::Linearizable | Consistency::Local => Consistency::Local,
    };
    let revision = service.reader().read(consistency).await?.revision;
    let mut live = objects::follow(service, access, &query, revision).await?;
    drop(query);
    loop {
        let update = objects::next_update(&mut live, access, || false).await?;
        // The channel has room again once the connection has taken the update.
        let sending = async { sender.send(update).await.is_ok() && sender.reserve().await.is_ok() };
        if !live.while_sending(sending).await {
            std::future::pending::<()>().await;
        }
    }
}
