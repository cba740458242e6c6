//! Requests are read alike however they are cut, and no bytes cause a panic.

use std::assert_matches;
use std::io::{self, BufReader};

use banyan_couch::{Incoming, Invalid, Scanner, Seq, multipart};
use proptest::prelude::*;

const DOCUMENT: &str =
    r#" {"a\"}":[1,{"b":"\\"}] , "_attachments":{"x":{"data":"\/w=="}},"_conflicts":[],"n":-1e3,"_id":"lamp"}"#;

fn read(text: &[u8], buffer_bytes: usize, bytes_max: usize) -> io::Result<Incoming> {
    let mut scanner = Scanner::new(BufReader::with_capacity(buffer_bytes, text), 0);
    let document = Incoming::read(&mut scanner, bytes_max)?;
    scanner.finish().map(|()| document)
}

#[test]
fn document_is_read_in_pieces_of_any_size() {
    for bytes in 1..DOCUMENT.len() {
        let document = read(DOCUMENT.as_bytes(), bytes, 100).unwrap();
        assert_eq!(document.members, r#"{"a\"}":[1,{"b":"\\"}],"n":-1e3}"#);
        let data =
            document.attachments[0].decode::<Invalid>(1, |at| Ok(DOCUMENT[at.start as usize..at.end as usize].into()));
        assert_eq!(data, Ok(Some(vec![0xFF])));
        assert!(
            read(&DOCUMENT.as_bytes()[..bytes], 8, 100).is_err(),
            "truncated at {bytes}"
        );
    }
}

#[test]
fn document_that_is_too_large_keeps_its_id() {
    let document = read(DOCUMENT.as_bytes(), 8, 14).unwrap();
    assert_matches!(document.problem, Some(Invalid::TooLarge(_)));
    assert_eq!(document.id.as_deref(), Some("lamp"));
}

#[test]
fn parts_are_found_with_and_without_headers() {
    let boundary = multipart::boundary(r#"Multipart/Related; type=x; boundary="b""#).unwrap();
    // The line break after the long part is split between two reads.
    let parts = ["{}", "", "a\r\n\r\n--bb\n--b\r\n", &"x".repeat(64 * 1024 - 1)];
    let request = format!("--b\r\nA: b\r\n\r\n{}\r\n--b--", parts.join("\r\n--b\r\n\r\n"));
    let found = multipart::bodies(request.as_bytes(), boundary).unwrap();
    assert_eq!(
        Vec::from_iter(found.iter().map(|at| &request[at.start as usize..at.end as usize])),
        parts
    );
    assert!(multipart::bodies(&request.as_bytes()[..request.len() - 1], boundary).is_err());
}

proptest! {
    #[test]
    fn damaged_document_is_refused_or_stays_json(at in 0..DOCUMENT.len(), bytes in r#"[\\"{}\[\],: 1]{0,3}"#) {
        let text = format!("{}{bytes}{}", &DOCUMENT[..at], &DOCUMENT[at + 1..]);
        if let Ok(document) = read(text.as_bytes(), 5, 100)
            && let Ok(content) = banyan_couch::mapping::content_of(&document.members, true)
        {
            prop_assert!(serde_json::from_slice::<serde::de::IgnoredAny>(&content.payload).is_ok());
        }
    }

    #[test]
    fn sequence_number_returns_from_its_text(text in r"[1-9]\.[0-9]-[0-9a-f]{8}([nr][1-9]{2}\.[0-9])?") {
        prop_assert_eq!(Seq::parse(&text).unwrap().to_string(), text);
    }
}
