//! The JSON of a transaction as a command. Errors name the condition or operation.

use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::problem::ProblemKind;
use banyan_api::publish::Publish;
use banyan_api::record::Payload;
use banyan_api::transaction::{self as api, OPERATIONS_MAX, Order};
use banyan_api::write::DELETE_FILTER_LIMIT_DEFAULT;
use banyan_core::command::{
    Condition, Delete, DeleteFilter, Expectation, ListStep, Operation, Patch, Step, Test, Transaction,
};
use banyan_core::limits::{DELETE_FILTER_TOPICS_MAX, FILTERS_PER_PACKET_MAX};
use banyan_core::metadata::Metadata;
use banyan_core::store::Direction;
use banyan_core::timestamp::parse_timestamp_us;
use banyan_core::topic::{TopicFilter, TopicName};
use bytes::Bytes;
use serde_json::value::RawValue;

use super::answer::Layout;
use crate::request::failure::{Failure, too_large};
use crate::request::message::{self, payload_bytes, refuse_reserved};
use crate::request::{Requester, json_text, record_bytes_max};

pub(super) fn transaction(requester: &Requester, body: &[u8]) -> Result<(Transaction, Layout), Failure> {
    let request: api::Transaction = serde_json::from_str(json_text(body)?)
        .map_err(|error| Failure::body(format!("Invalid transaction: {error}.")))?;
    let count = request
        .conditions
        .len()
        .max(request.then.len() + request.otherwise.len());
    if count == 0 {
        return Err(Failure::body(
            r#"The transaction is empty. Write {"if":[…],"then":[…],"else":[…]}."#,
        ));
    }
    if count > OPERATIONS_MAX {
        return Err(Failure::body(format!(
            "A transaction has at most {OPERATIONS_MAX} conditions and {OPERATIONS_MAX} operations. Split it."
        )));
    }
    let mut tests = Vec::new();
    for (index, condition) in request.conditions.into_iter().enumerate() {
        tests.extend(tests_of(condition).map_err(|failure| failure.at("if", index))?);
    }
    let layout = Layout::new(&request.then, &request.otherwise);
    let transaction = Transaction {
        tests,
        then: branch(requester, "then", request.then)?,
        otherwise: branch(requester, "else", request.otherwise)?,
    };
    let bytes_max = requester.packet_bytes_max as usize;
    match transaction.content_bytes() <= bytes_max {
        true => Ok((transaction, layout)),
        false => Err(too_large(bytes_max)),
    }
}

fn tests_of(condition: api::Condition) -> Result<Vec<Test>, Failure> {
    let topic = TopicName::parse(&condition.topic)?;
    let presence = |is_present| {
        if is_present {
            Expectation::Present
        } else {
            Expectation::Revision(0)
        }
    };
    let expectations = [
        condition.revision.map(Expectation::Revision),
        condition.present.map(presence),
        condition.absent.map(|is_absent| presence(!is_absent)),
        time_us(condition.timestamp_before.as_deref())?.map(Expectation::TimestampBefore),
        time_us(condition.timestamp_after.as_deref())?.map(Expectation::TimestampAfter),
        condition.equals.map(equality).transpose()?,
    ];
    if expectations.iter().all(Option::is_none) {
        return Err(Failure::body(
            "Add one of revision, absent, present, equals, timestamp_before and timestamp_after.",
        ));
    }
    Ok(expectations
        .into_iter()
        .flatten()
        .map(|expects| Test {
            topic: topic.clone(),
            expects,
        })
        .collect())
}

fn time_us(number: Option<&RawValue>) -> Result<Option<u64>, Failure> {
    match number.map(|number| parse_timestamp_us(number.get())) {
        None => Ok(None),
        Some(Ok(Some(time_us))) => Ok(Some(time_us)),
        Some(_) => Err(Failure::body(
            "Write the timestamp as Unix time, such as 1490347944.893743 or 1490347944893743.",
        )),
    }
}

fn equality(expected: api::Expected) -> Result<Expectation, Failure> {
    let payload = Payload::try_from(expected).map_err(Failure::body)?;
    payload_bytes(&payload).map(match payload.json {
        Some(_) => Expectation::Json,
        None => Expectation::Payload,
    })
}

