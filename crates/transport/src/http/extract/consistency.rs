//! Consistency of reads: `consistency=linearizable|local|at_least=REVISION`, or `at_least=REVISION` by itself.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::IntoResponse;
use banyan_core::state::StateSnapshot;
use banyan_service::Consistency;

use crate::http::Http;
use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::query::Query;

/// The age of a local read, seconds.
pub(crate) const BANYAN_STALENESS: HeaderName = HeaderName::from_static("banyan-staleness");

/// A snapshot of the state for a read, with its age if the read is local.
pub(crate) struct Read {
    /// The snapshot.
    pub(crate) snapshot: StateSnapshot,
    /// With `consistency=local`: time since the node was last known to be up to date.
    pub(crate) staleness: Option<Duration>,
    /// The snapshot includes every write acknowledged before the request, so a greater revision belongs to another cluster.
    pub(crate) is_linearizable: bool,
    /// The oldest revision that has the requested consistency, for indexes, which follow the state with a delay.
    pub(crate) revision_min: u64,
    /// For a feed that begins with this read.
    pub(crate) freshness: Freshness,
}

/// The state that a feed accepts after its first read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// That of the cluster.
    Current,
    /// With `consistency=local`: that of this node, however old.
    Local,
}

impl Freshness {
    /// Whether a feed that has caught up with this node may say so.
    pub(crate) fn is_met(self, http: &Http) -> bool {
        self == Self::Local || http.service.freshness().is_current()
    }

    /// Refuses a feed that would end at once.
    pub(crate) fn check(self, http: &Http) -> Result<(), Failure> {
        match self == Self::Current && http.service.freshness().is_outdated() {
            true => Err(outdated()),
            false => Ok(()),
        }
    }

    /// Completes when the feed must end, with the answer for a client that has had none.
    pub(crate) async fn lost(self, http: &Http) -> Failure {
        match self {
            Self::Current => http.service.freshness().outdated().await,
            Self::Local => std::future::pending().await,
        }
        outdated()
    }
}

fn outdated() -> Failure {
    Failure::unavailable("This node no longer gets the changes of the cluster. Use another node.")
}

impl Read {
    /// Adds `Banyan-Staleness` to the response to a local read.
    pub(crate) fn annotate(&self, headers: &mut HeaderMap) {
        if let Some(staleness) = self.staleness
            && let Ok(value) = HeaderValue::from_str(&format!("{:.3}", staleness.as_secs_f64()))
        {
            headers.insert(BANYAN_STALENESS, value);
        }
    }
}

/// Returns a snapshot with the consistency that the query requests.
pub(crate) async fn read(http: &Caller, query: &Query) -> Result<Read, Failure> {
    let consistency = query.consistency()?;
    let staleness = matches!(consistency, Consistency::Local)
        .then(|| http.service.freshness().staleness())
        .flatten();
    let snapshot = http.service.reader().read(consistency).await?;
    http.service.budgets().space_out_read(&http.access).await;
    Ok(Read {
        revision_min: match consistency {
            Consistency::Linearizable => snapshot.revision,
            Consistency::AtLeast(revision) => revision,
            Consistency::Local => 0,
        },
        snapshot,
        staleness,
        is_linearizable: consistency == Consistency::Linearizable,
        freshness: match consistency {
            Consistency::Local => Freshness::Local,
            Consistency::Linearizable | Consistency::AtLeast(_) => Freshness::Current,
        },
    })
}

/// As [`read`], for a handler that needs no other parameter and does not report staleness.
pub(crate) async fn snapshot(http: &Caller, target: &RequestTarget) -> Result<StateSnapshot, Failure> {
    Ok(read(http, &target.query()?).await?.snapshot)
}

/// Answers a request whose only parameter is its consistency, with what `select` returns for the state.
pub(crate) async fn respond<T: IntoResponse>(
    http: &Caller,
    target: &RequestTarget,
    select: impl FnOnce(&StateSnapshot) -> Result<T, Failure>,
) -> Answer {
    let read = read(http, &target.query()?).await?;
    let mut response = select(&read.snapshot)?.into_response();
    read.annotate(response.headers_mut());
    Ok(response)
}
