//! Stores alerts and the states of their objects, and writes their topics.
//!
//! Apply evaluates no condition. It keeps the row of an object and its alert topic in step.

use bytes::Bytes;

use super::{JobState, Jobs, changed_job};
use crate::command::{AlertState, ChangeAlert, Condition, Delete, JobChange, Put, Transition, Transitions};
use crate::keyspace::DefinitionKind;
use crate::keyspace::job::alert::{
    AlertInput, AlertJob, AlertObject, alert_object_key, alert_objects_key, alert_topic, root_of_alert_key,
};
use crate::keyspace::job::secret_key;
use crate::keyspace::sync::{Row, Table};
use crate::keyspace::topic::{STORED_SEPARATOR, STORED_SUBTREE_END};
use crate::keyspace::{KeyKind, Tombstone};
use crate::metadata::Metadata;
use crate::publisher;
use crate::security::meet;
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::state::snapshot::damaged;
use crate::state::write::{Author, Writer};
use crate::state::{Applied, ApplyError, Outcome, StateSnapshot, SyncRefusal};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter, TopicName};

/// All alerts, by name. Cheap to clone.
pub type Alerts = Jobs<AlertInput>;

/// The alert other than `name` that can write one of `topics`.
#[must_use]
pub fn rival_alert<'a>(alerts: &'a Alerts, name: &str, topics: &TopicFilter) -> Option<(&'a String, &'a AlertJob)> {
    let meets = |alert: &AlertJob| (alert.input.place.topics()).is_some_and(|own| meet(&own, topics).is_some());
    alerts.iter().find(|(other, alert)| *other != name && meets(alert))
}

impl JobState {
    pub(in crate::state) fn change_alert(
        &mut self,
        rows: &mut Rows,
        ChangeAlert { place, job }: ChangeAlert,
    ) -> Outcome {
        let name = job.name.clone();
        let is_free = |topics| rival_alert(&self.alerts, &name, &topics).is_none();
        if matches!(job.change, JobChange::Put { .. }) && !place.topics().is_some_and(is_free) {
            return SyncRefusal::Conflict.into();
        }
        let old = self.alerts.get(&name).cloned();
        let (pending, raised, ages_from_us) = old.as_ref().map_or((0, 0, self.lapses.end_us), |old| {
            (old.input.pending, old.input.raised, old.input.ages_from_us)
        });
        let starts_over = matches!(job.change, JobChange::Put { starts_over: true, .. });
        let continued = old.as_ref().filter(|_| !starts_over);
        let input = AlertInput {
            pending_from_us: continued.map_or(rows.log_time_us(), |old| old.input.pending_from_us),
            place,
            pending,
            raised,
            ages_from_us,
            is_deleted: false,
        };
        let secret_key = secret_key(&format!("alert/{name}"));
        let changed = changed_job(
            rows,
            old.clone(),
            job,
            DefinitionKind::Alert,
            self.alerts.len(),
            &secret_key,
            input,
        );
        let new = match (changed, old) {
            (Err(refusal), _) => return refusal,
            (Ok(None), Some(mut deleted)) => {
                (deleted.revision, deleted.input.is_deleted) = (rows.next_revision(), true);
                Some(deleted)
            }
            (Ok(new), _) => new,
        };
        self.store_alert(rows, name, new);
        Outcome::Done
    }

    pub(in crate::state) fn apply_transitions(
        &mut self,
        writer: &mut Writer<'_>,
        transitions: Transitions,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let is_current = |alert: &&AlertJob| {
            (alert.revision, alert.node_id) == (transitions.revision, transitions.node_id)
                && alert.input.ages_from_us <= transitions.ages_from_us
        };
        let Some(mut alert) = self.alerts.get(&transitions.name).filter(is_current).cloned() else {
            return Ok(SyncRefusal::Conflict.into());
        };
        alert.input.ages_from_us = transitions.ages_from_us.min(writer.rows.log_time_us());
        let mut count = 0;
        for transition in transitions.objects {
            writer.by_author(Author::User(None), |writer| {
                writer.transit(&transitions.name, &mut alert.input, transition, applied)
            })?;
            count += 1;
            if writer.rows.is_item_full() {
                break;
            }
        }
        self.store_alert(writer.rows, transitions.name, Some(alert));
        Ok(Outcome::Counted { count })
    }

