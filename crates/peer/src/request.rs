//! Requests with types. Sender and handler use the same [`Request`], so they cannot disagree about its encoding.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::wire::{self, WireError};
use crate::{Channel, PeerError, Peers};

/// The encoded response to a request, or the reason for [`PeerError::Failed`].
pub type Response = BoxFuture<'static, Result<Bytes, String>>;

/// A kind of request on the control channel, with a body of type `Q` and a response of type `A`.
pub struct Request<Q, A> {
    kind: u8,
    body: Codec<Q>,
    response: Codec<A>,
}

impl<Q, A: 'static> Request<Q, A> {
    /// Defines the request with this number from [`kinds`](crate::kinds). The encodings of a released request never change.
    #[must_use]
    pub const fn new(kind: u8, body: Codec<Q>, response: Codec<A>) -> Self {
        Self { kind, body, response }
    }

    /// Sends the request to the node `to`, as [`Peers::request`] does.
    ///
    /// # Errors
    /// Any of [`PeerError`].
    pub async fn send(self, peers: &Peers, to: u64, body: &Q, timeout: Duration) -> Result<A, PeerError> {
        let body = (self.body.encode)(body);
        let response = peers.request(to, Channel::Control, self.kind, body, timeout).await?;
        (self.response.decode)(&response).map_err(PeerError::InvalidResponse)
    }

    /// Decodes `body`, passes it to `handle`, and encodes the result.
    pub fn answer<F>(self, body: &Bytes, handle: impl FnOnce(Q) -> F) -> Response
    where
        F: Future<Output = Result<A, String>> + Send + 'static,
    {
        let handling = (self.body.decode)(body).map(handle).map_err(|error| error.to_string());
        let encode = self.response.encode;
        Box::pin(async move { Ok(encode(&handling?.await?)) })
    }
}

/// The encoding of a body or a response.
pub struct Codec<T> {
    /// Encodes a value.
    pub encode: fn(&T) -> Bytes,
    /// Decodes the output of `encode`.
    pub decode: fn(&Bytes) -> Result<T, WireError>,
}

impl<T: Serialize + DeserializeOwned> Codec<T> {
    /// For a type that never changes; see [`wire`].
    pub const BINCODE: Self = Self {
        encode: wire::encode,
        decode: |bytes| wire::decode(bytes),
    };

    /// For a type to which later versions may add fields.
    pub const JSON: Self = Self {
        encode: |value| serde_json::to_vec(value).expect("JSON supports the type").into(),
        decode: |bytes| serde_json::from_slice(bytes).map_err(WireError::new),
    };
}

impl Codec<()> {
    /// No bytes. Any that arrive are ignored, so a later version can add some.
    pub const EMPTY: Self = Self {
        encode: |()| Bytes::new(),
        decode: |_| Ok(()),
    };
}

impl Codec<u64> {
    /// Eight bytes, big-endian.
    pub const NUMBER: Self = Self {
        encode: |number| Bytes::copy_from_slice(&number.to_be_bytes()),
        decode: |bytes| bytes[..].try_into().map(u64::from_be_bytes).map_err(WireError::new),
    };
}

impl Codec<String> {
    /// UTF-8.
    pub const TEXT: Self = Self {
        encode: |text| Bytes::copy_from_slice(text.as_bytes()),
        decode: |bytes| String::from_utf8(bytes.to_vec()).map_err(WireError::new),
    };
}

impl Codec<Bytes> {
    /// Bytes that the receiver decodes while it uses them.
    pub const RAW: Self = Self {
        encode: Bytes::clone,
        decode: |bytes| Ok(bytes.clone()),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn handler_gets_only_valid_bodies() {
        const SPELL: Request<u64, String> = Request::new(0, Codec::NUMBER, Codec::TEXT);
        let answer = |body| SPELL.answer(&Bytes::from_static(body), async |number| Ok(number.to_string()));
        assert_eq!(answer(b"\0\0\0\0\0\0\x01\x02").await.unwrap(), "258");
        assert!(answer(b"\x01\x02").await.is_err());
    }
}
