//! The changes of the rules that concern one client.

use std::sync::atomic::{AtomicU64, Ordering};

use banyan_core::security::{AccountHash, Directory};

use super::{Access, Principal};

/// The last result of [`Access::revision`], which every delivery reads.
#[derive(Debug, Default)]
pub(super) struct SeenRevision {
    /// The revision of all rules for which `own` was determined. It is written after `own`.
    latest: AtomicU64,
    own: AtomicU64,
}

impl SeenRevision {
    /// Makes the next call determine the revision again.
    pub(super) fn reset(&self) {
        self.latest.store(0, Ordering::Release);
    }
}

impl Access {
    /// The hashes of its user and its token.
    #[must_use]
    pub fn accounts(&self) -> [AccountHash; 2] {
        match &*self.principal.read() {
            Principal::User(proved) => AccountHash::of_client(Some(&proved.credential)),
            _ => AccountHash::of_client(None),
        }
    }

    /// Revision since which its rights are the same, whether the rules apply or not.
    pub(super) fn revision_in(&self, directory: &Directory) -> u64 {
        directory.rights_changes().of_client(self.accounts())
    }

    /// Revision since which its rights are the same, while the rules apply; otherwise 0.
    #[must_use]
    pub fn revision(&self) -> u64 {
        let Some(rules) = &self.rules else { return 0 };
        let (latest, seen) = (rules.revision(), &self.seen);
        if latest == 0 {
            return 0;
        }
        if seen.latest.load(Ordering::Acquire) < latest {
            seen.own
                .fetch_max(self.revision_in(&rules.directory()), Ordering::Relaxed);
            seen.latest.fetch_max(latest, Ordering::Release);
        }
        seen.own.load(Ordering::Relaxed)
    }

    /// Whether the state at `revision` may have values of a removed tenant that had the name of its own.
    #[must_use]
    pub fn predates_tenant(&self, revision: u64) -> bool {
        self.tenant_removed_at().is_some_and(|removed_at| revision < removed_at)
    }

    /// Waits until its rights may differ from those at `revision`, or the mode has changed. Returns the revision of that change.
    pub async fn changed_after(&self, revision: u64) -> u64 {
        let Some(rules) = &self.rules else {
            return std::future::pending().await;
        };
        loop {
            // Before the comparison, so that no signal is missed.
            let [of_user, of_token] = self.accounts().map(|account| rules.signal_of(account).notified());
            let changed = self.revision_in(&rules.directory());
            if changed > revision {
                return changed;
            }
            tokio::select! {
                biased;
                () = of_user => {}
                () = of_token => {}
            }
        }
    }
}
