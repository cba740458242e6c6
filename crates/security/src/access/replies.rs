//! The owners of [reply topics](banyan_core::topic::REPLY_PREFIX): `$db/reply/OWNER/…`, where `OWNER` is `HASH` or `TENANT:HASH`.
//!
//! The hash covers the user and the client identifier. So a client keeps its topics across connections and nodes, and another user
//! who takes over its identifier does not get them. A worker sees the hash in each request, and cannot derive the identifier from it.
//!
//! These checks apply in every mode, and to administrators too.

use banyan_core::authorize::Denied;
use banyan_core::command::Operation;
use banyan_core::security::{Action, meet};
use banyan_core::topic::{LEVEL_SEPARATOR, REPLY_PREFIX, TopicFilter, is_reply};
use ring::digest::{SHA256, digest};

use super::{Access, Permissions, Refused};

/// Hexadecimal digits in the hash of an owner.
const HASH_DIGITS: usize = 32;

impl Access {
    /// The topic beneath which only this client reads. `None` over HTTP.
    #[must_use]
    pub fn reply_topic(&self) -> Option<String> {
        if self.client_id.is_empty() {
            return None;
        }
        let credential = self.credential();
        let (user, created) = credential.as_ref().map_or(("", 0), |own| (&*own.user, own.created));
        // No name contains U+0000, so different clients have different texts.
        let identity = format!("{user}\0{created}\0{}", self.client_id);
        let hash = u128::from_be_bytes(*digest(&SHA256, identity.as_bytes()).as_ref().first_chunk()?);
        Some(match credential.and_then(|own| own.tenant) {
            Some(tenant) => format!("{REPLY_PREFIX}{tenant}:{hash:0HASH_DIGITS$x}"),
            None => format!("{REPLY_PREFIX}{hash:0HASH_DIGITS$x}"),
        })
    }

    /// The client's own part of `filter`.
    pub(super) fn own_replies(&self, filter: &TopicFilter) -> Option<TopicFilter> {
        if matches!(self.permissions(), Permissions::Ended(_)) {
            return None;
        }
        meet(filter, &TopicFilter::parse(&format!("{}/#", self.reply_topic()?)).ok()?)
    }

    /// Checks the reply topics in `operation`. A Response Topic is checked like a topic, so that a worker passes on no answer
    /// that the caller could not send itself.
    pub(super) fn authorize_replies(&self, operation: &Operation) -> Result<(), Refused> {
        let (topic, metadata) = match operation {
            Operation::Event(event) => (&event.topic, &event.metadata),
            Operation::Put(put) => (&put.topic, &put.metadata),
            Operation::Delete(delete) => (&delete.topic, &delete.metadata),
            Operation::Connect(connect) if let Some(will) = &connect.will => (&will.topic, &will.metadata),
            Operation::Transaction(transaction) => {
                return transaction.writes().try_for_each(|write| self.authorize_replies(write));
            }
            _ => return Ok(()),
        };
        // Most messages end here, without the cost of reading their topic as text.
        if metadata.as_bytes().is_empty() && !topic.as_bytes().starts_with(REPLY_PREFIX.as_bytes()) {
            return Ok(());
        }
        for named in metadata.response_topic().into_iter().chain([topic.as_str()]) {
            // The node itself has no rules, and passes on the messages of other brokers as they are.
            if is_reply(named)
                && !self.may_answer(named)
                && let Some(rules) = &self.rules
            {
                let denied = Denied::Reply(named.to_owned());
                let action = Action::Event.name().to_owned();
                self.record(rules, action, Some(named.to_owned()), denied.to_string());
                return Err(denied.into());
            }
        }
        // An answer may enter the log, and no limit of a role applies to a stranger.
        if is_reply(topic.as_str()) && self.credential().is_none() {
            return self.require_topic(Action::Event, topic);
        }
        Ok(())
    }

    /// Whether the reply topic `topic` has an owner, who is not of another tenant.
    fn may_answer(&self, topic: &str) -> bool {
        let levels = topic.strip_prefix(REPLY_PREFIX).unwrap_or_default();
        let owner = levels.split(LEVEL_SEPARATOR).next().unwrap_or_default();
        let (tenant, hash) = match owner.rsplit_once(':') {
            Some((tenant, hash)) => (Some(tenant), hash),
            None => (None, owner),
        };
        let own_tenant = self.credential().and_then(|own| own.tenant);
        let is_hash = hash.len() == HASH_DIGITS && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_hash && tenant.zip(own_tenant).is_none_or(|(tenant, own)| *tenant == *own)
    }
}
