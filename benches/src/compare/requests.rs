//! Systems that answer requests in order: Banyan over HTTP/1.1, and Redis in RESP, its protocol.

use std::collections::VecDeque;

use bytes::Buf;

use crate::client::ClientError;
use crate::message::{Naming, TOPIC_DIGITS, Template};
use crate::socket::Socket;
use crate::target::{Answer, Target, Writer};

/// Headers of an answer, at most.
const HEADERS_MAX: usize = 32;

/// The size of the complete answer at the start of the bytes, and the reason if it is a failure.
type Parse = fn(&[u8]) -> Result<Option<(usize, Option<String>)>, ClientError>;

/// One kind of request, for topics or keys below a prefix.
#[derive(Debug, Clone)]
pub(super) struct Requests {
    request: Template,
    parse: Parse,
}

impl Requests {
    pub(super) fn redis_set(prefix: &str, payload_bytes: usize) -> Self {
        let middle = format!("\r\n${payload_bytes}\r\n");
        let head = redis_head("*3\r\n$3\r\nSET", prefix);
        Self {
            request: Template::new(head.as_bytes(), middle.as_bytes(), payload_bytes, b"\r\n"),
            parse: parse_redis,
        }
    }

    pub(super) fn redis_get(prefix: &str) -> Self {
        Self {
            request: Template::new(redis_head("*2\r\n$3\r\nGET", prefix).as_bytes(), b"\r\n", 0, b""),
            parse: parse_redis,
        }
    }

    pub(super) fn http(method: &str, prefix: &str, naming: Naming, payload_bytes: usize) -> Self {
        let head = format!("{method} /v1/topics/{prefix}/");
        let middle = format!(" HTTP/1.1\r\nHost: localhost\r\nContent-Length: {payload_bytes}\r\n\r\n");
        Self {
            request: Template::named(naming, head.as_bytes(), middle.as_bytes(), payload_bytes, b""),
            parse: parse_http,
        }
    }
}

fn redis_head(command: &str, prefix: &str) -> String {
    format!("{command}\r\n${}\r\n{prefix}/", prefix.len() + 1 + TOPIC_DIGITS)
}

fn parse_redis(bytes: &[u8]) -> Result<Option<(usize, Option<String>)>, ClientError> {
    let Some(end) = bytes.windows(2).position(|bytes| bytes == b"\r\n") else {
        return Ok(None);
    };
    let (size, refused) = match &bytes[..end] {
        [b'+', ..] => (end + 2, None),
        [b'-', error @ ..] => (end + 2, Some(String::from_utf8_lossy(error).into_owned())),
        b"$-1" => (end + 2, Some("no value".to_owned())),
        [b'$', length @ ..] => (end + 2 + number(length)? + 2, None),
        _ => return Err(ClientError::Unexpected),
    };
    Ok((size <= bytes.len()).then_some((size, refused)))
}

fn parse_http(bytes: &[u8]) -> Result<Option<(usize, Option<String>)>, ClientError> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut answer = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head) = answer.parse(bytes).map_err(|_| ClientError::Unexpected)? else {
        return Ok(None);
    };
    let mut headers = answer.headers.iter();
    let length = headers.find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let size = head + number(length.ok_or(ClientError::Unexpected)?.value)?;
    let refused = answer.code.filter(|code| *code >= 300).map(|code| code.to_string());
    Ok((size <= bytes.len()).then_some((size, refused)))
}

fn number(digits: &[u8]) -> Result<usize, ClientError> {
    let number = str::from_utf8(digits).ok().and_then(|text| text.parse().ok());
    number.ok_or(ClientError::Unexpected)
}

impl Target for Requests {
    type Writer = Connection;

    async fn connect(&self, address: &str, _client_id: &str) -> Result<Connection, ClientError> {
        Ok(Connection {
            socket: Socket::connect(address).await?,
            requests: self.clone(),
            in_flight: VecDeque::new(),
        })
    }
}

/// One connection.
pub(super) struct Connection {
    socket: Socket,
    requests: Requests,
    in_flight: VecDeque<u16>,
}

impl Writer for Connection {
    fn write(&mut self, topic: u32, id: u16, serial: u64) {
        self.requests.request.write(topic, serial, &mut self.socket.unsent);
        self.in_flight.push_back(id);
    }

    fn flush(&mut self) -> Result<(), ClientError> {
        self.socket.flush()
    }

    async fn wait(&mut self) -> Result<(), ClientError> {
        self.socket.wait().await
    }

    fn next_answer(&mut self) -> Result<Option<Answer>, ClientError> {
        let Some((size, refused)) = (self.requests.parse)(&self.socket.received)? else {
            return Ok(None);
        };
        self.socket.received.advance(size);
        Ok(Some(Answer {
            id: self.in_flight.pop_front().ok_or(ClientError::Unexpected)?,
            refused: refused.map(Into::into),
        }))
    }

    fn close(self) {}
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;

    #[test]
    fn redis_commands_have_correct_lengths() {
        let mut out = BytesMut::new();
        Requests::redis_set("bench", 5).request.write(42, 123_456, &mut out);
        assert_eq!(
            out.split(),
            "*3\r\n$3\r\nSET\r\n$13\r\nbench/0000042\r\n$5\r\n23456\r\n"
        );
        Requests::redis_get("bench").request.write(42, 123_456, &mut out);
        assert_eq!(out, "*2\r\n$3\r\nGET\r\n$13\r\nbench/0000042\r\n");
    }

    #[test]
    fn an_answer_counts_once_it_is_complete() {
        let answers: [(Parse, &str, _); 6] = [
            (parse_redis, "+OK\r\n", None),
            (parse_redis, "$2\r\n\r\n\r\n", None),
            (parse_redis, "$-1\r\n", Some("no value")),
            (parse_redis, "-ERR full\r\n", Some("ERR full")),
            (parse_http, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", None),
            (
                parse_http,
                "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n",
                Some("404"),
            ),
        ];
        for (parse, answer, refused) in answers {
            assert_eq!(parse(&answer.as_bytes()[..answer.len() - 1]).unwrap(), None);
            let parsed = parse(answer.repeat(2).as_bytes()).unwrap();
            assert_eq!(parsed, Some((answer.len(), refused.map(str::to_owned))));
        }
    }
}
