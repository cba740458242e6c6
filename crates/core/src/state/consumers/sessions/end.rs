//! Ends a connection, or the whole session.

use std::sync::Arc;

use bytes::Bytes;

use super::connect::{closed, doubt_records};
use super::presence::Attendance;
use super::replace::returned;
use super::will::{take_will, will};
use crate::cause::Cause;
use crate::command::{Disconnect, Kick};
use crate::keyspace::Session;
use crate::keyspace::session::seconds_after;
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::HAS_VERDICTS;
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, CloseReason, Outcome};

/// Whether a connection has ended in order, or by a decision of the cluster, so that no message of a group can have been the cause.
const fn is_blameless(disconnect: Disconnect) -> bool {
    match disconnect.cause {
        Some(Cause::Drained | Cause::Unavailable | Cause::AccessEnded | Cause::Kicked) => true,
        _ => !disconnect.publishes_will,
    }
}

impl Consumers {
    /// From now on accepts only the end of a connection; has no effect if the connection is not the current one.
    pub(in crate::state) fn take_no_more(
        &mut self,
        rows: &mut Rows,
        fence: u64,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let Some(old) = self
            .sessions
            .client_of(fence)
            .and_then(|client_id| self.sessions.get(client_id))
        else {
            return Ok(());
        };
        let mut session = Session::clone(&old);
        if let Some(connection) = session.connection.as_mut().filter(|connection| !connection.is_late) {
            connection.is_late = true;
            applied.closed.extend(closed(&old, CloseReason::TooLate));
            self.replace_session(rows, Some(&old), Some(session))?;
        }
        Ok(())
    }

    /// Returns the unfinished messages of a member to their groups, without counting a failure. Its connection must end next. Returns
    /// its session if that has changed.
    fn return_without_blame(&mut self, rows: &mut Rows, client_id: &Bytes) -> Result<Option<Arc<Session>>, ApplyError> {
        let session = self.sessions.get(client_id);
        let Some(old) = session.filter(|old| rows.level() >= HAS_VERDICTS && old.shared_texts().next().is_some())
        else {
            return Ok(None);
        };
        for (position, text) in returned(Some(&old), None) {
            self.take_back(rows, &text, position);
        }
        let mut session = Session::clone(&old);
        session.give_up_shared();
        self.replace_session(rows, Some(&old), Some(session))?;
        Ok(self.sessions.get(client_id))
    }
}

