//! Keep rules (kind 0x0E).
//!
//! | key | value |
//! |---|---|
//! | name | version 1 u8; the [`KeepRule`]; kept u64; a u64 for each [cause](Unkept) before `denied`; flag u8; the last unkept topic if it is 1; a u64 each for `denied`, `not-stored` and `unmarked_through`, without the zeros at the end |

use std::sync::Arc;

use bytes::Bytes;

use super::record::read_versioned;
use super::{DefinitionKind, DefinitionRow, FormatError, KeyKind};
use crate::keep::{KeepCounts, KeepRule, Unkept};
use crate::wire::{put_field, put_numbers, put_option};

const VERSION: u8 = 1;
/// The place of the first count that rows below feature level 7 lack.
const DENIED: usize = Unkept::Denied as usize;

/// A rule with its counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepRow {
    /// The rule. It is shared, because the row is copied whenever its counts change.
    pub rule: Arc<KeepRule>,
    /// The messages that the rule has matched.
    pub counts: KeepCounts,
    /// The values of the rule up to this revision have no mark, because the cluster had a lower feature level.
    pub unmarked_through: u64,
}

impl DefinitionRow for KeepRow {
    const KIND: DefinitionKind = DefinitionKind::Keep;
    const PREFIX: &[u8] = &[KeyKind::Keep as u8];

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        self.rule.encode(&mut out);
        put_numbers(&mut out, &[self.counts.kept]);
        put_numbers(&mut out, &self.counts.unkept[..DENIED]);
        put_option(&mut out, self.counts.last_unkept.as_ref(), |topic, out| {
            put_field(out, topic.as_bytes());
        });
        let mut later = [&self.counts.unkept[DENIED..], &[self.unmarked_through]].concat();
        while later.pop_if(|number| *number == 0).is_some() {}
        put_numbers(&mut out, &later);
        out.into()
    }

    fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError> {
        let name = key.get(1..).and_then(|name| str::from_utf8(name).ok());
        let name = name.ok_or(FormatError::new("keep rule", "has a malformed key"))?;
        read_versioned(value, VERSION, "keep rule", |reader| {
            let (rule, mut counts) = (Arc::new(KeepRule::decode(reader)?), KeepCounts::default());
            for count in [&mut counts.kept].into_iter().chain(&mut counts.unkept[..DENIED]) {
                *count = reader.u64()?;
            }
            counts.last_unkept = reader.option(|reader| Ok(reader.topic()?.detach()))?;
            let mut unmarked_through = 0;
            for number in counts.unkept[DENIED..].iter_mut().chain([&mut unmarked_through]) {
                if !reader.is_at_end() {
                    *number = reader.u64()?;
                }
            }
            Ok((
                name.to_owned(),
                Self {
                    rule,
                    counts,
                    unmarked_through,
                },
            ))
        })
    }
}
