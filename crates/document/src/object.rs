//! Objects: a subtree as one JSON value, nested by the levels of its topics.
//!
//! A topic without children is its payload. One with children is a JSON object of those, with its own payload in `.value`.
//! [Paths](crate::lookup) look there too. The topics of alerts are children, but change neither the times nor the value of `$` itself.

use std::borrow::Cow;

use banyan_api::record::encode_base64;

use crate::document::{alone_if_large, begins_like_json, is_binary};
use crate::input::Parsed;
use crate::pruning::Spellings;
use crate::reach::Paths;
use crate::scanner::BLANKS;
use crate::{Document, Fields, Reach, Value};

pub(crate) const OWN_VALUE: &str = ".value";
/// The only field of the object that stands for a binary payload.
const BINARY: &str = ".base64";
/// Where only [the time](crate::Need::Time) of a topic is needed, a longer payload is not parsed. Bytes.
const SHORT_PAYLOAD_BYTES: usize = 128;

/// One topic of an object.
#[derive(Debug, Clone, Copy)]
pub struct Part<'a> {
    /// The fields of its record.
    pub fields: Fields<'a>,
    /// The payload of its record.
    pub payload: &'a [u8],
    /// Whether an alert has written it.
    pub is_alert: bool,
    /// The size with which it counts for the [limit](Reach::bytes_max) of its object.
    pub bytes: usize,
}

/// The topics at and beneath a root.
#[derive(Debug, Clone, Copy)]
pub struct Object<'a> {
    /// The length of the root, with which each topic begins.
    root_bytes: usize,
    /// Invariant: not empty, and in key order, so each topic is followed by its descendants.
    parts: &'a [Part<'a>],
    fit: Fit,
}

/// How much of an object a query could read within the limit of its size. It always has the newest topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Fit {
    /// All that the query needs.
    #[default]
    Needed,
    /// The topics that decide about it, but not those that it would return.
    Deciding,
    /// Not even the former.
    Nothing,
}

/// The parts of an object within a [`Reach`], parsed. It serves every query with that reach.
#[derive(Debug)]
pub struct Folded {
    /// The root, the publisher of the newest topic, and the JSON of `value`, in one buffer.
    texts: String,
    publisher_at: usize,
    json_at: usize,
    value: Value,
    times: Times,
    spellings: Vec<(u64, Box<str>)>,
    pub(crate) fit: Fit,
    /// The object without the topics of alerts, if it has some, and `$` itself is read.
    without_alerts: Option<Box<Self>>,
}

/// The latest timestamp of a subtree, and those of its children if a condition needs them.
#[derive(Debug)]
pub(crate) struct Times {
    pub newest_us: u64,
    children: Vec<(String, Self)>,
}

impl Folded {
    /// The root of the object.
    pub fn root(&self) -> &str {
        &self.texts[..self.publisher_at]
    }

    /// The approximate memory of the parsed object, in bytes.
    pub fn bytes(&self) -> usize {
        // Each of these characters begins a value, or a field with its name.
        let value_count = self.texts.bytes().filter(|byte| b"[,:".contains(byte)).count();
        let own_bytes =
            size_of::<Self>() + self.texts.capacity() + self.texts.len() + 2 * size_of::<Value>() * value_count;
        own_bytes + self.without_alerts.as_deref().map_or(0, Self::bytes)
    }

    /// Calls `work` with the object as paths see it: `timestamp` and `publisher` are those of its newest topic.
    pub(crate) fn with_source<T>(&self, work: impl FnOnce(&Parsed<'_>) -> T) -> T {
        work(&Parsed {
            document: &self.document(),
            times: Some(&self.times),
            without_alerts: self.without_alerts.as_deref().map(Self::document).as_ref(),
            spellings: &self.spellings,
        })
    }

    fn document(&self) -> Document<'_> {
        let fields = Fields {
            topic: self.root(),
            timestamp_us: self.times.newest_us,
            publisher: &self.texts[self.publisher_at..self.json_at],
            content_type: None,
        };
        Document::with_text(fields, Cow::Borrowed(&self.value), self.json())
    }

    /// The parsed children as text, where numbers keep their digits.
    pub(crate) fn json(&self) -> &str {
        &self.texts[self.json_at..]
    }
}

impl Times {
    /// Those of the child `name`. A field of a value has the time of its topic.
    pub fn within(&self, name: &str) -> &Self {
        let child = self.children.iter().find(|(other, _)| other == name);
        child.map_or(self, |(_, times)| times)
    }
}

