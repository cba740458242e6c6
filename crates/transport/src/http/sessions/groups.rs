//! `GET /v1/groups`: shared subscriptions with their members and waiting messages.

use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::group::{Group, GroupMember, Groups, MEMBERS_LISTED_MAX, NamedGroups, OldestMessage};
use banyan_api::record::encode_base64url;
use banyan_core::dead_letter::LetterOwner;
use banyan_core::keyspace::group::Retry;
use banyan_core::state::{self, StateSnapshot, Unacknowledged};
use banyan_core::tenant::Qualified;
use banyan_security::Access;
use banyan_service::clients::groups::Ages;
use banyan_service::clients::sessions::{GroupLag, group_lags, message_at};
use banyan_service::counts::counts;
use banyan_service::definitions::warnings;
use banyan_service::jobs::sinks::dead_letters::{self, DEAD_LETTERS_MAX};
use bytes::Bytes;

use super::{policies, selection};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::gzip;
use crate::http::respond::problem::{Answer, Failure};

/// Default and maximum number of groups per page.
const LIMIT: usize = 200;

/// A page of groups.
pub(crate) async fn list(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let limit = query.number_up_to("limit", LIMIT)?.unwrap_or(LIMIT);
    let needle = query.needle("contains")?;
    let tenant = query.get("tenant").map(str::to_owned);
    let after = query.get("cursor").map(selection::cursor).transpose()?;
    let read = consistency::read(&http, &query).await?;
    let renderer = Renderer::new(&http);
    let page = http.service.inspector().run(&read.snapshot, move |snapshot| -> Answer {
        let is_selected = |own: Option<&str>| tenant.as_deref().is_none_or(|wanted| wanted == own.unwrap_or_default());
        let mut groups = snapshot.groups_after(after.as_deref()).filter(|group| {
            let (group, filter) = (Qualified::of(group.filter().group()), group.filter().filter());
            is_selected(group.tenant) && (needle.is_in(group.name.as_bytes()) || needle.is_in(filter.as_bytes()))
        });
        let listed: Vec<_> = groups.by_ref().take(limit).collect();
        let last = listed.last().filter(|_| groups.next().is_some());
        let policies = snapshot
            .group_policies()
            .filter(|_| after.is_none())
            .map(policies::render_scoped);
        let (scoped_policies, plain): (Vec<_>, Vec<_>) = policies
            .filter(|scoped| is_selected(scoped.tenant.as_deref()))
            .partition(|scoped| scoped.tenant.is_some() || scoped.filter.is_some());
        let page = Groups {
            revision: snapshot.revision,
            items: renderer.groups(snapshot, &listed)?,
            next: last.map(|last| encode_base64url(last.filter().as_bytes())),
            policies: plain.into_iter().map(|plain| (plain.group, plain.policy)).collect(),
            scoped_policies,
        };
        Ok(Json(page).into_response())
    });
    let mut answer = page.await?;
    read.annotate(answer.headers_mut());
    Ok(gzip::if_accepted(&headers, answer))
}

/// The groups of one name, and their policy.
pub(crate) async fn show(http: Caller, target: RequestTarget) -> Answer {
    let name = policies::group_name(&target)?;
    let read = consistency::read(&http, &target.query()?).await?;
    let renderer = Renderer::new(&http);
    let named = http.service.inspector().run(&read.snapshot, move |snapshot| -> Answer {
        let (scoped, plain): (Vec<_>, _) = snapshot
            .policies_named(&name)
            .partition(|(scope, _)| scope.filter.is_some());
        let policy = plain.first().map(|(_, policy)| *policy);
        let groups = Vec::from_iter(snapshot.groups_named(&name).take(LIMIT));
        if policy.is_none() && scoped.is_empty() && groups.is_empty() {
            return Err(policies::not_found());
        }
        let scopes = snapshot.policies_named(&name);
        let named = NamedGroups {
            revision: snapshot.revision,
            policy: policy.map(policies::render),
            warnings: scopes
                .flat_map(|(scope, _)| warnings::of(snapshot, Kind::Policies, &scope.text()))
                .collect(),
            scoped_policies: scoped.into_iter().map(policies::render_scoped).collect(),
            dead_letters: policy.cloned().unwrap_or_default().dead_letters_of(&name),
            stored_letters: dead_letters::find(snapshot, &LetterOwner::Group(name.clone()), u64::MAX, DEAD_LETTERS_MAX)?
                .len() as u64,
            items: renderer.groups(snapshot, &groups)?,
        };
        Ok(Json(named).into_response())
    });
    let mut answer = named.await?;
    read.annotate(answer.headers_mut());
    Ok(answer)
}

