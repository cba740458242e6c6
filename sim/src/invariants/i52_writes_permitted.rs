//! I-52: every write in the log was permitted at its index, wills included.
//!
//! The model decides by the rules in force at that place of the log. A batch that was judged by older rules must have no
//! effect, and neither must a will whose client has lost the right. The reference replica shows whether they had one, so the extra
//! changes of another fault are not blamed on them.

use std::collections::BTreeSet;

use banyan_core::state;

use super::divergence::{Agreement, Revisions};
use super::sessions::name;
use crate::history::{Finished, History, Invariant, Observation, Serial, Violation};
use crate::model::{Outcome, RefusedWill, Replay};

const ID: &str = "I-52";

/// See the module.
#[derive(Debug, Default)]
pub(super) struct WritesPermitted {
    revisions: Revisions,
}

impl Invariant for WritesPermitted {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        self.revisions.add(observation);
        Ok(())
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let Some(replay) = finished.replay else {
            return Ok(());
        };
        let violation = |message| {
            Err(Violation {
                invariant: ID,
                at: finished.at,
                message,
            })
        };
        let Agreement { before, through, .. } = self.revisions.agreement(finished);
        for decision in replay.decisions().iter().take_while(|decision| decision.index < before) {
            if let Some(forbidden) = &decision.forbidden {
                let who = forbidden
                    .who
                    .as_ref()
                    .map_or_else(|| "a client".to_owned(), ToString::to_string);
                return violation(format!(
                    "log index {} has a request of {who}, who might not {} {}",
                    decision.index, forbidden.action, forbidden.topic
                ));
            }
        }
        // The first entry at which apply and the model part. Later differences may only follow from it.
        let parting = finished
            .effects
            .iter()
            .find(|effects| replay.revision_at_index(effects.index) != Some(*effects.revisions.end()));
        let through = parting.map_or(through, |effects| effects.index.min(through));
        let seen = seen(finished.history);
        let is_published = |will: &&RefusedWill| {
            let changes = parting
                .filter(|effects| effects.index == will.index)
                .map(|effects| &effects.applied.changes);
            will.serial.is_some_and(|serial| seen.contains(&serial))
                || changes
                    .into_iter()
                    .flatten()
                    .any(|change| change.topic.as_str() == will.forbidden.topic)
        };
        let mut wills = replay.refused_wills().iter().take_while(|will| will.index <= through);
        if let Some(will) = wills.find(is_published) {
            return violation(format!(
                "will {} was published to {} at log index {}, although its client might not do that any more",
                name(will.serial),
                will.forbidden.topic,
                will.index
            ));
        }
        // Whether apply has sent a batch of that entry back; `None` without the reference replica.
        let has_returned = |index: u64| {
            let mut commands = finished.effects.get(index as usize)?.commands.iter();
            Some(commands.any(|(_, outcome)| *outcome == state::Outcome::Reauthorize))
        };
        let mut indexes = replay.returned_at().iter().take_while(|index| **index <= through);
        if let Some(index) = indexes.find(|index| has_returned(**index) == Some(false)) {
            return violation(format!(
                "the batch at log index {index} was applied, although it was judged by older rules"
            ));
        }
        let mut returned = returned(replay, before).take_while(|(index, _)| *index <= through);
        if let Some((index, serial)) =
            returned.find(|(index, serial)| seen.contains(serial) && has_returned(*index).is_none())
        {
            return violation(format!(
                "{serial} had an effect, although its batch at log index {index} was judged by older rules"
            ));
        }
        Ok(())
    }
}

/// The serials that clients have received, or whose writes were acknowledged.
fn seen(history: &History) -> BTreeSet<Serial> {
    let delivered = history
        .subscriptions
        .iter()
        .flat_map(|subscription| &subscription.deliveries);
    let delivered = delivered.filter_map(|delivery| delivery.serial);
    let received = history.receptions.iter().flat_map(|reception| &reception.messages);
    let received = received.filter_map(|message| message.serial);
    let answered = history
        .operations
        .iter()
        .filter(|operation| operation.effect_revision().is_some());
    let answered = answered.filter_map(|operation| operation.call.serial());
    delivered.chain(received).chain(answered).collect()
}

/// Writes in batches that went back to their origin, and that had no effect later. From the index `agreed_before` on, the model cannot
/// tell that.
fn returned(replay: &Replay, agreed_before: u64) -> impl Iterator<Item = (u64, Serial)> {
    let may_be_done = move |serial: Serial| {
        let mut decisions = replay.decisions_of(serial);
        decisions.any(|decision| decision.index >= agreed_before || matches!(decision.outcome, Outcome::Done { .. }))
    };
    let serials = replay.returned().iter().map(|(index, serial)| (*index, *serial));
    serials.filter(move |(_, serial)| !may_be_done(*serial))
}

