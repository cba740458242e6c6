//! Reloads TLS configurations when their files change, without a restart: new connections use the new certificate, and
//! open connections keep theirs. Invalid files change nothing.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::sync::watch;

use super::clients::{ClientCertificates, ClientConfigs};
use super::files::Contents;
use super::peers::PeerConfigs;
use super::{TlsError, TlsFiles};
use crate::blocking;

/// Interval for checking the files. A change takes effect when two checks in a row find it, so that certificate and key
/// can be replaced one after the other.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

type Build<C> = dyn Fn(&TlsFiles, &Contents) -> Result<C, TlsError> + Send + Sync;

/// A configuration that is built from files, and rebuilt when they change.
pub struct Reloading<C> {
    files: TlsFiles,
    build: Box<Build<C>>,
    current: RwLock<Arc<C>>,
    /// The file contents from which `current` was built.
    used: RwLock<Contents>,
}

impl Reloading<ClientConfigs> {
    /// For the client listeners. Blocks.
    ///
    /// # Errors
    /// The files cannot be used.
    pub fn for_clients(files: TlsFiles, certificates: ClientCertificates) -> Result<Arc<Self>, TlsError> {
        Self::load(files, move |files, contents| {
            ClientConfigs::build(files, contents, certificates)
        })
    }
}

impl Reloading<PeerConfigs> {
    /// For the peer port and for connections to other nodes. Blocks.
    ///
    /// # Errors
    /// The files cannot be used.
    pub fn for_peers(files: TlsFiles) -> Result<Arc<Self>, TlsError> {
        Self::load(files, PeerConfigs::build)
    }
}

impl<C: Send + Sync + 'static> Reloading<C> {
    fn load(
        files: TlsFiles,
        build: impl Fn(&TlsFiles, &Contents) -> Result<C, TlsError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, TlsError> {
        let contents = files.read()?;
        let current = Arc::new(build(&files, &contents)?);
        Ok(Arc::new(Self {
            files,
            build: Box::new(build),
            current: RwLock::new(current),
            used: RwLock::new(contents),
        }))
    }

    /// The configuration for new connections.
    pub fn current(&self) -> Arc<C> {
        Arc::clone(&self.current.read())
    }

    /// Reloads the files when they change; checks them at once when `asked` changes.
    pub async fn follow(self: Arc<Self>, mut asked: watch::Receiver<()>) {
        let mut last = FileCheck::default();
        loop {
            let is_requested = tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => false,
                Ok(()) = asked.changed() => true,
            };
            let this = Arc::clone(&self);
            last = blocking::run(move || this.check(&last, is_requested)).await;
        }
    }

    fn check(&self, last: &FileCheck, is_requested: bool) -> FileCheck {
        let found = self.files.read();
        let is_used = found.as_ref().is_ok_and(|contents| *contents == *self.used.read());
        let is_new = match (&found, &last.contents) {
            (Ok(found), Some(last)) => found != last,
            (Err(error), None) => error.to_string() != last.error,
            _ => true,
        };
        let check = FileCheck {
            error: found.as_ref().err().map(ToString::to_string).unwrap_or_default(),
            contents: found.as_ref().ok().cloned(),
            is_judged: true,
        };
        if is_used {
            if is_requested {
                tracing::info!(certificate = %self.files.certificate.display(), "certificate unchanged");
            }
            return check;
        }
        if !is_requested && (is_new || last.is_judged) {
            return FileCheck {
                is_judged: last.is_judged && !is_new,
                ..check
            };
        }
        match found.and_then(|contents| Ok(((self.build)(&self.files, &contents)?, contents))) {
            Ok((built, contents)) => {
                *self.current.write() = Arc::new(built);
                *self.used.write() = contents;
                tracing::info!(
                    certificate = %self.files.certificate.display(),
                    "certificate reloaded: new connections use it"
                );
            }
            Err(error) => tracing::error!(%error, "cannot use the new certificate; keeping the old one"),
        }
        check
    }
}

/// The result of the last check.
#[derive(Default)]
struct FileCheck {
    contents: Option<Contents>,
    error: String,
    /// It was accepted or refused, and is ignored until it changes.
    is_judged: bool,
}
