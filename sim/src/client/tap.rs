//! Searches every byte that a client receives for marks: names and values that only few clients may see.

use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use banyan_runtime::net::{BoxStream, Listener, Net};
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Beginning of each marked name. Eight letters follow.
pub const NAME_MARK: &str = "zqx";
/// Letters of a marked name after [`NAME_MARK`].
pub const NAME_LETTERS: usize = 8;
/// Received bytes that are searched again with the next ones: more than the longest mark, also in base64.
const TAIL_BYTES: usize = 128;
/// Shortest text that is searched as base64.
const BASE64_BYTES_MIN: usize = 16;

/// Called once for each mark on a connection.
pub type Found = Arc<dyn Fn(String) + Send + Sync>;

/// A network whose incoming bytes are searched.
pub struct TapNet {
    net: Arc<dyn Net>,
    /// The payloads of this client are marks, if they have padding.
    value_mark: String,
    found: Found,
}

impl TapNet {
    /// Searches for marked names, and for serials of the client `writer`.
    #[must_use]
    pub fn new(net: Arc<dyn Net>, writer: u32, found: Found) -> Self {
        Self {
            net,
            value_mark: format!("c{writer}-"),
            found,
        }
    }
}

impl Net for TapNet {
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.net.bind(address)
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream = Tapped {
                stream: self.net.connect(address).await?,
                value_mark: self.value_mark.clone(),
                tail: Vec::new(),
                seen: BTreeSet::new(),
                found: Arc::clone(&self.found),
            };
            Ok(BoxStream::new(stream))
        })
    }
}

struct Tapped {
    stream: BoxStream,
    value_mark: String,
    tail: Vec<u8>,
    seen: BTreeSet<String>,
    found: Found,
}

impl Tapped {
    fn search(&mut self, received: &[u8]) {
        self.tail.extend_from_slice(received);
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte);
        let texts = self.tail.split(|byte| !is_base64(byte));
        let decoded = texts.filter(|text| text.len() >= BASE64_BYTES_MIN).map(decode_base64);
        let marks: Vec<String> = std::iter::once(self.tail.clone())
            .chain(decoded)
            .flat_map(|bytes| marks(&bytes, &self.value_mark))
            .collect();
        for mark in marks {
            if self.seen.insert(mark.clone()) {
                (self.found)(mark);
            }
        }
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
    }
}

/// The marks in `bytes`. One at the end may be incomplete, and is left out.
fn marks(bytes: &[u8], value_mark: &str) -> Vec<String> {
    let after = |begin: &str| {
        let begin = begin.as_bytes().to_vec();
        let places = bytes.windows(begin.len()).enumerate();
        let places = places.filter(move |(_, window)| *window == begin);
        places
            .map(|(place, window)| (place, place + window.len()))
            .collect::<Vec<_>>()
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut marks = Vec::new();
    for (place, end) in after(NAME_MARK) {
        if let Some(letters) = bytes.get(end..end + NAME_LETTERS)
            && letters.iter().all(u8::is_ascii_lowercase)
        {
            marks.push(text(&bytes[place..end + NAME_LETTERS]));
        }
    }
    for (place, end) in after(value_mark) {
        let digits = bytes[end..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        // Padding follows. Otherwise a digit could belong to the next packet.
        if digits > 0 && bytes.get(end + digits) == Some(&b' ') {
            marks.push(text(&bytes[place..end + digits]));
        }
    }
    marks
}

/// Decodes base64 of either alphabet, as far as it is complete.
fn decode_base64(text: &[u8]) -> Vec<u8> {
    let digit = |byte: &u8| match byte {
        b'A'..=b'Z' => byte - b'A',
        b'a'..=b'z' => byte - b'a' + 26,
        b'0'..=b'9' => byte - b'0' + 52,
        b'+' | b'-' => 62,
        _ => 63,
    };
    let groups = text.as_chunks::<4>().0.iter();
    let bytes = groups.flat_map(|group| {
        let bits = group
            .iter()
            .fold(0, |bits: u32, byte| bits << 6 | u32::from(digit(byte)));
        let [_, decoded @ ..] = bits.to_be_bytes();
        decoded
    });
    bytes.collect()
}

impl AsyncRead for Tapped {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        let received = buffer.filled()[before..].to_vec();
        if !received.is_empty() {
            self.search(&received);
        }
        read
    }
}

impl AsyncWrite for Tapped {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_found_in_names_values_and_cursors() {
        let found = |text: &str| marks(text.as_bytes(), "c17-");
        assert_eq!(found("vault/zqxabcdefgh = c17-42 .."), ["zqxabcdefgh", "c17-42"]);
        assert_eq!(
            found("zqxabcdefg c17- c7-1 . c17-4"),
            [""; 0],
            "incomplete, or of another client"
        );
        let decoded = decode_base64(b"dmF1bHQvenF4YWJjZGVmZ2g_");
        assert_eq!(marks(&decoded, "c17-"), ["zqxabcdefgh"]);
    }
}
