//! Sign-in tokens: short-lived tokens with the rights of the credential that requests them. They need no right, because
//! they permit nothing new; a page keeps one instead of a password.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::SecurityChange;
use banyan_core::security::{Bounds, ClusterRight, Credential, Directory, Rule, Token};
use tokio::time::Instant;

/// Largest number of them per credential, expired ones included, so that no user can fill the cluster's table of tokens.
const TOKENS_MAX: usize = 32;

/// Most sign-ins of a user at one node in a minute. The end of each token makes all nodes authorize their pending writes again.
const PER_MINUTE_MAX: usize = 60;

/// The sign-ins of the last minute at this node, oldest first.
#[derive(Debug, Default)]
pub struct RecentSignIns(VecDeque<(Instant, Arc<str>)>);

impl RecentSignIns {
    /// Counts a sign-in of `user`; false if it exceeds the limit.
    pub fn admit(&mut self, user: &Arc<str>, now: Instant) -> bool {
        while self
            .0
            .pop_front_if(|(at, _)| now >= *at + Duration::from_secs(60))
            .is_some()
        {}
        let is_admitted = self.0.iter().filter(|(_, other)| other == user).count() < PER_MINUTE_MAX;
        self.0.extend(is_admitted.then(|| (now, Arc::clone(user))));
        is_admitted
    }
}

/// Whether `credential` may request one. A token has at most one ancestor, and the users of an issuer have no account.
#[must_use]
pub fn is_open_to(directory: &Directory, credential: &Credential) -> bool {
    let is_original = |id: &str| directory.token(id).is_some_and(|token| !token.is_minted);
    credential.claims.is_none() && credential.token.as_deref().is_none_or(is_original)
}

/// A sign-in token of `credential` for the secret with `hash`.
#[must_use]
pub fn token(credential: &Credential, hash: [u8; 32], expires_at_us: u64) -> Token {
    Token {
        hash,
        user: Arc::clone(&credential.user),
        is_minted: true,
        parent: credential.token.clone(),
        // All rights of the user and the parent, whose bounds apply too.
        rules: vec![Rule::Cluster(ClusterRight::Admin.into())],
        bounds: Bounds::default(),
        expires_at_us: Some(expires_at_us),
        idle_us: None,
        last_used_us: None,
        note: Token::SIGN_IN_NOTE.to_owned(),
        created_at_us: 0,
        revision: 0,
    }
}

/// The identifier of the sign-in token with which `credential` was proved, if any.
#[must_use]
pub fn token_in_use<'a>(directory: &Directory, credential: &'a Credential) -> Option<&'a Arc<str>> {
    let id = credential.token.as_ref()?;
    directory.token(id)?.is_sign_in().then_some(id)
}

/// The sign-in tokens of `credential` that must be deleted to make room for another: the first to expire.
#[must_use]
pub fn surplus(directory: &Directory, credential: &Credential) -> Vec<Arc<str>> {
    let tokens = directory.tokens_made_with(&credential.user, credential.token.as_deref());
    let mut own: Vec<_> = tokens.filter(|(_, token)| token.is_sign_in()).collect();
    own.sort_by_key(|(_, token)| (token.expires_at_us, token.revision));
    own.truncate((own.len() + 1).saturating_sub(TOKENS_MAX));
    own.into_iter().map(|(id, _)| Arc::clone(id)).collect()
}

/// Whether `change` creates or deletes a sign-in token of `credential`.
pub(crate) fn permits(directory: &Directory, credential: &Credential, change: &SecurityChange) -> bool {
    match change {
        SecurityChange::AddToken { token: added, .. } => {
            let is_regular = |expires_at_us| *added == token(credential, added.hash, expires_at_us);
            is_open_to(directory, credential) && added.expires_at_us.is_some_and(is_regular)
        }
        SecurityChange::DeleteToken(id) => {
            token_in_use(directory, credential) == Some(id)
                || directory
                    .token(id)
                    .is_some_and(|token| is_requested_by(token, credential))
        }
        _ => false,
    }
}

fn is_requested_by(token: &Token, credential: &Credential) -> bool {
    token.is_sign_in() && token.user == credential.user && token.parent == credential.token
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sign_ins_are_limited_per_user_and_minute() {
        let (mut recent, now) = (RecentSignIns::default(), Instant::now());
        let (ana, ben) = ("ana".into(), "ben".into());
        assert_eq!((0..100).filter(|_| recent.admit(&ana, now)).count(), PER_MINUTE_MAX);
        assert!(recent.admit(&ben, now));
        assert!(recent.admit(&ana, now + Duration::from_secs(60)));
    }
}
