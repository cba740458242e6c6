//! Some objects as rows, on their way into a table.

use std::sync::Arc;

use super::cells::{Cells, FROM_ABOVE, OF_ALERT, SHARED};
use super::roots::Roots;
use crate::datum::Datum;
use crate::document::alone_if_large;
use crate::input::Reading;
use crate::path::SingularPath;
use crate::reach::INPUT_BYTES;
use crate::{Fit, Input, Need, Object, Reach};

/// The rows of a new chunk. A changed value costs a copy of its chunk, and a query visits each chunk.
pub(super) const CHUNK_ROWS: usize = 256;

/// The columns of a table, and what they read.
pub(super) struct Layout {
    pub(super) reach: Reach,
    /// In their order, each with its own reach.
    pub(super) inputs: Vec<(Input, Reach)>,
}

/// See the module. They are added in the [order of their roots](super::compare_roots).
pub struct Rows {
    pub(super) layout: Arc<Layout>,
    revision: u64,
    pub(super) roots: Roots,
    /// In the order of the layout.
    pub(super) columns: Vec<Cells>,
    /// The rows whose objects do not exist.
    pub(super) deleted: Vec<usize>,
}

impl Layout {
    /// `inputs` are sorted.
    pub(super) fn of<'a>(inputs: impl Iterator<Item = &'a Input> + Clone) -> Arc<Self> {
        Arc::new(Self {
            reach: Reach::of(inputs.clone()),
            inputs: inputs.map(|input| (input.clone(), Reach::of([input]))).collect(),
        })
    }

    pub(super) fn place_of(&self, input: &Input) -> Option<usize> {
        self.inputs.binary_search_by(|(other, _)| other.cmp(input)).ok()
    }
}

impl Rows {
    pub(super) fn new(layout: &Arc<Layout>, revision: u64) -> Self {
        Self {
            layout: Arc::clone(layout),
            revision,
            roots: Roots::default(),
            columns: vec![Cells::default(); layout.inputs.len()],
            deleted: Vec::new(),
        }
    }

    /// What it reads of an object.
    pub fn reach(&self) -> &Reach {
        &self.layout.reach
    }

    /// Whether they fill a chunk.
    pub const fn is_full(&self) -> bool {
        self.roots.len() >= CHUNK_ROWS
    }

    /// Adds an object, which has the topics within its [`reach`](Self::reach).
    pub fn push(&mut self, object: Object<'_>) {
        let _alone = alone_if_large(object.bytes());
        self.roots
            .push(object.root(), object.parts().iter().all(|part| part.is_alert));
        object.parse(&self.layout.reach).with_source(|source| {
            for ((input, reach), cells) in self.layout.inputs.iter().zip(&mut self.columns) {
                let (marks, bytes) = origin(object, input, reach);
                match input.reading {
                    Reading::Revision => cells.push(Datum::Number(self.revision as f64), || None),
                    _ if bytes > INPUT_BYTES => cells.push_unknown(),
                    _ => cells.push_input(input, source),
                }
                cells.mark_last(marks);
            }
        });
    }

    /// Adds an object that does not exist.
    pub fn push_deleted(&mut self, root: &str) {
        self.deleted.push(self.roots.len());
        self.roots.push(root, false);
        for cells in &mut self.columns {
            cells.push(Datum::Absent, || None);
        }
    }

    pub(super) fn column(&self, input: &Input) -> Option<&Cells> {
        self.columns.get(self.layout.place_of(input)?)
    }
}

/// The marks of the cell of `input`, and the size of the topics whose payloads it needs.
fn origin(object: Object<'_>, input: &Input, reach: &Reach) -> (u8, usize) {
    if input.reading == Reading::Revision {
        return (0, 0);
    }
    if object.fit() == Fit::Nothing {
        return (SHARED, usize::MAX);
    }
    // These leave the topics of alerts aside.
    let is_of_whole = !matches!(&input.path, SingularPath::Payload(selectors) if !selectors.is_empty());
    let (root_bytes, mut marks, mut bytes) = (object.root().len(), 0, 0);
    let (mut value_count, mut has_time) = (0, false);
    for part in object.parts() {
        match reach.need(root_bytes, part.fields.topic) {
            Need::Nothing => continue,
            Need::Time(_) => has_time = true,
            Need::Value => (value_count, bytes) = (value_count + 1, bytes + part.bytes),
        }
        if part.is_alert && !is_of_whole {
            marks |= OF_ALERT;
        }
    }
    let is_of_newest = has_time && input.reading.needs_value() && !input.is_time();
    if value_count + usize::from(has_time) > 1 || is_of_newest {
        marks |= SHARED;
    } else if value_count > 0 && !input.reading.needs_value() {
        marks |= FROM_ABOVE;
    }
    (marks, bytes)
}
