//! The part of a sink's row that says which messages wait for it, and counts those that it will never send.
//!
//! ```text
//! queue  count u16 | filter* | cursor                 as long as all of the following is 0 or empty; otherwise:
//!        0xFFFF | count u16 | filter* | cursor | count u16 | former* | sends late u8 | counters | lost through | addressed through
//!        0xFFFE | count u16 | epoch* | queue           if there are epochs
//! former count u16 | filter* | position
//! epoch  revision u64 | id u64
//! ```

use super::Job;
use crate::command::SinkHold;
use crate::delivery_outcome::DeliveryCounters;
use crate::keyspace::sync::Row;
use crate::position::MessagePosition;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_count, put_numbers, put_position};

const EXTENDED: u16 = u16::MAX;
const HAS_EPOCHS: u16 = u16::MAX - 1;
/// A message gets another epoch only if it waits through this many starts.
const EPOCHS_MAX: usize = 16;

/// A sink.
pub type Sink = Job<SinkQueue>;

/// The messages that are stored for a sink.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkQueue {
    /// None if the sink needs only the latest values.
    pub filters: Vec<TopicFilter>,
    /// The sink needs no message up to here.
    pub cursor: MessagePosition,
    /// The former filters, oldest first, each with the last position to which they apply. The cursor is before all of these.
    pub former: Vec<SinkHold>,
    /// Whether the sink gets the writes that lose by their timestamp.
    pub sends_late: bool,
    /// The counts of dead letters and dropped messages. The sink's node counts the delivered ones.
    pub counters: DeliveryCounters,
    /// The last message of the sink that retention has dropped.
    pub lost_through: MessagePosition,
    /// The last message of the sink that is no change: a late write, or a dead letter that is sent again. No watch has their positions.
    pub addressed_through: MessagePosition,
    /// The last starts of nodes, oldest first: the revision before each, and a random id. Two copies of a data directory have the same
    /// id only for the revisions that were copied.
    pub epochs: Vec<(u64, u64)>,
}

/// The name of the backlog of the messages that are addressed to the sink `name`. No topic matches it.
#[must_use]
pub fn own_backlog(name: &str) -> Option<TopicFilter> {
    TopicFilter::parse(&format!("$sink/{name}")).ok()
}

impl SinkQueue {
    /// The id of the epoch in which `revision` was committed; `None` before the first.
    #[must_use]
    pub fn epoch_of(&self, revision: u64) -> Option<u64> {
        let epoch = self.epochs.iter().rfind(|(after, _)| *after < revision);
        epoch.map(|(_, id)| *id)
    }

    /// Begins the epoch `id` after `revision`. If there are too many, the second takes the revisions of the first.
    pub(crate) fn begin_epoch(&mut self, revision: u64, id: u64) {
        self.epochs.pop_if(|(after, _)| *after == revision);
        self.epochs.push((revision, id));
        if self.epochs.len() > EPOCHS_MAX {
            let (after, _) = self.epochs.remove(0);
            self.epochs[0].0 = after;
        }
    }

    /// The filters that apply to the message at `position`.
    #[must_use]
    pub fn filters_at(&self, position: MessagePosition) -> &[TopicFilter] {
        let former = self.former.iter().find(|former| position <= former.cursor);
        former.map_or(&self.filters, |former| &former.filters)
    }

    /// Whether the sink's filters match the message of `topic` at `position`.
    #[must_use]
    pub fn matches(&self, topic: &TopicName, position: MessagePosition) -> bool {
        self.filters_at(position).iter().any(|filter| filter.matches(topic))
    }

    /// The present and former filters, each with the position after which the sink needs their messages.
    pub fn holders(&self) -> impl Iterator<Item = (&TopicFilter, MessagePosition)> {
        let starts = std::iter::once(self.cursor).chain(self.former.iter().map(|former| former.cursor));
        let sets = self.former.iter().map(|former| &former.filters).chain([&self.filters]);
        sets.zip(starts)
            .flat_map(|(filters, start)| filters.iter().map(move |filter| (filter, start)))
    }
}

impl Row for SinkQueue {
    fn encode(&self, out: &mut Vec<u8>) {
        if !self.epochs.is_empty() {
            out.extend(HAS_EPOCHS.to_be_bytes());
            put_count(out, self.epochs.len());
            self.epochs
                .iter()
                .for_each(|&(after, id)| put_numbers(out, &[after, id]));
        }
        let is_extended = !self.former.is_empty()
            || self.sends_late
            || !self.counters.is_empty()
            || self.lost_through.max(self.addressed_through) > MessagePosition::default();
        if is_extended {
            out.extend(EXTENDED.to_be_bytes());
        }
        SinkHold::write_parts(&self.filters, self.cursor, out);
        if is_extended {
            put_count(out, self.former.len());
            self.former.iter().for_each(|former| former.write(out));
            out.push(self.sends_late.into());
            self.counters.encode(out);
            put_position(out, self.lost_through);
            put_position(out, self.addressed_through);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (mut count, mut epochs) = (reader.u16()?, Vec::new());
        if count == HAS_EPOCHS {
            epochs = reader.list(|reader| Ok((reader.u64()?, reader.u64()?)))?;
            count = reader.u16()?;
        }
        if count != EXTENDED {
            return Ok(Self {
                filters: (0..count).map(|_| reader.filter()).collect::<Result<_, _>>()?,
                cursor: reader.position()?,
                epochs,
                ..Self::default()
            });
        }
        let SinkHold { filters, cursor } = SinkHold::read(reader)?;
        Ok(Self {
            filters,
            cursor,
            former: reader.list(SinkHold::read)?,
            sends_late: reader.flag()?,
            counters: DeliveryCounters::decode(reader)?,
            lost_through: reader.position()?,
            addressed_through: reader.position()?,
            epochs,
        })
    }
}
