//! Reads a list page by page. If its cursor is lost, a new list continues after the last topic.

use banyan_api::list::ListPage;
use banyan_api::record::Record;
use banyan_core::topic::{TopicFilter, TopicName};
use serde::{Deserialize, Serialize};

use crate::client::{Call, Retrying};
use crate::commands::history::AsOf;
use crate::error::CliError;

/// The position in a list.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    cursor: Option<String>,
    last_topic: Option<String>,
    /// The lowest and the highest revision of the pages so far.
    pub(super) revisions: Option<(u64, u64)>,
    /// Whether the last page was read.
    pub(super) is_end: bool,
    /// Whether topics without a history were left out.
    #[serde(default)]
    pub(super) is_partial: bool,
}

/// The source of an export.
pub(super) struct Pages<'a> {
    pub(super) nodes: Retrying<'a>,
    pub(super) filter: &'a TopicFilter,
    pub(super) moment: &'a AsOf,
    pub(super) consistency: Option<String>,
}

impl Pages<'_> {
    /// Returns at most `limit` records after `position`, and advances it.
    pub(super) fn next(&mut self, position: &mut Position, limit: usize) -> Result<Vec<Record>, CliError> {
        let body = self.nodes.repeat(|nodes| {
            // A cursor is tried once: it depends on the node that created it.
            if let Some(cursor) = position.cursor.take()
                && let Ok(body) = nodes.send_once(&call(vec![("cursor", Some(cursor))], limit))?
            {
                return Ok(body);
            }
            let mut query = match &position.last_topic {
                None => vec![("filter", Some(self.filter.to_string()))],
                // `start` cannot be combined with `filter`.
                Some(last) => vec![("prefix", prefix(self.filter)), ("start", Some(last.clone()))],
            };
            query.push(("consistency", self.consistency.clone()));
            query.push(match (self.moment.is_given(), position.revisions) {
                // A time such as `-10m` has moved since the first page.
                (true, Some((revision, _))) => ("as_of", Some(revision.to_string())),
                _ => self.moment.parameter(),
            });
            nodes.send_once(&call(query, limit))?.map_err(CliError::from)
        })?;
        let ListPage {
            revision,
            mut items,
            next,
            partial,
            ..
        } = serde_json::from_slice(&body)?;
        let last_topic = items.last().map(|record| record.topic.clone());
        items.retain(|record| {
            Some(&record.topic) != position.last_topic.as_ref()
                && TopicName::parse(&record.topic).is_ok_and(|topic| self.filter.matches(&topic))
        });
        let (lowest, highest) = position.revisions.unwrap_or((revision, revision));
        *position = Position {
            is_end: next.is_none(),
            // A list that continues by prefix covers more than the filter, so only the first page decides.
            is_partial: position.is_partial || (partial && position.revisions.is_none()),
            cursor: next,
            last_topic: last_topic.or(position.last_topic.take()),
            revisions: Some((lowest.min(revision), highest.max(revision))),
        };
        Ok(items)
    }
}

fn call(mut query: Vec<(&'static str, Option<String>)>, limit: usize) -> Call<'static> {
    query.extend([
        ("limit", Some(limit.to_string())),
        ("details", Some("true".to_owned())),
        ("json", Some("false".to_owned())),
    ]);
    Call {
        path: "/v1/topics",
        query,
        ..Call::default()
    }
}

/// The levels of `filter` before its first wildcard.
fn prefix(filter: &TopicFilter) -> Option<String> {
    let levels = filter
        .as_str()
        .split('/')
        .take_while(|level| !matches!(*level, "+" | "#"));
    Some(levels.collect::<Vec<_>>().join("/")).filter(|prefix| !prefix.is_empty())
}
