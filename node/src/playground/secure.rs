//! `--secure`: certificates, an administrator, and rules that apply.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::files::{private, secret};
use banyan_runtime::random::SystemRandom;
use banyan_security::certificates::{Authority, Purpose};
use banyan_security::recovery;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use tokio::time::Instant;

use super::PlaygroundError;
use super::child::status_of;
use super::plan::PlaygroundPlan;

/// The user that the playground creates.
pub(super) const ADMIN: &str = "admin";
const CERTIFICATE_DAYS: u64 = 365;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Files for TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Certificates {
    pub(super) ca: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl Certificates {
    /// Those in `dir`, which are made at the first start.
    pub(super) fn prepare(dir: &Path) -> Result<Self, PlaygroundError> {
        let folder = dir.join("certificates");
        let files = Self {
            ca: folder.join("ca.crt"),
            certificate: folder.join("localhost.crt"),
            key: folder.join("localhost.key"),
        };
        if !files.certificate.exists() {
            let now = Duration::from_micros(SystemClock.now_us());
            let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
            let made = Authority::create(&folder, now)
                .and_then(|authority| authority.issue(Purpose::Server, "localhost", &hosts, CERTIFICATE_DAYS, now));
            made.map_err(|error| PlaygroundError::Usage(error.to_string()))?;
        }
        Ok(files)
    }
}

pub(super) fn password_file(dir: &Path) -> PathBuf {
    dir.join("admin-password")
}

/// The password of the administrator, if the rules of this playground apply.
pub(super) fn kept_password(dir: &Path) -> Option<String> {
    secret::line_in(&password_file(dir)).ok()
}

/// The header line that authenticates an HTTP request as the administrator.
pub(super) fn authorization_header(password: &str) -> String {
    let credentials = BASE64_STANDARD.encode(format!("{ADMIN}:{password}"));
    format!("Authorization: Basic {credentials}\r\n")
}

/// Creates the administrator and lets the rules apply. Keeps its password in a file.
pub(super) async fn enforce(plan: &PlaygroundPlan) -> Result<(), PlaygroundError> {
    let failed = |error: io::Error| PlaygroundError::File {
        path: plan.dir.clone(),
        error: error.to_string(),
    };
    let Some(node) = plan.nodes.first() else {
        return Err(PlaygroundError::AllEnded);
    };
    let password = match kept_password(&plan.dir) {
        Some(password) => password,
        None => recovery::request(&node.data_dir, ADMIN, SystemClock.now_us(), &SystemRandom).map_err(failed)?,
    };
    let login = authorization_header(&password);
    let body = "{\"mode\":\"enforce\"}";
    let request = format!(
        "PUT /v1/security HTTP/1.0\r\nHost: 127.0.0.1\r\n{login}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let deadline = Instant::now() + TIMEOUT;
    while !matches!(status_of(node.http_port, &request).await, Ok(200)) {
        if Instant::now() >= deadline {
            return Err(PlaygroundError::NotReady { dir: plan.dir.clone() });
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    private::create(&password_file(&plan.dir))
        .and_then(|mut file| file.write_all(password.as_bytes()))
        .map_err(failed)
}
