//! Responses sent while the client is still uploading must arrive, however the client sends its body.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use super::support::Node;

/// More than the largest body in these tests.
const BODY_BYTES: usize = 6_000_000;
static CHUNK: [u8; 50_000] = [0; 50_000];

/// Sends a request whose body exceeds every limit, all of it before reading the response; with `Expect`, only after the
/// node has requested the body. Returns the response.
fn send_all(node: &Node, head: &str, is_chunked: bool, expects_continue: bool) -> String {
    let framing = if is_chunked {
        "Transfer-Encoding: chunked".to_owned()
    } else {
        format!("Content-Length: {BODY_BYTES}")
    };
    let expect = if expects_continue {
        "Expect: 100-continue\r\n"
    } else {
        ""
    };
    let mut stream = node.connect();
    write!(stream, "{head}\r\nHost: node\r\n{framing}\r\n{expect}\r\n").unwrap();
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut response = String::new();
    if expects_continue {
        reader.read_line(&mut response).unwrap();
    }
    if !expects_continue || response.starts_with("HTTP/1.1 100 ") {
        response.clear();
        send_body(&mut stream, is_chunked).unwrap_or_else(|error| panic!("{head}: {error}"));
    }
    reader.read_to_string(&mut response).unwrap();
    response.trim_start().to_owned()
}

fn send_body(stream: &mut TcpStream, is_chunked: bool) -> std::io::Result<()> {
    for _ in 0..BODY_BYTES / CHUNK.len() {
        if is_chunked {
            write!(stream, "{:x}\r\n", CHUNK.len())?;
        }
        stream.write_all(&CHUNK)?;
        if is_chunked {
            stream.write_all(b"\r\n")?;
        }
    }
    if is_chunked {
        stream.write_all(b"0\r\n\r\n")?;
    }
    Ok(())
}

/// As with `head -c 6000000 /dev/zero | curl -T - URL`.
#[test]
fn error_response_reaches_client_still_uploading() {
    let node = Node::start_with(|settings| settings.packet_bytes_max = 1024 * 1024);
    for (head, status) in [
        ("PUT /v1/topics/t HTTP/1.1", 413),
        ("PUT /v1/topics/%00 HTTP/1.1", 400),
        ("PUT /v1/topics/$SYS/x HTTP/1.1", 403),
        ("PUT /v1/nowhere HTTP/1.1", 404),
        ("POST /v1/topics/t HTTP/1.1", 405),
        ("POST /v1/publish HTTP/1.1\r\nIf-Match: \"1\"", 412),
        ("POST /v1/publish HTTP/1.1", 413),
        ("PUT /v1/topics/t HTTP/1.1\r\nContent-Encoding: gzip", 415),
    ] {
        for (is_chunked, expects_continue) in [(false, false), (false, true), (true, false), (true, true)] {
            let response = send_all(&node, head, is_chunked, expects_continue);
            let case = format!("{head}, chunked: {is_chunked}, expects 100: {expects_continue}: {response}");
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{case}");
            assert!(response.to_lowercase().contains("\r\nconnection: close\r\n"), "{case}");
            assert!(response.ends_with('}'), "the whole problem: {case}");
        }
    }
}

/// A header section that is too large is refused before it is complete.
#[test]
fn error_response_for_headers_is_received() {
    let node = Node::start();
    let mut stream = node.connect();
    stream
        .write_all(b"GET /health/live HTTP/1.1\r\nHost: node\r\nx: ")
        .unwrap();
    for _ in 0..20 {
        stream.write_all(&[b'x'; 50_000]).unwrap();
    }
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
}

/// The rest of a short body is read, so the client can reuse the connection.
#[test]
fn connection_stays_open_after_refused_short_body() {
    let node = Node::start();
    let mut stream = node.connect();
    let body = "x".repeat(10_000);
    let refused = [
        ("PUT /v1/topics/%00", 400),
        ("PUT /v1/nowhere", 404),
        ("POST /v1/topics/t", 405),
        ("PUT /v1/topics/$SYS/x", 403),
    ];
    for (line, _) in refused {
        let length = body.len();
        write!(
            stream,
            "{line} HTTP/1.1\r\nHost: node\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .unwrap();
    }
    stream
        .write_all(b"GET /health/live HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n")
        .unwrap();
    let mut responses = String::new();
    stream.read_to_string(&mut responses).unwrap();
    let statuses: Vec<_> = responses
        .match_indices("HTTP/1.1 ")
        .map(|(at, name)| responses[at + name.len()..][..3].parse::<u16>().unwrap())
        .collect();
    assert_eq!(statuses, [400, 404, 405, 403, 200]);
}
