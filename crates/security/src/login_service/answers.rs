//! The last answer of a login service for each client. Nodes copy these from each other, so that the clients of a lost node are known at
//! the others. Like the [results of password checks](crate::password_cache) they contain fingerprints, and are kept in memory alone.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::grant::Grant;
use crate::password_cache::Fingerprint;

/// Memory for all answers, bytes.
const BYTES_MAX: usize = 128 << 20;
/// Approximate memory of an answer without its grant, bytes.
const FIXED_BYTES: usize = 400;
/// The answers that are sent to another node at a time, bytes of their memory.
const PAGE_BYTES: usize = 256 << 10;

/// One client: a user with its client identifier and certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) user: Fingerprint,
    pub(super) client: Fingerprint,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) password: Fingerprint,
    pub(super) address: IpAddr,
    /// Log time at which the service was asked, microseconds.
    pub(super) at_us: u64,
    /// Log time from which it is of no use, microseconds.
    pub(super) until_us: u64,
    /// `None`: the service has refused a password that it once accepted.
    pub(super) grant: Option<Grant>,
}

/// How far a node has read the answers of another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswersCursor {
    /// Differs after each start of the other node.
    epoch: u64,
    next_number: u64,
}

/// Answers for another node.
#[derive(Debug, Serialize, Deserialize)]
pub struct AnswersPage {
    answers: Vec<(Key, Answer)>,
    /// The start of the next page.
    pub next: AnswersCursor,
    /// Whether that page has answers already.
    pub has_more: bool,
}

#[derive(Debug)]
pub(super) struct Answers {
    end: AnswersCursor,
    by_key: BTreeMap<Key, (u64, Arc<Answer>)>,
    /// In the order in which this node has learnt them.
    by_number: BTreeMap<u64, Key>,
    bytes: usize,
}

impl Answer {
    fn held_bytes(&self) -> usize {
        FIXED_BYTES + self.grant.as_ref().map_or(0, Grant::held_bytes)
    }
}

impl Answers {
    pub(super) const fn new(epoch: u64) -> Self {
        Self {
            end: AnswersCursor { epoch, next_number: 0 },
            by_key: BTreeMap::new(),
            by_number: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// The answer for this client, if it is about this password.
    pub(super) fn get(&self, key: Key, password: Fingerprint) -> Option<Arc<Answer>> {
        let (_, answer) = self.by_key.get(&key)?;
        (answer.password == password).then(|| Arc::clone(answer))
    }

    /// Keeps `answer`, unless a later one is known. Of two with the same time, a refusal counts.
    pub(super) fn add(&mut self, key: Key, answer: Arc<Answer>, now_us: u64) {
        let rank = |answer: &Answer| (answer.at_us, answer.grant.is_none());
        if self
            .by_key
            .get(&key)
            .is_some_and(|(_, known)| rank(known) >= rank(&answer))
        {
            return;
        }
        self.remove(key);
        self.bytes += answer.held_bytes();
        self.by_key.insert(key, (self.end.next_number, answer));
        self.by_number.insert(self.end.next_number, key);
        self.end.next_number += 1;
        if self.bytes > BYTES_MAX {
            self.shrink_to(BYTES_MAX / 10 * 9, now_us);
        }
    }

    /// Removes useless answers, and then the oldest ones of the users who have most.
    fn shrink_to(&mut self, bytes_max: usize, now_us: u64) {
        let mut all = Vec::from_iter(
            self.by_key
                .iter()
                .map(|(key, (_, answer))| (*key, answer.at_us, answer.until_us)),
        );
        let mut ranked = Vec::with_capacity(all.len());
        for of_user in all.chunk_by_mut(|one, other| one.0.user == other.0.user) {
            of_user.sort_unstable_by_key(|(_, at_us, _)| Reverse(*at_us));
            let places = of_user.iter().enumerate();
            ranked.extend(
                places.map(|(place, &(key, at_us, until_us))| (until_us <= now_us, place, Reverse(at_us), key)),
            );
        }
        ranked.sort_unstable();
        while self.bytes > bytes_max
            && let Some((.., key)) = ranked.pop()
        {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: Key) {
        if let Some((number, answer)) = self.by_key.remove(&key) {
            self.by_number.remove(&number);
            self.bytes -= answer.held_bytes();
        }
    }

    pub(super) fn page(&self, cursor: AnswersCursor) -> AnswersPage {
        let first = if cursor.epoch == self.end.epoch {
            cursor.next_number
        } else {
            0
        };
        let (mut answers, mut next, mut bytes) = (Vec::new(), self.end, 0);
        for (number, key) in self.by_number.range(first..) {
            if bytes >= PAGE_BYTES {
                next.next_number = *number;
                break;
            }
            let (_, answer) = &self.by_key[key];
            bytes += answer.held_bytes();
            answers.push((*key, Answer::clone(answer)));
        }
        AnswersPage {
            answers,
            next,
            has_more: next != self.end,
        }
    }

    pub(super) fn learn(&mut self, page: AnswersPage, now_us: u64) {
        for (key, answer) in page.answers.into_iter().filter(|(_, answer)| answer.until_us > now_us) {
            self.add(key, Arc::new(answer), now_us);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(number: u64) -> Fingerprint {
        Fingerprint::new("", &number.to_be_bytes(), "")
    }

    fn key(user: u64, client: u64) -> Key {
        Key {
            user: fingerprint(user),
            client: fingerprint(client),
        }
    }

    fn answer(at_us: u64, until_us: u64) -> Arc<Answer> {
        Arc::new(Answer {
            password: fingerprint(at_us),
            address: [10, 0, 0, 1].into(),
            at_us,
            until_us,
            grant: None,
        })
    }

    #[test]
    fn the_user_with_most_answers_gives_way() {
        let mut answers = Answers::new(1);
        answers.add(key(1, 1), answer(1, 500), 0);
        answers.add(key(2, 1), answer(200, 250), 0);
        (2..100).for_each(|client| answers.add(key(3, client), answer(client, 500), 0));
        answers.shrink_to(3 * FIXED_BYTES, 300);
        let kept = Vec::from_iter(answers.by_number.values().copied());
        assert_eq!(kept, [key(1, 1), key(3, 98), key(3, 99)]);
    }

    #[test]
    fn nodes_agree_on_the_latest_answer_and_then_send_nothing() {
        let copy = |from: &Answers, to: &mut Answers, cursor: &mut AnswersCursor| {
            let mut count = 0;
            loop {
                let page = from.page(*cursor);
                let has_more = page.has_more;
                (*cursor, count) = (page.next, count + page.answers.len());
                to.learn(page, 0);
                if !has_more {
                    return count;
                }
            }
        };
        let (mut one, mut other) = (Answers::new(1), Answers::new(2));
        let [mut in_one, mut in_other] = [AnswersCursor::default(); 2];
        (0..2_000).for_each(|client| one.add(key(1, client), answer(5, 9), 0));
        other.add(key(1, 0), answer(6, 9), 0);
        assert_eq!(copy(&one, &mut other, &mut in_one), 2_000);
        assert_eq!(copy(&other, &mut one, &mut in_other), 2_000);
        assert!(one.get(key(1, 0), fingerprint(5)).is_none() && one.get(key(1, 0), fingerprint(6)).is_some());
        assert_eq!(copy(&one, &mut other, &mut in_one), 1);
        assert_eq!(copy(&other, &mut one, &mut in_other), 0);
        assert_eq!(
            copy(&one, &mut Answers::new(3), &mut in_other),
            2_000,
            "a cursor of another start"
        );
    }
}
