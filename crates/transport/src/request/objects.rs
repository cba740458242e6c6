//! The parameters of a query of objects, and the start of a live one.

use std::sync::Arc;

use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::object::{ObjectUpdate, QueryFailed};
use banyan_core::store::Direction;
use banyan_core::topic::TopicFilter;
use banyan_document::Parameters;
use banyan_document::query::{self, Field, Goal, Order, Selection};
use banyan_runtime::blocking;
use banyan_security::Access;
use banyan_service::Service;
use banyan_service::objects::Roots;
use banyan_service::objects::live::LiveQuery;

use super::failure::Failure;
use super::query::Query;

/// An update with more elements or bytes than this is encoded in the background.
const INLINE_MAX: (usize, usize) = (200, 64 * 1024);

pub(crate) fn roots(filter: Option<TopicFilter>) -> Result<Roots, Failure> {
    let advice = "write the roots of the objects without `#` and in at most 1,022 bytes, such as fleet/+/+.";
    filter
        .and_then(Roots::of)
        .ok_or_else(|| Failure::parameter("filter", advice))
}

pub(crate) async fn question(service: &Service, access: &Access, query: &Query) -> Result<query::Query, Failure> {
    let (goal, mut selection) = (goal(query)?, Selection::default());
    for path in query.all("select") {
        selection.add(path).map_err(|advice| mistake("select", &advice))?;
    }
    let parameters = query.get("params").map(Parameters::parse).transpose();
    let parameters = parameters
        .map_err(|advice| mistake("params", &advice))?
        .unwrap_or_default();
    let condition = match query.get("where") {
        Some(text) => Some(service.budgets().conditions.parse_of_query(text, access).await?),
        None => None,
    };
    query::Query::new(condition, selection, goal, &parameters).map_err(|advice| mistake("params", &advice))
}

/// Starts a live query. This node must have applied `revision_min`.
pub(crate) async fn follow(
    service: &Service,
    access: &Arc<Access>,
    query: &Query,
    revision_min: u64,
) -> Result<LiveQuery, Failure> {
    let of_moments = ["cursor", "as_of", "as_of_time"];
    refuse(
        query,
        &of_moments,
        "cannot be combined with feed, which follows the present.",
    )?;
    let roots = roots(query.filter()?)?;
    if roots.listing().selects_node_topics() {
        return Err(mistake(
            "filter",
            "a query cannot follow $SYS; subscribe to those topics",
        ));
    }
    let question = Arc::new(question(service, access, query).await?);
    LiveQuery::new(
        service.objects(),
        access,
        roots,
        (question, query.bytes()),
        revision_min,
    )
    .map_err(|error| Failure::of_query(access, error))
}

/// The next message of `live` as JSON, or the reason for its end.
pub(crate) async fn next_update(
    live: &mut LiveQuery,
    access: &Access,
    is_heartbeat_due: impl Fn() -> bool,
) -> Result<Vec<u8>, Failure> {
    let update = live.next(is_heartbeat_due).await;
    let update = update.map_err(|error| Failure::of_query(access, error))?;
    let encode = |update: &ObjectUpdate| serde_json::to_vec(update).unwrap_or_default();
    let count = update.items.len() + update.groups.as_ref().map_or(0, Vec::len);
    let bytes: usize = update.items.iter().map(|item| item.json.get().len()).sum();
    Ok(match count <= INLINE_MAX.0 && bytes <= INLINE_MAX.1 {
        true => encode(&update),
        false => blocking::run_in_background(move || encode(&update)).await,
    })
}

/// The last message of a query that has failed, as JSON.
pub(crate) fn failed(failure: Failure) -> Vec<u8> {
    let error = failure.into_problem();
    serde_json::to_vec(&QueryFailed { error }).unwrap_or_default()
}

fn goal(query: &Query) -> Result<Goal, Failure> {
    let field = |name| {
        query
            .get(name)
            .map(Field::parse)
            .transpose()
            .map_err(|advice| mistake(name, &advice))
    };
    let (by, total, is_count) = (field("group_by")?, field("total")?, query.flag("count", false)?);
    if is_count || by.is_some() || total.is_some() {
        let of_items = ["cursor", "order_by", "order", "after", "limit", "select"];
        refuse(query, &of_items, "cannot be combined with count, group_by or total.")?;
        let is_grouped = by.is_some() || total.is_some();
        return Ok(if is_grouped {
            Goal::Groups { by, total }
        } else {
            Goal::Count
        });
    }
    let limit = query.number_up_to("limit", LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let order = order(query)?;
    match ["order_by", "after"].into_iter().find(|name| query.get(name).is_some()) {
        Some(name) => {
            let advice = format!("cannot be combined with {name}; pass the `after` of an answer as after.");
            refuse(query, &["cursor"], &advice).map(|()| Goal::Ordered { order, limit })
        }
        None => Ok(Goal::Page { limit }),
    }
}

fn order(query: &Query) -> Result<Order, Failure> {
    let (texts, directions) = (Vec::from_iter(query.all("order_by")), query.directions()?);
    if texts.is_empty() && directions.contains(&Direction::Descending) {
        return Err(mistake("order", "add order_by, such as order_by=topic"));
    }
    if directions.len() > 1 && directions.len() != texts.len() {
        return Err(mistake("order", "give it once, or once for each order_by"));
    }
    let mut order = Order::default();
    for (place, text) in texts.into_iter().enumerate() {
        let is_descending = directions.get(place).or(directions.first()) == Some(&Direction::Descending);
        let longer = Field::parse(text).and_then(|field| order.then_by(field, is_descending));
        order = longer.map_err(|advice| mistake("order_by", &advice))?;
    }
    match query.get("after") {
        Some(position) => order.after(position).map_err(|advice| mistake("after", &advice)),
        None => Ok(order),
    }
}

pub(crate) fn mistake(parameter: &str, advice: &str) -> Failure {
    Failure::parameter(parameter, format_args!("{advice}."))
}

fn refuse(query: &Query, names: &[&str], advice: &str) -> Result<(), Failure> {
    match names.iter().find(|name| query.get(name).is_some()) {
        Some(name) => Err(Failure::parameter(name, advice)),
        None => Ok(()),
    }
}
