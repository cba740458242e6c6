//! The name in a client certificate that was refused, so that an operator finds the device. rustls reports only the error.

use std::cell::RefCell;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::certificate::ClientCertificate;

tokio::task_local! {
    static CLAIMED: RefCell<Option<String>>;
}

/// Runs `handshake`. Also returns the common name of the certificate that it has refused, which any client can choose.
pub(in crate::net) async fn with_claimed_name<T>(handshake: impl Future<Output = T>) -> (T, Option<String>) {
    CLAIMED
        .scope(RefCell::default(), async {
            (handshake.await, CLAIMED.with(RefCell::take))
        })
        .await
}

/// Verifies as the verifier within it, and records the names for [`with_claimed_name`].
#[derive(Debug)]
pub(super) struct RecordingVerifier(pub(super) Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for RecordingVerifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(own, intermediates, now).inspect_err(|_| {
            let name = ClientCertificate::of(&[own.clone().into_owned()]).map(|certificate| certificate.name.clone());
            let _ = CLAIMED.try_with(|claimed| claimed.replace(name));
        })
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
