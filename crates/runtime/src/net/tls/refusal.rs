//! Explains failed handshakes with clients that OpenSSL would accept.

use std::io;

use rustls::{CertificateError, Error, PeerIncompatible};

const ADVICE: &str = "a proxy can serve such clients (docs/move/old-devices.md)";

/// The cause of `error` and its remedy, if the client uses a part of TLS that rustls lacks.
pub(in crate::net) fn explain(error: &io::Error) -> Option<String> {
    use CertificateError::{UnsupportedSignatureAlgorithmContext, UnsupportedSignatureAlgorithmForPublicKeyContext};
    let cause = match error.get_ref()?.downcast_ref::<Error>()? {
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "the client offers no cipher suite with ECDHE and GCM or ChaCha20 for the node's key; CBC, CCM and RSA key exchange are not supported"
        }
        Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon) => {
            "the client offers no key exchange with X25519, P-256 or P-384; RSA key exchange is not supported"
        }
        Error::PeerIncompatible(
            PeerIncompatible::SignatureAlgorithmsExtensionRequired | PeerIncompatible::Tls12NotOffered,
        ) => "the client uses a TLS older than 1.2",
        Error::InvalidCertificate(
            UnsupportedSignatureAlgorithmContext { .. } | UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => "the client's certificate has an unsupported signature, such as one with P-521 or SHA-1",
        Error::InvalidCertificate(CertificateError::Other(other)) => match other.0.downcast_ref()? {
            webpki::Error::UnsupportedCertVersion => {
                "the client's certificate is of X.509 version 1, and only version 3 is supported"
            }
            webpki::Error::CaUsedAsEndEntity => "the client's certificate is marked as that of a CA",
            _ => return None,
        },
        _ => return None,
    };
    Some(format!("{cause}; {ADVICE}"))
}