#[cfg(test)]
mod tests {
    use banyan_core::command::{Command, Condition, Put};
    use bytes::Bytes;

    use super::super::limited::testing::*;
    use super::super::testing::*;
    use super::*;
    use crate::history::NodeObservation;
    use crate::model::testing::{IntoOperation, put, serial};

    fn by_ann(topic: &str, counter: u32) -> Command {
        let put = Put {
            publisher: Bytes::from_static(b"ann"),
            ..put(topic, counter)
        };
        put.into_operation().into()
    }

    fn accepts(run: &Run) -> bool {
        run.finish(&mut WritesPermitted::default()).is_ok()
    }

    #[test]
    fn writes_are_judged_at_their_index() {
        let mut run = secured(&["allow put a"]);
        run.log.judged_by(ENFORCED, &[by_ann("a", 1)]);
        assert!(accepts(&run));
        run.log.judged_by(ENFORCED, &[role(&["allow put b"])]);
        run.log.judged_by(6, &[by_ann("b", 2)]);
        assert!(accepts(&run));
        run.log.judged_by(6, &[by_ann("a", 3)]);
        assert!(!accepts(&run));
    }

    #[test]
    fn nodes_that_differ_from_the_log_have_other_rules() {
        let mut run = secured(&["allow put a"]);
        run.log.judged_by(ENFORCED, &[by_ann("b", 1)]);
        let index = *run.log.log.keys().next_back().unwrap();
        for (revision, ok) in [(ENFORCED, false), (ENFORCED + 1, true), (ENFORCED - 1, true)] {
            let mut invariant = WritesPermitted::default();
            let before = NodeObservation {
                revision,
                ..node(1, 1, index - 1)
            };
            observe(&mut invariant, &[vec![before]]).unwrap();
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{revision}");
        }
    }

    #[test]
    fn a_batch_judged_by_older_rules_has_no_effect() {
        let mut run = secured(&["allow put a"]);
        run.log.judged_by(ENFORCED, &[role(&["allow put b"])]);
        run.log.judged_by(ENFORCED, &[by_ann("a", 1)]);
        assert!(accepts(&run));
        run.subscription("#", 0).deliveries = vec![delivery(1, "a", 1, 6)];
        assert!(!accepts(&run));
        // Judged again, and permitted by then.
        run.log.judged_by(5, &[role(&["allow put a"])]);
        run.log.judged_by(6, &[by_ann("a", 1)]);
        assert!(accepts(&run));
    }

    #[test]
    fn a_returned_batch_is_not_blamed_for_the_changes_of_another() {
        let mut run = secured(&["allow put a"]);
        run.log.judged_by(ENFORCED, &[role(&["allow put b"])]);
        run.log.judged_by(ENFORCED, &[by_ann("a", 1)]);
        run.converge();
        run.nodes[0].revision += 1;
        let mut effects = run.effects();
        assert!(run.finish_with(&effects, &mut WritesPermitted::default()).is_ok());
        effects.last_mut().unwrap().commands[0].1 = state::Outcome::Published { revision: 6 };
        assert!(run.finish_with(&effects, &mut WritesPermitted::default()).is_err());
    }

    #[test]
    fn a_write_that_is_sent_again_may_succeed_on_nodes_that_differ_from_the_log() {
        let conditional = Put {
            publisher: Bytes::from_static(b"ann"),
            condition: Condition::Revision(1),
            ..put("b", 1)
        };
        let write = [conditional.into_operation().into()];
        let mut run = secured(&["allow put a"]);
        run.log.judged_by(ENFORCED, &[role(&["allow put b"])]);
        run.log.judged_by(ENFORCED, &write);
        let returned_at = *run.log.log.keys().next_back().unwrap();
        run.log.judged_by(5, &write);
        run.subscription("#", 0).deliveries = vec![delivery(1, "b", 1, 6)];
        for (revision, ok) in [(5, false), (4, true)] {
            let mut invariant = WritesPermitted::default();
            let position = NodeObservation {
                revision,
                ..node(1, 1, returned_at)
            };
            observe(&mut invariant, &[vec![position]]).unwrap();
            assert_eq!(run.finish(&mut invariant).is_ok(), ok, "{revision}");
        }
    }

    #[test]
    fn a_will_needs_the_right_when_it_is_published() {
        let mut run = secured(&["allow event w"]);
        run.log
            .judged_by(ENFORCED, &[super::super::i57_one_user::tests::connect("ann", 1)]);
        run.log.judged_by(ENFORCED, &[role(&[])]);
        run.log
            .judged_by(5, &[super::super::i57_one_user::tests::connect("ann", 2)]);
        assert!(accepts(&run));
        let delivered = delivery(1, "w", 1, 6);
        assert_eq!(delivered.serial, Some(serial(1)));
        run.subscription("#", 0).deliveries = vec![delivered];
        assert!(!accepts(&run));
    }
}
