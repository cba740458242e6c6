//! Judges the transitions of alerts by the values over time, without the code of the nodes.
//!
//! A node judges an object at some revision after that object's last transition. So a transition is right if one of those revisions is a
//! cause for it.

use std::collections::BTreeMap;

use banyan_api::timestamp::format_utc_seconds;
use banyan_core::command::{AlertState, JobChange, Operation, Transition};
use banyan_core::state::{Change, ChangeKind, Outcome};
use serde_json::Value;

use super::{CLEARED, CORRECTED, RAISED};
use crate::combined::Breach;
use crate::combined::journal::{Entry, body_of};
use crate::combined::world::World;
use crate::history::Time;
use crate::invariants::coverage::{ALERT_OUTAGES, ALERTS_KEPT, ALERTS_ON_TIME, ALERTS_UNKNOWN};

pub(super) const NAMES: [&str; 2] = ["big", "silent"];
pub(super) const ROOMS: [&str; 3] = ["r0", "r1", "r2"];
pub(super) const SILENCE_S: u64 = 3;

const S: u64 = 1_000_000;
/// The most by which a node's estimate of log time differs from the time of an entry.
const SLACK_US: u64 = S + S / 2;
/// With this time between two entries, the cluster had an outage, or its clock has jumped: its clients never rest.
const OUTAGE_US: u64 = 65 * S;
/// The promise, for each of the two transitions that lead to a raised alert.
const DELAY_MAX_US: Time = 2 * S;

