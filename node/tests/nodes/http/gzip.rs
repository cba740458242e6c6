//! Compression of lists and feeds.

use std::io::{Read, Write};

use super::support::{Endpoint, Node};

const GZIP: (&str, &str) = ("Accept-Encoding", "br, GZip;q=0.5");

#[test]
fn lists_are_compressed_on_request_and_topics_never() {
    let node = Endpoint::in_memory();
    let value: String = (0..40_000).map(|number| format!("value {number} ")).collect();
    for number in 0..4 {
        node.put(&format!("t/{number}"), &value);
    }
    for (path, accept) in [
        ("/v1/topics", "*/*"),
        ("/v1/topics", "application/x-ndjson"),
        ("/v1/children/t", "*/*"),
        ("/v1/changes", "*/*"),
        ("/v1/changes?feed=eventsource&limit=4", "*/*"),
    ] {
        let plain = node.call(
            "GET",
            path,
            &[("Accept", accept), ("Accept-Encoding", "gzip; q=0")],
            b"",
        );
        assert_eq!(plain.header("content-encoding"), None, "{path}");
        assert!(
            plain
                .headers
                .get_all("vary")
                .iter()
                .any(|vary| vary == "Accept-Encoding")
        );
        let packed = node.call("GET", path, &[("Accept", accept), GZIP], b"");
        assert_eq!(packed.header("content-encoding"), Some("gzip"), "{path}");
        assert!(packed.body.len() < plain.body.len() / 2, "{path}");
        let mut unpacked = Vec::new();
        flate2::read::GzDecoder::new(&packed.body[..])
            .read_to_end(&mut unpacked)
            .unwrap();
        assert!(unpacked == plain.body, "{path}");
    }
    for path in ["/v1/topics/t/0", "/v1/topics?topic=t/0", "/v1/topics/t/0?view=record"] {
        let answer = node.call("GET", path, &[GZIP], b"");
        assert_eq!(
            (answer.status, answer.header("content-encoding")),
            (200, None),
            "{path}"
        );
    }
}

#[test]
fn compressed_feed_holds_nothing_back() {
    let node = Node::start();
    let response = node.send("GET", "/v1/changes?feed=continuous", &[GZIP], b"");
    let mut body = response.into_body().into_reader();
    let mut decoder = flate2::write::GzDecoder::new(Vec::new());
    let mut next_line = || {
        while !decoder.get_ref().ends_with(b"\n") {
            let mut bytes = [0; 4096];
            let count = body.read(&mut bytes).unwrap();
            assert_ne!(count, 0, "the feed has ended");
            decoder.write_all(&bytes[..count]).unwrap();
            decoder.flush().unwrap();
        }
        serde_json::from_slice::<serde_json::Value>(&std::mem::take(decoder.get_mut())).unwrap()
    };
    assert_eq!(next_line()["progress"], true);
    for length in [1, 5_000, 2, 500_000, 3] {
        node.put("t", &"x".repeat(length));
        assert_eq!(next_line()["payload"].as_str().map(str::len), Some(length));
    }
}
