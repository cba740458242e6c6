//! Encodes openraft's values and other rarely used records, with bincode. Its maintainers have stopped, so messages between
//! nodes and the rows of consensus use it only through this module. Frequent or permanent data has documented
//! formats of its own. Nodes of different versions agree on these encodings through the protocol version of the
//! handshake.

use banyan_core::limits::PEER_FRAME_BYTES_MAX;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The reason why bytes cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct WireError(String);

impl WireError {
    /// Creates an error with the text of `reason`.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

/// The limit applies to decoding only.
fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<PEER_FRAME_BYTES_MAX>()
}

/// Encodes `value`.
///
/// # Panics
/// If bincode does not support `T`, for example because of a flattened field.
pub fn encode<T: Serialize>(value: &T) -> Bytes {
    let encoded = bincode::serde::encode_to_vec(value, config());
    encoded.expect("bincode supports the type").into()
}

/// Decodes a value written by [`encode`]. Remaining bytes are an error.
///
/// # Errors
/// The bytes are invalid.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    match bincode::serde::decode_from_slice(bytes, config()) {
        Ok((value, used)) if used == bytes.len() => Ok(value),
        Ok((_, used)) => Err(WireError(format!("{} bytes too many", bytes.len() - used))),
        Err(error) => Err(WireError::new(error)),
    }
}
