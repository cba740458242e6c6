//! TLS for the clients of a comparison, and the certificate of its servers.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::{BufMut, BytesMut};
use rustls::client::Resumption;
use rustls::{ClientConfig, ClientConnection, RootCertStore};

/// The name in the certificate.
const HOST: &str = "localhost";

/// A self-signed certificate with a key of P-256.
pub(crate) struct Certificate {
    pub(crate) pem: String,
    pub(crate) key_pem: String,
    /// For clients that trust it. Each of their connections makes a full handshake, as different devices do.
    pub(crate) client: Arc<ClientConfig>,
}

impl Certificate {
    pub(crate) fn generate() -> Result<Self, Box<dyn std::error::Error>> {
        let generated = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
        let mut roots = RootCertStore::empty();
        roots.add(generated.cert.der().clone())?;
        #[expect(deprecated, reason = "the nodes use ring too")]
        let provider = rustls::crypto::ring::default_provider();
        let mut client = ClientConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        client.resumption = Resumption::disabled();
        Ok(Self {
            pem: generated.cert.pem(),
            key_pem: generated.signing_key.serialize_pem(),
            client: Arc::new(client),
        })
    }
}

/// The encryption of one connection, between the buffers of its client and those of its socket.
pub(crate) struct Tls {
    connection: ClientConnection,
    pub(crate) received: BytesMut,
    pub(crate) unsent: BytesMut,
}

impl Tls {
    pub(crate) fn new(config: Arc<ClientConfig>) -> io::Result<Self> {
        let host = HOST.try_into().map_err(io::Error::other)?;
        let mut connection = ClientConnection::new(config, host).map_err(io::Error::other)?;
        connection.set_buffer_limit(None);
        Ok(Self {
            connection,
            received: BytesMut::new(),
            unsent: BytesMut::new(),
        })
    }

    /// Takes all of `plain`, and appends the records that can be sent now to `unsent`.
    pub(crate) fn encrypt(&mut self, plain: &mut BytesMut) -> io::Result<()> {
        self.connection.writer().write_all(plain)?;
        plain.clear();
        while self.connection.wants_write() {
            self.connection.write_tls(&mut (&mut self.unsent).writer())?;
        }
        Ok(())
    }

    /// Takes all of `received`, and appends the content of complete records to `plain`.
    pub(crate) fn decrypt(&mut self, plain: &mut BytesMut) -> io::Result<()> {
        let mut records = &self.received[..];
        while self.connection.read_tls(&mut records)? > 0 {
            let state = self.connection.process_new_packets().map_err(io::Error::other)?;
            let start = plain.len();
            plain.resize(start + state.plaintext_bytes_to_read(), 0);
            io::Read::read_exact(&mut self.connection.reader(), &mut plain[start..])?;
            if records.is_empty() {
                break;
            }
        }
        self.received.clear();
        Ok(())
    }
}
