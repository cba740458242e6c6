//! I-71: all nodes return equal rows and groups at equal revisions. The check needs neither the log nor the model.

use std::collections::BTreeMap;

use crate::history::{Finished, Invariant, ViewContents, ViewQuery, Violation};

const ID: &str = "I-71";

/// See the module.
#[derive(Debug)]
pub(super) struct EqualRows;

impl Invariant for EqualRows {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        if let Some((contents, message)) = disagreements(&finished.history.views.queries).next() {
            return Err(Violation {
                invariant: ID,
                at: contents.invoked_at,
                message,
            });
        }
        Ok(())
    }
}

/// Answers, each with a complete one of another node to the same query at the same revision.
pub(super) fn pairs(queries: &[ViewQuery]) -> impl Iterator<Item = (&ViewContents, &ViewContents)> {
    let answers = queries.iter().map(|query| &query.contents);
    let complete: BTreeMap<_, _> = answers
        .clone()
        .filter(|one| !one.has_more)
        .map(|one| ((one.selection, one.revision), one))
        .collect();
    answers
        .filter_map(move |one| Some((one, *complete.get(&(one.selection, one.revision))?)))
        .filter(|(one, other)| one.node != other.node)
}

/// The answers that differ from another node's, with a description.
pub(super) fn disagreements(queries: &[ViewQuery]) -> impl Iterator<Item = (&ViewContents, String)> {
    pairs(queries).filter_map(|(one, other)| {
        let difference = one.difference(&other.items)?;
        Some((one, format!("{difference} as on node {}", other.node)))
    })
}
