//! The parameters that select keys and groups.

use banyan_api::rows::KEYS_MAX;
use banyan_document::Value;
use banyan_index::KeyRange;

use crate::http::respond::problem::Failure;
use crate::request::query::Query;

/// The ranges of `key` or `keys`, or else of all keys, each within `prefix`, `startkey` and `endkey`.
pub(super) fn ranges(query: &Query) -> Result<Vec<KeyRange>, Failure> {
    let mut ranges = match (json(query, "key")?, json(query, "keys")?) {
        (None, None) => vec![KeyRange::default()],
        (Some(key), None) => vec![KeyRange::of_key(&key)],
        (None, Some(Value::Array(keys))) if keys.len() <= KEYS_MAX => keys.iter().map(KeyRange::of_key).collect(),
        (None, Some(_)) => {
            return Err(Failure::parameter(
                "keys",
                format_args!("write an array of at most {KEYS_MAX} keys."),
            ));
        }
        (Some(_), Some(_)) => return Err(Failure::parameter("keys", "cannot be combined with key; use either.")),
    };
    for bounds in [prefix(query)?, between(query)?].into_iter().flatten() {
        ranges = ranges
            .iter()
            .map(|range| range.intersection(&bounds))
            .filter(|range| !range.is_empty())
            .collect();
    }
    Ok(ranges)
}

pub(super) fn group_level(query: &Query) -> Result<Option<usize>, Failure> {
    match query.get("group_level") {
        Some("all") => Ok(Some(usize::MAX)),
        _ => query
            .number("group_level")
            .map_err(|_| Failure::parameter("group_level", "write a number of elements, or all.")),
    }
}

fn prefix(query: &Query) -> Result<Option<KeyRange>, Failure> {
    let range =
        |start| KeyRange::of_prefix(&start).ok_or_else(|| Failure::parameter("prefix", "write an array or a string."));
    json(query, "prefix")?.map(range).transpose()
}

fn between(query: &Query) -> Result<Option<KeyRange>, Failure> {
    let (start, end) = (json(query, "startkey")?, json(query, "endkey")?);
    let range = |includes_end| KeyRange::between(start.as_ref(), end.as_ref(), includes_end);
    if range(true).is_empty() {
        return Err(Failure::parameter(
            "startkey",
            "is above endkey. Write the range from low to high, also with order=desc.",
        ));
    }
    let includes_end = query.flag("inclusive_end", true)?;
    Ok((start.is_some() || end.is_some()).then(|| range(includes_end)))
}

fn json(query: &Query, name: &str) -> Result<Option<Value>, Failure> {
    let parsed = query.get(name).map(Value::parse_exact).transpose();
    parsed.map_err(|error| {
        Failure::parameter(
            name,
            format_args!(r#"{error}. Write JSON, with strings in quotes: "text"."#),
        )
    })
}
