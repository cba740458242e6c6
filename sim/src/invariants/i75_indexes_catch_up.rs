//! I-75: within 60 s of the healing every replacement is active, and every index of the core has caught up without a waiting query.

use crate::history::{Finished, Invariant, Violation};

const ID: &str = "I-75";

/// See the module.
#[derive(Debug)]
pub(super) struct IndexesCatchUp;

impl Invariant for IndexesCatchUp {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        if let Some((node, view)) = finished.history.views.lagging_indexes.first() {
            let message = format!("the index of `{view}` on node {node} does not catch up after the healing");
            return Err(Violation {
                invariant: ID,
                at: finished.at,
                message,
            });
        }
        Ok(())
    }
}
