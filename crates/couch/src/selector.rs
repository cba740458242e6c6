//! The filter `_selector`: CouchDB's [selector syntax](https://docs.couchdb.org/en/stable/api/database/find.html#selector-syntax).
//!
//! As there, a negation applies to the conditions on fields, one by one, and each needs its field: of an absent one, only `$exists` can
//! hold. Within `$elemMatch` and its like, a negation is the plain opposite.

use std::cmp::Ordering;

use banyan_document::Value;
use regex_lite::{Regex, RegexBuilder};

use crate::Invalid;
use crate::collation::{Comparer, type_of};

/// Longest selector, bytes.
pub(crate) const TEXT_BYTES_MAX: usize = 64 * 1024;
/// Memory for each byte of a text that consists of the shortest values.
pub(crate) const PARSED_BYTES_PER_BYTE: usize = 16;
/// Most regular expressions in it.
const REGEXES_MAX: usize = 32;
/// Largest size of one after compilation, bytes.
const REGEX_BYTES_MAX: usize = 32 * 1024;

/// A condition on documents.
#[derive(Debug)]
pub struct Selector {
    test: Test,
    bytes: usize,
    /// Whether it is nothing but an `$and`, `$or` or `$nor` without conditions. CouchDB's feeds then pass all documents, and `_find` none.
    pub(crate) is_empty_list: bool,
}

#[derive(Debug)]
enum Test {
    And(Vec<Test>),
    Or(Vec<Test>),
    Not(Box<Test>),
    /// Tests the value at a path of names and indexes.
    Field(Vec<String>, Box<Test>),
    Exists(bool),
    Value(Condition),
}

/// A condition on a value that exists.
#[derive(Debug)]
enum Condition {
    Compare(fn(Ordering) -> bool, Value),
    In(Vec<Value>),
    NotIn(Vec<Value>),
    All(Vec<Value>),
    Type(String),
    Size(usize),
    Mod(i64, i64),
    BeginsWith(String),
    Regex(Regex),
    AnyElement(Box<Test>),
    EveryElement(Box<Test>),
    AnyName(Box<Test>),
}

impl Selector {
    /// # Errors
    /// `text` is not a selector.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid(format_args!("write at most {TEXT_BYTES_MAX} bytes")));
        }
        let mut parser = Parser::default();
        let (test, is_given) = match Value::parse_exact(text).map_err(invalid)? {
            Value::Object(members) if members.is_empty() => (Test::And(Vec::new()), false),
            object @ Value::Object(_) => match parser.test(&object)? {
                test if test.lacks_field() => {
                    return Err(invalid(r#"a condition needs a field: write {"FIELD": CONDITION}"#));
                }
                test => (test, true),
            },
            _ => return Err(invalid("write an object")),
        };
        let bytes = text.len() * PARSED_BYTES_PER_BYTE + parser.regex_count * REGEX_BYTES_MAX;
        Ok(Self {
            is_empty_list: is_given && test.is_empty_list(),
            test,
            bytes,
        })
    }

    /// Its approximate memory.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the JSON `document` passes. One that is too costly to examine does: a copy with too much is better than one with a gap.
    #[must_use]
    pub fn matches(&self, document: &str) -> bool {
        Value::parse_exact(document)
            .ok()
            .and_then(|value| self.decide(&value))
            .unwrap_or(true)
    }

    /// Whether `document` passes; `None` if it is too costly to examine.
    pub(crate) fn decide(&self, document: &Value) -> Option<bool> {
        let place = TestContext {
            found: Found::Value(document),
            is_negated: false,
            is_inner: false,
            is_id: false,
        };
        let mut comparer = Comparer::new();
        let holds = self.test.holds(place, &mut comparer);
        comparer.spend(0).then_some(holds)
    }

    /// A range that contains the ids of all documents that pass.
    pub(crate) fn id_range(&self) -> IdRange {
        let mut range = IdRange::default();
        self.test.narrow(false, &mut range);
        range
    }
}

