//! Ordered groups: all unacknowledged messages of a key are with one member, in the order of the log.

use std::assert_matches;
use std::num::NonZeroU8;

use super::retries::{GROUP, at_most};
use super::*;
use crate::command::GroupPolicy;

const CLIENTS: [&str; 3] = ["a", "b", "c"];
const KEYS: usize = 6;

fn by_levels(levels: u8) -> GroupPolicy {
    GroupPolicy {
        key_levels: NonZeroU8::new(levels),
        ..at_most(4)
    }
}

fn ordered(members: &[&str]) -> World {
    let mut w = World::new();
    w.set_policy(by_levels(1));
    members.iter().for_each(|member| w.join(member, GROUP, 2));
    w
}

impl World {
    fn owner(&self, key: usize) -> Bytes {
        let topic = TopicName::parse(&format!("{key}/x")).unwrap();
        self.group(GROUP).owner_of(&topic).unwrap().clone()
    }

    fn key_of(&self, client: &str) -> String {
        (0..).find(|key| self.owner(*key) == client).unwrap().to_string()
    }
}

#[test]
fn only_the_keys_of_a_joining_member_move() {
    let mut w = ordered(&["a", "b"]);
    let before = Vec::from_iter((0..3_000).map(|key| w.owner(key)));
    w.join("c", GROUP, 1);
    let moved = Vec::from_iter((0..3_000).filter(|key| w.owner(*key) != before[*key]));
    assert!(moved.iter().all(|key| w.owner(*key) == "c") && (900..1_100).contains(&moved.len()));
}

#[test]
fn a_group_that_waits_for_an_owner_needs_no_log_entries() {
    let mut w = ordered(&["a", "b"]);
    let (slow, idle) = (w.key_of("a"), w.key_of("b"));
    let events = Vec::from_iter((0..=GROUP_WINDOW_MIN).map(|_| &slow).chain([&idle]).map(|key| {
        let Operation::Event(event) = event(key) else {
            unreachable!()
        };
        Operation::Event(Event { qos: 2, ..event })
    }));
    let (_, applied) = w.h.batch(&events);
    assert!(applied.assigned.len() == GROUP_WINDOW_MIN.into() && applied.assigned.iter().all(|one| one.qos == 1));
    w.h.restore();
    assert!(!w.h.state.assign_due() && w.group(GROUP).awaited() == Some(&bytes("a")));
    w.send("a");
    w.done("a");
    assert_eq!(
        Vec::from_iter(w.told().into_iter().map(|(_, client, _)| client)),
        ["a", "b"]
    );
}

#[test]
fn a_new_member_waits_only_for_the_keys_that_another_has() {
    let both = ordered(&["a", "b"]);
    let mut keys = (0..)
        .filter(|key| both.owner(*key) == "b")
        .map(|key: usize| key.to_string());
    let [moving, unrelated] = [(); 2].map(|()| keys.next().unwrap());
    let mut w = ordered(&["a"]);
    (0..GROUP_WINDOW_MIN).for_each(|_| drop(w.event(&moving, 1)));
    let [first, second] = [&unrelated, &moving].map(|key| w.event(key, 1)[0].revision);
    w.told();
    w.join("b", GROUP, 1);
    assert_eq!(w.told(), told(&[(first, "b", 1)]));
    w.h.restore();
    for _ in 0..GROUP_WINDOW_MIN {
        assert!(w.told().is_empty() && !w.h.state.assign_due() && w.group(GROUP).is_handing_over());
        w.send("a");
        w.done("a");
    }
    assert_eq!(w.told(), told(&[(second, "b", 1)]));
    assert!(!w.group(GROUP).is_handing_over());
}

#[test]
fn a_handover_of_large_messages_needs_no_log_entries() {
    let mut w = ordered(&["a"]);
    let key = ordered(&["a", "b"]).key_of("b");
    let Operation::Event(small) = event(&key) else {
        unreachable!()
    };
    let payload = vec![0; crate::limits::ENTRY_WORK_MAX / 2].into();
    let large = Event { payload, ..small };
    (0..2).for_each(|_| drop(w.publish(large.clone())));
    w.join("b", GROUP, 1);
    w.event(&key, 1);
    w.h.items(&[Item::Assign { limit: 10 }]);
    assert!(!w.h.state.assign_due() && w.group(GROUP).is_handing_over());
}

#[test]
fn a_member_that_unsubscribes_keeps_the_messages_that_its_client_has() {
    let mut w = ordered(&["a", "b"]);
    let key = w.key_of("a");
    let [sent, unsent] = [(); 2].map(|()| w.event(&key, 1)[0].position());
    w.told();
    let filters = vec![SubscriptionFilter::parse(GROUP).unwrap()];
    w.send_command(
        "a",
        Unsubscribe {
            filters,
            sending: vec![sent],
        },
    );
    w.h.restore();
    assert!(w.told().is_empty() && !w.h.state.assign_due());
    w.send_command(
        "a",
        Progress {
            settled: vec![sent],
            ..Progress::default()
        },
    );
    assert_eq!(w.told(), told(&[(unsent.revision, "b", 1)]));
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Join(usize),
    Disconnect(usize),
    Unsubscribe(usize),
    Publish(usize),
    Send(usize),
    Done(usize),
    Wait,
    Skip,
    Restore,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = || 0..CLIENTS.len();
    let step = prop_oneof![
        8 => client().prop_map(Step::Join),
        4 => client().prop_map(Step::Disconnect),
        1 => (1..CLIENTS.len()).prop_map(Step::Unsubscribe),
        10 => (0..KEYS).prop_map(Step::Publish),
        14 => client().prop_map(Step::Send),
        5 => client().prop_map(Step::Done),
        3 => Just(Step::Wait),
        1 => Just(Step::Skip),
        1 => Just(Step::Restore),
    ];
    prop::collection::vec(step, 20..80)
}

