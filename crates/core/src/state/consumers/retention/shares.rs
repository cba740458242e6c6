//! The size of the [backlogs](super::backlog) of each user.
//!
//! A backlog belongs to a user if all sessions that hold its filter are of that user. Any other backlog stands for itself.

use crate::share::Usage;
use crate::small_map::SmallMap;
use crate::topic::TopicFilter;

/// The users of the sessions that hold one filter, by their [party](crate::security::Credential::party), with the number of those
/// sessions. Sessions without a user are not counted.
#[derive(Debug, Default)]
pub(super) struct Holders(SmallMap<u64, u32>);

/// A backlog of a user that has messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Share {
    party: u64,
    bytes: u64,
}

/// The backlogs of each user, by their size in bytes and their filter.
#[derive(Debug, Default)]
pub(super) struct Shares(Usage<u64, (u64, TopicFilter)>);

impl Holders {
    pub(super) fn add(&mut self, party: u64) {
        match self.0.get_mut(&party) {
            Some(count) => *count += 1,
            None => drop(self.0.insert(party, 1)),
        }
    }

    pub(super) fn remove(&mut self, party: u64) {
        match self.0.get_mut(&party).expect("a session is removed as it was added") {
            1 => drop(self.0.remove(&party)),
            count => *count -= 1,
        }
    }

    /// The share of the backlog of these users, which has `bytes`.
    pub(super) fn share(&self, bytes: u64) -> Option<Share> {
        if bytes == 0 || self.0.len() != 1 {
            return None;
        }
        self.0.iter().next().map(|(&party, _)| Share { party, bytes })
    }
}

impl Shares {
    pub(super) fn replace(&mut self, filter: &TopicFilter, old: Option<Share>, new: Option<Share>) {
        if let Some(Share { party, bytes }) = old {
            self.0.remove(party, &(bytes, filter.clone()), bytes);
        }
        if let Some(Share { party, bytes }) = new {
            self.0.add(party, (bytes, filter.detach()), bytes);
        }
    }

    /// The largest backlog of the user who has most, if that user has more than `bytes`.
    pub(super) fn largest_above(&self, bytes: u64) -> Option<&TopicFilter> {
        let (most, _, (_, filter)) = self.0.largest_first().next()?;
        (most > bytes).then_some(filter)
    }
}
