//! A safe write: it changes a count exactly once, although other programs write too and connections fail.

use std::num::NonZeroI64;
use std::time::Duration;

use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{PubAck, PubAckReason, PublishProperties};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::connection::{Connection, Failure, property, random_id, revision};
use crate::copy::LiveCopy;

/// The cluster stores the answer to a write id for ten minutes.
const REPEAT_WITHIN: Duration = Duration::from_secs(9 * 60);

pub struct Order {
    topic: String,
    amount: NonZeroI64,
    state: State,
}

enum State {
    /// The next attempt needs a copy of at least this version.
    Waiting {
        version: u64,
    },
    Sent(Attempt),
    /// The order ends when the copy has this revision, so that the next order starts from its result.
    Answered {
        outcome: String,
        revision: u64,
    },
}

struct Attempt {
    value: Value,
    if_revision: u64,
    write_id: String,
    /// The version of the copy from which `value` was computed.
    version: u64,
    cluster: String,
    started: Instant,
    is_repeated: bool,
}

impl Order {
    pub fn parse(line: &str) -> Result<Self, String> {
        // A node disconnects a client that publishes to an invalid topic.
        if let Some((item, amount)) = line.trim().split_once(' ')
            && item.len() <= 100
            && item.chars().all(char::is_alphanumeric)
            && let Ok(amount) = amount.trim().parse()
        {
            let (topic, state) = (format!("stock/{item}"), State::Waiting { version: 0 });
            return Ok(Self { topic, amount, state });
        }
        Err(format!(
            "`{line}` is not an order: write a word and a number other than 0, such as `bolts -3`"
        ))
    }

    /// Sends an attempt if one is due. Returns the outcome when the order has ended.
    pub async fn advance(&mut self, copy: &LiveCopy, connection: &Connection) -> Result<Option<String>, Failure> {
        match &self.state {
            State::Waiting { version } if copy.version >= *version => {}
            State::Answered { outcome, revision } if copy.revision >= *revision => return Ok(Some(outcome.clone())),
            _ => return Ok(None),
        }
        let (mut value, if_revision) = match copy.records.get(&self.topic) {
            Some(record) => (record.json.clone(), record.revision),
            // The revision 0 means that the topic has no value.
            None => (json!({ "count": 0 }), 0),
        };
        match value["count"]
            .as_u64()
            .and_then(|count| count.checked_add_signed(self.amount.get()))
        {
            Some(count) => value["count"] = count.into(),
            None => {
                return Ok(Some(format!(
                    "refused: cannot add {} to {} = {value}",
                    self.amount, self.topic
                )));
            }
        }
        let attempt = Attempt {
            value,
            if_revision,
            write_id: random_id(),
            version: copy.version,
            cluster: connection.cluster.clone(),
            started: Instant::now(),
            is_repeated: false,
        };
        let sent = attempt.send(&self.topic, connection).await;
        self.state = State::Sent(attempt);
        sent.map(|()| None)
    }

    /// Continues on a new connection, after the copy has been loaded.
    pub async fn resume(&mut self, connection: &Connection) -> Result<(), Failure> {
        match &mut self.state {
            State::Waiting { .. } => {}
            // The same message again. If it has already taken effect, it gets its first answer.
            State::Sent(attempt)
                if attempt.cluster == connection.cluster && attempt.started.elapsed() < REPEAT_WITHIN =>
            {
                attempt.is_repeated = true;
                attempt.send(&self.topic, connection).await?;
            }
            State::Sent(_) => return Err(self.unknown("the cluster no longer has its answer")),
            // A load contains all acknowledged writes.
            State::Answered { revision, .. } => *revision = 0,
        }
        Ok(())
    }

    pub fn acknowledged(&mut self, ack: PubAck) -> Result<(), Failure> {
        let State::Sent(attempt) = &self.state else {
            return Ok(());
        };
        let (reason, properties) = ack
            .properties
            .map(|all| (all.reason_string, all.user_properties))
            .unwrap_or_default();
        let reason = reason.unwrap_or_else(|| format!("{:?}", ack.reason));
        self.state = match ack.reason {
            PubAckReason::Success => State::Answered {
                outcome: format!("written: {} = {}", self.topic, attempt.value),
                revision: revision(&properties).unwrap_or(0),
            },
            // Another writer was first. Its change is on the way to the copy.
            _ if reason.starts_with("condition-failed") => State::Waiting {
                version: attempt.version + 1,
            },
            // A node checks rights and quotas before it looks for the first answer.
            _ if attempt.is_repeated => return Err(self.unknown(&reason)),
            _ => State::Answered {
                outcome: format!("refused: {reason}"),
                revision: 0,
            },
        };
        Ok(())
    }

    fn unknown(&self, reason: &str) -> Failure {
        Failure::Fatal(format!(
            "the last write to {} may have taken effect: {reason}",
            self.topic
        ))
    }
}

impl Attempt {
    async fn send(&self, topic: &str, connection: &Connection) -> Result<(), Failure> {
        let properties = PublishProperties {
            content_type: Some("application/json".to_owned()),
            user_properties: vec![
                property("banyan-if-revision", self.if_revision),
                property("banyan-write-id", &self.write_id),
            ],
            ..PublishProperties::default()
        };
        let (client, payload) = (&connection.client, self.value.to_string());
        Ok(client
            .publish_with_properties(topic, QoS::AtLeastOnce, true, payload, properties)
            .await?)
    }
}
