//! The names that each tenant has for itself: client identifiers and groups.
//!
//! Inside the cluster such a name is *qualified*: U+001F, the tenant, U+001F, the name. Clients cannot send control characters in
//! either name, so they cannot reach the names of another tenant. Without a tenant, the qualified name is the name itself.

use std::fmt;

use crate::limits::TENANT_BYTES_MAX;

const MARK: char = '\u{1F}';

/// The most that a tenant adds to a name, bytes.
pub const QUALIFIER_BYTES_MAX: usize = TENANT_BYTES_MAX + 2;

/// A name, and the tenant that it belongs to. It is displayed for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Qualified<'a> {
    /// `None` for the names of clients without a tenant.
    pub tenant: Option<&'a str>,
    /// The name as clients write it.
    pub name: &'a str,
}

impl<'a> Qualified<'a> {
    /// The parts of a qualified name.
    #[must_use]
    pub fn of(text: &'a str) -> Self {
        let parts = text.strip_prefix(MARK).and_then(|rest| rest.split_once(MARK));
        Self {
            tenant: parts.map(|(tenant, _)| tenant),
            name: parts.map_or(text, |(_, name)| name),
        }
    }

    /// As [`of`](Self::of), for a name that was checked to be UTF-8.
    #[must_use]
    pub fn of_bytes(bytes: &'a [u8]) -> Self {
        Self::of(str::from_utf8(bytes).unwrap_or_default())
    }
}

/// The qualified form of `name`.
#[must_use]
pub fn qualify(tenant: Option<&str>, name: &str) -> String {
    tenant.map_or_else(|| name.to_owned(), |tenant| format!("{MARK}{tenant}{MARK}{name}"))
}

impl fmt::Display for Qualified<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        self.tenant.map_or(Ok(()), |tenant| write!(f, " of tenant {tenant}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_qualified_name_returns_its_parts() {
        for (tenant, name, shown) in [(None, "a:b", "a:b"), (Some("a"), "b", "b of tenant a")] {
            let text = qualify(tenant, name);
            assert_eq!(Qualified::of(&text), Qualified { tenant, name });
            assert_eq!(Qualified::of(&text).to_string(), shown);
        }
    }
}
