//! Events of QoS 0 that bypass the log: those of a node without a leader, and all of them below feature level 6. They are sent at most once.

use banyan_service::sinks::{BATCH_BYTES_MAX, Content, Item};
use tokio::time::Instant;

use super::runner::{Result, SinkRunner};
use super::target::Sent;

impl SinkRunner<'_> {
    /// Sends one batch of these events. The target cannot recognise a repetition, so only a part that it has refused is sent again.
    pub(super) async fn send_unlogged(&mut self) -> Result<()> {
        if self.events.is_empty() {
            let (events, counts) = self.tap.take(true);
            self.update(|progress| progress.qos0_dropped += counts.map_or(0, |counts| counts.seen - counts.kept));
            self.events = events.into();
        }
        let (mut items, mut bytes, items_max) = (Vec::new(), 0, self.definition.batch_items_max());
        while items.len() < items_max
            && let Some(event) = self
                .events
                .pop_front_if(|event| bytes == 0 || bytes + event.bytes() <= BATCH_BYTES_MAX)
        {
            bytes += event.bytes();
            items.push(Item::new(None, Content::Message(event)));
        }
        let mut sent_count = 0;
        let sending = async {
            let mut parts = Vec::from_iter(Some(items.as_slice()).filter(|items| !items.is_empty()));
            // A successor gets the same events.
            if !parts.is_empty() && self.confirmed_state().await?.is_none() {
                return Ok(());
            }
            while let Some(part) = parts.pop() {
                match self.send(self.offset().confirmed, part).await {
                    Ok(Sent::Confirmed) => sent_count += part.len() as u64,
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
            report.progress.qos0_dropped += items.len() as u64 - sent_count;
        });
        sent
    }
}
