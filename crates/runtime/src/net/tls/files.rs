//! Reading certificates and keys from files.

use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::TlsError;
use super::validity::Validity;
use crate::files::pem;

/// Permissions of users who are neither the file's owner nor in its group.
const OTHERS: u32 = 0o007;

/// Paths of the files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, followed by the intermediate certificates.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The CAs that sign the certificates of the other side.
    pub ca: Option<PathBuf>,
}

/// The contents of the files at one moment.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    ca: Option<Vec<u8>>,
}

impl Contents {
    pub(super) fn validities(&self, certificate_setting: &'static str, ca_setting: &'static str) -> Vec<Validity> {
        let of_ca = self.ca.iter().flat_map(|file| Validity::of_file(ca_setting, file));
        of_ca
            .chain(Validity::of_file(certificate_setting, &self.certificate))
            .collect()
    }
}

impl TlsFiles {
    /// Reads the files. Blocks.
    pub(super) fn read(&self) -> Result<Contents, TlsError> {
        Ok(Contents {
            certificate: read(&self.certificate, false)?,
            key: read(&self.key, true)?,
            ca: self.ca.as_deref().map(|path| read(path, false)).transpose()?,
        })
    }

    /// The certificate and the intermediate certificates.
    pub(super) fn chain(&self, contents: &Contents) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        certificates(&self.certificate, &contents.certificate)
    }

    /// The private key.
    pub(super) fn key(&self, contents: &Contents) -> Result<PrivateKeyDer<'static>, TlsError> {
        pem::private_key(&contents.key).map_err(|error| TlsError::Content {
            path: self.key.clone(),
            expected: "private key",
            because: format!(": {error}"),
        })
    }

    /// The CA certificates; empty if no file was given.
    pub(super) fn roots(&self, contents: &Contents) -> Result<RootCertStore, TlsError> {
        match (&self.ca, &contents.ca) {
            (Some(path), Some(file)) => authorities(path, file),
            _ => Ok(RootCertStore::empty()),
        }
    }
}

/// The CA certificates in `file`, the contents of `path`.
pub(super) fn authorities(path: &Path, file: &[u8]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path, file)? {
        roots.add(certificate).map_err(|error| TlsError::Content {
            path: path.to_path_buf(),
            expected: "CA certificate",
            because: format!(": {error}"),
        })?;
    }
    Ok(roots)
}

pub(super) fn read(path: &Path, is_secret: bool) -> Result<Vec<u8>, TlsError> {
    let failed = |error| TlsError::Read {
        path: path.to_path_buf(),
        error,
    };
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if !metadata.is_file() {
        return Err(failed(io::Error::other("it is not a regular file")));
    }
    if is_secret && metadata.permissions().mode() & OTHERS != 0 {
        return Err(TlsError::Permissions {
            path: path.to_path_buf(),
        });
    }
    pem::read_from(file).map_err(failed)
}

pub(super) fn certificates(path: &Path, file: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    pem::certificates(file).map_err(|error| TlsError::Content {
        path: path.to_path_buf(),
        expected: "certificate",
        because: format!(": {error}"),
    })
}
