//! Counts the buffers of a connection against the memory of the node. While the node has no room for them, their client waits.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use banyan_budget::{Charge, Memory};
use parking_lot::Mutex;
use tokio::time::{Sleep, sleep};

/// The memory of an idle connection without its read buffer, bytes.
const CONNECTION_BYTES: usize = 16 * 1024;
/// hyper begins with a read buffer of the first size, and doubles it up to the second. Bytes.
const BUFFER_BYTES_MIN: usize = 8 * 1024;
pub(super) const BUFFER_BYTES_MAX: usize = 64 * 1024;
/// The time between two requests for room.
const PAUSE: Duration = Duration::from_millis(100);

/// The memory of one connection, which counts until this is dropped.
pub(super) struct Meter(Arc<Mutex<Counted>>);

struct Counted {
    charge: Charge,
    /// The bytes that were read since the headers of the latest request.
    read_bytes: usize,
}

impl Counted {
    fn has_room(&mut self) -> bool {
        let buffer_bytes = (self.read_bytes + 1).clamp(BUFFER_BYTES_MIN, BUFFER_BYTES_MAX);
        self.charge
            .try_raise(CONNECTION_BYTES + buffer_bytes.next_power_of_two())
    }
}

impl Meter {
    /// Waits until `memory` has room for another connection.
    pub(super) async fn admit(memory: &Memory) -> Self {
        let mut counted = Counted {
            charge: memory.charge(),
            read_bytes: 0,
        };
        while !counted.has_room() {
            sleep(PAUSE).await;
        }
        Self(Arc::new(Mutex::new(counted)))
    }

    /// Notes that the headers of a request are complete, so that they have left the buffer.
    pub(super) fn begin_request(&self) {
        self.0.lock().read_bytes = 0;
    }

    /// The part of the meter that the stream needs.
    pub(super) fn reads(&self) -> MeteredReads {
        MeteredReads {
            counted: Arc::downgrade(&self.0),
            pause: None,
        }
    }
}

/// Reports the reads of a stream to its [`Meter`]. A stream that has become a WebSocket outlives that, and is no longer counted here.
#[derive(Default)]
pub(crate) struct MeteredReads {
    counted: Weak<Mutex<Counted>>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl MeteredReads {
    /// Ready when the buffer may take another read.
    pub(super) fn poll_room(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.counted.upgrade().is_some_and(|counted| !counted.lock().has_room()) {
            let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(PAUSE)));
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        Poll::Ready(())
    }

    pub(super) fn add(&self, bytes: usize) {
        if let Some(counted) = self.counted.upgrade() {
            let read_bytes = &mut counted.lock().read_bytes;
            *read_bytes = BUFFER_BYTES_MAX.min(*read_bytes + bytes);
        }
    }
}
