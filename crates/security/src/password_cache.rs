//! Cache of the results of password checks. Clients of a lost node come to the others all at once: their passwords would take
//! minutes to check again, so nodes send each other the successful checks.
//!
//! A verdict is stored under a fingerprint of name, password and hash, so it ends when the password changes. Fingerprints are quick to
//! compute, hence also to guess: they leave the memory only for a private connection, or under a [key](PasswordKey).
//!
//! ```text
//! request   epoch u64 | position u64 | 0x01
//! response  epoch u64 | position u64 | 0x01, check*; or 0x02, the same checks sealed
//! check     owner u64 | fingerprint, 32 bytes
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use banyan_core::security::Directory;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::PasswordKey;

/// Number of successful checks: one for each user, and those of former passwords until they are swept. Further ones are not cached.
const RIGHT_MAX: usize = 1_000_000;
/// Number of failed checks.
const WRONG_MAX: usize = 200_000;
/// Number of checks in one response to another node, or in one frame of the file.
const PAGE: usize = 1_000;
const CHECK_BYTES: usize = 40;
const PLAIN: u8 = 1;
const SEALED: u8 = 2;

/// Stands for a password that a user has presented.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(crate) fn new(name: &str, password: &[u8], hash: &str) -> Self {
        let mut context =
            ring::hmac::Context::with_key(&ring::hmac::Key::new(ring::hmac::HMAC_SHA256, hash.as_bytes()));
        // With the name, although the hash of a user is unique: users who do not exist share one.
        for part in [name.as_bytes(), &[0], password] {
            context.update(part);
        }
        let mut fingerprint = [0; 32];
        fingerprint.copy_from_slice(context.sign().as_ref());
        Self(fingerprint)
    }
}

/// Stands for a user with one of its hashes. A collision costs only a slow hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Owner(u64);

impl Owner {
    fn new(name: &str, hash: &str) -> Self {
        Self(xxh3_64_with_seed(hash.as_bytes(), xxh3_64(name.as_bytes())))
    }
}

/// The comparison of a password with the hash of a user.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Check {
    owner: Owner,
    fingerprint: Fingerprint,
}

impl Check {
    pub(crate) fn new(name: &str, password: &[u8], hash: &str) -> Self {
        Self {
            owner: Owner::new(name, hash),
            fingerprint: Fingerprint::new(name, password, hash),
        }
    }

    fn encode_all(checks: &[Self]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(checks.len() * CHECK_BYTES);
        for check in checks {
            bytes.put_u64(check.owner.0);
            bytes.put_slice(&check.fingerprint.0);
        }
        bytes
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        Some(Self {
            owner: Owner(bytes.try_get_u64().ok()?),
            fingerprint: Fingerprint(bytes.try_into().ok()?),
        })
    }
}

/// How far a node has read the checks of another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PasswordCacheCursor {
    /// Differs when the other node has restarted.
    epoch: u64,
    position: u64,
}

/// The verdicts of one node.
pub struct PasswordCache {
    epoch: u64,
    are_peers_private: bool,
    key: OnceLock<PasswordKey>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    right: BTreeMap<Owner, Fingerprint>,
    /// The keys of `right`, each with its position: the number of checks that were added before it.
    order: Vec<(u64, Owner)>,
    /// The position of the next check.
    end: u64,
    /// `end` at the last sweep.
    swept_end: u64,
    wrong: BTreeSet<Fingerprint>,
}

impl PasswordCache {
    /// `epoch` differs at each start.
    pub(crate) fn new(epoch: u64, are_peers_private: bool) -> Self {
        Self {
            epoch,
            are_peers_private,
            key: OnceLock::new(),
            known: Mutex::default(),
        }
    }

