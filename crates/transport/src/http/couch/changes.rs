//! `_changes`: the feed of a subtree. It revises documents when it has too few rows to show, so a slow client causes few revisions.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::EVENT_STREAM;
use banyan_api::job::PENDING_MAX;
use banyan_api::problem::ProblemKind;
use banyan_core::position::MessagePosition;
use banyan_core::store::Direction;
use banyan_couch::{Parts, Seq};
use banyan_service::cluster::drain::DrainState;
use banyan_service::read::documents::{OpenSubtree, ReviseError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::call::Call;
use super::change_reader::{self, DocumentFeed};
use super::error::{Answer, CouchError, Result};
use super::filter::Filter;
use super::memory::Memory;
use super::output::{self, JSON, Output};
use super::scope::{Scope, ScopeSnapshot};
use crate::http::respond::problem::Failure;
use crate::http::respond::stream::CHUNK_ROWS;

/// Default of `timeout` and of `heartbeat=true`, as in CouchDB; also the longest heartbeat.
const DEFAULT_WAIT: Duration = Duration::from_secs(60);
/// Shortest heartbeat.
const HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// Longest `timeout`, and that of a feed with a heartbeat.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);
/// Interval at which a waiting feed checks that its node is still in contact with the cluster.
const CONTACT_INTERVAL: Duration = Duration::from_secs(5);

/// How many of the values that a feed has to show are revisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Revised {
    Some,
    All,
    /// Some, and no more until disks have room.
    DisksLow,
}

/// The parameter `feed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Normal,
    Longpoll,
    Continuous,
    EventSource,
}

struct Feed {
    scope: Scope,
    subtree: Arc<OpenSubtree>,
    changed: watch::Receiver<()>,
    reader: DocumentFeed,
    kind: Kind,
    heartbeat: Duration,
    timeout: Duration,
    revised: Revised,
    has_rows: bool,
    last_row_at: Instant,
    last_heartbeat_at: Instant,
}

pub(super) async fn get(scope: Scope, call: Call) -> Answer {
    let feed = Feed::of(scope, &call).await?;
    let http = feed.scope.http.for_stream();
    let too_many = || {
        Failure::new(
            ProblemKind::TooManyRequests,
            "This node has too many open feeds. Use another node.",
        )
    };
    let stream_permit = http.take_stream(&http.feeds).ok_or_else(too_many)?;
    let memory = Memory::for_feed(&http, feed.reader.filter.bytes())?;
    if feed.kind != Kind::Normal && http.service.drain().state() != DrainState::Serving {
        return Err(CouchError::stopping());
    }
    let content_type = if feed.kind == Kind::EventSource {
        EVENT_STREAM
    } else {
        JSON
    };
    let response = output::respond(http, content_type, async move |mut out| {
        (out.stream_permit, out.parameters) = (Some(stream_permit), Some(memory));
        feed.run(&mut out).await.map(|()| out)
    });
    response.await
}

impl Kind {
    /// Whether rows are sent one by one, instead of in one JSON object.
    const fn is_stream(self) -> bool {
        matches!(self, Self::Continuous | Self::EventSource)
    }
}

impl Feed {
    async fn of(scope: Scope, call: &Call) -> Result<Self> {
        let kind = match call.query.get("feed") {
            None | Some("normal") => Kind::Normal,
            Some("longpoll") => Kind::Longpoll,
            Some("continuous" | "live") => Kind::Continuous,
            Some("eventsource") => Kind::EventSource,
            Some(_) => {
                return Err(Failure::parameter("feed", "write normal, longpoll, continuous or eventsource.").into());
            }
        };
        let heartbeat = match call.query.get("heartbeat") {
            Some("true") => Some(DEFAULT_WAIT),
            Some("false") => None,
            _ => call.query.number("heartbeat")?.map(Duration::from_millis),
        };
        let timeout = call.query.number("timeout")?.map(Duration::from_millis);
        let subtree = scope.http.service.documents().open_subtree(&scope.root, &scope.filter);
        Ok(Self {
            changed: subtree.follow(),
            subtree,
            reader: reader_of(&scope, call).await?,
            scope,
            kind,
            heartbeat: heartbeat.map_or(TIMEOUT_MAX, |heartbeat| heartbeat.clamp(HEARTBEAT_MIN, DEFAULT_WAIT)),
            timeout: timeout
                .unwrap_or(heartbeat.map_or(DEFAULT_WAIT, |_| TIMEOUT_MAX))
                .min(TIMEOUT_MAX),
            revised: Revised::Some,
            has_rows: false,
            last_row_at: Instant::now(),
            last_heartbeat_at: Instant::now(),
        })
    }

