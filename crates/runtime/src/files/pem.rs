//! Certificates and private keys, in PEM or DER.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::invalid;
use super::text::{self, MARK, SMALL_BYTES_MAX};

const DASHES: &str = "-----";
const ENCRYPTED: &str = "the key is encrypted; remove its passphrase with `openssl pkey -in FILE -out NEW`";
const PKCS_7: &str = "it is a PKCS #7 bundle; convert it with `openssl pkcs7 -print_certs -in FILE -out NEW`";
const PKCS_12: &str = "it is a PKCS #12 archive; convert it with `openssl pkcs12 -nodes -in FILE -out NEW`";

/// Texts by which a file without the expected section reveals what it is. The first match counts.
const OTHER_CONTENTS: [(&str, &str); 12] = [
    ("BEGIN PKCS7", PKCS_7),
    (
        "BEGIN OPENSSH",
        "it is a key for SSH; name the key that belongs to the certificate",
    ),
    (
        "PuTTY-User-Key-File",
        "it is a key for SSH; name the key that belongs to the certificate",
    ),
    (
        "CERTIFICATE REQUEST-",
        "it is a request for a certificate; name the certificate that the authority has issued",
    ),
    (
        "BEGIN TRUSTED CERTIFICATE",
        "it has OpenSSL's trust settings; remove them with `openssl x509 -in FILE -out NEW`",
    ),
    (
        "BEGIN CERTIFICATE-",
        "it contains a certificate; certificate and key may be exchanged",
    ),
    (
        "PRIVATE KEY-",
        "it contains a private key; certificate and key may be exchanged",
    ),
    ("PUBLIC KEY-", "it contains only a public key"),
    ("BEGIN X509 CRL", "it is a list of revoked certificates"),
    (
        "LS0tLS1CRUdJT",
        "it is encoded in base64 once more, as in a Kubernetes secret; decode it with `base64 -d`",
    ),
    (
        "\u{2014}",
        "an editor has joined the five hyphens around BEGIN and END to dashes; copy it as plain text",
    ),
    (
        "",
        "it has no line that begins with -----BEGIN; copy it with its first and last line",
    ),
];

/// The bytes of the file at `path`, for the functions below.
///
/// # Errors
/// It cannot be read, or is too large.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_from(File::open(path)?)
}

/// As [`read`], from an open file.
///
/// # Errors
/// It cannot be read, or is too large.
pub fn read_from(file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(SMALL_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > SMALL_BYTES_MAX {
        return Err(invalid(format!(
            "it is larger than {SMALL_BYTES_MAX} bytes, so it is not a certificate or key"
        )));
    }
    Ok(bytes)
}

/// The certificates in a file, at least one.
///
/// # Errors
/// What the file contains instead.
pub fn certificates(file: &[u8]) -> io::Result<Vec<CertificateDer<'static>>> {
    if is_der(file) {
        let (mut found, mut rest) = (Vec::new(), file);
        while !rest.trim_ascii().is_empty() {
            let (after, _) = x509_parser::parse_x509_certificate(rest).map_err(|_| other_der(rest))?;
            found.push(CertificateDer::from(rest[..rest.len() - after.len()].to_vec()));
            rest = after;
        }
        return Ok(found);
    }
    let text = tidy(file)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => Err(explain(&pem::Error::NoItemsFound, &text)),
        found => found.map_err(|error| explain(&error, &text)),
    }
}

/// The first private key in a file.
///
/// # Errors
/// What the file contains instead.
pub fn private_key(file: &[u8]) -> io::Result<PrivateKeyDer<'static>> {
    if is_der(file) {
        return match PrivateKeyDer::try_from(file) {
            Ok(key) if !is_pkcs_12(file) => Ok(key.clone_key()),
            _ => Err(other_der(file)),
        };
    }
    let text = tidy(file)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        match text.contains("BEGIN ENCRYPTED") || text.contains("4,ENCRYPTED") {
            true => invalid(ENCRYPTED),
            false => explain(&error, &text),
        }
    })
}

/// A sequence with a long length, or a short one that begins with a number. No text begins so.
fn is_der(file: &[u8]) -> bool {
    matches!(file, [0x30, 0x80..=0x84, ..] | [0x30, _, 0x02, 0x01, ..])
}

/// The contents of the sequence with which `der` begins.
fn contents_of(der: &[u8]) -> &[u8] {
    let length_bytes = der.get(1).map_or(0, |length| length.saturating_sub(0x80));
    der.get(2 + usize::from(length_bytes)..).unwrap_or_default()
}

/// RFC 7292 §4: it begins with the version 3.
fn is_pkcs_12(der: &[u8]) -> bool {
    contents_of(der).starts_with(&[0x02, 0x01, 0x03])
}

fn other_der(der: &[u8]) -> io::Error {
    invalid(match contents_of(der) {
        _ if is_pkcs_12(der) => PKCS_12.to_owned(),
        [0x06, ..] => format!("{PKCS_7} and `-inform DER`"),
        [0x02, ..] => "it contains a private key; certificate and key may be exchanged".to_owned(),
        // RFC 5958 §3: it begins with the identifier of an algorithm.
        [0x30, _, 0x06, ..] => ENCRYPTED.to_owned(),
        _ if x509_parser::parse_x509_certificate(der).is_ok() => {
            "it contains a certificate; certificate and key may be exchanged".to_owned()
        }
        _ => "its DER encoding is truncated or damaged; copy it again".to_owned(),
    })
}

/// The text of a file, with each marker on a line of its own. The parser would skip a section without an error if its marker is
/// indented, or follows a byte order mark or the previous section in the same line, as after `cat`.
fn tidy(file: &[u8]) -> io::Result<String> {
    let bytes = text::read_bytes(file, SMALL_BYTES_MAX)?;
    // Comments between sections may have any encoding. JSON and environment files escape line ends.
    let text = String::from_utf8_lossy(&bytes)
        .replace([MARK, '\0'], "")
        .replace("\\r", "\n")
        .replace("\\n", "\n");
    let mut tidy = String::new();
    for line in text.split(['\r', '\n']) {
        let line = line.trim().trim_matches(['"', '\'']);
        if !line.starts_with(DASHES) {
            tidy.extend([line, "\n"]);
            continue;
        }
        for piece in line.split(DASHES) {
            match piece.starts_with("BEGIN ") || piece.starts_with("END ") {
                true => tidy.extend([DASHES, piece, DASHES, "\n"]),
                false => tidy.extend([piece.trim(), "\n"]),
            }
        }
    }
    Ok(tidy)
}

fn explain(error: &pem::Error, text: &str) -> io::Error {
    match error {
        _ if text.trim().is_empty() => invalid("it is empty"),
        pem::Error::NoItemsFound => {
            let found = OTHER_CONTENTS.iter().find(|(sign, _)| text.contains(sign));
            invalid(found.map_or("", |(_, reason)| reason))
        }
        pem::Error::MissingSectionEnd { .. } => invalid("it is truncated before its line -----END; copy it again"),
        pem::Error::Base64Decode(_) => invalid("the text between BEGIN and END is not base64; copy it again"),
        error => invalid(error.to_string()),
    }
}
