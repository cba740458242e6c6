//! Text in UTF-8, with or without a byte order mark, or in UTF-16 as Notepad and PowerShell write it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use super::packed::{Unpacked, unpack};
use super::{invalid, peek};

/// The byte order mark.
pub const MARK: char = '\u{feff}';
/// Largest file of settings, keys or credentials, bytes.
pub const SMALL_BYTES_MAX: u64 = 1024 * 1024;
/// Takes the place of invalid UTF-16. UTF-8 never contains it, so the reader of the text finds the error in its line.
const NOT_UTF_8: u8 = 0xff;

/// Why a file is not text.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// It cannot be read or unpacked, or is too large.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It has another encoding.
    #[error("line {0} contains a character that is not UTF-8; save the file as UTF-8")]
    Encoding(usize),
    /// It contains U+0000.
    #[error("line {0} contains a zero byte, as binary files, UTF-32 and mixed encodings do; save the file as UTF-8")]
    Zero(usize),
}

/// The text of the file at `path`, which has at most `bytes_max` bytes. Its lines end with LF.
///
/// # Errors
/// See [`TextError`].
pub fn read(path: &Path, bytes_max: u64) -> Result<String, TextError> {
    read_from(File::open(path)?, bytes_max)
}

/// As [`read`], from any source.
///
/// # Errors
/// See [`TextError`].
pub fn read_from(source: impl Read, bytes_max: u64) -> Result<String, TextError> {
    let text = check(read_bytes(source, bytes_max)?)?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// All that [`open`] returns for `source`.
pub(super) fn read_bytes(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let reader = open(source)?.reader;
    reader.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(invalid(format!(
            "it is larger than {bytes_max} bytes; check that this is the right file"
        )));
    }
    Ok(bytes)
}

/// Returns `bytes` if they are text in UTF-8.
pub(super) fn check(bytes: Vec<u8>) -> Result<String, TextError> {
    let line_at = |bytes: &[u8], at| 1 + bytes.iter().take(at).filter(|&&byte| byte == b'\n').count();
    if let Some(at) = bytes.iter().position(|&byte| byte == 0) {
        return Err(TextError::Zero(line_at(&bytes, at)));
    }
    String::from_utf8(bytes)
        .map_err(|error| TextError::Encoding(line_at(error.as_bytes(), error.utf8_error().valid_up_to())))
}

/// Opens a text of any length: unpacks it, converts UTF-16 to UTF-8, and removes the byte order mark. Line ends and invalid
/// characters are left to the caller.
///
/// # Errors
/// See [`unpack`].
pub fn open<'a>(source: impl Read + 'a) -> io::Result<Unpacked<'a>> {
    let Unpacked { reader, is_converted } = unpack(source)?;
    let (beginning, source) = peek(reader, 2)?;
    let unit = unit_of(&beginning);
    let source: Box<dyn BufRead + 'a> = match unit {
        Some(unit) => Box::new(BufReader::new(Utf16::new(source, unit))),
        None => Box::new(source),
    };
    let (beginning, mut source) = peek(source, 3)?;
    if beginning == MARK.encode_utf8(&mut [0; 3]).as_bytes() {
        source.consume(beginning.len());
    }
    Ok(Unpacked {
        reader: Box::new(source),
        is_converted: is_converted || unit.is_some(),
    })
}

/// The next line of `source` without its end; `None` at the end of the input. Consumes nothing beyond the line, and keeps a byte
/// order mark.
///
/// # Errors
/// See [`TextError`].
pub fn read_line(source: &mut impl BufRead) -> Result<Option<String>, TextError> {
    let mut bytes = Vec::new();
    match unit_of(source.fill_buf()?) {
        Some(unit) => {
            let mut units = Utf16::new(source, unit);
            while bytes.last() != Some(&b'\n') && units.push_character(&mut bytes)? {}
        }
        None => drop(source.read_until(b'\n', &mut bytes)?),
    }
    if bytes.is_empty() {
        return Ok(None);
    }
    Ok(Some(check(bytes)?.trim_end_matches(['\r', '\n']).to_owned()))
}

/// Decodes a code unit of UTF-16 in one byte order.
type Unit = fn([u8; 2]) -> u16;

/// `None` for UTF-8. Without a mark, a zero byte reveals UTF-16: these files begin with an ASCII character.
fn unit_of(beginning: &[u8]) -> Option<Unit> {
    match beginning {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

/// Converts UTF-16 to UTF-8.
struct Utf16<R> {
    source: R,
    unit: Unit,
    /// Converted, and not yet returned.
    pending: Vec<u8>,
}

impl<R: BufRead> Utf16<R> {
    fn new(source: R, unit: Unit) -> Self {
        Self {
            source,
            unit,
            pending: Vec::new(),
        }
    }

    /// `None` at the end. A last single byte is returned as a surrogate without its partner, which is invalid too.
    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        if self.source.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut pair = [0; 2];
        match self.source.read_exact(&mut pair) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(0xdc00)),
            result => result.map(|()| Some((self.unit)(pair))),
        }
    }

    /// Appends the next character to `bytes`; false at the end.
    fn push_character(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let Some(first) = self.next_unit()? else {
            return Ok(false);
        };
        let second = match first {
            0xd800..0xdc00 => self.next_unit()?,
            _ => None,
        };
        for character in char::decode_utf16([first].into_iter().chain(second)) {
            match character {
                Ok(character) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => bytes.push(NOT_UTF_8),
            }
        }
        Ok(true)
    }
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut pending = std::mem::take(&mut self.pending);
        while pending.len() < buffer.len() && self.push_character(&mut pending)? {}
        let count = pending.as_slice().read(buffer)?;
        pending.drain(..count);
        self.pending = pending;
        Ok(count)
    }
}
