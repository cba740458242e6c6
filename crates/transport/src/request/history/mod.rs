//! `GET /v1/history` and `$db/history`: from the parameters to pages of earlier values.

mod parameters;
mod steps;

use std::sync::Arc;

use banyan_api::list::LIMIT_DEFAULT;
use banyan_api::past::PastPage;
use banyan_api::problem::ProblemKind;
use banyan_budget::Permit;
use banyan_core::security::Action;
use banyan_runtime::blocking;
use banyan_service::Consistency;
use banyan_service::read::lists::ListError;
use banyan_service::read::past::{PageStart, Report, Values};

use self::parameters::{Parameters, SELECTING};
use super::failure::Failure;
use super::query::Query;
use super::{Requester, unmarked};

/// The parameters besides those that select values.
const PRESENTING: [&str; 8] = [
    "limit",
    "cursor",
    "preview",
    "details",
    "qos",
    "json",
    "consistency",
    "at_least",
];
/// Largest request over MQTT, bytes: as that of the headers of HTTP.
const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// A list of earlier values that is being read.
pub(crate) struct Pages {
    requester: Requester,
    parameters: Parameters,
    values: Arc<Values>,
    pub(crate) place: Option<PageStart>,
}

pub(crate) fn parameter_names() -> Vec<&'static str> {
    [&SELECTING[..], &PRESENTING].concat()
}

/// One page of at most `bytes_max` bytes, for the parameters in the JSON object `request`.
pub(crate) async fn answer_request(
    requester: &Requester,
    request: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, Failure> {
    let members = (request.len() <= REQUEST_BYTES_MAX)
        .then(|| serde_json::from_slice(unmarked(request)).ok())
        .flatten();
    let members = members.ok_or_else(|| {
        Failure::body(r#"Write the parameters as a JSON object of at most 64 KiB, such as {"topic":"a/b"}."#)
    })?;
    let query = Query::of_json(&members, &parameter_names())?;
    let mut limit = query.limit(false)?.unwrap_or(LIMIT_DEFAULT);
    let pages = Pages::begin(requester.clone(), &query).await?;
    let mut permit = requester.service.budgets().pages.take_soon(&requester.access).await?;
    while limit > 0 {
        let page;
        (page, _, permit) = pages.read(permit, limit, bytes_max / 2).await?;
        limit = row_count(&page) / 2;
        let answer = blocking::run_in_background(move || serde_json::to_vec(&page).unwrap_or_default()).await;
        if answer.len() <= bytes_max {
            return Ok(answer);
        }
    }
    Err(Failure::new(
        ProblemKind::PayloadTooLarge,
        "The next value does not fit into a packet. Cut it with `preview`, or use HTTP.",
    ))
}

pub(crate) fn row_count(page: &PastPage) -> usize {
    page.steps.as_ref().map_or(page.items.len(), Vec::len)
}

impl Pages {
    pub(crate) async fn begin(requester: Requester, query: &Query) -> Result<Self, Failure> {
        let Requester { service, access, .. } = &requester;
        let (parameters, mut selection, place) = Parameters::parse(query, &requester).await?;
        let has_values = parameters.has_values()?;
        let required = match query.topic("topic")? {
            Some(topic) => access.require_topic(Action::Read, &topic),
            None => access.require_part_of(&selection.filter),
        };
        required.map_err(|refused| Failure::refused(access, &refused))?;
        let consistency = place
            .as_ref()
            .map_or(query.consistency()?, |_| Consistency::AtLeast(selection.until));
        let snapshot = service.reader().read(consistency).await?;
        service.budgets().space_out_read(&requester.access).await;
        selection.until = selection.until.min(snapshot.revision);
        let readable = access.readable(Some(&selection.filter));
        let values = Values {
            past: snapshot.past(readable.filters())?,
            shown: query.shown(has_values)?,
            readable,
            selection,
        };
        Ok(Self {
            requester,
            parameters,
            values: Arc::new(values),
            place,
        })
    }

    pub(crate) fn values(&self) -> &Values {
        &self.values
    }

    /// Reads the page at the present place with a `permit` for pages. A long report lets others have that between its turns.
    pub(crate) async fn read(
        &self,
        mut permit: Permit,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<(PastPage, Option<PageStart>, Permit), Failure> {
        let (values, place) = (Arc::clone(&self.values), self.place.clone());
        let (mut page, next) = match values.selection.steps.clone() {
            None => blocking::run_in_background(move || values.page(place.as_ref(), rows_max, bytes_max)).await?,
            Some(steps) => {
                let begin = move || Report::begin(values, steps, place, rows_max, bytes_max);
                let mut report = blocking::run_in_background(begin).await?;
                loop {
                    let is_complete;
                    // The thread holds the permit, because it continues if the client disconnects.
                    (is_complete, report, permit) =
                        blocking::run_in_background(move || (report.work(), report, permit)).await;
                    if is_complete? {
                        break blocking::run_in_background(move || report.finish()).await;
                    }
                    drop(permit);
                    permit = (self.requester.service.budgets().pages)
                        .take(&self.requester.access)
                        .await;
                }
            }
        };
        let first_horizon = self.values.selection.first_horizon.unwrap_or(page.horizon.revision);
        page.next = next
            .as_ref()
            .map(|place| self.parameters.cursor(page.revision, first_horizon, place));
        match self.requester.access.readable(Some(&self.values.selection.filter)) == self.values.readable {
            true => Ok((page, next, permit)),
            false => Err(ListError::RulesChanged.into()),
        }
    }
}