impl<'a> Object<'a> {
    /// `parts` are the topics at and beneath `root`, in key order; `None` if there are none.
    pub fn new(root: &str, parts: &'a [Part<'a>]) -> Option<Self> {
        let root_bytes = root.len();
        (!parts.is_empty()).then_some(Self {
            root_bytes,
            parts,
            fit: Fit::Needed,
        })
    }

    /// This object, marked as one that lacks topics.
    #[must_use]
    pub const fn cut_to(self, fit: Fit) -> Self {
        Self { fit, ..self }
    }

    /// How much of it was read.
    pub const fn fit(self) -> Fit {
        self.fit
    }

    /// The topic with which all its topics begin.
    pub fn root(self) -> &'a str {
        let first = self.parts.first().map(|part| part.fields.topic);
        first.and_then(|topic| topic.get(..self.root_bytes)).unwrap_or_default()
    }

    /// Its topics, in key order.
    pub(crate) const fn parts(self) -> &'a [Part<'a>] {
        self.parts
    }

    /// The size of its payloads.
    pub fn bytes(self) -> usize {
        self.parts.iter().map(|part| part.payload.len()).sum()
    }

    /// Parses what `reach` reads.
    pub fn parse(self, reach: &Reach) -> Folded {
        let Fields { topic, publisher, .. } = self.newest().fields;
        let mut texts = String::with_capacity(topic.len() + publisher.len() + 256);
        texts.extend([&topic[..self.root_bytes], publisher]);
        let spellings = Spellings::default();
        Folded {
            publisher_at: self.root_bytes,
            json_at: texts.len(),
            value: if self.fit == Fit::Nothing || reach.paths.is_empty() {
                Value::Null
            } else {
                self.fold(&reach.paths, &mut texts, &spellings)
            },
            fit: self.fit,
            without_alerts: if reach.has_whole {
                self.parse_without_alerts(reach)
            } else {
                None
            },
            times: self.times(reach.has_times.then_some(&reach.paths)),
            spellings: spellings.into_inner(),
            texts,
        }
    }

    /// As [`parse`](Self::parse), while no other large object is parsed.
    pub fn parse_alone(self, reach: &Reach) -> Folded {
        let _alone = alone_if_large(self.bytes());
        self.parse(reach)
    }

    /// `None` if it has no topics of alerts, or no others.
    fn parse_without_alerts(self, reach: &Reach) -> Option<Box<Folded>> {
        self.parts.iter().find(|part| part.is_alert)?;
        let parts = Vec::from_iter(self.parts.iter().filter(|part| !part.is_alert).copied());
        Some(Box::new(
            Object::new(self.root(), &parts)?.cut_to(self.fit).parse(reach),
        ))
    }

    /// The object with only the children in `paths`. Appends it to `text` too, where numbers keep their digits.
    fn fold(self, paths: &Paths, text: &mut String, spellings: &Spellings) -> Value {
        if let Some(leaf) = self.leaf() {
            return leaf.fold(paths, text, spellings);
        }
        let mut children = Vec::new();
        text.push('{');
        for (name, child) in self.children() {
            let Some(within) = paths.within(name) else { continue };
            if !children.is_empty() {
                text.push(',');
            }
            push_quoted(name, text);
            text.push(':');
            children.push((name.to_owned(), child.fold(within, text, spellings)));
        }
        text.push('}');
        Value::Object(children)
    }

    fn times(self, paths: Option<&Paths>) -> Times {
        let mut children = Vec::new();
        if let Some(paths) = paths.filter(|paths| paths.needs_value() && self.leaf().is_none()) {
            for (name, child) in self.children() {
                children.extend(
                    paths
                        .within(name)
                        .map(|within| (name.to_owned(), child.times(Some(within)))),
                );
            }
        }
        Times {
            newest_us: self.newest().fields.timestamp_us,
            children,
        }
    }

    #[expect(clippy::expect_used, reason = "see the invariant of `parts`")]
    fn newest(self) -> &'a Part<'a> {
        let newest = self
            .parts
            .iter()
            .max_by_key(|part| (!part.is_alert, part.fields.timestamp_us));
        newest.expect("an object has parts")
    }

    fn leaf(self) -> Option<&'a Part<'a>> {
        match self.parts {
            [own] if own.fields.topic.len() == self.root_bytes => Some(own),
            _ => None,
        }
    }

    fn children(self) -> impl Iterator<Item = (&'a str, Self)> {
        // `None` for the root itself.
        let level = move |part: &Part<'a>| part.fields.topic.get(self.root_bytes + 1..)?.split('/').next();
        let groups = self.parts.chunk_by(move |one, other| level(one) == level(other));
        groups.filter_map(move |parts| {
            let (name, root_bytes) = match level(parts.first()?) {
                Some(name) => (name, self.root_bytes + 1 + name.len()),
                None if self.parts.iter().any(|part| level(part) == Some(OWN_VALUE)) => return None,
                None => (OWN_VALUE, self.root_bytes),
            };
            Some((
                name,
                Self {
                    root_bytes,
                    parts,
                    ..self
                },
            ))
        })
    }
}

impl<'a> Part<'a> {
    /// A payload that serves as well where only [its time](crate::Need::Time) is needed: the own one, or a short one of the same kind.
    pub fn short_payload(&self) -> &'a [u8] {
        match self.payload.get(..SHORT_PAYLOAD_BYTES) {
            None => self.payload,
            Some(start) if begins_like_json(&String::from_utf8_lossy(start)) => b"{}",
            Some(_) => b"0",
        }
    }

    /// Text that is not JSON becomes a string.
    fn fold(&self, paths: &Paths, text: &mut String, spellings: &Spellings) -> Value {
        let bytes = if paths.needs_value() {
            self.payload
        } else {
            self.short_payload()
        };
        let readable = if self.fields.content_type.is_some_and(is_binary) {
            None
        } else {
            str::from_utf8(bytes).ok()
        };
        let Some(payload) = readable else {
            let value = Value::Object(vec![(BINARY.to_owned(), Value::String(encode_base64(bytes)))]);
            text.push_str(&value.to_string());
            return value;
        };
        let json = payload.strip_prefix('\u{feff}').unwrap_or(payload);
        if let Ok(value) = paths.parse(json, spellings) {
            // Line ends occur only between tokens, and would break the lines of a stream.
            let json = json.trim_matches(BLANKS);
            match json.as_bytes().contains(&b'\n') || json.as_bytes().contains(&b'\r') {
                true => text.extend(json.split(['\n', '\r'])),
                false => text.push_str(json),
            }
            return value;
        }
        push_quoted(json, text);
        Value::String(json.to_owned())
    }
}

pub(crate) fn push_quoted(string: &str, text: &mut String) {
    if string.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        text.push_str(&serde_json::to_string(string).unwrap_or_default());
    } else {
        text.extend(["\"", string, "\""]);
    }
}
