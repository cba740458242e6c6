//! Sets the topics that show which clients are connected.
//!
//! ```text
//! SetPresence  flag u8 | topic | keep_s u32; the last two if the flag is 1
//! ```

use std::collections::BTreeMap;

use super::body::Body;
use crate::security::{Placeholder, Subject};
use crate::tenant::Qualified;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_field, put_option};

/// A node assigns client identifiers that consist of this text and 16 hexadecimal digits.
pub const ASSIGNED_CLIENT_ID_PREFIX: &str = "banyan-";

const TENANT_LEVEL: &str = "%{tenant}";

/// Where apply writes whether a client is connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presence {
    /// A [template](Self::is_template). `%c` stands for the client identifier; for a client of a tenant it becomes two levels, the first
    /// of which is the tenant. `%u` and `%{NAME}` are as in access rules.
    pub topic: TopicName,
    /// Seconds after which the value of a disconnected client expires, if its topic has an identifier that it has chosen freely.
    pub keep_s: u32,
}

/// Switches presence on, or with `None` off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetPresence(pub Option<Presence>);

/// Whether one of Banyan's libraries has drawn this identifier, because its program has chosen none. The mark is at the end, because a
/// user may be limited to identifiers that begin with the libraries' `live-`.
pub(crate) fn is_of_library(client_id: &[u8]) -> bool {
    client_id.ends_with(b"-banyan-unnamed")
}

impl Presence {
    /// Whether `topic` can be a template: it has placeholders, each as a whole level, and no other `%`. The first level can have no
    /// placeholder but the tenant: with another, a client could choose to replace any topic.
    #[must_use]
    pub fn is_template(topic: &TopicName) -> bool {
        let is_valid = |(at, level): (usize, &str)| {
            !level.contains('%') || level == TENANT_LEVEL || at > 0 && Placeholder::parse(level).is_some()
        };
        topic.as_str().contains('%')
            && topic.levels().enumerate().all(is_valid)
            && topic.as_str().matches("%c").count() <= 1
    }

    /// Whether the topic depends on the user, so that several clients can have the same one.
    #[must_use]
    pub fn is_by_user(&self) -> bool {
        self.topic.levels().any(|level| level != "%c" && level.contains('%'))
    }

    /// Whether the topic depends on the client identifier.
    pub(crate) fn is_by_client(&self) -> bool {
        self.topic.levels().any(|level| level == "%c")
    }

    /// A filter for its topics.
    #[must_use]
    pub fn filter(&self) -> Option<TopicFilter> {
        let levels = self
            .topic
            .levels()
            .map(|level| if level.contains('%') { "+" } else { level });
        TopicFilter::parse(&Vec::from_iter(levels).join("/")).ok()
    }

    /// A filter for the topics of the clients of `tenant`, and whether it matches those of no other tenant.
    #[must_use]
    pub fn filter_of_tenant(&self, tenant: &str) -> Option<(TopicFilter, bool)> {
        let clients = format!("{tenant}/+");
        let levels = self.topic.levels().map(|level| match level {
            TENANT_LEVEL => tenant,
            "%c" => &clients,
            _ if level.contains('%') => "+",
            _ => level,
        });
        let filter = TopicFilter::parse(&Vec::from_iter(levels).join("/")).ok()?;
        let is_exclusive = self.topic.levels().any(|level| [TENANT_LEVEL, "%c"].contains(&level));
        Some((filter, is_exclusive))
    }

    /// Whether a user has other topics with the attributes `new` than with `old`.
    pub(crate) fn differs_between(&self, old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> bool {
        let mut placeholders = self.topic.levels().filter_map(Placeholder::parse);
        placeholders
            .any(|placeholder| matches!(placeholder, Placeholder::Attribute(name) if old.get(name) != new.get(name)))
    }

    /// The topic of a client of `user`; `None` if a placeholder has no usable value, or the topic would be too long. An identifier
    /// that a node has assigned is no such value.
    #[must_use]
    pub fn topic_of(&self, client_id: &[u8], user: &Subject) -> Option<TopicName> {
        let Qualified { tenant, name } = Qualified::of(str::from_utf8(client_id).ok()?);
        let is_nonce = |rest: &str| rest.len() == 16 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_assigned = name.strip_prefix(ASSIGNED_CLIENT_ID_PREFIX).is_some_and(is_nonce);
        let level = TopicName::encode_level(name);
        let client = tenant.map_or_else(|| level.to_string(), |tenant| format!("{tenant}/{level}"));
        let levels = self.topic.levels().map(|level| match Placeholder::parse(level) {
            None => Some(level),
            Some(Placeholder::ClientId) => (!is_assigned).then_some(client.as_str()),
            Some(placeholder) => user.value(placeholder),
        });
        TopicName::parse(&levels.collect::<Option<Vec<_>>>()?.join("/")).ok()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.topic.as_bytes());
        out.extend(self.keep_s.to_be_bytes());
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            topic: reader.topic()?.detach(),
            keep_s: reader.u32()?,
        })
    }
}

impl Body for SetPresence {
    fn encode(&self, out: &mut Vec<u8>) {
        put_option(out, self.0.as_ref(), Presence::encode);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let presence = reader.option(Presence::decode)?;
        reader.finish()?;
        Ok(Self(presence))
    }

    fn held_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |presence| presence.topic.len())
    }
}
