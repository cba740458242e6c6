//! Messages that keep failing: suspects, pauses and dead letters.

use std::assert_matches;
use std::num::NonZeroU32;

use super::*;
use crate::command::{ChangeGroup, GroupPolicy};
use crate::limits::GROUP_PAUSE_MAX_US;
use crate::metadata::MetadataBuilder;

pub(super) const GROUP: &str = "$share/g/#";
const SECOND_US: u64 = 1_000_000;

impl World {
    pub(super) fn set_policy(&mut self, policy: GroupPolicy) {
        let (name, policy) = ("g".to_owned(), Some(policy));
        self.run(Operation::from(ChangeGroup::SetPolicy { scope: name, policy }));
    }

    /// The leader's housekeeping after `micros`.
    pub(super) fn wait(&mut self, micros: u64) -> Vec<TopicName> {
        self.h.now_us += micros;
        let applied = self.h.items(&[Item::Assign { limit: u32::MAX }]);
        self.tell(applied.assigned);
        self.check();
        applied.dead_letters
    }

    pub(super) fn skip(&mut self, position: MessagePosition) -> Outcome {
        let filter = self.group(GROUP).filter.clone();
        self.run(Operation::from(ChangeGroup::Skip { filter, position }))
    }

    /// The client gets `count` messages, crashes, and returns.
    fn crash(&mut self, client: &str, count: usize) {
        (0..count).for_each(|_| self.send(client));
        self.disconnect(client);
        self.connect(client);
    }

    fn oldest(&mut self) -> Option<Unacknowledged> {
        self.h.state.snapshot().oldest_of(self.group(GROUP))
    }

    fn is_alone(&self, position: MessagePosition) -> bool {
        self.group(GROUP).assignment_of(position).is_alone
    }
}

pub(super) fn at_most(deliveries: u32) -> GroupPolicy {
    GroupPolicy {
        max_deliveries: NonZeroU32::new(deliveries),
        ..GroupPolicy::default()
    }
}

/// A member, a message that has failed alone once, and its neighbour.
fn with_failed_message() -> (World, [MessagePosition; 2]) {
    let mut w = World::new();
    w.join("a", GROUP, 1);
    let [bad, good] = ["bad", "good"].map(|topic| w.event(topic, 1)[0].position());
    w.crash("a", 2);
    assert!(!w.is_alone(bad));
    w.crash("a", 2);
    assert!(w.is_alone(bad) && w.is_alone(good));
    w.told();
    w.crash("a", 1);
    (w, [bad, good])
}

#[test]
fn a_message_that_fails_alone_pauses_longer_each_time_while_others_go_on() {
    let (mut w, [bad, good]) = with_failed_message();
    assert_eq!(w.told(), told(&[(good.revision, "a", 1)]));
    assert_eq!(w.group(GROUP).retry_of(good).deliveries, 2, "it was not sent");
    w.send("a");
    w.done("a");
    assert_eq!(Vec::from_iter(w.group(GROUP).retries.keys()), [&bad]);
    for (failures, pause_s) in (3..).zip([1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]) {
        let oldest = w.oldest().unwrap();
        assert_eq!(
            (oldest.position, oldest.deliveries(), oldest.holder),
            (bad, failures, None)
        );
        w.h.restore();
        w.wait(pause_s * SECOND_US - 1);
        assert!(!w.h.state.is_pause_ending(w.h.now_us) && !w.h.state.assign_due());
        assert!(w.h.state.is_pause_ending(w.h.now_us + 1));
        assert_eq!(w.told(), []);
        w.wait(1);
        assert_eq!(w.told(), told(&[(bad.revision, "a", 1)]));
        w.crash("a", 1);
    }
    w.wait(GROUP_PAUSE_MAX_US);
    w.send("a");
    w.done("a");
    assert!(w.oldest().is_none() && w.group(GROUP).retries.is_empty());
}

#[test]
fn a_pause_ends_when_time_is_set_back() {
    let (w, _) = with_failed_message();
    assert!(w.h.state.is_pause_ending(w.h.now_us - 3 * GROUP_PAUSE_MAX_US));
}

