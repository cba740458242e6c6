//! Conditional requests (RFC 9110 §13): entity tags, `If-Match` and `If-None-Match`.
//!
//! Entity tags are `"REVISION"` for the payload and `"REVISION.record"` for the record as JSON; a write accepts either.

use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use banyan_api::problem::ProblemKind;
use banyan_core::command::Condition;
use banyan_core::security::Action;
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use banyan_service::Consistency;

use crate::http::access::Caller;
use crate::http::respond::problem::Failure;

/// Describes the valid values of these headers.
const TAG_FORM: &str = "write * or an entity tag exactly as in the ETag header, including the quotes.";

/// The representations of a record. Each has its own entity tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// The raw payload.
    Payload,
    /// All fields as JSON.
    Record,
}

/// The entity tag of a record at `revision`.
pub(crate) fn entity_tag(revision: u64, form: Form) -> HeaderValue {
    HeaderValue::from_str(&format!("\"{}\"", opaque_tag(revision, form)))
        .unwrap_or_else(|_| HeaderValue::from_static("\"\""))
}

/// The text between the quotes of the entity tag.
fn opaque_tag(revision: u64, form: Form) -> String {
    match form {
        Form::Payload => revision.to_string(),
        Form::Record => format!("{revision}.record"),
    }
}

/// The entity tags of `If-Match` or `If-None-Match`.
#[derive(Debug, PartialEq, Eq)]
enum EntityTags<'a> {
    /// `*`: any revision.
    Any,
    /// At least one.
    List(Vec<EntityTag<'a>>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct EntityTag<'a> {
    /// The text between the quotes.
    opaque: &'a str,
    is_weak: bool,
}

impl<'a> EntityTags<'a> {
    /// The tags in all lines of the header `name`.
    fn of(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<Self>, Failure> {
        let mut tags = Vec::new();
        let mut is_given = false;
        for line in headers.get_all(name) {
            let line = line.to_str().ok().and_then(Self::parse);
            match line.ok_or_else(|| Failure::header(name.as_str(), TAG_FORM))? {
                Self::Any => return Ok(Some(Self::Any)),
                Self::List(more) => tags.extend(more),
            }
            is_given = true;
        }
        Ok(is_given.then_some(Self::List(tags)))
    }

    /// Reads `*` or a list of entity tags (§8.8.3), whose elements may be empty (§5.6.1.2). `None` if it is neither.
    fn parse(text: &'a str) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::Any);
        }
        let is_separator = |character: char| character == ',' || character.is_ascii_whitespace();
        let mut tags = Vec::new();
        let mut rest = text.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let (unprefixed, is_weak) = rest.strip_prefix("W/").map_or((rest, false), |strong| (strong, true));
            let (opaque, behind) = unprefixed.strip_prefix('"')?.split_once('"')?;
            tags.push(EntityTag { opaque, is_weak });
            let behind = behind.trim_start();
            if !behind.is_empty() && !behind.starts_with(',') {
                return None;
            }
            rest = behind.trim_start_matches(is_separator);
        }
        (!tags.is_empty()).then_some(Self::List(tags))
    }

    fn contains(&self, is_equal: impl Fn(&EntityTag<'_>) -> bool) -> bool {
        match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(is_equal),
        }
    }
}

/// The result of evaluating the conditions of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadDecision {
    /// Send the record.
    Send,
    /// The client has the current version: 304.
    NotModified,
}

/// Evaluates the conditions of a GET or HEAD of the record at `revision` in this form, in the order of §13.2.2.
///
/// # Errors
/// `If-Match` does not match, or a header is invalid.
pub(crate) fn judge_read(headers: &HeaderMap, revision: u64, form: Form) -> Result<ReadDecision, Failure> {
    let current = opaque_tag(revision, form);
    // §13.1.1: the strong comparison.
    if let Some(tags) = EntityTags::of(headers, &IF_MATCH)?
        && !tags.contains(|tag| !tag.is_weak && tag.opaque == current)
    {
        return Err(Failure::of_outcome(&Outcome::ConditionFailed { current: revision }));
    }
    // §13.1.2: the weak comparison, which ignores W/.
    match EntityTags::of(headers, &IF_NONE_MATCH)? {
        Some(tags) if tags.contains(|tag| tag.opaque == current) => Ok(ReadDecision::NotModified),
        _ => Ok(ReadDecision::Send),
    }
}

