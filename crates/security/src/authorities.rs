//! Certificate authorities as issuers: each certificate that one has signed is a user, without an account.
//!
//! Such a certificate never stands for a stored user. Otherwise whoever signs for a fleet could become `admin` by choosing that name.

use std::io;

use banyan_core::security::{COMMON_NAME, Claims, Credential, Directory};
use banyan_runtime::files::pem;
use banyan_runtime::net::tls::certificate::ClientCertificate;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use x509_parser::parse_x509_certificate;

use crate::jwt::is_subject;

/// The name of the issuer whose CA has signed `certificate`; the first, if there are several.
pub(crate) fn issuer_of<'a>(certificate: &'a ClientCertificate, directory: &'a Directory) -> Option<&'a str> {
    if let Some(name) = &certificate.issuer {
        return Some(name);
    }
    let mut issuers = directory.issuers().iter();
    let issuer = issuers.find(|(_, issuer)| issuer.ca.as_ref().is_some_and(|ca| certificate.is_issued_by(ca)));
    issuer.map(|(name, _)| &**name)
}

/// The user for whom `issuer` vouches with `certificate`. `None`: it is denied, revoked or expired at `now_us`, or its name is unusable.
pub(crate) fn vouched(
    certificate: &ClientCertificate,
    issuer: &str,
    directory: &Directory,
    now_us: u64,
) -> Option<Credential> {
    let claims = Claims {
        attributes: [(COMMON_NAME.to_owned(), certificate.name.clone())].into(),
        issued_at_us: certificate.validity_s.start().saturating_mul(1_000_000),
        expires_at_us: (certificate.validity_s.end() + 1).saturating_mul(1_000_000),
        ..Claims::default()
    };
    let is_usable = claims.expires_at_us > now_us && is_subject(issuer, &certificate.name);
    let credential = directory.vouched(issuer, &certificate.name, claims);
    credential.filter(|credential| is_usable && directory.accepts(credential))
}

/// The certificates in `file` as PEM, without anything else that it contains, such as a key.
///
/// # Errors
/// It has none, or one that is not of a CA.
pub fn usable_authorities(file: &[u8]) -> io::Result<String> {
    let mut text = String::new();
    for certificate in pem::certificates(file)? {
        let (_, parsed) = parse_x509_certificate(&certificate).map_err(io::Error::other)?;
        // Old roots of version 1 have no extension that marks them.
        if !parsed.is_ca() && parsed.subject() != parsed.issuer() {
            return Err(io::Error::other(format!(
                "the certificate of {:?} is not that of a CA; use the one of {:?}, which has signed it",
                parsed.subject().to_string(),
                parsed.issuer().to_string()
            )));
        }
        text.push_str("-----BEGIN CERTIFICATE-----\n");
        certificate
            .chunks(48)
            .for_each(|line| text.push_str(&(BASE64_STANDARD.encode(line) + "\n")));
        text.push_str("-----END CERTIFICATE-----\n");
    }
    Ok(text)
}
