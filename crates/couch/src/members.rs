//! The members of a JSON object in their original order and spelling, so that no digit changes.

use std::collections::BTreeSet;
use std::fmt;

use banyan_core::limits::JSON_DEPTH_MAX;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::Invalid;
use crate::scanner::Nesting;

/// One member.
pub(crate) struct Member<'a> {
    /// The name without escapes.
    pub(crate) name: String,
    /// The name as it is written, with quotes.
    pub(crate) spelling: &'a str,
    pub(crate) value: &'a str,
}

/// The members of an object in which each name is text and occurs once, and whose depth is limited.
pub(crate) fn of_document(text: &str) -> Result<Vec<Member<'_>>, Invalid> {
    let mut nesting = Nesting::default();
    if text
        .bytes()
        .any(|byte| nesting.depth_after(byte) > JSON_DEPTH_MAX as u64)
    {
        return Err(Invalid::form(format_args!(
            "a document may be nested {JSON_DEPTH_MAX} levels deep"
        )));
    }
    let member = |(spelling, value)| {
        let name = serde_json::from_str(spelling)?;
        Ok(Member { name, spelling, value })
    };
    let members: serde_json::Result<Vec<_>> = pairs(text).and_then(|pairs| pairs.into_iter().map(member).collect());
    let members = members.map_err(|error| Invalid::form(format_args!("invalid JSON: {error}")))?;
    let mut names = BTreeSet::new();
    match members.iter().find(|member| !names.insert(&member.name)) {
        Some(member) => Err(Invalid::form(format_args!("the member `{}` occurs twice", member.name))),
        None => Ok(members),
    }
}

/// The texts of the names and values of any object.
pub(crate) fn pairs(text: &str) -> serde_json::Result<Vec<(&str, &str)>> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let pairs = deserializer.deserialize_map(Pairs)?;
    deserializer.end().map(|()| pairs)
}

/// Appends a member to `object`, which is the text of an object without white space at its ends.
pub(crate) fn append(object: &mut String, spelling: &str, value: &str) {
    object.pop();
    let comma = if object.len() > 1 { "," } else { "" };
    object.extend([comma, spelling, ":", value, "}"]);
}

struct Pairs;

impl<'a> Visitor<'a> for Pairs {
    type Value = Vec<(&'a str, &'a str)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut pairs = Vec::new();
        while let Some((name, value)) = map.next_entry::<&RawValue, &RawValue>()? {
            pairs.push((name.get(), value.get()));
        }
        Ok(pairs)
    }
}
