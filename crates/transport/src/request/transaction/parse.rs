//! The JSON of a transaction as a command. Errors name the condition or operation.

use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::problem::ProblemKind;
use banyan_api::publish::Publish;
use banyan_api::record::Payload;
use banyan_api::transaction::{self as api, OPERATIONS_MAX, Order};
use banyan_api::write::DELETE_FILTER_LIMIT_DEFAULT;
use banyan_core::command::{
    Condition, Delete, DeleteFilter, Expectation, ListStep, Operation, Put, Step, Test, Transaction,
};
use banyan_core::limits::{DELETE_FILTER_TOPICS_MAX, FILTERS_PER_PACKET_MAX};
use banyan_core::metadata::Metadata;
use banyan_core::store::Direction;
use banyan_core::timestamp::Author;
use banyan_core::topic::{TopicFilter, TopicName};

use super::answer::Layout;
use crate::request::failure::{Failure, too_large};
use crate::request::message::{self, payload_bytes, refuse_reserved, time_us};
use crate::request::{Requester, json_text, names, patch, refuse_array, unmarked};

/// The indexes of the deletes by filter that may be cut short, in `then` and in `else`.
pub(super) type Partial = [Vec<usize>; 2];

pub(super) fn transaction(requester: &Requester, body: &[u8]) -> Result<(Transaction, Layout, Partial), Failure> {
    let body = unmarked(body);
    refuse_array(body)?;
    let request: api::Transaction = serde_json::from_str(json_text(body)?).map_err(|error| invalid(&error))?;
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
        tests.extend(tests_of(condition, requester.service.now_us()).map_err(|failure| failure.at("if", index))?);
    }
    let mut layout = Layout::new(&request.then, &request.otherwise);
    let partial = [&request.then, &request.otherwise].map(|operations| {
        let is_partial =
            |index: &usize| matches!(operations.get(*index), Some(api::Operation::Delete(delete)) if delete.partial);
        (0..operations.len()).filter(is_partial).collect()
    });
    let transaction = Transaction {
        tests,
        then: branch(requester, "then", request.then, &mut layout)?,
        otherwise: branch(requester, "else", request.otherwise, &mut layout)?,
    };
    let bytes_max = requester.packet_bytes_max as usize;
    match transaction.content_bytes() <= bytes_max {
        true => Ok((transaction, layout, partial)),
        false => Err(too_large(bytes_max)),
    }
}

