//! TLS towards the other side of a job or a sink.
//!
//! With authorities of one's own, three kinds of certificate pass that OpenSSL accepts and webpki does not. The manual of PostgreSQL
//! creates each of them:
//!
//! - one that is itself among the authorities, although it is marked as a CA;
//! - one of X.509 version 1, if no CA above it has name constraints;
//! - one that has its host in the common name, if it has no alternative names.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ring::digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_platform_verifier::BuilderVerifierExt;
use tokio_rustls::TlsConnector;
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry as oid;
use x509_parser::x509::X509Version;

use super::{TlsError, files, provider};

/// The longest chain above a certificate of version 1.
const INTERMEDIATES_MAX: usize = 6;

/// The CA certificates that are trusted instead of those of the system.
#[derive(Debug, Clone)]
pub struct Authorities {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
}

/// A certificate with its chain, and its private key.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The servers that a connection accepts.
#[derive(Debug, Clone)]
pub enum Trust {
    /// Every server: the connection is encrypted, but not authenticated.
    Any,
    /// Those that the system's authorities certify for the host.
    System,
    /// Those that these authorities certify for the host.
    Host(Authorities),
    /// Those that these authorities certify, for any host.
    Issuer(Authorities),
}

impl Authorities {
    /// Reads a file. Blocks.
    ///
    /// # Errors
    /// It cannot be read, or contains something else.
    pub fn read(path: &Path) -> Result<Self, TlsError> {
        Self::parse(path, &files::read(path, false)?)
    }

    /// Parses the contents of a file, which errors call `name`.
    ///
    /// # Errors
    /// It contains something else.
    pub fn parse(name: &Path, file: &[u8]) -> Result<Self, TlsError> {
        Ok(Self {
            certificates: files::certificates(name, file)?,
            roots: files::authorities(name, file)?,
        })
    }

    /// Whether they vouch for `server` in a way that webpki does not support.
    fn vouch_for(
        &self,
        server: &X509Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        let is_trusted = self
            .certificates
            .iter()
            .any(|trusted| trusted.as_ref() == server.as_raw());
        if is_trusted || server.version() != X509Version::V1 {
            return is_trusted;
        }
        let is_root =
            |ca: &X509Certificate<'_>| ca.is_ca() || ca.version() == X509Version::V1 && ca.subject() == ca.issuer();
        let roots = Vec::from_iter(self.certificates.iter().flat_map(parse).filter(is_root));
        let sent = intermediates.iter().take(INTERMEDIATES_MAX).flat_map(parse);
        let sent = Vec::from_iter(sent.filter(|ca| ca.is_ca() && is_valid_at(ca, now)));
        let mut certificate = server;
        for depth in 0..=sent.len() {
            let is_issuer = |ca: &&X509Certificate<'_>| has_issued(ca, certificate, depth, algorithms);
            match (roots.iter().find(is_issuer), sent.iter().find(is_issuer)) {
                (None, Some(issuer)) => certificate = issuer,
                (root, _) => return root.is_some(),
            }
        }
        false
    }

    /// Whether one of them may certify only some hosts. webpki compares these with alternative names alone.
    fn are_constrained(&self) -> bool {
        self.roots.roots.iter().any(|root| root.name_constraints.is_some())
    }
}

/// `identity` is a client certificate with its key. Blocks.
///
/// # Errors
/// The authorities of the system cannot be read, or the key is not that of the certificate.
pub fn connector(trust: Trust, identity: Option<Identity>) -> Result<TlsConnector, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(TlsError::System)?;
    let builder = match trust {
        Trust::System => builder.with_platform_verifier().map_err(TlsError::System)?,
        trust => builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier {
            trust,
            algorithms: provider().signature_verification_algorithms,
        })),
    };
    let config = match identity {
        Some((chain, key)) => builder.with_client_auth_cert(chain, key).map_err(TlsError::System)?,
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config).into())
}

/// The cause of a failed handshake, and whether other authorities could remedy it. Otherwise the text has the remedy.
#[must_use]
pub fn explain(error: &io::Error) -> (String, bool) {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidForName, NotValidForNameContext, Other, UnknownIssuer,
    };
    let Some(Error::InvalidCertificate(cause)) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
        return (format!("{error}; check that this port has TLS 1.2 or 1.3"), false);
    };
    let of_webpki = match cause {
        Other(other) => other.0.downcast_ref(),
        _ => None,
    };
    let (fault, is_of_trust) = match (cause, of_webpki) {
        (UnknownIssuer | BadSignature, _) | (_, Some(webpki::Error::UnsupportedCertVersion)) => {
            return (
                "no trusted authority has signed the server's certificate".to_owned(),
                true,
            );
        }
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => (
            "is that of a CA, such as a self-signed one, and is not itself trusted",
            true,
        ),
        (NotValidForName | NotValidForNameContext { .. }, _) => {
            ("does not name this host; write a host that it names", false)
        }
        (Expired | ExpiredContext { .. }, _) => ("has expired, or is not valid yet; renew it", false),
        _ => return (error.to_string(), true),
    };
    (format!("the server's certificate {fault}"), is_of_trust)
}

