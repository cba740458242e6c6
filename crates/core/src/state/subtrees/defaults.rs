//! Defaults of subtrees: the expiry of values that are written without one. The deepest subtree decides.

use std::num::NonZeroU32;

use imbl::OrdMap;

use crate::command::{Defaults, SetDefaults};
use crate::keyspace::KeyKind;
use crate::keyspace::defaults::{defaults_key, encode_defaults, parse_defaults};
use crate::limits::DEFAULTS_MAX;
use crate::state::{OpenError, Outcome, State, StateSnapshot};
use crate::store::{Direction, StoreSnapshot};
use crate::topic::TopicName;

/// By the root of the subtree. Cheap to clone.
pub type DefaultsByTopic = OrdMap<String, Defaults>;

/// Reads the rows when a state is opened.
pub(in crate::state) fn read(snapshot: &dyn StoreSnapshot) -> Result<DefaultsByTopic, OpenError> {
    let (lower, upper) = KeyKind::Defaults.range();
    let rows = snapshot.range(&lower, Some(&upper), Direction::Ascending);
    rows.map(|row| {
        let (key, value) = row?;
        let (topic, defaults) = parse_defaults(&key, &value)?;
        Ok((topic.as_str().to_owned(), defaults))
    })
    .collect()
}

/// The roots of the subtrees that contain `topic`, the deepest first.
pub(super) fn roots_of(topic: &TopicName) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(topic.as_str()), |topic| Some(topic.rsplit_once('/')?.0))
}

fn expiry_s(defaults: &DefaultsByTopic, topic: &TopicName) -> Option<u32> {
    if defaults.is_empty() {
        return None;
    }
    let deepest = roots_of(topic).find_map(|root| defaults.get(root))?;
    deepest.expiry_s.map(NonZeroU32::get)
}

impl State {
    pub(in crate::state) fn set_defaults(&mut self, SetDefaults { topic, defaults }: SetDefaults) -> Outcome {
        let old = self.definitions.defaults.get(topic.as_str()).copied();
        match (old, defaults) {
            (None, None) => return Outcome::NotFound,
            (None, Some(_)) if self.definitions.defaults.len() >= DEFAULTS_MAX => return Outcome::TooManyDefaults,
            (_, Some(defaults)) => self.definitions.defaults.insert(topic.as_str().to_owned(), defaults),
            (Some(_), None) => self.definitions.defaults.remove(topic.as_str()),
        };
        self.replace_row(
            defaults_key(&topic),
            old.map(encode_defaults),
            defaults.map(encode_defaults),
        );
        Outcome::DefaultsChanged {
            revision: self.next_revision(),
        }
    }

    /// The expiry of a value of `topic` that is written without one, seconds.
    pub(in crate::state) fn default_expiry_s(&self, topic: &TopicName) -> Option<u32> {
        expiry_s(&self.definitions.defaults, topic)
    }
}

impl StateSnapshot {
    /// The expiry of a value of `topic` that is written without one, seconds.
    #[must_use]
    pub fn default_expiry_s(&self, topic: &TopicName) -> Option<u32> {
        expiry_s(&self.definitions.defaults, topic)
    }
}
