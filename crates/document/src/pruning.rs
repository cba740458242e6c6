//! Parses only the parts of a JSON text that some paths read. It accepts the same texts as [`Value::parse`].

use std::fmt;

use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::Value;
use crate::date::begins_with_date;
use crate::document::begins_like_json;
use crate::input::{Input, Reading};
use crate::object::OWN_VALUE;
use crate::path::{Selector, SingularPath};

/// The parts of a value that are read. The default reads only whether it exists.
#[derive(Default)]
pub(crate) struct Paths {
    is_whole: bool,
    /// Whether a string is kept if it holds a date.
    keeps_date: bool,
    fields: Vec<(String, Self)>,
}

pub(crate) static WHOLE: Paths = Paths {
    is_whole: true,
    keeps_date: false,
    fields: Vec::new(),
};
static NOTHING: Paths = Paths {
    is_whole: false,
    keeps_date: false,
    fields: Vec::new(),
};

impl Paths {
    pub fn of<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Self {
        let mut paths = Self::default();
        for Input { reading, path } in inputs {
            if let SingularPath::Payload(selectors) = path {
                paths.add(selectors, *reading);
            }
        }
        paths
    }

    fn add(&mut self, selectors: &[Selector], reading: Reading) {
        /// Bounds the recursion.
        const DEPTH_MAX: usize = 32;
        match selectors {
            [] => {
                self.is_whole |= reading.needs_value();
                self.keeps_date |= reading == Reading::HoldsDate;
            }
            [Selector::Name(name), rest @ ..] if name != OWN_VALUE && rest.len() < DEPTH_MAX => {
                if self.fields.iter().all(|(other, _)| other != name) {
                    self.fields.push((name.clone(), Self::default()));
                }
                let named = self.fields.iter_mut().filter(|(other, _)| other == name);
                named.for_each(|(_, within)| within.add(rest, reading));
            }
            _ => self.is_whole = true,
        }
    }

    /// The parts of the field `name`, if any are read.
    pub fn within(&self, name: &str) -> Option<&Self> {
        if self.is_whole || name == OWN_VALUE {
            return Some(self);
        }
        self.fields
            .iter()
            .find(|(other, _)| other == name)
            .map(|(_, within)| within)
    }

    /// A simple value that is not read becomes `null`, and an array empty.
    pub fn parse(&self, text: &str) -> Result<Value, serde_json::Error> {
        let mut deserializer = serde_json::Deserializer::from_str(text);
        let value = self.deserialize(&mut deserializer)?;
        deserializer.end().map(|()| value)
    }
}

impl<'de> DeserializeSeed<'de> for &Paths {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        match self.is_whole {
            true => Value::deserialize(deserializer),
            // `IgnoredAny` would accept lone surrogates, huge numbers and any depth.
            false => deserializer.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for &Paths {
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
        let matters = self.keeps_date && begins_with_date(text) || !self.fields.is_empty() && begins_like_json(text);
        Ok(if matters {
            Value::String(text.to_owned())
        } else {
            Value::Null
        })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        while access.next_element_seed(&NOTHING)?.is_some() {}
        Ok(Value::Array(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut fields: Vec<(String, Value)> = Vec::new();
        while let Some(field) = access.next_key_seed(Name(self))? {
            let value = access.next_value_seed(field.as_ref().map_or(&NOTHING, |(_, within)| within))?;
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
