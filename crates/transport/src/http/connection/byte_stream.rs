//! Converts a WebSocket into a byte stream over binary messages.
//!
//! Message boundaries have no meaning: one message may contain several packets or a part of one [MQTT-6.0.0-2]. A text
//! message ends the connection [MQTT-6.0.0-1], and so does every violation of RFC 6455, with the matching status code.
//! Compression is never negotiated.
//!
//! The library parses only the headers of frames. Its reader collects whole messages, which would let every client hold
//! megabytes outside of the input budget, before its CONNECT. Here payloads are passed on as they arrive.

use std::io::{self, Cursor};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use banyan_runtime::net::{BoxStream, MessageTooLarge};
use bytes::{Buf, BufMut, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};

/// Largest message sent, bytes.
const MESSAGE_BYTES: usize = 64 * 1024;
/// Size of one read, bytes.
const READ_BYTES: usize = 16 * 1024;
/// Largest payload of a control frame (RFC 6455 §5.5), bytes.
const CONTROL_BYTES_MAX: usize = 125;
/// Time for a client to read the close frame before the connection is cut.
const LINGER: Duration = Duration::from_secs(2);

/// See the module. A write is complete once all of it was passed to the socket, so there is nothing to flush. After
/// `Pending` the caller must offer the same bytes again.
pub(crate) struct ByteStream {
    socket: BoxStream,
    message_bytes_max: usize,
    /// Received bytes that are not decoded yet.
    input: BytesMut,
    /// The part of the current binary frame that was not passed on yet.
    payload: Payload,
    /// Size so far of a message that further frames continue.
    unfinished_bytes: Option<usize>,
    /// Frames that the socket has not taken yet.
    output: BytesMut,
    /// Payload of the last unanswered ping; earlier ones need no answer (§5.5.3).
    ping: Option<Vec<u8>>,
    /// Bytes of a message that is being sent.
    taken: usize,
    /// A close frame was sent.
    is_closed: bool,
    /// Further input is ignored, and the stream ends at this time at the latest.
    ending: Option<Pin<Box<Sleep>>>,
}

#[derive(Default)]
struct Payload {
    bytes_left: usize,
    /// Begins with the mask of the next byte.
    mask: [u8; 4],
}

/// The reason why the input ends.
enum End {
    /// A close frame with this code.
    Closed(CloseCode),
    Text,
    NotUtf8,
    TooLarge(usize),
    Violation,
}

impl Payload {
    /// Takes and unmasks as much of `input` as belongs to the payload, at most `bytes_max`.
    fn take(&mut self, input: &mut BytesMut, bytes_max: usize) -> BytesMut {
        let mut bytes = input.split_to(self.bytes_left.min(input.len()).min(bytes_max));
        let (words, rest) = bytes.as_chunks_mut();
        let wide_mask = u128::from(u32::from_ne_bytes(self.mask)) * (u128::MAX / u128::from(u32::MAX));
        for word in words {
            *word = (u128::from_ne_bytes(*word) ^ wide_mask).to_ne_bytes();
        }
        for (byte, mask) in rest.iter_mut().zip(self.mask.iter().cycle()) {
            *byte ^= mask;
        }
        self.mask.rotate_left(bytes.len() % 4);
        self.bytes_left -= bytes.len();
        bytes
    }
}

impl ByteStream {
    pub(crate) fn new(socket: BoxStream, message_bytes_max: usize) -> Self {
        Self {
            socket,
            message_bytes_max,
            input: BytesMut::new(),
            payload: Payload::default(),
            unfinished_bytes: None,
            output: BytesMut::new(),
            ping: None,
            taken: 0,
            is_closed: false,
            ending: None,
        }
    }

    /// Decodes the header of a binary frame, or the whole of another frame. Returns false if that needs more input.
    fn decode_frame(&mut self) -> Result<bool, End> {
        let mut cursor = Cursor::new(&self.input);
        let Some((header, length)) = FrameHeader::parse(&mut cursor).map_err(|_| End::Violation)? else {
            return Ok(false);
        };
        let (header_bytes, length) = (
            cursor.position() as usize,
            usize::try_from(length).unwrap_or(usize::MAX),
        );
        let mask = header.mask.filter(|_| !(header.rsv1 || header.rsv2 || header.rsv3));
        let mut payload = Payload {
            bytes_left: length,
            mask: mask.ok_or(End::Violation)?,
        };
        let is_short = header.is_final && length <= CONTROL_BYTES_MAX;
        match (header.opcode, self.unfinished_bytes) {
            (OpCode::Data(Data::Binary), None) | (OpCode::Data(Data::Continue), Some(_)) => {
                let message_bytes = length.saturating_add(self.unfinished_bytes.unwrap_or(0));
                if message_bytes > self.message_bytes_max {
                    return Err(End::TooLarge(message_bytes));
                }
                self.input.advance(header_bytes);
                self.unfinished_bytes = (!header.is_final).then_some(message_bytes);
                self.payload = payload;
                return Ok(true);
            }
            (OpCode::Data(Data::Text), None) | (OpCode::Control(_), _) if is_short => {}
            (OpCode::Data(Data::Text), None) => return Err(End::Text),
            _ => return Err(End::Violation),
        }
        if self.input.len() < header_bytes + length {
            return Ok(false);
        }
        self.input.advance(header_bytes);
        let bytes = payload.take(&mut self.input, length);
        match header.opcode {
            OpCode::Control(Control::Ping) => self.ping = Some(bytes.to_vec()),
            OpCode::Control(Control::Close) => return Err(end_of_close(&bytes)),
            OpCode::Control(_) => {}
            OpCode::Data(_) => return Err(std::str::from_utf8(&bytes).map_or(End::NotUtf8, |_| End::Text)),
        }
        Ok(true)
    }

