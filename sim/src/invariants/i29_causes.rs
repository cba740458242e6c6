//! I-29: the cause of a disconnect in the log, which presence repeats, is what has happened to the connection.
//!
//! Without faults it is the device's own action. With faults it may also be one of their effects, but it never blames the device for
//! something that it has not done.

use std::collections::BTreeMap;

use banyan_core::cause::Cause;

use super::sessions::name;
use crate::history::{Departure, Finished, Invariant, Violation};
use crate::model::SessionWhat;
use crate::workload::WILL_CLIENTS;

const ID: &str = "I-29";

/// See the module.
#[derive(Debug)]
pub(super) struct Causes;

fn is_possible(cause: Cause, departure: Option<Departure>, is_calm: bool) -> bool {
    match (cause, departure) {
        (Cause::Closed, departure) => departure == Some(Departure::Disconnect),
        (Cause::ProtocolError | Cause::Kicked | Cause::Refused | Cause::Tls, _) => false,
        (Cause::Network, Some(Departure::Cut)) => true,
        // Calm runs also have takeovers, rules that begin to apply, and nodes that are stopped. A client that has given up on such a
        // node closes its socket.
        (Cause::TakenOver | Cause::AccessEnded, None) => true,
        (Cause::Drained | Cause::Unavailable | Cause::NodeLost | Cause::Network, None) => true,
        _ => !is_calm,
    }
}

impl Invariant for Causes {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let mut wills = BTreeMap::new();
        let devices = &finished.history.moments;
        for step in finished.replay.iter().flat_map(|replay| replay.session_steps()) {
            match step.what {
                SessionWhat::Connected {
                    fence,
                    will: Some(will),
                    ..
                } => drop(wills.insert(fence, will)),
                SessionWhat::Left {
                    fence,
                    cause: Some(cause),
                } if let Some(will) = wills.get(&fence)
                    && devices.contains_key(&will.client.wrapping_sub(WILL_CLIENTS)) =>
                {
                    let departure = finished.history.departures.get(will).copied();
                    if !is_possible(cause, departure, finished.settings.is_calm) {
                        let (will, cause) = (name(Some(*will)), cause.name());
                        return Err(Violation {
                            invariant: ID,
                            at: finished.at,
                            message: format!(
                                "the connection with will {will} has the cause {cause}; its client's end: {departure:?}"
                            ),
                        });
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::command::{Command, Disconnect};

    use super::super::sessions::testing::{run, will};
    use super::*;

    #[test]
    fn a_calm_run_blames_no_device_that_has_stayed() {
        for cause in [Cause::KeepAlive, Cause::Limit, Cause::Closed] {
            assert!(!is_possible(cause, None, true), "{cause:?}");
        }
    }

    #[test]
    fn the_cause_follows_from_what_was_injected() {
        for (cause, departure, is_calm, is_right) in [
            (Cause::Closed, Departure::Disconnect, true, true),
            (Cause::Network, Departure::Cut, true, true),
            (Cause::KeepAlive, Departure::Cut, false, true),
            (Cause::Network, Departure::Disconnect, false, true),
            (Cause::KeepAlive, Departure::Cut, true, false),
            (Cause::Network, Departure::Disconnect, true, false),
            (Cause::Closed, Departure::Cut, false, false),
            (Cause::ProtocolError, Departure::Cut, false, false),
        ] {
            let mut run = run();
            let disconnect = Disconnect {
                expiry_s: None,
                publishes_will: true,
                cause: Some(cause),
                sent_through: None,
            };
            run.log.commands(&[Command::of(1, disconnect)]);
            run.history.departures.insert(will(1), departure);
            run.settings.is_calm = is_calm;
            assert_eq!(
                run.finish(&mut Causes).is_ok(),
                is_right,
                "{cause:?} after {departure:?}"
            );
        }
    }
}