/// The condition of a write to `topic`: `If-Match: *` (must exist), `If-Match: "REVISION"`, `If-None-Match: *` (must
/// not exist).
///
/// A command carries one revision. If the header lists several tags, the one that matches at present is used; if the
/// topic changes before the commit, the write fails as if no tag had matched.
///
/// # Errors
/// A header is invalid or not supported; with several tags, the topic cannot be read.
pub(crate) async fn of_write(http: &Caller, topic: &TopicName, headers: &HeaderMap) -> Result<Condition, Failure> {
    let revisions = match write_condition(headers)? {
        WriteCondition::One(condition) => return Ok(condition),
        WriteCondition::AnyOf(revisions) => revisions,
    };
    http.require(Action::Read, topic)?;
    let record = http
        .service
        .reader()
        .read(Consistency::Linearizable)
        .await?
        .get(topic)?;
    let current = record.map_or(0, |record| record.revision());
    let is_named = revisions.contains(&current);
    Ok(Condition::Revision(if is_named { current } else { NO_REVISION }))
}

/// The condition of a change to something that is not a single topic.
///
/// # Errors
/// A header is invalid, or lists several tags.
pub(crate) fn of_change(headers: &HeaderMap) -> Result<Condition, Failure> {
    match write_condition(headers)? {
        WriteCondition::One(condition) => Ok(condition),
        WriteCondition::AnyOf(_) => Err(Failure::header("If-Match", "write one entity tag, or *.")),
    }
}

/// A revision that is never reached: the condition fails at commit, and the response contains the current revision.
const NO_REVISION: u64 = u64::MAX;

/// The condition in the headers of a write.
#[derive(Debug, PartialEq, Eq)]
enum WriteCondition {
    One(Condition),
    AnyOf(Vec<u64>),
}

fn write_condition(headers: &HeaderMap) -> Result<WriteCondition, Failure> {
    let if_match = EntityTags::of(headers, &IF_MATCH)?;
    let condition = match (if_match, EntityTags::of(headers, &IF_NONE_MATCH)?) {
        (None, None) => Condition::None,
        (Some(_), Some(_)) => {
            return Err(Failure::header(
                "If-Match",
                "cannot be combined with If-None-Match; send only one of them.",
            ));
        }
        (None, Some(EntityTags::Any)) => Condition::Absent,
        (None, Some(EntityTags::List(_))) => {
            return Err(Failure::header(
                "If-None-Match",
                "a write accepts only *; to match a revision, use If-Match.",
            ));
        }
        (Some(EntityTags::Any), None) => Condition::Present,
        (Some(EntityTags::List(tags)), None) => match tags.as_slice() {
            [tag] => Condition::Revision(revision_of(tag)),
            tags => return Ok(WriteCondition::AnyOf(tags.iter().map(revision_of).collect())),
        },
    };
    Ok(WriteCondition::One(condition))
}

/// The revision in a tag. A weak tag, or one that was not created by a node, matches nothing (§13.1.1).
fn revision_of(tag: &EntityTag<'_>) -> u64 {
    let digits = tag.opaque.strip_suffix(".record").unwrap_or(tag.opaque);
    if tag.is_weak || digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return NO_REVISION;
    }
    digits.parse().unwrap_or(NO_REVISION)
}

