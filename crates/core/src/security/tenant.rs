//! The stored facts about a [tenant](crate::tenant). Only one that is suspended, or was removed, has any.

use super::account::TENANT;
use super::pattern::text_of;
use super::{Credential, Directory, Effect, Placeholder, Rule, User};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter};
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

impl Rule {
    /// If it allows topics with `%{tenant}`: those of all users of `tenant`, and the index of the first level that has its name.
    #[must_use]
    pub fn topics_of_tenant(&self, tenant: &str) -> Option<(TopicFilter, usize)> {
        let Self::Topics {
            effect: Effect::Allow,
            filter,
            ..
        } = self
        else {
            return None;
        };
        let text = filter.has_placeholders().then(|| filter.to_string())?;
        let is_tenant = |level: &str| Placeholder::parse(level) == Some(Placeholder::Attribute(TENANT));
        let index = text.split(LEVEL_SEPARATOR).position(is_tenant)?;
        let levels = text
            .split(LEVEL_SEPARATOR)
            .map(|level| match Placeholder::parse(level) {
                Some(Placeholder::Attribute(TENANT)) => tenant,
                Some(_) => "+",
                None => text_of(level),
            });
        Some((TopicFilter::parse(&Vec::from_iter(levels).join("/")).ok()?, index))
    }
}

impl User {
    /// The attribute that fills `%{tenant}` because the user has no tenant.
    #[must_use]
    pub fn tenant_attribute(&self) -> Option<&str> {
        let attribute = self.attributes.get(TENANT).filter(|_| self.tenant.is_none());
        attribute.map(String::as_str)
    }
}

impl Directory {
    /// The facts about the tenant `name`; the default if there are none, or without a name.
    #[must_use]
    pub fn tenant(&self, name: Option<&str>) -> Tenant {
        let stored = name.and_then(|name| self.tenants().get(name));
        stored.copied().unwrap_or_default()
    }

    /// The value of `%{tenant}` for `credential`: its tenant, or else its attribute of that name.
    #[must_use]
    pub fn tenant_name_of<'a>(&'a self, credential: &'a Credential) -> Option<&'a str> {
        credential.tenant.as_deref().or_else(|| match &credential.claims {
            Some(claims) => claims.attributes.get(TENANT).map(String::as_str),
            None => self.user(&credential.user)?.tenant_attribute(),
        })
    }

    /// The facts about the tenant that `%{tenant}` names for `credential`.
    #[must_use]
    pub fn tenant_of(&self, credential: &Credential) -> Tenant {
        // Each check of a right comes here, and most clusters have no such facts.
        match self.tenants().is_empty() {
            true => Tenant::default(),
            false => self.tenant(self.tenant_name_of(credential)),
        }
    }

    /// Removes the tenant of `user` and its attribute `tenant`, as far as they name a suspended tenant.
    pub fn leave_suspended_tenants(&self, user: &mut User) {
        let is_suspended = |tenant: &str| self.tenant(Some(tenant)).is_suspended;
        user.tenant.take_if(|tenant| is_suspended(tenant));
        user.attributes
            .retain(|name, value| name != TENANT || !is_suspended(value));
    }
}
