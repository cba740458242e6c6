//! Transactions as request and response (§4.10): a PUBLISH to `$db/txn` has the body of `POST /v1/transactions`. One to
//! `$db/history` has the parameters of `GET /v1/history`.
//!
//! The answer, or the problem, is written to the same connection, under the Response Topic. It is not published, so it needs neither
//! a subscription nor a right, and no other client can get it. It has QoS 0 and precedes the acknowledgement: a client that has
//! missed the answer has missed that too, and repeats the request.

use std::sync::Arc;

use banyan_api::PROBLEM_JSON;
use banyan_core::command::{Event, Sender, Transaction};
use banyan_core::control::{self, Control};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::state::Outcome;
use banyan_core::topic::{SubscriptionFilter, TopicName};
use banyan_mqtt::connection::deliver::OutgoingMessage;
use banyan_mqtt::connection::{HISTORY_TOPIC, ProposeResult, Token};
use banyan_mqtt::packet::QoS;
use banyan_security::{Permissions, Refused};
use banyan_service::ProposeError;
use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::task::Task;
use super::write_id;
use crate::request::audit::{Audit, Route};
use crate::request::failure::Failure;
use crate::request::history::answer_request;
use crate::request::transaction::Layout;
use crate::request::{Requester, record_bytes_max, transaction};

/// Resolves when the request can be acknowledged.
pub(super) type RunningTransaction = BoxFuture<'static, (Token, Served)>;

/// The acknowledgement of a request, and its response if it has one.
type Served = Result<(ProposeResult, Option<Response>), ProposeError>;

/// The answer to a request, or its problem.
pub(super) struct Response {
    topic: TopicName,
    payload: Bytes,
    metadata: Metadata,
}

impl Task {
    pub(super) fn begin_transaction(&mut self, token: Token, sender: Sender, request: Event) {
        let requester = Requester {
            service: self.service.clone(),
            access: Arc::clone(&self.access),
            publisher: request.publisher.clone(),
            audit: Some(Audit::new(&self.access, Route::Mqtt(request.publisher.clone()))),
            packet_bytes_max: self.settings.connection.packet_bytes_max,
        };
        let response_bytes_max = record_bytes_max(
            requester
                .packet_bytes_max
                .min(self.connection.client_packet_bytes_max()),
        );
        self.transaction = Some(Box::pin(async move {
            (token, serve(&requester, sender, &request, response_bytes_max).await)
        }));
    }

    pub(super) fn end_transaction(&mut self, token: Token, ended: Served) {
        (self.transaction, self.events_after) = (None, None);
        self.keep_rate();
        match ended {
            Ok((result, response)) => {
                if let Some(response) = response {
                    self.respond(&response);
                }
                self.connection.on_outcome(token, result, &mut self.effects);
            }
            Err(error) => self.on_outcome(token, Err(error)),
        }
    }

    fn respond(&mut self, response: &Response) {
        // The request may have waited while the client lost its access.
        if matches!(self.access.permissions(), Permissions::Ended(_)) {
            return;
        }
        // Some libraries find the receiver of a message by these.
        let subscription_ids = Vec::from_iter(self.connection.subscriptions().filter_map(|(filter, subscription)| {
            let matches = matches!(filter, SubscriptionFilter::Plain(filter) if filter.matches(&response.topic));
            subscription.subscription_id.filter(|_| matches)
        }));
        let message = OutgoingMessage {
            topic: &response.topic,
            payload: &response.payload,
            metadata: &response.metadata,
            qos: QoS::AtMostOnce,
            retain: false,
            subscription_ids: &subscription_ids,
            message_expiry_s: None,
            annotations: None,
            logged: None,
            user_properties: &[],
            templates: None,
        };
        // Flush pending packets first to preserve their order.
        self.carry_out();
        self.connection.deliver(&message, &mut self.write.bytes);
    }
}

/// The fields of a response that its request determines.
struct ResponseFields {
    topic: TopicName,
    of_answer: Metadata,
    of_problem: Metadata,
}

impl ResponseFields {
    fn of(request: &Metadata) -> Result<Self, String> {
        let topic = request.response_topic().and_then(|topic| TopicName::parse(topic).ok());
        let metadata = |content_type| {
            let mut builder = MetadataBuilder::new();
            if let Some(data) = request.correlation_data() {
                builder.correlation_data(data);
            }
            builder
                .content_type(content_type)
                .build()
                .map_err(|error| format!("correlation-data-invalid: {error}"))
        };
        Ok(Self {
            topic: topic.ok_or("response-topic-invalid: a request needs a topic name as its Response Topic")?,
            of_answer: metadata("application/json")?,
            of_problem: metadata(PROBLEM_JSON)?,
        })
    }
}

/// Checks the transaction, and the control properties that apply only to values.
async fn prepare(requester: &Requester, request: &Event) -> Result<(Transaction, Layout), Failure> {
    let names = requester.service.control_names();
    let mut has_timestamp = false;
    for (name, _) in request.metadata.user_properties() {
        let control = names.meaning(name).or_else(|| names.bare_condition(name));
        if control.is_some_and(Control::is_condition) {
            return Err(Failure::body(format!(
                r#"The user property {name} does not apply to a transaction. Write the condition into "if"."#
            )));
        }
        has_timestamp |= control == Some(Control::Timestamp);
    }
    let (transaction, mut layout) = transaction::prepare(requester, &request.payload).await?;
    if has_timestamp {
        layout.ignore(Control::Timestamp.name().to_owned());
    }
    Ok((transaction, layout))
}

async fn serve(requester: &Requester, sender: Sender, request: &Event, response_bytes_max: u32) -> Served {
    let access = &requester.access;
    if let Err(error) = control::refuse_sequence(&request.metadata) {
        return Ok((ProposeResult::Invalid(error.to_string()), None));
    }
    let fields = match ResponseFields::of(&request.metadata) {
        Ok(fields) => fields,
        Err(reason) => return Ok((ProposeResult::Invalid(reason), None)),
    };
    let room = (response_bytes_max as usize).saturating_sub(fields.topic.len() + fields.of_problem.as_bytes().len());
    let prepared = match request.topic.as_bytes() == HISTORY_TOPIC {
        true => None,
        false => Some(prepare(requester, request).await),
    };
    let answered = match prepared {
        None => answer_request(requester, &request.payload, room)
            .await
            .map(|answer| (answer, ProposeResult::Answered)),
        Some(Err(failure)) => Err(failure),
        Some(Ok((transaction, layout))) => {
            match transaction::commit(
                requester,
                transaction,
                Some(sender),
                write_id::of_transaction(requester, request),
            )
            .await
            {
                Ok(outcome @ (Outcome::Fenced | Outcome::Duplicate)) => {
                    return Ok((ProposeResult::Outcome(outcome), None));
                }
                Ok(outcome) => layout
                    .answer(access, &outcome, room)
                    .map(|answer| (answer, ProposeResult::Outcome(outcome))),
                Err(error @ (ProposeError::Full(_) | ProposeError::Refused(Refused::Denied(_)))) => {
                    Err(Failure::not_written(access, error))
                }
                Err(error) => return Err(error),
            }
        }
    };
    let (payload, metadata, result) = match answered {
        Ok((answer, result)) => (answer, fields.of_answer, result),
        Err(failure) => (
            failure.into_json_within(room),
            fields.of_problem,
            ProposeResult::Answered,
        ),
    };
    let response = Response {
        topic: fields.topic,
        payload: payload.into(),
        metadata,
    };
    Ok((result, Some(response)))
}
