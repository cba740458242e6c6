//! Follows a path through a value.
//!
//! In an [object](crate::object), a step can lead to a child topic, or into the topic's own value. The child comes first. The own value
//! counts if the child lacks the rest of the path, or if only the own value has something else than a JSON object there. So a child such
//! as `presence` hides no field of that name.

use crate::Value;
use crate::datum::Datum;
use crate::document::begins_like_json;
use crate::object::{OWN_VALUE, Times};
use crate::path::{Selector, nth};

/// A value within a document.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    pub value: &'a Value,
    /// Whether the document is an object.
    pub is_of_object: bool,
    /// Those of its subtree, or of the topic whose value contains it.
    pub times: Option<&'a Times>,
}

/// Why a path has no value.
#[derive(Clone, Copy)]
pub(crate) enum Miss {
    Absent,
    Broken,
}

/// The form in which a test needs a topic that has both a value and children.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shape {
    /// As [`Own`](Self::Own), for a test that finds the same in every JSON object. Of the children, only their existence matters.
    Simple,
    /// Its own value, unless that is a JSON object.
    Own,
    /// Its own value if that is an array, or else its children.
    Members,
}

impl<'a> Node<'a> {
    pub const fn new(value: &'a Value, is_of_object: bool) -> Self {
        Self {
            value,
            is_of_object,
            times: None,
        }
    }

    pub fn find(self, selectors: &[Selector]) -> Result<Self, Miss> {
        let Some((first, rest)) = selectors.split_first() else {
            return Ok(self);
        };
        let in_child = self.step(first).and_then(|child| child.find(rest));
        // Both ways of `.value` lead to the same node, and a chain of them would be searched again and again.
        if in_child.is_ok_and(|found| !found.is_json_object())
            || matches!(first, Selector::Name(name) if name == OWN_VALUE)
        {
            return in_child;
        }
        match (in_child, self.own().map(|own| own.find(selectors))) {
            (Ok(_), Some(Ok(found))) if found.is_json_object() => in_child,
            (_, Some(Ok(found))) => Ok(found),
            (Err(_), Some(Err(Miss::Broken))) => Err(Miss::Broken),
            _ => in_child,
        }
    }

    pub fn shaped(self, shape: Shape) -> &'a Value {
        match (self.innermost().value, shape) {
            (Value::Object(_), _) => self.value,
            (own @ Value::Array(_), _) | (own, Shape::Simple | Shape::Own) => own,
            (_, Shape::Members) => self.value,
        }
    }

    /// The value of a topic that has children.
    pub fn own(self) -> Option<Self> {
        self.is_of_object.then(|| self.field(OWN_VALUE))?
    }

    fn innermost(self) -> Self {
        self.own().map_or(self, Self::innermost)
    }

    fn is_json_object(self) -> bool {
        matches!(self.innermost().value, Value::Object(_))
    }

    fn step(self, selector: &Selector) -> Result<Self, Miss> {
        let child = match (self.value, selector) {
            (Value::Array(elements), Selector::Index(index)) => {
                nth(elements.iter(), *index).map(|value| Self { value, ..self })
            }
            (Value::Object(_), Selector::Index(index)) if self.is_of_object => self.field(&index.to_string()),
            (Value::String(text), _) if self.is_of_object && begins_like_json(text) => return Err(Miss::Broken),
            (_, Selector::Name(name)) => self.field(name),
            _ => None,
        };
        child.ok_or(Miss::Absent)
    }

    fn field(self, wanted: &str) -> Option<Self> {
        let Value::Object(fields) = self.value else { return None };
        let (_, value) = fields.iter().find(|(name, _)| name == wanted)?;
        Some(Self {
            value,
            times: self.times.map(|times| times.within(wanted)),
            ..self
        })
    }
}

impl Miss {
    pub const fn datum<'a>(self) -> Datum<'a> {
        match self {
            Self::Absent => Datum::Absent,
            Self::Broken => Datum::Broken,
        }
    }
}
