//! The values of one input for the objects of one chunk, eight bytes each.
//!
//! A cell is a number, or else one of the NaNs, which JSON lacks: `tag u16 | place u32 | length u16`.

use std::sync::Arc;

use crate::Value;
use crate::datum::{Datum, ROUNDED_MIN};

/// A larger value is not kept, so a query reads its object. Bytes.
const STRING_BYTES_MAX: usize = 1024;
const PARSED_BYTES_MAX: usize = 4096;
const _: () = assert!(STRING_BYTES_MAX <= u16::MAX as usize, "a cell has 16 bits for a length");
/// The allocator's part of an allocation, bytes.
const ALLOCATION_BYTES: usize = 16;

const NUMBER_MAX: u16 = 0xFFF0;
const ABSENT: u16 = 0xFFF1;
const NULL: u16 = 0xFFF2;
const FALSE: u16 = 0xFFF3;
const TRUE: u16 = 0xFFF4;
/// At its place in `texts`.
const STRING: u16 = 0xFFF5;
/// At its place in `parsed`.
const PARSED: u16 = 0xFFF6;
const UNKNOWN: u16 = 0xFFF7;
const BROKEN: u16 = 0xFFF8;

/// See the module.
#[derive(Default)]
pub(super) struct Cells {
    /// One cell for each row. The rows after the last cell are absent.
    cells: Vec<u64>,
    texts: String,
    parsed: Vec<Arc<Parsed>>,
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
    fn cell(&self, row: usize) -> u64 {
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

    pub fn spelled(&self, row: usize) -> Option<&Value> {
        self.parsed(self.cell(row))?.spelled.as_ref()
    }

    pub fn knows(&self, row: usize) -> bool {
        tag(self.cell(row)) != UNKNOWN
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
        self.cells.push(tagged(STRING, self.texts.len(), text.len()));
        self.texts.push_str(text);
    }

    fn push_parsed(&mut self, parsed: Arc<Parsed>) {
        self.cells.push(tagged(PARSED, self.parsed.len(), 0));
        self.parsed.push(parsed);
    }

    /// Releases its spare memory. A path that no object has then takes none.
    pub fn seal(mut self) -> Arc<Self> {
        while self.cells.pop_if(|cell| tag(*cell) == ABSENT).is_some() {}
        self.cells.shrink_to_fit();
        self.texts.shrink_to_fit();
        self.parsed.shrink_to_fit();
        Arc::new(self)
    }

    pub fn bytes(&self) -> usize {
        let parsed_bytes: usize = self.parsed.iter().map(|parsed| size_of::<usize>() + parsed.bytes).sum();
        size_of::<Self>() + 3 * ALLOCATION_BYTES + size_of_val(&*self.cells) + self.texts.len() + parsed_bytes
    }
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