    /// Gives the alerts that write topics of `filters` the present revision. Their transitions from earlier snapshots are then refused,
    /// and their node judges all objects again.
    pub(in crate::state) fn cancel_transitions(&mut self, rows: &mut Rows, filters: &[TopicFilter]) {
        for (name, mut alert) in self.alerts.clone() {
            rows.add_work(filters.len() * SMALL_WORK);
            let is_met = |topics: TopicFilter| filters.iter().any(|filter| meet(filter, &topics).is_some());
            if alert.input.place.topics().is_some_and(is_met) {
                alert.revision = rows.revision();
                self.store_alert(rows, name, Some(alert));
            }
        }
    }

    pub(super) fn store_alert(&mut self, rows: &mut Rows, name: String, new: Option<AlertJob>) {
        let new = new.filter(|alert| !alert.input.is_deleted || alert.input.has_objects());
        let old = self.alerts.remove(&name);
        rows.replace(Table::Alert.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.alerts.extend(new.map(|alert| (name, alert)));
    }
}

impl AlertInput {
    const fn count_of(&mut self, state: AlertState) -> &mut u64 {
        if state.is_raised {
            &mut self.raised
        } else {
            &mut self.pending
        }
    }
}

impl Writer<'_> {
    /// The writes have no timestamp, so they replace any value. They pass neither keep rules nor the limits of quotas.
    fn transit(
        &mut self,
        name: &str,
        input: &mut AlertInput,
        Transition { root, state, payload }: Transition,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let (key, below) = (alert_object_key(name, &root), input.place.below.clone());
        let publisher = publisher::of_alert(name);
        let old = self.rows.load::<AlertObject>(&key)?;
        let is_raised = state.is_some_and(|state| state.is_raised);
        let former = old.as_ref().map(|old| &old.below).filter(|former| **former != below);
        let cleared = former.into_iter().chain((!is_raised).then_some(&below));
        for topic in cleared.filter_map(|below| alert_topic(&root, below)) {
            // A topic of an earlier definition may belong to a client by now, or to another alert.
            let is_own = !input.is_deleted && input.place.topics().is_some_and(|topics| topics.matches(&topic));
            if is_own || (self.rows.read_value(&topic)?).is_some_and(|record| record.alert() == Some(name)) {
                self.delete_alert_topic(topic, &publisher, applied)?;
            }
        }
        if let Some(payload) = payload.filter(|payload| is_raised && !payload.is_empty())
            && let Some(topic) = alert_topic(&root, &below)
        {
            let put = Put {
                topic,
                payload,
                metadata: Metadata::of_json(),
                publisher,
                timestamp_us: None,
                expiry_s: None,
                never_expires: true,
                condition: Condition::None,
                qos: 2,
            };
            self.write(put.into(), applied)?;
        }
        old.iter().for_each(|old| *input.count_of(old.state) -= 1);
        let new = state.map(|state| AlertObject { state, below });
        new.iter().for_each(|new| *input.count_of(new.state) += 1);
        self.rows.add_work(ROW_WORK + key.len());
        self.rows.replace(key, old.as_ref(), new.as_ref());
        Ok(())
    }

    fn delete_alert_topic(
        &mut self,
        topic: TopicName,
        publisher: &Bytes,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let delete = Delete {
            topic,
            publisher: publisher.clone(),
            timestamp_us: None,
            condition: Condition::None,
            metadata: Metadata::empty(),
            qos: 2,
            is_publish: false,
        };
        self.write(delete.into(), applied).map(drop)
    }
}

