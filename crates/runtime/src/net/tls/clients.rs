//! TLS of the client listeners: versions 1.2 and 1.3, one certificate for all listeners, and optional client
//! certificates.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;

use super::files::Contents;
use super::validity::{TLS_CERTIFICATE, TLS_CLIENT_CA, Validity};
use super::{TlsError, TlsFiles, provider};

/// Whether clients send a certificate. A certificate that is sent must be valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientCertificates {
    /// The node does not request one.
    Off,
    /// Clients may send one.
    Optional,
    /// Clients must send one.
    Required,
}

/// TLS configurations of the client listeners.
pub struct ClientConfigs {
    /// For `mqtts`.
    pub mqtt: Arc<ServerConfig>,
    /// For `https`.
    pub http: Arc<ServerConfig>,
    /// Of the certificates in use.
    pub validities: Vec<Validity>,
}

impl ClientConfigs {
    /// Builds the configurations.
    pub(super) fn build(
        files: &TlsFiles,
        contents: &Contents,
        certificates: ClientCertificates,
    ) -> Result<Self, TlsError> {
        let builder = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(TlsError::Pair)?;
        let roots = Arc::new(files.roots(contents)?);
        let verifier = || WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        let builder = match certificates {
            ClientCertificates::Off => builder.with_no_client_auth(),
            ClientCertificates::Optional => {
                builder.with_client_cert_verifier(verifier().allow_unauthenticated().build()?)
            }
            ClientCertificates::Required => builder.with_client_cert_verifier(verifier().build()?),
        };
        let config = builder
            .with_single_cert(files.chain(contents)?, files.key(contents)?)
            .map_err(TlsError::Pair)?;
        let speaking = |protocols: &[&str]| {
            let mut config = config.clone();
            config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
            Arc::new(config)
        };
        Ok(Self {
            validities: contents.validities(TLS_CERTIFICATE, TLS_CLIENT_CA),
            mqtt: speaking(&["mqtt"]),
            http: speaking(&["h2", "http/1.1"]),
        })
    }
}
