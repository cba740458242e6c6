//! Transactions as request and response (§4.10): a PUBLISH to `$db/txn` has the body of `POST /v1/transactions`. One to
//! `$db/history` has the parameters of `GET /v1/history`.
//!
//! The answer, or the problem, is an event of the requester itself to its Response Topic. The request is acknowledged after that.

use std::sync::Arc;

use banyan_api::PROBLEM_JSON;
use banyan_core::command::{Event, Operation, Sender, Transaction};
use banyan_core::control::{self, Control};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::security::Action;
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use banyan_mqtt::connection::{HISTORY_TOPIC, ProposeResult, Token};
use banyan_security::Refused;
use banyan_service::ProposeError;
use futures_util::future::BoxFuture;

use super::task::Task;
use super::write_id;
use crate::request::audit::{Audit, Route};
use crate::request::failure::Failure;
use crate::request::history::answer_request;
use crate::request::transaction::Layout;
use crate::request::{Requester, record_bytes_max, transaction};

/// Resolves when the request can be acknowledged.
pub(super) type RunningTransaction = BoxFuture<'static, (Token, Result<ProposeResult, ProposeError>)>;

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

    pub(super) fn end_transaction(&mut self, token: Token, ended: Result<ProposeResult, ProposeError>) {
        (self.transaction, self.events_after) = (None, None);
        self.keep_rate();
        match ended {
            Ok(result) => self.connection.on_outcome(token, result, &mut self.effects),
            Err(error) => self.on_outcome(token, Err(error)),
        }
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
            topic: topic
                .filter(|topic| !topic.is_reserved())
                .ok_or("response-topic-invalid: a request needs a Response Topic that does not begin with $")?,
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

async fn serve(
    requester: &Requester,
    sender: Sender,
    request: &Event,
    response_bytes_max: u32,
) -> Result<ProposeResult, ProposeError> {
    let Requester { service, access, .. } = requester;
    if let Err(error) = control::refuse_sequence(&request.metadata) {
        return Ok(ProposeResult::Invalid(error.to_string()));
    }
    let fields = match ResponseFields::of(&request.metadata) {
        Ok(fields) => fields,
        Err(reason) => return Ok(ProposeResult::Invalid(reason)),
    };
    access
        .require_topic(Action::Event, &fields.topic)
        .map_err(ProposeError::Refused)?;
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
                Ok(outcome @ (Outcome::Fenced | Outcome::Duplicate)) => return Ok(ProposeResult::Outcome(outcome)),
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
    let response = Event {
        topic: fields.topic,
        payload: payload.into(),
        metadata,
        publisher: requester.publisher.clone(),
        qos: request.qos,
        expiry_s: None,
    };
    // The transaction is decided, so it is acknowledged even if the log cannot take the response: the client must not repeat it.
    if response.qos == 0
        || service
            .writer()
            .write(access, Operation::from(response.clone()))
            .await
            .is_err()
    {
        let _ = service.events().publish(access, Event { qos: 0, ..response }, 0);
    }
    Ok(result)
}
