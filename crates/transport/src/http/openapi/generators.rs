//! Adapts the document to client generators, which understand only a part of JSON Schema. No rule here changes the API.
//!
//! `node/tests/nodes/http/generators.rs` checks the result against these rules, and `interop/openapi` runs generated clients.

use schemars::Schema;
use schemars::transform::{RecursiveTransform, ReplaceBoolSchemas, Transform};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

/// The start of a reference to a named schema.
const REFERENCE: &str = "#/components/schemas/";

/// Names of types and titles that generated code already uses, each with its replacement.
const RENAMED: &[(&str, &str)] = &[
    // Python's `typing.List`.
    ("List", "ListRecords"),
    // Go's constructor of `Token`.
    ("NewToken", "CreatedToken"),
];

/// Members that a response shares with its request, but never contains. In Go, `password` would get the method
/// `HasPassword`, which is also the field of `has_password`.
const NEVER_RETURNED: &[(&str, &str)] = &[("User", "password"), ("User", "password_hash")];

/// Enumerations that share a word with an older one, each with a prefix for its constants. Go has one scope for all of them.
const PREFIXED: &[(&str, &str)] = &[("ViewState", "VIEW")];

/// The media types that all generated clients can decode.
const DECODED: &[&str] = &["application/json", "application/octet-stream", "text/plain"];

/// Adapts a schema and its subschemas.
pub(super) fn adapt(schema: &mut Schema) {
    // Not all generators accept `true` as a schema.
    let mut replace_booleans = ReplaceBoolSchemas::default();
    replace_booleans.skip_additional_properties = true;
    replace_booleans.transform(schema);
    RecursiveTransform(adapt_keywords).transform(schema);
}

fn adapt_keywords(schema: &mut Schema) {
    // Some generators take members with a default for required ones.
    schema.remove("default");
    use_standard_format(schema);
    merge_words(schema);
    for (keyword, prefix) in [("title", ""), ("$ref", REFERENCE)] {
        if let Some(Value::String(text)) = schema.get_mut(keyword)
            && let Some(name) = text.strip_prefix(prefix)
        {
            *text = format!("{prefix}{}", renamed(name));
        }
    }
}

/// Adapts the named schemas, each of which has passed [`adapt`].
pub(super) fn adapt_types(mut types: Map<String, Value>) -> Map<String, Value> {
    for (name, member) in NEVER_RETURNED {
        if let Some(Value::Object(members)) = types.get_mut(*name).and_then(|schema| schema.get_mut("properties")) {
            members.remove(*member);
        }
    }
    for (name, prefix) in PREFIXED {
        if let Some(Value::Object(schema)) = types.get_mut(*name)
            && let Some(Value::Array(words)) = schema.get("enum")
        {
            let words = words.iter().filter_map(Value::as_str);
            let constants = words.map(|word| format!("{prefix}_{}", word.to_uppercase())).collect();
            schema.insert("x-enum-varnames".to_owned(), constants);
        }
    }
    let types = types.into_iter();
    types
        .map(|(name, schema)| (renamed(&name).to_owned(), schema))
        .collect()
}

fn renamed(name: &str) -> &str {
    RENAMED
        .iter()
        .find(|(old, _)| *old == name)
        .map_or(name, |(_, new)| new)
}

/// OpenAPI defines only signed formats. For another format, or none, generators choose 32 bits.
fn use_standard_format(schema: &mut Schema) {
    let has_type = |kind: &str| match schema.get("type") {
        Some(Value::Array(kinds)) => kinds.iter().any(|other| other == kind),
        other => other.is_some_and(|other| other == kind),
    };
    let format = match schema.get("format").and_then(Value::as_str) {
        _ if has_type("number") => "double",
        _ if !has_type("integer") => return,
        Some("int8" | "uint8" | "int16" | "uint16" | "int32") => "int32",
        _ => "int64",
    };
    if schema.insert("format".to_owned(), json!(format)) == Some(json!("uint32")) {
        schema.ensure_object().entry("maximum").or_insert(json!(u32::MAX));
    }
}

/// Turns a choice of documented words into an `enum`. OpenAPI Generator ignores `const`, so its Python client would find
/// that a word matches every choice, and refuse it.
fn merge_words(schema: &mut Schema) {
    let Some(Value::Array(choices)) = schema.get("oneOf") else {
        return;
    };
    let mut text = description(schema.as_value()).to_owned();
    let mut words = Vec::new();
    for choice in choices {
        let Some(Value::String(word)) = choice.get("const") else {
            return;
        };
        text += &format!("\n\n`{word}`: {}", description(choice));
        words.push(word);
    }
    *schema = schemars::json_schema!({ "type": "string", "enum": words, "description": text.trim() });
}

fn description(schema: &Value) -> &str {
    schema.get("description").and_then(Value::as_str).unwrap_or_default()
}

/// Serializes a document with the media types of [`DECODED`] before all others. OpenAPI Generator takes the type of a
/// response from its first media type, and in alphabetical order that would be `*/*`.
pub(super) struct DecodedFirst<'a>(pub(super) &'a Value);

impl Serialize for DecodedFirst<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Object(members) = self.0 else {
            return self.0.serialize(serializer);
        };
        let mut members = Vec::from_iter(members);
        members.sort_by_key(|(name, _)| !DECODED.contains(&name.as_str()));
        serializer.collect_map(members.into_iter().map(|(name, value)| (name, DecodedFirst(value))))
    }
}
