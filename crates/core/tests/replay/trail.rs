//! A hash of the digests and results of all entries so far. It also shows a difference that a later entry overwrites.
//!
//! The recorded values depend on each byte that this file hashes. So it names fields one by one, and uses neither `Debug` nor `Hash`.

use banyan_core::state::{Applied, Assigned, Change, ChangeKind, Digest, Disposition, Outcome};
use xxhash_rust::xxh3::Xxh3;

#[derive(Default)]
pub struct Trail(Xxh3);

impl Trail {
    pub fn hash(&self) -> u64 {
        self.0.digest()
    }

    pub fn add_entry(&mut self, applied: &Applied, digest: Digest) {
        self.0.update(&digest.as_u128().to_be_bytes());
        for batch in &applied.batches {
            if let Disposition::Taken(outcomes) | Disposition::Interrupted { outcomes, .. } = &batch.disposition {
                outcomes.iter().for_each(|outcome| self.add_outcome(outcome));
            }
        }
        applied.changes.iter().for_each(|change| self.add_change(change));
        applied.assigned.iter().for_each(|one| self.add_assigned(one));
        applied.closed.iter().for_each(|closed| self.add(&[closed.fence]));
    }

    /// Tells the outcomes of writes, connects and changes of rights apart. All others only count.
    fn add_outcome(&mut self, outcome: &Outcome) {
        match *outcome {
            Outcome::Applied { revision, created } => self.add(&[1, revision, created.into()]),
            Outcome::Deleted { revision } => self.add(&[2, revision]),
            Outcome::Unchanged { revision } => self.add(&[3, revision]),
            Outcome::Superseded { winner } => self.add(&[4, winner]),
            Outcome::ConditionFailed { current } => self.add(&[5, current]),
            Outcome::Published { revision } => self.add(&[6, revision]),
            Outcome::Connected { fence, session_present } => self.add(&[7, fence, session_present.into()]),
            Outcome::SecurityChanged { revision, revokes } => self.add(&[8, revision, revokes.into()]),
            Outcome::Reauthorize => self.add(&[9]),
            Outcome::Fenced => self.add(&[10]),
            Outcome::TooLate => self.add(&[11]),
            _ => self.add(&[0]),
        }
    }

    fn add_change(&mut self, change: &Change) {
        self.add(&[change.revision, change.ordinal.into()]);
        self.0.update(change.topic.as_str().as_bytes());
        match &change.kind {
            // The digest covers the record.
            ChangeKind::Put { qos, .. } => self.add(&[(*qos).into()]),
            ChangeKind::Delete(deletion) => {
                self.add(&[deletion.timestamp_us, deletion.cause.expired_at_us().unwrap_or(0)]);
                self.0.update(&deletion.publisher);
            }
            ChangeKind::Event { event, .. } => {
                self.0.update(&event.publisher);
                self.0.update(&event.payload);
            }
        }
    }

    fn add_assigned(&mut self, assigned: &Assigned) {
        let delivery = assigned.assignment.delivery.map_or(0, |number| number.get().into());
        let is_alone = assigned.assignment.is_alone.into();
        self.add(&[assigned.fence, assigned.change.revision, delivery, is_alone]);
    }

    fn add(&mut self, numbers: &[u64]) {
        numbers.iter().for_each(|number| self.0.update(&number.to_be_bytes()));
    }
}
