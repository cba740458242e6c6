//! The filter `_selector`: CouchDB's [selector syntax](https://docs.couchdb.org/en/stable/api/database/find.html#selector-syntax).
//! Values compare as the keys of views do, so strings by code point.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeSet;

use banyan_document::{Value, key};
use regex_lite::{Regex, RegexBuilder};

use crate::Invalid;

/// Longest selector, bytes.
const TEXT_BYTES_MAX: usize = 64 * 1024;
/// Most regular expressions in it.
const REGEXES_MAX: usize = 32;
/// Largest size of one after compilation, bytes.
const REGEX_BYTES_MAX: usize = 32 * 1024;
/// Work on one document, in compared bytes. Beyond it the document passes: a copy with too much is better than one with a gap.
const WORK_MAX: usize = 16 * 1024 * 1024;

/// A condition on documents.
#[derive(Debug)]
pub struct Selector(Test);

#[derive(Debug)]
enum Test {
    And(Vec<Test>),
    Or(Vec<Test>),
    Not(Box<Test>),
    /// Tests the value at a path of names and indexes.
    Field(Vec<String>, Box<Test>),
    Exists(bool),
    Compare(fn(Ordering) -> bool, Vec<u8>),
    In(BTreeSet<Vec<u8>>),
    All(BTreeSet<Vec<u8>>),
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
        match Value::parse(text).map_err(invalid)? {
            Value::Object(members) => Parser::default().members(&members).map(Self),
            _ => Err(invalid("write an object")),
        }
    }

    /// Whether the JSON `document` passes. One that cannot be examined does.
    #[must_use]
    pub fn matches(&self, document: &str) -> bool {
        let work = Work::default();
        Value::parse(document).map_or(true, |value| self.0.holds(Some(&value), &work) || !work.add(0))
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
        match value {
            Value::Object(members) if !members.is_empty() => self.members(members),
            _ => Ok(Test::Compare(Ordering::is_eq, key::encode(value))),
        }
    }

    fn members(&mut self, members: &[(String, Value)]) -> Result<Test, Invalid> {
        let tests = members.iter().map(|(name, argument)| self.member(name, argument));
        tests.collect::<Result<_, _>>().map(Test::And)
    }

    fn member(&mut self, name: &str, argument: &Value) -> Result<Test, Invalid> {
        let compare = |accepts| Test::Compare(accepts, key::encode(argument));
        let keys = |values: &[Value]| values.iter().map(key::encode).collect();
        let mut tests = |values: &[Value]| values.iter().map(|value| self.test(value)).collect::<Result<_, _>>();
        Ok(match (name, argument) {
            ("$eq", _) => compare(Ordering::is_eq),
            ("$ne", _) => compare(Ordering::is_ne),
            ("$lt", _) => compare(Ordering::is_lt),
            ("$lte", _) => compare(Ordering::is_le),
            ("$gt", _) => compare(Ordering::is_gt),
            ("$gte", _) => compare(Ordering::is_ge),
            ("$and", Value::Array(values)) => Test::And(tests(values)?),
            ("$or", Value::Array(values)) => Test::Or(tests(values)?),
            ("$nor", Value::Array(values)) => Test::Not(Test::Or(tests(values)?).into()),
            ("$not", Value::Object(members)) => Test::Not(self.members(members)?.into()),
            ("$elemMatch", Value::Object(members)) => Test::AnyElement(self.members(members)?.into()),
            ("$allMatch", Value::Object(members)) => Test::EveryElement(self.members(members)?.into()),
            ("$keyMapMatch", Value::Object(members)) => Test::AnyName(self.members(members)?.into()),
            ("$in", Value::Array(values)) => Test::In(keys(values)),
            ("$nin", Value::Array(values)) => {
                Test::And(vec![Test::Exists(true), Test::Not(Test::In(keys(values)).into())])
            }
            ("$all", Value::Array(values)) => Test::All(keys(values)),
            ("$exists", Value::Bool(exists)) => Test::Exists(*exists),
            ("$type", Value::String(name)) => Test::Type(name.clone()),
            ("$size", Value::Number(size)) if *size >= 0.0 && size.fract() == 0.0 => Test::Size(*size as usize),
            ("$mod", Value::Array(pair)) => match pair.iter().map(integer).collect::<Vec<_>>()[..] {
                [Some(divisor), Some(remainder)] if divisor != 0 => Test::Mod(divisor, remainder),
                _ => return Err(invalid("`$mod` takes [divisor, remainder]")),
            },
            ("$beginsWith", Value::String(start)) => Test::BeginsWith(start.clone()),
            ("$regex", Value::String(pattern)) => Test::Regex(self.regex(pattern)?),
            _ if is_field(name) => Test::Field(path_of(name), self.test(argument)?.into()),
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
fn path_of(field: &str) -> Vec<String> {
    let (mut path, mut name, mut characters) = (Vec::new(), String::new(), field.chars().peekable());
    while let Some(character) = characters.next() {
        match character {
            '.' => path.push(std::mem::take(&mut name)),
            '\\' => name.push(characters.next_if(|next| matches!(next, '.' | '$')).unwrap_or('\\')),
            _ => name.push(character),
        }
    }
    path.push(name);
    path
}

impl Test {
    /// `value` is `None` for a missing field.
    fn holds(&self, value: Option<&Value>, work: &Work) -> bool {
        let holds = |test: &Self, value: &Value| test.holds(Some(value), work);
        match (self, value) {
            _ if !work.add(1) => false,
            (Self::And(tests), _) => tests.iter().all(|test| test.holds(value, work)),
            (Self::Or(tests), _) => tests.iter().any(|test| test.holds(value, work)),
            (Self::Not(test), _) => !test.holds(value, work),
            (Self::Field(path, test), _) => {
                let field = value.and_then(|value| path.iter().try_fold(value, |value, name| work.child(value, name)));
                test.holds(field, work)
            }
            (Self::Exists(exists), _) => value.is_some() == *exists,
            (Self::Compare(accepts, other), Some(value)) => accepts(work.key(value).cmp(other)),
            (Self::In(keys), Some(Value::Array(all))) => all.iter().any(|one| keys.contains(&work.key(one))),
            (Self::In(keys), Some(value)) => keys.contains(&work.key(value)),
            (Self::All(keys), Some(Value::Array(all))) => {
                !keys.is_empty() && keys.is_subset(&all.iter().map(|one| work.key(one)).collect())
            }
            (Self::Type(name), Some(value)) => name == type_of(value),
            (Self::Size(size), Some(Value::Array(all))) => all.len() == *size,
            (Self::Mod(divisor, remainder), Some(value)) => {
                integer(value).and_then(|number| number.checked_rem(*divisor)) == Some(*remainder)
            }
            (Self::BeginsWith(start), Some(Value::String(text))) => text.starts_with(start),
            (Self::Regex(regex), Some(Value::String(text))) => work.add(text.len() * 256) && regex.is_match(text),
            (Self::AnyElement(test), Some(Value::Array(all))) => all.iter().any(|one| holds(test, one)),
            (Self::EveryElement(test), Some(Value::Array(all))) => {
                !all.is_empty() && all.iter().all(|one| holds(test, one))
            }
            (Self::AnyName(test), Some(Value::Object(members))) => {
                let mut names = members.iter().take_while(|(name, _)| work.add(name.len()));
                names.any(|(name, _)| holds(test, &Value::String(name.clone())))
            }
            _ => false,
        }
    }
}

/// The work spent on one document.
#[derive(Default)]
struct Work(Cell<usize>);

impl Work {
    /// Returns whether the limit still holds.
    fn add(&self, work: usize) -> bool {
        self.0.set(self.0.get().saturating_add(work));
        self.0.get() <= WORK_MAX
    }

    fn key(&self, value: &Value) -> Vec<u8> {
        let key = key::encode(value);
        self.add(key.len());
        key
    }

    fn child<'a>(&self, value: &'a Value, name: &str) -> Option<&'a Value> {
        match value {
            Value::Array(elements) => elements.get(name.parse::<usize>().ok()?),
            Value::Object(members) if self.add(members.len()) => members
                .iter()
                .find_map(|(other, value)| (other == name).then_some(value)),
            _ => None,
        }
    }
}

fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) if number.fract() == 0.0 => Some(*number as i64),
        _ => None,
    }
}

const fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
