//! Writes definitions as TOML, without the members that have their default.

use banyan_api::url::encode;
use serde_json::{Value, json};

use super::file::UNLIMITED;
use super::kind::{Id, Kind, key_text};
use super::settings::Form;
use super::stored::{Stored, StoredDefinition, initial_settings};

/// A longer array has a line for each element.
const ARRAY_WIDTH_MAX: usize = 80;

pub(super) fn file(stored: &Stored) -> String {
    let is_defined = |(id, definition): &(&Id, &StoredDefinition)| {
        initial_settings(id).is_none_or(|initial| initial != definition.settings)
    };
    let tables = stored
        .iter()
        .filter(is_defined)
        .map(|(id, definition)| table(id, definition));
    Vec::from_iter(tables).join("\n")
}

fn table(id: &Id, definition: &StoredDefinition) -> String {
    let mut settings = without_defaults(id.kind, &definition.settings);
    for member in &definition.secrets {
        let file = format!("secrets/{}.{}.{}", id.kind.table(), encode(&id.name), member.join("."));
        *member.iter().fold(&mut settings, |json, key| &mut json[key]) = json!({ "file": file });
    }
    let members = settings.as_object().into_iter().flatten();
    let lines = String::from_iter(members.map(|(key, value)| match value {
        Value::Array(elements) if text(value).len() > ARRAY_WIDTH_MAX => {
            let lines = String::from_iter(elements.iter().map(|element| format!("  {},\n", text(element))));
            format!("{} = [\n{lines}]\n", key_text(key))
        }
        value => format!("{} = {}\n", key_text(key), text(value)),
    }));
    let note = match id.kind == Kind::Jobs && definition.secrets.is_empty() {
        true => {
            "# The cluster does not show whether a job has a token. If this one has, add: token = { file = \"PATH\" }\n"
        }
        false => "",
    };
    format!("[{id}]\n{lines}{note}")
}

pub(super) fn without_defaults(kind: Kind, settings: &Value) -> Value {
    let mut shortest = settings.clone();
    for key in settings.as_object().into_iter().flat_map(|members| members.keys()) {
        let mut shorter = shortest.clone();
        shorter.as_object_mut().and_then(|members| members.remove(key));
        if (Form::of(kind).stored)(&shorter).is_ok_and(|whole| whole == *settings) {
            shortest = shorter;
        }
    }
    shortest
}

/// A value of TOML.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::Null => format!("\"{UNLIMITED}\""),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => toml::Value::from(text.as_str()).to_string(),
        Value::Array(elements) => format!("[{}]", Vec::from_iter(elements.iter().map(text)).join(", ")),
        Value::Object(members) if members.is_empty() => "{}".to_owned(),
        Value::Object(members) => {
            let members = members
                .iter()
                .map(|(key, value)| format!("{} = {}", key_text(key), text(value)));
            format!("{{ {} }}", Vec::from_iter(members).join(", "))
        }
    }
}
