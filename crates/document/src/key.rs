//! Index keys as bytes that sort in the order of the keys. Indexes store this format.
//!
//! | value | tag | followed by |
//! |---|---|---|
//! | null, false, true | 0x01, 0x02, 0x03 | nothing |
//! | number | 0x04 | the double, big-endian, with the sign bit flipped, or all bits if it is negative; -0 as 0. From 2^53 on, also its [exact](crate::exact) integer as i128, with the sign bit flipped |
//! | string | 0x05 | each byte of its UTF-8 plus 1, then 0x00 |
//! | array | 0x06 | the elements, then 0x00 |
//! | object | 0x07 | for each field its name (as a string, with the tag) and its value, then 0x00 |
//!
//! No whole key is a prefix of another. UTF-8 has no byte above 0xF4, so 0xFF occurs only inside numbers: for every `P` that
//! [`encode`], [`prefix`] or [`group`] returns, the range from `P` to `P` + 0xFF contains exactly the keys that begin with `P`,
//! also if UTF-8 follows them.

use crate::Value;
use crate::datum::Datum;
use crate::exact::{integer_of, is_long};

const END: u8 = 0x00;
const NULL: u8 = 0x01;
const FALSE: u8 = 0x02;
const TRUE: u8 = 0x03;
const NUMBER: u8 = 0x04;
const STRING: u8 = 0x05;
const ARRAY: u8 = 0x06;
const OBJECT: u8 = 0x07;

const SIGN_BIT: u64 = 1 << 63;

/// Bounds the recursion of [`decode`]. Above the 127 levels of a parsed value, which a compound key wraps in an array.
const DEPTH_MAX: usize = 160;

/// Encodes a whole key.
pub fn encode(key: &Value) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    write(key, &mut bytes);
    bytes
}

/// Decodes a whole key or a result of [`group`]; empty bytes are null. `None` for anything else.
pub fn decode(mut bytes: &[u8]) -> Option<Value> {
    if bytes.is_empty() {
        return Some(Value::Null);
    }
    let key = read(&mut bytes, 0)?;
    bytes.is_empty().then_some(key)
}

/// The length of the whole key at the start of `bytes`; `None` if it is cut off. Checks only tags, numbers and closing bytes.
pub fn length(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    let mut depth = 0_usize;
    loop {
        match *rest.split_off_first()? {
            END => depth = depth.checked_sub(1)?,
            NULL | FALSE | TRUE => {}
            NUMBER => drop(read_number(&mut rest)?),
            STRING => rest = split_string(rest)?.1,
            ARRAY | OBJECT => depth += 1,
            _ => return None,
        }
        if depth == 0 {
            return Some(bytes.len() - rest.len());
        }
    }
}

/// The bytes shared by all arrays, or all strings, that begin with `start`. `None` for other types.
pub fn prefix(start: &Value) -> Option<Vec<u8>> {
    matches!(start, Value::Array(_) | Value::String(_)).then(|| {
        let mut bytes = encode(start);
        bytes.pop();
        bytes
    })
}

/// The bytes that the whole key `key` shares with exactly the keys of its group.
///
/// These are none at level 0, the [`prefix`] of the first `level` elements for an array with that many, and otherwise the
/// whole key. `usize::MAX` therefore groups equal keys.
pub fn group(key: &[u8], level: usize) -> &[u8] {
    if level == 0 {
        return &[];
    }
    if key.first() != Some(&ARRAY) {
        return key;
    }
    let end = (0..level).try_fold(1, |end, _| Some(end + length(key.get(end..)?)?));
    end.and_then(|end| key.get(..end)).unwrap_or(key)
}

/// Appends the key of `datum`, which is `null` if that is absent.
#[inline]
pub(crate) fn put(datum: Datum<'_>, bytes: &mut Vec<u8>) {
    match datum {
        Datum::Absent | Datum::Broken | Datum::Null => bytes.push(NULL),
        Datum::Bool(value) => bytes.push(if value { TRUE } else { FALSE }),
        Datum::Number(number) => {
            bytes.push(NUMBER);
            bytes.extend(ordered_bits(number).to_be_bytes());
            if is_long(number) {
                write_integer(integer_of(number), bytes);
            }
        }
        Datum::String(text) => write_string(text, bytes),
        Datum::Compound(value) => write(value, bytes),
    }
}