    /// Its approximate memory, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let known = self.known.lock();
        // The nodes of a tree are half full at worst.
        2 * CHECK_BYTES * (known.right.len() + known.wrong.len()) + size_of_val(&*known.order)
    }

    /// A cache keeps its first key.
    pub(crate) fn set_key(&self, key: PasswordKey) {
        self.key.get_or_init(|| key);
    }

    pub(crate) fn has_key(&self) -> bool {
        self.key.get().is_some()
    }

    /// Whether nodes can send each other their checks unread by others.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.are_peers_private || self.has_key()
    }

    pub(crate) fn get(&self, check: Check) -> Option<bool> {
        let known = self.known.lock();
        if known.right.get(&check.owner) == Some(&check.fingerprint) {
            Some(true)
        } else {
            known.wrong.contains(&check.fingerprint).then_some(false)
        }
    }

    pub(crate) fn note(&self, check: Check, is_right: bool) {
        let mut known = self.known.lock();
        if is_right {
            known.add(check);
        } else {
            if known.wrong.len() >= WRONG_MAX {
                known.wrong.clear();
            }
            known.wrong.insert(check.fingerprint);
        }
    }

    /// Removes the checks of passwords that no user of `directory` has, and returns whether there were any. Checks that were added
    /// after the previous sweep stay: they may be of a change that this node has not applied yet. Takes time for each user.
    pub fn sweep(&self, directory: &Directory) -> bool {
        let users = directory.users().iter();
        self.sweep_except(users.filter_map(|(name, user)| Some(Owner::new(name, user.password.as_ref()?))))
    }

    fn sweep_except(&self, current: impl Iterator<Item = Owner>) -> bool {
        let old = {
            let mut known = self.known.lock();
            let old = known.order[..known.index_of(known.swept_end)].to_vec();
            known.swept_end = known.end;
            old
        };
        if old.is_empty() {
            return false;
        }
        // Logins need the lock meanwhile.
        let current: BTreeSet<Owner> = current.collect();
        let ended = Vec::from_iter(old.into_iter().filter(|(_, owner)| !current.contains(owner)));
        let mut known = self.known.lock();
        for (_, owner) in &ended {
            known.right.remove(owner);
        }
        let mut rest = ended.iter().peekable();
        known.order.retain(|entry| rest.next_if_eq(&entry).is_none());
        !ended.is_empty()
    }

    /// The position of the next successful check.
    pub(crate) fn end(&self) -> u64 {
        self.known.lock().end
    }

    /// A page of checks from `position` on, and the position after them.
    fn checks_from(&self, position: u64) -> (Vec<Check>, u64) {
        let known = self.known.lock();
        let rest = &known.order[known.index_of(position)..];
        let checks = rest.iter().take(PAGE).map(|&(_, owner)| Check {
            owner,
            fingerprint: known.right[&owner],
        });
        (checks.collect(), rest.get(PAGE).map_or(known.end, |(next, _)| *next))
    }

    /// As [`checks_from`](Self::checks_from), sealed; `None` without a key.
    pub(crate) fn sealed_from(&self, position: u64) -> Option<(Vec<u8>, u64)> {
        let (key, (checks, next)) = (self.key.get()?, self.checks_from(position));
        Some((key.seal(Check::encode_all(&checks)), next))
    }

    /// Adds sealed checks, and returns their number; `None` if the key does not open them.
    pub(crate) fn add_sealed(&self, sealed: &[u8]) -> Option<usize> {
        self.add_encoded(&self.key.get()?.open(sealed)?)
    }

    fn add_encoded(&self, bytes: &[u8]) -> Option<usize> {
        let checks: Vec<_> = bytes.chunks(CHECK_BYTES).map(Check::decode).collect::<Option<_>>()?;
        let mut known = self.known.lock();
        checks.iter().for_each(|check| known.add(*check));
        Some(checks.len())
    }

    /// The response to another node: a page of the successful checks after `cursor`. `None` if others could read it.
    #[must_use]
    pub fn page(&self, cursor: PasswordCacheCursor) -> Option<Bytes> {
        let position = if cursor.epoch == self.epoch { cursor.position } else { 0 };
        let (content, next) = if self.are_peers_private {
            let (checks, next) = self.checks_from(position);
            ([vec![PLAIN], Check::encode_all(&checks)].concat(), next)
        } else {
            let (sealed, next) = self.sealed_from(position)?;
            ([vec![SEALED], sealed].concat(), next)
        };
        Some(
            [&self.epoch.to_be_bytes(), &next.to_be_bytes(), &content[..]]
                .concat()
                .into(),
        )
    }

    /// Adds the response of another node. Returns where the next page begins, and whether there is more.
    pub fn learn(&self, mut page: Bytes) -> Option<(PasswordCacheCursor, bool)> {
        let cursor = PasswordCacheCursor {
            epoch: page.try_get_u64().ok()?,
            position: page.try_get_u64().ok()?,
        };
        let count = match &page[..] {
            [PLAIN, checks @ ..] => self.add_encoded(checks)?,
            [SEALED, sealed @ ..] => self.add_sealed(sealed)?,
            _ => return None,
        };
        Some((cursor, count == PAGE))
    }
}

impl Known {
    /// The first check of an owner stays, so that nodes never send each other checks in a circle.
    fn add(&mut self, check: Check) {
        if self.right.len() < RIGHT_MAX && !self.right.contains_key(&check.owner) {
            self.right.insert(check.owner, check.fingerprint);
            self.order.push((self.end, check.owner));
            self.end += 1;
        }
    }

    /// The first index of `order` at or after `position`.
    fn index_of(&self, position: u64) -> usize {
        self.order.partition_point(|(own, _)| *own < position)
    }
}

