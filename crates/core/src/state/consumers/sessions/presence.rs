//! Presence: a topic for each client that shows whether it is connected.
//!
//! The topic is written in the step that changes the connection, so it is never out of order. After a change of the setting, or of an
//! attribute that it uses, a *sweep* moves the values of the connected clients.
//!
//! With a template by user, each connected client has a [`PresenceTopic`], and a topic is online while any client has it.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::cause::Cause;
use crate::command::{Condition, Delete, Presence, Put, SecurityChange, SetPresence, is_of_library};
use crate::counter;
use crate::feature::{CANCELS_PENDING, FeatureLevel, KEEPS_PRESENCE};
use crate::keyspace::Session;
use crate::keyspace::presence::{PRESENCE_KEY, PresenceRow, PresenceTopic, encode_count, parse_count};
use crate::limits::SESSION_CHUNK_MAX;
use crate::metadata::Metadata;
use crate::planted::{Bug, planted};
use crate::security::{Credential, Directory, Subject};
use crate::state::access::Access;
use crate::state::consumers::Consumers;
use crate::state::former::{HAS_CAUSES, MANAGES_TENANTS, PLACES_PRESENCE};
use crate::state::rows::Rows;
use crate::state::write::{Author, Writer};
use crate::state::{Applied, ApplyError, HistoryRefusal, OpenError, Outcome, State};
use crate::store::{SearchKey, StoreSnapshot};
use crate::tenant::Qualified;
use crate::topic::TopicName;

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
    /// Ended after its user was deleted. Its topic may have been deleted too, and is not created again.
    Removed,
}

