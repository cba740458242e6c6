//! What the rules refuse, or would refuse while the cluster only observes them: by client and topic, for one hour.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_core::share::has_room;
use banyan_runtime::secrets;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Largest number of different refusals that are kept, and logged, in an hour, before the [reserve](banyan_core::share).
const KINDS_MAX: usize = 10_000;
/// The same for one address, so that it cannot displace those of others.
const KINDS_PER_ADDRESS_MAX: usize = 1_000;
/// Number of clients that are listed apart, if an address is refused the same thing under many client identifiers: many programs
/// choose a new one each time.
const CLIENTS_ALIKE_MAX: usize = 10;
const KEPT_US: u64 = 3_600 * 1_000_000;
/// Longest text, bytes: a filter can have 65,535.
const TEXT_BYTES_MAX: usize = 256;

/// Who was refused what.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Refusal {
    /// The address of the client.
    pub address: String,
    /// Its MQTT client identifier.
    pub client: Option<String>,
    /// The user.
    pub user: Option<String>,
    /// What it wanted to do: `connect`, `read`, `put`, `delete`, `event`, or a right over the cluster.
    pub action: String,
    /// The topic or filter.
    pub topic: Option<String>,
    /// Why it was refused.
    pub reason: String,
}

/// How often.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    /// How often in this hour.
    pub count: u64,
    /// The last time, microseconds since the epoch.
    pub last: u64,
}

#[derive(Debug, Default)]
struct Entry {
    occurrence: Occurrence,
    logged: u64,
    /// The party for which it counts.
    party: PartyKey,
}

/// The [party](banyan_core::security::Credential::party) of a client. All clients without valid credentials are one.
type PartyKey = Option<u64>;

/// A number of entries, and the part of each party.
#[derive(Debug, Default)]
struct Count {
    all: u64,
    by_party: BTreeMap<PartyKey, u64>,
}

impl Count {
    fn add(&mut self, party: PartyKey) {
        self.all += 1;
        *self.by_party.entry(party).or_default() += 1;
    }

    fn has_room(&self, party: PartyKey, max: usize) -> bool {
        has_room(self.by_party.get(&party).copied().unwrap_or(0), self.all, max as u64)
    }
}

#[derive(Debug, Default)]
struct Known {
    entries: BTreeMap<Refusal, Entry>,
    of_node: Count,
    /// Behind a proxy, several parties have one address.
    of_address: BTreeMap<String, Count>,
}

/// The refusals of one node.
#[derive(Debug, Default)]
pub struct Refusals {
    known: Mutex<Known>,
    total: AtomicU64,
}

impl Refusals {
    /// Counts a refusal, and logs it if it is the first of its kind. `has_effect`: the client was refused indeed.
    pub(crate) fn record(&self, mut refusal: Refusal, party: PartyKey, now_us: u64, has_effect: bool) {
        self.total.fetch_add(1, Ordering::Relaxed);
        let optional = [&mut refusal.client, &mut refusal.user, &mut refusal.topic]
            .into_iter()
            .flatten();
        for text in optional.chain([&mut refusal.reason]) {
            *text = secrets::hide(text).into_owned();
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        }
        let mut known = self.known.lock();
        if !known.entries.contains_key(&refusal) && (known.is_full(&refusal, party) || known.has_many_alike(&refusal)) {
            refusal.client = None;
        }
        if !known.entries.contains_key(&refusal) {
            if known.is_full(&refusal, party) {
                return;
            }
            known.of_node.add(party);
            known.of_address.entry(refusal.address.clone()).or_default().add(party);
        }
        let entry = known.entries.entry(refusal.clone()).or_insert_with(|| Entry {
            party,
            ..Entry::default()
        });
        entry.occurrence.count += 1;
        entry.occurrence.last = now_us;
        if entry.logged == 0 {
            entry.logged = 1;
            drop(known);
            log(&refusal, 1, has_effect);
        }
    }

    /// Logs how often the known ones have occurred since, and forgets old ones. To be called once a minute.
    pub(crate) fn summarize(&self, now_us: u64, has_effect: bool) {
        let mut repeated = Vec::new();
        let mut known = self.known.lock();
        let Known {
            entries,
            of_node,
            of_address,
        } = &mut *known;
        (*of_node, *of_address) = Default::default();
        entries.retain(|refusal, entry| {
            let more = entry.occurrence.count - entry.logged;
            if more > 0 {
                repeated.push((refusal.clone(), more));
                entry.logged = entry.occurrence.count;
            }
            let is_kept = entry.occurrence.last.saturating_add(KEPT_US) > now_us;
            if is_kept {
                of_node.add(entry.party);
                of_address.entry(refusal.address.clone()).or_default().add(entry.party);
            }
            is_kept
        });
        drop(known);
        for (refusal, more) in repeated {
            log(&refusal, more, has_effect);
        }
    }

