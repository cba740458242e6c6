//! Counts open connections.

use std::io;
use std::net::SocketAddr;

use futures_util::future::BoxFuture;

use super::{BoxStream, Listener, Peer};
use crate::metrics::Gauge;

/// A listener whose connections are counted.
pub struct CountedListener {
    listener: Box<dyn Listener>,
    open: Gauge,
}

impl CountedListener {
    /// Wraps `listener`; `open` counts its connections.
    #[must_use]
    pub fn new(listener: Box<dyn Listener>, open: Gauge) -> Self {
        Self { listener, open }
    }
}

impl Listener for CountedListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            Ok((stream.counted_by(&self.open), peer))
        })
    }
}