/// Both ends are included.
#[derive(Default)]
pub(crate) struct IdRange {
    pub(crate) lowest: Option<String>,
    pub(crate) highest: Option<String>,
}

/// The part of `document` at `path`.
pub(crate) fn value_at<'a>(document: &'a Value, path: &[String]) -> Option<&'a Value> {
    let mut comparer = Comparer::new();
    match path
        .iter()
        .fold(Found::Value(document), |found, name| found.child(name, &mut comparer))
    {
        Found::Value(value) => Some(value),
        Found::Absent | Found::Impossible => None,
    }
}

fn invalid(reason: impl std::fmt::Display) -> Invalid {
    Invalid::form(format_args!("selector: {reason}"))
}

#[derive(Default)]
struct Parser {
    regex_count: usize,
}

impl Parser {
    fn test(&mut self, value: &Value) -> Result<Test, Invalid> {
        let members = if let Value::Object(members) = value {
            &members[..]
        } else {
            &[]
        };
        match members {
            [] => Ok(Test::Value(Condition::Compare(Ordering::is_eq, value.clone()))),
            [(name, argument)] => self.member(name, argument),
            _ => {
                let tests = members.iter().map(|(name, argument)| self.member(name, argument));
                tests.collect::<Result<_, _>>().map(Test::And)
            }
        }
    }

    fn member(&mut self, name: &str, argument: &Value) -> Result<Test, Invalid> {
        let mut tests = |values: &[Value]| values.iter().map(|value| self.test(value)).collect::<Result<_, _>>();
        Ok(match (name, argument) {
            ("$and", Value::Array(values)) => Test::And(tests(values)?),
            ("$or", Value::Array(values)) => Test::Or(tests(values)?),
            ("$nor", Value::Array(values)) => Test::Not(Test::Or(tests(values)?).into()),
            ("$not", Value::Object(_)) => Test::Not(self.test(argument)?.into()),
            ("$exists", Value::Bool(exists)) => Test::Exists(*exists),
            _ if is_field(name) => Test::Field(path_of(name)?, self.test(argument)?.into()),
            _ => Test::Value(self.condition(name, argument)?),
        })
    }

    fn condition(&mut self, name: &str, argument: &Value) -> Result<Condition, Invalid> {
        let compare = |accepts| Condition::Compare(accepts, argument.clone());
        Ok(match (name, argument) {
            ("$eq", _) => compare(Ordering::is_eq),
            ("$ne", _) => compare(Ordering::is_ne),
            ("$lt", _) => compare(Ordering::is_lt),
            ("$lte", _) => compare(Ordering::is_le),
            ("$gt", _) => compare(Ordering::is_gt),
            ("$gte", _) => compare(Ordering::is_ge),
            ("$elemMatch", Value::Object(_)) => Condition::AnyElement(self.test(argument)?.into()),
            ("$allMatch", Value::Object(_)) => Condition::EveryElement(self.test(argument)?.into()),
            ("$keyMapMatch", Value::Object(_)) => Condition::AnyName(self.test(argument)?.into()),
            ("$in", Value::Array(values)) => Condition::In(values.clone()),
            ("$nin", Value::Array(values)) => Condition::NotIn(values.clone()),
            ("$all", Value::Array(values)) => Condition::All(values.clone()),
            ("$type", Value::String(name)) => Condition::Type(name.clone()),
            ("$size", Value::Number(size)) if *size >= 0.0 && size.fract() == 0.0 => Condition::Size(*size as usize),
            ("$mod", Value::Array(pair)) => match pair.iter().map(integer).collect::<Vec<_>>()[..] {
                [Some(divisor), Some(remainder)] if divisor != 0 => Condition::Mod(divisor, remainder),
                _ => return Err(invalid("`$mod` takes [divisor, remainder]")),
            },
            ("$beginsWith", Value::String(start)) => Condition::BeginsWith(start.clone()),
            ("$regex", Value::String(pattern)) => Condition::Regex(self.regex(pattern)?),
            _ => {
                return Err(invalid(format_args!(
                    "`{name}` is not an operator, or does not take {argument}"
                )));
            }
        })
    }

