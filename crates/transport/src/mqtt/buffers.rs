//! Buffers that connections borrow only while they need them: an idle connection has none.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use banyan_runtime::net::BoxStream;
use bytes::{Buf, BufMut, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::io::poll_read_buf;

/// Largest size of one read, bytes, except within a larger packet.
pub(super) const READ_BYTES: usize = 16 * 1024;
/// Largest size of one read within a larger packet, bytes.
const LARGE_READ_BYTES: usize = 4 * READ_BYTES;
/// The start of a packet that contains its length, bytes.
const FIXED_HEADER_BYTES_MAX: usize = 5;
/// Capacity of a borrowed buffer, bytes.
const WRITE_BYTES: usize = 16 * 1024;
/// Number of free buffers that each thread keeps.
const SPARE_COUNT: usize = 16;
/// Larger buffers are freed.
const SPARE_BYTES_MAX: usize = 256 * 1024;

thread_local! {
    static READ: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES].into());
    static SPARE: RefCell<Vec<BytesMut>> = const { RefCell::new(Vec::new()) };
}

/// Waits for data and appends it to `to`; returns 0 at the end of the stream. Cancelling loses nothing.
///
/// Data is read into a buffer of the thread first, so that a waiting connection needs no buffer.
pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin), to: &mut BytesMut) -> io::Result<usize> {
    poll_fn(|cx| poll_read(reader, to, cx)).await
}

fn poll_read(
    reader: &mut (impl AsyncRead + Unpin),
    to: &mut BytesMut,
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    READ.with_borrow_mut(|bytes| {
        let mut bytes = ReadBuf::new(bytes);
        ready!(Pin::new(reader).poll_read(cx, &mut bytes))?;
        to.extend_from_slice(bytes.filled());
        Poll::Ready(Ok(bytes.filled().len()))
    })
}

/// Reads the `missing` bytes of a large packet straight into `to`. It also takes the length of the next packet, so that one is not copied
/// either if it is large.
fn poll_read_large(
    reader: &mut (impl AsyncRead + Unpin),
    to: &mut BytesMut,
    missing: usize,
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    let wanted = missing + FIXED_HEADER_BYTES_MAX;
    to.reserve(wanted);
    poll_read_buf(Pin::new(reader), cx, &mut to.limit(wanted.min(LARGE_READ_BYTES)))
}

/// The result of a write or a read; `None` if the stream was not ready for it.
pub(super) type Transferred = Option<io::Result<usize>>;

/// Writes from `from` and [reads](read) into `to`. Ready if one of them or both have a result. `missing` is the rest of the
/// large packet that `to` begins with, or 0.
pub(super) fn poll_exchange(
    stream: &mut BoxStream,
    from: &mut BytesMut,
    to: Option<&mut BytesMut>,
    missing: usize,
    cx: &mut Context<'_>,
) -> Poll<(Transferred, Transferred)> {
    let result_of = |poll| match poll {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    };
    let written = (!from.is_empty()).then(|| Pin::new(&mut *stream).poll_write(cx, from));
    let written = written.and_then(result_of);
    if let Some(Ok(count)) = written {
        from.advance(count);
    }
    let read = to.map(|to| match missing {
        0 => poll_read(stream, to, cx),
        _ => poll_read_large(stream, to, missing, cx),
    });
    match (written, read.and_then(result_of)) {
        (None, None) => Poll::Pending,
        results => Poll::Ready(results),
    }
}

/// The bytes that wait for the socket of one connection.
#[derive(Default)]
pub(super) struct WriteBuffer {
    pub(super) bytes: BytesMut,
    /// The memory of `bytes` at the last [`rest`](Self::rest): it keeps the size that it has reached until it is empty.
    memory_bytes: u32,
}

impl WriteBuffer {
    /// Borrows memory, before bytes are added.
    pub(super) fn prepare(&mut self) {
        lend(&mut self.bytes);
    }

