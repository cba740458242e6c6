//! Unacknowledged messages, which retention does not limit: finds those who hold them, and takes them away.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Consumers;
use crate::command::Shed;
use crate::delivery_outcome::{DeliveryCounters, DeliveryOutcome, DropCause};
use crate::gap::Gap;
use crate::keyspace::Message;
use crate::keyspace::message::message_key;
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, CloseReason, Group, Outcome, Session, StateSnapshot};
use crate::store::{StoreError, StoreSnapshot};

const LOST: DeliveryOutcome = DeliveryOutcome::Dropped(DropCause::Retention);

/// The unacknowledged messages of one consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holding {
    /// The command that drops them.
    pub holder: Shed,
    /// The consumer's [party](Credential::party).
    pub party: Option<u64>,
    /// The messages.
    pub positions: Vec<MessagePosition>,
}

impl Session {
    /// The messages that it holds, each with the text of its group.
    fn holdings(&self) -> impl Iterator<Item = (MessagePosition, Option<&Bytes>)> {
        let in_flight = self.in_flight.iter().filter(|message| !message.received);
        let assigned = self.assigned.keys().map(|(position, text)| (*position, Some(text)));
        in_flight
            .map(|message| (message.position, message.shared.as_ref()))
            .chain(assigned)
    }
}

impl Group {
    fn holdings(&self) -> impl Iterator<Item = MessagePosition> {
        self.returned
            .iter()
            .chain(self.paused.iter().map(|(_, position)| position))
            .copied()
    }
}

fn gap_of(positions: impl Iterator<Item = MessagePosition>) -> Option<Gap> {
    let gaps = positions.map(|MessagePosition { revision, .. }| Gap {
        from: revision,
        through: revision,
    });
    gaps.reduce(|gap, other| gap.with(Some(other)))
}

impl Consumers {
    fn shed_group(&mut self, rows: &mut Rows, text: &Bytes) -> Result<(), ApplyError> {
        let positions = Vec::from_iter(self.groups.get(text).into_iter().flat_map(Group::holdings));
        rows.add_work(positions.len() * ROW_WORK);
        positions
            .iter()
            .try_for_each(|position| self.drop_held(rows, text, *position))?;
        self.group_lost(rows, text, &positions);
        Ok(())
    }

    /// Counts messages of the group with `text` as lost, and gives its members a gap.
    fn group_lost(&mut self, rows: &Rows, text: &Bytes, positions: &[MessagePosition]) {
        self.count_for_group(rows, text, LOST, positions.len() as u64);
        if let Some((group, gap)) = self.groups.get(text).zip(gap_of(positions.iter().copied())) {
            for member in Vec::from_iter(group.client_ids().cloned()) {
                self.session_missed(&member, gap);
            }
        }
    }
}

impl Writer<'_> {
    pub(in crate::state) fn shed(&mut self, shed: &Shed, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        match shed {
            Shed::Session(client_id) => self.shed_session(client_id, applied)?,
            Shed::Group(filter) => self.consumers.shed_group(self.rows, filter.as_bytes())?,
        }
        Ok(Outcome::SessionChanged)
    }

    fn shed_session(&mut self, client_id: &Bytes, applied: &mut Applied) -> Result<(), ApplyError> {
        let Some(session) = self.consumers.sessions.get(client_id) else {
            return Ok(());
        };
        let Some(gap) = gap_of(session.holdings().map(|(position, _)| position)) else {
            return Ok(());
        };
        let mut own = DeliveryCounters::default();
        let mut of_groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (position, text) in session.holdings() {
            self.rows.add_work(ROW_WORK);
            match text {
                Some(text) => of_groups.entry(text).or_default().push(position),
                None => own.add(LOST, 1),
            }
        }
        of_groups
            .iter()
            .for_each(|(text, positions)| self.consumers.group_lost(self.rows, text, positions));
        self.consumers.report_for_session(client_id, &own);
        self.consumers
            .change_session(self.rows, client_id, Outcome::SessionChanged, |session| {
                session.gap = Some(gap.with(session.gap));
                session.counters.add_all(&own);
                Ok(())
            })?;
        self.take_from_session(client_id, |_, _| true, CloseReason::Shed, applied)
    }
}

impl StateSnapshot {
    /// All sessions and groups that hold messages. Takes time for each session.
    pub fn holdings(&self) -> impl Iterator<Item = Holding> {
        let sessions = self
            .sessions
            .iter()
            .map(|(client_id, kept)| kept.session(client_id.as_bytes()));
        let of_sessions = sessions.map(|session| Holding {
            holder: Shed::Session(session.client_id.clone()),
            party: session.credential.as_ref().map(Credential::party),
            positions: session.holdings().map(|(position, _)| position).collect(),
        });
        let of_groups = self.groups_after(None).map(|group| Holding {
            holder: Shed::Group(group.filter.clone()),
            party: group.party(),
            positions: group.holdings().collect(),
        });
        of_sessions
            .chain(of_groups)
            .filter(|holding| !holding.positions.is_empty())
    }

    /// The size of the message at `position` if it is stored only because it is held; otherwise 0.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn held_bytes_at(&self, position: MessagePosition) -> Result<u64, StoreError> {
        let row = self.store.get(&message_key(position))?;
        Ok(row
            .filter(|row| Message::backlog_count(row) == 0)
            .map_or(0, |row| row.len() as u64))
    }
}