    fn regex(&mut self, pattern: &str) -> Result<Regex, Invalid> {
        self.regex_count += 1;
        if self.regex_count > REGEXES_MAX {
            return Err(invalid(format_args!("use `$regex` at most {REGEXES_MAX} times")));
        }
        RegexBuilder::new(pattern)
            .size_limit(REGEX_BYTES_MAX)
            .build()
            .map_err(invalid)
    }
}

/// The names that the mapping of payloads makes need no escape.
fn is_field(name: &str) -> bool {
    !name.starts_with('$') || ["$mqtt", "$_", "$$"].iter().any(|start| name.starts_with(start))
}

/// Splits at dots. A backslash escapes a dot or `$`.
pub(crate) fn path_of(field: &str) -> Result<Vec<String>, Invalid> {
    let (mut path, mut name, mut characters) = (Vec::new(), String::new(), field.chars().peekable());
    while let Some(character) = characters.next() {
        match character {
            '.' => path.push(std::mem::take(&mut name)),
            '\\' => name.push(characters.next_if(|next| matches!(next, '.' | '$')).unwrap_or('\\')),
            _ => name.push(character),
        }
    }
    path.push(name);
    match path.iter().any(String::is_empty) {
        true => Err(invalid(format_args!(
            "the field `{field}` has an empty name; write `\\.` for a dot in a name"
        ))),
        false => Ok(path),
    }
}

/// Where in document and selector a test applies.
#[derive(Clone, Copy)]
struct TestContext<'a> {
    found: Found<'a>,
    /// Beneath an odd number of negations.
    is_negated: bool,
    /// Within `$elemMatch`, `$allMatch` or `$keyMapMatch`.
    is_inner: bool,
    /// Ids compare by their bytes.
    is_id: bool,
}

/// What a path leads to.
#[derive(Clone, Copy)]
enum Found<'a> {
    Value(&'a Value),
    /// An object lacks the member.
    Absent,
    /// The path leads beyond an array, or into a value that has no parts. Not even `"$exists": false` holds.
    Impossible,
}

impl Test {
    fn narrow(&self, is_id: bool, range: &mut IdRange) {
        match self {
            Self::And(tests) => tests.iter().for_each(|test| test.narrow(is_id, range)),
            Self::Field(path, test) if !is_id && path == &["_id"] => test.narrow(true, range),
            Self::Value(Condition::Compare(accepts, Value::String(id))) if is_id => {
                if !accepts(Ordering::Less) && range.lowest.as_ref().is_none_or(|lowest| lowest < id) {
                    range.lowest = Some(id.clone());
                }
                if !accepts(Ordering::Greater) && range.highest.as_ref().is_none_or(|highest| highest > id) {
                    range.highest = Some(id.clone());
                }
            }
            _ => {}
        }
    }

    fn is_empty_list(&self) -> bool {
        match self {
            Self::And(tests) | Self::Or(tests) => tests.is_empty(),
            Self::Not(test) | Self::Field(_, test) => test.is_empty_list(),
            Self::Exists(_) | Self::Value(_) => false,
        }
    }

    fn lacks_field(&self) -> bool {
        match self {
            Self::Not(test) => test.lacks_field(),
            Self::Exists(_) | Self::Value(_) => true,
            Self::And(_) | Self::Or(_) | Self::Field(..) => false,
        }
    }

