//! Streams: any number of ordered messages in both directions on one connection.
//!
//! Only the queues at both ends limit how much is sent, so the protocol on top needs flow control: a receiver whose
//! queue overflows closes the connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use banyan_core::limits::PEER_FRAME_BYTES_MAX;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::PeerError;
use crate::connection::Violation;
use crate::frame::{Frame, FrameType, Status};
use crate::outbox::Outbox;

/// Size limit of a stream's receive queue, bytes.
pub const STREAM_QUEUE_BYTES_MAX: usize = 2 * PEER_FRAME_BYTES_MAX;
/// Largest number of streams per connection.
const STREAMS_MAX: usize = 64;
/// Overhead counted for each queued message in addition to its body, bytes.
const MESSAGE_OVERHEAD_BYTES: usize = 64;

/// A stream between two nodes. The halves may be used by different tasks.
pub struct PeerStream {
    /// Sends to the other node.
    pub sender: StreamSender,
    /// Receives from the other node.
    pub receiver: StreamReceiver,
}

/// The sending half of a stream. Dropping it closes this direction.
pub struct StreamSender {
    id: u64,
    outbox: Arc<Outbox>,
    close: Option<(Status, Bytes)>,
}

impl StreamSender {
    /// Sends one message. Never waits.
    ///
    /// # Errors
    /// [`PeerError::Disconnected`], [`PeerError::Busy`] if the send queue is full, [`PeerError::TooLarge`].
    pub fn send(&self, body: Bytes) -> Result<(), PeerError> {
        self.outbox.push(Frame::of(FrameType::StreamData, 0, self.id, body))
    }

    /// Closes this direction; the other side receives `reason` as [`PeerError::Failed`] after all earlier messages.
    pub fn fail(mut self, reason: &str) {
        self.close = Some((Status::Failed, Bytes::copy_from_slice(reason.as_bytes())));
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        if let Some((status, reason)) = self.close.take() {
            // If the frame cannot be queued, the connection is closing, which also closes its streams.
            let _ = self
                .outbox
                .push(Frame::of(FrameType::StreamClose, status as u8, self.id, reason));
        }
    }
}

/// The receiving half of a stream. Dropping it discards all further messages.
pub struct StreamReceiver {
    id: u64,
    messages: mpsc::UnboundedReceiver<Result<Bytes, PeerError>>,
    queued_bytes: Arc<AtomicUsize>,
    table: Arc<StreamTable>,
}

impl StreamReceiver {
    /// The next message; `None` once the other side has closed the stream normally. Cancelling loses nothing.
    ///
    /// # Errors
    /// [`PeerError::Disconnected`] or [`PeerError::Failed`], once; after that the stream has ended.
    pub async fn recv(&mut self) -> Option<Result<Bytes, PeerError>> {
        std::future::poll_fn(|context| self.poll_recv(context)).await
    }

    /// [`StreamReceiver::recv`] as a poll function.
    pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, PeerError>>> {
        let message = ready!(self.messages.poll_recv(context));
        if let Some(Ok(body)) = &message {
            self.queued_bytes.fetch_sub(cost(body), Ordering::Relaxed);
        }
        Poll::Ready(message)
    }
}

impl Drop for StreamReceiver {
    fn drop(&mut self) {
        self.table.queues.lock().remove(&self.id);
    }
}

fn cost(body: &Bytes) -> usize {
    body.len() + MESSAGE_OVERHEAD_BYTES
}

/// The receiving ends of all streams of one connection.
#[derive(Default)]
pub(crate) struct StreamTable {
    queues: Mutex<BTreeMap<u64, StreamQueue>>,
}

struct StreamQueue {
    messages: mpsc::UnboundedSender<Result<Bytes, PeerError>>,
    queued_bytes: Arc<AtomicUsize>,
}

impl StreamTable {
    /// Adds stream `id`, which sends through `outbox`.
    ///
    /// # Errors
    /// The id is in use, or there are too many.
    pub(crate) fn open(self: &Arc<Self>, id: u64, outbox: &Arc<Outbox>) -> Result<PeerStream, Violation> {
        let (sender, messages) = mpsc::unbounded_channel();
        let queued_bytes = Arc::new(AtomicUsize::new(0));
        let mut queues = self.queues.lock();
        if queues.len() >= STREAMS_MAX || queues.contains_key(&id) {
            return Err(Violation::Streams);
        }
        queues.insert(
            id,
            StreamQueue {
                messages: sender,
                queued_bytes: Arc::clone(&queued_bytes),
            },
        );
        drop(queues);
        Ok(PeerStream {
            sender: StreamSender {
                id,
                outbox: Arc::clone(outbox),
                close: Some((Status::Ok, Bytes::new())),
            },
            receiver: StreamReceiver {
                id,
                messages,
                queued_bytes,
                table: Arc::clone(self),
            },
        })
    }