/// The channel binding `tls-server-end-point` of a server's certificate (RFC 5929 §4.1).
#[must_use]
pub fn end_point(certificate: &CertificateDer<'_>) -> Vec<u8> {
    let signature = parse(certificate).map(|parsed| parsed.signature_algorithm.algorithm);
    let hash = match signature {
        Ok(id) if id == oid::OID_PKCS1_SHA384WITHRSA || id == oid::OID_SIG_ECDSA_WITH_SHA384 => &digest::SHA384,
        Ok(id) if id == oid::OID_PKCS1_SHA512WITHRSA || id == oid::OID_SIG_ECDSA_WITH_SHA512 => &digest::SHA512,
        _ => &digest::SHA256,
    };
    digest::digest(hash, certificate).as_ref().to_vec()
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let authorities = match &self.trust {
            Trust::Any => return Ok(ServerCertVerified::assertion()),
            Trust::System => return Err(CertificateError::UnknownIssuer.into()),
            Trust::Host(authorities) | Trust::Issuer(authorities) => authorities,
        };
        let (server, strict) = (parse(certificate)?, ParsedCertificate::try_from(certificate));
        let strict = strict.as_ref().map_err(Error::clone);
        if authorities.vouch_for(&server, intermediates, now, &self.algorithms) {
            if !is_valid_at(&server, now) {
                return Err(CertificateError::Expired.into());
            }
        } else {
            verify_server_cert_signed_by_trust_anchor(
                strict.clone()?,
                &authorities.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        let is_unconstrained = |ca| parse(ca).is_ok_and(|ca| matches!(ca.name_constraints(), Ok(None)));
        match (&self.trust, server.subject_alternative_name()) {
            (Trust::Issuer(_), _) => {}
            (_, Ok(None))
                if has_common_name(&server, host)
                    && !authorities.are_constrained()
                    && intermediates.iter().all(is_unconstrained) => {}
            (_, Ok(None)) => return Err(CertificateError::NotValidForName.into()),
            _ => verify_server_name(strict?, host)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let server = parse(certificate)?;
        let mut of_scheme = self
            .algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signed.scheme);
        match of_scheme.any(|(_, algorithms)| is_signed_by(&server, algorithms, message, signed.signature())) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let server = parse(certificate)?;
        let key = SubjectPublicKeyInfoDer::from(server.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    Ok(parsed.map_err(|_| CertificateError::BadEncoding)?.1)
}

fn is_valid_at(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    let validity = certificate.validity();
    (validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&now.as_secs().cast_signed())
}

/// Whether `ca` has signed `certificate`, and may certify any server through `depth` further CAs (RFC 5280 §6.1.4).
fn has_issued(
    ca: &X509Certificate<'_>,
    certificate: &X509Certificate<'_>,
    depth: usize,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let depth_max = ca
        .basic_constraints()
        .map(|basic| basic.and_then(|basic| basic.value.path_len_constraint));
    ca.subject() == certificate.issuer()
        && matches!(ca.name_constraints(), Ok(None))
        && depth_max.is_ok_and(|max| max.is_none_or(|max| depth <= max as usize))
        && ca
            .key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
        && ca
            .extended_key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth))
        && is_signed_by(
            ca,
            algorithms.all,
            certificate.tbs_certificate.as_ref(),
            &certificate.signature_value.data,
        )
}

fn is_signed_by(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(signer.public_key().raw);
    let verifies = |key: webpki::RawPublicKeyEntity<'_>| {
        algorithms
            .iter()
            .any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    };
    webpki::RawPublicKeyEntity::try_from(&key).is_ok_and(verifies)
}

/// `*.` in front of the common name stands for one label of a domain.
fn has_common_name(server: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let (text, is_domain) = (host.to_str(), matches!(host, ServerName::DnsName(_)));
    let name = server
        .subject()
        .iter_common_name()
        .next()
        .and_then(|name| name.as_str().ok());
    name.is_some_and(|name| match (name.strip_prefix("*."), text.split_once('.')) {
        (Some(parent), Some((_, of_host))) => is_domain && parent.eq_ignore_ascii_case(of_host),
        _ => name.eq_ignore_ascii_case(&text),
    })
}
