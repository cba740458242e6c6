//! The last answer of a login service for each client. Nodes copy these from each other, so that the clients of a lost node are known at
//! the others. Like the [results of password checks](crate::password_cache) they contain fingerprints, and are kept in memory alone.
//!
//! A refusal is an answer without a grant. It removes the grant from each answer for that user and password that is not newer, also
//! from those that arrive later. Those answers stay as refusals of their clients.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::grant::Grant;
use super::recall::{Recall, Recalls};
use crate::password_cache::Fingerprint;

/// The most memory for all answers, bytes.
const BYTES_MAX: usize = 144 << 20;
/// Approximate memory of an answer without its grant, bytes.
const FIXED_BYTES: usize = 580;
/// The answers that are sent to another node at a time, bytes of their memory.
const PAGE_BYTES: usize = 256 << 10;
/// A refusal of an unknown password is kept until at least this many others have followed.
const UNMATCHED_MAX: usize = 5_000;

/// One client: a user with its client identifier and certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) user: Fingerprint,
    pub(super) client: Fingerprint,
}

/// One password of one user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Secret {
    user: Fingerprint,
    password: Fingerprint,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) password: Fingerprint,
    pub(super) address: IpAddr,
    /// Log time at which the service was asked, or has refused, microseconds.
    pub(super) at_us: u64,
    /// Log time from which it is of no use, microseconds.
    pub(super) until_us: u64,
    /// `None`: the service has refused a password that it once accepted.
    pub(super) grant: Option<Grant>,
    /// The user with its certificate. `None` in a refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) holder: Option<Fingerprint>,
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
    /// The password, the time and the number of each answer with a grant.
    grants: BTreeSet<(Fingerprint, u64, u64)>,
    /// The number of the newest grant of each holder.
    by_holder: BTreeMap<Fingerprint, u64>,
    /// The time and the tenant of the newest grant of each user. They outlast a refusal of that grant.
    tenants: BTreeMap<Fingerprint, (u64, u64)>,
    bytes: usize,
    bytes_max: usize,
    /// Refusals of passwords without a grant, the newer ones first. Most are wrong guesses, which must not displace answers. But a
    /// grant may be on its way from the service or another node.
    unmatched: [BTreeMap<Secret, (Key, Answer)>; 2],
    recalls: Recalls,
}

impl Key {
    const fn with(self, password: Fingerprint) -> Secret {
        let user = self.user;
        Secret { user, password }
    }
}

impl Secret {
    /// The key of its last refusal, which is that of no client.
    const fn key(self) -> Key {
        Key {
            user: self.user,
            client: self.password,
        }
    }
}

impl Answer {
    fn held_bytes(&self) -> usize {
        FIXED_BYTES + self.grant.as_ref().map_or(0, Grant::held_bytes)
    }

    const fn refused(&self) -> Self {
        Self {
            grant: None,
            holder: None,
            ..*self
        }
    }
}

impl Answers {
    pub(super) fn new(epoch: u64) -> Self {
        Self {
            end: AnswersCursor { epoch, next_number: 0 },
            by_key: BTreeMap::new(),
            by_number: BTreeMap::new(),
            grants: BTreeSet::new(),
            by_holder: BTreeMap::new(),
            tenants: BTreeMap::new(),
            bytes: 0,
            bytes_max: BYTES_MAX,
            unmatched: Default::default(),
            recalls: Recalls::default(),
        }
    }

    /// The answer for this client, if it is about this password, and the user has no other tenant since.
    pub(super) fn get(&self, key: Key, password: Fingerprint) -> Option<Arc<Answer>> {
        let (_, answer) = self.by_key.get(&key)?;
        let tenants = answer.grant.as_ref().zip(self.tenants.get(&key.user));
        let has_moved = tenants.is_some_and(|(grant, (_, tenant))| grant.tenant_hash() != *tenant);
        (answer.password == password && !has_moved).then(|| Arc::clone(answer))
    }

    /// The newest grant for any client of `holder`, if it is about this password.
    pub(super) fn newest_of(&self, holder: Fingerprint, password: Fingerprint) -> Option<Arc<Answer>> {
        self.get(*self.by_number.get(self.by_holder.get(&holder)?)?, password)
    }

    /// For the client `key`, which `answer` admits.
    pub(super) fn recall(&mut self, key: Key, answer: &Answer) -> Recall {
        self.recalls.register(key.with(answer.password), answer.at_us)
    }

