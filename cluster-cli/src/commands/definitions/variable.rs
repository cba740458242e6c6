//! `{ env = "NAME" }` in place of any value of the file.

use serde_json::{Value, json};

use super::kind::Kind;
use super::settings::{Form, Mistake};

/// The name of the variable that `written` stands for, as the value of `member`.
pub(super) fn named_by<'a>(kind: Kind, member: &[String], written: &'a Value) -> Option<&'a str> {
    let is_literal = match &Vec::from_iter(member.iter().map(String::as_str))[..] {
        // The keys of these tables are free, so `env` is a key like any other.
        [] | ["attributes" | "role_values" | "headers"] => true,
        ["value", ..] => kind == Kind::Views,
        // JSON, which the reader of references converts.
        ["keys"] => true,
        _ => false,
    };
    let members = written
        .as_object()
        .filter(|members| members.len() == 1 && !is_literal)?;
    members.get("env")?.as_str()
}

/// Whether `member` can be a text. A variable is then taken as it is, so that the tenant `007` does not become a number.
pub(super) fn takes_text(kind: Kind, member: &[String]) -> bool {
    let settings = member
        .iter()
        .rev()
        .fold(json!(""), |inner, key| match key.parse::<usize>() {
            Ok(_) => json!([inner]),
            Err(_) => json!({ key: inner }),
        });
    !matches!((Form::of(kind).given)(&settings), Err(Mistake(_, text)) if text.starts_with("invalid type: string"))
}
