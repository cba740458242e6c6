//! Paths: the queries of RFC 9535 that consist of names, indexes and at most one wildcard, and the fields of a record.
//!
//! ```text
//! path    = "$" *segment / "topic" ["[" index "]"] / "timestamp" / "publisher" / "content_type"
//! segment = "." (name / "*") / "[" (string / index / "*") "]"
//! ```

use std::borrow::Cow;
use std::fmt;

use crate::datum::Datum;
use crate::lookup::Node;
use crate::scanner::Scanner;
use crate::{Document, Fields, SyntaxError, Value};

/// The largest magnitude of an index (§2.1).
const INDEX_MAX: u64 = (1 << 53) - 1;

/// Selects values from a document: `$.a.b[0]`, `$['a b']`, `$.tags[*]`, `topic[-1]`.
#[derive(Debug, Clone)]
pub struct Path {
    /// The part before the wildcard, or the whole path.
    start: SingularPath,
    after_wildcard: Option<Vec<Selector>>,
}

/// A path that selects at most one value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SingularPath {
    Payload(Vec<Selector>),
    Topic,
    TopicLevel(i64),
    Timestamp,
    Publisher,
    ContentType,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Selector {
    Name(String),
    /// Counts from the end if negative.
    Index(i64),
}

impl Path {
    /// Parses a path.
    ///
    /// # Errors
    /// The text is malformed, has a second wildcard, or is longer than 4 KiB.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        let mut scanner = Scanner::new(text)?;
        let start = SingularPath::scan(&mut scanner)?;
        let mut after_wildcard = None;
        if matches!(start, SingularPath::Payload(_))
            && let Some(rest) = skip_wildcard(scanner)
        {
            scanner = rest;
            after_wildcard = Some(scan_selectors(&mut scanner)?);
            if skip_wildcard(scanner).is_some() {
                return Err(scanner.error("the path has a second wildcard: write a name or an index"));
            }
        }
        if scanner.peek().is_some() {
            return Err(scanner.unexpected("a single path, with unusual names in quotes as in `$['a-b']`"));
        }
        Ok(Self { start, after_wildcard })
    }

    /// Whether the path contains `[*]` or `.*`. If not, it selects at most one value.
    pub fn has_wildcard(&self) -> bool {
        self.after_wildcard.is_some()
    }

    /// The index of `topic[INDEX]`; `None` for another path.
    pub const fn topic_level(&self) -> Option<i64> {
        match self.start {
            SingularPath::TopicLevel(index) => Some(index),
            _ => None,
        }
    }

    /// `None` if it has a wildcard.
    pub(crate) fn into_singular(self) -> Option<SingularPath> {
        self.after_wildcard.is_none().then_some(self.start)
    }

    /// The selected values, in the order of the document. A wildcard visits elements of arrays and values of objects.
    pub fn select<'a>(&self, document: &'a Document<'_>) -> Vec<Cow<'a, Value>> {
        let start = self.start.select(document);
        let Some(selectors) = &self.after_wildcard else {
            return start.into_iter().collect();
        };
        let select = |child| descend(child, selectors).map(Cow::Borrowed);
        match start {
            Some(Cow::Borrowed(Value::Array(elements))) => elements.iter().filter_map(select).collect(),
            Some(Cow::Borrowed(Value::Object(fields))) => {
                fields.iter().filter_map(|(_, value)| select(value)).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl SingularPath {
    /// Consumes a path up to its end, or its first wildcard or filter.
    pub fn scan(scanner: &mut Scanner<'_>) -> Result<Self, SyntaxError> {
        if scanner.accept("$") {
            return scan_selectors(scanner).map(Self::Payload);
        }
        let start = *scanner;
        match scanner.name() {
            "topic" if scanner.accept_after_blanks("[") => {
                let index = scan_index(scanner, "the index of a level, such as 0 or -1")?;
                scanner.require("]")?;
                Ok(Self::TopicLevel(index))
            }
            "topic" => Ok(Self::Topic),
            "timestamp" => Ok(Self::Timestamp),
            "publisher" => Ok(Self::Publisher),
            "content_type" => Ok(Self::ContentType),
            "" => Err(start.unexpected("a path such as `$.name` or `topic[0]`")),
            name => Err(start.error(format!(
                "`{name}` is not a path: write `$.{name}`, `topic`, `timestamp`, `publisher` or `content_type`"
            ))),
        }
    }

    pub fn select<'a>(&self, document: &'a Document<'_>) -> Option<Cow<'a, Value>> {
        match self {
            Self::Payload(selectors) => descend(&document.payload, selectors).map(Cow::Borrowed),
            field => field.in_fields(&document.fields).to_value().map(Cow::Owned),
        }
    }

    /// The value of a path that does not lead into the payload.
    pub fn in_fields<'a>(&self, fields: &Fields<'a>) -> Datum<'a> {
        match self {
            Self::Payload(_) => Datum::Absent,
            Self::Timestamp => Datum::Number(fields.timestamp_us as f64),
            Self::Topic => Datum::String(fields.topic),
            Self::TopicLevel(index) => level(fields.topic, *index),
            Self::Publisher => Datum::String(fields.publisher),
            Self::ContentType => fields.content_type.map_or(Datum::Absent, Datum::String),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) if Scanner::new(name).is_ok_and(|mut scanner| scanner.name() == name) => {
                write!(formatter, ".{name}")
            }
            Self::Name(name) => write!(formatter, "[{}]", Value::String(name.clone())),
            Self::Index(index) => write!(formatter, "[{index}]"),
        }
    }
}

