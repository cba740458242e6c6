//! Parses only the parts of a JSON text that some paths read. It accepts the same texts as [`Value::parse`].

use std::cell::RefCell;
use std::fmt;

use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::Value;
use crate::date::holds_date;
use crate::document::begins_like_json;
use crate::reach::{NOTHING, Paths};
use crate::thinning::thinned;

/// A shorter text has too few fields for [`thinned`] to pay.
const THINNED_BYTES_MIN: usize = 256;

/// The simple values at some paths as they are written, each with the [key](crate::Input::key) of its path.
pub(crate) type Spellings = RefCell<Vec<(u64, Box<str>)>>;

#[derive(Clone, Copy)]
struct Pruner<'a> {
    paths: &'a Paths,
    spellings: &'a Spellings,
}

impl Paths {
    /// A simple value that is not read becomes `null`, and an array empty.
    pub fn parse(&self, text: &str, spellings: &Spellings) -> Result<Value, serde_json::Error> {
        if text.len() >= THINNED_BYTES_MIN
            && !self.is_read
            && let Some(thin) = thinned(text, |name| self.within(name).is_some())
            // An error must name its place in the original.
            && let Ok(value) = self.parse_whole_text(&thin, spellings)
        {
            return Ok(value);
        }
        self.parse_whole_text(text, spellings)
    }

    fn parse_whole_text(&self, text: &str, spellings: &Spellings) -> Result<Value, serde_json::Error> {
        let mut deserializer = serde_json::Deserializer::from_str(text);
        let count = spellings.borrow().len();
        let parsed = Pruner { paths: self, spellings }.deserialize(&mut deserializer);
        (parsed.and_then(|value| deserializer.end().map(|()| value)))
            .inspect_err(|_| spellings.borrow_mut().truncate(count))
    }
}

impl<'de> DeserializeSeed<'de> for Pruner<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        if let Some(key) = self.paths.spelled_as {
            let text = <&RawValue>::deserialize(deserializer)?.get();
            let simple = if begins_like_json(text) { "" } else { text };
            self.spellings.borrow_mut().push((key, simple.into()));
            return Value::parse(text).map_err(D::Error::custom);
        }
        match self.paths.is_read {
            true => Value::deserialize(deserializer),
            // `IgnoredAny` would accept lone surrogates, huge numbers and any depth.
            false => deserializer.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for Pruner<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        value
            .is_finite()
            .then_some(Value::Null)
            .ok_or_else(|| E::custom("number out of range"))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        let matters = self.paths.keeps_date && holds_date(text) || self.paths.has_fields() && begins_like_json(text);
        Ok(if matters {
            Value::String(text.to_owned())
        } else {
            Value::Null
        })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let (paths, spellings) = (&NOTHING, self.spellings);
        while access.next_element_seed(Pruner { paths, spellings })?.is_some() {}
        Ok(Value::Array(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut fields: Vec<(String, Value)> = Vec::new();
        while let Some(field) = access.next_key_seed(Name(self.paths))? {
            let paths = field.as_ref().map_or(&NOTHING, |(_, within)| within);
            let value = access.next_value_seed(Pruner { paths, ..self })?;
            if let Some((name, _)) = field {
                fields.retain(|(other, _)| *other != name);
                fields.push((name, value));
            }
        }
        Ok(Value::Object(fields))
    }
}

/// Reads the name of a field, and returns it with its parts if any are read.
struct Name<'a>(&'a Paths);

impl<'de, 'a> DeserializeSeed<'de> for Name<'a> {
    type Value = Option<(String, &'a Paths)>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'a> Visitor<'_> for Name<'a> {
    type Value = Option<(String, &'a Paths)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.within(name).map(|within| (name.to_owned(), within)))
    }
}