    /// Those of the last hour.
    #[must_use]
    pub fn recent(&self) -> Vec<(Refusal, Occurrence)> {
        let known = self.known.lock();
        let entries = known
            .entries
            .iter()
            .map(|(refusal, entry)| (refusal.clone(), entry.occurrence));
        entries.collect()
    }

    /// All since the start.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }
}

impl Known {
    fn is_full(&self, refusal: &Refusal, party: PartyKey) -> bool {
        let of_address = self.of_address.get(&refusal.address);
        !self.of_node.has_room(party, KINDS_MAX)
            || of_address.is_some_and(|count| !count.has_room(party, KINDS_PER_ADDRESS_MAX))
    }

    /// Whether the same was refused to many other clients of this address.
    fn has_many_alike(&self, refusal: &Refusal) -> bool {
        let first = Refusal {
            address: refusal.address.clone(),
            ..Refusal::default()
        };
        let refusals = self.entries.range(first..).map(|(known, _)| known);
        let of_address = refusals.take_while(|known| known.address == refusal.address);
        let is_alike = |known: &&Refusal| {
            known.topic == refusal.topic
                && known.action == refusal.action
                && known.user == refusal.user
                && known.reason == refusal.reason
        };
        of_address.filter(is_alike).take(CLIENTS_ALIKE_MAX).count() >= CLIENTS_ALIKE_MAX
    }
}

fn log(refusal: &Refusal, count: u64, has_effect: bool) {
    let Refusal {
        address,
        client,
        user,
        action,
        topic,
        reason,
    } = refusal;
    let message = if has_effect { "refused" } else { "would be refused" };
    tracing::warn!(target: "audit", address, client, user, action, topic, reason, count, "{message}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(topic: &str) -> Refusal {
        Refusal {
            address: "10.0.0.1".to_owned(),
            client: Some("c".to_owned()),
            user: None,
            action: "read".to_owned(),
            topic: Some(topic.to_owned()),
            reason: "x".to_owned(),
        }
    }

    #[test]
    fn refusals_are_counted_for_an_hour() {
        let refusals = Refusals::default();
        for at in [1, 2] {
            refusals.record(refusal("a"), None, at, true);
        }
        assert_eq!(refusals.recent(), [(refusal("a"), Occurrence { count: 2, last: 2 })]);
        refusals.summarize(KEPT_US, true);
        assert_eq!(refusals.recent().len(), 1);
        refusals.summarize(KEPT_US + 2, true);
        assert!(refusals.recent().is_empty() && refusals.total() == 2);
    }

    /// `mosquitto_pub` has a new client identifier each time.
    #[test]
    fn many_clients_that_are_refused_the_same_are_one_entry() {
        let refusals = Refusals::default();
        for number in 0..100 {
            let client = Some(format!("auto-{number}"));
            refusals.record(Refusal { client, ..refusal("a") }, None, 1, true);
        }
        let recent = refusals.recent();
        assert_eq!(recent.len(), CLIENTS_ALIKE_MAX + 1);
        let alike = recent.iter().find(|(refusal, _)| refusal.client.is_none()).unwrap();
        assert_eq!(alike.1.count, 100 - CLIENTS_ALIKE_MAX as u64);
    }

    #[test]
    fn clients_cannot_fill_the_memory() {
        let refusals = Refusals::default();
        for number in 0..KINDS_PER_ADDRESS_MAX + 10 {
            refusals.record(refusal(&format!("{number}{}", "ä".repeat(1_000))), None, 1, true);
        }
        let recent = refusals.recent();
        assert_eq!(recent.len(), KINDS_PER_ADDRESS_MAX);
        assert!(
            recent
                .iter()
                .all(|(refusal, _)| refusal.topic.as_ref().unwrap().len() <= TEXT_BYTES_MAX)
        );
        assert_eq!(refusals.total(), KINDS_PER_ADDRESS_MAX as u64 + 10);
    }

    #[test]
    fn a_party_with_all_entries_leaves_some_to_others() {
        let refusals = Refusals::default();
        let added = |party: u64, address_count: usize, tried_count: usize, now_us| {
            let before = refusals.recent().len();
            for number in 0..tried_count {
                let address = (number % address_count).to_string();
                let refusal = Refusal {
                    address,
                    ..refusal(&format!("{party}/{number}"))
                };
                refusals.record(refusal, Some(party), now_us, true);
            }
            refusals.recent().len() - before
        };
        assert_eq!([added(1, 1, 1_100, 0), added(2, 1, 300, 0)], [1_000, 250]);
        refusals.summarize(KEPT_US, true);
        assert_eq!(added(1, 1_000, 11_000, KEPT_US), KINDS_MAX);
        refusals.summarize(KEPT_US, true);
        assert_eq!([1, 2].map(|party| added(party, 999, 3_000, KEPT_US)), [0, 2_500]);
    }
}
