//! Reading and writing the frames of one connection, and detecting that the other side is gone.
//!
//! One task reads, writes and keeps the connection alive. All queued frames are written with one call per wake-up.
//!
//! Two kinds of links work only in part:
//!
//! - A link may lose large packets and pass small ones. Heartbeats would then hide that no entry arrives. So the control channel sends
//!   *probes*: pings and pongs that fill a packet. A probe that is lost blocks its connection, and the link counts as down.
//! - On a thin link, a ping waits behind the frames before it. The side that receives those frames then sends signs of life by itself.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_core::limits::PEER_FRAME_BYTES_MAX;
use banyan_runtime::net::BoxStream;
use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::time::Instant;

use crate::frame::{Frame, FrameError, FrameType};
use crate::handshake::HandshakeError;
use crate::outbox::Outbox;
use crate::round_trip::RoundTrip;

/// Bytes per read; read buffers of idle connections are not larger.
const READ_BYTES: usize = 64 * 1024;
/// Maximum number of consecutive reads before a write.
const READS_IN_A_ROW: u32 = 8;
/// A body of at least this size is written without a copy; smaller ones are copied into a shared buffer.
const DIRECT_WRITE_BYTES: usize = 32 * 1024;
/// Small frames are collected up to this size.
const WRITE_BYTES: usize = 256 * 1024;
/// The body of a probe. It exceeds a jumbo frame.
static PROBE: [u8; 9 * 1024] = [0; 9 * 1024];
/// A side that receives bytes, but no ping or pong for this long, sends signs of life.
const PING_DELAY_MAX: Duration = Duration::from_millis(1_200);

/// A violation of the protocol by a peer. The connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Violation {
    #[error("invalid frame")]
    Malformed,
    #[error("unexpected frame type")]
    OutOfPlace,
    #[error("stream exceeds the receiver's window")]
    Overrun,
    #[error("too many streams, or a stream id in use")]
    Streams,
    #[error("too many unread responses")]
    NotReading,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum End {
    #[error("closed by the peer")]
    Closed,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("protocol violation: {0}")]
    Violation(#[from] Violation),
    #[error("no data received from the peer in time")]
    Silent,
}

impl End {
    /// Whether the peer violated the protocol, rather than disconnected.
    pub(crate) fn is_fault(&self) -> bool {
        matches!(self, Self::Frame(_) | Self::Violation(_))
    }
}

/// How a connection detects that the other side is gone.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Liveness {
    /// Interval of the checks.
    tick: Duration,
    /// Interval of pings.
    pings: Option<Duration>,
    /// Interval of the pings that are probes.
    probes: Option<Duration>,
    /// The connection is closed when nothing was received for this long.
    silence_max: Duration,
}

impl Liveness {
    /// For the side that opened the connection: it sends pings, so that a running peer is never silent for long, and to
    /// measure the round trip.
    pub(crate) const OPENER: Self = Self {
        tick: Duration::from_millis(500),
        pings: Some(Duration::from_secs(1)),
        probes: None,
        silence_max: Duration::from_secs(3),
    };
    /// The same on the control channel.
    pub(crate) const PROBER: Self = Self {
        probes: Some(Duration::from_secs(8)),
        ..Self::OPENER
    };
    /// For the other side: it waits somewhat longer, so that the opener detects a failure first.
    pub(crate) const ANSWERER: Self = Self {
        tick: Duration::from_secs(1),
        pings: None,
        probes: None,
        silence_max: Duration::from_secs(5),
    };
}

/// Exchanges a probe on a new connection, so that no small frame passes a link that loses large ones.
///
/// `buffer` contains bytes that were read after the handshake.
pub(crate) async fn probe(stream: &mut BoxStream, buffer: &mut BytesMut) -> Result<(), HandshakeError> {
    let mut bytes = BytesMut::new();
    Frame::new(FrameType::Ping, Bytes::from_static(&PROBE)).encode_header(&mut bytes);
    bytes.extend_from_slice(&PROBE);
    let exchange = async {
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        loop {
            match Frame::decode(buffer, PEER_FRAME_BYTES_MAX)?.map(|frame| frame.frame_type) {
                Some(FrameType::Pong) => return Ok(()),
                Some(FrameType::Ping) => {}
                Some(_) => return Err(HandshakeError::Unexpected),
                None if stream.read_buf(buffer).await? == 0 => {
                    return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                }
                None => {}
            }
        }
    };
    let exchanged = tokio::time::timeout(Liveness::PROBER.silence_max, exchange).await;
    exchanged.unwrap_or(Err(HandshakeError::LargePacketsLost))
}

