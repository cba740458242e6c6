//! The rules that this node has applied, and the rights that follow, compiled once for all clients that share them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_core::security::{AccountHash, Credential, Directory, Mode, Rights};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::rates::Debts;
use crate::{Refusal, Refusals};

/// Largest number of clients whose rights are kept. Beyond it all are compiled again when they are needed.
const COMPILED_MAX: usize = 10_000;
/// Number of signals for changed rights. Accounts share them, so a change also wakes this fraction of all other feeds.
const SIGNALS: usize = 4_096;

/// The rules as this node has applied them; cheap to clone.
#[derive(Clone)]
pub struct Rules(Arc<Inner>);

struct Inner {
    directory: watch::Receiver<Arc<Directory>>,
    revision: Arc<AtomicU64>,
    log_time_us: Box<dyn Fn() -> u64 + Send + Sync>,
    refusals: Refusals,
    debts: Debts<3>,
    connect_debts: Debts<1>,
    /// Each with the revision of its last change.
    compiled: Mutex<BTreeMap<Holder, (u64, Arc<Rights>)>>,
    signals: Box<[Notify]>,
}

/// Who has the rights: the credential, and the client identifier if rules may refer to it.
type Holder = (Option<Credential>, Option<String>);

impl Rules {
    /// Follows `directory`, and `revision`, its [`Directory::enforced_revision`]; `log_time_us` returns the current log time.
    #[must_use]
    pub fn new(
        directory: watch::Receiver<Arc<Directory>>,
        revision: Arc<AtomicU64>,
        log_time_us: impl Fn() -> u64 + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Inner {
            directory,
            revision,
            log_time_us: Box::new(log_time_us),
            refusals: Refusals::default(),
            debts: Debts::default(),
            connect_debts: Debts::default(),
            compiled: Mutex::default(),
            signals: (0..SIGNALS).map(|_| Notify::new()).collect(),
        }))
    }

    /// Users, roles, tokens and the mode.
    #[must_use]
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.0.directory.borrow())
    }

    /// Follows their changes.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<Arc<Directory>> {
        self.0.directory.clone()
    }

    /// Wakes the tasks that [wait](crate::Access::changed_after) for a change of one of `accounts`; `None`: all tasks.
    pub fn signal_change(&self, accounts: Option<&[AccountHash]>) {
        match accounts {
            Some(accounts) => accounts
                .iter()
                .for_each(|account| self.signal_of(*account).notify_waiters()),
            None => self.0.signals.iter().for_each(Notify::notify_waiters),
        }
    }

    pub(crate) fn signal_of(&self, AccountHash(hash): AccountHash) -> &Notify {
        &self.0.signals[usize::from(hash) % SIGNALS]
    }

    /// Whether the rules apply.
    #[must_use]
    pub fn are_enforced(&self) -> bool {
        self.revision() > 0
    }

    /// What they have refused on this node, or would have refused.
    #[must_use]
    pub fn refusals(&self) -> &Refusals {
        &self.0.refusals
    }

    /// Whether limits of roles apply or are observed.
    pub(crate) fn have_limits(&self) -> bool {
        let directory = self.0.directory.borrow();
        directory.has_limits() && directory.mode() != Mode::Open
    }

    pub(crate) fn debts(&self) -> &Debts<3> {
        &self.0.debts
    }

    /// Apart from the others, so that devices which return do not delay those that are connected.
    pub(crate) fn connect_debts(&self) -> &Debts<1> {
        &self.0.connect_debts
    }

    /// Counts the refusal of a login, which has an effect in every mode.
    pub(crate) fn refuse(&self, refusal: Refusal) {
        self.refusals().record(refusal, None, self.log_time_us(), true);
    }

    /// Counts the refusal of a client that has `credential`.
    pub(crate) fn refuse_client(&self, refusal: Refusal, credential: Option<&Credential>) {
        let party = credential.map(Credential::party);
        self.refusals()
            .record(refusal, party, self.log_time_us(), self.are_enforced());
    }

    /// Logs repeated refusals. To be called once a minute.
    pub fn summarize_refusals(&self) {
        self.refusals().summarize(self.log_time_us(), self.are_enforced());
    }

    /// The mode of the cluster.
    #[must_use]
    pub fn mode(&self) -> Mode {
        self.0.directory.borrow().mode()
    }

    /// Revision of the last change of existing rights, while the rules apply; otherwise 0.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.0.revision.load(Ordering::Acquire)
    }

    pub(crate) fn log_time_us(&self) -> u64 {
        (self.0.log_time_us)()
    }

    /// What a client may do with `credential`, or without one; `None` if it does not count any more.
    pub(crate) fn rights(&self, credential: Option<&Credential>, client_id: &str) -> Option<Arc<Rights>> {
        let directory = self.directory();
        let is_named = credential.is_some_and(|credential| directory.names_client(credential, client_id));
        let holder = (credential.cloned(), is_named.then(|| client_id.to_owned()));
        let revision = directory.rights_changes().of_client(AccountHash::of_client(credential));
        let mut compiled = self.0.compiled.lock();
        if let Some((_, rights)) = compiled.get(&holder).filter(|(known, _)| *known == revision) {
            return Some(Arc::clone(rights));
        }
        let rights = Arc::new(directory.rights(credential, client_id)?);
        if compiled.len() >= COMPILED_MAX {
            compiled.clear();
        }
        compiled.insert(holder, (revision, Arc::clone(&rights)));
        Some(rights)
    }
}

impl std::fmt::Debug for Rules {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Rules").field(&self.revision()).finish()
    }
}