    /// Frees the memory of a large message of which only the end is left.
    pub(super) fn shrink(&mut self) {
        if self.memory_bytes as usize > SPARE_BYTES_MAX {
            (self.bytes, self.memory_bytes) = (BytesMut::from(&self.bytes[..]), 0);
        }
    }

    /// Returns the memory to the thread if all bytes are sent. Returns the size of the memory that the connection keeps.
    pub(super) fn rest(&mut self) -> usize {
        give_back(&mut self.bytes);
        self.memory_bytes = match self.bytes.is_empty() {
            true => 0,
            false => self.memory_bytes.max(self.bytes.len() as u32),
        };
        self.memory_bytes as usize
    }
}

/// Allocates capacity for `buffer`, if it has none.
fn lend(buffer: &mut BytesMut) {
    if buffer.capacity() == 0 {
        *buffer = SPARE.with_borrow_mut(Vec::pop).unwrap_or_default();
        buffer.reserve(WRITE_BYTES);
    }
}

/// Takes the allocation of `buffer` back, if it is empty.
fn give_back(buffer: &mut BytesMut) {
    if !buffer.is_empty() {
        return;
    }
    if buffer.try_reclaim(WRITE_BYTES) && buffer.capacity() <= SPARE_BYTES_MAX {
        SPARE.with_borrow_mut(|spare| {
            if spare.len() < SPARE_COUNT {
                spare.push(std::mem::take(buffer));
            }
        });
    }
    *buffer = BytesMut::new();
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn what_is_read_is_appended() {
        let (mut near, mut far) = tokio::io::duplex(1024);
        let mut read_so_far = BytesMut::from("a");
        far.write_all(b"bc").await.unwrap();
        assert_eq!(read(&mut near, &mut read_so_far).await.unwrap(), 2);
        drop(far);
        assert_eq!(read(&mut near, &mut read_so_far).await.unwrap(), 0);
        assert_eq!(read_so_far, "abc");
    }

    #[tokio::test]
    async fn a_large_packet_is_read_in_place_and_with_the_next_header() {
        let (mut near, mut far) = tokio::io::duplex(1 << 20);
        let (mut packet, bytes) = (BytesMut::from("head"), 3 * LARGE_READ_BYTES / 2);
        far.write_all(&vec![7; 2 * bytes]).await.unwrap();
        let mut addresses = Vec::new();
        while packet.len() < bytes {
            let missing = bytes - packet.len();
            let read = poll_fn(|cx| poll_read_large(&mut near, &mut packet, missing, cx));
            read.await.unwrap();
            addresses.push(packet.as_ptr());
        }
        assert_eq!(addresses, [packet.as_ptr(); 2]);
        assert_eq!(packet.len(), bytes + FIXED_HEADER_BYTES_MAX);
        assert!(packet.starts_with(b"head") && packet[4..].iter().all(|byte| *byte == 7));
    }

    #[test]
    fn a_buffer_is_lent_until_it_is_empty() {
        let mut buffer = BytesMut::new();
        lend(&mut buffer);
        buffer.extend_from_slice(b"packet");
        give_back(&mut buffer);
        assert_eq!(buffer, "packet", "the buffer is in use");
        let all = buffer.split_to(6);
        drop(all);
        give_back(&mut buffer);
        assert_eq!(buffer.capacity(), 0);
        let mut other = BytesMut::new();
        lend(&mut other);
        assert!(other.is_empty() && other.capacity() >= WRITE_BYTES);
    }

    #[test]
    fn few_and_small_ones_are_kept() {
        for bytes in std::iter::repeat_n(WRITE_BYTES, 2 * SPARE_COUNT).chain([2 * SPARE_BYTES_MAX]) {
            give_back(&mut BytesMut::with_capacity(bytes));
        }
        let kept = SPARE.with_borrow(|spare| spare.iter().map(BytesMut::capacity).collect::<Vec<_>>());
        assert_eq!(kept.len(), SPARE_COUNT);
        assert!(kept.iter().all(|bytes| *bytes <= SPARE_BYTES_MAX));
    }
}
