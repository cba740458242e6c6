//! Sets the topics that show which clients are connected.
//!
//! ```text
//! SetPresence  flag u8 | topic | keep_s u32; the last two if the flag is 1
//! ```

use super::body::Body;
use crate::tenant::Qualified;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_option};

/// A node assigns client identifiers that consist of this text and 16 hexadecimal digits.
pub const ASSIGNED_CLIENT_ID_PREFIX: &str = "banyan-";

/// Where apply writes whether a client is connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presence {
    /// One of its levels is `%c`, which stands for the client identifier. For a client of a tenant it becomes two levels, the first of
    /// which is the tenant.
    pub topic: TopicName,
    /// Seconds after which the value of a disconnected client expires.
    pub keep_s: u32,
}

/// Switches presence on, or with `None` off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetPresence(pub Option<Presence>);

impl Presence {
    /// The topic of a client; `None` if a node has assigned its identifier, or the topic would be too long.
    #[must_use]
    pub fn topic_of(&self, client_id: &[u8]) -> Option<TopicName> {
        let Qualified {
            tenant,
            name: client_id,
        } = Qualified::of(str::from_utf8(client_id).ok()?);
        let is_nonce = |rest: &str| rest.len() == 16 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
        if client_id.strip_prefix(ASSIGNED_CLIENT_ID_PREFIX).is_some_and(is_nonce) {
            return None;
        }
        let level = TopicName::encode_level(client_id);
        let levels = tenant.map_or_else(|| level.to_string(), |tenant| format!("{tenant}/{level}"));
        TopicName::parse(&self.topic.as_str().replace("%c", &levels)).ok()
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
