//! I-57: only one user ever uses a session. A client that connects with the identifier of another user's session is refused,
//! or begins a new one.

use super::divergence::Revisions;
use crate::history::{Finished, Invariant, Observation, Violation};
use crate::model::SessionWhat;

const ID: &str = "I-57";

/// See the module.
#[derive(Debug, Default)]
pub(super) struct OneUser {
    revisions: Revisions,
}

impl Invariant for OneUser {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        self.revisions.add(observation);
        Ok(())
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else {
            return Ok(());
        };
        let until = self.revisions.agreement(finished).until;
        let receptions = finished.history.receptions.iter();
        for reception in receptions.filter(|one| one.session_present && one.began_at <= until) {
            let mut steps = replay.session_steps().iter().rev();
            let owner = steps.find_map(|step| match &step.what {
                SessionWhat::Connected { will, owner, .. } if will.is_some() && *will == reception.will => Some(owner),
                _ => None,
            });
            let message = match owner {
                Some(Some(owner)) => format!("resumed the session of {owner}"),
                // Without a will, the connection cannot be found.
                None if reception.will.is_some() => "resumed a session that belongs to another user".to_owned(),
                _ => continue,
            };
            return Err(Violation {
                invariant: ID,
                at: reception.began_at,
                message: format!("{} as client {} {message}", reception.who, reception.client_id),
            });
        }
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use banyan_core::command::{Command, Connect, Operation, Will};
    use banyan_core::metadata::Metadata;
    use banyan_core::security::Credential;
    use banyan_core::topic::TopicName;
    use bytes::Bytes;

    use super::super::limited::testing::*;
    use super::*;
    use crate::history::Reception;
    use crate::model::testing::serial;

    /// The `counter`th connection with the identifier `a`. `ann` was created at revision 3, `admin` at 1.
    pub(in crate::invariants) fn connect(user: &str, counter: u32) -> Command {
        let credential = Credential {
            user: user.into(),
            created: if user == "ann" { 3 } else { 1 },
            token: None,
            tenant: None,
            claims: None,
        };
        Command::from(Operation::from(Connect {
            client_id: Bytes::from_static(b"a"),
            clean_start: false,
            expiry_s: 60,
            will: Some(Will {
                topic: TopicName::parse("w").unwrap(),
                payload: Bytes::from(serial(counter).payload(0)),
                metadata: Metadata::empty(),
                qos: 1,
                retain: false,
                delay_s: 0,
                expiry_s: None,
            }),
            credential: Some(credential),
            reads: 0,
        }))
    }

    #[test]
    fn a_session_has_one_user() {
        for (user, ok) in [("admin", true), ("ann", false)] {
            let mut run = secured(&["allow event w"]);
            run.log.judged_by(ENFORCED, &[connect("admin", 1), connect(user, 2)]);
            run.history.receptions = vec![Reception {
                will: Some(serial(2)),
                session_present: true,
                ..reception(&[])
            }];
            assert_eq!(run.finish(&mut OneUser::default()).is_ok(), ok, "{user}");
            run.history.receptions[0].session_present = false;
            assert!(run.finish(&mut OneUser::default()).is_ok());
        }
    }
}
