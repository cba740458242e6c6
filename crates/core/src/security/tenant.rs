//! The stored facts about a [tenant](crate::tenant). Only one that is suspended, or was removed, has any.

use super::{Credential, Directory};
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// A tenant that is suspended, or whose name was that of a removed one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tenant {
    /// Whether none of its users may do anything at present.
    pub is_suspended: bool,
    /// Revision at which a tenant of this name was last removed; 0 if none was.
    pub removed: u64,
    /// Log time of that removal, microseconds.
    pub removed_at_us: u64,
}

impl Tenant {
    /// Whether an issuer of many tenants has vouched at `issued_at_us` for a user of the removed tenant. A token without that time, which
    /// is then 0, cannot be told from one of the new tenant.
    pub(super) const fn has_outlived(self, issued_at_us: u64) -> bool {
        issued_at_us > 0 && issued_at_us < self.removed_at_us
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.push(self.is_suspended.into());
        put_numbers(out, &[self.removed, self.removed_at_us]);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            is_suspended: reader.flag()?,
            removed: reader.u64()?,
            removed_at_us: reader.u64()?,
        })
    }
}

impl Directory {
    /// The facts about the tenant `name`; the default if there are none, or without a name.
    #[must_use]
    pub fn tenant(&self, name: Option<&str>) -> Tenant {
        let stored = name.and_then(|name| self.tenants().get(name));
        stored.copied().unwrap_or_default()
    }

    /// The facts about the tenant of `credential`.
    #[must_use]
    pub fn tenant_of(&self, credential: &Credential) -> Tenant {
        self.tenant(credential.tenant.as_deref())
    }
}
