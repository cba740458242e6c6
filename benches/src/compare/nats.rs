//! NATS JetStream: messages with a reply subject, to which the stream sends its acknowledgement.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::time::timeout;

use crate::client::ClientError;
use crate::message::{TOPIC_DIGITS, Template, write_digits};
use crate::socket::Socket;
use crate::target::{Answer, Target, Writer};

/// Name of the stream, and first part of its subjects, as in a NATS key-value bucket.
const STREAM: &str = "KV_bench";
const SUBJECT: &str = "$KV.bench";

/// Digits of the identifier that ends each reply subject.
const ID_DIGITS: usize = 5;

/// Identifier of the question that tests the subscription; writes have others.
const FIRST_ID: u16 = 0;
/// Time after which that question is repeated.
const REPEAT_AFTER: Duration = Duration::from_millis(50);

/// JetStream publishes.
#[derive(Debug, Clone)]
pub(super) struct Nats {
    payload_bytes: usize,
}

impl Nats {
    /// Writes with `payload_bytes` of payload.
    pub(super) fn new(payload_bytes: usize) -> Self {
        Self { payload_bytes }
    }

    /// Creates the stream: in files, on `replicas` servers, with one value per subject.
    pub(super) async fn create_stream(address: &str, replicas: usize) -> Result<(), ClientError> {
        let settings = serde_json::json!({
            "name": STREAM,
            "subjects": [format!("{SUBJECT}.>")],
            "retention": "limits",
            "discard": "new",
            "storage": "file",
            "max_msgs_per_subject": 1,
            "max_msgs": -1,
            "max_bytes": -1,
            "num_replicas": replicas,
        })
        .to_string();
        request(address, &format!("$JS.API.STREAM.CREATE.{STREAM}"), &settings).await?;
        Ok(())
    }

    /// Name of the server that leads the stream.
    pub(super) async fn leader(address: &str) -> Result<Option<String>, ClientError> {
        let info = request(address, &format!("$JS.API.STREAM.INFO.{STREAM}"), "").await?;
        Ok(info["cluster"]["leader"].as_str().map(str::to_owned))
    }
}

/// Sends a request to JetStream and returns the answer.
async fn request(address: &str, subject: &str, payload: &str) -> Result<serde_json::Value, ClientError> {
    let mut connection = Nats::new(0).connect(address, "request").await?;
    let request = format!("PUB {subject} _INBOX.request.1 {}\r\n{payload}\r\n", payload.len());
    connection.socket.unsent.extend_from_slice(request.as_bytes());
    loop {
        connection.flush()?;
        match connection.next_message()? {
            None => connection.wait().await?,
            Some((_, answer)) => {
                return match error_in(&answer) {
                    Some(error) => Err(ClientError::Other(error)),
                    None => serde_json::from_slice(&answer).map_err(|error| ClientError::Other(error.to_string())),
                };
            }
        }
    }
}

impl Target for Nats {
    type Writer = NatsWriter;

    async fn connect(&self, address: &str, client_id: &str) -> Result<NatsWriter, ClientError> {
        let mut socket = Socket::connect(address).await?;
        let hello = format!("CONNECT {{\"verbose\":false,\"pedantic\":false}}\r\nSUB _INBOX.{client_id}.* 1\r\n");
        socket.unsent.extend_from_slice(hello.as_bytes());
        let (message, id_at) = message(client_id, self.payload_bytes);
        let mut writer = NatsWriter {
            socket,
            message,
            id_at,
            is_subscribed: false,
        };
        writer.wait_for_subscription(client_id).await?;
        Ok(writer)
    }
}

/// A message whose answer goes to `client_id`, and the offset of its identifier.
fn message(client_id: &str, payload_bytes: usize) -> (Template, usize) {
    let head = format!("PUB {SUBJECT}.");
    let reply = format!(" _INBOX.{client_id}.");
    let middle = format!("{reply}{:0ID_DIGITS$} {payload_bytes}\r\n", 0);
    let message = Template::new(head.as_bytes(), middle.as_bytes(), payload_bytes, b"\r\n");
    (message, head.len() + TOPIC_DIGITS + reply.len())
}

/// One connection.
pub(super) struct NatsWriter {
    socket: Socket,
    message: Template,
    id_at: usize,
    /// Whether an answer has arrived.
    is_subscribed: bool,
}

impl NatsWriter {
    /// Waits until all servers know the subscription to answers: they would drop an earlier acknowledgement.
    async fn wait_for_subscription(&mut self, client_id: &str) -> Result<(), ClientError> {
        let question = format!("PUB $JS.API.STREAM.INFO.{STREAM} _INBOX.{client_id}.{FIRST_ID} 0\r\n\r\n");
        while !self.is_subscribed {
            self.socket.unsent.extend_from_slice(question.as_bytes());
            self.flush()?;
            let answer = async {
                while !self.is_subscribed {
                    self.wait().await?;
                    let _none_in_flight = self.next_message()?;
                }
                Ok::<_, ClientError>(())
            };
            if let Ok(failed) = timeout(REPEAT_AFTER, answer).await {
                failed?;
            }
        }
        Ok(())
    }

