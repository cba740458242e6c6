//! The task that turns the feed of a view into the messages of one subscription.
//!
//! It reads the next page only after the last one was sent. So a slow client holds one page, and skips to the latest rows.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{MARKER_TOPIC, Outbox};
use banyan_budget::Budget;
use banyan_core::topic::TopicName;
use banyan_index::FeedItem;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::blocking;
use banyan_security::{Readable, Refused};
use banyan_views::{FeedBatch, Since, ViewError, ViewFeed, Views};
use bytes::Bytes;
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::topics::{ViewTopics, payload_of};

/// The topic of the notice that a client must discard its copy. `reset=on` alone would reach neither a client of MQTT 3.1.1, nor
/// any client if no row is left.
const RESET_TOPIC: &str = "$SYS/reset";
/// Most topics in one page of rows.
const PAGE_TOPICS_MAX: usize = 256;
/// Interval of attempts while the node has too many followers.
const PERMIT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval of attempts after an error that may last until the view is defined again.
const ERROR_INTERVAL: Duration = Duration::from_secs(10);

/// The first messages of a subscription.
pub(super) struct Start {
    /// The copy that the client has.
    pub(super) since: Since,
    pub(super) phase: Phase,
    /// No message is of an older revision.
    pub(super) revision_min: u64,
    /// Whether a marker follows when the copy is complete, also after a reset.
    pub(super) marker: bool,
}

/// The purpose of the next messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Retained,
    /// All rows, for a client that has a copy of this revision from the subscription that it has replaced. The changes since then
    /// follow, because only they show the rows that have gone [MQTT-3.8.4-4].
    Replacing(u64),
    /// Retained messages that replace the client's copy, with their `reset-revision` once the notice is sent.
    Reset(Option<u64>),
    Live,
}

/// The kind of a [`ViewMessage`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Retained,
    Live,
    Notice,
    Marker,
}

pub(super) struct ViewMessage {
    pub(super) kind: Kind,
    pub(super) topic: TopicName,
    pub(super) payload: Bytes,
    pub(super) revision: u64,
}

impl ViewMessage {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.topic.len() + self.payload.len()
    }
}

/// Consecutive messages.
pub(super) struct Page {
    pub(super) messages: VecDeque<ViewMessage>,
    /// Their `reset-revision`.
    pub(super) reset: Option<u64>,
    /// The revision at which the copy is exact after them, if it is.
    pub(super) exact: Option<u64>,
    /// The reader continues when this is dropped.
    _unsent: oneshot::Sender<()>,
}

pub(super) struct FeedReader {
    pub(super) topics: ViewTopics,
    pub(super) outbox: Arc<Outbox>,
    pub(super) pages: mpsc::Sender<Page>,
    pub(super) start: Start,
}

impl FeedReader {
    /// Reads the part of the view that is `readable`, until the receiver of the pages is dropped.
    pub(super) async fn run(self, views: Arc<Views>, readable: Readable) {
        let reading = async {
            let mut feed = self.open(&views).await;
            feed.topics = Some(readable);
            self.read(feed).await
        };
        tokio::select! {
            biased;
            () = self.pages.closed() => {}
            _ = reading => {
                tracing::error!(view = self.topics.view.name, "cannot decode a row of a view; closing the connection");
                self.outbox.close(ReasonCode::UnspecifiedError);
            }
        }
    }

    async fn open(&self, views: &Arc<Views>) -> ViewFeed {
        loop {
            let (name, followed, since) = (
                self.topics.view.name.clone(),
                self.topics.followed(),
                self.start.since.clone(),
            );
            match views.follow(self.outbox.access(), name, self.start.revision_min, followed, since) {
                Ok(feed) => return feed,
                Err(_) => tokio::time::sleep(PERMIT_INTERVAL).await,
            }
        }
    }

