//! What some [inputs](Input) read of an object: the topics that they need, and the parts of their payloads.
//!
//! A path needs the topics along it, because it may continue in their values. It also needs the topics beneath its end, but a test of
//! existence, an age and a simple value need only their timestamps. No other topic can change an input.

use std::cmp::Ordering;

use banyan_api::object::OBJECT_BYTES_MAX;

use crate::input::{Input, Reading};
use crate::object::OWN_VALUE;
use crate::path::{Selector, SingularPath};

/// Each input may read this much, even if all of them then exceed [`OBJECT_BYTES_MAX`]. So a column can tell for itself whether its
/// value is within the limit of every query. Bytes.
pub(crate) const INPUT_BYTES: usize = 64 * 1024;
/// The most inputs to which that applies.
pub const INPUTS_MAX: usize = 128;

/// See the module.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reach {
    pub(crate) paths: Paths,
    /// Whether the timestamps within the object are read.
    pub(crate) has_times: bool,
    /// Whether the timestamp or the publisher of the object is read. They are those of its newest topic.
    has_newest: bool,
    /// Whether the value of `$` itself is read.
    pub(crate) has_whole: bool,
    input_count: usize,
}

/// What a [`Reach`] needs of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// At most that its object exists.
    Nothing,
    /// That it exists, its timestamp, and a short payload. Of the topics that agree in so many first bytes, the newest suffices.
    Time(usize),
    /// Its payload.
    Value,
}

/// The parts of a value that are read. The default reads none.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Paths {
    /// Whether a path ends here.
    is_named: bool,
    /// Whether the payload here is read whole, and whether those of the topics beneath are too.
    pub is_read: bool,
    is_whole: bool,
    /// Whether a string is kept if it holds a date.
    pub keeps_date: bool,
    /// The [key](Input::key) under which the text of the value is kept.
    pub spelled_as: Option<u64>,
    /// Sorted by [`order`].
    fields: Vec<(String, Self)>,
    /// The [bits](length_bit) of the lengths of their names. Most other names differ in that already.
    lengths: u64,
}

pub(crate) static NOTHING: Paths = Paths {
    is_named: false,
    is_read: false,
    is_whole: false,
    keeps_date: false,
    spelled_as: None,
    fields: Vec::new(),
    lengths: 0,
};
static WHOLE: Paths = Paths {
    is_named: true,
    is_read: true,
    is_whole: true,
    keeps_date: false,
    spelled_as: None,
    fields: Vec::new(),
    lengths: 0,
};

impl Reach {
    /// That of `inputs`.
    pub fn of<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Self {
        let mut reach = Self::default();
        for input in inputs {
            reach.add(input);
        }
        reach
    }

    fn add(&mut self, input: &Input) {
        self.input_count += 1;
        self.has_times |= input.reading == Reading::Time;
        match &input.path {
            SingularPath::Payload(selectors) => {
                self.has_whole |= selectors.is_empty() && matches!(input.reading, Reading::Value(_) | Reading::Text);
                self.paths.add(selectors, input);
            }
            SingularPath::Timestamp | SingularPath::Publisher => self.has_newest = true,
            SingularPath::Topic | SingularPath::TopicLevel(_) | SingularPath::ContentType => {}
        }
    }

    /// The size of the topics whose payloads this reach and the `other` may need of one object together, bytes.
    pub fn bytes_max(&self, other: &Self) -> usize {
        OBJECT_BYTES_MAX.max(INPUT_BYTES * INPUTS_MAX.min(self.input_count + other.input_count))
    }

