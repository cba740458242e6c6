//! The revisions at which rights last changed, so that the change of one user or token concerns only its own clients.
//!
//! The change of a role, an issuer or a tenant makes all clients check their rights.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use xxhash_rust::xxh3::xxh3_64;

use super::Credential;

/// Stands for a user or a token. It is short, so that the record of changes has a bounded size: the few clients of another account with
/// the same hash only check their rights once too often.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountHash(pub u16);

impl AccountHash {
    /// The hash of the name of a user, or of the identifier of a token.
    #[must_use]
    pub fn of(name: &str) -> Self {
        Self(xxh3_64(name.as_bytes()) as u16)
    }

    /// The hashes of a client's user and token. Without a token, both are that of the user.
    #[must_use]
    pub fn of_client(credential: Option<&Credential>) -> [Self; 2] {
        let user = Self::of(credential.map_or("", |credential| &credential.user));
        let token = credential.and_then(|credential| credential.token.as_deref());
        [user, token.map_or(user, Self::of)]
    }
}

/// The last changes that concern existing credentials. Cheap to clone. After a start, the revisions can be later than necessary, so only
/// this node may use them.
#[derive(Debug, Clone, Default)]
pub struct RightsChanges {
    latest: u64,
    /// Revision of the last change that may concern any client, such as that of a role.
    of_all: u64,
    /// Revisions of the later changes of users and tokens.
    of_accounts: OrdMap<AccountHash, u64>,
}

impl RightsChanges {
    /// Revision since which the rights of all clients are the same.
    #[must_use]
    pub const fn latest(&self) -> u64 {
        self.latest
    }

    /// Revision since which the rights of the client with `accounts` are the same.
    #[must_use]
    pub fn of_client(&self, accounts: [AccountHash; 2]) -> u64 {
        let revisions = accounts.iter().filter_map(|account| self.of_accounts.get(account));
        revisions.copied().fold(self.of_all, u64::max)
    }

    /// The accounts that have changed since `former`; `None` if any client may be concerned.
    #[must_use]
    pub fn since(&self, former: &Self) -> Option<Vec<AccountHash>> {
        let changed = former.of_accounts.diff(&self.of_accounts).map(|item| match item {
            DiffItem::Add(account, _) | DiffItem::Remove(account, _) | DiffItem::Update { new: (account, _), .. } => {
                *account
            }
        });
        (self.of_all == former.of_all).then(|| changed.collect())
    }

    /// Records a change at `revision` of the user or token `name`; `None`: of anything else.
    pub(super) fn record(&mut self, name: Option<&str>, revision: u64) {
        self.latest = revision;
        match name {
            Some(name) => drop(self.of_accounts.insert(AccountHash::of(name), revision)),
            None => (self.of_all, self.of_accounts) = (revision, OrdMap::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn revision_of(changes: &RightsChanges, name: &str) -> u64 {
        changes.of_client([AccountHash::of(name); 2])
    }

    #[test]
    fn a_change_of_an_account_concerns_no_other() {
        let mut changes = RightsChanges::default();
        changes.record(None, 3);
        let former = changes.clone();
        changes.record(Some("ann"), 4);
        assert_eq!((revision_of(&changes, "ann"), revision_of(&changes, "bob")), (4, 3));
        assert_eq!(changes.since(&former), Some(vec![AccountHash::of("ann")]));
        changes.record(None, 5);
        assert_eq!((revision_of(&changes, "ann"), revision_of(&changes, "bob")), (5, 5));
        assert_eq!(changes.since(&former), None);
    }

    proptest! {
        #[test]
        fn since_finds_exactly_the_changed_accounts(
            before in prop::collection::vec(0..3_000_u32, 0..2_000),
            after in prop::collection::vec(0..3_000_u32, 0..50),
        ) {
            let mut changes = RightsChanges::default();
            before.iter().for_each(|name| changes.record(Some(&name.to_string()), 1));
            let former = changes.clone();
            after.iter().for_each(|name| changes.record(Some(&name.to_string()), 2));
            let expected = BTreeSet::from_iter(after.iter().map(|name| AccountHash::of(&name.to_string())));
            prop_assert_eq!(changes.since(&former), Some(Vec::from_iter(expected)));
        }
    }
}
