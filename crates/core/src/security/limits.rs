//! The limits of a role, and those that follow for a user.

use std::num::NonZeroU64;

use super::{Credential, Directory};
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// What each user of a role may use, together with its tokens. `None`: the role sets no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    /// MQTT sessions in the whole cluster, with or without a connection.
    pub sessions: Option<NonZeroU64>,
    /// Writes and events a second, at each node.
    pub writes_per_s: Option<NonZeroU64>,
    /// Their bytes a second, at each node.
    pub bytes_per_s: Option<NonZeroU64>,
}

impl Limits {
    /// Whether writes or bytes are limited.
    #[must_use]
    pub const fn has_rate(&self) -> bool {
        self.writes_per_s.is_some() || self.bytes_per_s.is_some()
    }

    fn highest(self, other: Self) -> Self {
        Self {
            sessions: self.sessions.max(other.sessions),
            writes_per_s: self.writes_per_s.max(other.writes_per_s),
            bytes_per_s: self.bytes_per_s.max(other.bytes_per_s),
        }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        let limits = [self.sessions, self.writes_per_s, self.bytes_per_s];
        put_numbers(out, &limits.map(|limit| limit.map_or(0, NonZeroU64::get)));
    }

    /// Decodes the limits that may end a row or a command.
    pub(crate) fn decode_rest(reader: &mut FieldReader<'_>) -> Result<Option<Self>, DecodeError> {
        if reader.is_at_end() {
            return Ok(None);
        }
        Ok(Some(Self {
            sessions: NonZeroU64::new(reader.u64()?),
            writes_per_s: NonZeroU64::new(reader.u64()?),
            bytes_per_s: NonZeroU64::new(reader.u64()?),
        }))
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
