//! The latest ends of connections at one node, within bounds that no client can exceed.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use banyan_core::cause::Cause;
use banyan_core::share::Usage;
use banyan_core::tenant::Qualified;
use banyan_runtime::secrets;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// Beyond it, the tenant with most entries loses its oldest.
const ENTRIES_MAX: usize = 20_000;
/// Attempts without a client identifier count as one client for each address.
const ENTRIES_PER_CLIENT_MAX: usize = 8;
/// So that one address cannot displace the entries of all others without a valid login.
const ATTEMPTS_PER_ADDRESS_MAX: usize = 1_000;
/// Longest text, bytes: a refused client identifier can have 65,535.
const TEXT_BYTES_MAX: usize = 256;
const LINES_PER_SECOND_MAX: usize = 100;
/// Shortest time between two log lines of one entry.
const REPETITION_INTERVAL: Duration = Duration::from_secs(60);

/// The end of one connection, or of an attempt to connect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct End {
    /// The qualified client identifier, if the client has sent one.
    pub client_id: Option<String>,
    /// The user, or the one that the client has claimed to be.
    pub user: Option<String>,
    /// The client's address, unless its node was lost.
    pub address: Option<SocketAddr>,
    /// The node of the connection.
    pub node_id: u64,
    /// The cause.
    pub cause: Cause,
    /// An explanation for people.
    pub detail: String,
    /// Whether the client had got a CONNACK that accepts it.
    pub was_accepted: bool,
}

/// A client identifier, or else an address.
type ClientKey = Result<String, Option<IpAddr>>;

impl End {
    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.address.map(|address| address.ip())
    }

    pub(super) fn client(&self) -> Option<Qualified<'_>> {
        self.client_id.as_deref().map(Qualified::of)
    }

    /// A hash of the client's tenant. All clients without one share their entries: entries never expire, so those of many single users
    /// would leave almost none to a tenant.
    fn tenant_key(&self) -> Option<u64> {
        self.client()?.tenant.map(|tenant| xxh3_64(tenant.as_bytes()))
    }

    fn client_key(&self) -> ClientKey {
        self.client_id.clone().ok_or(self.ip())
    }

    /// The address whose limit of failed attempts applies.
    fn attempt_address(&self) -> Option<IpAddr> {
        if self.was_accepted { None } else { self.ip() }
    }

    /// Compares two ends of one client. Its port changes with each connection.
    fn repeats(&self, other: &Self) -> bool {
        (self.cause, self.was_accepted, self.node_id, self.ip())
            == (other.cause, other.was_accepted, other.node_id, other.ip())
            && (&self.user, &self.detail) == (&other.user, &other.detail)
    }
}

/// An end and its repetitions.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    /// The last repetition.
    pub(super) end: End,
    pub(super) count: u64,
    pub(super) first_us: u64,
    pub(super) last_us: u64,
    /// The repetitions that no log line has counted yet.
    unlogged: u64,
    logged_at: Option<Instant>,
}

impl Entry {
    /// Returns the log line that is due, and counts it as written.
    fn take_line(&mut self, now: Instant) -> Option<Line> {
        let is_due = self.unlogged > 0 && self.logged_at.is_none_or(|at| now >= at + REPETITION_INTERVAL);
        if !is_due {
            return None;
        }
        self.logged_at = Some(now);
        Some(Line {
            end: self.end.clone(),
            count: std::mem::take(&mut self.unlogged),
        })
    }
}

/// The content of a log line.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) end: End,
    /// The repetitions since the last line.
    pub(super) count: u64,
}

/// Entries have numbers, which grow with the time of their last repetition.
#[derive(Debug, Default)]
pub(super) struct Journal {
    entries: BTreeMap<u64, Entry>,
    next_number: u64,
    /// The entries of each client, the oldest first.
    by_client: BTreeMap<ClientKey, Vec<u64>>,
    attempts_by_address: BTreeMap<IpAddr, BTreeSet<u64>>,
    by_tenant: Usage<Option<u64>, Reverse<u64>>,
    /// The entries that wait for a log line, by the time of their last one.
    unlogged: BTreeSet<(Option<Instant>, u64)>,
    /// The ends that were displaced before their log line, since the last call of [`Self::take_lines`].
    dropped_count: u64,
    /// The log lines since the last call of [`Self::take_lines`], with those that it has returned.
    line_count: usize,
}