fn branch(requester: &Requester, name: &str, operations: Vec<api::Operation>) -> Result<Vec<Step>, Failure> {
    let mut steps = Vec::new();
    for (index, operation) in operations.into_iter().enumerate() {
        let step = step(requester, operation).map_err(|failure| failure.at(name, index))?;
        if let Step::Patch(patch) = &step
            && steps.iter().any(|earlier| changes(earlier, &patch.topic))
        {
            let detail = "An earlier operation changes the topic of this patch. Combine the two.";
            return Err(Failure::body(detail).at(name, index));
        }
        steps.push(step);
    }
    Ok(steps)
}

fn changes(step: &Step, topic: &TopicName) -> bool {
    match step {
        Step::Write(Operation::Put(put)) => put.topic == *topic,
        Step::Write(Operation::Delete(delete)) => delete.topic == *topic,
        Step::Write(Operation::DeleteFilter(delete)) => delete.filter.matches(topic),
        Step::Patch(patch) => patch.topic == *topic,
        Step::Write(_) | Step::Get(_) | Step::List(_) => false,
    }
}

fn step(requester: &Requester, operation: api::Operation) -> Result<Step, Failure> {
    match operation {
        api::Operation::Put(put) => {
            let mut message = Publish::try_from(put).map_err(Failure::body)?;
            message.retain = true;
            match message::operation(requester, &message)? {
                put @ Operation::Put(_) => Ok(Step::Write(put)),
                _ => Err(Failure::new(
                    ProblemKind::EmptyPayload,
                    "Send at least one byte, or delete the topic.",
                )),
            }
        }
        api::Operation::Publish(publish) => {
            let message = Publish::try_from(publish).map_err(Failure::body)?;
            message::operation(requester, &message).map(Step::Write)
        }
        api::Operation::Patch(request) => {
            let topic = TopicName::parse(&request.topic)?;
            refuse_reserved(&topic)?;
            Ok(Step::Patch(patch(
                requester,
                topic,
                request.json.get().to_owned().into(),
            )))
        }
        api::Operation::Delete(request) => delete(requester, &request).map(Step::Write),
        api::Operation::Get(get) => Ok(Step::Get(TopicName::parse(&get.topic)?)),
        api::Operation::List(request) => list(requester, &request).map(Step::List),
    }
}

/// The patch of `topic` by the valid JSON `changes`.
pub(crate) fn patch(requester: &Requester, topic: TopicName, changes: Bytes) -> Patch {
    Patch {
        topic,
        changes,
        publisher: requester.publisher.clone(),
        expiry_s: None,
        qos: 1,
        bytes_max: record_bytes_max(requester.packet_bytes_max),
    }
}

fn delete(requester: &Requester, request: &api::DeleteOperation) -> Result<Operation, Failure> {
    let publisher = requester.publisher.clone();
    match (&request.topic, &request.filter, request.limit) {
        (Some(topic), None, None) => {
            let topic = TopicName::parse(topic)?;
            refuse_reserved(&topic)?;
            Ok(Operation::Delete(Delete {
                topic,
                publisher,
                timestamp_us: None,
                condition: Condition::None,
                metadata: Metadata::empty(),
                qos: 1,
                is_publish: false,
            }))
        }
        (None, Some(filter), given) => Ok(Operation::DeleteFilter(DeleteFilter {
            filter: TopicFilter::parse(filter)?,
            limit: limit(given.unwrap_or(DELETE_FILTER_LIMIT_DEFAULT), DELETE_FILTER_TOPICS_MAX)?,
            unchanged_since: None,
            publisher,
        })),
        _ => Err(Failure::body("Give either topic, or filter with an optional limit.")),
    }
}

fn list(requester: &Requester, request: &api::ListOperation) -> Result<ListStep, Failure> {
    let (access, filter) = (&requester.access, TopicFilter::parse(&request.filter)?);
    access
        .require_some(Some(&filter))
        .map_err(|refused| Failure::refused(access, &refused))?;
    let filters = access.among(&filter).unwrap_or_else(|| vec![filter]);
    if filters.len() > FILTERS_PER_PACKET_MAX {
        return Err(Failure::body("Too many rules apply to this filter. Narrow it."));
    }
    Ok(ListStep {
        filters,
        after: request.after.as_deref().map(TopicName::parse).transpose()?,
        direction: match request.order {
            Some(Order::Desc) => Direction::Descending,
            Some(Order::Asc) | None => Direction::Ascending,
        },
        limit: limit(request.limit.unwrap_or(LIMIT_DEFAULT as u32), LIMIT_MAX as u32)?,
    })
}

fn limit(limit: u32, max: u32) -> Result<u32, Failure> {
    match (1..=max).contains(&limit) {
        true => Ok(limit),
        false => Err(Failure::body(format!("limit: write 1 to {max}."))),
    }
}
