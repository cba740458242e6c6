//! Some objects as rows, on their way into a table.

use std::collections::BTreeMap;

use super::cells::Cells;
use super::roots::Roots;
use crate::datum::Datum;
use crate::document::alone_if_large;
use crate::input::Source;
use crate::pruning::Paths;
use crate::{Children, Input, Object};

/// The rows of a new chunk. A changed value costs a copy of its chunk, and a query visits each chunk.
pub(super) const CHUNK_ROWS: usize = 256;

/// See the module. They are added in the [order of their roots](super::compare_roots).
pub struct Rows {
    children: Children,
    paths: Paths,
    pub(super) roots: Roots,
    pub(super) columns: BTreeMap<Input, Cells>,
    /// The rows whose objects do not exist.
    pub(super) deleted: Vec<usize>,
}

impl Rows {
    /// No rows, of these columns.
    pub fn new<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Self {
        let columns = BTreeMap::from_iter(inputs.into_iter().map(|input| (input.clone(), Cells::default())));
        Self {
            children: Children::of(columns.keys()),
            paths: Paths::of(columns.keys()),
            roots: Roots::default(),
            columns,
            deleted: Vec::new(),
        }
    }

    /// The children that it reads of an object.
    pub const fn children(&self) -> &Children {
        &self.children
    }

    /// Whether they fill a chunk.
    pub const fn is_full(&self) -> bool {
        self.roots.len() >= CHUNK_ROWS
    }

    /// Adds an object that is within the limit of its size for every query.
    pub fn push(&mut self, object: Object<'_>) {
        let _alone = alone_if_large(object.bytes());
        self.roots.push(object.root(), false);
        object.parse_pruned(&self.children, &self.paths).with_source(|source| {
            for (input, cells) in &mut self.columns {
                cells.push(source.get(input, 0), || source.spelled(input, 0));
            }
        });
    }

    /// Adds any other object. Each query reads it.
    pub fn push_large(&mut self, root: &str) {
        self.roots.push(root, true);
        for cells in self.columns.values_mut() {
            cells.push(Datum::Absent, || None);
        }
    }

    /// Adds an object that does not exist.
    pub fn push_deleted(&mut self, root: &str) {
        self.deleted.push(self.roots.len());
        self.push_large(root);
    }
}