/// The client whose topic is written.
#[derive(Clone, Copy)]
struct Client<'a> {
    id: &'a Bytes,
    /// Whether its credential prescribes that identifier. Matters only when its connection ends.
    is_fixed: bool,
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
            Self::Removed => ("closed", Some(Cause::AccessEnded)),
        };
        let cause = cause
            .filter(|_| has_causes)
            .map(|cause| format!(r#","cause":"{}""#, cause.name()));
        format!(r#"{{"online":false,"reason":"{reason}"{}}}"#, cause.unwrap_or_default()).into()
    }
}

/// Reads the row when a state is opened.
pub(in crate::state::consumers) fn read_presence(snapshot: &dyn StoreSnapshot) -> Result<PresenceRow, OpenError> {
    let row = snapshot.get(PRESENCE_KEY)?;
    Ok(row.as_ref().map(PresenceRow::parse).transpose()?.unwrap_or_default())
}

impl Consumers {
    fn store_presence(&mut self, rows: &mut Rows, row: PresenceRow) {
        rows.replace_row(Bytes::from_static(PRESENCE_KEY), self.presence.encode(), row.encode());
        self.presence = Arc::new(row);
    }

    /// Begins a sweep if `change`, which has led from the first directory to the second, gives a user with sessions other topics.
    pub(in crate::state) fn move_presence(
        &mut self,
        rows: &mut Rows,
        change: &SecurityChange,
        [old, new]: [&Directory; 2],
    ) {
        let (SecurityChange::PutUser { name, .. }, Some(setting)) = (change, &self.presence.setting) else {
            return;
        };
        let users = old.user(name).zip(new.user(name));
        let has_sessions = |credential: Credential| self.sessions.by_user().contains_key(&credential.user_key());
        if rows.level() >= MANAGES_TENANTS
            && users.is_some_and(|(old, new)| setting.differs_between(&old.attributes, &new.attributes))
            && new.credential(name, None).is_some_and(has_sessions)
        {
            let row = PresenceRow {
                swept_through: Some(String::new()),
                ..PresenceRow::clone(&self.presence)
            };
            self.store_presence(rows, row);
        }
    }

    /// Whether the present template has given `place`.
    fn is_current(&self, place: &PresenceTopic) -> bool {
        let setting = self.presence.setting.as_ref();
        setting.is_some_and(|setting| xxh3_64(setting.topic.as_bytes()) == place.template)
    }

    /// Whether a topic of the former template shows another client under the present one, as after a change between `a/%c` and `a/%u`.
    fn is_taken(&self, rows: &mut Rows, topic: &TopicName, client_id: &[u8]) -> Result<bool, ApplyError> {
        let row = Arc::clone(&self.presence);
        Ok(match &row.setting {
            Some(setting) if setting.is_by_user() => rows.get(&PresenceTopic::count_key(topic))?.is_some(),
            Some(setting) if row.former.as_ref().is_some_and(Presence::is_by_user) => {
                rows.read_value(topic)?.is_some_and(|record| {
                    let owner = record.publisher().as_bytes();
                    owner != client_id && setting.topic_of(owner, &Subject::default()).as_ref() == Some(topic)
                })
            }
            _ => false,
        })
    }
}

impl Writer<'_> {
    pub(in crate::state) fn set_presence(
        &mut self,
        SetPresence(setting): SetPresence,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let mut row = PresenceRow::clone(&self.consumers.presence);
        let former = std::mem::replace(&mut row.setting, setting);
        let created = former.is_none();
        if former.as_ref().map(|former| &former.topic) != row.setting.as_ref().map(|setting| &setting.topic) {
            // A sweep without a former template, as after a user's change, can begin again.
            if row.swept_through.is_some() && (row.former.is_some() || self.rows.level() < MANAGES_TENANTS) {
                return Ok(Outcome::HistoryRefused(HistoryRefusal::PresenceChanging));
            }
            (row.former, row.swept_through) = (former, Some(String::new()));
        }
        self.consumers.store_presence(self.rows, row);
        let revision = self.rows.next_revision();
        self.sweep_presence(applied)?;
        Ok(Outcome::Applied { revision, created })
    }

    pub(in crate::state) fn sweep_presence(&mut self, applied: &mut Applied) -> Result<(), ApplyError> {
        let mut row = PresenceRow::clone(&self.consumers.presence);
        let Some(after) = row.swept_through.take() else {
            return Ok(());
        };
        let sessions = self.consumers.sessions.by_client();
        let next = sessions.range((Bound::Excluded(SearchKey::new(after.as_bytes())), Bound::Unbounded));
        for (count, (client_id, kept)) in (1..=SESSION_CHUNK_MAX).zip(next) {
            let client_id = client_id.as_bytes();
            let session = kept.session(client_id);
            if session.connection.is_some() {
                self.sweep_client(client_id, session.credential.as_ref(), applied)?;
            }
            if count == SESSION_CHUNK_MAX || self.rows.is_item_full() {
                row.swept_through = Some(String::from_utf8_lossy(client_id).into_owned());
                break;
            }
        }
        row.former.take_if(|_| row.swept_through.is_none());
        self.consumers.store_presence(self.rows, row);
        Ok(())
    }

    /// Gives a connected client the topic that follows from the present template and its user's present attributes.
    fn sweep_client(
        &mut self,
        client_id: &Bytes,
        credential: Option<&Credential>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        if self.is_removed(credential) {
            return self.announce(client_id, Attendance::Removed, applied);
        }
        let place = place_of(self.rows, client_id)?.filter(|place| self.consumers.is_current(place));
        if let (Some(place), Some(setting)) = (place, &self.consumers.presence.setting) {
            // The user of an issuer has its place by claims that its session does not keep.
            let can_move = self.rows.level() >= MANAGES_TENANTS && credential.is_some_and(|own| own.claims.is_none());
            if !can_move || new_place(self.access, setting, client_id, credential) == Some(place) {
                return Ok(());
            }
            self.announce(client_id, Attendance::Closed(Some(Cause::AccessEnded)), applied)?;
        }
        let took_over = false;
        self.announce(client_id, Attendance::Online { credential, took_over }, applied)
    }

    /// Whether the user of `credential`, or its issuer, was deleted, so that nothing may be published in its name.
    pub(super) fn is_removed(&self, credential: Option<&Credential>) -> bool {
        self.rows.level() >= CANCELS_PENDING && credential.is_some_and(|own| !self.access.directory().knows(own))
    }

    /// Writes the topic of a client whose connection has `ended`.
    pub(super) fn announce_end(
        &mut self,
        session: &Session,
        ended: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let attendance = match self.is_removed(session.credential.as_ref()) {
            true => Attendance::Removed,
            false => ended,
        };
        let name = Qualified::of_bytes(&session.client_id).name;
        let is_fixed = session
            .credential
            .as_ref()
            .is_some_and(|own| self.access.directory().fixes_client(own, name));
        let client = Client {
            id: &session.client_id,
            is_fixed,
        };
        self.announce_client(client, attendance, applied)
    }

    /// Writes the topic of a client, with the client as the publisher.
    pub(super) fn announce(
        &mut self,
        client_id: &Bytes,
        attendance: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        self.announce_client(
            Client {
                id: client_id,
                is_fixed: false,
            },
            attendance,
            applied,
        )
    }

    fn announce_client(
        &mut self,
        client: Client<'_>,
        attendance: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        if self.consumers.presence.setting.is_none() && self.consumers.presence.former.is_none() {
            return Ok(());
        }
        let client_id = client.id;
        let (row, nobody) = (Arc::clone(&self.consumers.presence), Subject::default());
        let by_client = |setting: &Option<Presence>| setting.as_ref()?.topic_of(client_id, &nobody);
        let is_left_out = self.rows.level() >= PLACES_PRESENCE && is_of_library(client_id);
        // A library's connection can have a value from before the upgrade, which must end with it.
        let has_value =
            |writer: &mut Self, topic: &TopicName| Ok::<_, ApplyError>(writer.rows.read_value(topic)?.is_some());
        if let Some(topic) = by_client(&row.former)
            && (!is_left_out || has_value(self, &topic)?)
        {
            self.withdraw(topic, client_id, applied)?;
        }
        if [&row.setting, &row.former]
            .into_iter()
            .flatten()
            .any(Presence::is_by_user)
        {
            let place = match (attendance, &row.setting) {
                (Attendance::Online { credential, .. }, Some(setting)) if setting.is_by_user() && !is_left_out => {
                    new_place(self.access, setting, client_id, credential)
                }
                _ => None,
            };
            self.move_to(place, client, attendance, applied)?;
        }
        if let Some(topic) = by_client(&row.setting)
            && (!is_left_out || has_value(self, &topic)?)
        {
            self.show(topic, client, attendance, applied)?;
        }
        Ok(())
    }

    /// Lets a client leave its former place, and take `place`.
    fn move_to(
        &mut self,
        place: Option<PresenceTopic>,
        client: Client<'_>,
        attendance: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let client_id = client.id;
        let former = place_of(self.rows, client_id)?;
        if former != place {
            let [old, new] = [&former, &place].map(|place| place.as_ref().map(PresenceTopic::encode));
            self.rows.replace_row(PresenceTopic::key(client_id), old, new);
            if let Some(place) = &place {
                count_at(self.rows, place, 1)?;
            }
            if let Some(former) = former
                && count_at(self.rows, &former, -1)? == 0
            {
                let ended = match attendance {
                    // A connection with another place has taken over the client identifier.
                    Attendance::Online { .. } => Attendance::Lost(Some(Cause::TakenOver)),
                    ended => ended,
                };
                match self.consumers.is_current(&former) {
                    true => self.show(former.topic, client, ended, applied)?,
                    false => self.withdraw(former.topic, client_id, applied)?,
                }
            }
        }
        place.map_or(Ok(()), |place| self.show(place.topic, client, attendance, applied))
    }

    fn show(
        &mut self,
        topic: TopicName,
        client: Client<'_>,
        attendance: Attendance<'_>,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let is_online = matches!(attendance, Attendance::Online { .. });
        let setting = self.consumers.presence.setting.as_ref();
        // Only identifiers that clients choose freely make ever new topics. The topic of a removed user has no reason to stay.
        let is_lasting = self.rows.level() >= KEEPS_PRESENCE
            && !matches!(attendance, Attendance::Removed)
            && !planted(Bug::ExpiringPresence)
            && (client.is_fixed || setting.is_some_and(|setting| !setting.is_by_client()));
        let never_expires = is_online || is_lasting;
        let put = Put {
            topic,
            payload: attendance.payload(self.rows.level()),
            metadata: Metadata::of_json(),
            publisher: client.id.clone(),
            timestamp_us: None,
            expiry_s: setting.filter(|_| !never_expires).map(|setting| setting.keep_s),
            never_expires,
            condition: match attendance {
                Attendance::Removed => Condition::Present,
                _ => Condition::None,
            },
            qos: 1,
        };
        self.by_author(Author::User(None), |writer| writer.write(put.into(), applied))
            .map(drop)
    }

    fn withdraw(&mut self, topic: TopicName, client_id: &Bytes, applied: &mut Applied) -> Result<(), ApplyError> {
        if self.consumers.is_taken(self.rows, &topic, client_id)? {
            return Ok(());
        }
        let delete = Delete {
            topic,
            publisher: client_id.clone(),
            timestamp_us: None,
            condition: Condition::None,
            metadata: Metadata::empty(),
            qos: 1,
            is_publish: false,
        };
        self.by_author(Author::User(None), |writer| writer.write(delete.into(), applied))
            .map(drop)
    }
}