/// Passes received frames to `on_frame` and writes those of `outbox`, until the connection ends. Pings are sent and
/// answered here; `round_trip` records their durations.
///
/// `buffer` contains bytes that were read after the handshake.
pub(crate) async fn drive(
    stream: BoxStream,
    buffer: BytesMut,
    outbox: &Outbox,
    round_trip: &RoundTrip,
    liveness: Liveness,
    on_frame: impl FnMut(Frame) -> Result<(), Violation>,
) -> End {
    let (read, write) = tokio::io::split(stream);
    let activity = Activity::new(round_trip);
    tokio::select! {
        biased;
        end = read_frames(read, buffer, outbox, &activity, on_frame) => end,
        end = write_frames(write, outbox) => end,
        end = watch_silence(outbox, &activity, liveness) => end,
    }
}

/// Time of the last received data, and the measured round trip.
struct Activity<'a> {
    start: Instant,
    received_ms: AtomicU64,
    /// Time of the last received ping or pong.
    pinged_ms: AtomicU64,
    round_trip: &'a RoundTrip,
}

impl<'a> Activity<'a> {
    fn new(round_trip: &'a RoundTrip) -> Self {
        Self {
            start: Instant::now(),
            received_ms: AtomicU64::new(0),
            pinged_ms: AtomicU64::new(0),
            round_trip,
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn mark(&self, time_ms: &AtomicU64) {
        time_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    fn since(&self, time_ms: &AtomicU64) -> Duration {
        Duration::from_millis(self.now_ms().saturating_sub(time_ms.load(Ordering::Relaxed)))
    }
}

async fn read_frames(
    mut stream: ReadHalf<BoxStream>,
    mut buffer: BytesMut,
    outbox: &Outbox,
    activity: &Activity<'_>,
    mut on_frame: impl FnMut(Frame) -> Result<(), Violation>,
) -> End {
    let mut reads: u32 = 0;
    loop {
        loop {
            match Frame::decode(&mut buffer, PEER_FRAME_BYTES_MAX) {
                Ok(None) => break,
                Ok(Some(frame)) => {
                    if let Err(violation) = dispatch(frame, outbox, activity, &mut on_frame) {
                        return violation.into();
                    }
                }
                Err(error) => return error.into(),
            }
        }
        if buffer.is_empty() && buffer.capacity() > 4 * READ_BYTES {
            // Frees the memory that a large frame needed.
            buffer = BytesMut::with_capacity(READ_BYTES);
        } else if buffer.capacity() - buffer.len() < READ_BYTES / 4 {
            buffer.reserve(READ_BYTES);
        }
        reads += 1;
        if reads.is_multiple_of(READS_IN_A_ROW) {
            tokio::task::yield_now().await;
        }
        match stream.read_buf(&mut buffer).await {
            Ok(0) => return End::Closed,
            Ok(_) => activity.mark(&activity.received_ms),
            Err(error) => return error.into(),
        }
    }
}

fn dispatch(
    frame: Frame,
    outbox: &Outbox,
    activity: &Activity<'_>,
    on_frame: &mut impl FnMut(Frame) -> Result<(), Violation>,
) -> Result<(), Violation> {
    match frame.frame_type {
        FrameType::Ping => {
            let body = Bytes::from_static(&PROBE[..frame.body.len().min(PROBE.len())]);
            outbox
                .push(Frame::new(FrameType::Pong, body))
                .map_err(|_| Violation::NotReading)?;
        }
        FrameType::Pong => activity.round_trip.on_pong(),
        _ => return on_frame(frame),
    }
    activity.mark(&activity.pinged_ms);
    Ok(())
}

async fn write_frames(mut stream: WriteHalf<BoxStream>, outbox: &Outbox) -> End {
    let mut batch = VecDeque::new();
    let mut buffer = BytesMut::with_capacity(READ_BYTES);
    loop {
        outbox.take(&mut batch).await;
        if let Err(error) = write_batch(&mut stream, &mut batch, &mut buffer, outbox).await {
            return error.into();
        }
    }
}

async fn write_batch(
    stream: &mut WriteHalf<BoxStream>,
    batch: &mut VecDeque<Frame>,
    buffer: &mut BytesMut,
    outbox: &Outbox,
) -> io::Result<()> {
    let mut bytes = 0;
    for frame in batch.drain(..) {
        bytes += frame.len();
        frame.encode_header(buffer);
        let direct = frame.body.len() >= DIRECT_WRITE_BYTES;
        if !direct {
            buffer.extend_from_slice(&frame.body);
        }
        if direct || buffer.len() >= WRITE_BYTES {
            stream.write_all(buffer).await?;
            buffer.clear();
            if direct {
                stream.write_all(&frame.body).await?;
            }
            outbox.written(std::mem::take(&mut bytes));
        }
    }
    if !buffer.is_empty() {
        stream.write_all(buffer).await?;
        buffer.clear();
    }
    outbox.written(bytes);
    stream.flush().await
}

async fn watch_silence(outbox: &Outbox, activity: &Activity<'_>, liveness: Liveness) -> End {
    let mut next_ping = liveness.pings.map(|_| Instant::now());
    let mut probed_at = Instant::now();
    loop {
        if let Some((at, interval)) = next_ping.zip(liveness.pings)
            && Instant::now() >= at
        {
            next_ping = Some(at + interval);
            activity.round_trip.ping(|| {
                let mut body = Bytes::new();
                if liveness.probes.is_some_and(|interval| probed_at.elapsed() >= interval) {
                    (body, probed_at) = (Bytes::from_static(&PROBE), Instant::now());
                }
                outbox.push(Frame::new(FrameType::Ping, body)).is_ok()
            });
        }
        tokio::time::sleep(liveness.tick).await;
        let silence = activity.since(&activity.received_ms);
        if silence >= liveness.silence_max {
            return End::Silent;
        }
        if silence < liveness.tick && activity.since(&activity.pinged_ms) >= PING_DELAY_MAX {
            // The opener must receive no pong but those of its own pings, which it measures. A full outbox sends bytes anyway.
            let sign = liveness.pings.map_or(FrameType::Ping, |_| FrameType::Pong);
            let _ = outbox.push(Frame::new(sign, Bytes::new()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_silent_peer_is_given_up() {
        let (near, _far) = tokio::io::duplex(4096);
        let liveness = Liveness {
            tick: TICK,
            pings: Some(TICK),
            probes: None,
            silence_max: 3 * TICK,
        };
        let end = drive(
            BoxStream::new(near),
            BytesMut::new(),
            &Outbox::default(),
            &RoundTrip::default(),
            liveness,
            |_| Ok(()),
        )
        .await;
        assert!(matches!(end, End::Silent), "{end}");
    }

    #[tokio::test]
    async fn pings_keep_an_idle_connection_alive() {
        let (near, far) = tokio::io::duplex(4096);
        let (near_outbox, far_outbox) = (Outbox::default(), Outbox::default());
        let round_trip = RoundTrip::default();
        let pinging = Liveness {
            tick: TICK,
            pings: Some(TICK),
            probes: None,
            silence_max: Duration::from_secs(60),
        };
        let answering = Liveness {
            tick: 100 * TICK,
            ..Liveness::ANSWERER
        };
        let mut pings = 0;
        // Pings are answered below `on_frame`, so the test checks the bytes in between.
        let (mut far_read, mut far_write) = tokio::io::split(far);
        let (between, beyond) = tokio::io::duplex(4096);
        let (mut between_read, mut between_write) = tokio::io::split(between);
        let mut relay = Box::pin(async {
            let mut buffer = BytesMut::new();
            while pings < 3 {
                if let Some(frame) = Frame::decode(&mut buffer, 4096).unwrap() {
                    assert_eq!(frame.frame_type, FrameType::Ping);
                    let mut bytes = BytesMut::new();
                    frame.encode_header(&mut bytes);
                    between_write.write_all(&bytes).await.unwrap();
                    let mut pong = [0; super::super::frame::FRAME_HEADER_BYTES];
                    between_read.read_exact(&mut pong).await.unwrap();
                    far_write.write_all(&pong).await.unwrap();
                    pings += 1;
                } else {
                    far_read.read_buf(&mut buffer).await.unwrap();
                }
            }
        });
        tokio::select! {
            () = &mut relay => {}
            end = drive(BoxStream::new(near), BytesMut::new(), &near_outbox, &round_trip, pinging, |_| Ok(())) => panic!("{end}"),
            end = drive(BoxStream::new(beyond), BytesMut::new(), &far_outbox, &round_trip, answering, |_| Ok(())) => panic!("{end}"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_frame_may_take_longer_than_the_silence_in_either_direction() {
        for (sending, receiving) in [
            (Liveness::OPENER, Liveness::ANSWERER),
            (Liveness::ANSWERER, Liveness::OPENER),
        ] {
            let ((sender, near), (far, receiver)) = (tokio::io::duplex(1024), tokio::io::duplex(1024));
            let ((mut near_read, mut near_write), (mut far_read, mut far_write)) =
                (tokio::io::split(near), tokio::io::split(far));
            let thin = async {
                loop {
                    let mut bytes = [0; 1024];
                    let count = near_read.read(&mut bytes).await.unwrap();
                    far_write.write_all(&bytes[..count]).await.unwrap();
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            };
            let (outboxes, round_trips) = (<[Outbox; 2]>::default(), <[RoundTrip; 2]>::default());
            outboxes[0]
                .push(Frame::new(FrameType::Message, Bytes::from(vec![0; 200 * 1024])))
                .unwrap();
            let (sender, receiver) = (BoxStream::new(sender), BoxStream::new(receiver));
            // The receiver ends the test by refusing the frame.
            let end = tokio::select! {
                () = thin => unreachable!(),
                _ = tokio::io::copy(&mut far_read, &mut near_write) => unreachable!(),
                end = drive(sender, BytesMut::new(), &outboxes[0], &round_trips[0], sending, |_| Ok(())) => end,
                end = drive(receiver, BytesMut::new(), &outboxes[1], &round_trips[1], receiving, |_| Err(Violation::OutOfPlace)) => end,
            };
            assert!(matches!(end, End::Violation(Violation::OutOfPlace)), "{end}");
        }
    }

    #[tokio::test]
    async fn what_is_queued_is_written_in_order_whatever_its_size() {
        let (near, far) = tokio::io::duplex(100_000);
        let (near_outbox, far_outbox) = (Outbox::default(), Outbox::default());
        let round_trip = RoundTrip::default();
        let sizes = [
            1,
            DIRECT_WRITE_BYTES,
            0,
            WRITE_BYTES + 1,
            7,
            7,
            DIRECT_WRITE_BYTES - 1,
            2_000_000,
        ];
        for size in sizes {
            near_outbox
                .push(Frame::new(FrameType::Message, Bytes::from(vec![9; size])))
                .unwrap();
        }
        let (done, finished) = tokio::sync::oneshot::channel();
        let (mut done, mut received) = (Some(done), Vec::new());
        let take = |frame: Frame| {
            received.push(frame.body.len());
            if received.len() == sizes.len() {
                let _ = done.take().map(|done| done.send(()));
            }
            Ok(())
        };
        tokio::select! {
            _ = finished => {}
            end = drive(BoxStream::new(near), BytesMut::new(), &near_outbox, &round_trip, Liveness::OPENER, |_| Ok(())) => panic!("{end}"),
            end = drive(BoxStream::new(far), BytesMut::new(), &far_outbox, &round_trip, Liveness::ANSWERER, take) => panic!("{end}"),
        }
        assert_eq!(received, sizes);
    }
}