    fn holds(&self, place: TestContext<'_>, comparer: &mut Comparer) -> bool {
        match (self, place.found) {
            _ if !comparer.spend(1) => false,
            (Self::And(tests) | Self::Or(tests), _) => {
                let mut results = tests.iter().map(|test| test.holds(place, comparer));
                match matches!(self, Self::And(_)) != place.is_negated {
                    true => results.all(|holds| holds),
                    false => tests.is_empty() || results.any(|holds| holds),
                }
            }
            (Self::Not(test), _) if place.is_inner => !test.holds(place, comparer),
            (Self::Not(test), _) => {
                let is_negated = !place.is_negated;
                test.holds(TestContext { is_negated, ..place }, comparer)
            }
            (Self::Field(path, test), found) => {
                let found = path.iter().fold(found, |found, name| found.child(name, comparer));
                let is_id = path == &["_id"];
                test.holds(TestContext { found, is_id, ..place }, comparer)
            }
            (Self::Exists(exists), Found::Value(_)) => *exists != place.is_negated,
            (Self::Exists(exists), Found::Absent) => *exists == place.is_negated,
            (Self::Value(condition), Found::Value(value)) => {
                condition.holds(value, place.is_id, comparer) != place.is_negated
            }
            (Self::Exists(_) | Self::Value(_), _) => false,
        }
    }

    fn holds_for_part(&self, value: &Value, comparer: &mut Comparer) -> bool {
        let place = TestContext {
            found: Found::Value(value),
            is_negated: false,
            is_inner: true,
            is_id: false,
        };
        self.holds(place, comparer)
    }
}

impl Condition {
    fn holds(&self, value: &Value, is_id: bool, comparer: &mut Comparer) -> bool {
        let mut contains =
            |all: &[Value], one: &Value, is_raw| all.iter().any(|other| comparer.compare(one, other, is_raw).is_eq());
        let elements = if let Value::Array(all) = value {
            &all[..]
        } else {
            std::slice::from_ref(value)
        };
        match (self, value) {
            (Self::Compare(accepts, other), _) => accepts(comparer.compare(value, other, is_id)),
            (Self::In(listed), _) => elements.iter().any(|one| contains(listed, one, is_id)),
            (Self::NotIn(listed), _) => !elements.iter().any(|one| contains(listed, one, is_id)),
            (Self::All(listed), Value::Array(all)) => {
                let is_whole = listed.len() == 1 && contains(listed, value, true);
                is_whole || !listed.is_empty() && listed.iter().all(|one| contains(all, one, true))
            }
            (Self::Type(name), _) => name == type_of(value).1,
            (Self::Size(size), Value::Array(all)) => all.len() == *size,
            (Self::Mod(divisor, remainder), _) => {
                integer(value).and_then(|number| number.checked_rem(*divisor)) == Some(*remainder)
            }
            (Self::BeginsWith(start), Value::String(text)) => text.starts_with(start),
            (Self::Regex(regex), Value::String(text)) => comparer.spend(text.len() * 256) && regex.is_match(text),
            (Self::AnyElement(test), Value::Array(all)) => all.iter().any(|one| test.holds_for_part(one, comparer)),
            (Self::EveryElement(test), Value::Array(all)) => {
                !all.is_empty() && all.iter().all(|one| test.holds_for_part(one, comparer))
            }
            (Self::AnyName(test), Value::Object(members)) => members.iter().any(|(name, _)| {
                comparer.spend(name.len()) && test.holds_for_part(&Value::String(name.clone()), comparer)
            }),
            _ => false,
        }
    }
}

impl Found<'_> {
    fn child(self, name: &str, comparer: &mut Comparer) -> Self {
        match self {
            Self::Value(Value::Array(elements)) => {
                let element = name.parse().ok().and_then(|index: usize| elements.get(index));
                element.map_or(Self::Impossible, Self::Value)
            }
            Self::Value(Value::Object(members)) if comparer.spend(members.len()) => {
                let member = members.iter().find(|(other, _)| other == name);
                member.map_or(Self::Absent, |(_, value)| Self::Value(value))
            }
            Self::Absent => Self::Absent,
            _ => Self::Impossible,
        }
    }
}

fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) if number.fract() == 0.0 => Some(*number as i64),
        Value::Long(integer) => i64::try_from(**integer).ok(),
        _ => None,
    }
}
