//! Certificates for servers, clients and nodes, issued by an authority of one's own: a folder with `ca.crt` and `ca.key`.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use banyan_runtime::files::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};

const CA_CERTIFICATE: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
const CA_DAYS: u64 = 3_650;
const DAY_S: u64 = 24 * 3_600;

/// Why a certificate could not be made.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file could not be read or written.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// A name is not valid, or the key of the authority is damaged.
    #[error("{0}")]
    Invalid(#[from] rcgen::Error),
}

/// What a certificate proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// That a server has these names.
    Server,
    /// Who a client is.
    Client,
    /// That its holder is a node of the cluster.
    Node,
}

impl Purpose {
    fn usages(self) -> Vec<ExtendedKeyUsagePurpose> {
        match self {
            Self::Server => vec![ExtendedKeyUsagePurpose::ServerAuth],
            Self::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
            Self::Node => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        }
    }
}

/// Issues certificates.
pub struct Authority {
    folder: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates an authority in `folder`, which may not have one yet. `now` is the time since the epoch.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn create(folder: &Path, now: Duration) -> Result<Self, CertificateError> {
        fs::create_dir_all(folder).map_err(failed(folder))?;
        let key = KeyPair::generate()?;
        write_new(&folder.join(CA_KEY), 0o600, &key.serialize_pem())?;
        let params = with_validity(params_of(&key), now, CA_DAYS);
        write_new(&folder.join(CA_CERTIFICATE), 0o644, &params.self_signed(&key)?.pem())?;
        Ok(Self {
            folder: folder.to_owned(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Opens the authority in `folder`.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn open(folder: &Path) -> Result<Self, CertificateError> {
        let path = folder.join(CA_KEY);
        let key = pem::read(&path).and_then(|file| pem::private_key(&file));
        let key = KeyPair::try_from(&key.map_err(failed(&path))?)?;
        Ok(Self {
            folder: folder.to_owned(),
            issuer: Issuer::new(params_of(&key), key),
        })
    }

    /// The file with its own certificate.
    #[must_use]
    pub fn certificate(&self) -> PathBuf {
        self.folder.join(CA_CERTIFICATE)
    }

    /// Issues a certificate for `name`, valid for `days`. A server's or node's also has the host names and addresses in `hosts`.
    /// Writes `FILE.crt` and `FILE.key` beside the authority, and returns their paths.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn issue(
        &self,
        purpose: Purpose,
        name: &str,
        hosts: &[String],
        days: u64,
        now: Duration,
    ) -> Result<(PathBuf, PathBuf), CertificateError> {
        let mut params = with_validity(CertificateParams::new(hosts)?, now, days);
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = purpose.usages();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        let is_plain = |character: char| character.is_alphanumeric() || "-_.@".contains(character);
        let file: String = name
            .chars()
            .map(|character| if is_plain(character) { character } else { '_' })
            .collect();
        let paths = (
            self.folder.join(format!("{file}.crt")),
            self.folder.join(format!("{file}.key")),
        );
        write_new(&paths.1, 0o600, &key.serialize_pem())?;
        write_new(&paths.0, 0o644, &certificate.pem())?;
        Ok(paths)
    }
}

/// The name follows from the key, so that the key alone suffices to open the authority.
fn params_of(key: &KeyPair) -> CertificateParams {
    let digest = ring::digest::digest(&ring::digest::SHA256, key.public_key_raw());
    let number: String = digest
        .as_ref()
        .iter()
        .take(4)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, format!("Banyan CA {number}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn with_validity(mut params: CertificateParams, now: Duration, days: u64) -> CertificateParams {
    // A day earlier, for clocks that are behind.
    params.not_before = date_time_ymd(1970, 1, 1) + now.saturating_sub(Duration::from_secs(DAY_S));
    params.not_after = date_time_ymd(1970, 1, 1) + now + Duration::from_secs(days.saturating_mul(DAY_S));
    params
}

/// Writes a file with these permissions, and never replaces one.
fn write_new(path: &Path, mode: u32, text: &str) -> Result<(), CertificateError> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(failed(path))
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> CertificateError {
    let path = path.to_owned();
    move |error| CertificateError::File { path, error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_authority_issues_again_after_it_was_opened_and_replaces_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let now = Duration::from_secs(1_800_000_000);
        let authority = Authority::create(folder.path(), now).unwrap();
        let hosts = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let (certificate, _) = authority.issue(Purpose::Server, "a b", &hosts, 30, now).unwrap();
        assert!(certificate.ends_with("a_b.crt"));
        let again = Authority::open(folder.path()).unwrap();
        again.issue(Purpose::Node, "node-1", &hosts, 30, now).unwrap();
        assert!(again.issue(Purpose::Node, "node-1", &hosts, 30, now).is_err());
        assert!(Authority::create(folder.path(), now).is_err());
    }
}
