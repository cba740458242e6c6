//! Hand-made endings of one topic, which site 1 sends to the centre.

use std::collections::BTreeSet;

use serde_json::json;

use super::checks::{Ending, Place};
use super::ledger::{Ledger, Rollback, Sent, payload, payloads_in};
use super::plan::{FAR, LinksPlan, Sends};

const TOPIC: &str = "tele/device1/value";
const CENTRE: usize = 0;
const SITE: usize = 1;

struct Case {
    plan: LinksPlan,
    ledger: Ledger,
    places: Vec<Place>,
}

fn payloads(numbers: &[u64]) -> Vec<String> {
    Vec::from_iter(numbers.iter().map(|number| payload(SITE, *number)))
}

impl Case {
    /// The device has published 1 to 3, each at that time; 2 with QoS 0.
    fn new(at_site: &[u64], at_centre: &[u64]) -> Self {
        let sent = (1..=3).map(|number| Sent {
            place: SITE,
            topic: TOPIC.to_owned(),
            payload: payload(SITE, number),
            at: number,
            is_retained: false,
            is_qos_0: number == 2,
            is_acknowledged: number != 2,
        });
        let empty = Place {
            sink: json!({ "counts": { "delivered": 0 } }),
            ..Place::default()
        };
        let mut places = vec![empty; FAR + 1];
        let renamed = format!("sites/1/{TOPIC}");
        for (place, topic, numbers) in [(SITE, TOPIC, at_site), (CENTRE, &renamed, at_centre)] {
            let mut payloads = payloads(numbers);
            places[place].messages.insert(topic.to_owned(), payloads.clone());
            places[place]
                .values
                .extend(payloads.pop().map(|last| (topic.to_owned(), last)));
        }
        Self {
            plan: LinksPlan {
                has_prefixes: true,
                ..LinksPlan::draw(0)
            },
            ledger: Ledger {
                sent: sent.collect(),
                ..Ledger::default()
            },
            places,
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn rolled_back(self, cluster: usize, discarded: &[u64]) -> Self {
        let (at, discarded) = (10, BTreeSet::from_iter(payloads(discarded)));
        self.with(|case| case.ledger.rollback = Some(Rollback { cluster, at, discarded }))
    }

    fn broken(&self) -> Option<&'static str> {
        let Self { plan, ledger, places } = self;
        Some(Ending { plan, ledger, places }.check().err()?.0)
    }
}

#[test]
fn each_message_arrives_once_and_in_order() {
    assert_eq!(Case::new(&[1, 2, 3], &[1, 2, 3]).broken(), None);
    for at_centre in [&[1, 3][..], &[2, 1, 3], &[1, 1, 2, 3]] {
        assert_eq!(Case::new(&[1, 2, 3], at_centre).broken(), Some("I-91"), "{at_centre:?}");
    }
    assert_eq!(Case::new(&[1, 3], &[1, 2, 3]).broken(), Some("I-91"));
    assert_eq!(
        Case::new(&[1, 1, 3], &[1, 1, 3]).broken(),
        Some("I-91"),
        "1 has circled"
    );
}

#[test]
fn full_disks_excuse_only_lost_qos_0_and_the_repetitions_of_a_sink() {
    let broken = |at_centre| {
        let case = Case::new(&[1, 2, 3], at_centre);
        case.with(|case| case.ledger.had_full_disk = true).broken()
    };
    assert_eq!([&[1, 3][..], &[1, 2, 1, 2, 3]].map(broken), [None; 2]);
    assert_eq!([&[2, 3][..], &[2, 1, 3]].map(broken), [Some("I-91"); 2]);
}

#[test]
fn a_rollback_excuses_only_the_messages_that_it_has_discarded() {
    let case = || Case::new(&[1, 2, 3], &[1, 3]);
    assert_eq!(case().rolled_back(CENTRE, &[2]).broken(), None);
    assert_eq!(case().rolled_back(CENTRE, &[3]).broken(), Some("I-91"));
    assert_eq!(case().rolled_back(SITE, &[2]).broken(), Some("I-91"));
    assert_eq!(Case::new(&[1], &[1, 2, 3]).rolled_back(SITE, &[2, 3]).broken(), None);
}

#[test]
fn a_sink_that_sends_values_again_restores_those_of_a_rolled_back_centre() {
    let broken = |sends| {
        let case = Case::new(&[1, 2, 3], &[1]).rolled_back(CENTRE, &[2, 3]);
        case.with(|case| case.plan.options[SITE].sends = sends).broken()
    };
    assert_eq!(broken(Sends::Messages), None);
    assert_eq!([Sends::State, Sends::MessagesAndValues].map(broken), [Some("I-94"); 2]);
}

#[test]
fn a_dead_letter_needs_a_refusal_and_is_not_delivered() {
    let case = Case::new(&[1, 2, 3], &[2, 3]).with(|case| {
        let letter = "dead-letters/sink:out/1".to_owned();
        case.places[SITE].values.insert(letter, payload(SITE, 1));
    });
    assert_eq!(case.broken(), Some("I-95"));
    let case = case.with(|case| case.ledger.refused.extend(payloads(&[1])));
    assert_eq!(case.broken(), None);
    let case = case.with(|case| case.places[SITE].sink["counts"]["delivered"] = 3.into());
    assert_eq!(case.broken(), Some("I-91"));
}

#[test]
fn a_link_with_an_error_is_stopped() {
    let case = Case::new(&[1, 3], &[1, 3]).with(|case| case.places[SITE].source = json!({ "error": "refused" }));
    assert_eq!(case.broken(), Some("I-95"));
}

#[test]
fn payloads_are_found_among_other_bytes() {
    let (whole, torn) = (payload(SITE, 7), &payload(SITE, 8)[..15]);
    let bytes = [b"\xff\0", torn.as_bytes(), whole.as_bytes(), torn.as_bytes()].concat();
    assert_eq!(payloads_in(&bytes), [whole]);
}
