//! I-36: apply passes over each command of a connection whose client has connected again.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::command::Operation;
use banyan_core::state::Outcome;

use crate::history::{Finished, Invariant, Violation};
use crate::reference::is_passed_over;

const ID: &str = "I-36";

/// See the module.
#[derive(Debug)]
pub(super) struct ReplacedConnections;

impl Invariant for ReplacedConnections {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let (mut latest, mut replaced) = (BTreeMap::new(), BTreeSet::new());
        for effects in finished.effects {
            for (command, outcome) in &effects.commands {
                if let (Operation::Connect(connect), Outcome::Connected { fence, .. }) = (&command.operation, outcome) {
                    replaced.extend(latest.insert(&connect.client_id, *fence));
                }
                // A command with a key may get the stored outcome of an earlier one.
                if let Some(sender) = command.sender.filter(|_| command.key.is_none())
                    && replaced.contains(&sender.fence)
                    && !is_passed_over(outcome)
                {
                    return Err(Violation {
                        invariant: ID,
                        at: finished.at,
                        message: format!(
                            "connection {} was replaced, and its {} at log index {} has the outcome {outcome:?}",
                            sender.fence,
                            command.operation.kind().name(),
                            effects.index
                        ),
                    });
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::sessions::testing::connect;
    use super::super::testing::Run;
    use super::*;
    use crate::model::testing::put;
    use banyan_core::command::Command;

    #[test]
    fn only_the_latest_connection_of_a_client_writes() {
        let mut run = Run::new();
        run.log
            .commands(&[connect(1, 0), Command::of(1, put("a", 1)), connect(2, 0)]);
        run.log
            .commands(&[Command::of(2, put("a", 2)), Command::of(1, put("a", 3))]);
        let mut effects = run.effects();
        assert!(run.finish_with(&effects, &mut ReplacedConnections).is_ok());
        let (_, outcome) = effects.last_mut().unwrap().commands.last_mut().unwrap();
        *outcome = Outcome::Published { revision: 3 };
        assert!(run.finish_with(&effects, &mut ReplacedConnections).is_err());
    }
}
