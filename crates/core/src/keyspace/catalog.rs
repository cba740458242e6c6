//! The definitions of views (kind 0x0B). Their indexes are not part of the state.
//!
//! ```text
//! key         0x0B | name
//! value       version=1 u8 | active_since u64 | active definition | replacing definition, if there is one
//! definition  revision u64 | has a function u8 | has failed u8 | length u32 | text
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{FormatError, KeyKind};
use crate::wire::{DecodeError, FieldReader, put_long_field};

const VERSION: u8 = 1;

/// All views, by name.
pub type Catalog = BTreeMap<String, DefinedView>;

/// The definitions of one view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefinedView {
    /// The definition that answers.
    pub active: StoredDefinition,
    /// The revision from which it does.
    pub active_since: u64,
    /// The definition that follows it, once the members have built its index.
    pub replacement: Option<StoredDefinition>,
}

/// One definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredDefinition {
    /// The revision that stored it, which identifies it.
    pub revision: u64,
    /// Whether it contains a function.
    pub has_function: bool,
    /// Whether it was stopped, because its function did not return.
    pub has_failed: bool,
    /// The definition as JSON.
    pub text: Bytes,
}

/// Key of the view `name`.
#[must_use]
pub fn catalog_key(name: &str) -> Bytes {
    [&[KeyKind::Catalog as u8], name.as_bytes()].concat().into()
}

impl DefinedView {
    /// The active definition, then its replacement.
    pub fn definitions(&self) -> impl Iterator<Item = &StoredDefinition> {
        std::iter::once(&self.active).chain(&self.replacement)
    }

    /// The definition that was requested last.
    #[must_use]
    pub fn latest(&self) -> &StoredDefinition {
        self.replacement.as_ref().unwrap_or(&self.active)
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        out.extend(self.active_since.to_be_bytes());
        for definition in self.definitions() {
            out.extend(definition.revision.to_be_bytes());
            out.extend([definition.has_function, definition.has_failed].map(u8::from));
            put_long_field(&mut out, &definition.text);
        }
        out.into()
    }

    /// Decodes a row into name and view.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError> {
        let name = key.get(1..).and_then(|name| String::from_utf8(name.to_vec()).ok());
        let view = Self::decode(&mut FieldReader::new(value, 0..value.len()));
        name.zip(view.ok())
            .ok_or(FormatError::new("row of a view", "is malformed"))
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let view = match reader.u8()? {
            VERSION => Self {
                active_since: reader.u64()?,
                active: StoredDefinition::decode(reader)?,
                replacement: (!reader.is_at_end())
                    .then(|| StoredDefinition::decode(reader))
                    .transpose()?,
            },
            other => return Err(DecodeError::Version(other)),
        };
        reader.finish().map(|()| view)
    }
}

impl StoredDefinition {
    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: reader.u64()?,
            has_function: reader.flag()?,
            has_failed: reader.flag()?,
            text: reader.long_field()?,
        })
    }
}
