//! Wills are published through the same code as any other message (§3.1.2.5).

use bytes::Bytes;

use crate::authorize::Permit;
use crate::command::{Attributed, Condition, Delete, Event, Operation, Put, Redirect, Will};
use crate::keyspace::session::seconds_after;
use crate::keyspace::will::{encode_will, parse_will, will_key};
use crate::keyspace::{FormatError, Session};
use crate::planted::{Bug, planted};
use crate::publisher;
use crate::security::{Credential, Mode};
use crate::state::consumers::Consumers;
use crate::state::former::{DELIVERS_EMPTY_RETAINED, DENIES_KEEPING, SIGNS_MESSAGES};
use crate::state::rows::Rows;
use crate::state::write::{Author, Writer};
use crate::state::{Applied, ApplyError, Outcome};
use crate::tenant::Qualified;

impl Consumers {
    /// Gives the will of a connected client a grace period.
    pub(in crate::state) fn redirect(&mut self, client_id: &Bytes, redirect: Redirect) -> Outcome {
        self.touch_session(client_id);
        if let Some(session) = self.sessions.get_mut(client_id).filter(|session| session.has_will) {
            session.will_grace_s = redirect.will_grace_s;
        }
        Outcome::SessionChanged
    }
}

impl Writer<'_> {
    /// Publishes a will that was removed from its session, with the client as the publisher. With retain it is a write,
    /// or a delete if its payload is empty. Drops it if the client has lost the right to publish it.
    pub(super) fn publish_will(
        &mut self,
        client_id: Bytes,
        credential: Option<&Credential>,
        will: Will,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        // Also in the modes in which no rule refuses anything.
        if self.is_removed(credential) && !planted(Bug::P27) {
            return Ok(());
        }
        let (directory, name) = (self.access.directory(), Qualified::of_bytes(&client_id).name);
        let permit = match directory.mode() == Mode::Enforce && !planted(Bug::P27) {
            true => directory
                .rights(credential, name)
                .and_then(|rights| rights.authorize_will(&will).ok()),
            false => Some(Permit::Full),
        };
        let Some(permit) = permit else { return Ok(()) };
        let is_event_only = permit == Permit::EventOnly && self.rows.level() >= DENIES_KEEPING;
        let Will {
            topic,
            payload,
            metadata,
            qos,
            retain,
            delay_s: _,
            expiry_s,
        } = will;
        let rule = self.subtrees.keeps().rules.matching(&topic).next();
        let subject = rule.map(|_| directory.subject(credential, name));
        let publisher = match self.rows.level() >= SIGNS_MESSAGES {
            true => publisher::sign(&client_id, credential.map(|credential| &*credential.user)),
            false => client_id,
        };
        let operation = match (retain, payload.is_empty()) {
            (false, _) => Operation::Event(Event {
                topic,
                payload,
                metadata,
                publisher,
                qos,
                expiry_s,
            }),
            (true, true) => Operation::Delete(Delete {
                topic,
                publisher,
                timestamp_us: None,
                condition: Condition::None,
                metadata,
                qos,
                is_publish: self.rows.level() >= DELIVERS_EMPTY_RETAINED,
            }),
            (true, false) => Operation::Put(Put {
                topic,
                payload,
                metadata,
                publisher,
                timestamp_us: None,
                expiry_s,
                never_expires: false,
                condition: Condition::None,
                qos,
            }),
        };
        let operation = match (subject, operation) {
            (Some(subject), message) => Attributed {
                subject,
                is_event_only,
                message,
            }
            .into(),
            (None, message) => message,
        };
        let author = Author::User(credential.map(|credential| credential.user.clone()));
        self.by_author(author, |writer| writer.publish_message(operation, applied))
            .map(drop)
    }
}

/// Whether a new connection of the session's client arrives within the grace period of its will.
pub(super) fn is_back_in_time(rows: &Rows, session: &Session) -> bool {
    let is_recent = |at_us| rows.log_time_us() < seconds_after(at_us, session.will_grace_s.into());
    session.has_will && session.will_grace_s > 0 && session.disconnected_at_us.is_none_or(is_recent)
}

/// Stores the will of a session that has none.
pub(super) fn put_will(rows: &mut Rows, client_id: &[u8], will: &Will) {
    rows.replace_row(will_key(client_id), None, Some(encode_will(will)));
}

fn will_row(rows: &Rows, client_id: &[u8]) -> Result<Bytes, ApplyError> {
    let row = rows.get(&will_key(client_id))?;
    Ok(row.ok_or(FormatError::new("will", "is missing"))?)
}

/// The will of a session, which must have one.
pub(super) fn will(rows: &Rows, client_id: &[u8]) -> Result<Will, ApplyError> {
    Ok(parse_will(&will_row(rows, client_id)?)?)
}

/// As [`will`], and removes it.
pub(super) fn take_will(rows: &mut Rows, client_id: &[u8]) -> Result<Will, ApplyError> {
    let row = will_row(rows, client_id)?;
    let will = parse_will(&row)?;
    rows.add_work(row.len());
    rows.replace_row(will_key(client_id), Some(row), None);
    Ok(will)
}
