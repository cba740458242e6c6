//! Finds the subscriptions that look like those of devices. A value is sent to each new subscription, so a device would execute a
//! kept command again whenever it connects.

use std::collections::BTreeSet;

use banyan_core::keep::KeepRule;
use banyan_core::security::{are_covered, meet};
use banyan_core::tenant::Qualified;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_peer::{Codec, Request, kinds};
use banyan_runtime::blocking;
use serde::{Deserialize, Serialize};

use super::Keeps;
use crate::cluster::survey::survey;

/// The most subscriptions that are named.
const LISTENERS_MAX: usize = 5;
/// A client with more subscriptions is taken for an application.
const DEVICE_FILTERS_MAX: usize = 8;
/// Sessions that are decoded at a time.
const CHUNK_SESSIONS: usize = 1_000;
/// The levels by which common devices receive commands.
const COMMAND_LEVELS: [&str; 13] = [
    "cmd", "cmnd", "command", "commands", "dcmd", "down", "downlink", "get", "ncmd", "request", "requests", "rpc",
    "set",
];

/// The filter of a rule, and then those that it skips.
pub(crate) const LISTENERS: Request<Vec<String>, Vec<Listener>> =
    Request::new(kinds::LISTENERS, Codec::JSON, Codec::JSON);

/// A subscription that looks like that of a device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listener {
    /// The filter of the subscription.
    pub filter: String,
    /// The identifier of its client.
    pub client_id: String,
}

/// The first of a client's `filters` that gets messages of the rule, and names a command, or the client, or is one of a few narrow ones.
fn listener(rule: &[TopicFilter], client_id: &[u8], filters: &[TopicFilter]) -> Option<Listener> {
    let (kept, skipped) = rule.split_first()?;
    let client_id = Qualified::of_bytes(client_id).name;
    let is_of_device = |filter: &&TopicFilter| {
        let Some(common) = meet(filter, kept).filter(|common| !are_covered(std::slice::from_ref(common), skipped))
        else {
            return false;
        };
        let mut levels = filter.as_str().split('/');
        let is_narrow = common != *kept && !filter.as_str().contains('+') && filters.len() <= DEVICE_FILTERS_MAX;
        is_narrow
            || levels
                .any(|level| level == client_id || COMMAND_LEVELS.iter().any(|word| word.eq_ignore_ascii_case(level)))
    };
    filters.iter().find(is_of_device).map(|filter| Listener {
        filter: filter.to_string(),
        client_id: client_id.to_owned(),
    })
}

impl Keeps {
    /// The first such subscriptions for `rule`: of connections at the members that answer, and of sessions without a connection.
    pub async fn listeners(&self, rule: &KeepRule) -> Vec<Listener> {
        let replica = &self.layers.replica;
        let peers = &self.layers.peers;
        let filters = Vec::from_iter([&rule.filter].into_iter().chain(&rule.skip).cloned());
        let texts = Vec::from_iter(filters.iter().map(ToString::to_string));
        let connected = survey(
            replica,
            peers,
            || LISTENERS,
            &texts,
            |_| true,
            || self.listeners_here(texts.clone()),
        )
        .await;
        let snapshot = replica.snapshot();
        let mut found = BTreeSet::from_iter(connected.answers.concat());
        blocking::run(move || {
            let mut sessions = snapshot.sessions_after(None, CHUNK_SESSIONS);
            while found.len() < LISTENERS_MAX
                && let Some(last) = sessions.last()
            {
                found.extend(sessions.iter().filter_map(|session| {
                    let plain = session
                        .subscriptions
                        .values()
                        .filter_map(|row| match &row.subscription.filter {
                            SubscriptionFilter::Plain(filter) => Some(filter.clone()),
                            SubscriptionFilter::Shared(_) => None,
                        });
                    listener(&filters, &session.client_id, &Vec::from_iter(plain))
                }));
                sessions = snapshot.sessions_after(Some(&last.client_id), CHUNK_SESSIONS);
            }
            found.into_iter().take(LISTENERS_MAX).collect()
        })
        .await
    }

    pub(crate) async fn listeners_here(&self, texts: Vec<String>) -> Vec<Listener> {
        let rule = Vec::from_iter(texts.iter().filter_map(|text| TopicFilter::parse(text).ok()));
        let broker = std::sync::Arc::clone(&self.layers.broker);
        blocking::run(move || {
            let found = broker.connections().into_iter().filter_map(|outbox| {
                let subscriptions = broker
                    .subscriptions_of(&outbox)
                    .into_iter()
                    .filter(|(_, options)| options.retained);
                listener(
                    &rule,
                    outbox.client_id(),
                    &Vec::from_iter(subscriptions.map(|(filter, _)| filter)),
                )
            });
            found.take(LISTENERS_MAX).collect()
        })
        .await
    }
}