    /// Returns only if the index is damaged.
    async fn read(&self, mut feed: ViewFeed) -> Option<()> {
        let (mut phase, mut marker) = (self.start.phase, self.start.marker);
        // The last error since the copy was discarded. A new subscriber waits for a definition without a notice.
        let is_new = self.start.since == Since::Beginning && !matches!(phase, Phase::Replacing(_));
        let mut reported = is_new.then_some(ViewError::NotFound);
        let (budget, mut room) = (self.outbox.budget(), None);
        loop {
            let (applied, position, granted) = (feed.applied_revision(), feed.position(), room.take());
            let FeedBatch {
                items,
                cursor,
                more,
                permit,
                ..
            } = match feed.next(PAGE_TOPICS_MAX).await {
                Ok(batch) => batch,
                Err(error) if error.is_temporary() || matches!(error, ViewError::Refused(Refused::Ended(_))) => {
                    drop(granted);
                    feed.changed().await;
                    continue;
                }
                Err(error) => {
                    drop(granted);
                    feed.restart();
                    (feed.revision_min, marker) = (feed.applied_revision(), self.start.marker);
                    if error == ViewError::TooOld {
                        phase = Phase::Reset(None);
                        continue;
                    }
                    phase = Phase::Retained;
                    if reported.as_ref() != Some(&error) {
                        let notice = self.notice(feed.revision_min, Some(&error))?;
                        self.send([notice].into(), Some(feed.revision_min), None).await;
                        reported = Some(error);
                    }
                    let _ = tokio::time::timeout(ERROR_INTERVAL, feed.redefined_after(applied)).await;
                    continue;
                }
            };
            let revision = cursor.revision;
            let mut messages = self.render(items, phase).await?;
            let bytes = messages.iter().map(ViewMessage::bytes).sum();
            let reserve = |budget: &Budget| budget.try_reserve_with(bytes, granted);
            let reservation = budget.as_ref().and_then(reserve);
            drop(permit);
            if let (Some(budget), None) = (&budget, &reservation) {
                drop(messages);
                feed.return_to(position);
                room = Some(budget.reserve(bytes).await);
                continue;
            }
            reported = None;
            if phase == Phase::Reset(None) {
                phase = Phase::Reset(Some(revision));
                messages.push_front(self.notice(revision, None)?);
            }
            let is_complete = !more && !matches!(phase, Phase::Replacing(_));
            if is_complete && std::mem::take(&mut marker) {
                let topic = TopicName::parse(MARKER_TOPIC).ok()?;
                messages.push_back(ViewMessage {
                    kind: Kind::Marker,
                    topic,
                    payload: Bytes::new(),
                    revision,
                });
            }
            let reset = if let Phase::Reset(reset) = phase { reset } else { None };
            self.send(messages, reset, is_complete.then_some(revision)).await;
            drop(reservation);
            if !more {
                match std::mem::replace(&mut phase, Phase::Live) {
                    Phase::Replacing(former) => feed.rewind(former),
                    _ => feed.changed().await,
                }
            }
        }
    }

    async fn render(&self, items: Vec<FeedItem>, phase: Phase) -> Option<VecDeque<ViewMessage>> {
        if items.is_empty() {
            return Some(VecDeque::new());
        }
        let kind = if phase == Phase::Live {
            Kind::Live
        } else {
            Kind::Retained
        };
        let topics = self.topics.clone();
        blocking::run_in_background(move || {
            let matching = items
                .iter()
                .filter_map(|item| Some((topics.topic_of(&item.change)?, item)));
            matching
                .map(|(topic, item)| {
                    Some(ViewMessage {
                        kind,
                        topic,
                        payload: payload_of(&item.change)?,
                        revision: item.revision,
                    })
                })
                .collect()
        })
        .await
    }

    /// The notice of a reset; with an `error`, no rows follow for now.
    fn notice(&self, revision: u64, error: Option<&ViewError>) -> Option<ViewMessage> {
        let notice = json!({ "filter": self.topics.filter.as_str(), "error": error.map(ToString::to_string) });
        Some(ViewMessage {
            kind: Kind::Notice,
            topic: TopicName::parse(RESET_TOPIC).ok()?,
            payload: notice.to_string().into(),
            revision,
        })
    }

    /// Returns when the connection has sent `messages`.
    async fn send(&self, messages: VecDeque<ViewMessage>, reset: Option<u64>, exact: Option<u64>) {
        let (_unsent, sent) = oneshot::channel();
        let page = Page {
            messages,
            reset,
            exact,
            _unsent,
        };
        let _ = self.pages.send(page).await;
        self.outbox.wake();
        let _ = sent.await;
    }
}
