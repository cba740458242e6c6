//! How to reach the nodes, and as whom.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};

use crate::error::CliError;
use crate::{ask, complain};

/// Options of every command.
#[derive(Debug, Default, Args)]
pub(crate) struct ClientOptions {
    /// HTTP address of a node; can be repeated: if a node is unreachable, the next one is tried
    #[arg(
        long = "endpoint",
        global = true,
        value_name = "URL",
        env = "BANYAN_ENDPOINT",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8080"
    )]
    pub(crate) endpoints: Vec<String>,
    /// Token for authentication
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        env = "BANYAN_TOKEN",
        hide_env_values = true
    )]
    pub(super) token: Option<String>,
    /// File that contains the token; wins over --token
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) token_file: Option<PathBuf>,
    /// User to log in as; asks for the password, or reads it as the first line of standard input. Wins over tokens
    #[arg(long, global = true, value_name = "USER")]
    pub(super) login: Option<String>,
    /// Certificates of the authority that nodes are trusted by, in PEM; by default those of the system
    #[arg(long, global = true, value_name = "FILE", env = "BANYAN_CA")]
    pub(super) ca: Option<PathBuf>,
    /// Certificate to show to nodes, in PEM
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "BANYAN_CLIENT_CERT",
        requires = "client_key"
    )]
    pub(super) client_cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "BANYAN_CLIENT_KEY",
        requires = "client_cert"
    )]
    pub(super) client_key: Option<PathBuf>,
}

impl ClientOptions {
    /// The header `Authorization`.
    pub(super) fn authorization(&self) -> Result<Option<String>, CliError> {
        if let Some(user) = &self.login {
            let password = ask::password(&format!("Password of {user}"))?;
            let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
            return Ok(Some(format!("Basic {credentials}")));
        }
        let token = match &self.token_file {
            Some(path) => Some(String::from_utf8_lossy(&read(path, "--token-file")?).trim().to_owned()),
            None => self.token.clone(),
        };
        Ok(token.map(|token| format!("Bearer {token}")))
    }

    pub(super) fn tls(&self) -> Result<TlsConfig, CliError> {
        let roots = match &self.ca {
            Some(path) => RootCerts::new_with_certs(&certificates(path, "--ca")?),
            None => RootCerts::PlatformVerifier,
        };
        let own = match (&self.client_cert, &self.client_key) {
            (Some(chain), Some(key)) => {
                let chain = certificates(chain, "--client-cert")?;
                Some(ClientCert::new_with_certs(&chain, private_key(key)?))
            }
            _ => None,
        };
        Ok(TlsConfig::builder()
            .root_certs(roots)
            .client_cert(own)
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .build())
    }
}

/// Warns if credentials would be readable on their way.
pub(super) fn warn_if_exposed(endpoints: &[String]) {
    if let Some(exposed) = endpoints.iter().find(|endpoint| is_exposed(endpoint)) {
        complain(&format_args!(
            "warning: {exposed} receives your credentials unencrypted; use https:// if the node offers it"
        ));
    }
}

/// Whether the network can read what is sent to `endpoint`.
pub(crate) fn is_exposed(endpoint: &str) -> bool {
    let Some(address) = endpoint.strip_prefix("http://") else {
        return false;
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    let is_loopback = |address: std::net::IpAddr| address.is_loopback();
    host != "localhost" && !host.parse().is_ok_and(is_loopback)
}

fn read(path: &Path, option: &str) -> Result<Vec<u8>, CliError> {
    std::fs::read(path).map_err(|error| CliError::Usage(format!("{option} {}: {error}", path.display())))
}

fn certificates(path: &Path, option: &str) -> Result<Vec<Certificate<'static>>, CliError> {
    let pem = read(path, option)?;
    let certificates = parse_pem(&pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(Ok(certificate)),
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    });
    let certificates: Result<Vec<_>, _> = certificates.collect();
    match certificates {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(CliError::Usage(format!(
            "{option} {}: it contains no certificate in PEM",
            path.display()
        ))),
        Err(error) => Err(CliError::Usage(format!("{option} {}: {error}", path.display()))),
    }
}

fn private_key(path: &Path) -> Result<PrivateKey<'static>, CliError> {
    let pem = read(path, "--client-key")?;
    PrivateKey::from_pem(&pem).map_err(|error| CliError::Usage(format!("--client-key {}: {error}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_readable_only_beyond_this_machine() {
        for safe in [
            "http://127.0.0.1:8080",
            "http://[::1]:8080",
            "http://localhost",
            "https://node:8080",
        ] {
            assert!(!is_exposed(safe), "{safe}");
        }
        for exposed in ["http://node:8080", "http://10.0.0.1", "http://[2001:db8::1]:8080"] {
            assert!(is_exposed(exposed), "{exposed}");
        }
    }

    #[test]
    fn wrong_files_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ca.pem");
        std::fs::write(&path, "no certificate").unwrap();
        let options = ClientOptions {
            ca: Some(path),
            ..ClientOptions::default()
        };
        let error = options.tls().unwrap_err().to_string();
        assert!(
            error.starts_with("--ca ") && error.ends_with("no certificate in PEM"),
            "{error}"
        );
    }
}
