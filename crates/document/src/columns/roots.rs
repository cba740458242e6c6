//! The roots of the objects of one chunk, in the order of their keys.

use std::cmp::Ordering;
use std::sync::Arc;

/// See the module.
#[derive(Default)]
pub(super) struct Roots {
    texts: String,
    ends: Vec<u32>,
    /// The rows whose objects have only topics of alerts.
    of_alerts: Vec<usize>,
}

/// The order of keys, which compares level by level.
pub fn compare(one: &str, other: &str) -> Ordering {
    let stored = |byte| if byte == b'/' { 0 } else { byte };
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let common = common_length(one, other);
    one.get(common)
        .copied()
        .map(stored)
        .cmp(&other.get(common).copied().map(stored))
}

/// Roots have long beginnings in common, so this compares a word at a time.
fn common_length(one: &[u8], other: &[u8]) -> usize {
    let mut length = 0;
    for (one, other) in one.as_chunks().0.iter().zip(other.as_chunks().0) {
        let difference = u64::from_le_bytes(*one) ^ u64::from_le_bytes(*other);
        if difference != 0 {
            return length + difference.trailing_zeros() as usize / 8;
        }
        length += 8;
    }
    let rest = one.iter().skip(length).zip(other.iter().skip(length));
    length + rest.take_while(|(one, other)| one == other).count()
}

impl Roots {
    pub const fn len(&self) -> usize {
        self.ends.len()
    }

    /// Empty after the last row.
    #[inline]
    pub fn get(&self, row: usize) -> &str {
        let end = |row: usize| self.ends.get(row).map_or(0, |end| *end as usize);
        let start = row.checked_sub(1).map_or(0, end);
        self.texts.get(start..end(row)).unwrap_or_default()
    }

    pub fn last(&self) -> &str {
        self.get(self.len().saturating_sub(1))
    }

    pub fn has_only_alerts(&self, row: usize) -> bool {
        self.of_alerts.binary_search(&row).is_ok()
    }

    /// The number of rows that come first, and satisfy `precedes`.
    pub fn partition_point(&self, precedes: impl Fn(&str) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if precedes(self.get(middle)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    pub fn push(&mut self, root: &str, has_only_alerts: bool) {
        if has_only_alerts {
            self.of_alerts.push(self.len());
        }
        self.texts.push_str(root);
        self.ends.push(self.texts.len() as u32);
    }

    /// Releases its spare memory.
    pub fn seal(mut self) -> Arc<Self> {
        self.texts.shrink_to_fit();
        self.ends.shrink_to_fit();
        Arc::new(self)
    }

    pub fn bytes(&self) -> usize {
        2 * size_of::<Self>() + self.texts.len() + size_of_val(&*self.ends) + size_of_val(&*self.of_alerts)
    }
}
