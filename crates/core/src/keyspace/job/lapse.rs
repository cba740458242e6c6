//! *Lapses*: the spans of log time that alerts do not count as the silence of devices.
//!
//! ```text
//! row      end u64 | details?
//! details  refused since u64 | count u16 | lapse*; from feature level 8
//! lapse    kind u8 | from u64 | to u64 | revision u64
//! kind     0: outage; 1: jump; 2: reset
//! ```

use std::sync::Arc;

use crate::keyspace::sync::Row;
use crate::limits::OUTAGE_MIN_US;
use crate::wire::{DecodeError, FieldReader, put_count, put_numbers};

/// Earlier lapses are forgotten.
const LAPSES_MAX: usize = 16;

/// The latest lapses of a cluster. All times are log times, microseconds. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lapses {
    /// The end of the last one; 0 if there was none.
    pub end_us: u64,
    /// Since when writes are refused for lack of disk space; 0 if they are not.
    pub refused_since_us: u64,
    /// The oldest first.
    pub list: Arc<[Lapse]>,
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lapse {
    /// What has happened.
    pub kind: LapseKind,
    /// The time before it.
    pub from_us: u64,
    /// The time after it.
    pub to_us: u64,
    /// The last revision before it.
    pub revision: u64,
}

/// The kinds of lapses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LapseKind {
    /// No client could write.
    Outage = 0,
    /// Log time has jumped forward, while clients could write.
    Jump = 1,
    /// Log time was set back.
    Reset = 2,
}

impl Lapse {
    /// The time from which an age counts after this lapse, if it has counted from `time_us` before, and is compared with `bound_us`.
    #[must_use]
    pub const fn counts_from_us(&self, time_us: u64, bound_us: u64) -> u64 {
        match self.kind {
            LapseKind::Outage if time_us < self.to_us && self.from_us.saturating_sub(time_us) <= bound_us => self.to_us,
            LapseKind::Jump if time_us <= self.from_us => time_us + (self.to_us - self.from_us),
            _ => time_us,
        }
    }

    /// The time that `time_us` stands for after this reset, if it is from before.
    fn set_back(&self, time_us: u64) -> u64 {
        match time_us > self.to_us {
            true => self.to_us.saturating_sub(self.from_us.saturating_sub(time_us)),
            false => time_us,
        }
    }
}

impl Lapses {
    /// One outage whose start is not known, as below feature level 8.
    #[must_use]
    pub fn ending_at(end_us: u64) -> Self {
        let outage = Lapse {
            kind: LapseKind::Outage,
            from_us: 0,
            to_us: end_us,
            revision: 0,
        };
        Self {
            end_us,
            refused_since_us: 0,
            list: (end_us > 0).then_some(outage).into_iter().collect(),
        }
    }

    /// The timestamp of a record of `revision`, in the time of today. Without that, one from before a reset would be in the future.
    #[must_use]
    pub fn corrected_us(&self, timestamp_us: u64, revision: u64) -> u64 {
        let resets = (self.list.iter()).filter(|lapse| lapse.kind == LapseKind::Reset && revision <= lapse.revision);
        resets.fold(timestamp_us, |time_us, reset| reset.set_back(time_us))
    }

    /// Adds `new`. A reset also takes back as much of the earlier lapses as they were ahead.
    pub(crate) fn push(&mut self, new: Lapse) {
        let mut list = self.list.to_vec();
        if new.kind == LapseKind::Reset {
            list.retain_mut(|lapse| {
                if lapse.kind != LapseKind::Reset {
                    (lapse.from_us, lapse.to_us) = (new.set_back(lapse.from_us), new.set_back(lapse.to_us));
                }
                lapse.kind == LapseKind::Reset || lapse.to_us >= lapse.from_us + OUTAGE_MIN_US
            });
            self.refused_since_us = new.set_back(self.refused_since_us);
        }
        list.push(new);
        self.list = list[list.len().saturating_sub(LAPSES_MAX)..].into();
        let forward = self.list.iter().filter(|lapse| lapse.kind != LapseKind::Reset);
        self.end_us = forward.map(|lapse| lapse.to_us).max().unwrap_or(0);
    }
}

impl Row for Lapses {
    fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.end_us]);
        if *self != Self::ending_at(self.end_us) {
            put_numbers(out, &[self.refused_since_us]);
            put_count(out, self.list.len());
            for lapse in &*self.list {
                out.push(lapse.kind as u8);
                put_numbers(out, &[lapse.from_us, lapse.to_us, lapse.revision]);
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let end_us = reader.u64()?;
        if reader.is_at_end() {
            return Ok(Self::ending_at(end_us));
        }
        let refused_since_us = reader.u64()?;
        let list: Vec<_> = reader.list(|reader| {
            Ok(Lapse {
                kind: match reader.u8()? {
                    0 => LapseKind::Outage,
                    1 => LapseKind::Jump,
                    2 => LapseKind::Reset,
                    other => return Err(DecodeError::Kind(other)),
                },
                from_us: reader.u64()?,
                to_us: reader.u64()?,
                revision: reader.u64()?,
            })
        })?;
        Ok(Self {
            end_us,
            refused_since_us,
            list: list.into(),
        })
    }
}
