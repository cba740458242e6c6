//! TLS: rustls, with ring as its only provider of cryptography.
//!
//! | module | responsibility |
//! |---|---|
//! | `files` | reading certificates and keys from files |
//! | [`certificate`] | the verified certificate of a client |
//! | [`clients`] | configurations of the `mqtts` and `https` listeners |
//! | [`peers`] | mutual TLS between nodes |
//! | `refusal` | the causes of failed handshakes |
//! | [`reload`] | reloading configurations when their files change |
//! | [`remotes`] | the servers that jobs and sinks accept |
//! | [`validity`] | the ends of certificates |

pub mod certificate;
pub(super) mod claim;
pub mod clients;
mod files;
pub mod peers;
pub(super) mod refusal;
pub mod reload;
pub mod remotes;
pub mod validity;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::VerifierBuilderError;

pub use self::files::TlsFiles;

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read, or is not a regular file of a plausible size.
    #[error("cannot read {path}: {error}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// Other users of this machine can access the key.
    #[error(
        "all users of this machine can access {path}; run `chmod o-rwx {path}`, or in Kubernetes give the volume `defaultMode: 0440` and the pod an `fsGroup`"
    )]
    Permissions {
        /// The file.
        path: PathBuf,
    },
    /// A file does not contain the expected data.
    #[error("{path} contains no valid {expected}{because}")]
    Content {
        /// The file.
        path: PathBuf,
        /// The expected data.
        expected: &'static str,
        /// Details of the error, if any.
        because: String,
    },
    /// Certificate and key do not match, or their type is not supported.
    #[error("certificate and key cannot be used together: {0}")]
    Pair(rustls::Error),
    /// The authorities of the system cannot be read.
    #[error("the CA certificates of the system cannot be used: {0}")]
    System(rustls::Error),
    /// The CA cannot be used to verify certificates.
    #[error("the CA certificates cannot be used: {0}")]
    Verifier(#[from] VerifierBuilderError),
}

/// The only provider of cryptography.
#[must_use]
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but builds for every platform with only a C compiler"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
