//! Histories agree with the log: a list `as_of` is the state of that moment, the feed has every change, a chart does not depend on the
//! order of arrival, and a revert brings back earlier values without replacing a change that its client has not seen.
//!
//! It is one check, because each of these faults soon shows in the other answers too. It reports the first wrong answer.

use std::collections::BTreeMap;

use crate::history::{CHARTS, Finished, Invariant, Moment, PastAnswer, PastContent, PastItem, Violation};
use crate::model::Replay;

/// The name of the check.
pub const ID: &str = "history";

/// See the module.
#[derive(Debug)]
pub(super) struct ExactPast;

impl Invariant for ExactPast {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else { return Ok(()) };
        finished.history.past.iter().try_for_each(|answer| {
            check(answer, replay).map_err(|wrong| Violation {
                invariant: ID,
                at: answer.at,
                message: format!(
                    "node {}, {} at revision {}: {wrong}",
                    answer.node, answer.filter, answer.revision
                ),
            })
        })
    }
}

fn check(answer: &PastAnswer, replay: &Replay) -> Result<(), String> {
    let (filter, answered) = (&answer.filter, Moment::Revision(answer.revision));
    match &answer.content {
        PastContent::List { moment, items } => [*moment, answered].into_iter().try_for_each(|moment| {
            let values = latest(replay, filter, moment)
                .into_values()
                .filter(|item| item.number.is_some());
            compare(items, values).map_err(|wrong| format!("the list as of {moment:?} {wrong}"))
        }),
        PastContent::Feed { since, items } => {
            let changes = replay.journal(filter, answered).filter(|item| item.revision > *since);
            compare(items, changes).map_err(|wrong| format!("the feed since {since} {wrong}"))
        }
        PastContent::Chart(steps) if CHARTS.iter().any(|chart| steps == chart) => Ok(()),
        PastContent::Chart(steps) => Err(format!("the chart is {steps:?} instead of one of {CHARTS:?}")),
        PastContent::Revert {
            to,
            unchanged_since,
            changed,
        } => check_revert(answer, replay, *to, *unchanged_since, *changed)
            .map_err(|wrong| format!("the revert to {to} of topics unchanged since {unchanged_since} {wrong}")),
    }
}

/// The topics are so few that a revert has one revision.
fn check_revert(
    answer: &PastAnswer,
    replay: &Replay,
    to: u64,
    unchanged_since: u64,
    changed: u64,
) -> Result<(), String> {
    let allowed = replay.changes_at(answer.revision);
    if allowed.len() as u64 != changed {
        return Err(format!(
            "has changed {changed} topics, and the log allows {}",
            allowed.len()
        ));
    }
    let now_us = replay.log_time_at_index(allowed[0].index);
    let [then, before, after] = [to, answer.revision - 1, answer.revision]
        .map(|revision| latest(replay, &answer.filter, Moment::Revision(revision)));
    // A value that is due may or may not have been deleted.
    let live = |item: &PastItem| {
        let is_due = item.expires_at_us.is_some() && item.expires_at_us <= now_us;
        item.number
            .filter(|_| !is_due)
            .map(|number| (number, item.expires_at_us))
    };
    for (topic, item) in after {
        let earlier = then.get(topic).copied();
        match before.get(topic).filter(|before| before.revision > unchanged_since) {
            Some(unseen) if *unseen != item => return Err(format!("has replaced {unseen:?}")),
            None if live(item) != earlier.and_then(live) => {
                return Err(format!("leaves {item:?} instead of {earlier:?}"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The last change of each topic at `moment`.
fn latest<'a>(replay: &'a Replay, filter: &'a str, moment: Moment) -> BTreeMap<&'a str, &'a PastItem> {
    let mut latest = BTreeMap::new();
    for item in replay.journal(filter, moment).filter(|item| !item.is_late) {
        latest.insert(item.topic.as_str(), item);
    }
    latest
}

fn compare<'a>(items: &[PastItem], mut logged: impl Iterator<Item = &'a PastItem>) -> Result<(), String> {
    items
        .iter()
        .map(Some)
        .chain([None])
        .try_for_each(|item| match logged.next() {
            logged if logged == item => Ok(()),
            logged => Err(format!("has {item:?} where the log has {logged:?}")),
        })
}