    async fn run(mut self, out: &mut Output) -> Result<()> {
        if !self.kind.is_stream() {
            out.text(r#"{"results":["#);
        }
        let begun = Instant::now();
        while let Some(revision) = self.catch_up(out).await? {
            // Not at once: the client would repeat its request without a pause.
            let reports_disks = self.revised == Revised::DisksLow && begun.elapsed() >= CONTACT_INTERVAL;
            let is_complete =
                self.kind == Kind::Normal || self.kind == Kind::Longpoll && (self.has_rows || reports_disks);
            if is_complete || self.reader.direction == Direction::Descending || !self.wait(revision, out).await? {
                break;
            }
        }
        let pending = self
            .snapshot()
            .map_or(Ok(1), |snapshot| self.reader.pending(&snapshot, PENDING_MAX))?;
        // Values that are not revised yet cannot be counted.
        let pending = pending.max((self.revised != Revised::All).into());
        let disks = if self.revised == Revised::DisksLow {
            r#","banyan_disks_low":true"#
        } else {
            ""
        };
        let end = format!("\"last_seq\":\"{}\",\"pending\":{pending}{disks}}}\n", self.reader.seq);
        match self.kind {
            Kind::Normal | Kind::Longpoll => out.text(format!("\n],\n{end}")),
            Kind::Continuous => out.text(format!("{{{end}")),
            Kind::EventSource => {}
        }
        Ok(())
    }

    /// `None` if the database is gone or the rights have changed. The client's next request reports that, or starts again.
    fn snapshot(&self) -> Option<ScopeSnapshot> {
        self.scope
            .snapshot()
            .ok()
            .filter(|snapshot| snapshot.last_seq().feed == self.reader.seq.feed)
    }

    /// Writes all that this node has applied, and returns its revision; `None` if the feed must end.
    async fn catch_up(&mut self, out: &mut Output) -> Result<Option<u64>> {
        let mut goal = None;
        self.revised = Revised::Some;
        loop {
            self.changed.mark_unchanged();
            let Some(snapshot) = self.snapshot() else {
                return Ok(None);
            };
            let revision = *goal.get_or_insert(snapshot.state.revision);
            let has_ended = self.revised != Revised::Some;
            if has_ended || self.has_enough_rows(&snapshot)? {
                let (rows, has_more) = self.reader.read(&snapshot)?;
                drop(snapshot);
                self.write(rows, out).await?;
                match (self.reader.remaining, has_ended && !has_more) {
                    (0, _) => return Ok(None),
                    (_, true) => return Ok(goal),
                    _ => tokio::task::yield_now().await,
                }
            } else {
                drop(snapshot);
                self.revised = match self
                    .scope
                    .http
                    .service
                    .documents()
                    .revise_step(&self.subtree, revision)
                    .await
                {
                    Ok(true) => Revised::All,
                    Ok(false) => Revised::Some,
                    Err(ReviseError::DisksLow) => Revised::DisksLow,
                    Err(error) => return Err(error.into()),
                };
            }
            self.beat(out).await?;
        }
    }

    /// Whether revised documents fill the response, or the next chunk of a stream.
    fn has_enough_rows(&self, snapshot: &ScopeSnapshot) -> Result<bool> {
        let wanted = match self.reader.remaining {
            // The client requests only `pending`.
            0 => PENDING_MAX,
            remaining if self.kind.is_stream() => remaining.min(CHUNK_ROWS),
            remaining => remaining,
        };
        Ok(wanted <= PENDING_MAX && self.reader.pending(snapshot, wanted)? == wanted)
    }

    async fn write(&mut self, rows: Vec<(Seq, Parts)>, out: &mut Output) -> Result<()> {
        for (seq, row) in rows {
            let (before, after) = match self.kind {
                Kind::Normal | Kind::Longpoll => (if self.has_rows { ",\n" } else { "\n" }, String::new()),
                Kind::Continuous => ("", "\n".to_owned()),
                Kind::EventSource => ("data: ", format!("\nid: {seq}\n\n")),
            };
            out.text(before);
            out.parts(row).await?;
            out.text(after);
            (self.has_rows, self.last_row_at) = (true, Instant::now());
        }
        if self.kind.is_stream() {
            out.flush().await
        } else {
            Ok(())
        }
    }

    /// Sends a heartbeat if one is due.
    async fn beat(&mut self, out: &mut Output) -> Result<()> {
        if self.last_heartbeat_at.elapsed() < self.heartbeat {
            return Ok(());
        }
        self.last_heartbeat_at = Instant::now();
        out.text(match self.kind {
            Kind::EventSource => "event: heartbeat\ndata: \n\n",
            // The comma of the last row belongs on its line.
            Kind::Normal | Kind::Longpoll if self.has_rows => " ",
            _ => "\n",
        });
        out.flush().await
    }

    /// Waits for a change after `revision`. Returns `false` if the feed ends instead.
    async fn wait(&mut self, revision: u64, out: &mut Output) -> Result<bool> {
        let position = MessagePosition::end_of(revision);
        loop {
            self.beat(out).await?;
            let (http, service) = (&self.scope.http, &self.scope.http.service);
            let check_at = (self.last_heartbeat_at + self.heartbeat).min(Instant::now() + CONTACT_INTERVAL);
            tokio::select! {
                biased;
                () = http.shutdown.cancelled() => return Ok(false),
                () = service.drain().begins() => return Ok(false),
                () = http.access.clone().expired() => return Ok(false),
                () = sleep_until(self.last_row_at + self.timeout) => return Ok(false),
                _ = self.changed.changed() => return Ok(true),
                () = service.feeds().wait_for_change(&http.access, self.subtree.topics(), position) => return Ok(true),
                () = sleep_until(check_at) => {}
            }
            // Silence must not look like a database without changes.
            if service.freshness().staleness().is_none_or(|age| age > CONTACT_INTERVAL) {
                return Ok(false);
            }
            // Nothing is revised while disks are low.
            if !self.subtree.is_revised_through(revision) {
                return Ok(true);
            }
        }
    }
}

async fn reader_of(scope: &Scope, call: &Call) -> Result<DocumentFeed> {
    let filter = Filter::of(scope, call).await?;
    let since = call
        .header("last-event-id")
        .or(call.query.get("last-event-id"))
        .or(call.query.get("since"))
        .map(|since| since.trim_matches('"'));
    let direction = if call.flag("descending")? {
        Direction::Descending
    } else {
        Direction::Ascending
    };
    let snapshot = match since == Some("now") || direction == Direction::Descending {
        true => scope.complete_snapshot().await?,
        false => scope.snapshot()?,
    };
    let reader = DocumentFeed {
        seq: change_reader::start(&snapshot, since, direction)?,
        direction,
        remaining: call.query.number("limit")?.unwrap_or(usize::MAX),
        filter,
        shows_all_leaves: match call.query.get("style") {
            None | Some("main_only") => false,
            Some("all_docs") => true,
            Some(_) => return Err(Failure::parameter("style", "write main_only or all_docs.").into()),
        },
        skips_old_deletions: call.flag("active_only")?,
        shown: call.flag("include_docs")?.then_some(call.shown()?),
    };
    reader.check_age(&snapshot).map(|()| reader)
}