impl Journal {
    /// Adds `end`. Returns the log line to write now, if any.
    pub(super) fn add(&mut self, mut end: End, now_us: u64, now: Instant) -> Option<Line> {
        let optional = [&mut end.client_id, &mut end.user].into_iter().flatten();
        for text in optional.chain([&mut end.detail]) {
            if let Cow::Owned(hidden) = secrets::hide(text) {
                *text = hidden;
            }
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            text.shrink_to_fit();
        }
        let key = end.client_key();
        let of_client = self.by_client.get(&key).map_or(&[][..], Vec::as_slice);
        let oldest = |is_wanted: &dyn Fn(&End) -> bool| {
            let mut numbers = of_client.iter().copied();
            numbers.find(|number| is_wanted(&self.entries[number].end))
        };
        let repeated = oldest(&|known| end.repeats(known));
        if repeated.is_none() && of_client.len() >= ENTRIES_PER_CLIENT_MAX {
            // A stranger's attempts under this identifier must not displace all ends of the device's own connections.
            let displaced = oldest(&|known| known.was_accepted == end.was_accepted).or(of_client.first().copied());
            self.displace(displaced);
        }

        let former = repeated.and_then(|number| self.remove(number));
        let is_logged = !matches!(end.cause, Cause::Closed | Cause::Drained);
        let mut entry = Entry {
            end,
            count: former.as_ref().map_or(0, |former| former.count) + 1,
            first_us: former.as_ref().map_or(now_us, |former| former.first_us),
            last_us: now_us,
            unlogged: former.as_ref().map_or(0, |former| former.unlogged) + u64::from(is_logged),
            logged_at: former.and_then(|former| former.logged_at),
        };
        let line = if self.line_count < LINES_PER_SECOND_MAX {
            entry.take_line(now)
        } else {
            None
        };
        if line.is_some() {
            self.line_count += 1;
        }
        self.insert(key, entry);
        line
    }

    fn insert(&mut self, key: ClientKey, entry: Entry) {
        let number = self.next_number;
        self.next_number += 1;
        self.by_client.entry(key).or_default().push(number);
        let mut excess = None;
        if let Some(address) = entry.end.attempt_address() {
            let attempts = self.attempts_by_address.entry(address).or_default();
            attempts.insert(number);
            if attempts.len() > ATTEMPTS_PER_ADDRESS_MAX {
                excess = attempts.first().copied();
            }
        }
        if entry.unlogged > 0 {
            self.unlogged.insert((entry.logged_at, number));
        }
        self.by_tenant.add(entry.end.tenant_key(), Reverse(number), 1);
        self.entries.insert(number, entry);
        // One entry was added, so the removal of one restores both bounds.
        if excess.is_none() && self.entries.len() > ENTRIES_MAX {
            excess = self.by_tenant.largest_first().next().map(|(.., oldest)| oldest.0);
        }
        self.displace(excess);
        assert!(self.entries.len() <= ENTRIES_MAX, "the journal is bounded");
    }

    fn displace(&mut self, number: Option<u64>) {
        let entry = number.and_then(|number| self.remove(number));
        self.dropped_count += entry.map_or(0, |entry| entry.unlogged);
    }

    fn remove(&mut self, number: u64) -> Option<Entry> {
        let entry = self.entries.remove(&number)?;
        self.unlogged.remove(&(entry.logged_at, number));
        self.by_tenant.remove(entry.end.tenant_key(), &Reverse(number), 1);
        let key = entry.end.client_key();
        if let Some(numbers) = self.by_client.get_mut(&key) {
            numbers.retain(|other| *other != number);
            if numbers.is_empty() {
                self.by_client.remove(&key);
            }
        }
        if let Some(address) = entry.end.attempt_address()
            && let Some(numbers) = self.attempts_by_address.get_mut(&address)
        {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.attempts_by_address.remove(&address);
            }
        }
        Some(entry)
    }

    /// Returns the log lines that had to wait, and the number of ends that will have none. To be called once a second.
    pub(super) fn take_lines(&mut self, now: Instant) -> (Vec<Line>, u64) {
        let mut lines = Vec::new();
        while lines.len() < LINES_PER_SECOND_MAX
            && let Some((_, number)) = self.unlogged.first()
            && let Some(line) = self.entries.get_mut(number).and_then(|entry| entry.take_line(now))
        {
            self.unlogged.pop_first();
            lines.push(line);
        }
        self.line_count = lines.len();
        (lines, std::mem::take(&mut self.dropped_count))
    }

    /// The latest first.
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values().rev()
    }
}

#[cfg(test)]
#[path = "journal_test.rs"]
mod journal_test;
