//! The group `workers` of two customers: its messages, policies and dead letters.

use std::assert_matches;

use banyan_core::command::{ChangeGroup, GroupPolicy, RetryLetters, SessionSubscription, StoredOptions, Subscribe};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::topic::{SharedFilter, SubscriptionFilter};

use super::*;

/// A member of the group.
struct Worker {
    fence: u64,
    group: SharedFilter,
}

impl Customers {
    fn join(&mut self, user: &str, filter: &str) -> Worker {
        let client_id = format!("worker of {filter} of {user}");
        let tenant = self.connecting(user, &client_id).credential.unwrap().tenant;
        let requested = SubscriptionFilter::parse(&format!("$share/workers/{filter}")).unwrap();
        let SubscriptionFilter::Shared(group) = requested.of_tenant(tenant.as_deref()) else {
            panic!("{filter}")
        };
        let subscription = SessionSubscription {
            filter: SubscriptionFilter::Shared(group.clone()),
            options: StoredOptions {
                qos: 1,
                no_local: false,
                retain_as_published: false,
            },
            latest: false,
            subscription_id: None,
            replay: None,
        };
        let (fence, subscriptions) = (self.connect(user, &client_id), vec![subscription]);
        let (outcome, _) = self.run(Command::of(fence, Subscribe { subscriptions }));
        assert_matches!(outcome, Outcome::Subscribed { .. });
        Worker { fence, group }
    }

    fn set_policy(&mut self, scope: &str, dead_letters: &str, is_shared: bool) {
        let policy = GroupPolicy {
            dead_letters: Some(topic(dead_letters)),
            is_shared,
            ..GroupPolicy::default()
        };
        self.change(ChangeGroup::SetPolicy {
            scope: scope.to_owned(),
            policy: Some(policy),
        });
    }

    /// Lets a worker of `user` get a job, and makes a dead letter of it. Returns the topic of the letter.
    fn give_up(&mut self, user: &str) -> TopicName {
        let jobs = format!("{user}/jobs");
        let worker = self.join(user, &jobs);
        let position = self.publish(&jobs).assigned[0].change.position();
        let filter = worker.group;
        self.change(ChangeGroup::Skip { filter, position })
            .dead_letters
            .remove(0)
    }

    /// The subtree that gets the dead letters of `user`.
    fn letter_subtree(&mut self, user: &str) -> String {
        self.give_up(user).as_str().rsplit_once('/').unwrap().0.to_owned()
    }

    fn receivers(&mut self, topic: &str) -> Vec<u64> {
        self.publish(topic)
            .assigned
            .iter()
            .map(|assigned| assigned.fence)
            .collect()
    }
}

#[test]
fn each_tenant_has_its_own_group_of_one_name_and_filter() {
    for (mut customers, receiver_count) in [(Customers::with_tenants(), 2), (Customers::without_tenants(), 1)] {
        let fences = ["a", "b"].map(|user| customers.join(user, "news").fence);
        let mut receivers = customers.receivers("news");
        receivers.dedup();
        assert_eq!(receivers.len(), receiver_count);
        assert!(receivers.iter().all(|fence| fences.contains(fence)), "{receivers:?}");
    }
}

#[test]
fn each_tenant_has_its_own_policy_and_letters() {
    let mut customers = Customers::with_tenants();
    let [of_a, of_b] = ["ta", "tb"].map(|tenant| qualify(Some(tenant), "workers"));
    customers.set_policy(&of_a, "a/failed", false);
    assert_eq!(customers.letter_subtree("a"), "a/failed/workers");
    assert_eq!(customers.letter_subtree("b"), "dead-letters/tenants/tb/workers");

    let topics = vec![customers.give_up("b")];
    for (name, sent_count) in [(of_a, 0), (of_b, 1)] {
        let (owner, topics) = (LetterOwner::Group(name), topics.clone());
        let (outcome, _) = customers.run(Operation::from(RetryLetters { owner, topics }));
        let done_count = 1;
        assert_eq!(outcome, Outcome::Retried { done_count, sent_count });
    }
}

#[test]
fn a_letter_is_private_if_a_member_of_a_namesake_could_read_it_unless_the_policy_is_confirmed() {
    let mut customers = Customers::without_tenants();
    customers.set_policy("workers", "a/failed", false);
    assert_eq!(
        customers.letter_subtree("b"),
        "a/failed/workers",
        "no other group exists"
    );
    customers.join("a", "a/jobs");
    assert_eq!(customers.letter_subtree("b"), "dead-letters/private/workers");
    assert_eq!(customers.letter_subtree("a"), "a/failed/workers");
    customers.set_policy("workers", "a/failed", true);
    assert_eq!(customers.letter_subtree("b"), "a/failed/workers");
}

#[test]
fn a_letter_stays_private_after_the_last_member_of_the_namesake_has_left() {
    let mut customers = Customers::without_tenants();
    customers.set_policy("workers", "a/failed", false);
    let of_a = customers.join("a", "a/jobs");
    customers.leave(of_a.fence, Some(0));
    assert_eq!(customers.letter_subtree("b"), "dead-letters/private/workers");
}

#[test]
fn a_policy_with_a_filter_applies_only_to_the_groups_that_it_covers() {
    let mut customers = Customers::without_tenants();
    customers.set_policy("workers/a/#", "a/failed", false);
    assert_eq!(customers.letter_subtree("a"), "a/failed/workers");
    assert_eq!(customers.letter_subtree("b"), "dead-letters/workers");
    customers.set_policy("workers", "failed", false);
    assert_eq!(customers.letter_subtree("a"), "a/failed/workers");
    assert_eq!(customers.letter_subtree("b"), "failed/workers");
}
