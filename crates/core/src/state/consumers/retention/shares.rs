//! The size of the [backlogs](super::backlog) of each user.
//!
//! A backlog belongs to a user if all sessions that hold its filter are of that user. Any other backlog stands for itself.

use std::collections::{BTreeMap, BTreeSet};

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

#[derive(Debug, Default)]
pub(super) struct Shares {
    by_party: BTreeMap<u64, Owned>,
    /// The parties after the size of their backlogs.
    by_bytes: BTreeSet<(u64, u64)>,
}

/// The backlogs of one user.
#[derive(Debug, Default)]
struct Owned {
    bytes: u64,
    /// The filters after the size of their backlog.
    backlogs: SmallMap<(u64, TopicFilter), ()>,
}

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

    /// The share of their backlog, which has `bytes`.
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
            self.change(party, |owned| {
                owned.backlogs.remove(&(bytes, filter.clone()));
                owned.bytes -= bytes;
            });
        }
        if let Some(Share { party, bytes }) = new {
            self.change(party, |owned| {
                owned.backlogs.insert((bytes, filter.detach()), ());
                owned.bytes += bytes;
            });
        }
    }

    fn change(&mut self, party: u64, change: impl FnOnce(&mut Owned)) {
        let owned = self.by_party.entry(party).or_default();
        self.by_bytes.remove(&(owned.bytes, party));
        change(owned);
        match owned.bytes {
            0 => drop(self.by_party.remove(&party)),
            bytes => drop(self.by_bytes.insert((bytes, party))),
        }
    }

    /// The largest backlog of the user who has most, if that user has more than `bytes`.
    pub(super) fn largest_above(&self, bytes: u64) -> Option<&TopicFilter> {
        let (_, party) = self.by_bytes.last().filter(|(most, _)| *most > bytes)?;
        self.by_party[party].backlogs.last_key().map(|(_, filter)| filter)
    }
}
