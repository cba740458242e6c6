//! The numbers by which another Banyan recognises a repeated message.
//!
//! Invariant: a number names one commit. Copies of a data directory repeat revisions, and without a clock also times, so the writer
//! includes the [epoch](banyan_core::keyspace::job::SinkQueue::epochs) of the commit. Every node computes the same number.

use banyan_core::keyspace::job::SinkQueue;
use banyan_service::jobs::sinks::ItemKey;
use xxhash_rust::xxh3::xxh3_64;

use crate::link::marks::digits_of;

/// Another Banyan remembers the outcomes of a writer's last 32 numbers. Among this many writers, each has far fewer in the messages
/// that are ever repeated, so a number without an outcome has never taken effect.
const WRITER_COUNT: u64 = 64;
/// The revisions after which a sink takes other writers, so that its numbers stay short.
const WRITER_REVISIONS: u64 = 1_000_000;

/// The value of `banyan-sequence`. The writer has the parts of the key for which the number has no room.
pub(super) fn number_of(queue: &SinkQueue, sink: (&str, u64), link_id: u32, key: ItemKey) -> String {
    let (
        (sink_id, cluster),
        ItemKey {
            pass,
            revision,
            ordinal,
        },
    ) = (sink, key);
    let index_of = |number: u64| xxh3_64(&number.to_be_bytes()) % WRITER_COUNT;
    let Some(epoch) = queue.epoch_of(revision.max(pass)) else {
        // As version 0.5 computes it.
        let number = ((revision & 0x7FFF_FFFF) << 32 | u64::from(ordinal)) + 1;
        let writer = format!("{sink_id}{cluster}-{pass}-{}-{}", revision >> 31, index_of(number));
        return format!("{:016x}:{number}", xxh3_64(writer.as_bytes()));
    };
    // Most revisions have one message. The further ones have writers of their own.
    let (high, low, is_further) = (revision / WRITER_REVISIONS, revision % WRITER_REVISIONS, ordinal > 0);
    let number = if is_further {
        low << 32 | u64::from(ordinal)
    } else {
        low + 1
    };
    let writer = format!(
        "{sink_id}{cluster}-{link_id}-{epoch}-{pass}-{high}-{is_further}-{}",
        index_of(number)
    );
    format!("{}:{number}", digits_of(xxh3_64(writer.as_bytes()).into(), 8))
}