impl Writer<'_> {
    /// Ends a client's connection, as reported by its node.
    pub(in crate::state) fn disconnect(
        &mut self,
        client_id: &Bytes,
        disconnect: Disconnect,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        if is_blameless(disconnect) {
            self.consumers.return_without_blame(self.rows, client_id)?;
        }
        let Some(old) = self.consumers.sessions.get(client_id) else {
            return Ok(Outcome::Fenced);
        };
        let mut session = Session::clone(&old);
        session.sent_through = session.sent_through.max(disconnect.sent_through);
        // A session that ends with its connection cannot be extended afterwards [MQTT-3.14.2-2].
        if let Some(expiry_s) = disconnect.expiry_s
            && session.expiry_s > 0
        {
            session.expiry_s = expiry_s;
        }
        if session.has_will && !disconnect.publishes_will {
            take_will(self.rows, client_id)?;
            session.has_will = false;
        }
        self.end_connection(&old, session, applied)?;
        self.announce_end(
            &old,
            if disconnect.publishes_will {
                Attendance::Lost(disconnect.cause)
            } else {
                Attendance::Closed(disconnect.cause)
            },
            applied,
        )?;
        Ok(Outcome::SessionChanged)
    }

    /// Ends a session, connected or not.
    pub(in crate::state) fn kick(&mut self, kick: &Kick, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        let is_meant = |session: &Arc<Session>| {
            let fence = session.connection.map_or(0, |connection| connection.fence);
            kick.fence.is_none_or(|expected| expected == fence)
        };
        let Some(session) = self.consumers.sessions.get(&kick.client_id).filter(is_meant) else {
            return Ok(Outcome::NotFound);
        };
        let session = self
            .consumers
            .return_without_blame(self.rows, &kick.client_id)?
            .unwrap_or(session);
        applied.closed.extend(closed(&session, CloseReason::Kicked));
        self.end_session(&session, applied)?;
        if session.connection.is_some() {
            self.announce_end(&session, Attendance::Closed(Some(Cause::Kicked)), applied)?;
        }
        Ok(Outcome::SessionChanged)
    }

    /// Takes messages from a session, as if they were acknowledged, and ends its connection. `is_taken` gets the position of each,
    /// and the text of its group.
    pub(in crate::state::consumers) fn take_from_session(
        &mut self,
        client_id: &Bytes,
        is_taken: impl Fn(MessagePosition, Option<&Bytes>) -> bool,
        reason: CloseReason,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        self.consumers
            .change_session(self.rows, client_id, Outcome::SessionChanged, |session| {
                session
                    .assigned
                    .retain(|(position, text), _| !is_taken(*position, Some(text)));
                session.in_flight.retain_mut(|message| {
                    let is_other = !is_taken(message.position, message.shared.as_ref());
                    if !is_other && message.qos == 2 {
                        // The client may hold the packet identifier, so the exchange ends with PUBREL.
                        (message.received, message.shared) = (true, None);
                    }
                    is_other || message.qos == 2
                });
                Ok(())
            })?;
        self.consumers.return_without_blame(self.rows, client_id)?;
        if let Some(session) = self
            .consumers
            .sessions
            .get(client_id)
            .filter(|session| session.connection.is_some())
        {
            self.close_connection(&session, reason, applied)?;
            let cause = if reason == CloseReason::Shed {
                Cause::Limit
            } else {
                Cause::Kicked
            };
            self.announce_end(&session, Attendance::Closed(Some(cause)), applied)?;
        }
        Ok(())
    }

    /// Ends a connection whose node is lost.
    pub(super) fn lose_connection(&mut self, session: &Session, applied: &mut Applied) -> Result<(), ApplyError> {
        let relieved = self.consumers.return_without_blame(self.rows, &session.client_id)?;
        let session = relieved.as_deref().unwrap_or(session);
        self.close_connection(session, CloseReason::NodeLost, applied)?;
        self.announce_end(session, Attendance::Lost(Some(Cause::NodeLost)), applied)
    }

    /// Ends the connection of `old` without its node.
    fn close_connection(
        &mut self,
        old: &Session,
        reason: CloseReason,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        applied.closed.extend(closed(old, reason));
        let mut session = old.clone();
        doubt_records(self.rows, &mut session);
        self.end_connection(old, session, applied)
    }

    /// Ends the connection of `session`; `old` is the session before the change. The session ends too, or starts to
    /// expire; its will is published, or its delay starts.
    fn end_connection(&mut self, old: &Session, session: Session, applied: &mut Applied) -> Result<(), ApplyError> {
        let now_us = self.rows.log_time_us();
        let grace_s = u32::from(session.will_grace_s);
        if session.expiry_s == 0 && session.has_will && grace_s > 0 {
            // The session ends now. An empty one, which has expired already, keeps the will.
            let keeper = Session {
                credential: session.credential,
                disconnected_at_us: Some(now_us),
                has_will: true,
                will_due_us: Some(seconds_after(now_us, grace_s)),
                will_grace_s: session.will_grace_s,
                ..Session::new(session.client_id, session.cursor)
            };
            self.consumers.replace_session(self.rows, Some(old), None)?;
            return self.consumers.replace_session(self.rows, None, Some(keeper));
        }
        if session.expiry_s == 0 {
            // With or without its will, according to the current state.
            return self.end_session_as(old, session.has_will, applied);
        }
        let mut session = Session {
            connection: None,
            disconnected_at_us: Some(now_us),
            ..session
        };
        session.give_up_shared();
        let mut published = None;
        if session.has_will {
            let delay_s = will(self.rows, &session.client_id)?
                .delay_s
                .min(session.expiry_s)
                .max(grace_s);
            if delay_s == 0 {
                published = Some(take_will(self.rows, &session.client_id)?);
                session.has_will = false;
            } else {
                session.will_due_us = Some(seconds_after(now_us, delay_s));
            }
        }
        let client_id = session.client_id.clone();
        self.consumers.replace_session(self.rows, Some(old), Some(session))?;
        match published {
            Some(will) => self.publish_will(client_id, old.credential.as_ref(), will, applied),
            None => Ok(()),
        }
    }

    /// Ends a session and deletes its rows; a pending will is published [MQTT-3.1.2-8].
    pub(super) fn end_session(&mut self, session: &Session, applied: &mut Applied) -> Result<(), ApplyError> {
        self.end_session_as(session, session.has_will, applied)
    }

    pub(super) fn end_session_as(
        &mut self,
        session: &Session,
        has_will: bool,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let will = if has_will {
            Some(take_will(self.rows, &session.client_id)?)
        } else {
            None
        };
        self.consumers.replace_session(self.rows, Some(session), None)?;
        match will {
            Some(will) => self.publish_will(session.client_id.clone(), session.credential.as_ref(), will, applied),
            None => Ok(()),
        }
    }
}
