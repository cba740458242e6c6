//! Replaces outdated password hashes after a login: imported ones, and slow ones of generated passwords. The client does not wait for
//! that, so a fleet connects as fast as before its move.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::command::Rehash;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::Rules;
use crate::password::Passwords;
use crate::password_hash::HashKind;

/// Hashes in one command.
const BATCH: usize = 64;

/// The right passwords of users with an outdated hash, by user.
#[derive(Default)]
pub(crate) struct RehashQueue {
    waiting: Mutex<BTreeMap<Arc<str>, Verified>>,
    added: Notify,
}

struct Verified {
    hash: Arc<str>,
    password: Vec<u8>,
}

impl RehashQueue {
    /// Notes a login, if its hash is outdated.
    pub(crate) fn add(&self, name: &Arc<str>, hash: &Arc<str>, password: &[u8]) {
        if !HashKind::of(password).supersedes(hash) {
            return;
        }
        let verified = Verified {
            hash: Arc::clone(hash),
            password: password.to_vec(),
        };
        self.waiting.lock().insert(Arc::clone(name), verified);
        self.added.notify_one();
    }

    /// Waits for passwords, and hashes some of them.
    pub(crate) async fn next(&self, rules: &Rules, passwords: &Passwords) -> Vec<Rehash> {
        let mut batch = Vec::<Rehash>::new();
        while batch.len() < BATCH {
            let Some((name, Verified { hash, password })) = self.waiting.lock().pop_first() else {
                if !batch.is_empty() {
                    break;
                }
                self.added.notified().await;
                continue;
            };
            let kind = HashKind::of(&password);
            let user = rules.directory().user(&name).cloned();
            if let Some(user) = user.filter(|user| user.password.as_ref() == Some(&hash))
                && batch.iter().all(|done| done.name != name)
                && let Some(hash) = passwords.rehash(&name, password, &hash, kind).await
            {
                batch.push(Rehash {
                    name,
                    revision: user.revision,
                    hash,
                });
            }
        }
        batch
    }
}
