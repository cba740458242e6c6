//! I-72: a query contains every write that was acknowledged before it; with `at_least`, that revision.

use crate::history::{Consistency, Finished, Invariant, ViewQuery, Violation};

const ID: &str = "I-72";

/// See the module.
#[derive(Debug)]
pub(super) struct FreshQueries;

impl Invariant for FreshQueries {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let views = &finished.history.views;
        for ViewQuery {
            consistency, contents, ..
        } in &views.queries
        {
            let earlier = views.writes.iter().filter(|(at, _)| *at < contents.invoked_at);
            let required = match consistency {
                Consistency::Linearizable => earlier.map(|(_, revision)| *revision).max().unwrap_or(0),
                Consistency::AtLeast(revision) => *revision,
                Consistency::Local => 0,
            };
            if contents.revision < required {
                let message = format!("{contents} lacks the write at {required}, which was acknowledged before");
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
