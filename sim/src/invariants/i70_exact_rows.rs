//! I-70: rows and groups at a revision are those that the definition makes of the model's state at that revision.

use super::i71_equal_rows::disagreements;
use crate::history::{Finished, Invariant, ViewQuery, Violation};
use crate::model::FUNCTION_VIEW;

const ID: &str = "I-70";

/// See the module.
#[derive(Debug)]
pub(super) struct ExactRows;

impl Invariant for ExactRows {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else { return Ok(()) };
        let queries = &finished.history.views.queries;
        // A function that gives different rows on different nodes defines none. I-71 reports it.
        let is_ambiguous = disagreements(queries).any(|(contents, _)| contents.selection.view == FUNCTION_VIEW);
        for ViewQuery { contents, .. } in queries {
            if !(is_ambiguous && contents.selection.view == FUNCTION_VIEW)
                && let Some(message) = contents.difference(&replay.view_at(contents.selection, contents.revision))
            {
                return Err(Violation {
                    invariant: ID,
                    at: contents.invoked_at,
                    message,
                });
            }
        }
        Ok(())
    }
}
