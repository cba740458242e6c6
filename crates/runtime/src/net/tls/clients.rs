//! TLS of the client listeners: versions 1.2 and 1.3, one certificate for all listeners, and optional client
//! certificates.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{InconsistentKeys, ServerConfig};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use super::claim::RecordingVerifier;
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
        let builder = builder.with_client_cert_verifier(match certificates {
            ClientCertificates::Off => WebPkiClientVerifier::no_client_auth(),
            ClientCertificates::Optional => Arc::new(RecordingVerifier(verifier().allow_unauthenticated().build()?)),
            ClientCertificates::Required => Arc::new(RecordingVerifier(verifier().build()?)),
        });
        let certified = certified_key(files.chain(contents)?, files.key(contents)?).map_err(TlsError::Pair)?;
        let config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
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

/// The node's own certificate with its key. Only clients verify it, so it may be of X.509 version 1, which rustls does not parse.
fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, rustls::Error> {
    let own = chain.first().and_then(|own| parse_x509_certificate(own).ok());
    let of_version_1 = own.filter(|(_, own)| own.version() == X509Version::V1);
    let Some(public_key) = of_version_1.map(|(_, own)| own.public_key().raw.to_vec()) else {
        return CertifiedKey::from_der(chain, key, &provider());
    };
    let key = provider().key_provider.load_private_key(key)?;
    match key.public_key().is_some_and(|of_key| *of_key == *public_key) {
        true => Ok(CertifiedKey::new(chain, key)),
        false => Err(InconsistentKeys::KeyMismatch.into()),
    }
}
