//! Delivery to members of groups: assignments from the log ([`super::assign`]), and QoS 0 messages outside the log.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::position::MessagePosition;
use crate::state::{Group, Session, StateSnapshot};
use crate::topic::TopicName;

/// The connection that sends a QoS 0 message to its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receiver {
    /// The node that holds the connection.
    pub node_id: u64,
    /// The fence of the connection.
    pub fence: u64,
    /// Identifier of the subscription.
    pub subscription_id: Option<u32>,
    /// The RETAIN flag is delivered as it was published.
    pub retain_as_published: bool,
}

impl StateSnapshot {
    /// Selects the receivers of a QoS 0 message of `topic` that is not in the log: one connected member of each group.
    /// `latest` contains the last receiver by group. The caller keeps it, so each node has its own round-robin order.
    #[must_use]
    pub fn shared_receivers(&self, topic: &TopicName, latest: &mut BTreeMap<Bytes, Bytes>) -> Vec<Receiver> {
        let mut receivers = Vec::new();
        for text in self.groups.matching(topic) {
            let former = latest.get(&text).cloned().unwrap_or_default();
            let next = self
                .groups
                .get(&text)
                .and_then(|group| group.next_connected(&former, topic));
            let Some(client_id) = next else {
                latest.remove(&text);
                continue;
            };
            let session = self.session(client_id);
            receivers.extend(session.and_then(|session| receiver(&session, &text)));
            latest.insert(text, client_id.clone());
        }
        receivers
    }

    /// Whether an event of QoS 0 of `topic` must pass through the log, so that a sink or a group with a policy gets it or counts it.
    #[must_use]
    pub fn logs_event(&self, topic: &TopicName) -> bool {
        let has_policy = |text: &Bytes| self.groups.get(text).is_some_and(|group| group.policy().is_some());
        self.sinks()
            .values()
            .any(|sink| sink.input.matches(topic, MessagePosition::END))
            || !self.groups.policies.is_empty() && self.groups.matching(topic).iter().any(has_policy)
    }

    /// The groups with a policy that an event of `topic` outside the log does not reach, because no member is connected.
    #[must_use]
    pub fn groups_without_receiver(&self, topic: &TopicName) -> std::collections::BTreeSet<Bytes> {
        let mut texts = self.groups.matching(topic);
        texts.retain(|text| {
            let group = self.groups.get(text).filter(|group| group.policy().is_some());
            group.is_some_and(|group| group.next_connected(&Bytes::new(), topic).is_none())
        });
        texts
    }

    /// Removes ended groups from `latest`.
    pub fn remove_ended_groups(&self, latest: &mut BTreeMap<Bytes, Bytes>) {
        latest.retain(|text, _| self.groups.get(text).is_some());
    }

    /// The group of the shared subscription with this text, `$share/GROUP/FILTER`.
    #[must_use]
    pub fn group(&self, text: &str) -> Option<&Group> {
        self.groups.get(text.as_bytes())
    }
}

/// The delivery options of a member of the group with `text`; `None` if it is not connected.
pub(super) fn receiver(session: &Session, text: &Bytes) -> Option<Receiver> {
    let connection = session.connection.as_ref()?;
    let subscription = &session.subscriptions.get(text)?.subscription;
    Some(Receiver {
        node_id: connection.node_id,
        fence: connection.fence,
        subscription_id: subscription.subscription_id,
        retain_as_published: subscription.options.retain_as_published,
    })
}
