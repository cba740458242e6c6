//! Keep rules (kind 0x0E).
//!
//! | key | value |
//! |---|---|
//! | name | version 1 u8; the [`KeepRule`]; kept u64; a u64 for each [cause](crate::keep::Unkept); flag u8; the last unkept topic if it is 1 |

use bytes::Bytes;

use super::record::read_versioned;
use super::{FormatError, KeyKind};
use crate::keep::{KeepCounts, KeepRule};
use crate::wire::{put_field, put_numbers, put_option};

const VERSION: u8 = 1;

/// A rule with its counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepRow {
    /// The name in its key.
    pub name: String,
    /// The rule.
    pub rule: KeepRule,
    /// Its messages.
    pub counts: KeepCounts,
}

/// Key of the rule `name`.
#[must_use]
pub fn keep_key(name: &str) -> Bytes {
    [&[KeyKind::Keep as u8], name.as_bytes()].concat().into()
}

/// The value of a row.
#[must_use]
pub fn encode_keep(rule: &KeepRule, counts: &KeepCounts) -> Bytes {
    let mut out = vec![VERSION];
    rule.encode(&mut out);
    put_numbers(&mut out, &[counts.kept]);
    put_numbers(&mut out, &counts.unkept);
    put_option(&mut out, counts.last_unkept.as_ref(), |topic, out| {
        put_field(out, topic.as_bytes());
    });
    out.into()
}

impl KeepRow {
    /// Decodes a row.
    ///
    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &[u8], value: &Bytes) -> Result<Self, FormatError> {
        let name = key.get(1..).and_then(|name| str::from_utf8(name).ok());
        let name = name
            .ok_or(FormatError::new("keep rule", "has a malformed key"))?
            .to_owned();
        read_versioned(value, VERSION, "keep rule", |reader| {
            let (rule, mut counts) = (KeepRule::decode(reader)?, KeepCounts::default());
            for count in [&mut counts.kept].into_iter().chain(&mut counts.unkept) {
                *count = reader.u64()?;
            }
            counts.last_unkept = reader.option(|reader| Ok(reader.topic()?.detach()))?;
            Ok(Self { name, rule, counts })
        })
    }
}
