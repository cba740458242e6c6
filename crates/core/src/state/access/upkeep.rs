//! Changes that nodes make by themselves. Only later logins depend on them, so they take no revision, and no connection notices them.

use std::sync::Arc;

use super::Access;
use crate::command::{Rehash, SecurityChange};
use crate::keyspace::security::SecurityRow;
use crate::security::{Directory, Issuer, Token, User, is_imported_hash};
use crate::state::Outcome;
use crate::state::rows::Rows;

impl Access {
    pub(super) fn keep_up(&mut self, rows: &mut Rows, changed: &[SecurityRow]) -> Outcome {
        let mut next = Directory::clone(&self.directory);
        for row in changed {
            rows.replace_row(row.key(), next.row(row), row.value());
            next.set_row(row);
        }
        self.directory = Arc::new(next);
        Outcome::SecurityChanged {
            revision: self.directory.revision(),
            revokes: false,
        }
    }
}

impl Directory {
    /// The rows that `change` writes; `None` if it is not such a change.
    pub(super) fn upkeep(&self, change: &SecurityChange, now_us: u64) -> Option<Vec<SecurityRow>> {
        match change {
            SecurityChange::UseTokens(ids) => Some(ids.iter().filter_map(|id| self.used(id, now_us)).collect()),
            SecurityChange::SetKeys { name, url, keys } => Some(Vec::from_iter(self.with_keys(name, url, keys))),
            SecurityChange::Rehash(users) => Some(users.iter().filter_map(|user| self.rehashed(user)).collect()),
            _ => None,
        }
    }

    fn used(&self, id: &Arc<str>, now_us: u64) -> Option<SecurityRow> {
        let token = Token {
            last_used_us: Some(now_us),
            ..Token::clone(self.token(id)?)
        };
        Some(SecurityRow::Token(Arc::clone(id), Some(Arc::new(token))))
    }

    fn with_keys(&self, name: &Arc<str>, url: &str, keys: &str) -> Option<SecurityRow> {
        let former = self
            .issuer(name)
            .filter(|issuer| issuer.keys_url.as_deref() == Some(url))?;
        let issuer = Issuer {
            keys: keys.to_owned(),
            ..Issuer::clone(former)
        };
        Some(SecurityRow::Issuer(Arc::clone(name), Some(Arc::new(issuer))))
    }

    fn rehashed(&self, Rehash { name, revision, hash }: &Rehash) -> Option<SecurityRow> {
        let is_outdated = |stored: &str| is_imported_hash(stored) || User::is_fast_hash(hash);
        let is_meant =
            |user: &&Arc<User>| user.revision == *revision && user.password.as_deref().is_some_and(is_outdated);
        let user = User {
            password: Some(Arc::clone(hash)),
            ..User::clone(self.user(name).filter(is_meant)?)
        };
        Some(SecurityRow::User(Arc::clone(name), Some(Arc::new(user))))
    }
}
