//! The log target `audit`: one line for each request that changes settings, security, sessions or the cluster, that deletes or reverts by
//! filter, or that reads a backup. It contains no payloads and no secrets.
//!
//! The line is written when its [`Audit`] is dropped, so a client cannot avoid it by leaving before the answer. Requests that the rules
//! refuse have the lines of `banyan_security` instead, whose number is bounded.

mod intent;

use std::sync::Arc;

use axum::http::{Method, Uri};
use banyan_core::command::Operation;
use banyan_security::Access;
use banyan_service::{ProposeError, Reply};
use bytes::Bytes;
use parking_lot::Mutex;

use self::intent::Intent;

/// Changes that a line names; it counts further ones.
const CHANGES_MAX: usize = 10;
/// Longest text of a field, bytes.
const TEXT_BYTES_MAX: usize = 4 * 1024;

/// The message of a line about members, leader, drains or time.
pub(crate) const CLUSTER_CHANGED: &str = "cluster changed";

/// The way by which a request has arrived.
pub(crate) enum Route {
    Http(Method, Uri),
    /// A transaction of the client with this identifier.
    Mqtt(Bytes),
}

/// The line of one request. Without a change, none is written.
pub(crate) struct Audit {
    access: Arc<Access>,
    route: Route,
    line: Mutex<Line>,
}

#[derive(Default)]
struct Line {
    /// That of the first change that has taken effect.
    message: Option<&'static str>,
    changes: Vec<String>,
    more_count: usize,
    filter: Option<String>,
    revision: Option<u64>,
    status: Option<u16>,
}

/// Changes whose outcome is awaited. If it is dropped, their outcome is unknown.
pub(crate) struct Pending<'a> {
    audit: &'a Audit,
    intents: Vec<Intent>,
}

impl Audit {
    pub(crate) fn new(access: &Arc<Access>, route: Route) -> Arc<Self> {
        Arc::new(Self {
            access: Arc::clone(access),
            route,
            line: Mutex::default(),
        })
    }

    /// To be called before `operation` is proposed.
    pub(crate) fn begin(&self, operation: &Operation) -> Pending<'_> {
        Pending {
            audit: self,
            intents: intent::of(operation),
        }
    }

    /// To be called before a change that is no operation.
    pub(crate) fn begin_change(&self, message: &'static str, text: String) -> Pending<'_> {
        Pending {
            audit: self,
            intents: vec![Intent::new(message, text)],
        }
    }

    pub(crate) fn set_status(&self, status: u16) {
        self.line.lock().status = Some(status);
    }

    fn add(&self, intent: Intent, end: End) {
        let mut line = self.line.lock();
        let change = match end {
            End::Done { revision, counts } => {
                line.message.get_or_insert(intent.message);
                line.revision = line.revision.max(revision);
                intent.text + &counts
            }
            End::Failed => format!("failed: {}", intent.text),
            End::Unknown => format!("outcome unknown: {}", intent.text),
        };
        line.filter = line.filter.take().or(intent.filter);
        match line.changes.len() < CHANGES_MAX {
            true => line.changes.push(change),
            false => line.more_count += 1,
        }
    }
}

/// The end of one change.
pub(crate) enum End {
    /// `counts` continues its text.
    Done {
        revision: Option<u64>,
        counts: String,
    },
    Failed,
    Unknown,
}

impl End {
    pub(crate) const fn done(revision: Option<u64>) -> Self {
        let counts = String::new();
        Self::Done { revision, counts }
    }
}

impl Pending<'_> {
    /// Records the result of the operation.
    pub(crate) fn reply(self, reply: &Reply) {
        self.end_each(|intent| match reply {
            Ok(outcome) => intent.end_of(outcome),
            Err(ProposeError::Refused(_)) => None,
            Err(ProposeError::Unavailable(_) | ProposeError::Full(_)) => Some(End::Failed),
            Err(ProposeError::Unknown(_)) => Some(End::Unknown),
        });
    }

    /// Records the end of a change that is no operation.
    pub(crate) fn end(self, end: End) {
        let mut end = Some(end);
        self.end_each(|_| end.take());
    }

    fn end_each(mut self, mut end_of: impl FnMut(&Intent) -> Option<End>) {
        for intent in std::mem::take(&mut self.intents) {
            if let Some(end) = end_of(&intent) {
                self.audit.add(intent, end);
            }
        }
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        for intent in self.intents.drain(..) {
            self.audit.add(intent, End::Unknown);
        }
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        let line = self.line.get_mut();
        if line.changes.is_empty() {
            return;
        }
        let mut change = shortened(line.changes.join("; "));
        if line.more_count > 0 {
            change += &format!("; and {} more", line.more_count);
        }
        let (route, client) = match &self.route {
            Route::Http(method, uri) => {
                let path = uri.path_and_query().map_or("", |path| path.as_str());
                (shortened(format!("{method} {path}")), None)
            }
            Route::Mqtt(publisher) => (
                "PUBLISH $db/txn".to_owned(),
                Some(banyan_core::publisher::name(publisher)),
            ),
        };
        let credential = self.access.credential();
        tracing::info!(
            target: "audit",
            by = credential.as_ref().map(|credential| &*credential.user),
            token = credential.as_ref().and_then(|credential| credential.token.as_deref()),
            address = self.access.address().map(|address| tracing::field::display(address.to_canonical())),
            client,
            route,
            filter = line.filter,
            status = line.status,
            revision = line.revision,
            change,
            "{}",
            line.message.unwrap_or("change not confirmed")
        );
    }
}

fn shortened(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.replace_range(text.floor_char_boundary(TEXT_BYTES_MAX).., "…");
    }
    text
}
