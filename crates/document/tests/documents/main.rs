//! Documents and the order of keys. Paths and conditions follow RFC 9535, except for the cases in
//! `meanings`: the project's own cases, and a runner for the public compliance suite.

mod alerts;
mod conditions;
mod document;
mod key;
mod live;
mod meanings;
mod paths;
mod queries;
mod suite;
mod tables;

use std::borrow::Cow;

use banyan_document::{Condition, Document, Fields, Path, SyntaxError, Value};

/// The white space of the grammar (§2.1.1), and a mixture.
const BLANKS: [&str; 5] = [" ", "\t", "\n", "\r", " \r\n\t "];

fn document(payload: Value) -> Document<'static> {
    let fields = Fields {
        topic: "t",
        timestamp_us: 0,
        publisher: "p",
        content_type: None,
    };
    Document::new(fields, payload)
}

fn select(path: &str, payload: Value) -> Result<Vec<Value>, SyntaxError> {
    let document = document(payload);
    Ok(Path::parse(path)?
        .select(&document)
        .into_iter()
        .map(Cow::into_owned)
        .collect())
}

#[track_caller]
fn json(text: &str) -> Value {
    Value::parse(text).expect(text)
}

#[track_caller]
fn is_met(condition: &str, payload: &str) -> bool {
    let document = Document::parse_text(document(json(payload)).fields, payload).expect(payload);
    Condition::parse(condition).expect(condition).is_met(&document)
}
