//! Query parameters: percent-decoded once, each name at most once except for those that a route repeats.
//! Unknown names are refused, so that a misspelt `fliter=` does not list everything.
//!
//! A `+` is a space, as in HTML forms, with one exception: a whole level `+` of `filter` is MQTT's wildcard, since
//! people type it unencoded. A level that consists of one space is written `%20`.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use banyan_api::list::LIMIT_MAX;
use banyan_api::timestamp::parse_time;
use banyan_api::url::encode;
use banyan_api::{NDJSON, duration};
use banyan_budget::Conditions;
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_security::Access;
use banyan_service::Consistency;
use banyan_service::read::needle::Needle;
use banyan_service::read::record::Shown;
use percent_encoding::percent_decode_str;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::failure::Failure;

/// How often a repeatable parameter may be given.
const REPETITIONS_MAX: usize = 32;

/// Longest text to search for, bytes.
const NEEDLE_BYTES_MAX: usize = 256;

/// The parameters of a request.
#[derive(Debug)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    /// Parses the part of the URI after `?`.
    pub(crate) fn parse(raw: Option<&str>, allowed: &[&str]) -> Result<Self, Failure> {
        Self::parse_repeating(raw, allowed, &[])
    }

    /// Accepts any names, as CouchDB does. There the topic filter has the name `topic`.
    pub(crate) fn parse_any(raw: Option<&str>) -> Result<Self, Failure> {
        let pairs = split(raw).map(|(name, value)| decode(name, value, name == "topic"));
        pairs.collect::<Result<_, _>>().map(Self)
    }

    /// As [`parse`](Self::parse), and accepts the `repeated` names several times.
    pub(crate) fn parse_repeating(raw: Option<&str>, allowed: &[&str], repeated: &[&str]) -> Result<Self, Failure> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        for (name, value) in split(raw) {
            if !allowed.contains(&name) {
                let name: String = name.chars().take(64).collect();
                let known = if allowed.is_empty() {
                    "none".to_owned()
                } else {
                    allowed.join(", ")
                };
                return Err(Failure::parameter(
                    &name,
                    format_args!("unknown parameter. Known: {known}."),
                ));
            }
            let count_max = if repeated.contains(&name) { REPETITIONS_MAX } else { 1 };
            if pairs.iter().filter(|(other, _)| other == name).count() == count_max {
                return Err(match count_max {
                    1 => Failure::parameter(name, "given twice; give it once."),
                    _ => Failure::parameter(name, format_args!("given too often; give at most {count_max}.")),
                });
            }
            pairs.push(decode(name, value, name == "filter")?);
        }
        Ok(Self(pairs))
    }

    /// The members of a JSON object as parameters.
    pub(crate) fn of_json(members: &Map<String, Value>, allowed: &[&str]) -> Result<Self, Failure> {
        let pair = |(name, value): (&String, &Value)| {
            format!(
                "{}={}",
                encode(name),
                encode(&value.as_str().map_or_else(|| value.to_string(), str::to_owned))
            )
        };
        let pairs: Vec<_> = members.iter().filter(|(_, value)| !value.is_null()).map(pair).collect();
        Self::parse(Some(&pairs.join("&")), allowed)
    }

    /// The members of the JSON object `text` as parameters. Numbers keep their digits, and the `repeated` ones may be arrays.
    pub(crate) fn of_json_text(text: &str, allowed: &[&str], repeated: &[&str]) -> Result<Self, Failure> {
        let members: BTreeMap<String, Option<&RawValue>> = serde_json::from_str(text)
            .map_err(|error| Failure::body(format!("The parameters are no JSON object: {error}.")))?;
        let mut pairs = Vec::new();
        for (name, value) in members {
            let elements = value.filter(|_| repeated.contains(&name.as_str()));
            let elements = elements.and_then(|array| serde_json::from_str::<Vec<&RawValue>>(array.get()).ok());
            for json in elements.unwrap_or_else(|| Vec::from_iter(value)) {
                let text = serde_json::from_str(json.get()).unwrap_or_else(|_| json.get().to_owned());
                pairs.push(format!("{}={}", encode(&name), encode(&text)));
            }
        }
        Self::parse_repeating(Some(&pairs.join("&")), allowed, repeated)
    }

    /// A parameter that is a point in time, as microseconds since the Unix epoch.
    pub(crate) fn time(&self, name: &str, now_us: u64) -> Result<Option<u64>, Failure> {
        // A `+` arrives as a space unless it is encoded.
        self.parsed(name, |text| parse_time(&text.replace(' ', "+"), now_us))
    }

    /// A parameter that is a duration, in seconds.
    pub(crate) fn seconds<T: TryFrom<u64>>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parsed(name, duration::parse_seconds)
    }

    /// A parameter in the syntax of `parse`, whose error is an advice.
    pub(crate) fn parsed<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, &'static str>,
    ) -> Result<Option<T>, Failure> {
        let parsed = self.get(name).map(parse).transpose();
        parsed.map_err(|advice| Failure::parameter(name, format_args!("{advice}.")))
    }

    /// The value of a parameter.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(other, _)| other == name)
            .map(|(_, value)| value.as_str())
    }

    /// The size of all values.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|(_, value)| value.len()).sum()
    }

    /// Continues as if these parameters had been given too.
    pub(crate) fn extend(&mut self, pairs: Vec<(String, String)>) {
        self.0.extend(pairs);
    }

    /// Continues as if `name` had not been given.
    pub(crate) fn remove(&mut self, name: &str) {
        self.0.retain(|(other, _)| other != name);
    }

    /// A parameter that is `true` or `false`; absent is `absent`, and present without a value is true.
    pub(crate) fn flag(&self, name: &str, absent: bool) -> Result<bool, Failure> {
        match self.get(name) {
            None => Ok(absent),
            Some("true" | "1" | "") => Ok(true),
            Some("false" | "0") => Ok(false),
            Some(_) => Err(Failure::parameter(name, "write true or false.")),
        }
    }

    /// A parameter that is a number.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        let Some(text) = self.get(name) else { return Ok(None) };
        let plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = if plain { text.parse().ok() } else { None };
        number
            .map(Some)
            .ok_or_else(|| Failure::parameter(name, "write a whole number in range, without sign."))
    }

    /// A parameter that is a topic name.
    pub(crate) fn topic(&self, name: &str) -> Result<Option<TopicName>, Failure> {
        let Some(text) = self.get(name) else { return Ok(None) };
        match TopicName::parse(text) {
            Ok(topic) => Ok(Some(topic)),
            // The same answer as for a topic in the path.
            Err(error) if name == "topic" => Err(error.into()),
            Err(error) => Err(Failure::parameter(name, error)),
        }
    }

    /// A parameter that is a text to search for; absent is empty.
    pub(crate) fn needle(&self, name: &str) -> Result<Needle, Failure> {
        match self.get(name).unwrap_or_default() {
            text if text.len() <= NEEDLE_BYTES_MAX => Ok(Needle::new(text)),
            _ => Err(Failure::parameter(
                name,
                format_args!("write at most {NEEDLE_BYTES_MAX} bytes."),
            )),
        }
    }

    /// The parameter `where`.
    pub(crate) async fn condition(
        &self,
        conditions: &Conditions,
        access: &Access,
    ) -> Result<Option<Condition>, Failure> {
        match self.get("where") {
            Some(text) => Ok(Some(conditions.parse(text, access).await?)),
            None => Ok(None),
        }
    }

    /// The consistency; linearizable by default.
    pub(crate) fn consistency(&self) -> Result<Consistency, Failure> {
        let at_least = self.number::<u64>("at_least")?;
        match (self.get("consistency"), at_least) {
            (None | Some("at_least"), Some(revision)) => Ok(Consistency::AtLeast(revision)),
            (None | Some("linearizable"), None) => Ok(Consistency::Linearizable),
            (Some("local"), None) => Ok(Consistency::Local),
            (Some(text), None) => text
                .strip_prefix("at_least=")
                .or_else(|| text.strip_prefix("at_least:"))
                .and_then(|revision| revision.parse().ok())
                .map(Consistency::AtLeast)
                .ok_or_else(|| Failure::parameter("consistency", "write linearizable, local or at_least=REVISION.")),
            (Some(_), Some(_)) => Err(Failure::parameter(
                "at_least",
                "cannot be combined with consistency; use one of them.",
            )),
        }
    }

    /// Parses `limit`. Pages have a default and a maximum, streams have neither.
    pub(crate) fn limit(&self, stream: bool) -> Result<Option<usize>, Failure> {
        let limit = self.number::<usize>("limit")?;
        match limit {
            Some(0) => Err(Failure::parameter(
                "limit",
                "write 1 or more; to count topics, use count=true.",
            )),
            Some(limit) if !stream && limit > LIMIT_MAX => Err(Failure::parameter(
                "limit",
                format_args!(
                    "write at most {LIMIT_MAX} per page. Follow `next` for more, or stream with Accept: {NDJSON}."
                ),
            )),
            limit => Ok(limit),
        }
    }

    /// The parameters `preview`, `details`, `qos` and `json`.
    pub(crate) fn shown(&self, values: bool) -> Result<Shown, Failure> {
        Ok(Shown {
            values,
            preview: self.number("preview")?,
            details: self.flag("details", false)?,
            qos: self.flag("qos", false)?,
            json: self.flag("json", true)?,
        })
    }

    /// The parameter `order`.
    pub(crate) fn direction(&self) -> Result<Direction, Failure> {
        Ok(self.directions()?.pop().unwrap_or(Direction::Ascending))
    }

    /// The same, for each time that it is given.
    pub(crate) fn directions(&self) -> Result<Vec<Direction>, Failure> {
        let direction = |text| match text {
            "asc" => Ok(Direction::Ascending),
            "desc" => Ok(Direction::Descending),
            _ => Err(Failure::parameter("order", "write asc or desc.")),
        };
        self.all("order").map(direction).collect()
    }

    /// A parameter that is a whole number from 1 to `max`.
    pub(crate) fn number_up_to(&self, name: &str, max: usize) -> Result<Option<usize>, Failure> {
        match self.number(name)? {
            Some(number) if !(1..=max).contains(&number) => {
                Err(Failure::parameter(name, format_args!("write 1 to {max}.")))
            }
            number => Ok(number),
        }
    }

    /// The distinct values of `filter`, sorted, so that their order has no effect on cursors.
    pub(crate) fn filters(&self) -> Result<Vec<TopicFilter>, Failure> {
        let filters: Result<BTreeSet<_>, _> = self.all("filter").map(TopicFilter::parse).collect();
        Ok(filters?.into_iter().collect())
    }

    /// The values of a repeatable parameter.
    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        let given = self.0.iter().filter(move |(other, _)| other == name);
        given.map(|(_, value)| value.as_str())
    }

    /// The parameter `filter`.
    pub(crate) fn filter(&self) -> Result<Option<TopicFilter>, Failure> {
        Ok(self.get("filter").map(TopicFilter::parse).transpose()?)
    }
}