/// Refuses `If-Match` with an entity tag on paths without entity tags: ignoring the header would carry out
/// unconditionally what the client requested under a condition.
pub(crate) fn refuse_tags(headers: &HeaderMap) -> Result<(), Failure> {
    match EntityTags::of(headers, &IF_MATCH)? {
        Some(EntityTags::List(_)) => Err(Failure::new(
            ProblemKind::ConditionFailed,
            "This path has no entity tags, so If-Match cannot match. Remove the header.",
        )),
        Some(EntityTags::Any) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: HeaderName, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        headers
    }

    #[test]
    fn entity_tag_lists() {
        let list = |tags: &[(&'static str, bool)]| {
            let tags = tags.iter().map(|&(opaque, is_weak)| EntityTag { opaque, is_weak });
            Some(EntityTags::List(tags.collect()))
        };
        assert_eq!(EntityTags::parse(" * "), Some(EntityTags::Any));
        assert_eq!(EntityTags::parse("\"1\""), list(&[("1", false)]));
        assert_eq!(
            EntityTags::parse("\"1\" , W/\"a,b\",\"\""),
            list(&[("1", false), ("a,b", true), ("", false)])
        );
        for text in ["\"1\",", ",\"1\"", " , ,\"1\" ,, "] {
            assert_eq!(EntityTags::parse(text), list(&[("1", false)]), "{text}");
        }
        for broken in ["", ",", "1", "\"1", "\"1\" \"2\"", "\"1\"\"2\"", "w/\"1\"", "*, \"1\""] {
            assert_eq!(EntityTags::parse(broken), None, "{broken}");
        }
    }

    #[test]
    fn conditions_of_writes() {
        let one = |headers: &HeaderMap| match write_condition(headers).unwrap() {
            WriteCondition::One(condition) => condition,
            WriteCondition::AnyOf(revisions) => panic!("{revisions:?}"),
        };
        assert_eq!(one(&HeaderMap::new()), Condition::None);
        assert_eq!(one(&with(IF_MATCH, "\"42\"")), Condition::Revision(42));
        assert_eq!(one(&with(IF_MATCH, "\"42\",")), Condition::Revision(42));
        assert_eq!(one(&with(IF_MATCH, "\"42.record\"")), Condition::Revision(42));
        assert_eq!(one(&with(IF_MATCH, "*")), Condition::Present);
        assert_eq!(one(&with(IF_NONE_MATCH, "*")), Condition::Absent);
        for foreign in ["W/\"42\"", "\"abc\"", "\"+42\"", "\"99999999999999999999\"", "\"\""] {
            assert_eq!(
                one(&with(IF_MATCH, foreign)),
                Condition::Revision(NO_REVISION),
                "{foreign}"
            );
        }
        assert_eq!(
            write_condition(&with(IF_MATCH, "\"1\", \"2.record\"")).unwrap(),
            WriteCondition::AnyOf(vec![1, 2])
        );
        assert!(write_condition(&with(IF_MATCH, "42")).is_err());
        assert!(write_condition(&with(IF_NONE_MATCH, "\"1\"")).is_err());
    }

    #[test]
    fn reads_compare_the_tag_of_their_view() {
        let judge = |name, text: &str, form| judge_read(&with(name, text), 7, form).ok();
        for (tags, form, verdict) in [
            ("\"6\", W/\"7\"", Form::Payload, ReadDecision::NotModified),
            ("\"7\",", Form::Payload, ReadDecision::NotModified),
            ("\"7\"", Form::Record, ReadDecision::Send),
            ("\"7.record\"", Form::Record, ReadDecision::NotModified),
            ("*", Form::Payload, ReadDecision::NotModified),
        ] {
            assert_eq!(judge(IF_NONE_MATCH, tags, form), Some(verdict), "{tags}");
        }
        for (tags, form, verdict) in [
            ("\"6\", \"7\"", Form::Payload, Some(ReadDecision::Send)),
            ("*", Form::Payload, Some(ReadDecision::Send)),
            ("\"7.record\"", Form::Record, Some(ReadDecision::Send)),
            ("\"6\"", Form::Payload, None),
            ("W/\"7\"", Form::Payload, None),
            ("\"7\"", Form::Record, None),
        ] {
            assert_eq!(judge(IF_MATCH, tags, form), verdict, "{tags}");
        }
        let mut both = with(IF_MATCH, "\"7\"");
        both.insert(IF_NONE_MATCH, HeaderValue::from_static("\"7\""));
        assert_eq!(judge_read(&both, 7, Form::Payload).unwrap(), ReadDecision::NotModified);
        assert_eq!(
            judge_read(&HeaderMap::new(), 7, Form::Payload).unwrap(),
            ReadDecision::Send
        );
    }
}