    /// Records that the service has just refused the client `key`.
    pub(super) fn refuse(&mut self, key: Key, mut refusal: Answer, now_us: u64) {
        let secret = key.with(refusal.password);
        let grants = self.grants_of(secret, u64::MAX);
        for (_, answer) in &grants {
            // The clock of another node may be ahead.
            refusal.at_us = refusal.at_us.max(answer.at_us);
            refusal.until_us = refusal.until_us.max(answer.until_us);
        }
        if !grants.is_empty() {
            return self.add_refusal_of(key, refusal, now_us);
        }
        self.recalls.refuse(secret, refusal.at_us);
        if self.unmatched[0].len() >= UNMATCHED_MAX {
            self.unmatched[1] = std::mem::take(&mut self.unmatched[0]);
        }
        self.unmatched[0].insert(secret, (key, refusal));
    }

    /// A refused password must not replace another one that is right for the client `key`.
    fn add_refusal_of(&mut self, key: Key, refusal: Answer, now_us: u64) {
        let known = self.by_key.get(&key);
        let key = match known.is_some_and(|(_, known)| known.password != refusal.password) {
            true => key.with(refusal.password).key(),
            false => key,
        };
        self.add(key, Arc::new(refusal), now_us);
    }

    pub(super) fn add(&mut self, key: Key, answer: Arc<Answer>, now_us: u64) {
        let (secret, until_us) = (key.with(answer.password), answer.until_us);
        if answer.grant.is_none() {
            for (other, granted) in self.grants_of(secret, answer.at_us) {
                self.store(other, Arc::new(granted.refused()));
            }
            self.recalls.refuse(secret, answer.at_us);
            self.store(secret.key(), Arc::clone(&answer));
            self.store(key, answer);
        } else {
            let refusal = self.get(secret.key(), secret.password);
            match refusal.is_some_and(|refusal| refusal.at_us >= answer.at_us) {
                true => self.store(key, Arc::new(answer.refused())),
                false => self.store(key, answer),
            }
            let unmatched = self.unmatched.each_mut().map(|refusals| refusals.remove(&secret));
            for (key, refusal) in unmatched.into_iter().flatten() {
                self.add_refusal_of(key, Answer { until_us, ..refusal }, now_us);
            }
        }
        if self.bytes > self.bytes_max {
            self.shrink_to(self.bytes_max / 10 * 9, now_us);
        }
    }

    /// Their memory, bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// From the next answer on, keeps at most `bytes_max`.
    pub(super) fn restrict(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max.min(BYTES_MAX);
    }

    /// The answers with a grant for `secret`, up to the time `last_us`.
    fn grants_of(&self, secret: Secret, last_us: u64) -> Vec<(Key, Arc<Answer>)> {
        let grants = self
            .grants
            .range((secret.password, 0, 0)..=(secret.password, last_us, u64::MAX));
        let keys = grants.map(|(.., number)| self.by_number[number]);
        // Issuers with one URL have the same fingerprints of passwords.
        keys.filter(|key| key.user == secret.user)
            .map(|key| (key, Arc::clone(&self.by_key[&key].1)))
            .collect()
    }

    /// Keeps `answer`, unless a later one is known. Of two with the same time, a refusal counts.
    fn store(&mut self, key: Key, answer: Arc<Answer>) {
        let rank = |answer: &Answer| (answer.at_us, answer.grant.is_none());
        if self
            .by_key
            .get(&key)
            .is_some_and(|(_, known)| rank(known) >= rank(&answer))
        {
            return;
        }
        self.remove(key);
        let number = self.end.next_number;
        self.end.next_number += 1;
        if let Some(grant) = &answer.grant {
            self.grants.insert((answer.password, answer.at_us, number));
            let newest = self.tenants.entry(key.user).or_default();
            if newest.0 <= answer.at_us {
                *newest = (answer.at_us, grant.tenant_hash());
            }
        }
        if let Some(holder) = answer.holder {
            let newest = self.by_holder.get(&holder);
            if newest.is_none_or(|newest| self.by_key[&self.by_number[newest]].1.at_us <= answer.at_us) {
                self.by_holder.insert(holder, number);
            }
        }
        self.bytes += answer.held_bytes();
        self.by_key.insert(key, (number, answer));
        self.by_number.insert(number, key);
    }

