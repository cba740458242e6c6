//! The values of one input for the objects of one chunk, eight bytes each.
//!
//! A cell is a number, or else one of the NaNs, which JSON lacks: `tag u16 | place u32 | length u16`. Few cells have a mark beside them.
//! Strings that repeat share their place, so such a cell is a code in the dictionary of its chunk.

use std::ops::Range;
use std::sync::Arc;

use crate::Value;
use crate::datum::{Datum, ROUNDED_MIN};
use crate::input::{self, Input, Reading, Source};

/// A larger value is not kept, so a query reads its object. Bytes.
const STRING_BYTES_MAX: usize = 1024;
const PARSED_BYTES_MAX: usize = 4096;
const _: () = assert!(STRING_BYTES_MAX <= u16::MAX as usize, "a cell has 16 bits for a length");
/// The allocator's part of an allocation, bytes.
const ALLOCATION_BYTES: usize = 16;

/// The rows that are judged at a time, as the bits of one word.
pub(crate) const WORD_ROWS: usize = u64::BITS as usize;
/// A string is looked for in so many cells.
const LOOKBACK_ROWS: usize = 16;

const NUMBER_MAX: u16 = 0xFFF0;
const ABSENT: u16 = 0xFFF1;
const NULL: u16 = 0xFFF2;
const FALSE: u16 = 0xFFF3;
const TRUE: u16 = 0xFFF4;
/// At its place in `texts`.
const STRING: u16 = 0xFFF5;
/// At its place in `parsed`.
const PARSED: u16 = 0xFFF6;
const BROKEN: u16 = 0xFFF7;
/// The value is too large for a cell, or its topics are so large that a query may exceed its limit.
const UNKNOWN: u16 = 0xFFF8;

/// The marks of a cell. Without any, the new record of a topic suffices to find the new cell.
///
/// The value comes from several topics.
pub(super) const SHARED: u8 = 1;
/// One of its topics is that of an alert.
pub(super) const OF_ALERT: u8 = 2;
/// It is a time or an existence, and comes from the value of a topic above its path.
pub(super) const FROM_ABOVE: u8 = 4;

/// See the module.
#[derive(Clone, Default)]
pub(super) struct Cells {
    /// One cell for each row. The rows after the last cell are absent.
    cells: Vec<u64>,
    /// The rows after the last have no marks.
    marks: Vec<u8>,
    texts: String,
    parsed: Vec<Arc<Parsed>>,
    /// The cells that were replaced since `texts` and `parsed` had no unused entries.
    replaced_count: usize,
    pub has_unknown: bool,
}

/// An array, an object or a long integer.
#[derive(PartialEq)]
struct Parsed {
    value: Value,
    /// Only if it has a long integer.
    spelled: Option<Value>,
    bytes: usize,
}

impl Cells {
    #[inline]
    pub fn cell(&self, row: usize) -> u64 {
        self.cells.get(row).copied().unwrap_or(tagged(ABSENT, 0, 0))
    }

    #[inline]
    fn text(&self, cell: u64) -> &str {
        let start = place(cell);
        let length = usize::from(cell as u16);
        self.texts.get(start..start + length).unwrap_or_default()
    }

    fn parsed(&self, cell: u64) -> Option<&Arc<Parsed>> {
        if tag(cell) != PARSED {
            return None;
        }
        self.parsed.get(place(cell))
    }

