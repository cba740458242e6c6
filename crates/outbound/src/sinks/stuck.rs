//! Items that a target does not accept. A message is skipped by making a dead letter of it, and the target gets a gap in its place.
//!
//! | skipped | order | reason |
//! |---|---|---|
//! | by an operator | the dead letter, and later the gap | it must work while the target is down |
//! | by `skip_refused` | the gap, and then the dead letter | the answer to the gap shows whether the target refuses everything |
//!
//! A broker gets no gaps. There, a later message shows that: see `broker::evidence`.

use banyan_api::sink::{GapReason, RefusedItem, SinkGap};
use banyan_core::command::{GiveUp, failure_text};
use banyan_core::dead_letter::{Failure, LetterCause, LetterOwner};
use banyan_core::topic::TopicName;
use banyan_service::jobs::sinks::{Batch, Content, Item, ItemKey, SinkOffset, SinkReport};

use super::broker::Found;
use super::runner::{Result, SinkRunner};
use super::target::{Blame, Sent, TargetError};

const fn gap_of(key: ItemKey) -> SinkGap {
    SinkGap {
        from: key.revision,
        through: key.revision,
        reason: GapReason::Refused,
    }
}

/// The only item of `batch`, with its key.
fn only_item(batch: &Batch) -> Option<(&Item, ItemKey)> {
    match batch.items.as_slice() {
        [item] => Some((item, item.key?)),
        _ => None,
    }
}