/// The methods fail if the store cannot be read, or is damaged.
impl StateSnapshot {
    /// The row of the alert `name` for the object at `root`.
    pub fn alert_object(&self, name: &str, root: &str) -> Result<Option<AlertObject>, StoreError> {
        let row = self.store.get(&alert_object_key(name, root))?;
        row.as_ref().map(AlertObject::from_row).transpose().map_err(damaged)
    }

    /// The deletion since `since_us` that best explains why the object at `root` has no value at the path `names`: that of the topic at
    /// the path, or else the last one beneath it, or else that of the nearest topic above it.
    pub fn last_deletion_at(&self, root: &str, names: &[&str], since_us: u64) -> Result<Option<Tombstone>, StoreError> {
        /// The most tombstones beneath the path that are examined.
        const COUNT_MAX: usize = 1_024;
        let levels = Vec::from_iter(
            root.split(LEVEL_SEPARATOR)
                .chain(names.iter().copied())
                .map(str::as_bytes),
        );
        let key_of =
            |kind: KeyKind, count: usize| [&[kind as u8], &levels[..count].join(&STORED_SEPARATOR)[..]].concat();
        let parse = |row: Bytes| Tombstone::parse(&row).map_err(damaged);
        let is_recent = |tombstone: &Tombstone| tombstone.deleted_at_us >= since_us;
        for count in (levels.len() - names.len()..=levels.len()).rev() {
            let key = key_of(KeyKind::Tombstone, count);
            let mut found = self.store.get(&key)?.map(parse).transpose()?.filter(is_recent);
            if found.is_none() && count == levels.len() {
                let end = [&key[..], &[STORED_SUBTREE_END]].concat();
                let rows = self.store.range(&key, Some(&end), Direction::Ascending).take(COUNT_MAX);
                let beneath = rows.map(|row| parse(row?.1)).collect::<Result<Vec<_>, _>>()?;
                found = beneath.into_iter().filter(is_recent).max_by_key(Tombstone::position);
            }
            // A topic that is still there has dropped the value itself.
            if found.is_some() || self.store.get(&key_of(KeyKind::Topic, count))?.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The first objects with a row of the alert `name` from the root `start` on, and before `end`. All have so many `levels`.
    pub fn alert_objects(
        &self,
        name: &str,
        levels: usize,
        [start, end]: [Option<&str>; 2],
        count_max: usize,
    ) -> Result<Vec<(String, AlertObject)>, StoreError> {
        let bound = |root: Option<&str>, levels| {
            root.map_or_else(|| alert_objects_key(name, levels), |root| alert_object_key(name, root))
        };
        let rows = (self.store).range(
            &bound(start, levels),
            Some(&bound(end, levels + 1)),
            Direction::Ascending,
        );
        let objects = rows.take(count_max).map(|row| {
            let (key, value) = row?;
            Ok((
                root_of_alert_key(name, &key),
                AlertObject::from_row(&value).map_err(damaged)?,
            ))
        });
        objects.collect()
    }

    /// The first roots with a row of the alert `name` that do not have so many `levels`.
    pub fn other_alert_roots(&self, name: &str, levels: usize, count_max: usize) -> Result<Vec<String>, StoreError> {
        let key = |levels| alert_objects_key(name, levels);
        let mut roots = self.roots_between(name, &key(0), &key(levels), count_max)?;
        roots.extend(self.roots_between(name, &key(levels + 1), &key(usize::MAX), count_max - roots.len())?);
        Ok(roots)
    }

    fn roots_between(
        &self,
        name: &str,
        lower: &[u8],
        upper: &[u8],
        count_max: usize,
    ) -> Result<Vec<String>, StoreError> {
        let rows = self.store.range(lower, Some(upper), Direction::Ascending);
        rows.take(count_max)
            .map(|row| Ok(root_of_alert_key(name, &row?.0)))
            .collect()
    }
}
