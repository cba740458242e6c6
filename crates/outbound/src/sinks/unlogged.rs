//! Events of QoS 0 that bypass the log: those of a node without a leader. They are sent at most once,
//! and never before a stored message that preceded them: the target would take the older one for the newer, or discard it as late.

use banyan_core::state::StateSnapshot;
use banyan_service::jobs::sinks::{BATCH_BYTES_MAX, Content, Item};
use tokio::time::Instant;

use super::broker::LeftOut;
use super::runner::{Result, SinkRunner};
use super::target::{Sent, Target};

impl SinkRunner<'_> {
    /// Sends one batch of these events. The target cannot recognise a repetition, so only a part that it has refused is sent again.
    pub(super) async fn send_unlogged(&mut self) -> Result<()> {
        if self.events.is_empty() {
            let (events, counts) = self.tap.take(true);
            self.update(|progress| progress.qos0_dropped += counts.map_or(0, |counts| counts.seen - counts.kept));
            (self.events, self.events_after) = (events.into(), None);
        }
        if self.events.is_empty() {
            return Ok(());
        }
        // A successor gets the same events.
        let confirmed = self.confirmed_state().await;
        if let Ok(Some(state)) = &confirmed
            && self.has_earlier_messages(state)?
        {
            return Ok(());
        }
        let is_confirmed = confirmed.map(|state| state.is_some());
        let (mut items, mut bytes, items_max) = (Vec::new(), 0, self.definition.batch_items_max());
        while items.len() < items_max
            && let Some(event) = self
                .events
                .pop_front_if(|event| bytes == 0 || bytes + event.bytes() <= BATCH_BYTES_MAX)
        {
            bytes += event.bytes();
            items.push(Item::new(None, Content::Message(event)));
        }
        let (mut sent_count, mut left_out_count) = (0, 0);
        let sending = async {
            let mut parts = Vec::from_iter(Some(items.as_slice()).filter(|items| !items.is_empty()));
            if !is_confirmed? {
                return Ok(());
            }
            while let Some(part) = parts.pop() {
                match self.send(self.offset().confirmed, part).await {
                    Ok(Sent::Confirmed) => {
                        let left_out = self.target.as_ref().and_then(Target::left_out);
                        let count = left_out.map_or(0, LeftOut::unlogged_count);
                        left_out_count += count;
                        sent_count += part.len() as u64 - count;
                    }
                    Ok(Sent::Elsewhere(_)) => self.probe_at = Instant::now(),
                    Err(error) if !error.is_refusal() => return Err(error),
                    Err(_) if part.len() == 1 => {}
                    Err(_) => {
                        let (first, second) = part.split_at(part.len() / 2);
                        parts.extend([second, first]);
                    }
                }
            }
            Ok(())
        };
        let sent = sending.await;
        self.reporter.with(|report| {
            report.passed.delivered += sent_count;
            report.progress.sent += sent_count;
            report.progress.qos0_sent += sent_count;
            report.progress.qos0_dropped += items.len() as u64 - sent_count - left_out_count;
            report.progress.left_out += left_out_count;
        });
        sent
    }

    /// Whether a stored message must be sent before the events. `state` was confirmed after they were taken from the tap.
    fn has_earlier_messages(&mut self, state: &StateSnapshot) -> Result<bool> {
        let after = *self.events_after.get_or_insert(state.revision);
        let batch = self.read_at(state, self.offset(), 1)?;
        let next = batch.items.first().and_then(|item| item.key);
        Ok(next.map_or(batch.has_more, |key| key.revision <= after))
    }
}
