//! Changes the definitions of views.

use bytes::Bytes;

use super::Condition;
use super::body::Body;
use crate::wire::{DecodeError, FieldReader, put_field, put_long_field};

const PUT: u8 = 1;
const DELETE: u8 = 2;
const ACTIVATE: u8 = 3;
const FAIL: u8 = 4;

/// A change of one view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeView {
    /// The name of the view.
    pub name: String,
    /// Compared with the revision of its latest definition.
    pub condition: Condition,
    /// The change.
    pub change: ViewChange,
}

/// A step in the life of a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViewChange {
    /// Defines the view, or its replacement.
    Put {
        /// The definition. Apply only compares it.
        text: Bytes,
        /// Whether it counts against [`crate::limits::FUNCTION_VIEWS_MAX`].
        has_function: bool,
    },
    /// Removes the view.
    Delete,
    /// The replacement with this revision answers from now on.
    Activate(u64),
    /// Stops the definition with this revision: its function does not return.
    Fail(u64),
}

impl Body for ChangeView {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        self.condition.encode(out);
        match &self.change {
            ViewChange::Put { text, has_function } => {
                out.extend([PUT, u8::from(*has_function)]);
                put_long_field(out, text);
            }
            ViewChange::Delete => out.push(DELETE),
            ViewChange::Activate(definition) => out.extend([ACTIVATE].into_iter().chain(definition.to_be_bytes())),
            ViewChange::Fail(definition) => out.extend([FAIL].into_iter().chain(definition.to_be_bytes())),
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (name, condition) = (reader.text()?, Condition::decode(reader)?);
        let change = match reader.u8()? {
            PUT => ViewChange::Put {
                has_function: reader.flag()?,
                text: reader.long_field()?,
            },
            DELETE => ViewChange::Delete,
            ACTIVATE => ViewChange::Activate(reader.u64()?),
            FAIL => ViewChange::Fail(reader.u64()?),
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish()?;
        Ok(Self {
            name,
            condition,
            change,
        })
    }

    fn held_bytes(&self) -> usize {
        match &self.change {
            ViewChange::Put { text, .. } => text.len(),
            _ => 0,
        }
    }

    fn subject(&self) -> String {
        self.name.clone()
    }
}
