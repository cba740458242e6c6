//! The repetition of a sink to a broker: after a connect, it sends the values again that its offset has passed.
//!
//! It reads the current values in the order of their positions, and never beyond the offset. So no later value of the same topic was
//! sent or is waiting. A further connect does not restart it: it continues to the end, and then begins again up to that point.

use banyan_core::position::MessagePosition;
use serde::{Deserialize, Serialize};

use super::item::ItemKey;

/// The values that remain to be sent again. The keys have no pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repetition {
    /// The values after this position come next.
    after: ItemKey,
    /// The last position of this round.
    through: ItemKey,
    /// The last position of a second round, with the values that were sent before the last connect.
    again_through: ItemKey,
}

impl Repetition {
    /// The repetition for a broker that may have lost the values up to `sent`, while `former` was under way.
    #[must_use]
    pub fn begin(former: Option<Self>, sent: MessagePosition) -> Option<Self> {
        let after = former.unwrap_or_default().after;
        let sent = ItemKey::new(0, sent);
        let through = former.map_or(sent, |former| former.through.max(sent));
        (through > ItemKey::default()).then_some(Self {
            after,
            through,
            again_through: after,
        })
    }

    /// The positions that come next: those after the first, up to the second.
    #[must_use]
    pub const fn range(&self) -> (MessagePosition, MessagePosition) {
        (self.after.position(), self.through.position())
    }

    /// The rest once the broker has the values up to `position`.
    #[must_use]
    pub fn pass(self, position: MessagePosition) -> Option<Self> {
        match ItemKey::new(0, position) {
            after if after < self.through => Some(Self { after, ..self }),
            _ => Self::begin(None, self.again_through.position()),
        }
    }
}

/// The facts that a sink stores to keep the values of a broker equal to its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Convergence {
    /// The repetition that is under way.
    pub repetition: Option<Repetition>,
    /// The values that the broker has refused in a repetition. They are left out until an operator runs the sink.
    pub refused: Vec<ItemKey>,
    /// The id of the cluster at the last connect, if the broker is Banyan.
    pub peer: Option<u64>,
    /// The `banyan-start` of its nodes that the sink has met last.
    pub runs: Vec<u64>,
}

impl Convergence {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
