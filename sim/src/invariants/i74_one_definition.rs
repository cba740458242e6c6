//! I-74: at each revision, all nodes answer by the definition that the log has made active. All pages of a query have one revision and
//! one definition.

use crate::history::{Finished, Invariant, ViewQuery, Violation};

const ID: &str = "I-74";

/// See the module.
#[derive(Debug)]
pub(super) struct OneDefinition;

impl Invariant for OneDefinition {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else { return Ok(()) };
        for ViewQuery { pages, contents, .. } in &finished.history.views.queries {
            let active = replay
                .definition_at(contents.selection.view, contents.revision)
                .map_or(0, |(id, _)| id);
            if let Some((revision, definition)) = pages.iter().find(|page| **page != (contents.revision, active)) {
                let message = format!(
                    "{contents} has a page of revision {revision} by definition {definition}; {active} is active"
                );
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