    #[inline]
    pub fn get(&self, row: usize) -> Datum<'_> {
        let cell = self.cell(row);
        match tag(cell) {
            ..=NUMBER_MAX => Datum::Number(f64::from_bits(cell)),
            STRING => Datum::String(self.text(cell)),
            NULL => Datum::Null,
            BROKEN => Datum::Broken,
            FALSE => Datum::Bool(false),
            TRUE => Datum::Bool(true),
            PARSED => Datum::of(self.parsed(cell).map(|parsed| &parsed.value)),
            _ => Datum::Absent,
        }
    }

    /// Of the [`WORD_ROWS`] rows from `first` on, those that pass `test` if they are numbers, and those that are numbers.
    #[inline]
    pub fn numbers(&self, first: usize, test: impl Fn(f64) -> bool) -> (u64, u64) {
        let cells = self.cells.get(first..).unwrap_or_default();
        let (mut passed, mut numbers) = ([0; WORD_ROWS], [0; WORD_ROWS]);
        // One byte for each row lets the compiler use vectors.
        for ((cell, passed), is_number) in cells.iter().zip(&mut passed).zip(&mut numbers) {
            let number = f64::from_bits(*cell);
            (*passed, *is_number) = (u8::from(test(number)), u8::from(!number.is_nan()));
        }
        (bits_of(&passed), bits_of(&numbers))
    }

    pub fn spelled(&self, row: usize) -> Option<&Value> {
        self.parsed(self.cell(row))?.spelled.as_ref()
    }

    pub fn knows(&self, row: usize) -> bool {
        tag(self.cell(row)) != UNKNOWN
    }

    pub fn marks(&self, row: usize) -> u8 {
        self.marks.get(row).copied().unwrap_or(0)
    }

    /// Calls `each` with the `rows` at which it differs from `other`. Both have only numbers.
    pub fn for_each_difference(&self, other: &Self, rows: Range<usize>, mut each: impl FnMut(usize)) {
        /// Most blocks are equal, and are compared as memory.
        const BLOCK_ROWS: usize = 32;
        for start in rows.clone().step_by(BLOCK_ROWS) {
            let block = start..rows.end.min(start + BLOCK_ROWS);
            let own = self.cells.get(block.clone());
            if own.is_none() || own != other.cells.get(block.clone()) {
                block
                    .filter(|row| self.cell(*row) != other.cell(*row))
                    .for_each(&mut each);
            }
        }
    }

    /// Whether `row` has the same value as `other_row` of `other`.
    pub fn equals(&self, row: usize, other: &Self, other_row: usize) -> bool {
        let cell = self.cell(row);
        let other_cell = other.cell(other_row);
        match (tag(cell), tag(other_cell)) {
            (STRING, STRING) => self.text(cell) == other.text(other_cell),
            (PARSED, PARSED) => self.parsed(cell) == other.parsed(other_cell),
            _ => cell == other_cell,
        }
    }

    /// `spelled` is called only for a value with a long integer.
    pub fn push<'a>(&mut self, datum: Datum<'_>, spelled: impl FnOnce() -> Option<&'a Value>) {
        match datum {
            Datum::Absent => self.push_tag(ABSENT),
            Datum::Broken => self.push_tag(BROKEN),
            Datum::Null => self.push_tag(NULL),
            Datum::Bool(value) => self.push_tag(if value { TRUE } else { FALSE }),
            Datum::Number(number) if number.abs() < ROUNDED_MIN => self.cells.push(number.to_bits()),
            Datum::String(text) if text.len() <= STRING_BYTES_MAX => self.push_text(text),
            Datum::String(_) => self.push_tag(UNKNOWN),
            Datum::Number(number) => self.push_value(&Value::Number(number), spelled),
            Datum::Compound(value) => self.push_value(value, spelled),
        }
    }

    /// Appends `input` of `source`.
    pub fn push_input(&mut self, input: &Input, source: &input::Parsed<'_>) {
        match input.reading {
            Reading::Json => self.push(
                source.json(input).as_deref().map_or(Datum::Absent, Datum::String),
                || None,
            ),
            _ => self.push(source.get(input, 0), || source.spelled(input, 0)),
        }
    }

    /// Appends `row` of `other`.
    #[inline]
    pub fn push_from(&mut self, other: &Self, row: usize) {
        let cell = other.cell(row);
        match tag(cell) {
            STRING => self.push_text(other.text(cell)),
            PARSED if let Some(parsed) = other.parsed(cell) => self.push_parsed(Arc::clone(parsed)),
            UNKNOWN => self.push_tag(UNKNOWN),
            _ => self.cells.push(cell),
        }
        self.mark_last(other.marks(row));
    }

    pub fn push_unknown(&mut self) {
        self.push_tag(UNKNOWN);
    }

    #[inline]
    pub fn mark_last(&mut self, marks: u8) {
        if marks != 0 {
            self.marks.resize(self.cells.len().saturating_sub(1), 0);
            self.marks.push(marks);
        }
    }

    /// Replaces the value in `row` by the only one in `new`.
    pub fn set(&mut self, row: usize, new: &Self) {
        if self.cells.len() <= row {
            self.cells.reserve_exact(row + 1 - self.cells.len());
            self.cells.resize(row + 1, tagged(ABSENT, 0, 0));
        }
        self.replaced_count += usize::from(matches!(tag(self.cell(row)), STRING | PARSED));
        let mut cell = new.cell(0);
        if tag(cell) == STRING {
            self.texts.reserve_exact(new.texts.len());
            cell = self.cell_of(new.text(cell));
        } else if let Some(parsed) = new.parsed(cell) {
            cell = tagged(PARSED, self.parsed.len(), 0);
            self.parsed.push(Arc::clone(parsed));
        }
        self.has_unknown |= new.has_unknown;
        if let Some(own) = self.cells.get_mut(row) {
            *own = cell;
        }
        self.compact();
    }

    /// No cells, but the strings and values to which [its own](Self::push_own) refer. So many will be left out.
    pub fn without_cells(&self, dropped_count: usize) -> Self {
        let has_places = !self.texts.is_empty() || !self.parsed.is_empty();
        Self {
            cells: Vec::with_capacity(self.cells.len() + 1),
            texts: self.texts.clone(),
            parsed: self.parsed.clone(),
            replaced_count: self.replaced_count + if has_places { dropped_count } else { 0 },
            ..Self::default()
        }
    }

    /// Appends `row` of the cells that it was [made from](Self::without_cells).
    #[inline]
    pub fn push_own(&mut self, origin: &Self, row: usize) {
        let cell = origin.cell(row);
        self.has_unknown |= tag(cell) == UNKNOWN;
        self.cells.push(cell);
        self.mark_last(origin.marks(row));
    }

    /// Drops the strings and values without a cell, if they may be many.
    pub fn compact(&mut self) {
        if self.replaced_count > self.cells.len() / 4 {
            let mut compact = Self::default();
            (0..self.cells.len()).for_each(|row| compact.push_from(self, row));
            *self = compact.shrunk();
        }
    }

    /// Makes it ready for other values.
    pub fn clear(&mut self) {
        self.cells.clear();
        self.texts.clear();
        self.parsed.clear();
        self.has_unknown = false;
    }

    fn push_value<'a>(&mut self, value: &Value, spelled: impl FnOnce() -> Option<&'a Value>) {
        let mut bytes = size_of::<Parsed>() + 2 * ALLOCATION_BYTES;
        let mut has_long = false;
        measure(value, &mut bytes, &mut has_long);
        let spelled = if has_long && bytes <= PARSED_BYTES_MAX {
            spelled()
        } else {
            None
        };
        if let Some(spelled) = spelled {
            measure(spelled, &mut bytes, &mut has_long);
        }
        if bytes > PARSED_BYTES_MAX {
            return self.push_tag(UNKNOWN);
        }
        let value = value.clone();
        let spelled = spelled.cloned();
        self.push_parsed(Arc::new(Parsed { value, spelled, bytes }));
    }

    fn push_tag(&mut self, tag: u16) {
        self.has_unknown |= tag == UNKNOWN;
        self.cells.push(tagged(tag, 0, 0));
    }

    fn push_text(&mut self, text: &str) {
        let cell = self.cell_of(text);
        self.cells.push(cell);
    }

    /// Stores `text`, unless one of the last cells has it.
    fn cell_of(&mut self, text: &str) -> u64 {
        let is_same =
            |cell: &u64| usize::from(*cell as u16) == text.len() && tag(*cell) == STRING && self.text(*cell) == text;
        let known = self.cells.iter().rev().take(LOOKBACK_ROWS).copied().find(is_same);
        known.unwrap_or_else(|| {
            self.texts.push_str(text);
            tagged(STRING, self.texts.len() - text.len(), text.len())
        })
    }

    fn push_parsed(&mut self, parsed: Arc<Parsed>) {
        self.cells.push(tagged(PARSED, self.parsed.len(), 0));
        self.parsed.push(parsed);
    }

    pub fn seal(self) -> Arc<Self> {
        Arc::new(self.shrunk())
    }

    /// Releases its spare memory. A path that no object has then takes none.
    fn shrunk(mut self) -> Self {
        while self.cells.len() > self.marks.len() && self.cells.pop_if(|cell| tag(*cell) == ABSENT).is_some() {}
        self.marks.shrink_to_fit();
        self.cells.shrink_to_fit();
        self.texts.shrink_to_fit();
        self.parsed.shrink_to_fit();
        self
    }

    pub fn bytes(&self) -> usize {
        let parsed_bytes: usize = self.parsed.iter().map(|parsed| size_of::<usize>() + parsed.bytes).sum();
        let own_bytes = size_of_val(&*self.cells) + self.marks.len() + self.texts.len();
        size_of::<Self>() + 3 * ALLOCATION_BYTES + own_bytes + parsed_bytes
    }
}

