//! The connections of a node, by their identifiers and by their accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_core::security::AccountHash;

use crate::{ConnectionId, Outbox};

/// Invariant: `by_account` has exactly the hashes that are stored in `by_id`.
#[derive(Default)]
pub(crate) struct Connections {
    by_id: BTreeMap<ConnectionId, (Arc<Outbox>, [AccountHash; 2])>,
    by_account: BTreeSet<(AccountHash, ConnectionId)>,
}

impl Connections {
    pub(crate) fn insert(&mut self, outbox: &Arc<Outbox>) {
        let (id, accounts) = (outbox.id(), outbox.access().accounts());
        self.remove(id);
        self.by_account.extend(accounts.map(|account| (account, id)));
        self.by_id.insert(id, (Arc::clone(outbox), accounts));
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        for account in self.by_id.remove(&id).into_iter().flat_map(|(_, accounts)| accounts) {
            self.by_account.remove(&(account, id));
        }
    }

    pub(crate) fn get(&self, id: ConnectionId) -> Option<&Arc<Outbox>> {
        self.by_id.get(&id).map(|(outbox, _)| outbox)
    }

    pub(crate) fn count(&self) -> usize {
        self.by_id.len()
    }

    /// All connections: those from `first` on, then those before.
    pub(crate) fn starting_at(&self, first: ConnectionId) -> impl Iterator<Item = &Arc<Outbox>> {
        let entries = self.by_id.range(first..).chain(self.by_id.range(..first));
        entries.map(|(_, (outbox, _))| outbox)
    }

    pub(crate) fn of_account(&self, account: AccountHash) -> impl Iterator<Item = &Arc<Outbox>> {
        let entries = self.by_account.range((account, 0)..=(account, ConnectionId::MAX));
        entries.filter_map(|(_, id)| self.get(*id))
    }
}
