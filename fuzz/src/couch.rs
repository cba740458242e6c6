//! The formats of the CouchDB protocol.
//!
//! Input: a body and a text, separated by 0xFE. The body is tried as a document, a payload and a multipart request; the text as an id, a
//! sequence number, a selector and a list of fields.
//!
//! Invariants:
//!
//! - A body is read alike in any pieces, and its parts and attachments lie within it.
//! - Every payload gives a document that all clients can parse, and that returns from a client with the same members.
//! - Ids and topics correspond one to one. Sequence numbers are parsed as they are written.
//! - The selected fields of a document are JSON.

use std::io::BufReader;
use std::ops::Range;

use banyan_core::sync::Content;
use banyan_core::topic::TopicName;
use banyan_couch::mapping::{content_of, members_of};
use banyan_couch::{Fields, Incoming, Invalid, Scanner, Selector, Seq, check_portable, edit_rev, id, multipart};
use serde_json::value::RawValue;

use crate::pair;

/// Small, so that inputs reach the limits.
const BYTES_MAX: usize = 512;

/// Runs the target.
pub fn run(data: &[u8]) {
    let [body, text] = pair::split(data);
    read_request(body);
    let document = document_of(body);
    let Ok(text) = str::from_utf8(text) else { return };
    translate_names(text);
    if let Ok(selector) = Selector::parse(text) {
        let _ = selector.matches(&document);
    }
    if let Ok(Some(fields)) = Fields::parse(text) {
        assert_json(&fields.extract(&document));
    }
}

fn read_request(body: &[u8]) {
    let readers = || [body.len().max(1), 3].map(|piece| BufReader::with_capacity(piece, body));
    let bytes_at = |range: Range<u64>| body[range.start as usize..range.end as usize].to_vec();

    let [whole, in_pieces] = readers().map(|reader| multipart::bodies(reader, "b").ok());
    assert_eq!(whole, in_pieces);
    whole.into_iter().flatten().for_each(|part| drop(bytes_at(part)));

    let [whole, in_pieces] = readers().map(|reader| Incoming::read(&mut Scanner::new(reader, 0), BYTES_MAX).ok());
    assert_eq!(format!("{whole:?}"), format!("{in_pieces:?}"));
    let Some(document) = whole else { return };
    for attached in &document.attachments {
        let decoded = attached.decode::<Invalid>(BYTES_MAX, |range| Ok(bytes_at(range)));
        assert!(decoded.ok().flatten().is_none_or(|bytes| bytes.len() <= BYTES_MAX));
    }
    if let (Ok(path), Ok(content)) = (document.path(), content_of(&document.members, document.is_live)) {
        assert_json(&members_of(&content));
        let _ = edit_rev(
            path.as_ref().map(|(rev, _)| rev),
            document.is_live,
            &document.members,
            &[],
        );
    }
}

fn document_of(payload: &[u8]) -> String {
    let document = members_of(&Content {
        payload: payload.to_vec().into(),
        ..Content::default()
    });
    assert_json(&document);
    assert_eq!(check_portable(&document), Ok(()));
    let returned = content_of(&document, true).expect("a client can send the document back");
    assert_eq!(members_of(&returned), document);
    document
}

fn translate_names(text: &str) {
    let database = TopicName::parse("d").expect("a topic");
    if let Ok(topic) = id::topic_of(&database, text) {
        assert_eq!(id::id_of(&database, &topic).as_deref(), Some(text));
    }
    if let Ok(topic) = TopicName::parse(&format!("d/{text}"))
        && let Some(id) = id::id_of(&database, &topic)
    {
        assert_eq!(id::topic_of(&database, &id), Ok(topic));
    }
    if let Some(seq) = Seq::parse(text) {
        // A first pass that has ended is not written, so the values may differ.
        let written = seq.to_string();
        assert_eq!(Seq::parse(&written).map(|seq| seq.to_string()), Some(written));
    }
}

fn assert_json(text: &str) {
    assert!(serde_json::from_str::<&RawValue>(text).is_ok(), "{text}");
}

/// The inputs to begin with.
pub fn seeds() -> Vec<Vec<u8>> {
    let bodies = [
        r#"{"_id":"a","_rev":"2-b","_revisions":{"start":2,"ids":["b","a"]},"n":1.5,"l":[1,{"s":"\u00e4"}],"$_x":null}"#,
        r#"{"_deleted":true,"_attachments":{"f":{"data":"aGk=","content_type":"t/p"},"g":{"stub":true,"revpos":1}}}"#,
        r#"{"$mqtt":{"payload_base64":"/w==","user_properties":[["a","b"]],"expires_at":7}}"#,
        "--b\r\nContent-Type: application/json\r\n\r\n{}\r\n--b\r\n\r\nhi\r\n--b--",
    ];
    let texts = [
        "_design/a+%2523",
        "12.3-0000abcdn20.0",
        r#"{"$or":[{"n":{"$gt":1,"$mod":[2,1]}},{"l":{"$elemMatch":{"s":{"$regex":"^.$"}},"$size":2}},{"l.0":{"$in":["a"]}}]}"#,
        r#"["n","l.1.s"]"#,
    ];
    pair::combine(&bodies, &texts)
}