    /// What it needs of `topic`, whose first `root_bytes` are the root of its object.
    pub fn need(&self, root_bytes: usize, topic: &str) -> Need {
        let mut need = if self.has_newest { Need::Time(0) } else { Need::Nothing };
        let (mut paths, mut end) = (&self.paths, root_bytes);
        while !paths.is_whole {
            let Some(rest) = topic.as_bytes().get(end + 1..) else {
                return match paths.is_named {
                    _ if paths.needs_value() => Need::Value,
                    true => Need::Time(end),
                    false => need,
                };
            };
            if paths.is_named {
                need = Need::Time(end + 1);
            }
            let level = rest.split(|byte| *byte == b'/').next().unwrap_or(rest);
            match paths.field(level) {
                Some(within) => (paths, end) = (within, end + 1 + level.len()),
                // Such a child takes the place of the own value.
                None if level == OWN_VALUE.as_bytes() && !paths.is_empty() => break,
                None => return need,
            }
        }
        Need::Value
    }

    /// Whether it may need a topic at or beneath the `level` after the root.
    pub fn needs_level(&self, level: &[u8]) -> bool {
        self.needs_all() || level == OWN_VALUE.as_bytes() || self.paths.field(level).is_some()
    }

    const fn needs_all(&self) -> bool {
        self.paths.is_whole || self.paths.is_named || self.has_newest
    }

    /// Topic filters that match all topics that it needs of the object at `root`. Those with unusual names may be malformed.
    pub fn filters(&self, root: &str) -> Vec<String> {
        let mut filters = Vec::new();
        match self.needs_all() {
            true => filters.push(format!("{root}/#")),
            false => self.paths.push_filters(root, &mut filters),
        }
        filters
    }
}

impl Paths {
    fn add(&mut self, selectors: &[Selector], input: &Input) {
        /// Bounds the recursion.
        const DEPTH_MAX: usize = 32;
        match selectors {
            [] => {
                self.is_named = true;
                self.is_read |= input.reading.needs_value();
                self.is_whole |= input.reading.needs_children();
                self.keeps_date |= input.reading == Reading::HoldsDate;
                if input.reading == Reading::Json {
                    self.spelled_as = Some(input.key());
                }
            }
            [Selector::Name(name), rest @ ..] if name != OWN_VALUE && rest.len() < DEPTH_MAX => {
                self.lengths |= length_bit(name.as_bytes());
                let at = self.place_of(name.as_bytes()).unwrap_or_else(|at| {
                    self.fields.insert(at, (name.clone(), Self::default()));
                    at
                });
                if let Some((_, within)) = self.fields.get_mut(at) {
                    within.add(rest, input);
                }
            }
            _ => (self.is_read, self.is_whole) = (true, true),
        }
    }

    /// The parts of the field `name`, if any are read.
    #[inline]
    pub fn within(&self, name: &str) -> Option<&Self> {
        match name {
            _ if self.is_whole => Some(&WHOLE),
            OWN_VALUE => Some(self),
            _ => self.field(name.as_bytes()),
        }
    }

    #[inline]
    fn field(&self, name: &[u8]) -> Option<&Self> {
        if self.lengths & length_bit(name) == 0 {
            return None;
        }
        Some(&self.fields.get(self.place_of(name).ok()?)?.1)
    }

    fn place_of(&self, name: &[u8]) -> Result<usize, usize> {
        self.fields.binary_search_by(|(other, _)| order(other.as_bytes(), name))
    }

    pub fn has_fields(&self) -> bool {
        !self.fields.is_empty()
    }

    /// Whether more than a short payload can matter.
    pub fn needs_value(&self) -> bool {
        self.is_read || self.has_fields()
    }

    pub fn is_empty(&self) -> bool {
        !self.is_named && !self.needs_value()
    }

    fn push_filters(&self, topic: &str, filters: &mut Vec<String>) {
        if self.is_whole || self.is_named {
            return filters.push(format!("{topic}/#"));
        }
        filters.extend([topic.to_owned(), format!("{topic}/{OWN_VALUE}/#")]);
        for (name, within) in &self.fields {
            within.push_filters(&format!("{topic}/{name}"), filters);
        }
    }
}

const fn length_bit(name: &[u8]) -> u64 {
    1 << (name.len() % 64)
}

/// An order of names in which the lengths decide most comparisons.
fn order(one: &[u8], other: &[u8]) -> Ordering {
    one.len().cmp(&other.len()).then_with(|| one.cmp(other))
}
