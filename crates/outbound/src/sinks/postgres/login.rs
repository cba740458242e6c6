//! The stream to a server, up to its first request for a login.
//!
//! `tokio-postgres` answers whatever the server requests, also with the password in clear. It has nothing like `require_auth` of libpq,
//! so this stream checks the first message before the library gets it. Once SCRAM has begun, the library demands the server's proof.

use std::convert::Infallible;
use std::error::Error;
use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::task::{self, Context, Poll};

use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};
use tokio_postgres::{Client, Config, Connection};

use crate::connection::ConnectError;
use crate::connection::dial::Tls;

/// The message `SSLRequest`: its length, and a code in place of a version.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xD2, 0x16, 0x2F];
/// The tag, the length and the method of a request for a login, bytes.
const HEAD_BYTES: usize = 9;

/// A server has requested a login that only a verified one may request.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(super) enum WeakLogin {
    #[error("the server is not verified, and requests the password in clear; let it use scram-sha-256")]
    Clear,
    #[error("the server is not verified, and requests an MD5 hash of the password; let it use scram-sha-256")]
    Md5,
    #[error(
        "the server is not verified, and does not check the password; let it use scram-sha-256, or give the sink no password"
    )]
    Skipped,
    #[error("the server is not verified, and requests another login than SCRAM; let it use scram-sha-256")]
    Other,
}

/// A stream to a server, with or without TLS.
pub(super) struct ServerStream {
    stream: BoxStream,
    /// With TLS: the hash of the server's certificate, for channel binding.
    end_point: Option<Vec<u8>>,
    /// The start of the first message, while it must still prove to be a request for SCRAM.
    head: Option<Vec<u8>>,
}

impl WeakLogin {
    /// The cause of `error`, if it is one of these.
    pub(super) fn of(error: &tokio_postgres::Error) -> Option<Self> {
        let cause = error.source()?.downcast_ref::<io::Error>()?;
        cause.get_ref()?.downcast_ref::<Self>().copied()
    }
}

impl ServerStream {
    /// Begins TLS if `mode` and the server permit it.
    pub(super) async fn open(mut stream: BoxStream, mode: SslMode, tls: &Tls) -> Result<Self, ConnectError> {
        let mut end_point = None;
        if mode != SslMode::Disable {
            stream.write_all(&SSL_REQUEST).await?;
            stream.flush().await?;
            // One byte alone: any further ones must be part of the handshake.
            if stream.read_u8().await? == b'S' {
                let secured = tls.secure(stream).await?;
                let certificate = secured.get_ref().1.peer_certificates().and_then(<[_]>::first);
                end_point = certificate.map(remotes::end_point);
                stream = BoxStream::new(secured);
            } else if mode == SslMode::Require {
                return Err(ConnectError::Explained(
                    "the server offers no TLS; switch it on there, or add ?sslmode=disable to the URL".to_owned(),
                ));
            }
        }
        Ok(Self {
            stream,
            end_point,
            head: None,
        })
    }

    /// Logs in. With `needs_scram`, any other request of the server ends in a [`WeakLogin`].
    pub(super) async fn log_in(
        mut self,
        mut config: Config,
        needs_scram: bool,
    ) -> Result<(Client, Connection<Self, Self>), tokio_postgres::Error> {
        self.head = needs_scram.then(Vec::new);
        // With these settings, the library passes the stream to `AsItIs` at once.
        config
            .ssl_mode(SslMode::Require)
            .ssl_negotiation(SslNegotiation::Direct);
        config.connect_raw(self, AsItIs).await
    }

    fn inspect(&mut self, received: &[u8]) -> Result<(), WeakLogin> {
        let Some(head) = &mut self.head else {
            return Ok(());
        };
        head.extend(received.iter().take(HEAD_BYTES - head.len()));
        match *head.as_slice() {
            // An error, or AuthenticationSASL.
            [b'E', ..] | [b'R', _, _, _, _, 0, 0, 0, 10] => self.head = None,
            [b'R', _, _, _, _, 0, 0, 0, 0] => return Err(WeakLogin::Skipped),
            [b'R', _, _, _, _, 0, 0, 0, 3] => return Err(WeakLogin::Clear),
            [b'R', _, _, _, _, 0, 0, 0, 5] => return Err(WeakLogin::Md5),
            [] | [b'R', ..] if head.len() < HEAD_BYTES => {}
            _ => return Err(WeakLogin::Other),
        }
        Ok(())
    }
}

/// Takes the place of the library's TLS, which [`ServerStream::open`] has done.
struct AsItIs;

impl TlsConnect<ServerStream> for AsItIs {
    type Stream = ServerStream;
    type Error = Infallible;
    type Future = Ready<Result<ServerStream, Infallible>>;

    fn connect(self, stream: ServerStream) -> Self::Future {
        ready(Ok(stream))
    }
}

impl TlsStream for ServerStream {
    fn channel_binding(&self) -> ChannelBinding {
        let end_point = self.end_point.clone();
        end_point.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl AsyncRead for ServerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        task::ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let inspected = self.inspect(buffer.filled().get(start..).unwrap_or_default());
        if inspected.is_err() {
            buffer.set_filled(start);
        }
        Poll::Ready(inspected.map_err(io::Error::other))
    }
}

impl AsyncWrite for ServerStream {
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
