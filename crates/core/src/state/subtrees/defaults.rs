//! Defaults of subtrees: the expiry of values that are written without one. The deepest subtree decides.

use std::num::NonZeroU32;

use super::Subtrees;
use crate::command::{Defaults, SetDefaults};
use crate::state::rows::Rows;
use crate::state::{DefinitionTable, Outcome, StateSnapshot};
use crate::topic::TopicName;

/// The roots of the subtrees that contain `topic`, the deepest first.
pub(super) fn roots_of(topic: &TopicName) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(topic.as_str()), |topic| Some(topic.rsplit_once('/')?.0))
}

fn expiry_s(defaults: &DefinitionTable<Defaults>, topic: &TopicName) -> Option<u32> {
    if defaults.is_empty() {
        return None;
    }
    let deepest = roots_of(topic).find_map(|root| defaults.get(root))?;
    deepest.expiry_s.map(NonZeroU32::get)
}

impl Subtrees {
    pub(in crate::state) fn set_defaults(
        &mut self,
        rows: &mut Rows,
        SetDefaults { topic, defaults }: SetDefaults,
    ) -> Outcome {
        match self.defaults.set(topic.as_str(), defaults) {
            Ok(_) => Outcome::DefaultsChanged {
                revision: rows.next_revision(),
            },
            Err(refusal) => refusal,
        }
    }

    /// The expiry of a value of `topic` that is written without one, seconds.
    pub(in crate::state) fn default_expiry_s(&self, topic: &TopicName) -> Option<u32> {
        expiry_s(&self.defaults, topic)
    }
}

impl StateSnapshot {
    /// The expiry of a value of `topic` that is written without one, seconds.
    #[must_use]
    pub fn default_expiry_s(&self, topic: &TopicName) -> Option<u32> {
        expiry_s(&self.definitions.defaults, topic)
    }
}
