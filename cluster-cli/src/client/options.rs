//! How to reach the nodes, and as whom.

use std::path::{Path, PathBuf};

use banyan_runtime::files::text::MARK;
use banyan_runtime::files::{pem, secret};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::error::CliError;
use crate::{ask, complain};

/// Options of every command.
#[derive(Debug, Default, Args)]
pub(crate) struct ClientOptions {
    /// HTTP address of a node
    ///
    /// A proxy may have a path. Can be repeated: if a node is unreachable, the next one is tried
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
    #[arg(long, global = true, hide_short_help = true, value_name = "FILE")]
    pub(super) token_file: Option<PathBuf>,
    /// User to log in as
    ///
    /// Asks for the password, or reads it as the first line of standard input. Wins over tokens
    #[arg(long, global = true, value_name = "USER")]
    pub(super) login: Option<String>,
    /// File that contains the password of --login
    #[arg(long, global = true, hide_short_help = true, value_name = "FILE", requires = "login")]
    pub(super) login_file: Option<PathBuf>,
    /// Certificates of the authority that nodes are trusted by, in PEM; by default those of the system
    #[arg(long, global = true, hide_short_help = true, value_name = "FILE", env = "BANYAN_CA")]
    pub(super) ca: Option<PathBuf>,
    /// Certificate to show to nodes, in PEM
    #[arg(
        long,
        global = true,
        hide_short_help = true,
        value_name = "FILE",
        env = "BANYAN_CLIENT_CERT",
        requires = "client_key"
    )]
    pub(super) client_cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(
        long,
        global = true,
        hide_short_help = true,
        value_name = "FILE",
        env = "BANYAN_CLIENT_KEY",
        requires = "client_cert"
    )]
    pub(super) client_key: Option<PathBuf>,
}

impl ClientOptions {
    /// The values of the header `Authorization`, in the order in which they are tried.
    pub(super) fn authorizations(&self) -> Result<Vec<String>, CliError> {
        if let Some(user) = &self.login {
            let marked = match &self.login_file {
                Some(path) => secret::password_in(path).map_err(refused(path, "--login-file"))?,
                None => ask::marked_password(&format!("Password of {user}"))?,
            };
            // Version 0.2 has stored the byte order mark of a file as part of its password.
            let mut passwords = vec![marked.trim_start_matches(MARK), &marked];
            passwords.dedup();
            return Ok(passwords.into_iter().map(|password| basic(user, password)).collect());
        }
        let token = match &self.token_file {
            Some(path) => Some(secret::token_in(path).map_err(refused(path, "--token-file"))?),
            None => self.token.clone(),
        };
        let bearer = |token: String| format!("Bearer {}", token.trim_start_matches(MARK).trim());
        Ok(token.map(bearer).into_iter().collect())
    }

    pub(super) fn tls(&self) -> Result<TlsConfig, CliError> {
        let roots = match &self.ca {
            Some(path) => RootCerts::new_with_certs(&certificates(path, "--ca")?),
            None => RootCerts::PlatformVerifier,
        };
        let own = match (&self.client_cert, &self.client_key) {
            (Some(chain), Some(key)) => Some(client_certificate(&certificates(chain, "--client-cert")?, key)?),
            _ => None,
        };
        Ok(TlsConfig::builder()
            .root_certs(roots)
            .client_cert(own)
            .unversioned_rustls_crypto_provider(banyan_runtime::net::tls::provider())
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
    let address = address.split('/').next().unwrap_or(address);
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    let is_loopback = |address: std::net::IpAddr| address.is_loopback();
    host != "localhost" && !host.parse().is_ok_and(is_loopback)
}

fn refused(path: &Path, option: &str) -> impl FnOnce(std::io::Error) -> CliError {
    move |error| CliError::Usage(format!("{option} {}: {error}", path.display()))
}

fn certificates(path: &Path, option: &str) -> Result<Vec<Certificate<'static>>, CliError> {
    let certificates = pem::read(path).and_then(|file| pem::certificates(&file));
    let certificates = certificates.map_err(refused(path, option))?;
    Ok(certificates
        .iter()
        .map(|der| Certificate::from_der(der).to_owned())
        .collect())
}

fn client_certificate(chain: &[Certificate<'static>], path: &Path) -> Result<ClientCert, CliError> {
    let read = || {
        let key = pem::private_key(&pem::read(path)?)?;
        // ureq panics at a key that it cannot use.
        let ders = chain
            .iter()
            .map(|certificate| certificate.der().to_vec().into())
            .collect();
        CertifiedKey::from_der(ders, key.clone_key(), &banyan_runtime::net::tls::provider())
            .map_err(|error| std::io::Error::other(format!("it cannot be used with --client-cert: {error}")))?;
        // ureq takes a key only in PEM: it does not export the type that its other constructor needs.
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        let body = BASE64_STANDARD.encode(key.secret_der());
        let text = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
        PrivateKey::from_pem(text.as_bytes()).map_err(std::io::Error::other)
    };
    let key = read().map_err(refused(path, "--client-key"))?;
    Ok(ClientCert::new_with_certs(chain, key))
}

/// The `Authorization` of a login with a password.
pub(super) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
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
            "http://localhost/banyan",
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
            error.starts_with("--ca ") && error.contains("no line that begins with -----BEGIN"),
            "{error}"
        );
    }
}