impl PasswordCacheCursor {
    /// As the body of a request.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut body = BytesMut::with_capacity(17);
        body.put_u64(self.epoch);
        body.put_u64(self.position);
        body.put_u8(PLAIN);
        body.freeze()
    }

    /// Reads the body of a request.
    #[must_use]
    pub fn decode(mut body: &[u8]) -> Option<Self> {
        Some(Self {
            epoch: body.try_get_u64().ok()?,
            position: body.try_get_u64().ok()?,
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The successful check of the user with this number.
    pub(crate) fn check(number: usize) -> Check {
        Check {
            owner: Owner(number as u64),
            fingerprint: Fingerprint(std::array::from_fn(|at| number.to_be_bytes()[at % 8])),
        }
    }

    fn with_checks(epoch: u64, count: usize) -> PasswordCache {
        let cache = PasswordCache::new(epoch, true);
        (0..count).for_each(|number| cache.note(check(number), true));
        cache
    }

    fn first_page(cache: &PasswordCache) -> Option<Bytes> {
        cache.page(PasswordCacheCursor::decode(&PasswordCacheCursor::default().encode()).unwrap())
    }

    #[test]
    fn a_verdict_ends_when_the_password_changes() {
        let cache = with_checks(1, 0);
        cache.note(Check::new("ann", b"secret", "old"), true);
        cache.note(Check::new("ann", b"guess", "old"), false);
        let known = |name, password, hash| cache.get(Check::new(name, password, hash));
        assert_eq!(known("ann", b"secret", "old"), Some(true));
        assert_eq!(known("ann", b"guess", "old"), Some(false));
        assert_eq!(known("ann", b"others", "old"), None);
        assert_eq!(known("ann", b"secret", "new"), None);
        assert_eq!(known("bob", b"secret", "old"), None);
    }

    #[test]
    fn another_node_learns_right_passwords_page_by_page() {
        let (one, other) = (with_checks(7, PAGE + 5), with_checks(8, 0));
        one.note(check(9_999), false);
        let (cursor, has_more) = other.learn(first_page(&one).unwrap()).unwrap();
        assert!(has_more && other.get(check(PAGE)).is_none());
        let (cursor, has_more) = other.learn(one.page(cursor).unwrap()).unwrap();
        assert!(!has_more);
        assert!((0..PAGE + 5).all(|number| other.get(check(number)) == Some(true)));
        assert_eq!(other.get(check(9_999)), None, "a wrong one is of no use elsewhere");
        assert_eq!(one.page(cursor).unwrap().len(), 17, "nothing is sent twice");

        let restarted = with_checks(9, 0);
        restarted.note(check(5_000), true);
        other.learn(restarted.page(cursor).unwrap()).unwrap();
        assert_eq!(other.get(check(5_000)), Some(true), "a restarted node is read anew");
    }

    #[test]
    fn checks_cross_a_readable_network_only_under_a_key() {
        let exposed = |key: Option<&[u8]>| {
            let cache = PasswordCache::new(1, false);
            key.into_iter().for_each(|key| cache.set_key(PasswordKey::new(key)));
            cache
        };
        let [without, one, same, other] = [None, Some(&b"key"[..]), Some(b"key"), Some(b"other")].map(exposed);
        [&without, &one].iter().for_each(|cache| cache.note(check(7), true));
        assert_eq!(first_page(&without), None);
        let page = first_page(&one).unwrap();
        assert!(!page.windows(32).any(|bytes| bytes == check(7).fingerprint.0));
        assert_eq!(other.learn(page.clone()), None);
        same.learn(page).unwrap();
        assert_eq!(same.get(check(7)), Some(true));
    }

    #[test]
    fn a_damaged_answer_teaches_nothing() {
        let cache = with_checks(1, 0);
        assert_eq!(cache.learn(Bytes::from_static(b"short")), None);
        assert_eq!(cache.learn(Bytes::from_static(&[PLAIN; 17 + CHECK_BYTES + 3])), None);
        assert_eq!(cache.end(), 0);
    }

    #[test]
    fn the_second_sweep_removes_the_check_of_a_former_password() {
        let (cache, other) = (with_checks(1, 3), with_checks(2, 0));
        let (cursor, _) = other.learn(first_page(&cache).unwrap()).unwrap();
        let current = || [check(0).owner, check(2).owner].into_iter();
        assert!(!cache.sweep_except(current()));
        cache.note(check(3), true);
        assert!(cache.sweep_except(current()));
        let verdicts = [0, 1, 2, 3].map(|number| cache.get(check(number)));
        assert_eq!(verdicts, [Some(true), None, Some(true), Some(true)]);
        let page = cache.page(cursor).unwrap();
        assert_eq!(page[17..], Check::encode_all(&[check(3)]), "cursors stay valid");
    }

    #[test]
    fn a_full_cache_keeps_its_checks() {
        let cache = with_checks(1, RIGHT_MAX + 1);
        let verdicts = [0, 500_000, RIGHT_MAX].map(|number| cache.get(check(number)));
        assert_eq!(verdicts, [Some(true), Some(true), None]);
    }
}