/// Runs steps, and tracks the unfinished messages with their keys.
struct Follower {
    w: World,
    unfinished: BTreeMap<MessagePosition, usize>,
}

impl Follower {
    fn step(&mut self, step: Step) {
        let w = &mut self.w;
        let is_connected = |at: usize| {
            w.session(CLIENTS[at])
                .is_some_and(|session| session.connection.is_some())
        };
        match step {
            Step::Join(at) => w.join(CLIENTS[at], GROUP, 2),
            Step::Disconnect(at) if is_connected(at) => w.disconnect(CLIENTS[at]),
            Step::Unsubscribe(at) if is_connected(at) => w.unsubscribe(CLIENTS[at], GROUP),
            Step::Publish(key) => {
                let position = w.event(&format!("{key}/{}", self.unfinished.len()), 2)[0].position();
                self.unfinished.insert(position, key);
            }
            Step::Send(at) if is_connected(at) && !Self::must_wait(w, CLIENTS[at]) => w.send(CLIENTS[at]),
            Step::Done(at) if is_connected(at) => {
                if let Some(position) = w.done(CLIENTS[at]) {
                    let key = self.unfinished.remove(&position).expect("finished once");
                    let overtaken = self.unfinished.range(..position).find(|(_, other)| **other == key);
                    assert_eq!(overtaken, None, "{position:?} is done too early");
                }
            }
            Step::Wait => {
                for letter in w.wait(2_000_000) {
                    let position = crate::control::parse_cursor(letter.levels().last().unwrap()).unwrap();
                    self.unfinished.remove(&position).expect("finished once");
                }
            }
            Step::Skip => {
                if let Some(oldest) = w.h.state.snapshot().oldest_of(w.group(GROUP)) {
                    assert_matches!(w.skip(oldest.position), Outcome::Applied { .. });
                    self.unfinished.remove(&oldest.position).expect("finished once");
                }
            }
            Step::Restore => w.h.restore(),
            _ => {}
        }
        self.check();
    }

    /// Whether a connection would hold back its next message, because that or the former one is alone.
    fn must_wait(w: &World, client: &str) -> bool {
        let session = w.session(client).unwrap();
        let mut first = session.positions_of(GROUP.as_bytes()).take(session.in_flight.len() + 1);
        !session.in_flight.is_empty() && first.any(|position| w.group(GROUP).assignment_of(position).is_alone)
    }

    /// One member has the first unfinished messages of each key, and no other has any.
    fn check(&self) {
        let mut holders = BTreeMap::new();
        for session in CLIENTS.iter().filter_map(|client| self.w.session(client)) {
            for position in session.positions_of(GROUP.as_bytes()) {
                assert_eq!(holders.insert(position, session.client_id.clone()), None);
            }
        }
        for key in 0..KEYS {
            let positions = self.unfinished.iter().filter(|(_, other)| **other == key);
            let mut places = Vec::from_iter(positions.map(|(position, _)| holders.get(position)));
            places.dedup();
            assert!(places.iter().skip(1).all(Option::is_none), "key {key} is at {places:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn a_key_is_with_one_member_after_each_entry(steps in steps()) {
        let mut follower = Follower { w: ordered(&["a"]), unfinished: BTreeMap::new() };
        for step in steps.into_iter().chain((0..CLIENTS.len()).map(Step::Join)) {
            follower.step(step);
        }
        for _ in 0..200 {
            if follower.unfinished.is_empty() {
                break;
            }
            follower.step(Step::Wait);
            (0..CLIENTS.len()).flat_map(|at| [Step::Send(at), Step::Done(at)]).for_each(|step| follower.step(step));
        }
        prop_assert!(follower.unfinished.is_empty(), "{:?}", follower.unfinished);
        prop_assert!(follower.w.group(GROUP).retries.is_empty());
    }
}

#[test]
fn a_new_key_takes_effect_after_a_handover() {
    let mut w = World::new();
    ["a", "b"].iter().for_each(|member| w.join(member, GROUP, 1));
    let key = ordered(&["a", "b"]).key_of("b");
    w.event(&format!("{key}/x"), 1);
    w.set_policy(by_levels(1));
    w.told();
    let next = w.event(&format!("{key}/y"), 1)[0].revision;
    let assigned = w.h.items(&[Item::Assign { limit: 10 }]).assigned;
    w.tell(assigned);
    assert!(w.told().is_empty() && w.group(GROUP).is_handing_over());
    w.send("a");
    w.done("a");
    assert_eq!(w.told(), told(&[(next, "b", 1)]));
}
