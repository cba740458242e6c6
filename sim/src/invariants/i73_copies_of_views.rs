//! I-73: a follower's copy equals the view whenever a node reports it as complete, and it becomes complete after the healing.

use crate::history::{Finished, Invariant, Violation};

const ID: &str = "I-73";

/// See the module.
#[derive(Debug)]
pub(super) struct CopiesOfViews;

impl Invariant for CopiesOfViews {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let views = &finished.history.views;
        if let Some(client) = views.lagging_followers.first() {
            let message = format!("follower {client} does not catch up after the healing");
            return Err(Violation {
                invariant: ID,
                at: finished.at,
                message,
            });
        }
        let Some(replay) = finished.replay else { return Ok(()) };
        for copy in &views.copies {
            if let Some(difference) = copy.difference(&replay.view_at(copy.selection, copy.revision)) {
                let message = format!("the copy of {difference}");
                return Err(Violation {
                    invariant: ID,
                    at: copy.invoked_at,
                    message,
                });
            }
        }
        Ok(())
    }
}