    /// Sends the close frame for `end`. Returns an error unless the client may still finish its part.
    fn end(&mut self, cx: &mut Context<'_>, end: &End) -> io::Result<()> {
        let (code, reason) = match end {
            End::Closed(code) => (*code, ""),
            End::Text => (CloseCode::Unsupported, "send MQTT packets in binary messages"),
            End::NotUtf8 => (CloseCode::Invalid, "the text is not valid UTF-8"),
            End::TooLarge(_) => (CloseCode::Size, "the message is too large"),
            End::Violation => (CloseCode::Protocol, "protocol violation (RFC 6455)"),
        };
        self.close(code, reason);
        // If the socket does not take the frame at once, the client only sees the end of the connection.
        let _ = self.poll_send(cx);
        let linger = match end {
            End::Closed(_) => Duration::ZERO,
            End::Text => LINGER,
            End::TooLarge(bytes) => return Err(io::Error::other(MessageTooLarge { bytes: *bytes })),
            End::NotUtf8 | End::Violation => return Err(io::Error::other(reason)),
        };
        self.ending = Some(Box::pin(tokio::time::sleep(linger)));
        Ok(())
    }

    /// Appends a close frame to the output, unless one was sent.
    fn close(&mut self, code: CloseCode, reason: &str) {
        if !std::mem::replace(&mut self.is_closed, true) {
            let payload = [&u16::from(code).to_be_bytes(), reason.as_bytes()].concat();
            self.append(OpCode::Control(Control::Close), &payload);
        }
    }

    fn append(&mut self, opcode: OpCode, payload: &[u8]) {
        let header = FrameHeader {
            opcode,
            ..FrameHeader::default()
        };
        self.output.reserve(header.len(payload.len() as u64) + payload.len());
        // Writing to memory cannot fail.
        let _ = header.format(payload.len() as u64, &mut (&mut self.output).writer());
        self.output.extend_from_slice(payload);
    }

    /// Passes the output to the socket, and then the answer to a ping.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            while !self.output.is_empty() {
                match ready!(Pin::new(&mut self.socket).poll_write(cx, &self.output))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    count => self.output.advance(count),
                }
            }
            self.output = BytesMut::new();
            match self.ping.take().filter(|_| !self.is_closed) {
                Some(ping) => self.append(OpCode::Control(Control::Pong), &ping),
                None => return Poll::Ready(Ok(())),
            }
        }
    }

    /// Appends to the input. Returns false at the end of the connection.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        if self.input.is_empty() || self.ending.is_some() {
            self.input = BytesMut::new();
        }
        let mut bytes = [const { MaybeUninit::uninit() }; READ_BYTES];
        let mut bytes = ReadBuf::uninit(&mut bytes);
        ready!(Pin::new(&mut self.socket).poll_read(cx, &mut bytes))?;
        self.input.extend_from_slice(bytes.filled());
        Poll::Ready(Ok(!bytes.filled().is_empty()))
    }
}

/// Interprets the payload of a close frame (§5.5.1).
fn end_of_close(payload: &[u8]) -> End {
    match payload.split_first_chunk() {
        None if payload.is_empty() => End::Closed(CloseCode::Normal),
        Some((_, reason)) if std::str::from_utf8(reason).is_err() => End::NotUtf8,
        Some((code, _)) if CloseCode::from(u16::from_be_bytes(*code)).is_allowed() => {
            End::Closed(u16::from_be_bytes(*code).into())
        }
        _ => End::Violation,
    }
}

impl AsyncRead for ByteStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        loop {
            if let Poll::Ready(Err(error)) = this.poll_send(cx) {
                return Poll::Ready(Err(error));
            }
            if let Some(ending) = &mut this.ending {
                if ending.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Ok(()));
                }
            } else if this.payload.bytes_left == 0 {
                match this.decode_frame() {
                    Ok(true) => continue,
                    Ok(false) => {}
                    Err(end) => {
                        this.end(cx, &end)?;
                        continue;
                    }
                }
            } else if !this.input.is_empty() {
                buffer.put_slice(&this.payload.take(&mut this.input, buffer.remaining()));
                return Poll::Ready(Ok(()));
            }
            if !ready!(this.poll_receive(cx))? {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl AsyncWrite for ByteStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.taken == 0 {
            if self.is_closed {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            let Some(message) = bytes.chunks(MESSAGE_BYTES).next() else {
                return Poll::Ready(Ok(0));
            };
            self.taken = message.len();
            self.append(OpCode::Data(Data::Binary), message);
        }
        ready!(self.poll_send(cx))?;
        Poll::Ready(Ok(std::mem::take(&mut self.taken).min(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close(CloseCode::Normal, "");
        self.poll_send(cx)
    }
}
