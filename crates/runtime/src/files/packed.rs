//! Compressed files: gzip is unpacked, other formats are named.

use std::io::{self, BufRead, BufReader, Read};

use flate2::read::MultiGzDecoder;

use super::{invalid, peek};

const BUFFER_BYTES: usize = 256 * 1024;
/// Length of the longest signature, that of bzip2.
const SIGNATURE_BYTES: u64 = 10;

/// The contents of a file.
pub struct Unpacked<'a> {
    /// Returns them.
    pub reader: Box<dyn BufRead + 'a>,
    /// Whether they differ from the bytes of the file, so that its size is not theirs.
    pub is_converted: bool,
}

/// Opens `source`, and unpacks it if it is gzip.
///
/// # Errors
/// It cannot be read, or is compressed in another format.
pub fn unpack<'a>(source: impl Read + 'a) -> io::Result<Unpacked<'a>> {
    let (beginning, source) = peek(source, SIGNATURE_BYTES)?;
    let other = |format, command| {
        Err(invalid(format!(
            "it is compressed with {format}; unpack it with `{command}`"
        )))
    };
    let (reader, is_converted): (Box<dyn Read + 'a>, _) = match beginning[..] {
        [0x1f, 0x8b, ..] => (Box::new(Gzip(MultiGzDecoder::new(source))), true),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => return other("zstd", "unzstd"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => return other("xz", "unxz"),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', b'S', b'Y'] => return other("bzip2", "bunzip2"),
        [b'P', b'K', 3, 4, ..] => return other("zip", "unzip"),
        [b'7', b'z', 0xbc, 0xaf, ..] => return other("7-Zip", "7z x"),
        _ => (Box::new(source), false),
    };
    Ok(Unpacked {
        reader: Box::new(BufReader::with_capacity(BUFFER_BYTES, reader)),
        is_converted,
    })
}

/// Names gzip in the errors of the decoder.
struct Gzip<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => invalid(format!(
                "its gzip data is truncated or damaged ({error}); copy it again"
            )),
        })
    }
}
