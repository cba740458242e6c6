//! Generates `docs/reference/definitions.md` from the types of the HTTP API.
//!
//! The page has the first paragraph of each field's comment. Further paragraphs are for what holds only over HTTP.
//!
//! ```sh
//! BANYAN_WRITE=1 cargo test --workspace --bin banyanctl reference_test
//! ```

use serde_json::Value;

use super::kind::Kind;
use super::settings::Form;

const INTRODUCTION: &str = "# Keys of the file of definitions

[Definitions](../operate/definitions.md) explains the file, and how to write durations, sizes and secrets. Each section
below describes one TOML table. The HTTP API takes the same keys as JSON.
";

/// The header of the table, its command, and the page that explains it.
fn about(kind: Kind) -> (&'static str, &'static str, &'static str) {
    match kind {
        Kind::Alerts => (".NAME", "alert", "develop/alerts"),
        Kind::Databases => (".\"TOPIC\"", "sync", "sync/databases"),
        Kind::Defaults => (".\"TOPIC\"", "defaults", "develop/writing"),
        Kind::Histories => (".NAME", "history", "develop/history"),
        Kind::Issuers => (".NAME", "issuer", "operate/providers"),
        Kind::Jobs => (".NAME", "sync job", "sync/jobs"),
        Kind::Keeps => (".NAME", "keep", "develop/keep-rules"),
        Kind::Policies => (".GROUP", "group", "develop/workers"),
        Kind::Presence => ("", "presence", "develop/presence"),
        Kind::Quotas => (".\"TOPIC\"", "quota", "operate/tenants"),
        Kind::Roles => (".NAME", "role", "operate/security"),
        Kind::Security => ("", "security", "operate/security"),
        Kind::Sinks => (".NAME", "sink", "develop/sinks"),
        Kind::Sources => (".NAME", "source", "develop/links"),
        Kind::Users => (".NAME", "user", "operate/security"),
        Kind::Views => (".NAME", "view", "develop/views"),
    }
}

/// The type of `field`, without the alternative `null`.
fn resolve<'a>(field: &'a Value, root: &'a Value) -> &'a Value {
    let named = field["$ref"].as_str().or(field["anyOf"][0]["$ref"].as_str());
    named.and_then(|name| root.pointer(&name[1..])).unwrap_or(field)
}

fn form_of(schema: &Value) -> Option<String> {
    let choices = schema["enum"].as_array().into_iter().flatten();
    let words: Vec<_> = choices.map(|choice| format!("`{choice}`")).collect();
    match schema["type"].as_str().or(schema["type"][0].as_str()) {
        _ if !words.is_empty() => Some(words.join(" or ")),
        Some("array") => Some("list".to_owned()),
        Some("boolean") => Some("boolean".to_owned()),
        Some("object") => Some("table".to_owned()),
        _ => None,
    }
}

fn default_of(key: &str, field: &Value) -> Option<String> {
    match (&field["default"], field["default"].as_u64()) {
        (_, Some(seconds @ 1..)) if key.ends_with("_s") && seconds % 86_400 == 0 => {
            Some(format!("default `\"{}d\"`", seconds / 86_400))
        }
        (_, Some(bytes @ 1..)) if bytes % (1 << 30) == 0 => Some(format!("default `\"{}G\"`", bytes >> 30)),
        (Value::String(text), _) if text.is_empty() => None,
        (value @ (Value::Bool(true) | Value::Number(_) | Value::String(_)), _) => Some(format!("default `{value}`")),
        _ => None,
    }
}

/// A line for each field of `object`, which is at the keys `path`.
fn keys(kind: Kind, path: &[String], object: &Value, root: &Value) -> String {
    let indent = "  ".repeat(path.len());
    let mut text = String::new();
    for (key, field) in object["properties"].as_object().into_iter().flatten() {
        let path = [path, std::slice::from_ref(key)].concat();
        let is_required = object["required"]
            .as_array()
            .is_some_and(|keys| keys.contains(&key.as_str().into()));
        let schema = resolve(field, root);
        let notes = [
            is_required.then(|| "required".to_owned()),
            kind.is_secret(&path).then(|| "secret".to_owned()),
            form_of(schema),
            default_of(key, field),
        ];
        let notes = Vec::from_iter(notes.into_iter().flatten()).join(", ");
        let notes = if notes.is_empty() { notes } else { format!(" ({notes})") };
        let comment = field["description"].as_str().expect("every field has a comment");
        let meaning = comment.split("\n\n").next().unwrap_or_default().replace('\n', " ");
        assert!(!meaning.contains("`null`"), "TOML has no null: {path:?}");
        text += &format!("{indent}- `{key}`{notes}: {meaning}\n");
        match (kind, key.as_str()) {
            (Kind::Sources, "mqtt") => text += "  It has the same keys as in [sinks](#sinks).\n",
            // A key set is a standard format.
            (Kind::Issuers, "keys") => {}
            _ => text += &keys(kind, &path, schema, root),
        }
    }
    text
}

#[test]
fn page_lists_every_key() {
    let mut kinds = Kind::ALL.to_vec();
    kinds.sort_by_key(|kind| kind.table());
    let mut text = INTRODUCTION.to_owned();
    for kind in kinds {
        let (table, (name, command, page)) = (kind.table(), about(kind));
        text += &format!("\n## {table}\n\n`[{table}{name}]`, or [`banyanctl {command}`](../{page}.md).");
        if kind == Kind::Policies {
            text += " For one tenant or one filter, the name is `\"TENANT+GROUP\"`, `\"GROUP/FILTER\"` or `\"TENANT+GROUP/FILTER\"`.";
        }
        let schema = (Form::of(kind).schema)().to_value();
        text += &format!("\n\n{}", keys(kind, &[], &schema, &schema));
    }
    banyan_testing::page::assert_current("reference/definitions.md", &text);
}