    /// The next message received: the identifier at the end of its subject, and its payload.
    fn next_message(&mut self) -> Result<Option<(u16, BytesMut)>, ClientError> {
        while let Some(received) = next_operation(&mut self.socket.received)? {
            match received {
                Operation::Message(FIRST_ID, _) => self.is_subscribed = true,
                Operation::Message(id, payload) => return Ok(Some((id, payload))),
                Operation::Ping => self.socket.unsent.extend_from_slice(b"PONG\r\n"),
                Operation::Other => {}
            }
        }
        Ok(None)
    }
}

impl Writer for NatsWriter {
    fn write(&mut self, topic: u32, id: u16, serial: u64) {
        let message = self.message.write(topic, serial, &mut self.socket.unsent);
        write_digits(id.into(), &mut message[self.id_at..self.id_at + ID_DIGITS]);
    }

    fn flush(&mut self) -> Result<(), ClientError> {
        self.socket.flush()
    }

    async fn wait(&mut self) -> Result<(), ClientError> {
        self.socket.wait().await
    }

    fn next_answer(&mut self) -> Result<Option<Answer>, ClientError> {
        Ok(self.next_message()?.map(|(id, payload)| Answer {
            id,
            refused: error_in(&payload).map(Into::into),
        }))
    }

    fn close(self) {}
}

/// What the server sends.
#[derive(Debug, PartialEq, Eq)]
enum Operation {
    /// The identifier at the end of its subject, and its payload.
    Message(u16, BytesMut),
    Ping,
    /// `INFO` and `PONG`.
    Other,
}

/// Removes the next operation from `received`, if it is complete.
fn next_operation(received: &mut BytesMut) -> Result<Option<Operation>, ClientError> {
    let Some(line_end) = received.windows(2).position(|bytes| bytes == b"\r\n") else {
        return Ok(None);
    };
    let line = std::str::from_utf8(&received[..line_end]).map_err(|_| ClientError::Unexpected)?;
    // MSG SUBJECT SUBSCRIPTION BYTES
    let Some(message) = line.strip_prefix("MSG ") else {
        let operation = match line.split(' ').next() {
            Some("PING") => Operation::Ping,
            Some("-ERR") => return Err(ClientError::Other(line.to_owned())),
            _ => Operation::Other,
        };
        received.advance(line_end + 2);
        return Ok(Some(operation));
    };
    let mut fields = message.split(' ');
    let id = fields
        .next()
        .and_then(|subject| subject.rsplit('.').next()?.parse().ok());
    let payload_bytes = fields.next_back().and_then(|text| text.parse::<usize>().ok());
    let (Some(id), Some(payload_bytes)) = (id, payload_bytes) else {
        return Err(ClientError::Unexpected);
    };
    let payload_at = line_end + 2;
    if received.len() < payload_at + payload_bytes + 2 {
        return Ok(None);
    }
    received.advance(payload_at);
    let payload = received.split_to(payload_bytes);
    received.advance(2);
    Ok(Some(Operation::Message(id, payload)))
}

/// The description in an answer that reports an error.
fn error_in(payload: &[u8]) -> Option<String> {
    // An acknowledgement is `{"stream":"KV_bench","seq":1}`: parse only what may be an error.
    if !payload.windows(7).any(|bytes| bytes == b"\"error\"") {
        return None;
    }
    let answer: serde_json::Value = serde_json::from_slice(payload).ok()?;
    Some(answer.get("error")?.get("description")?.as_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_contains_reply_subject_and_length() {
        let (message, id_at) = message("c1", 5);
        let mut out = BytesMut::new();
        let written = message.write(42, 123_456, &mut out);
        write_digits(7, &mut written[id_at..id_at + ID_DIGITS]);
        assert_eq!(out, "PUB $KV.bench.0000042 _INBOX.c1.00007 5\r\n23456\r\n");
    }

    #[test]
    fn splits_answers() {
        let error = r#"{"error":{"code":503,"description":"no quorum"}}"#;
        let text = format!(
            "INFO {{}}\r\nPING\r\nMSG _INBOX.c1.00007 1 10\r\n{{\"seq\":12}}\r\nMSG _INBOX.c1.00008 1 {}\r\n{error}\r\nMSG _INBOX.c1.00009 1 10\r\n{{\"seq\"",
            error.len()
        );
        let mut received = BytesMut::from(text.as_str());
        let mut next = || next_operation(&mut received).unwrap();
        assert_eq!(next(), Some(Operation::Other));
        assert_eq!(next(), Some(Operation::Ping));
        assert_eq!(next(), Some(Operation::Message(7, r#"{"seq":12}"#.into())));
        assert_eq!(next(), Some(Operation::Message(8, error.into())));
        assert_eq!(next(), None);
        assert_eq!(error_in(error.as_bytes()).as_deref(), Some("no quorum"));
        assert_eq!(error_in(br#"{"seq":12}"#), None);
        assert!(next_operation(&mut BytesMut::from("-ERR 'Authorization Violation'\r\n")).is_err());
    }
}
