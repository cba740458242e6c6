//! Connects a client (§3.1.4).

use std::sync::Arc;

use bytes::Bytes;

use super::presence::Attendance;
use super::will::{is_back_in_time, put_will, take_will};
use crate::command::{BatchId, Connect, ReplayFrom, Will};
use crate::keyspace::session::session_key;
use crate::keyspace::{LiveConnection, Session};
use crate::limits::GROUP_WINDOW_MIN;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::security::{Credential, Mode};
use crate::state::access::Access;
use crate::state::consumers::Consumers;
use crate::state::former::{HAS_GROUP_POLICIES, SENDS_UNRECORDED};
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, CloseReason, Closed, Outcome};
use crate::tenant::Qualified;
use crate::topic::SubscriptionFilter;

impl Consumers {
    /// The limit of the user's sessions, if `connect` would add one beyond it.
    fn reached_limit(&self, access: &Access, former: Option<&Session>, connect: &Connect) -> Option<u64> {
        let credential = connect.credential.as_ref()?;
        let limit = access.directory().limits(credential).sessions?.get();
        let user = credential.user_key();
        let owner = former.and_then(|former| former.credential.as_ref());
        let is_reached = access.directory().mode() == Mode::Enforce
            && owner.is_none_or(|owner| owner.user_key() != user)
            && self.sessions.by_user().get(&user).is_some_and(|count| *count >= limit);
        is_reached.then_some(limit)
    }
}

impl Writer<'_> {
    /// Connects a client to the node that sends the batch. An older connection is closed at its node; its will is
    /// published unless the session continues and the will has a delay, or the client was redirected.
    pub(in crate::state) fn connect(
        &mut self,
        connect: &Connect,
        batch: BatchId,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let former = self.consumers.sessions.get(&connect.client_id);
        if former
            .as_ref()
            .is_some_and(|former| !may_take(self.rows, self.access, former, connect))
        {
            return Ok(Outcome::NotOwner);
        }
        if let Some(limit) = self.consumers.reached_limit(self.access, former.as_deref(), connect) {
            return Ok(Outcome::TooManySessions { limit });
        }
        self.consumers.fence += 1;
        let fence = self.consumers.fence;
        let took_over = former.as_ref().is_some_and(|former| former.connection.is_some());
        if let Some(former) = &former {
            applied.closed.extend(closed(former, CloseReason::TakenOver));
        }
        let resumed = former.as_ref().filter(|former| {
            !connect.clean_start && is_resumable(self.rows, former) && is_owned(self.access, former, connect)
        });
        let session_present = resumed.is_some();
        let mut due_will = None;
        let mut session = match (resumed, &former) {
            (Some(resumed), _) => {
                due_will = settle_will(self.rows, resumed)?;
                Session::clone(resumed)
            }
            (None, former) => {
                if let Some(former) = former {
                    let is_spared = is_back_in_time(self.rows, former) && is_owned(self.access, former, connect);
                    if is_spared {
                        take_will(self.rows, &former.client_id)?;
                    }
                    let is_alive = former.connection.is_some() || is_resumable(self.rows, former);
                    if is_alive && !is_owned(self.access, former, connect) {
                        self.consumers.report_displaced(former, connect.credential.as_ref());
                        self.consumers.scratch.is_displacing = true;
                    }
                    self.end_session_as(former, former.has_will && !is_spared, applied)?;
                    self.consumers.scratch.is_displacing = false;
                }
                // A copy, which does not keep the log entry in memory.
                let client_id = session_key(&connect.client_id).slice(1..);
                Session::new(client_id, MessagePosition::end_of(self.rows.revision()))
            }
        };
        if session.connection.is_some() {
            doubt_records(self.rows, &mut session);
        }
        session.connection = Some(LiveConnection {
            fence,
            node_id: batch.node_id,
            incarnation: batch.incarnation,
            since_us: self.rows.log_time_us(),
            is_late: false,
        });
        let credential = connect.credential.as_ref();
        session.credential = credential.map(|credential| credential.for_session(connect.will.is_some()));
        if session_present && session.reads != connect.reads {
            read_anew(&mut session);
        }
        if self.rows.level() >= HAS_GROUP_POLICIES {
            // A worker that crashes may be back before its former connection has ended.
            session.give_up_shared();
        }
        session.reads = connect.reads;
        session.window = GROUP_WINDOW_MIN;
        session.expiry_s = connect.expiry_s;
        session.disconnected_at_us = None;
        session.will_due_us = None;
        session.will_grace_s = 0;
        session.has_will = connect.will.is_some();
        if let Some(will) = &connect.will {
            put_will(self.rows, &session.client_id, will);
        }
        let credential = former.as_ref().and_then(|former| former.credential.clone());
        let former = former.filter(|_| session_present);
        let client_id = session.client_id.clone();
        self.consumers
            .replace_session(self.rows, former.as_deref(), Some(session))?;
        // Last, because the session itself may receive the will.
        if let Some(will) = due_will {
            self.publish_will(client_id, credential.as_ref(), will, applied)?;
        }
        let credential = connect.credential.as_ref();
        self.announce(
            &connect.client_id,
            Attendance::Online { credential, took_over },
            applied,
        )?;
        Ok(Outcome::Connected { fence, session_present })
    }
}