impl State {
    /// Whether a [`SweepPresence`](crate::command::Item::SweepPresence) has work.
    #[must_use]
    pub fn is_presence_changing(&self) -> bool {
        self.consumers.presence.swept_through.is_some()
    }
}

fn new_place(
    access: &Access,
    setting: &Presence,
    client_id: &[u8],
    credential: Option<&Credential>,
) -> Option<PresenceTopic> {
    let name = Qualified::of(str::from_utf8(client_id).ok()?).name;
    Some(PresenceTopic {
        topic: setting.topic_of(client_id, &access.directory().subject(credential, name))?,
        template: xxh3_64(setting.topic.as_bytes()),
    })
}

fn place_of(rows: &Rows, client_id: &[u8]) -> Result<Option<PresenceTopic>, ApplyError> {
    if rows.level() < PLACES_PRESENCE {
        return Ok(None);
    }
    Ok(rows
        .get(&PresenceTopic::key(client_id))?
        .as_ref()
        .map(PresenceTopic::parse)
        .transpose()?)
}

/// Changes the number of clients with the topic of `place`, and returns the new one.
fn count_at(rows: &mut Rows, place: &PresenceTopic, change: i64) -> Result<u32, ApplyError> {
    let key = PresenceTopic::count_key(&place.topic);
    let row = rows.get(&key)?;
    let former = row.as_ref().map(parse_count).transpose()?.unwrap_or(0);
    let count = counter::add_signed(former.into(), change) as u32;
    rows.replace_row(key, row, encode_count(count));
    Ok(count)
}
