//! Objects: a subtree as one JSON value, nested by the levels of its topics.
//!
//! A topic without children is its payload. One with children is a JSON object of those, with its own payload in `.value`.
//! [Paths](crate::lookup) look there too. The topics of alerts are children, but change neither the times nor the value of `$` itself.

use std::borrow::Cow;
use std::collections::BTreeSet;

use banyan_api::record::encode_base64;

use crate::document::is_binary;
use crate::input::{Input, Parsed, Reading};
use crate::path::{Selector, SingularPath};
use crate::pruning::{Paths, WHOLE};
use crate::scanner::BLANKS;
use crate::{Document, Fields, Value};

pub(crate) const OWN_VALUE: &str = ".value";
/// The only field of the object that stands for a binary payload.
const BINARY: &str = ".base64";

/// One topic of an object.
#[derive(Debug, Clone, Copy)]
pub struct Part<'a> {
    /// The fields of its record.
    pub fields: Fields<'a>,
    /// The payload of its record.
    pub payload: &'a [u8],
    /// Whether an alert has written it.
    pub is_alert: bool,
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

/// Some [`Children`] of an object, parsed. It serves every query that reads the same ones.
#[derive(Debug)]
pub struct Folded {
    /// The root, the publisher of the newest topic, and the JSON of `value`, in one buffer.
    texts: String,
    publisher_at: usize,
    json_at: usize,
    value: Value,
    times: Times,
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

/// The children of an object that some paths read. A child is a topic one level below the root, or a field of the root's own value.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Children {
    is_all: bool,
    names: BTreeSet<String>,
    /// Whether the timestamps within them are read too.
    has_times: bool,
    /// Whether the timestamp or the publisher of the object is read. They are those of its newest topic.
    has_newest: bool,
    /// Whether the value of `$` itself is read.
    has_whole: bool,
}

impl Children {
    pub(crate) const ALL: Self = Self {
        is_all: true,
        names: BTreeSet::new(),
        has_times: false,
        has_newest: false,
        has_whole: false,
    };

    /// The children that `inputs` read.
    pub fn of<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Self {
        let mut children = Self::default();
        for input in inputs {
            children.add(input);
        }
        children
    }

    pub(crate) fn add(&mut self, input: &Input) {
        self.has_times |= input.reading == Reading::Time;
        match &input.path {
            SingularPath::Payload(selectors) => match selectors.first() {
                Some(Selector::Name(name)) => self.add_name(name),
                Some(Selector::Index(_)) => self.is_all = true,
                None => {
                    self.is_all = true;
                    self.has_whole |= input.reading.needs_value();
                }
            },
            SingularPath::Timestamp | SingularPath::Publisher => self.has_newest = true,
            SingularPath::Topic | SingularPath::TopicLevel(_) | SingularPath::ContentType => {}
        }
    }

    /// The children whose new values can change what these or the `other` ones give.
    pub fn influencing(&self, other: &Self) -> Self {
        match [self, other].iter().any(|one| one.is_all || one.has_newest) {
            true => Self::ALL,
            false => Self {
                names: &self.names | &other.names,
                ..Self::default()
            },
        }
    }

    pub(crate) const fn add_all(&mut self) {
        self.is_all = true;
    }

    pub(crate) fn add_name(&mut self, name: &str) {
        self.names.insert(name.to_owned());
    }

    /// Whether they need `topic`, whose first `root_bytes` are the root of its object.
    pub fn need(&self, root_bytes: usize, topic: &str) -> bool {
        let level = topic.get(root_bytes + 1..).and_then(|rest| rest.split('/').next());
        self.contain(level.unwrap_or(OWN_VALUE))
    }

    /// Whether they need the topics at and beneath the `level` after the root; `None` stands for the root itself.
    pub fn need_level(&self, level: Option<&[u8]>) -> bool {
        let is_level = |name: &str| level.is_none_or(|level| level == name.as_bytes() || level == OWN_VALUE.as_bytes());
        self.is_all || self.has_newest || self.names.iter().any(|name| is_level(name))
    }

    fn contain(&self, name: &str) -> bool {
        self.is_all || self.names.contains(name) || name == OWN_VALUE && !self.names.is_empty()
    }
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

    /// The size of its payloads.
    pub fn bytes(self) -> usize {
        self.parts.iter().map(|part| part.payload.len()).sum()
    }

    /// Parses the `wanted` children.
    pub fn parse(self, wanted: &Children) -> Folded {
        self.parse_pruned(wanted, &WHOLE)
    }

    /// Parses the `wanted` children for inputs that read only `paths`.
    pub(crate) fn parse_pruned(self, wanted: &Children, paths: &Paths) -> Folded {
        let Fields { topic, publisher, .. } = self.newest().fields;
        let mut texts = String::with_capacity(topic.len() + publisher.len() + 256);
        texts.extend([&topic[..self.root_bytes], publisher]);
        let has_value = self.fit != Fit::Nothing && wanted.contain(OWN_VALUE);
        Folded {
            publisher_at: self.root_bytes,
            json_at: texts.len(),
            value: if has_value {
                self.fold(wanted, paths, &mut texts)
            } else {
                Value::Null
            },
            fit: self.fit,
            without_alerts: if wanted.has_whole {
                self.parse_without_alerts(wanted)
            } else {
                None
            },
            times: self.times(wanted.has_times.then_some(wanted)),
            texts,
        }
    }

    /// `None` if it has no topics of alerts, or no others.
    fn parse_without_alerts(self, wanted: &Children) -> Option<Box<Folded>> {
        self.parts.iter().find(|part| part.is_alert)?;
        let parts = Vec::from_iter(self.parts.iter().filter(|part| !part.is_alert).copied());
        Some(Box::new(
            Object::new(self.root(), &parts)?.cut_to(self.fit).parse(wanted),
        ))
    }

    /// The object with only the `wanted` children. Appends it to `text` too, where numbers keep their digits.
    fn fold(self, wanted: &Children, paths: &Paths, text: &mut String) -> Value {
        if let Some(leaf) = self.leaf() {
            return leaf.fold(paths, text);
        }
        let mut children = Vec::new();
        text.push('{');
        for (name, child) in self.children().filter(|(name, _)| wanted.contain(name)) {
            let Some(within) = paths.within(name) else { continue };
            if !children.is_empty() {
                text.push(',');
            }
            push_quoted(name, text);
            text.push(':');
            children.push((name.to_owned(), child.fold(&Children::ALL, within, text)));
        }
        text.push('}');
        Value::Object(children)
    }

    fn times(self, wanted: Option<&Children>) -> Times {
        let mut children = Vec::new();
        if let Some(wanted) = wanted
            && self.leaf().is_none()
        {
            for (name, child) in self.children().filter(|(name, _)| wanted.contain(name)) {
                children.push((name.to_owned(), child.times(Some(&Children::ALL))));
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

impl Part<'_> {
    /// Text that is not JSON becomes a string.
    fn fold(&self, paths: &Paths, text: &mut String) -> Value {
        let readable = if self.fields.content_type.is_some_and(is_binary) {
            None
        } else {
            str::from_utf8(self.payload).ok()
        };
        let Some(payload) = readable else {
            let value = Value::Object(vec![(BINARY.to_owned(), Value::String(encode_base64(self.payload)))]);
            text.push_str(&value.to_string());
            return value;
        };
        let json = payload.strip_prefix('\u{feff}').unwrap_or(payload);
        if let Ok(value) = paths.parse(json) {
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