/// The current connection of a session, which is about to be closed.
pub(super) fn closed(session: &Session, reason: CloseReason) -> Option<Closed> {
    let LiveConnection { fence, node_id, .. } = session.connection?;
    Some(Closed {
        node_id,
        fence,
        client_id: Bytes::clone(&session.client_id),
        reason,
    })
}

/// Notes that the connection of `session` ends without recording the messages that it has sent.
pub(super) fn doubt_records(rows: &Rows, session: &mut Session) {
    if rows.level() >= SENDS_UNRECORDED && !planted(Bug::UnmarkedRepetition) {
        session.sent_through = Some(MessagePosition::end_of(rows.revision()));
    }
}

/// Sends the retained messages of all subscriptions again: by other rules their client may read what it could not.
fn read_anew(session: &mut Session) {
    for row in session.subscriptions.clone().values() {
        if let SubscriptionFilter::Plain(_) = row.subscription.filter {
            let mut row = row.clone();
            row.subscription.replay = Some(ReplayFrom::Topics { after: None });
            session.subscriptions.insert(row);
        }
    }
}

/// Whether the session belongs to the user who connects, or has no owner.
fn is_owned(access: &Access, session: &Session, connect: &Connect) -> bool {
    let identity = |credential: &Credential| (Arc::clone(&credential.user), credential.created);
    let owner = session.credential.as_ref().map(identity);
    let user = connect.credential.as_ref().map(identity);
    access.directory().mode() != Mode::Enforce || owner.is_none() || owner == user || planted(Bug::P59)
}

/// Whether a connecting client finds the session: a session without expiry ends with its connection, even by a
/// takeover, and an expired session counts as ended even if the leader has not removed it yet.
fn is_resumable(rows: &Rows, session: &Session) -> bool {
    match session.expires_at_us() {
        Some(expires_at_us) => expires_at_us > rows.log_time_us(),
        None => session.expiry_s > 0,
    }
}

/// Whether a connecting client may take over or end the session: the session is its own or has ended, its user was deleted,
/// or the client's credentials prescribe this identifier.
fn may_take(rows: &Rows, access: &Access, session: &Session, connect: &Connect) -> bool {
    let is_prescribed = || {
        let client_id = Qualified::of_bytes(&connect.client_id).name;
        let credential = connect.credential.as_ref();
        credential.is_some_and(|credential| access.directory().names_client(credential, client_id))
    };
    is_owned(access, session, connect)
        || session
            .credential
            .as_ref()
            .is_some_and(|owner| !access.directory().knows(owner))
        || (session.connection.is_none() && !is_resumable(rows, session))
        || is_prescribed()
}

/// After a reconnect, the will is due if its delay has passed or was 0, and is deleted otherwise [MQTT-3.1.3-9].
/// Returns the will if it must be published.
fn settle_will(rows: &mut Rows, session: &Session) -> Result<Option<Will>, ApplyError> {
    if !session.has_will {
        return Ok(None);
    }
    let will = take_will(rows, &session.client_id)?;
    let now_us = rows.log_time_us();
    let is_due = match session.will_due_us {
        Some(due_us) => due_us <= now_us,
        None => will.delay_s == 0 && session.will_grace_s == 0,
    };
    Ok(is_due.then_some(will))
}
