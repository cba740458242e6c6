//! The limits of a role, and those that follow for a user.

use std::num::NonZeroU64;

use super::{Credential, Directory};
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// The number of kinds of limits, and of those that feature level 5 has.
const COUNT: usize = 7;
const FIRST_COUNT: usize = 3;

/// What each user of a role may use, together with its tokens. `None`: the role sets no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    /// MQTT sessions in the whole cluster, with or without a connection.
    pub sessions: Option<NonZeroU64>,
    /// Writes and events a second, at each node.
    pub writes_per_s: Option<NonZeroU64>,
    /// Their bytes a second, at each node.
    pub bytes_per_s: Option<NonZeroU64>,
    /// Subscriptions of each session.
    pub subscriptions: Option<NonZeroU64>,
    /// The shared ones among them.
    pub groups: Option<NonZeroU64>,
    /// MQTT connections that begin in a second, at each node.
    pub connects_per_s: Option<NonZeroU64>,
    /// Filters of SUBSCRIBE packets a second, at each node.
    pub subscribes_per_s: Option<NonZeroU64>,
}

impl Limits {
    /// The rates beyond which a connection is not read: of writes, bytes and subscriptions.
    #[must_use]
    pub const fn rates(&self) -> [Option<NonZeroU64>; 3] {
        [self.writes_per_s, self.bytes_per_s, self.subscribes_per_s]
    }

    /// Whether one of the [`rates`](Self::rates) is limited.
    #[must_use]
    pub fn has_rate(&self) -> bool {
        self.rates().iter().any(Option::is_some)
    }

    /// All kinds by their names in the API, in the stored order.
    #[must_use]
    pub const fn named(self) -> [(&'static str, Option<NonZeroU64>); COUNT] {
        [
            ("sessions", self.sessions),
            ("writes_per_s", self.writes_per_s),
            ("bytes_per_s", self.bytes_per_s),
            ("subscriptions", self.subscriptions),
            ("groups", self.groups),
            ("connects_per_s", self.connects_per_s),
            ("subscribes_per_s", self.subscribes_per_s),
        ]
    }

    /// The number of the first kinds that are stored.
    #[must_use]
    pub fn stored_count(self) -> usize {
        match self.numbers()[FIRST_COUNT..].iter().all(|number| *number == 0) {
            true => FIRST_COUNT,
            false => COUNT,
        }
    }

    fn numbers(self) -> [u64; COUNT] {
        self.named().map(|(_, limit)| limit.map_or(0, NonZeroU64::get))
    }

    fn of_numbers(numbers: [u64; COUNT]) -> Self {
        let [
            sessions,
            writes_per_s,
            bytes_per_s,
            subscriptions,
            groups,
            connects_per_s,
            subscribes_per_s,
        ] = numbers.map(NonZeroU64::new);
        Self {
            sessions,
            writes_per_s,
            bytes_per_s,
            subscriptions,
            groups,
            connects_per_s,
            subscribes_per_s,
        }
    }

    fn highest(self, other: Self) -> Self {
        let (own, others) = (self.numbers(), other.numbers());
        Self::of_numbers(std::array::from_fn(|kind| own[kind].max(others[kind])))
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_numbers(out, &self.numbers()[..self.stored_count()]);
    }

    /// Decodes the limits that may end a row or a command.
    pub(crate) fn decode_rest(reader: &mut FieldReader<'_>) -> Result<Option<Self>, DecodeError> {
        let (mut numbers, has_limits) = ([0; COUNT], !reader.is_at_end());
        for kinds in [0..FIRST_COUNT, FIRST_COUNT..COUNT] {
            if !reader.is_at_end() {
                for number in &mut numbers[kinds] {
                    *number = reader.u64()?;
                }
            }
        }
        Ok(has_limits.then(|| Self::of_numbers(numbers)))
    }
}

impl Directory {
    /// The limits of the user with `credential`: of each kind the highest that one of its roles sets. An administrator has none.
    #[must_use]
    pub fn limits(&self, credential: &Credential) -> Limits {
        if !self.has_limits() {
            return Limits::default();
        }
        let mut limits = Limits::default();
        for role in self.all_roles_of(credential) {
            if role.makes_administrators() {
                return Limits::default();
            }
            limits = limits.highest(role.limits);
        }
        limits
    }
}