pub(crate) fn level(topic: &str, index: i64) -> Datum<'_> {
    nth(topic.split('/'), index).map_or(Datum::Absent, Datum::String)
}

fn descend<'a>(start: &'a Value, selectors: &[Selector]) -> Option<&'a Value> {
    Some(Node::new(start, false).find(selectors).ok()?.value)
}

pub(crate) fn nth<T>(mut items: impl DoubleEndedIterator<Item = T>, index: i64) -> Option<T> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    if index < 0 {
        items.nth_back(distance - 1)
    } else {
        items.nth(distance)
    }
}

/// The position after the wildcard segment, if one comes next.
pub(crate) fn skip_wildcard(mut scanner: Scanner<'_>) -> Option<Scanner<'_>> {
    let found =
        scanner.accept_after_blanks(".*") || ["[", "*", "]"].iter().all(|token| scanner.accept_after_blanks(token));
    found.then_some(scanner)
}

/// The position after `[?`, if that comes next.
pub(crate) fn skip_filter(mut scanner: Scanner<'_>) -> Option<Scanner<'_>> {
    (scanner.accept_after_blanks("[") && scanner.accept_after_blanks("?")).then_some(scanner)
}

pub(crate) fn scan_selectors(scanner: &mut Scanner<'_>) -> Result<Vec<Selector>, SyntaxError> {
    let mut selectors = Vec::new();
    while skip_wildcard(*scanner).or_else(|| skip_filter(*scanner)).is_none() {
        if scanner.accept_after_blanks(".") {
            selectors.push(Selector::Name(scan_name(scanner)?.to_owned()));
        } else if scanner.accept_after_blanks("[") {
            scanner.skip_blanks();
            selectors.push(match scanner.peek() {
                Some('\'' | '"') => Selector::Name(scanner.string()?),
                _ => Selector::Index(scan_index(scanner, "`['name']`, `[0]` or `[*]`")?),
            });
            scanner.require("]")?;
        } else {
            break;
        }
    }
    Ok(selectors)
}

/// A name after a dot. The error for a name such as `switch:0` shows its brackets.
fn scan_name<'a>(scanner: &mut Scanner<'a>) -> Result<&'a str, SyntaxError> {
    let (start, mut ahead) = (*scanner, *scanner);
    let meant = ahead.take_while(|c| c.is_ascii_alphanumeric() || "_-:$@#%+~".contains(c) || !c.is_ascii());
    match scanner.name() {
        _ if meant.is_empty() => Err(start.unexpected("a name after the dot, or brackets as in `$['a b'][0]`")),
        name if name == meant => Ok(name),
        _ => Err(start.error(format!(
            "`{meant}` needs brackets: write `['{meant}']` in place of `.{meant}`"
        ))),
    }
}

fn scan_index(scanner: &mut Scanner<'_>, expected: &str) -> Result<i64, SyntaxError> {
    scanner.skip_blanks();
    let start = *scanner;
    let text = scanner.take_while(|c| c.is_ascii_digit() || c == '-');
    match text.parse::<i64>() {
        // Only the shortest spelling is valid (§2.3.3.1).
        Ok(index) if index.unsigned_abs() <= INDEX_MAX && index.to_string() == text => Ok(index),
        _ if text.is_empty() => Err(start.unexpected(expected)),
        _ => Err(start.error(format!(
            "`{text}` is not an index: write an integer below 2^53 without leading zeros"
        ))),
    }
}
