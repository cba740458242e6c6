//! gzip (RFC 1952) for lists and feeds. Responses about one topic are never compressed: their entity tag identifies their
//! bytes.
//!
//! Each chunk of a body is compressed on its own and ends at a byte boundary. So the client can decode it on arrival, and
//! an open feed holds a checksum instead of a compressor of some 300 KiB.

use axum::body::{Body, BodyDataStream, HttpBody};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, VARY};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use banyan_runtime::blocking;
use bytes::Bytes;
use flate2::{Compress, Compression, Crc, FlushCompress};
use futures_util::{StreamExt, stream};

use crate::http::budget::{WholeBytes, keeping};

/// Shorter chunks are not worth the setup of a compressor, bytes.
const COMPRESSED_BYTES_MIN: usize = 1024;
/// Longer chunks are compressed on a thread that may block, bytes.
const INLINE_BYTES_MAX: usize = 16 * 1024;

/// Method deflate; no name, time or operating system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// The end of the empty block with which a flush reaches a byte boundary.
const FLUSH_MARK: [u8; 4] = [0, 0, 0xff, 0xff];
/// An empty block that is marked as the last.
const LAST_BLOCK: [u8; 2] = [3, 0];

/// Compresses `response` if the headers of its `request` accept gzip.
pub(crate) fn if_accepted(request: &HeaderMap, mut response: Response) -> Response {
    let length = response.body().size_hint().exact();
    let headers = response.headers_mut();
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    if !is_accepted(request) || length.is_some_and(|length| length < COMPRESSED_BYTES_MIN as u64) {
        return response;
    }
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    if let Some(length) = length {
        response.extensions_mut().insert(WholeBytes(length as usize));
    }
    response.map(|body| {
        let blocks = stream::try_unfold(Some((body.into_data_stream(), Crc::new())), next_blocks);
        Body::from_stream(stream::iter([Ok(Bytes::from_static(&HEADER))]).chain(blocks))
    })
}

/// Whether `Accept-Encoding` names gzip with a weight above 0 (RFC 9110 §12.5.3).
fn is_accepted(request: &HeaderMap) -> bool {
    let values = request.get_all(ACCEPT_ENCODING).iter();
    let mut codings = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|text| text.split(','));
    codings.any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = weight
            .split_once('=')
            .and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|weight| weight > 0.0)
    })
}

/// The unread chunks of a body, and the checksum of the others; `None` after the trailer.
type Remainder = Option<(BodyDataStream, Crc)>;

/// Encodes the next chunk, or the trailer. An aborted body gets no trailer.
async fn next_blocks(remainder: Remainder) -> Result<Option<(Bytes, Remainder)>, axum::Error> {
    let Some((mut chunks, mut crc)) = remainder else {
        return Ok(None);
    };
    let Some(chunk) = chunks.next().await.transpose()? else {
        let trailer = [&LAST_BLOCK[..], &crc.sum().to_le_bytes(), &crc.amount().to_le_bytes()];
        return Ok(Some((trailer.concat().into(), None)));
    };
    let is_long = chunk.len() > INLINE_BYTES_MAX;
    let encode = move || {
        crc.update(&chunk);
        let mut blocks = compressed(&chunk).unwrap_or_else(|| stored(&chunk));
        blocks.shrink_to_fit();
        // The chunk has the reservation in the output budget.
        (keeping(blocks, chunk), crc)
    };
    let (blocks, crc) = match is_long {
        true => blocking::compute(encode).await,
        false => encode(),
    };
    Ok(Some((blocks, Some((chunks, crc)))))
}

/// `chunk` as compressed blocks; `None` if it is short, or does not get shorter.
fn compressed(chunk: &[u8]) -> Option<Vec<u8>> {
    if chunk.len() < COMPRESSED_BYTES_MIN {
        return None;
    }
    let mut blocks = Vec::with_capacity(chunk.len());
    let mut compressor = Compress::new(Compression::fast(), false);
    compressor.compress_vec(chunk, &mut blocks, FlushCompress::Sync).ok()?;
    let is_complete = compressor.total_in() == chunk.len() as u64 && blocks.ends_with(&FLUSH_MARK);
    (is_complete && blocks.len() < chunk.len()).then_some(blocks)
}

/// `chunk` as blocks without compression (RFC 1951 §3.2.4).
fn stored(chunk: &[u8]) -> Vec<u8> {
    let mut blocks = Vec::new();
    for part in chunk.chunks(u16::MAX.into()) {
        let length = part.len() as u16;
        blocks.push(0);
        blocks.extend_from_slice(&length.to_le_bytes());
        blocks.extend_from_slice(&(!length).to_le_bytes());
        blocks.extend_from_slice(part);
    }
    // The decoder of Go, and so of Caddy and Traefik, returns its output only at an empty block or after 32 KiB.
    blocks.push(0);
    blocks.extend_from_slice(&FLUSH_MARK);
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_chunk_ends_with_the_empty_block_of_a_flush() {
        assert_eq!(stored(b"a"), [0, 1, 0, 0xfe, 0xff, b'a', 0, 0, 0, 0xff, 0xff]);
    }
}
