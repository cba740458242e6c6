//! Cache of the results of password checks. Clients of a lost node come to the others all at once: their passwords would take
//! minutes to check again, so nodes tell each other which ones are right.
//!
//! A verdict is known by a fingerprint of name, password and hash, so it ends when the password changes. Fingerprints are quick to
//! compute, hence also to guess: they are kept in memory alone, and sent only between nodes that encrypt what they say.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Number of remembered verdicts of each kind: one for each user, and some for changed passwords.
const VERDICTS_MAX: usize = 200_000;
/// Number of fingerprints in one answer to another node.
const PAGE: usize = 1_000;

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

/// How far a node has read the verdicts of another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PasswordCacheCursor {
    /// Differs when the other node has begun anew.
    epoch: u64,
    position: u64,
}

/// The verdicts of one node.
#[derive(Debug, Default)]
pub(crate) struct PasswordCache(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    epoch: u64,
    /// Right passwords, in the order in which this node has learnt them.
    right: Vec<Fingerprint>,
    is_right: BTreeSet<Fingerprint>,
    wrong: BTreeSet<Fingerprint>,
}

impl PasswordCache {
    /// `epoch` differs at each start.
    pub(crate) fn new(epoch: u64) -> Self {
        let known = Known {
            epoch,
            ..Known::default()
        };
        Self(Mutex::new(known))
    }

    pub(crate) fn get(&self, fingerprint: Fingerprint) -> Option<bool> {
        let known = self.0.lock();
        match known.is_right.contains(&fingerprint) {
            true => Some(true),
            false => known.wrong.contains(&fingerprint).then_some(false),
        }
    }

    pub(crate) fn note(&self, fingerprint: Fingerprint, is_right: bool) {
        let mut known = self.0.lock();
        if is_right {
            known.note_right(fingerprint);
        } else {
            if known.wrong.len() >= VERDICTS_MAX {
                known.wrong.clear();
            }
            known.wrong.insert(fingerprint);
        }
    }

    /// The right passwords after `cursor`, a page at a time.
    pub(crate) fn page(&self, mut cursor: PasswordCacheCursor) -> Bytes {
        let known = self.0.lock();
        if cursor.epoch != known.epoch {
            cursor.position = 0;
        }
        let from = usize::try_from(cursor.position).map_or(known.right.len(), |from| from.min(known.right.len()));
        let page = &known.right[from..known.right.len().min(from + PAGE)];
        let mut body = BytesMut::with_capacity(16 + page.len() * 32);
        body.put_u64(known.epoch);
        body.put_u64((from + page.len()) as u64);
        page.iter().for_each(|Fingerprint(bytes)| body.put_slice(bytes));
        body.freeze()
    }

    /// Learns from the answer of another node. Returns where the next page begins, and whether there is more.
    pub(crate) fn learn(&self, mut page: Bytes) -> Option<(PasswordCacheCursor, bool)> {
        let cursor = PasswordCacheCursor::decode(&mut page)?;
        let (fingerprints, rest) = page.as_chunks::<32>();
        let mut known = self.0.lock();
        for fingerprint in fingerprints.iter().filter(|_| rest.is_empty()) {
            known.note_right(Fingerprint(*fingerprint));
        }
        Some((cursor, fingerprints.len() == PAGE))
    }
}

impl Known {
    fn note_right(&mut self, fingerprint: Fingerprint) {
        if self.right.len() >= VERDICTS_MAX {
            self.right.clear();
            self.is_right.clear();
            self.epoch = self.epoch.wrapping_add(1);
        }
        if self.is_right.insert(fingerprint) {
            self.right.push(fingerprint);
        }
    }
}

impl PasswordCacheCursor {
    /// As the body of a request.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut body = BytesMut::with_capacity(16);
        body.put_u64(self.epoch);
        body.put_u64(self.position);
        body.freeze()
    }

    /// Removes a cursor from the front of `body`.
    pub fn decode(body: &mut Bytes) -> Option<Self> {
        Some(Self {
            epoch: body.try_get_u64().ok()?,
            position: body.try_get_u64().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(number: usize) -> Fingerprint {
        Fingerprint::new("ann", number.to_string().as_bytes(), "hash")
    }

    #[test]
    fn a_verdict_ends_when_the_password_changes() {
        let verdicts = PasswordCache::default();
        verdicts.note(Fingerprint::new("ann", b"secret", "old"), true);
        verdicts.note(Fingerprint::new("ann", b"guess", "old"), false);
        let known = |name, password, hash| verdicts.get(Fingerprint::new(name, password, hash));
        assert_eq!(known("ann", b"secret", "old"), Some(true));
        assert_eq!(known("ann", b"guess", "old"), Some(false));
        assert_eq!(known("ann", b"secret", "new"), None);
        assert_eq!(known("bob", b"secret", "old"), None);
    }

    #[test]
    fn another_node_learns_right_passwords_page_by_page() {
        let (one, other) = (PasswordCache::new(7), PasswordCache::new(8));
        (0..PAGE + 5).for_each(|number| one.note(fingerprint(number), true));
        one.note(fingerprint(9_999), false);
        let (cursor, has_more) = other.learn(one.page(PasswordCacheCursor::default())).unwrap();
        assert!(has_more && other.get(fingerprint(PAGE)).is_none());
        let (cursor, has_more) = other.learn(one.page(cursor)).unwrap();
        assert!(!has_more);
        assert!((0..PAGE + 5).all(|number| other.get(fingerprint(number)) == Some(true)));
        assert_eq!(
            other.get(fingerprint(9_999)),
            None,
            "a wrong one is of no use elsewhere"
        );
        assert_eq!(one.page(cursor).len(), 16, "nothing is sent twice");

        let restarted = PasswordCache::new(9);
        restarted.note(fingerprint(5_000), true);
        other.learn(restarted.page(cursor)).unwrap();
        assert_eq!(
            other.get(fingerprint(5_000)),
            Some(true),
            "a node that has begun anew is read anew"
        );
    }

    #[test]
    fn a_damaged_answer_teaches_nothing() {
        let verdicts = PasswordCache::default();
        assert_eq!(verdicts.learn(Bytes::from_static(b"short")), None);
        verdicts.learn(Bytes::from_static(&[1; 16 + 32 + 3]));
        assert_eq!(verdicts.get(Fingerprint([1; 32])), None);
    }

    #[test]
    fn memory_is_bounded() {
        let verdicts = PasswordCache::new(1);
        let before = PasswordCacheCursor { epoch: 1, position: 10 };
        let mut known = verdicts.0.lock();
        (0..=VERDICTS_MAX as u64).for_each(|number| {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&number.to_be_bytes());
            known.note_right(Fingerprint(bytes));
        });
        assert_eq!((known.right.len(), known.is_right.len()), (1, 1));
        drop(known);
        assert_eq!(verdicts.page(before).len(), 16 + 32, "others read anew");
    }
}
