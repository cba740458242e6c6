//! Members that end in order, report failures or return messages, and groups that outlive them.

use super::retries::{GROUP, at_most};
use super::*;
use crate::command::{ChangeGroup, GroupPolicy, Undelivered, Verdict};
use crate::delivery_outcome::{DeliveryOutcome, DropCause};

const SECOND_US: u64 = 1_000_000;

impl World {
    /// Finishes a message that is assigned to `client`.
    pub(super) fn settle(&mut self, client: &str, position: MessagePosition, verdict: Option<Verdict>) {
        let undelivered = Vec::from_iter(verdict.map(|verdict| Undelivered::Assigned(position, verdict)));
        self.send_command(
            client,
            Progress {
                settled: vec![position],
                undelivered,
                ..Progress::default()
            },
        );
    }

    pub(super) fn count(&self, outcome: DeliveryOutcome) -> u64 {
        self.group(GROUP).counters().of(outcome)
    }
}

#[test]
fn an_orderly_end_is_no_failure() {
    for (level, is_alone) in [(5, true), (6, false)] {
        let mut w = World::at(FeatureLevel::new(level).unwrap());
        w.join("a", GROUP, 1);
        let position = w.event("job", 1)[0].position();
        for cause in [None, Some(crate::cause::Cause::Drained)] {
            w.send("a");
            w.send_command(
                "a",
                Disconnect {
                    expiry_s: None,
                    publishes_will: cause.is_some(),
                    cause,
                    sent_through: None,
                },
            );
            w.connect("a");
        }
        assert_eq!(w.told().len(), 3);
        assert_eq!(w.group(GROUP).assignment_of(position).is_alone, is_alone);
    }
}

#[test]
fn a_reported_failure_pauses_at_once_and_the_last_is_a_dead_letter() {
    let mut w = World::new();
    w.set_policy(at_most(3));
    w.join("a", GROUP, 1);
    let position = w.event("job", 1)[0].position();
    let failed = || Some(Verdict::Failed("no database".to_owned()));
    for pause_s in [1, 2] {
        assert_eq!(w.told().len(), 1);
        w.settle("a", position, failed());
        w.wait(pause_s * SECOND_US - 1);
        assert_eq!((w.told().len(), w.group(GROUP).waiting_count()), (0, 1));
        w.wait(1);
    }
    w.settle("a", position, failed());
    let letter = w.h.get(&format!("dead-letters/g/{position}")).unwrap().metadata();
    let properties = ["dead-cause", "dead-error", "dead-deliveries"].map(|name| letter.user_property(name).unwrap());
    assert_eq!(properties, ["failed", "no database", "3"]);
    assert_eq!(
        [
            w.count(DeliveryOutcome::DeadLetter),
            w.count(DeliveryOutcome::Delivered),
            w.group(GROUP).waiting_count()
        ],
        [1, 0, 0]
    );
}

#[test]
fn an_unsent_message_goes_to_a_member_with_room() {
    let mut w = World::new();
    w.join("a", GROUP, 1);
    let [first, second] = ["1", "2"].map(|topic| w.event(topic, 1)[0].position());
    w.join("b", GROUP, 1);
    w.told();
    let undelivered = vec![Undelivered::Assigned(second, Verdict::Unsent)];
    w.send_command(
        "a",
        Progress {
            settled: vec![second],
            undelivered,
            window: Some(1),
            ..Progress::default()
        },
    );
    let third = w.event("3", 1)[0].position();
    assert_eq!(w.told(), told(&[(second.revision, "b", 1), (third.revision, "b", 1)]));
    w.settle("a", first, None);
    w.settle("b", second, None);
    w.settle("b", third, Some(Verdict::Dropped(DropCause::TooLarge)));
    assert_eq!(
        [
            w.count(DeliveryOutcome::Delivered),
            w.count(DeliveryOutcome::Dropped(DropCause::TooLarge))
        ],
        [2, 1]
    );
}

#[test]
fn a_group_with_a_policy_outlives_its_members_until_its_timeout() {
    let mut w = World::new();
    w.set_policy(GroupPolicy {
        idle_timeout_s: Some(10),
        ..GroupPolicy::default()
    });
    w.join("a", GROUP, 1);
    w.event("assigned", 1);
    w.end("a");
    w.event("meanwhile", 1);
    w.event("best effort", 0);
    w.wait(10 * SECOND_US - 1);
    w.told();
    w.join("b", GROUP, 1);
    assert_eq!(
        (w.told().len(), w.count(DeliveryOutcome::Dropped(DropCause::Qos0))),
        (2, 1)
    );

    w.end("b");
    w.event("last", 1);
    assert!(!w.h.state.is_idle_group_ending(w.h.now_us));
    w.h.now_us += 10 * SECOND_US;
    assert!(w.h.state.is_idle_group_ending(w.h.now_us));
    let drops = w.h.items(&[Item::Assign { limit: 1 }]).delivery_outcomes.drops;
    assert_eq!(
        Vec::from_iter(drops.iter().map(|drop| (drop.cause, drop.count))),
        [(DropCause::Ended, 3)]
    );
    assert!(!w.h.state.has_groups());
    w.check();
}

#[test]
fn a_group_without_members_ends_with_its_policy() {
    let mut w = World::new();
    w.set_policy(GroupPolicy::default());
    w.join("a", GROUP, 1);
    w.end("a");
    assert!(w.h.state.has_groups());
    w.run(Operation::from(ChangeGroup::SetPolicy {
        scope: "g".to_owned(),
        policy: None,
    }));
    w.wait(0);
    assert!(!w.h.state.has_groups());
}

#[test]
fn each_group_of_a_name_has_its_own_letter_and_gets_it_again() {
    let mut w = World::new();
    w.set_policy(at_most(1));
    w.join("a", GROUP, 1);
    w.join("b", "$share/g/job", 1);
    let position = w.event("job", 1)[0].position();
    for client in ["a", "b"] {
        w.settle(client, position, Some(Verdict::Failed(String::new())));
    }
    w.told();
    let topics = ["-2", ""]
        .map(|suffix| topic_of(&format!("dead-letters/g/{position}{suffix}")))
        .to_vec();
    let owner = crate::dead_letter::LetterOwner::Group("g".to_owned());
    let retry = crate::command::RetryLetters { owner, topics };
    assert_eq!(
        w.run(Operation::from(retry)),
        Outcome::Retried {
            done_count: 2,
            sent_count: 2
        }
    );
    let snapshot = w.h.state.snapshot();
    let jobs = w
        .told
        .iter()
        .filter(|(at, ..)| snapshot.message_at(*at).unwrap().unwrap().topic.as_str() == "job");
    let mut jobs = Vec::from_iter(jobs.map(|(at, client, _)| (*at, client.as_str())));
    jobs.sort();
    assert!(matches!(jobs[..], [(_, "b"), (_, "a")]), "{jobs:?}");
}