/// Each byte is 0 or 1, and becomes one bit.
#[inline]
fn bits_of(bytes: &[u8; WORD_ROWS]) -> u64 {
    /// The product has the lowest bits of eight bytes in its highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let eights = bytes.as_chunks::<8>().0.iter().rev();
    eights.fold(0, |bits, eight| {
        bits << 8 | u64::from_le_bytes(*eight).wrapping_mul(GATHER) >> 56
    })
}

const fn tagged(tag: u16, place: usize, length: usize) -> u64 {
    (tag as u64) << 48 | (place as u64) << 16 | length as u64
}

const fn tag(cell: u64) -> u16 {
    (cell >> 48) as u16
}

const fn place(cell: u64) -> usize {
    (cell >> 16) as u32 as usize
}

/// Adds the memory that `value` owns to `bytes`, and notes whether it has a long integer.
fn measure(value: &Value, bytes: &mut usize, has_long: &mut bool) {
    match value {
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => *has_long |= number.abs() >= ROUNDED_MIN,
        Value::Long(_) => *bytes += ALLOCATION_BYTES,
        Value::String(text) => *bytes += text.len().next_multiple_of(ALLOCATION_BYTES),
        Value::Array(elements) => {
            *bytes += size_of_val(&**elements);
            for element in elements {
                measure(element, bytes, has_long);
            }
        }
        Value::Object(fields) => {
            *bytes += size_of_val(&**fields);
            for (name, value) in fields {
                *bytes += name.len().next_multiple_of(ALLOCATION_BYTES);
                measure(value, bytes, has_long);
            }
        }
    }
}
