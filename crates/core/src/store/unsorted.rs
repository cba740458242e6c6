//! Keys without values that are only read in ranges, such as those of an index.
//!
//! The writer appends them to one buffer. They are sorted by the first reader that needs them, or by the checkpoint.

use std::sync::OnceLock;

/// Memory of a key in addition to its bytes: its span, twice once it is sorted, and spare capacity.
const KEY_OVERHEAD_BYTES: usize = 40;

/// Additions and removals of keys. Of several changes of one key, the last counts.
#[derive(Debug, Default)]
pub(super) struct UnsortedKeys {
    buffer: Vec<u8>,
    /// In the order of the changes.
    spans: Vec<Span>,
    /// The lowest and the highest first byte of the keys.
    kinds: Option<(u8, u8)>,
    /// The last change of each key, in key order.
    sorted: OnceLock<Vec<Span>>,
}

#[derive(Debug, Clone, Copy)]
struct Span {
    start: usize,
    length: u32,
    is_present: bool,
}

/// A key that was added or removed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyChange<'a> {
    pub(super) key: &'a [u8],
    pub(super) is_present: bool,
}

/// A range of [`UnsortedKeys`], in key order.
pub(super) type KeyChanges<'a> = Box<dyn DoubleEndedIterator<Item = KeyChange<'a>> + 'a>;

impl UnsortedKeys {
    /// Adds a change of the key that consists of `parts`, and is not empty.
    pub(super) fn push(&mut self, parts: &[&[u8]], is_present: bool) {
        debug_assert!(self.sorted.get().is_none(), "only sealed keys are read");
        let start = self.buffer.len();
        parts.iter().for_each(|part| self.buffer.extend_from_slice(part));
        let (kind, length) = (self.buffer[start], (self.buffer.len() - start) as u32);
        let (lowest, highest) = self.kinds.unwrap_or((kind, kind));
        self.kinds = Some((lowest.min(kind), highest.max(kind)));
        self.spans.push(Span {
            start,
            length,
            is_present,
        });
    }

    /// The number of changes.
    pub(super) fn count(&self) -> usize {
        self.spans.len()
    }

    /// Their approximate memory, bytes.
    pub(super) fn bytes(&self) -> usize {
        self.buffer.len() + self.spans.len() * KEY_OVERHEAD_BYTES
    }

    /// The number of changes that the next range would have to sort.
    pub(super) fn unsorted(&self) -> usize {
        self.sorted.get().map_or(self.count(), |_| 0)
    }

    /// All changes, oldest first.
    pub(super) fn changes(&self) -> impl Iterator<Item = KeyChange<'_>> {
        self.spans.iter().map(|span| self.change(span))
    }

    /// The keys with `lower <= key < upper`. The first range that may contain any sorts all of them, while others wait.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> KeyChanges<'_> {
        let may_contain = |(lowest, highest): (u8, u8)| {
            lower.first() <= Some(&highest) && upper.is_none_or(|upper| upper > &[lowest][..])
        };
        if !self.kinds.is_some_and(may_contain) {
            return Box::new(std::iter::empty());
        }
        let count_below = |spans: &[Span], bound| spans.partition_point(|span| self.change(span).key < bound);
        let spans = self.sorted.get_or_init(|| self.sort());
        let spans = &spans[count_below(spans, lower)..];
        let spans = &spans[..upper.map_or(spans.len(), |upper| count_below(spans, upper))];
        Box::new(spans.iter().map(|span| self.change(span)))
    }

    /// Sorts the keys without waiting for another thread, and without letting one wait.
    pub(super) fn sort_aside(&self) {
        if self.sorted.get().is_none() {
            let _sorted_meanwhile = self.sorted.set(self.sort());
        }
    }

    fn sort(&self) -> Vec<Span> {
        // The sort is stable, so the last change of a key stays in front.
        let mut spans: Vec<_> = self.spans.iter().rev().copied().collect();
        spans.sort_by_key(|span| self.change(span).key);
        spans.dedup_by_key(|span| self.change(span).key);
        spans
    }

    fn change(&self, span: &Span) -> KeyChange<'_> {
        KeyChange {
            key: &self.buffer[span.start..][..span.length as usize],
            is_present: span.is_present,
        }
    }
}
