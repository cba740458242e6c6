//! The certificate of a client, after the handshake has verified it.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use x509_parser::parse_x509_certificate;
use xxhash_rust::xxh3::xxh3_128;

use super::provider;
use crate::files::pem;

/// The end of a certificate that does not expire (RFC 5280 §4.1.2.5), seconds since the epoch.
const NO_EXPIRY_S: u64 = 253_402_300_799;

/// A certificate that the listener's CAs accept, and whose key the client has.
#[derive(Debug)]
pub struct ClientCertificate {
    /// The only common name of its subject.
    pub name: String,
    /// When it is valid, seconds since the epoch.
    pub validity_s: RangeInclusive<u64>,
    /// The issuer to which the settings assign the certificates that a proxy has verified.
    pub issuer: Option<Arc<str>>,
    /// The certificate, followed by the intermediate ones. Empty if a proxy has verified it.
    chain: Vec<CertificateDer<'static>>,
    verified_at: UnixTime,
    /// The results of [`is_issued_by`](Self::is_issued_by), by the hash of its argument: every request and every change of rules asks.
    verdicts: Mutex<Vec<(u128, bool)>>,
}

impl PartialEq for ClientCertificate {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, &self.chain) == (&other.name, &other.chain)
    }
}

impl Eq for ClientCertificate {}

impl ClientCertificate {
    /// The first certificate of `chain`; `None` unless its subject has exactly one common name.
    #[must_use]
    pub fn of(chain: &[CertificateDer<'static>]) -> Option<Arc<Self>> {
        let (_, certificate) = parse_x509_certificate(chain.first()?).ok()?;
        let mut names = certificate.subject().iter_common_name();
        let (Some(name), None) = (names.next(), names.next()) else {
            return None;
        };
        let validity = certificate.validity();
        let [first_s, last_s] = [validity.not_before, validity.not_after].map(|time| time.timestamp().max(0) as u64);
        // It may have expired since the handshake.
        let verified_s = UnixTime::now().as_secs().min(last_s);
        Some(Arc::new(Self {
            name: name.as_str().ok()?.to_owned(),
            validity_s: first_s..=last_s,
            issuer: None,
            chain: chain.to_vec(),
            verified_at: UnixTime::since_unix_epoch(Duration::from_secs(verified_s)),
            verdicts: Mutex::default(),
        }))
    }

    /// A certificate that a proxy has verified. Only its common name is known, so it counts as valid at all times.
    #[must_use]
    pub fn of_proxy(name: String, issuer: Option<Arc<str>>) -> Arc<Self> {
        Arc::new(Self {
            name,
            validity_s: 0..=NO_EXPIRY_S,
            issuer,
            chain: Vec::new(),
            verified_at: UnixTime::since_unix_epoch(Duration::ZERO),
            verdicts: Mutex::default(),
        })
    }

    /// Whether a proxy has verified it, and not this node.
    #[must_use]
    pub fn is_of_proxy(&self) -> bool {
        self.chain.is_empty()
    }

    /// Whether one of the CAs in the PEM text `authorities` has signed it, directly or through its intermediate certificates.
    #[must_use]
    pub fn is_issued_by(&self, authorities: &str) -> bool {
        let Some((own, intermediates)) = self.chain.split_first() else {
            return false;
        };
        let (hash, mut verdicts) = (xxh3_128(authorities.as_bytes()), self.verdicts.lock());
        if let Some((_, verdict)) = verdicts.iter().find(|(other, _)| *other == hash) {
            return *verdict;
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pem::certificates(authorities.as_bytes()).unwrap_or_default());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build();
        let verdict = verifier.is_ok_and(|verifier| {
            let verified = verifier.verify_client_cert(own, intermediates, self.verified_at);
            verified.is_ok()
        });
        verdicts.push((hash, verdict));
        verdict
    }
}
