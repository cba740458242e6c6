//! The messages of devices, and the losses that faults have caused. A message is identified by its payload.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Time;

/// The start of each payload.
const PAYLOAD_START: &str = r#"{"by":"device"#;

/// The payloads of each topic, in their order.
pub(super) type Messages = BTreeMap<String, Vec<String>>;

/// The payload of message `number` of the device at `place`.
pub(super) fn payload(place: usize, number: u64) -> String {
    format!(r#"{PAYLOAD_START}{place}-{number}"}}"#)
}

/// The place and the number in `payload`.
pub(super) fn parse_payload(payload: &str) -> Option<(usize, u64)> {
    let (place, number) = payload
        .strip_prefix(PAYLOAD_START)?
        .strip_suffix("\"}")?
        .split_once('-')?;
    Some((place.parse().ok()?, number.parse().ok()?))
}

/// The payloads that occur in `bytes`.
pub(crate) fn payloads_in(bytes: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bytes);
    let found = text.match_indices(PAYLOAD_START).filter_map(|(at, _)| {
        let rest = &text[at..];
        Some(&rest[..=rest.find('}')?])
    });
    Vec::from_iter(found.filter(|text| parse_payload(text).is_some()).map(str::to_owned))
}

/// A PUBLISH of a device.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub(super) place: usize,
    /// The topic under which it is kept.
    pub(super) topic: String,
    /// Empty for a deletion.
    pub(super) payload: String,
    pub(super) at: Time,
    pub(super) is_retained: bool,
    pub(super) is_qos_0: bool,
    pub(super) is_acknowledged: bool,
}

/// A cluster was put back to its images.
#[derive(Debug, Clone)]
pub(crate) struct Rollback {
    pub(crate) cluster: usize,
    pub(crate) at: Time,
    /// The payloads that were on its disks, and are not in all of the images.
    pub(crate) discarded: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// In the order of sending.
    pub(super) sent: Vec<Sent>,
    pub(crate) rollback: Option<Rollback>,
    pub(crate) had_full_disk: bool,
    /// When the other broker has last restarted without its data.
    pub(super) forgot_at: Option<Time>,
    /// The messages that it has not queued, or has discarded, for that reason; by client identifier.
    pub(super) forgotten: BTreeMap<String, BTreeSet<String>>,
    /// The messages that it has refused for their content.
    pub(super) refused: BTreeSet<String>,
}

impl Ledger {
    pub(super) fn rollback_of(&self, place: usize) -> Option<&Rollback> {
        self.rollback.as_ref().filter(|rollback| rollback.cluster == place)
    }

    /// When `place` has last lost data.
    pub(super) fn loss_at(&self, place: usize) -> Option<Time> {
        match place {
            super::plan::FAR => self.forgot_at,
            _ => self.rollback_of(place).map(|rollback| rollback.at),
        }
    }

    pub(super) fn is_discarded(&self, place: usize, payload: &str) -> bool {
        self.rollback_of(place)
            .is_some_and(|rollback| rollback.discarded.contains(payload))
    }

    pub(super) fn find(&self, payload: &str) -> Option<&Sent> {
        self.sent.iter().find(|sent| sent.payload == payload)
    }
}
