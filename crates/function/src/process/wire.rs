//! Messages between a node and a function process: a length (u32, big-endian), then bincode.
//!
//! | the node sends | the process answers |
//! |---|---|
//! | nothing | `Reply<u32>`: its version, once it is confined |
//! | source and `Purpose` | `Reply<()>` |
//! | `[Input]`, repeatedly | `Reply<Vec<Output>>` |

use std::io::{self, ErrorKind, Read, Write};

use bincode::config::standard;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::EngineError;
use crate::interpreter::BATCH_OUTPUT_BYTES;
use crate::limits::ROWS_BYTES_MAX;

pub type Reply<T> = Result<T, EngineError>;

/// A full batch and one more record, with room for its log and the encoding.
pub const REPLY_BYTES_MAX: usize = BATCH_OUTPUT_BYTES + 2 * ROWS_BYTES_MAX;

pub fn write(mut stream: impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut frame = vec![0; 4];
    let length = bincode::serde::encode_into_std_write(message, &mut frame, standard()).map_err(io::Error::other)?;
    frame[..4].copy_from_slice(&u32::try_from(length).map_err(io::Error::other)?.to_be_bytes());
    stream.write_all(&frame)?;
    stream.flush()
}

pub fn read(mut stream: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            format!("a message of {length} bytes is too long"),
        ));
    }
    let mut message = vec![0; length];
    stream.read_exact(&mut message)?;
    Ok(message)
}

/// `BYTES_MAX` bounds the lengths that the message declares for its strings.
pub fn decode<T: DeserializeOwned, const BYTES_MAX: usize>(message: &[u8]) -> io::Result<T> {
    bincode::serde::decode_from_slice(message, standard().with_limit::<BYTES_MAX>())
        .map(|(value, _)| value)
        .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}
