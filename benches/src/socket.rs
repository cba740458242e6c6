//! The byte stream of one connection, with a buffer in each direction: one write per wake-up.

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use rustls::ClientConfig;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::client::ClientError;
use crate::tls::Tls;

/// Initial size of each buffer, bytes.
const BUFFER_BYTES: usize = 16 * 1024;

/// A TCP connection. Append to `unsent`, then [`flush`](Self::flush); [`wait`](Self::wait) appends to `received`.
pub(crate) struct Socket {
    stream: TcpStream,
    tls: Option<Box<Tls>>,
    pub(crate) received: BytesMut,
    pub(crate) unsent: BytesMut,
}

impl Socket {
    /// Connects to `address` (`host:port`).
    pub(crate) async fn connect(address: &str) -> Result<Self, ClientError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            tls: None,
            received: BytesMut::with_capacity(BUFFER_BYTES),
            unsent: BytesMut::with_capacity(BUFFER_BYTES),
        })
    }

    /// Encrypts what follows. The handshake begins with the next [`flush`](Self::flush).
    pub(crate) fn start_tls(&mut self, config: Arc<ClientConfig>) -> Result<(), ClientError> {
        self.tls = Some(Box::new(Tls::new(config)?));
        Ok(())
    }

    /// Sends as much as the socket accepts; [`wait`](Self::wait) sends the rest later.
    pub(crate) fn flush(&mut self) -> Result<(), ClientError> {
        let unsent = match &mut self.tls {
            Some(tls) => tls.encrypt(&mut self.unsent).map(|()| &mut tls.unsent)?,
            None => &mut self.unsent,
        };
        while !unsent.is_empty() {
            match self.stream.try_write(unsent) {
                Ok(sent) if sent == unsent.len() => unsent.clear(), // keeps the buffer's start
                Ok(sent) => drop(unsent.split_to(sent)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Waits until more data is received, while sending the rest of the buffer. Safe to cancel.
    pub(crate) async fn wait(&mut self) -> Result<(), ClientError> {
        loop {
            let (mut read, write) = self.stream.split();
            let (received, unsent) = match self.tls.as_deref_mut() {
                Some(tls) => (&mut tls.received, &tls.unsent),
                None => (&mut self.received, &self.unsent),
            };
            tokio::select! {
                biased;
                count = read.read_buf(received) => match (count?, &mut self.tls) {
                    (0, _) => return Err(ClientError::Closed),
                    (_, Some(tls)) => return Ok(tls.decrypt(&mut self.received)?),
                    (_, None) => return Ok(()),
                },
                writable = write.writable(), if !unsent.is_empty() => writable?,
            }
            self.flush()?;
        }
    }

    /// The connection itself, for a client that stays idle.
    pub(crate) fn into_stream(self) -> TcpStream {
        self.stream
    }
}