fn write(value: &Value, bytes: &mut Vec<u8>) {
    match value {
        Value::Array(elements) => {
            bytes.push(ARRAY);
            for element in elements {
                write(element, bytes);
            }
            bytes.push(END);
        }
        Value::Object(fields) => {
            bytes.push(OBJECT);
            for (name, value) in fields {
                write_string(name, bytes);
                write(value, bytes);
            }
            bytes.push(END);
        }
        Value::Long(integer) => {
            bytes.push(NUMBER);
            bytes.extend(ordered_bits(**integer as f64).to_be_bytes());
            write_integer(**integer, bytes);
        }
        simple => put(Datum::of(Some(simple)), bytes),
    }
}

/// -0 is not less than 0, so both get the same bits.
fn ordered_bits(number: f64) -> u64 {
    if number < 0.0 {
        !number.to_bits()
    } else {
        number.to_bits() | SIGN_BIT
    }
}

fn write_integer(integer: i128, bytes: &mut Vec<u8>) {
    bytes.extend((integer ^ i128::MIN).to_be_bytes());
}

/// The double of a number, and the exact integer of a long one.
fn read_number(bytes: &mut &[u8]) -> Option<(f64, Option<i128>)> {
    let bits = u64::from_be_bytes(bytes.split_off(..size_of::<f64>())?.try_into().ok()?);
    let number = f64::from_bits(if bits & SIGN_BIT == 0 { !bits } else { bits ^ SIGN_BIT });
    if !number.is_finite() || ordered_bits(number) != bits {
        return None;
    }
    if !is_long(number) {
        return Some((number, None));
    }
    let integer = i128::from_be_bytes(bytes.split_off(..size_of::<i128>())?.try_into().ok()?);
    Some((number, Some(integer ^ i128::MIN)))
}

fn write_string(text: &str, bytes: &mut Vec<u8>) {
    bytes.push(STRING);
    bytes.extend(text.bytes().map(|byte| byte + 1));
    bytes.push(END);
}

fn read(bytes: &mut &[u8], depth: usize) -> Option<Value> {
    if depth > DEPTH_MAX {
        return None;
    }
    match *bytes.split_off_first()? {
        NULL => Some(Value::Null),
        FALSE => Some(Value::Bool(false)),
        TRUE => Some(Value::Bool(true)),
        NUMBER => match read_number(bytes)? {
            (number, None) => Some(Value::Number(number)),
            (number, Some(integer @ (i128::MIN | i128::MAX))) => {
                (integer_of(number) == integer).then_some(Value::Number(number))
            }
            (number, Some(integer)) => (integer as f64 == number).then(|| Value::Long(Box::new(integer))),
        },
        STRING => {
            let (content, rest) = split_string(bytes)?;
            *bytes = rest;
            String::from_utf8(content.iter().map(|byte| byte - 1).collect())
                .ok()
                .map(Value::String)
        }
        ARRAY => {
            let mut elements = Vec::new();
            // The outermost array of a group is not closed.
            while !(read_end(bytes) || (depth == 0 && bytes.is_empty())) {
                elements.push(read(bytes, depth + 1)?);
            }
            Some(Value::Array(elements))
        }
        OBJECT => {
            let mut fields = Vec::new();
            while !read_end(bytes) {
                let Value::String(name) = read(bytes, depth + 1)? else {
                    return None;
                };
                fields.push((name, read(bytes, depth + 1)?));
            }
            Some(Value::Object(fields))
        }
        _ => None,
    }
}

fn read_end(bytes: &mut &[u8]) -> bool {
    bytes.first() == Some(&END) && bytes.split_off_first().is_some()
}

/// The bytes before and after the closing byte of a string.
fn split_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut parts = bytes.splitn(2, |byte| *byte == END);
    parts.next().zip(parts.next())
}