struct Renderer {
    access: Arc<Access>,
    ages: Ages,
}

impl Renderer {
    fn new(http: &Caller) -> Self {
        Self {
            access: Arc::clone(&http.access),
            ages: http.service.groups().ages(),
        }
    }

    /// Blocks.
    fn groups(&self, snapshot: &StateSnapshot, groups: &[&state::Group]) -> Result<Vec<Group>, Failure> {
        let rows = groups.iter().zip(group_lags(snapshot, groups)?);
        rows.map(|(group, lag)| self.group(snapshot, group, &lag)).collect()
    }

    fn group(&self, snapshot: &StateSnapshot, group: &state::Group, lag: &GroupLag) -> Result<Group, Failure> {
        let members = group.client_ids().map(|client_id| GroupMember {
            client_id: text(client_id),
            node: snapshot
                .session(client_id)
                .and_then(|session| Some(session.connection?.node_id)),
            qos: group.qos_of(client_id).unwrap_or(0),
            unacknowledged: group.unacknowledged(client_id),
        });
        let first_waiting = lag.first.map(|position| Unacknowledged {
            position,
            holder: None,
            retry: Retry::default(),
        });
        let oldest = snapshot.oldest_of(group).or(first_waiting);
        let Qualified { tenant, name } = Qualified::of(group.filter().group());
        Ok(Group {
            group: name.to_owned(),
            tenant: tenant.map(str::to_owned),
            filter: group.filter().filter().as_str().to_owned(),
            policy_filter: snapshot
                .policy_of_group(group.filter())
                .and_then(|(scope, _)| scope.filter.map(str::to_owned)),
            member_count: group.len(),
            members: members.take(MEMBERS_LISTED_MAX).collect(),
            waiting_messages: lag.messages,
            waiting_is_partial: lag.is_partial,
            paused_messages: group.paused_count() as u64,
            counts: counts(group.counters()),
            ends_in_s: group
                .ends_at_us()
                .map(|at_us| at_us.saturating_sub(self.ages.now_us) / 1_000_000),
            oldest: oldest.map(|oldest| self.oldest(snapshot, &oldest)).transpose()?,
            waits_for: group.awaited().map(text),
            handing_over: group.is_handing_over(),
        })
    }

    fn oldest(&self, snapshot: &StateSnapshot, oldest: &Unacknowledged) -> Result<OldestMessage, Failure> {
        let change = message_at(snapshot, oldest.position)?;
        let topic = change.as_ref().map(|change| &change.topic);
        let left_us = oldest
            .retry
            .due_us
            .map(|due_us| due_us.saturating_sub(self.ages.now_us));
        Ok(OldestMessage {
            cursor: oldest.position.to_string(),
            topic: topic
                .filter(|topic| self.access.permissions().may_read(topic))
                .map(ToString::to_string),
            age_s: change.as_ref().map_or(0, |change| self.ages.of(change) / 1_000_000),
            holder: oldest.holder.as_ref().map(text),
            deliveries: oldest.deliveries(),
            retry_in_s: left_us.map(|left_us| left_us.div_ceil(1_000_000)),
        })
    }
}

fn text(client_id: &Bytes) -> String {
    Qualified::of_bytes(client_id).name.to_owned()
}