/// The topics of a room from one revision on.
#[derive(Debug, Clone, Default)]
struct Room {
    revision: u64,
    log_time_us: u64,
    seen_at: Time,
    probe: Probe,
    has_meta: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum Probe {
    #[default]
    Deleted,
    Expired,
    /// The size is `None` if it is no number.
    Value {
        size: Option<u64>,
        timestamp_us: u64,
    },
}

#[derive(Debug, Clone, Copy)]
struct Definition {
    revision: u64,
    seen_at: Time,
    /// `None` for the alert about silence.
    size_min: Option<u64>,
    /// The log time at which that bound was set.
    bound_set_us: u64,
    duration_us: u64,
    is_deleted: bool,
}

/// One alert of one room.
#[derive(Default)]
struct Watched {
    state: Option<AlertState>,
    /// That of the last transition.
    revision: u64,
    /// The values of its topic, by revision: the `since` of one that the alert has written, or `None` for a forged one.
    values: BTreeMap<u64, Option<Option<String>>>,
    touched_at: Time,
    /// Whether a client has deleted its topic since the alert has written that.
    is_dismissed: bool,
    /// The revision at which its present wait has begun.
    begun_revision: u64,
}

/// A long time between two entries.
struct Gap {
    from_us: u64,
    to_us: u64,
    /// The part of it that has really passed.
    real_us: u64,
}

#[derive(Default)]
pub(super) struct Model {
    rooms: BTreeMap<String, Vec<Room>>,
    definitions: BTreeMap<String, Definition>,
    /// By name and root.
    watched: BTreeMap<(String, String), Watched>,
    /// The simulated time, which the feature advances.
    pub now: Time,
    log_time_us: u64,
    logged_at: Time,
    gaps: Vec<Gap>,
    /// From this time on, no alert changes its node.
    pub healthy_from: Option<Time>,
    /// Whether log time was set back, so that stored times prove nothing.
    is_time_reset: bool,
}

impl Room {
    fn exists(&self) -> bool {
        self.has_meta || matches!(self.probe, Probe::Value { .. })
    }
}

impl Watched {
    fn value(&self) -> Option<&Option<String>> {
        self.values.values().next_back()?.as_ref()
    }
}

impl Model {
    pub fn follow(&mut self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let now_us = world.journal.borrow().state().log_time_us();
        self.is_time_reset |= now_us < self.log_time_us;
        // The first entry with a time ends no outage.
        if self.log_time_us > 0 && now_us >= self.log_time_us + OUTAGE_US {
            self.gaps.push(Gap {
                from_us: self.log_time_us,
                to_us: now_us,
                real_us: self.now - self.logged_at,
            });
            world.count(ALERT_OUTAGES, 1);
        }
        (self.log_time_us, self.logged_at) = (now_us, self.now);
        let revisions = &entry.effects.revisions;
        for change in &entry.effects.applied.changes {
            self.record(world, change).map_err(|text| ("I-96", text))?;
        }
        for (command, outcome) in &entry.effects.commands {
            match (&command.operation, outcome) {
                (Operation::ChangeAlert(change), Outcome::Done) => {
                    self.define(&change.job.name, &change.job.change, *revisions.start());
                }
                (Operation::Transitions(command), Outcome::Counted { count }) => {
                    for transition in &command.objects[..*count] {
                        let key = (command.name.clone(), transition.root.clone());
                        self.check(&key, transition).map_err(|text| {
                            let index = entry.effects.index;
                            (
                                "I-96",
                                format!(
                                    "log index {index} has {transition:?} of the alert {}, but {text}",
                                    key.0
                                ),
                            )
                        })?;
                        let watched = self.watched.entry(key).or_default();
                        let since = |state: Option<AlertState>| state.map(|state| state.since_us);
                        if since(watched.state) != since(transition.state) {
                            watched.begun_revision = *revisions.start();
                        }
                        world.count(
                            ALERTS_UNKNOWN,
                            transition.state.is_some_and(|state| state.is_unknown).into(),
                        );
                        (watched.state, watched.revision) = (transition.state, *revisions.start());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn define(&mut self, name: &str, change: &JobChange, revision: u64) {
        let settings = match change {
            JobChange::Put { definition, .. } => body_of(definition),
            JobChange::Delete => Value::Null,
            JobChange::Assign(_) | JobChange::Report(..) => return,
        };
        let bound = settings["where"].as_str().and_then(|text| text.split_once(">= "));
        let size_min = bound.and_then(|(_, bound)| bound.parse().ok());
        let continued = self.definitions.get(name).filter(|former| former.size_min == size_min);
        let definition = Definition {
            bound_set_us: continued.map_or(self.log_time_us, |former| former.bound_set_us),
            revision,
            seen_at: self.now,
            size_min,
            duration_us: settings["for_s"].as_u64().unwrap_or(0) * S,
            is_deleted: settings.is_null(),
        };
        self.definitions.insert(name.to_owned(), definition);
    }

    fn record(&mut self, world: &World, change: &Change) -> Result<(), String> {
        let levels = Vec::from_iter(change.topic.levels());
        let ([_, "cold", _, below @ ..], revision) = (&levels[..], change.revision) else {
            return Ok(());
        };
        let (root, record) = match &change.kind {
            ChangeKind::Put { record, .. } => (levels[..3].join("/"), Some(record)),
            ChangeKind::Delete(_) => (levels[..3].join("/"), None),
            ChangeKind::Event { .. } => return Ok(()),
        };
        if let ["alerts", name] = below {
            let watched = self.watched.entry(((*name).to_owned(), root)).or_default();
            let written = record.filter(|record| record.alert() == Some(name));
            let is_own_deletion =
                matches!(&change.kind, ChangeKind::Delete(deletion) if deletion.publisher.starts_with(b"$alert/"));
            match (written, watched.value()) {
                (Some(record), _) if record.expires_at_us().is_some() => {
                    return Err(format!("{} expires", change.topic));
                }
                (Some(_), Some(Some(_))) => return Err(format!("revision {revision} writes {} again", change.topic)),
                (Some(_), _) if !watched.state.is_some_and(|state| state.is_raised) => world.count(RAISED, 1),
                (Some(_), _) => world.count(CORRECTED, 1),
                (None, Some(since)) if is_own_deletion => world.count(since.as_ref().map_or(CORRECTED, |_| CLEARED), 1),
                (None, _) => watched.touched_at = self.now,
            }
            watched.is_dismissed = written.is_none() && (watched.is_dismissed || record.is_none() && !is_own_deletion);
            if record.is_some() && written.is_none() {
                watched.touched_at = self.now;
            }
            let since = written.and_then(|record| Some(body_of(record.payload_bytes())["since"].as_str()?.to_owned()));
            watched.values.insert(revision, record.map(|_| since));
            return Ok(());
        }
        let versions = self.rooms.entry(root).or_insert_with(|| vec![Room::default()]);
        let mut room = versions
            .pop_if(|room| room.revision == revision)
            .or(versions.last().cloned())
            .unwrap_or_default();
        (room.revision, room.log_time_us, room.seen_at) = (revision, self.log_time_us, self.now);
        match (below, record, &change.kind) {
            (["meta"], ..) => room.has_meta = record.is_some(),
            (_, Some(record), _) => {
                let (size, timestamp_us) = (body_of(record.payload_bytes())["size"].as_u64(), record.timestamp_us());
                room.probe = Probe::Value { size, timestamp_us };
            }
            (_, _, ChangeKind::Delete(deletion)) if deletion.cause.expired_at_us().is_some() => {
                room.probe = Probe::Expired;
            }
            _ => room.probe = Probe::Deleted,
        }
        versions.push(room);
        Ok(())
    }

    /// The error continues "but".
    fn check(&self, key: &(String, String), transition: &Transition) -> Result<(), String> {
        let (definition, watched) = (self.definitions[&key.0], self.watched.get(key));
        let (former, since_revision) = watched.map_or((None, 0), |watched| (watched.state, watched.revision));
        let is_kept = |next: AlertState| former.is_some_and(|former| former.since_us == next.since_us);
        // A new condition may start a duration again.
        let former = former.filter(|former| {
            former.is_raised || former.since_us >= definition.bound_set_us || transition.state.is_some_and(is_kept)
        });
        let versions = self.rooms.get(&key.1).map_or(&[][..], Vec::as_slice);
        let first = versions.partition_point(|room| room.revision <= since_revision.max(definition.revision));
        let seen = &versions[first.saturating_sub(1)..];
        let require = |holds: bool, text: &str| {
            holds
                .then_some(())
                .ok_or_else(|| format!("{text}: {definition:?}, {seen:?}"))
        };
        let is_after = |later_us: u64, earlier_us: u64| self.is_time_reset || later_us + SLACK_US >= earlier_us;
        let holds = |room: &Room, at_us: u64| match (room.probe, definition.size_min) {
            (Probe::Value { size, .. }, Some(size_min)) => size >= Some(size_min),
            (Probe::Value { timestamp_us, .. }, None) => {
                is_after(at_us, self.silent_from_us(timestamp_us) + SILENCE_S * S)
            }
            _ => false,
        };
        let is_dismissed = watched.is_some_and(|watched| watched.is_dismissed);
        let ends = |former: AlertState, room: &Room| match (room.probe, definition.size_min) {
            (Probe::Deleted, _) => true,
            (Probe::Value { size: Some(size), .. }, Some(size_min)) => {
                size < if former.is_raised { 3 } else { size_min }
            }
            (Probe::Value { timestamp_us, .. }, None) => {
                // An outage may have begun the age again.
                let gap_end_us = self.gaps.last().map_or(0, |gap| gap.to_us);
                is_after(
                    timestamp_us.max(gap_end_us * u64::from(!former.is_raised)) + SILENCE_S * S,
                    former.since_us,
                )
            }
            // The value is lost. Below feature level 8, a state does not know that it was there.
            _ if former.is_raised => is_dismissed || former.causes.is_none() && !room.exists(),
            _ => !room.exists() || former.causes.is_none(),
        };
        match (former, transition.state) {
            (None, None) => Ok(()),
            (Some(former), None) => require(
                definition.is_deleted || seen.iter().any(|room| ends(former, room)),
                "its condition has not ended",
            ),
            (former, Some(next)) => {
                let is_interrupted =
                    |former: AlertState| !former.is_raised && seen.iter().any(|room| ends(former, room));
                let former = former.filter(|former| is_kept(next) || !is_interrupted(*former));
                let is_continued = former.is_none_or(|former| former.since_us == next.since_us || self.is_time_reset);
                require(is_continued, "its duration had begun before")?;
                if former.is_none() {
                    let begins = |room: &Room| holds(room, next.since_us) && is_after(next.since_us, room.log_time_us);
                    require(seen.iter().any(begins), "its condition did not hold then")?;
                }
                if next.is_raised && !former.is_some_and(|former| former.is_raised) {
                    let has_waited = is_after(self.log_time_us, next.since_us + definition.duration_us);
                    require(has_waited, "its duration has not passed")?;
                    let begun_revision = watched.map_or(0, |watched| watched.begun_revision);
                    let interrupts = |room: &Room| {
                        room.revision > begun_revision
                            && self.healthy_from.is_some_and(|from| room.seen_at > from)
                            && former.is_some_and(|former| definition.size_min.is_some() && ends(former, room))
                            && room.exists()
                            && !is_after(room.log_time_us, next.since_us + definition.duration_us)
                    };
                    require(!versions.iter().any(interrupts), "its condition has ended for a moment")?;
                    require(
                        seen.iter().any(|room| holds(room, self.log_time_us)),
                        "its condition does not hold",
                    )?;
                }
                let since = transition
                    .payload
                    .as_ref()
                    .map(|payload| body_of(payload)["since"].clone());
                require(
                    since.is_none_or(|since| since == format_utc_seconds(next.since_us)),
                    "the payload differs",
                )
            }
        }
    }

    /// The earliest time from which the silence after a report may count.
    fn silent_from_us(&self, timestamp_us: u64) -> u64 {
        self.gaps.iter().fold(timestamp_us, |from_us, gap| {
            let may_have_passed = from_us + SILENCE_S * S < gap.from_us + SLACK_US;
            let jump_us = (gap.to_us - gap.from_us).saturating_sub(gap.real_us + SLACK_US);
            match from_us {
                _ if may_have_passed || from_us >= gap.to_us => from_us,
                _ if gap.real_us >= OUTAGE_US && jump_us == 0 => gap.to_us,
                _ if jump_us >= OUTAGE_US => gap.to_us.min(from_us + jump_us),
                _ => from_us,
            }
        })
    }

    /// I-97: each alert topic is as the present values demand. With `healthy_from`, only those whose cause has lasted for long enough since
    /// then are checked.
    pub fn check_current(&self, world: &World, healthy_from: Option<Time>) -> Result<(), Breach> {
        let (no_room, unwatched) = (Room::default(), Watched::default());
        let roots =
            (world.customers.iter()).flat_map(|customer| ROOMS.map(|room| format!("{}/cold/{room}", customer.name)));
        for root in roots {
            let room = self
                .rooms
                .get(&root)
                .and_then(|versions| versions.last())
                .unwrap_or(&no_room);
            for (name, definition) in self.definitions.iter().filter(|(_, definition)| !definition.is_deleted) {
                let watched = self.watched.get(&(name.clone(), root.clone())).unwrap_or(&unwatched);
                let is_raised = watched.state.is_some_and(|state| state.is_raised);
                let (expected, wait_us) = match (room.probe, definition.size_min) {
                    (Probe::Value { size: Some(size), .. }, Some(size_min)) if size >= size_min => {
                        (Some(true), definition.duration_us)
                    }
                    (Probe::Value { size: Some(..3), .. }, Some(_)) | (Probe::Deleted, _) => (Some(false), 0),
                    // After a reset, its timestamp may be in the future.
                    (Probe::Value { .. }, None) if !self.is_time_reset => (Some(true), SILENCE_S * S),
                    _ => (None, 0),
                };
                // Log time runs a little slower while it is ahead of the clocks.
                let due_at = room.seen_at.max(definition.seen_at).max(watched.touched_at) + wait_us + wait_us / 20;
                if healthy_from.is_some_and(|from| self.now < due_at.max(from + wait_us) + DELAY_MAX_US) {
                    continue;
                }
                let since = watched
                    .state
                    .filter(|_| is_raised)
                    .map(|state| Some(format_utc_seconds(state.since_us)));
                if expected.is_some_and(|expected| expected != is_raised) || watched.value() != since.as_ref() {
                    let (state, value) = (watched.state, watched.value());
                    return Err((
                        "I-97",
                        format!(
                            "the alert {name} of {root} has {state:?} and the value {value:?}, with {definition:?} and {room:?}"
                        ),
                    ));
                }
                world.count(
                    if expected.is_none() && is_raised {
                        ALERTS_KEPT
                    } else {
                        ALERTS_ON_TIME
                    },
                    healthy_from.is_some().into(),
                );
            }
        }
        Ok(())
    }

    /// The `since` and the topic of the raised alerts at `revision`, in this order.
    pub fn raised_at(&self, revision: u64) -> Vec<(String, String)> {
        let raised = self.watched.iter().filter_map(|((name, root), watched)| {
            let since = watched.values.range(..=revision).next_back()?.1.clone()??;
            Some((since, format!("{root}/alerts/{name}")))
        });
        let mut raised = Vec::from_iter(raised);
        raised.sort();
        raised
    }
}
