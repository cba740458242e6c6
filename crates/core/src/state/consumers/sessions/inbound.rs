//! QoS 2 messages from the client (§4.3.3).

use bytes::Bytes;

use crate::command::{Operation, Release};
use crate::keyspace::Session;
use crate::state::consumers::Consumers;
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Outcome};

impl Consumers {
    /// Frees an identifier.
    pub(in crate::state) fn release_inbound(
        &mut self,
        rows: &mut Rows,
        client_id: &Bytes,
        release: Release,
    ) -> Result<Outcome, ApplyError> {
        let Some(old) = self.sessions.get(client_id) else {
            return Ok(Outcome::Fenced);
        };
        let mut session = Session::clone(&old);
        let known = session.inbound.remove(&release.packet_id);
        if known {
            self.replace_session(rows, Some(&old), Some(session))?;
        }
        Ok(Outcome::Released { known })
    }
}

impl Writer<'_> {
    /// Publishes a message with a packet identifier once: until the identifier is released, a repetition is the same
    /// message. A refused message leaves the identifier free, because the client receives an error and stops there
    /// [MQTT-4.3.3-9].
    pub(in crate::state) fn receive(
        &mut self,
        client_id: &Bytes,
        packet_id: u16,
        operation: Operation,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let session = self.consumers.sessions.get(client_id);
        if session.is_some_and(|session| session.inbound.contains(&packet_id)) {
            return Ok(Outcome::Duplicate);
        }
        let outcome = self.publish_message(operation, applied)?;
        match outcome {
            Outcome::ConditionFailed { .. }
            | Outcome::TimestampAhead { .. }
            | Outcome::OverQuota(_)
            | Outcome::Deferred => Ok(outcome),
            _ => self.consumers.change_session(self.rows, client_id, outcome, |session| {
                session.inbound.insert(packet_id);
                Ok(())
            }),
        }
    }
}
