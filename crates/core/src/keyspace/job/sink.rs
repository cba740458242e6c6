//! The part of a sink's row that says which messages wait for it, and counts those that it will never send.
//!
//! ```text
//! queue  count u16 | filter* | cursor                 as long as all of the following is 0 or empty; otherwise:
//!        0xFFFF | count u16 | filter* | cursor | count u16 | former* | sends late u8 | counters | lost through | addressed through
//! former count u16 | filter* | position
//! ```

use super::Job;
use crate::command::SinkHold;
use crate::delivery_outcome::DeliveryCounters;
use crate::keyspace::sync::Row;
use crate::position::MessagePosition;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_count, put_position};

const EXTENDED: u16 = u16::MAX;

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
}

/// The name of the backlog of the messages that are addressed to the sink `name`. No topic matches it.
#[must_use]
pub fn own_backlog(name: &str) -> Option<TopicFilter> {
    TopicFilter::parse(&format!("$sink/{name}")).ok()
}

impl SinkQueue {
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
        let count = reader.u16()?;
        if count != EXTENDED {
            return Ok(Self {
                filters: (0..count).map(|_| reader.filter()).collect::<Result<_, _>>()?,
                cursor: reader.position()?,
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
        })
    }
}
