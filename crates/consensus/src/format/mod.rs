//! The bytes of Raft's messages and of the stored membership.
//!
//! They are part of released versions, so they must not change with openraft. openraft is built without serde, and each of its types
//! that leaves the process has a [`Format`] here.
//!
//! | module | contents |
//! |---|---|
//! | `values` | votes, log ids, memberships and the metadata of snapshots |
//! | `messages` | requests and responses |
//! | `append` | the request with entries |

mod append;
#[cfg(test)]
mod format_test;
mod messages;
mod values;

use banyan_peer::Codec;
use banyan_peer::wire::{self, WireError};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use self::append::{decode_append, encode_append};
pub(crate) use self::messages::{Candidacy, HeartbeatResponse};

/// A type with a fixed encoding.
pub trait Format: Sized {
    /// The fields that bincode writes, in their order.
    type Fields: Serialize + DeserializeOwned;

    /// Takes the value apart.
    fn fields(&self) -> Self::Fields;

    /// The inverse of [`fields`](Self::fields).
    ///
    /// # Errors
    /// The fields contradict each other.
    fn from_fields(fields: Self::Fields) -> Result<Self, WireError>;
}

/// Encodes `value`.
pub fn encode<T: Format>(value: &T) -> Bytes {
    wire::encode(&value.fields())
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// The bytes are invalid.
pub fn decode<T: Format>(bytes: &[u8]) -> Result<T, WireError> {
    T::from_fields(wire::decode(bytes)?)
}

pub(crate) const fn codec<T: Format>() -> Codec<T> {
    Codec {
        encode,
        decode: |bytes| decode(bytes),
    }
}

type Fields<T> = <T as Format>::Fields;

impl Format for () {
    type Fields = ();

    fn fields(&self) {}

    fn from_fields((): ()) -> Result<Self, WireError> {
        Ok(())
    }
}

impl<A: Format, B: Format> Format for (A, B) {
    type Fields = (A::Fields, B::Fields);

    fn fields(&self) -> Self::Fields {
        (self.0.fields(), self.1.fields())
    }

    fn from_fields((a, b): Self::Fields) -> Result<Self, WireError> {
        Ok((A::from_fields(a)?, B::from_fields(b)?))
    }
}

impl<T: Format> Format for Option<T> {
    type Fields = Option<T::Fields>;

    fn fields(&self) -> Self::Fields {
        self.as_ref().map(T::fields)
    }

    fn from_fields(fields: Self::Fields) -> Result<Self, WireError> {
        fields.map(T::from_fields).transpose()
    }
}

impl<T: Format, E: Format> Format for Result<T, E> {
    type Fields = Result<T::Fields, E::Fields>;

    fn fields(&self) -> Self::Fields {
        self.as_ref().map(T::fields).map_err(E::fields)
    }

    fn from_fields(fields: Self::Fields) -> Result<Self, WireError> {
        match fields {
            Ok(value) => T::from_fields(value).map(Ok),
            Err(error) => E::from_fields(error).map(Err),
        }
    }
}
