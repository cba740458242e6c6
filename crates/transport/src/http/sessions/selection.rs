//! The sessions that a request selects, one page at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::problem::ProblemKind;
use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_core::security::is_name;
use banyan_core::state::{Session, StateSnapshot};
use banyan_core::tenant::qualify;
use banyan_runtime::net::network::Network;
use banyan_service::Service;
use banyan_service::clients::connections::{Found, Order};
use banyan_service::clients::selector::Selector;

use crate::http::respond::problem::Failure;
use crate::request::query::Query;

/// The parameters of a [`Selector`].
pub(super) const SELECTOR: [&str; 5] = ["prefix", "contains", "tenant", "user", "address"];
/// Default and maximum number of sessions per page.
const LIMIT: usize = 1_000;

pub(super) fn selector(query: &Query) -> Result<Selector, Failure> {
    let network = query.get("address").map(str::parse::<Network>).transpose();
    Ok(Selector {
        prefix: query.get("prefix").unwrap_or_default().to_owned(),
        contains: query.needle("contains")?,
        tenant: query.get("tenant").map(str::to_owned),
        user: query.get("user").map(str::to_owned),
        network: network.map_err(|error| Failure::parameter("address", format_args!("{error}.")))?,
    })
}

/// The qualified form of the `name` of a session or group, by the parameter `tenant`.
pub(super) fn qualified(query: &Query, name: &str) -> Result<String, Failure> {
    match query.get("tenant").filter(|tenant| !tenant.is_empty()) {
        Some(tenant) if !is_name(tenant) => Err(Failure::parameter("tenant", "no tenant can have this name.")),
        tenant => Ok(qualify(tenant, name)),
    }
}

/// The key after which a list of sessions or groups continues.
pub(super) fn cursor(text: &str) -> Result<Vec<u8>, Failure> {
    decode_base64url(text).ok_or_else(|| Failure::new(ProblemKind::InvalidCursor, "Start again without a cursor."))
}

/// The sessions that a request is about.
#[derive(Clone)]
pub(super) struct Selection {
    pub(super) selector: Selector,
    pub(super) is_connected: Option<bool>,
    pub(super) after: Option<Vec<u8>>,
    pub(super) limit: usize,
}

/// A part of a selection.
#[derive(Default)]
pub(super) struct Page {
    pub(super) sessions: Vec<Arc<Session>>,
    pub(super) next: Option<String>,
    /// Their connections by fence and the members without an answer, if the members were searched.
    pub(super) connections: Option<(BTreeMap<u64, Found>, Vec<u64>)>,
}

impl Selection {
    pub(super) fn of(query: &Query) -> Result<Self, Failure> {
        let is_connected = query.get("connected").map(|_| query.flag("connected", true));
        let selection = Self {
            selector: selector(query)?,
            is_connected: is_connected.transpose()?,
            after: query.get("cursor").map(cursor).transpose()?,
            limit: query.number_up_to("limit", LIMIT)?.unwrap_or(LIMIT),
        };
        if selection.selector.network.is_some() && selection.is_connected == Some(false) {
            let advice = "only connected clients have one. Leave out connected=false, or search /v1/disconnects.";
            return Err(Failure::parameter("address", advice));
        }
        Ok(selection)
    }

    /// The next page by client identifier.
    pub(super) async fn page(&self, service: &Service, snapshot: &StateSnapshot) -> Page {
        if self.selector.network.is_some() {
            let after = self
                .after
                .as_deref()
                .map(|after| String::from_utf8_lossy(after).into_owned());
            return self.of_members(service, snapshot, Order::After(after)).await;
        }
        let selection = self.clone();
        let page = service.inspector().run(snapshot, move |snapshot| {
            let mut selected = selection.in_state(snapshot);
            let sessions: Vec<_> = selected.by_ref().take(selection.limit).collect();
            let last = sessions.last().filter(|_| selected.next().is_some());
            Page {
                next: last.map(|last| encode_base64url(&last.client_id)),
                sessions,
                connections: None,
            }
        });
        page.await
    }

    /// All sessions after the cursor, whatever their address.
    pub(super) fn in_state(&self, snapshot: &StateSnapshot) -> impl Iterator<Item = Arc<Session>> {
        let first = snapshot.sessions_after(self.after.as_deref(), LIMIT);
        let chunks = std::iter::successors(Some(first), |chunk| {
            Some(snapshot.sessions_after(Some(&chunk.last()?.client_id), LIMIT))
        });
        chunks.flatten().filter(|session| {
            let user = session.credential.as_ref().map(|credential| &*credential.user);
            self.is_connected
                .is_none_or(|wanted| wanted == session.connection.is_some())
                && self.selector.names(&session.client_id, user)
        })
    }

    /// A page of connected sessions, from a search of all members.
    pub(super) async fn of_members(&self, service: &Service, snapshot: &StateSnapshot, order: Order) -> Page {
        let has_pages = matches!(order, Order::After(_));
        let (mut found, silent) = service
            .connections()
            .selected(&self.selector, order, self.limit + 1)
            .await;
        let has_more = found.len() > self.limit;
        found.truncate(self.limit);
        let last = found.last().filter(|_| has_more && has_pages);
        // A connection may have begun after the snapshot, or ended before it.
        let session_of = |found: &Found| {
            let session = snapshot.session(found.client_id.as_bytes())?;
            (session.connection?.fence == found.fence).then_some(session)
        };
        Page {
            next: last.map(|last| encode_base64url(last.client_id.as_bytes())),
            sessions: found.iter().filter_map(session_of).collect(),
            connections: Some((found.into_iter().map(|found| (found.fence, found)).collect(), silent)),
        }
    }
}
