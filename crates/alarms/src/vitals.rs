//! The status that members exchange every second: disks, clocks, states, and alarms.

use banyan_consensus::apply::digests::DigestMark;
use banyan_peer::wire::WireError;
use banyan_peer::{Codec, Request, kinds, wire};
use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::{Alarm, AlarmKind};

/// First byte of the encoding. Other versions are ignored.
const VERSION: u8 = 1;

/// Requests the status of a node.
pub const VITALS: Request<(), Vitals> = Request::new(
    kinds::VITALS,
    Codec::EMPTY,
    Codec {
        encode: Vitals::encode,
        decode: |bytes| Vitals::decode(bytes).ok_or_else(|| WireError::new("unknown format")),
    },
);

/// Announces that the sender stops, because its state differs from that of the others. The body is the reason.
pub const DIVERGED: Request<String, ()> = Request::new(kinds::DIVERGED, Codec::TEXT, Codec::EMPTY);

/// Announces that the sender stops, because its data is damaged. The body is the reason.
pub const DAMAGED: Request<String, ()> = Request::new(kinds::DAMAGED, Codec::TEXT, Codec::EMPTY);

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Vitals {
    /// Its wall clock, microseconds since the epoch.
    pub now_us: u64,
    /// Last log index known to be committed.
    pub committed_index: u64,
    /// Last log index applied.
    pub applied_index: u64,
    /// Digests at recent log indexes, by index.
    pub digests: Vec<DigestMark>,
    /// Free space of its data directory, if known.
    pub disk: Option<DiskSpace>,
    /// Duration of recent log syncs, if there were any.
    pub sync: Option<SyncTime>,
    /// Whether it is draining before it stops, and should not lead.
    pub is_draining: bool,
    /// Its alarms.
    pub(crate) alarms: Vec<AlarmRow>,
}

/// Space on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// Free space for the node, bytes.
    pub free_bytes: u64,
    /// Total size, bytes.
    pub total_bytes: u64,
    /// The disk is low below this value, bytes.
    pub floor_bytes: u64,
    /// Whether it is low, or was and is still close to the floor.
    pub is_low: bool,
}

/// Duration of syncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncTime {
    /// Number of syncs in the last seconds.
    pub count: u64,
    /// Median, microseconds.
    pub median_us: u64,
}

/// An encoded [`Alarm`]: the kind is a name, so that nodes skip only the alarms whose kind they do not know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AlarmRow {
    kind: String,
    node_id: u64,
    since_us: u64,
    detail: String,
}

impl Vitals {
    /// Sets the alarms.
    #[must_use]
    pub(crate) fn with_alarms<'a>(mut self, alarms: impl Iterator<Item = &'a Alarm>) -> Self {
        let row = |alarm: &Alarm| AlarmRow {
            kind: alarm.kind.name().to_owned(),
            node_id: alarm.node_id,
            since_us: alarm.since_us,
            detail: alarm.detail.clone(),
        };
        self.alarms = alarms.map(row).collect();
        self
    }

    /// The alarms whose kind this version knows.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> {
        self.alarms.iter().filter_map(|row| {
            Some(Alarm {
                kind: AlarmKind::from_name(&row.kind)?,
                node_id: row.node_id,
                since_us: row.since_us,
                detail: row.detail.clone(),
            })
        })
    }

    /// The encoded form: the version, then the output of [`wire`].
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let body = wire::encode(self);
        let mut bytes = BytesMut::with_capacity(1 + body.len());
        bytes.put_u8(VERSION);
        bytes.put_slice(&body);
        bytes.freeze()
    }

    /// Decodes the output of [`encode`](Self::encode); `None` for another version or invalid bytes.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first() {
            Some((&VERSION, body)) => wire::decode(body).ok(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encoded_is_decoded_and_other_versions_are_not() {
        let alarm = Alarm {
            kind: AlarmKind::DiskSlow,
            node_id: 7,
            since_us: 5,
            detail: "slow".into(),
        };
        let vitals = Vitals {
            now_us: 9,
            digests: vec![(1, 2), (3, u128::MAX)],
            ..Vitals::default()
        }
        .with_alarms([&alarm].into_iter());
        let bytes = vitals.encode();
        let decoded = Vitals::decode(&bytes).unwrap();
        assert_eq!(decoded, vitals);
        assert_eq!(decoded.alarms().collect::<Vec<_>>(), [alarm]);
        let mut newer = bytes.to_vec();
        newer[0] += 1;
        assert_eq!(Vitals::decode(&newer), None);
        assert_eq!(Vitals::decode(&[]), None);
    }
}
