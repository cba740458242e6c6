//! TLS towards the other side of a job.

use std::path::Path;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls_platform_verifier::BuilderVerifierExt;
use tokio_rustls::TlsConnector;

use super::{TlsError, files, provider};

/// Trusts the authorities in the file `ca`, or else those of the system. Blocks.
///
/// # Errors
/// They cannot be read.
pub fn connector(ca: Option<&Path>) -> Result<TlsConnector, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(TlsError::System)?;
    let builder = match ca {
        Some(path) => builder.with_root_certificates(files::authorities(path, &files::read(path, false)?)?),
        None => builder.with_platform_verifier().map_err(TlsError::System)?,
    };
    Ok(Arc::new(builder.with_no_client_auth()).into())
}
