//! The password that a request sets: its hash, and whether the user has had it before.

use std::sync::Arc;

use banyan_core::security::User;
use banyan_runtime::blocking;
use banyan_runtime::random::Random;

use crate::Passwords;
use crate::password_cache::Check;
use crate::password_hash::{HashKind, Salt, descends_from, matches, stands_for};

/// A password in a request.
pub enum NewPassword {
    /// The password itself.
    Text(String),
    /// A [usable](crate::is_usable_hash) hash of Mosquitto.
    Imported(Arc<str>),
}

/// The hashes of one user's new password.
pub struct Succession<'a> {
    /// The checks of this node.
    pub passwords: &'a Passwords,
    /// The name of the user.
    pub name: &'a str,
    /// The user before the request.
    pub user: Option<&'a User>,
    /// The password that the request sets.
    pub password: &'a NewPassword,
}

impl Succession<'_> {
    /// Whether the user has the password now.
    pub async fn is_current(&self) -> bool {
        self.current_if_same().await.is_some()
    }

    /// Whether the user has had the password before, and has another one or none now.
    pub async fn is_replaced(&self) -> bool {
        let former = self.user.map_or(&[][..], |user| &user.former_passwords);
        if former.is_empty() || self.current_if_same().await.is_some() {
            return false;
        }
        for hash in former {
            let descends = matches!(self.password, NewPassword::Imported(imported) if descends_from(hash, imported));
            if descends || self.has_hash(hash).await {
                return true;
            }
        }
        false
    }

    /// The hash to store.
    ///
    /// It continues the [series](banyan_core::security::password_series) of the current one if `keeps_connections`. The same password
    /// keeps its hash, or at least its series: tools that set all users at each run must not disconnect their clients.
    pub async fn hash(&self, keeps_connections: bool, random: &dyn Random) -> Arc<str> {
        let same = self.current_if_same().await;
        let text = match self.password {
            NewPassword::Imported(imported) => return Arc::clone(same.unwrap_or(imported)),
            NewPassword::Text(text) => text.as_bytes(),
        };
        let kind = HashKind::of(text);
        let salt = match (same, self.current()) {
            (Some(same), _) if !kind.supersedes(same) => return self.checked(text, Arc::clone(same)),
            (Some(same), _) => Salt::superseding(same),
            (None, Some(current)) if keeps_connections => Salt::continuing(current, random),
            (None, _) => None,
        };
        let (salt, password) = (salt.unwrap_or_else(|| Salt::new(random)), text.to_vec());
        match kind {
            HashKind::Fast => kind.hash(text, &salt),
            HashKind::Slow => self.checked(text, blocking::compute(move || kind.hash(&password, &salt)).await),
        }
    }

    /// Spares the first login its slow hash, if this node stores its checks. Otherwise a user that never logs in stays out of the
    /// cache, whose entries are quick to guess.
    fn checked(&self, password: &[u8], hash: Arc<str>) -> Arc<str> {
        let cache = self.passwords.cache();
        if cache.has_key() && !User::is_fast_hash(&hash) {
            cache.note(Check::new(self.name, password, &hash), true);
        }
        hash
    }

    fn current(&self) -> Option<&Arc<str>> {
        self.user?.password.as_ref()
    }

    async fn current_if_same(&self) -> Option<&Arc<str>> {
        let current = self.current()?;
        self.has_hash(current).await.then_some(current)
    }

    async fn has_hash(&self, hash: &Arc<str>) -> bool {
        let text = match self.password {
            NewPassword::Imported(imported) => return stands_for(hash, imported),
            NewPassword::Text(text) if User::is_fast_hash(hash) => return matches(text.as_bytes(), hash),
            NewPassword::Text(text) => text.clone(),
        };
        if let Some(verdict) = self.passwords.cache().get(Check::new(self.name, text.as_bytes(), hash)) {
            return verdict;
        }
        let hash = Arc::clone(hash);
        blocking::compute(move || matches(text.as_bytes(), &hash)).await
    }
}