impl SinkRunner<'_> {
    /// Shows the first item of `batch` to operators, unless a smaller batch may still show that another one is the cause of `error`.
    pub(super) fn name_failing(&self, batch: &Batch, error: &TargetError) {
        let first = batch
            .items
            .first()
            .filter(|_| batch.items.len() == 1 || error.blame == Blame::Connection);
        let named = first.and_then(|item| {
            Some(RefusedItem {
                cursor: item.key?.position().to_string(),
                topic: item.message().map(|message| message.topic().to_string()),
            })
        });
        self.reporter.with(|report| {
            report.progress.refused = named.clone().filter(|_| error.is_refusal());
            report.progress.failing = named;
            report.last_failure = (self.failure_count, failure_text(&error.text));
        });
    }

    /// Passes over the item of `batch` if an operator has given it up. Returns whether the sink must read again.
    pub(super) async fn skip_if_told(&mut self, batch: &Batch) -> bool {
        if self.skip.is_none() || batch.items.is_empty() && batch.has_more {
            return false;
        }
        let cursor = self.skip.take();
        if let Some((item, key)) = only_item(batch).filter(|(_, key)| Some(key.position().to_string()) == cursor) {
            let (deliveries, error) = self.reporter.with(|report| report.last_failure.clone());
            let failure = Failure {
                cause: LetterCause::Skipped,
                error,
                deliveries,
            };
            self.pass_over(batch, self.offset().confirmed, failure, |report| {
                let former = report.owed_gap.map(|(_, gap)| gap);
                report.owed_gap = item
                    .message()
                    .map(|_| (key, gap_of(key).with(former)))
                    .or(report.owed_gap);
            })
            .await;
        }
        true
    }

    /// Sends the gap of the messages that an operator has skipped. Returns whether there was one.
    pub(super) async fn send_owed_gap(&mut self) -> Result<bool> {
        let Some((key, gap)) = self.reporter.with(|report| report.owed_gap) else {
            return Ok(false);
        };
        let confirmed = self.offset().confirmed;
        let sent = match key > confirmed {
            true => self.send(confirmed, &[Item::new(Some(key), Content::Gap(gap))]).await,
            // The table had it already.
            false => Ok(Sent::Elsewhere(confirmed)),
        };
        match sent {
            Ok(Sent::Confirmed) => self.reporter.with(|report| {
                report.offset.confirmed = key;
                report.progress.sent += 1;
            }),
            Ok(Sent::Elsewhere(stored)) if stored == confirmed => {}
            Ok(Sent::Elsewhere(stored)) => return self.continue_at(stored).await.map(|()| true),
            Err(error) if error.blame == Blame::Connection => return Err(error),
            // A target that fails on gaps must not stop the sink again.
            Err(_) => self.note_gap(gap),
        }
        self.reporter.with(|report| report.owed_gap = None);
        Ok(true)
    }

    /// Handles the refusal of `item`, the only one of `batch`. Returns it if the sink must wait.
    pub(super) async fn after_refusal(&mut self, batch: &Batch, item: &Item, error: TargetError) -> Result<()> {
        match (&item.content, item.key) {
            // The alarm reports the gap.
            (Content::Gap(_), _) => {
                let failure = Failure {
                    cause: LetterCause::Refused,
                    error: String::new(),
                    deliveries: 0,
                };
                self.pass_over(batch, self.offset().confirmed, failure, |_| {}).await;
            }
            (Content::Message(_), Some(key)) if self.definition.settings.skip_refused => {
                let found = match error.blame {
                    Blame::Unproven => self.seek_witness(batch, item).await?,
                    _ => Found::Enough,
                };
                match found {
                    Found::Enough => self.reporter.with(|report| report.replacing = Some((key, error.text))),
                    Found::Witness => {}
                    Found::Nothing => {
                        let text = format!(
                            "{}. The sink skips it once the broker accepts a later message",
                            error.text
                        );
                        return Err(TargetError { text, ..error });
                    }
                }
            }
            _ => return Err(error),
        }
        Ok(())
    }

    /// Replaces the message of `batch` by a gap and a dead letter, if the target has refused it. Returns whether the sink must read again.
    pub(super) async fn replace_refused(&mut self, batch: &Batch) -> Result<bool> {
        let Some((key, refusal)) = self.reporter.with(|report| report.replacing.clone()) else {
            return Ok(false);
        };
        if only_item(batch).is_none_or(|(_, first)| first != key) {
            // Unless the read has ended before it, retention has dropped the message, or a newer value has replaced it.
            let is_gone = !batch.items.is_empty() || !batch.has_more;
            self.reporter.with(|report| report.replacing.take_if(|_| is_gone));
            return Ok(is_gone);
        }
        if !self.reporter.store().await {
            return Err(TargetError::new(
                "this cluster: the progress of the sink cannot be stored",
            ));
        }
        let previous = self.offset().confirmed;
        let confirmed = match self
            .send(previous, &[Item::new(Some(key), Content::Gap(gap_of(key)))])
            .await
        {
            Ok(Sent::Confirmed) => key,
            Ok(Sent::Elsewhere(stored)) if stored >= key => key,
            Ok(Sent::Elsewhere(stored)) => return self.continue_at(stored).await.map(|()| true),
            // The same answer to a gap says nothing about the message.
            Err(error) if error.blame == Blame::Content && error.text == refusal => {
                self.reporter.with(|report| report.replacing = None);
                return Err(error);
            }
            Err(error) if error.is_refusal() => {
                self.note_gap(gap_of(key));
                previous
            }
            Err(error) => return Err(error),
        };
        let failure = Failure {
            cause: LetterCause::Refused,
            error: failure_text(&refusal),
            deliveries: self.failure_count.max(1),
        };
        self.pass_over(batch, confirmed, failure, |report| {
            report.progress.sent += u64::from(confirmed == key);
        })
        .await;
        Ok(true)
    }

    /// Moves the offset past the only item of `batch`, together with `change`. A message becomes a dead letter, if the sink writes them. `confirmed` is the last
    /// key that the target has.
    async fn pass_over(
        &mut self,
        batch: &Batch,
        confirmed: ItemKey,
        failure: Failure,
        change: impl FnOnce(&mut SinkReport),
    ) {
        let Some((item, key)) = only_item(batch) else { return };
        self.failure_count = 0;
        let owner = LetterOwner::Sink(self.job.name.clone());
        let subtree = owner.subtree(self.definition.settings.dead_letters.as_deref());
        let dead_letter = TopicName::parse(&format!("{subtree}/{}", key.position())).ok();
        let message_count = u64::from(item.message().is_some());
        let refused_count = dead_letter.as_ref().map_or(message_count, |_| 0);
        let change = |report: &mut SinkReport| {
            (report.offset, report.replacing) = (SinkOffset::after_skip(batch.next, confirmed), None);
            report.progress.skipped += message_count;
            report.passed.refused += refused_count;
            report.passed.expired += batch.expired.len() as u64;
            change(report);
        };
        self.reporter.pass(batch.expired.iter().copied(), |_| {});
        if let Some(message) = item.message().filter(|_| self.skip_lines.pass().is_some()) {
            let (topic, cursor) = (message.topic().as_str(), key.position().to_string());
            tracing::warn!(
                sink = self.job.name,
                topic,
                cursor,
                error = failure.error,
                "sink skipped a refused item"
            );
        }
        match item.message().and(dead_letter) {
            Some(topic) => {
                self.reporter
                    .give_up(
                        GiveUp {
                            position: key.position(),
                            topic,
                            failure,
                        },
                        change,
                    )
                    .await;
            }
            None => self.reporter.with(change),
        }
    }
}
