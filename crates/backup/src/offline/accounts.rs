//! What a restore does with users, roles, tokens and the mode of security.

use std::collections::VecDeque;
use std::sync::Arc;

use banyan_core::keyspace::security::{SecurityRow, SecuritySettings};
use banyan_core::keyspace::{KeyKind, Session};
use banyan_core::security::{ADMIN, Mode, User};
use banyan_security::hash_with_salt;
use bytes::Bytes;

use super::OfflineError;

/// What becomes of the accounts in the backup.
#[derive(Debug, Clone, Default)]
pub struct Accounts {
    /// Leave out all users, roles and tokens, and the mode. A subtree is always restored without them.
    pub are_dropped: bool,
    /// Begin with this password of the user `admin`, and with rules that apply.
    pub admin_password: Option<String>,
    /// The cluster may begin without rules, although that of the backup had some.
    pub may_be_open: bool,
}

/// Follows the rows of a backup, in their order.
pub(super) struct Review<'a> {
    accounts: &'a Accounts,
    are_taken: bool,
    /// The rows of the new administrator that were not written yet.
    added: VecDeque<(Bytes, Bytes)>,
    /// Number of users, roles and tokens that were taken.
    taken_count: u64,
}

impl<'a> Review<'a> {
    /// `salt` is the same for all members of the new cluster, so that they agree about the hash of the password.
    pub(super) fn new(accounts: &'a Accounts, are_taken: bool, salt: u128) -> Self {
        let administrator = accounts.admin_password.as_deref();
        Self {
            accounts,
            are_taken,
            added: administrator
                .map(|password| administrator_rows(password, salt))
                .unwrap_or_default(),
            taken_count: 0,
        }
    }

    /// The next added row, if it comes before the row `key`; without one, all that are left.
    pub(super) fn added_before(&mut self, key: Option<&Bytes>) -> Option<(Bytes, Bytes)> {
        let is_next = |(next, _): &(Bytes, Bytes)| key.is_none_or(|key| next < key);
        self.added.pop_front_if(|row| is_next(row))
    }

    /// Whether to restore a row of the backup, as far as accounts are concerned.
    pub(super) fn takes(&mut self, key: &Bytes, value: &Bytes) -> Result<bool, OfflineError> {
        if KeyKind::of_key(key) != Some(KeyKind::Security) {
            return Ok(true);
        }
        match SecurityRow::parse(key, value) {
            // It comes before everything large.
            Ok(SecurityRow::Settings(settings)) => self.check_mode(settings.mode)?,
            Ok(_) if self.are_taken => self.taken_count += 1,
            Ok(_) => {}
            Err(error) => return Err(OfflineError::Damaged(error.to_string())),
        }
        if self.are_taken && self.accounts.admin_password.is_some() {
            let text = "the snapshot has users of its own: leave them out with --drop-tokens, or keep them and omit \
                        --admin-password-file";
            return Err(OfflineError::Refused(text.to_owned()));
        }
        Ok(self.are_taken)
    }

    /// A session without the owner that it had, if that one is left out: otherwise no client could resume it.
    pub(super) fn adapted(&self, key: &Bytes, value: Bytes) -> Result<Bytes, OfflineError> {
        if self.are_taken || KeyKind::of_key(key) != Some(KeyKind::Session) {
            return Ok(value);
        }
        let session = Session::parse(key.slice(1..), &value);
        let mut session = session.map_err(|error| OfflineError::Damaged(error.to_string()))?;
        session.credential = None;
        Ok(session.encode())
    }

    /// The number of users, roles and tokens that were taken.
    pub(super) fn taken_count(&self) -> u64 {
        self.taken_count
    }

    /// Refuses to make a cluster with rules one that is open to everybody.
    fn check_mode(&self, former: Mode) -> Result<(), OfflineError> {
        let is_open = !self.are_taken && self.accounts.admin_password.is_none();
        if former != Mode::Open && is_open && !self.accounts.may_be_open {
            let text = "the new cluster would be open to everybody, because the rules of the snapshot are left out: name a file with \
                        the password of its administrator (--admin-password-file), or permit it (--open)";
            return Err(OfflineError::Refused(text.to_owned()));
        }
        Ok(())
    }
}

fn administrator_rows(password: &str, salt: u128) -> VecDeque<(Bytes, Bytes)> {
    /// That of the first change.
    const REVISION: u64 = 1;
    let user = User {
        roles: [ADMIN.into()].into(),
        password: Some(hash_with_salt(password, &salt.to_be_bytes())),
        created: REVISION,
        revision: REVISION,
        ..User::default()
    };
    let settings = SecuritySettings {
        mode: Mode::Enforce,
        revision: REVISION,
        revoked: REVISION,
    };
    let rows = [
        SecurityRow::Settings(settings),
        SecurityRow::User(ADMIN.into(), Some(Arc::new(user))),
    ];
    rows.iter().filter_map(|row| Some((row.key(), row.value()?))).collect()
}