fn tests_of(condition: api::Condition, now_us: u64) -> Result<Vec<Test>, Failure> {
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
        time_us(
            "timestamp_before",
            condition.timestamp_before.as_deref(),
            Author::Client,
            now_us,
        )?
        .map(Expectation::TimestampBefore),
        time_us(
            "timestamp_after",
            condition.timestamp_after.as_deref(),
            Author::Client,
            now_us,
        )?
        .map(Expectation::TimestampAfter),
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

fn equality(expected: api::Expected) -> Result<Expectation, Failure> {
    let payload = Payload::try_from(expected).map_err(Failure::body)?;
    payload_bytes(&payload).map(match payload.json {
        Some(_) => Expectation::Json,
        None => Expectation::Payload,
    })
}

fn branch(
    requester: &Requester,
    name: &str,
    operations: Vec<api::Operation>,
    layout: &mut Layout,
) -> Result<Vec<Step>, Failure> {
    let mut steps = Vec::new();
    for (index, operation) in operations.into_iter().enumerate() {
        let mut ignored = Vec::new();
        let step = step(requester, operation, &mut ignored).map_err(|failure| failure.at(name, index))?;
        for member in ignored {
            layout.ignore(format!("{name}[{index}].{member}"));
        }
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

/// Advice for a condition or a timestamp in an operation, which cannot fail or lose by itself.
const ONLY_IN_IF: &str = r#"The operations of a transaction have no conditions and no timestamp. Write them into "if", as revision, absent, present or timestamp_before, or use POST /v1/publish."#;

/// Whether the unknown member `name` is a condition or a timestamp elsewhere.
fn belongs_in_if(name: &str) -> bool {
    let meant = names::meant_member(name).unwrap_or_default();
    meant.starts_with("if_") || meant.starts_with("timestamp")
}

fn invalid(error: &serde_json::Error) -> Failure {
    let text = error.to_string();
    let unknown = text
        .strip_prefix("unknown field `")
        .and_then(|rest| rest.split('`').next());
    match unknown.is_some_and(belongs_in_if) {
        true => Failure::body(format!("Invalid transaction: {text}. {ONLY_IN_IF}")),
        false => Failure::body(format!("Invalid transaction: {text}.")),
    }
}

/// The put, delete or event of `request`. Adds the names that have no effect to `ignored`.
fn message(
    requester: &Requester,
    request: api::MessageOperation,
    is_put: bool,
    ignored: &mut Vec<String>,
) -> Result<Operation, Failure> {
    let mut message = Publish::try_from(request).map_err(Failure::body)?;
    message.retain |= is_put;
    if let Some(name) = message.unknown.first() {
        let advice = match names::meant_member(name) {
            _ if belongs_in_if(name) => ONLY_IN_IF.to_owned(),
            Some("write_id") => {
                "Send the whole transaction with Idempotency-Key, over MQTT with banyan-write-id.".to_owned()
            }
            Some(member) => format!("Write `{member}`."),
            None => "Remove it.".to_owned(),
        };
        let name = names::shortened(name);
        return Err(Failure::body(format!("unknown field `{name}`. {advice}")));
    }
    let translated = message::translate(requester, &message, Some(requester.service.control_names()))?;
    if let Operation::Put(Put {
        timestamp_us,
        condition,
        ..
    })
    | Operation::Delete(Delete {
        timestamp_us,
        condition,
        ..
    }) = &translated.operation
        && (timestamp_us.is_some() || *condition != Condition::None)
    {
        return Err(Failure::body(format!("user_properties: {ONLY_IN_IF}")));
    }
    ignored.extend(translated.ignored);
    ignored.extend(translated.write_id.map(|_| "write-id".to_owned()));
    Ok(translated.operation)
}

fn step(requester: &Requester, operation: api::Operation, ignored: &mut Vec<String>) -> Result<Step, Failure> {
    match operation {
        api::Operation::Put(put) => match message(requester, put, true, ignored)? {
            put @ Operation::Put(_) => Ok(Step::Write(put)),
            _ => Err(Failure::new(
                ProblemKind::EmptyPayload,
                "Send at least one byte, or delete the topic.",
            )),
        },
        api::Operation::Publish(publish) => message(requester, publish, false, ignored).map(Step::Write),
        api::Operation::Patch(request) => {
            let topic = TopicName::parse(&request.topic)?;
            refuse_reserved(&requester.service, &topic)?;
            let changes = request.json.get().to_owned().into();
            patch::step(requester, topic, changes, request.expiry_s, request.create).map(Step::Patch)
        }
        api::Operation::Delete(request) => delete(requester, &request).map(Step::Write),
        api::Operation::Get(get) => Ok(Step::Get(TopicName::parse(&get.topic)?)),
        api::Operation::List(request) => list(requester, &request).map(Step::List),
    }
}

fn delete(requester: &Requester, request: &api::DeleteOperation) -> Result<Operation, Failure> {
    let publisher = requester.publisher.clone();
    match (&request.topic, &request.filter, request.limit) {
        (Some(topic), None, None) if !request.partial => {
            let topic = TopicName::parse(topic)?;
            refuse_reserved(&requester.service, &topic)?;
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
            found: None,
        })),
        _ => Err(Failure::body(
            "Give either topic, or filter with an optional limit and partial.",
        )),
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
        found: None,
    })
}

fn limit(limit: u32, max: u32) -> Result<u32, Failure> {
    match (1..=max).contains(&limit) {
        true => Ok(limit),
        false => Err(Failure::body(format!("limit: write 1 to {max}."))),
    }
}