#[test]
fn a_takeover_is_a_failure_from_level_5_on() {
    for (level, failures) in [(4, 0), (5, 1)] {
        let mut w = World::at(FeatureLevel::new(level).unwrap());
        w.join("a", GROUP, 1);
        let position = w.event("job", 1)[0].position();
        w.send("a");
        w.connect("a");
        assert_eq!(w.group(GROUP).retry_of(position).deliveries, failures);
        assert_eq!(w.session("a").unwrap().in_flight.len(), 1 - failures as usize);
        w.crash("a", 1);
        assert_eq!(w.group(GROUP).retries.len(), failures as usize);
    }
}

#[test]
fn a_takeover_blames_only_the_oldest_unrecorded_message() {
    let mut w = World::new();
    w.join("a", GROUP, 1);
    let positions = ["first", "second"].map(|topic| w.event(topic, 1)[0].position());
    let mut take_over = || {
        w.connect("a");
        positions.map(|position| w.group(GROUP).retry_of(position).deliveries)
    };
    assert_eq!([take_over(), take_over()], [[1, 0], [2, 0]]);
}

#[test]
fn a_dead_letter_replaces_its_message_and_goes_only_to_other_groups() {
    let (mut w, [bad, _]) = with_failed_message();
    w.join("b", "$share/other/#", 1);
    w.told();
    w.set_policy(at_most(3));
    assert!(w.h.state.is_pause_ending(w.h.now_us));
    let letters = w.wait(0);
    assert_eq!(letters, [TopicName::parse(&format!("dead-letters/g/{bad}")).unwrap()]);
    let letter = w.h.state.snapshot().get(&letters[0]).unwrap().unwrap();
    assert_eq!(w.told(), told(&[(letter.revision(), "b", 1)]));
    let metadata = letter.metadata();
    let names = ["dead-topic", "dead-kind", "dead-cursor", "dead-deliveries"];
    assert_eq!(
        names.map(|name| metadata.user_property(name).unwrap()),
        ["bad", "event", &bad.to_string(), "3"]
    );
    assert_eq!(letter.payload(), "now");
    assert!(!w.group(GROUP).retries.contains_key(&bad) && !w.h.state.consumers.interest.held.contains(bad));
}

#[test]
fn a_skip_takes_any_message_from_its_holder() {
    let mut full = MetadataBuilder::new();
    (0..32).for_each(|_| drop(full.content_type("text/plain").user_property("own", "1").build()));
    for qos in [1, 2] {
        let mut w = World::new();
        w.join("a", GROUP, qos);
        w.publish(Put {
            qos: 0,
            ..put("job", "v")
        });
        let metadata = full.build().unwrap();
        let position = w.publish(Delete {
            qos,
            metadata,
            ..delete("job")
        })[0]
            .position();
        w.send("a");
        assert_eq!(w.skip(position.previous()), Outcome::NotFound);
        assert_matches!(w.skip(position), Outcome::Applied { .. });
        assert!(w.session("a").unwrap().connection.is_none() && w.oldest().is_none());
        assert_eq!(w.skip(position), Outcome::NotFound);
        let topic = GroupPolicy::default().dead_letter_topic("g", position).unwrap();
        let metadata = w.h.state.snapshot().get(&topic).unwrap().unwrap().metadata();
        let found = ["dead-kind", "dead-empty", "dead-omitted", "own"].map(|name| metadata.user_property(name));
        assert_eq!(found, [Some("deletion"), Some("on"), Some("properties"), None]);
        assert_eq!(metadata.content_type(), Some("text/plain"));
    }
}

#[test]
fn a_group_ends_with_its_paused_messages() {
    let (mut w, _) = with_failed_message();
    w.unsubscribe("a", GROUP);
    w.h.state
        .consumers
        .trim(&mut w.h.state.rows, u32::MAX, FOREVER)
        .unwrap();
    assert_eq!(w.h.state.message_count(), 0);
    assert!(!w.h.state.is_pause_ending(u64::MAX));
}
