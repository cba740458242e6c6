//! The TLS configuration for `mqtts://`.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use banyan_runtime::files::pem;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use rustls_platform_verifier::BuilderVerifierExt;

use super::BrokerOptions;
use crate::error::CliError;

pub(super) fn config(options: &BrokerOptions) -> Result<Arc<ClientConfig>, CliError> {
    let failed = |error: rustls::Error| CliError::Failed(format!("cannot set up TLS: {error}"));
    let builder = ClientConfig::builder_with_provider(banyan_runtime::net::tls::provider());
    let builder = builder.with_safe_default_protocol_versions().map_err(failed)?;
    let builder = match &options.broker_ca {
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates(path)? {
                roots.add(certificate).map_err(|error| invalid(path, &error))?;
            }
            builder.with_root_certificates(roots)
        }
        None => builder.with_platform_verifier().map_err(failed)?,
    };
    Ok(Arc::new(match (&options.broker_cert, &options.broker_key) {
        (Some(chain), Some(path)) => {
            let key = pem::read(path).and_then(|file| pem::private_key(&file));
            let key = key.map_err(|error| invalid(path, &error))?;
            builder
                .with_client_auth_cert(certificates(chain)?, key)
                .map_err(|error| invalid(path, &error))?
        }
        _ => builder.with_no_client_auth(),
    }))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, CliError> {
    let certificates = pem::read(path).and_then(|file| pem::certificates(&file));
    certificates.map_err(|error| invalid(path, &error))
}

fn invalid(path: &Path, reason: &dyn Display) -> CliError {
    CliError::Usage(format!("{}: {reason}", path.display()))
}