    /// Handles a frame of type stream data or stream close. Frames of an unknown stream are ignored: its receiver was
    /// dropped.
    ///
    /// # Errors
    /// The queue of the stream overflows, or the frame is malformed.
    pub(crate) fn on_frame(&self, frame: Frame) -> Result<(), Violation> {
        let mut queues = self.queues.lock();
        if frame.frame_type == FrameType::StreamClose {
            let queue = queues.remove(&frame.id);
            drop(queues);
            return match (Status::from_u8(frame.kind), queue) {
                (None, _) => Err(Violation::Malformed),
                (Some(Status::Ok), _) | (_, None) => Ok(()),
                (Some(_), Some(queue)) => {
                    let reason = String::from_utf8_lossy(&frame.body).into_owned();
                    let _ = queue.messages.send(Err(PeerError::Failed(reason)));
                    Ok(())
                }
            };
        }
        let Some(queue) = queues.get(&frame.id) else {
            return Ok(());
        };
        let added = cost(&frame.body);
        if queue.queued_bytes.fetch_add(added, Ordering::Relaxed) + added > STREAM_QUEUE_BYTES_MAX {
            return Err(Violation::Overrun);
        }
        let _ = queue.messages.send(Ok(frame.body));
        Ok(())
    }

    /// Ends all streams, since the connection has ended.
    pub(crate) fn disconnect(&self) {
        let queues = std::mem::take(&mut *self.queues.lock());
        for queue in queues.into_values() {
            let _ = queue.messages.send(Err(PeerError::Disconnected));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(id: u64, bytes: usize) -> Frame {
        Frame::of(FrameType::StreamData, 0, id, Bytes::from(vec![1; bytes]))
    }

    #[tokio::test]
    async fn delivers_in_order_then_the_end() {
        let table = Arc::new(StreamTable::default());
        let mut stream = table.open(1, &Arc::default()).unwrap();
        table.on_frame(data(1, 3)).unwrap();
        table.on_frame(data(2, 3)).unwrap();
        table
            .on_frame(Frame::of(
                FrameType::StreamClose,
                Status::Failed as u8,
                1,
                Bytes::from("full"),
            ))
            .unwrap();
        assert_eq!(stream.receiver.recv().await.unwrap().unwrap().len(), 3);
        assert_eq!(
            stream.receiver.recv().await,
            Some(Err(PeerError::Failed("full".into())))
        );
        assert_eq!(stream.receiver.recv().await, None);
    }

    #[tokio::test]
    async fn an_overrun_receiver_is_a_violation_and_receiving_makes_room() {
        let table = Arc::new(StreamTable::default());
        let mut stream = table.open(1, &Arc::default()).unwrap();
        let half = STREAM_QUEUE_BYTES_MAX / 2 - MESSAGE_OVERHEAD_BYTES;
        table.on_frame(data(1, half)).unwrap();
        table.on_frame(data(1, half)).unwrap();
        stream.receiver.recv().await.unwrap().unwrap();
        table.on_frame(data(1, half)).unwrap();
        assert_eq!(table.on_frame(data(1, half)), Err(Violation::Overrun));
    }

    #[tokio::test]
    async fn a_lost_connection_ends_streams_with_an_error() {
        let table = Arc::new(StreamTable::default());
        let mut stream = table.open(1, &Arc::default()).unwrap();
        table.disconnect();
        assert_eq!(stream.receiver.recv().await, Some(Err(PeerError::Disconnected)));
        assert_eq!(stream.receiver.recv().await, None);
    }

    #[test]
    fn ids_are_used_once_and_bounded() {
        let table = Arc::new(StreamTable::default());
        let streams: Vec<_> = (0..STREAMS_MAX as u64)
            .map(|id| table.open(id, &Arc::default()).unwrap())
            .collect();
        assert!(table.open(99, &Arc::default()).is_err());
        drop(streams);
        let _first = table.open(1, &Arc::default()).unwrap();
        assert!(table.open(1, &Arc::default()).is_err());
    }
}
