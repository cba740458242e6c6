//! Presence: a topic for each client that shows whether it is connected.
//!
//! It is written in the step that changes the connection, so it is never out of order. After a change of the setting, a *sweep* moves the
//! values of the connected clients.

use std::ops::Bound;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;

use crate::cause::Cause;
use crate::command::{Condition, Delete, Put, SetPresence};
use crate::feature::{FeatureLevel, HAS_CAUSES};
use crate::keyspace::presence::{PRESENCE_KEY, PresenceRow};
use crate::limits::SESSION_CHUNK_MAX;
use crate::metadata::{Metadata, MetadataBuilder};
use crate::security::Credential;
use crate::state::history::Author;
use crate::state::{Applied, ApplyError, HistoryRefusal, OpenError, Outcome, State};
use crate::store::{SearchKey, StoreSnapshot};

/// The properties of every value.
static JSON: LazyLock<Metadata> = LazyLock::new(|| {
    let built = MetadataBuilder::new().content_type("application/json").build();
    built.expect("a short text")
});

/// The state of a client's connection.
#[derive(Clone, Copy)]
pub(super) enum Attendance<'a> {
    Online {
        credential: Option<&'a Credential>,
        /// Whether it has ended another connection of its client identifier.
        took_over: bool,
    },
    /// Ended on purpose, by the client or by an operator.
    Closed(Option<Cause>),
    Lost(Option<Cause>),
}

impl Attendance<'_> {
    fn payload(self, level: FeatureLevel) -> Bytes {
        let has_causes = level >= HAS_CAUSES;
        let (reason, cause) = match self {
            Self::Online { credential, took_over } => {
                // Names contain no control characters.
                let name = credential.map(|credential| credential.user.replace('\\', r"\\").replace('"', r#"\""#));
                let user = name.map(|name| format!(r#","user":"{name}""#)).unwrap_or_default();
                let took_over = if took_over && has_causes {
                    r#","took_over":true"#
                } else {
                    ""
                };
                return format!(r#"{{"online":true{user}{took_over}}}"#).into();
            }
            Self::Closed(cause) => ("closed", cause),
            Self::Lost(cause) => ("lost", cause),
        };
        let cause = cause
            .filter(|_| has_causes)
            .map(|cause| format!(r#","cause":"{}""#, cause.name()));
        format!(r#"{{"online":false,"reason":"{reason}"{}}}"#, cause.unwrap_or_default()).into()
    }
}

/// Reads the row when a state is opened.
pub(in crate::state) fn read_presence(snapshot: &dyn StoreSnapshot) -> Result<PresenceRow, OpenError> {
    let row = snapshot.get(PRESENCE_KEY)?;
    Ok(row.as_ref().map(PresenceRow::parse).transpose()?.unwrap_or_default())
}

impl State {
    pub(in crate::state) fn set_presence(
        &mut self,
        SetPresence(setting): SetPresence,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let mut row = PresenceRow::clone(&self.definitions.presence);
        let former = std::mem::replace(&mut row.setting, setting);
        let created = former.is_none();
        if former.as_ref().map(|former| &former.topic) != row.setting.as_ref().map(|setting| &setting.topic) {
            if self.is_presence_changing() {
                return Ok(Outcome::HistoryRefused(HistoryRefusal::PresenceChanging));
            }
            (row.former, row.swept_through) = (former, Some(String::new()));
        }
        self.store_presence(row);
        let revision = self.next_revision();
        self.sweep_presence(applied)?;
        Ok(Outcome::Applied { revision, created })
    }

    /// Whether a [`SweepPresence`](crate::command::Item::SweepPresence) has work.
    #[must_use]
    pub fn is_presence_changing(&self) -> bool {
        self.definitions.presence.swept_through.is_some()
    }

    pub(in crate::state) fn sweep_presence(&mut self, applied: &mut Applied) -> Result<(), ApplyError> {
        let mut row = PresenceRow::clone(&self.definitions.presence);
        let Some(after) = row.swept_through.take() else {
            return Ok(());
        };
        let sessions = self.sessions.by_client();
        let next = sessions.range((Bound::Excluded(SearchKey::new(after.as_bytes())), Bound::Unbounded));
        for (count, (client_id, kept)) in (1..=SESSION_CHUNK_MAX).zip(next) {
            let client_id = client_id.as_bytes();
            let session = kept.session(client_id);
            if session.connection.is_some() {
                let (credential, took_over) = (session.credential.as_ref(), false);
                self.announce(client_id, Attendance::Online { credential, took_over }, applied)?;
            }
            if count == SESSION_CHUNK_MAX || self.is_item_full() {
                row.swept_through = Some(String::from_utf8_lossy(client_id).into_owned());
                break;
            }
        }
        row.former.take_if(|_| row.swept_through.is_none());
        self.store_presence(row);
        Ok(())
    }

    fn store_presence(&mut self, row: PresenceRow) {
        self.replace_row(
            Bytes::from_static(PRESENCE_KEY),
            self.definitions.presence.encode(),
            row.encode(),
        );
        self.definitions.presence = Arc::new(row);
    }

    /// Writes the topic of a client, with the client as the publisher.
    pub(super) fn announce(
        &mut self,
        client_id: &Bytes,
        attendance: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let (timestamp_us, condition, qos) = (None, Condition::None, 1);
        if let Some(topic) = self
            .definitions
            .presence
            .former
            .as_ref()
            .and_then(|former| former.topic_of(client_id))
        {
            let delete = Delete {
                topic,
                publisher: client_id.clone(),
                timestamp_us,
                condition,
                metadata: Metadata::empty(),
                qos,
                is_publish: false,
            };
            self.by_author(Author::User(None), |state| state.write(delete.into(), applied))?;
        }
        if let Some(setting) = &self.definitions.presence.setting
            && let Some(topic) = setting.topic_of(client_id)
        {
            let is_online = matches!(attendance, Attendance::Online { .. });
            let put = Put {
                topic,
                payload: attendance.payload(self.position.feature_level),
                metadata: JSON.clone(),
                publisher: client_id.clone(),
                timestamp_us,
                expiry_s: (!is_online).then_some(setting.keep_s),
                never_expires: is_online,
                condition,
                qos,
            };
            self.by_author(Author::User(None), |state| state.write(put.into(), applied))?;
        }
        Ok(())
    }
}