    /// Removes useless answers, and then those of the parties that have most: the oldest ones of their users who have most.
    fn shrink_to(&mut self, bytes_max: usize, now_us: u64) {
        let mut all = Vec::from_iter(self.by_key.iter().map(|(key, (_, answer))| (*key, &**answer)));
        let mut by_user = Vec::with_capacity(all.len());
        for of_user in all.chunk_by_mut(|one, other| one.0.user == other.0.user) {
            of_user.sort_unstable_by_key(|(_, answer)| Reverse(answer.at_us));
            by_user.extend(of_user.iter().enumerate().map(|(place, (key, answer))| {
                let party = answer.grant.as_ref().and_then(|grant| grant.party);
                (answer.until_us <= now_us, place, Reverse(answer.at_us), *key, party)
            }));
        }
        by_user.sort_unstable();
        let mut counts = BTreeMap::<u64, usize>::new();
        let mut ranked = Vec::from_iter(by_user.into_iter().map(|(is_useless, place, at_us, key, party)| {
            let place = party.map_or(place, |party| {
                *counts.entry(party).and_modify(|count| *count += 1).or_default()
            });
            (is_useless, place, at_us, key)
        }));
        ranked.sort_unstable();
        while self.bytes > bytes_max
            && let Some((.., key)) = ranked.pop()
        {
            self.remove(key);
        }
        let users = BTreeSet::from_iter(self.by_key.keys().map(|key| key.user));
        self.tenants.retain(|user, _| users.contains(user));
    }

    fn remove(&mut self, key: Key) {
        if let Some((number, answer)) = self.by_key.remove(&key) {
            self.by_number.remove(&number);
            self.grants.remove(&(answer.password, answer.at_us, number));
            if let Some(holder) = answer.holder
                && self.by_holder.get(&holder) == Some(&number)
            {
                self.by_holder.remove(&holder);
            }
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
            client: Fingerprint::new("client", &client.to_be_bytes(), ""),
        }
    }

    fn answer(at_us: u64, until_us: u64) -> Arc<Answer> {
        Arc::new(Answer {
            password: fingerprint(at_us),
            address: [10, 0, 0, 1].into(),
            at_us,
            until_us,
            grant: Some(Grant::default()),
            holder: Some(fingerprint(0)),
        })
    }

    /// About the password 7.
    fn accepted(at_us: u64) -> Arc<Answer> {
        Arc::new(Answer {
            password: fingerprint(7),
            ..Answer::clone(&answer(at_us, 500))
        })
    }

    fn refused(at_us: u64) -> Answer {
        Answer {
            until_us: 0,
            ..accepted(at_us).refused()
        }
    }

    fn admits(answers: &Answers, client: u64) -> bool {
        let answer = answers.get(key(1, client), fingerprint(7));
        answer.is_some_and(|answer| answer.grant.is_some())
    }

    fn copy_all(from: &Answers, to: &mut Answers) {
        to.learn(from.page(AnswersCursor::default()), 0);
    }

    #[test]
    fn a_refusal_outweighs_earlier_answers_in_each_order_of_the_exchange() {
        for (refusing, first) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let mut nodes = [Answers::new(1), Answers::new(2)];
            (1..4).for_each(|client| nodes[0].add(key(1, client), accepted(client), 0));
            nodes[0].add(key(2, 1), accepted(1), 0);
            let recall = nodes[0].recall(key(1, 1), &accepted(1));
            nodes[refusing].refuse(key(1, 9), refused(5), 5);
            for round in first..first + 3 {
                let [from, to] = nodes.get_disjoint_mut([round % 2, (round + 1) % 2]).unwrap();
                copy_all(from, to);
            }
            assert!(recall.is_due());
            for node in &mut nodes {
                node.add(key(1, 4), accepted(4), 5);
                assert!(!(1..5).any(|client| admits(node, client)));
                assert!(node.get(key(2, 1), fingerprint(7)).unwrap().grant.is_some());
                node.add(key(1, 1), accepted(6), 6);
                assert!(admits(node, 1) && !node.recall(key(1, 1), &accepted(6)).is_due());
            }
        }
    }

    #[test]
    fn wrong_guesses_take_bounded_memory_and_are_not_shared() {
        let mut answers = Answers::new(1);
        (0..3 * UNMATCHED_MAX as u64).for_each(|user| answers.refuse(key(user, 1), refused(5), 5));
        assert_eq!(answers.unmatched.each_ref().map(BTreeMap::len), [UNMATCHED_MAX; 2]);
        assert!(answers.page(AnswersCursor::default()).answers.is_empty());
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
    fn the_tenant_with_the_most_answers_gives_way() {
        let mut answers = Answers::new(1);
        for user in 0..10 {
            let mut answer = Answer::clone(&answer(user, 100));
            answer.grant.as_mut().unwrap().party = Some(u64::from(user > 1));
            answers.add(key(user, 0), Arc::new(answer), 0);
        }
        answers.shrink_to(4 * FIXED_BYTES, 0);
        let kept = Vec::from_iter(answers.by_number.values().copied());
        assert_eq!(kept, [0, 1, 8, 9].map(|user| key(user, 0)));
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
