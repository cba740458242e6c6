//! The topics and payloads of rows and groups.

use banyan_core::topic::{FilterLevel, TopicFilter, TopicName, VIEW_PREFIX, ViewFilter};
use banyan_document::{Value, key};
use banyan_index::{Change, Emitted, Followed, KeyRange};
use bytes::Bytes;
use serde_json::json;

/// The levels of `$view/NAME/groups`.
const PREFIX_LEVELS: usize = 3;

/// The filter of a subscription to a view.
#[derive(Clone)]
pub(super) struct ViewTopics {
    pub(super) filter: TopicFilter,
    pub(super) view: ViewFilter,
}

impl ViewTopics {
    pub(super) fn of(filter: &TopicFilter) -> Option<Self> {
        Some(Self {
            view: ViewFilter::of(filter)?,
            filter: filter.clone(),
        })
    }

    /// The part of the index that contains all matching topics. A final `#` selects the groups of whole keys.
    pub(super) fn followed(&self) -> Followed {
        let all = vec![KeyRange::default()];
        if self.view.rows.is_some() {
            return Followed {
                ranges: all,
                group_level: None,
            };
        }
        let levels: Vec<_> = self.filter.levels().skip(PREFIX_LEVELS).collect();
        let start = Vec::from_iter(levels.iter().map_while(|level| match level {
            FilterLevel::Literal(level) => element_of(level),
            FilterLevel::Single | FilterLevel::Multi => None,
        }));
        let arrays = KeyRange::of_prefix(&Value::Array(start.clone())).into_iter();
        Followed {
            ranges: match start.as_slice() {
                [] => all,
                [Value::Array(_)] | [_, _, ..] => arrays.collect(),
                [key] => arrays.chain([KeyRange::of_key(key)]).collect(),
            },
            group_level: Some(match levels.last() {
                Some(FilterLevel::Multi) => usize::MAX,
                _ => levels.len(),
            }),
        }
    }

    /// The topic of `change`, if it matches the filter.
    pub(super) fn topic_of(&self, change: &Change) -> Option<TopicName> {
        let rest = match change {
            Change::Rows(topic, _) => format!("rows/{topic}"),
            Change::Group(prefix, _) if prefix.is_empty() => "groups".to_owned(),
            Change::Group(prefix, _) => match key::decode(prefix)? {
                // Its topic would be that of the total.
                Value::Array(elements) if elements.is_empty() => return None,
                Value::Array(elements) => format!("groups/{}", Vec::from_iter(elements.iter().map(level_of)).join("/")),
                key => format!("groups/{}", level_of(&key)),
            },
        };
        TopicName::for_delivery(format!("{VIEW_PREFIX}{}/{rest}", self.view.name))
            .filter(|topic| self.filter.matches(topic))
    }
}

/// The payload of `change`; `None` if the index is damaged.
pub(super) fn payload_of(change: &Change) -> Option<Bytes> {
    Some(match change {
        Change::Rows(_, rows) if !rows.is_empty() => {
            let rows: Vec<_> = rows.iter().map(Emitted::render).collect::<Result<_, _>>().ok()?;
            serde_json::to_vec(&rows).ok()?.into()
        }
        Change::Group(prefix, totals) if totals.count > 0 => {
            let group = totals.render(prefix).ok()?;
            let [sum, min, max] = [group.sum, group.min, group.max].map(|number| json!(number));
            format!(r#"{{"count":{},"sum":{sum},"min":{min},"max":{max}}}"#, group.count).into()
        }
        Change::Rows(..) | Change::Group(..) => Bytes::new(),
    })
}

/// Writes an element of a key as a topic level.
fn level_of(element: &Value) -> String {
    let text = match element {
        Value::String(text) if Value::parse(text).is_err() => text.clone(),
        other => other.to_string(),
    };
    TopicName::encode_level(&text)
}

/// The inverse of [`level_of`].
fn element_of(level: &str) -> Option<Value> {
    let mut parts = level.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    let text = String::from_utf8(bytes).ok()?;
    Some(Value::parse_exact(&text).unwrap_or(Value::String(text)))
}