fn split(raw: Option<&str>) -> impl Iterator<Item = (&str, &str)> {
    let pairs = raw.unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

fn decode(name: &str, value: &str, is_filter: bool) -> Result<(String, String), Failure> {
    let spaced = if is_filter {
        blanks_in_filter(value)
    } else {
        value.replace('+', " ")
    };
    let decoded = percent_decode(&spaced).ok_or_else(|| Failure::parameter(name, NOT_DECODABLE))?;
    let text = String::from_utf8(decoded).map_err(|_| Failure::parameter(name, "not UTF-8."))?;
    Ok((name.to_owned(), text))
}

/// Advice for an invalid percent encoding.
pub(crate) const NOT_DECODABLE: &str = "a % must be followed by two hexadecimal digits; write a % itself as %25.";

/// Decodes percent encoding, once. `None` if a `%` is not followed by two hexadecimal digits.
pub(crate) fn percent_decode(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    parts.next();
    for part in parts {
        let mut digits = part.bytes().take(2);
        let (Some(high), Some(low)) = (digits.next(), digits.next()) else {
            return None;
        };
        if !high.is_ascii_hexdigit() || !low.is_ascii_hexdigit() {
            return None;
        }
    }
    Some(percent_decode_str(text).collect())
}

/// Replaces each `+` in the still encoded filter by a space, unless it is a whole level.
fn blanks_in_filter(raw: &str) -> String {
    let is_slash_before =
        |text: &str| text.is_empty() || text.ends_with('/') || text.to_ascii_uppercase().ends_with("%2F");
    let is_slash_after =
        |text: &str| text.is_empty() || text.starts_with('/') || text.to_ascii_uppercase().starts_with("%2F");
    let mut out = String::with_capacity(raw.len());
    for (at, character) in raw.char_indices() {
        let whole_level = || {
            let (before, after) = (raw.get(..at).unwrap_or_default(), raw.get(at + 1..).unwrap_or_default());
            let before = before.get(before.len().saturating_sub(3)..).unwrap_or(before);
            let after = after.get(..3).unwrap_or(after);
            (is_slash_before(before)) && is_slash_after(after)
        };
        out.push(if character == '+' && !whole_level() {
            ' '
        } else {
            character
        });
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(raw: &str) -> String {
        Query::parse(Some(&format!("filter={raw}")), &["filter"])
            .unwrap()
            .get("filter")
            .unwrap()
            .to_owned()
    }

    #[test]
    fn plus_is_a_wildcard_where_it_is_a_level() {
        assert_eq!(filter("+"), "+");
        assert_eq!(filter("cities/+/NL/%23"), "cities/+/NL/#");
        assert_eq!(filter("cities%2F+%2fNL"), "cities/+/NL");
        assert_eq!(filter("a/%2B/b"), "a/+/b");
        assert_eq!(filter("New+York/+"), "New York/+");
        assert_eq!(filter("++"), "  ");
        assert_eq!(filter("é/+/é+é"), "é/+/é é");
    }

    #[test]
    fn decodes_once() {
        let query = Query::parse(Some("topic=a%252Fb+c"), &["topic"]).unwrap();
        assert_eq!(query.get("topic"), Some("a%2Fb c"));
    }

    #[test]
    fn refuses_unknown_repeated_and_broken() {
        assert!(Query::parse(Some("fliter=a"), &["filter"]).is_err());
        assert!(Query::parse(Some("limit=1&limit=2"), &["limit"]).is_err());
        for broken in [
            "topic=%",
            "topic=%2",
            "topic=%zz",
            "topic=%+2",
            "topic=%ff",
            "topic=%c0%af",
        ] {
            assert!(Query::parse(Some(broken), &["topic"]).is_err(), "{broken}");
        }
    }

    #[test]
    fn numbers_and_flags() {
        let query = Query::parse(
            Some("a=1&b=-1&c=&d=true&e=false&f=yes&g"),
            &["a", "b", "c", "d", "e", "f", "g"],
        )
        .unwrap();
        assert_eq!(query.number::<u64>("a").unwrap(), Some(1));
        assert!(query.number::<u64>("b").is_err());
        assert!(query.number::<u64>("c").is_err());
        assert_eq!(query.number::<u64>("z").unwrap(), None);
        assert!(query.flag("d", false).unwrap());
        assert!(!query.flag("e", true).unwrap());
        assert!(query.flag("f", true).is_err());
        assert!(query.flag("g", false).unwrap());
    }
}
