//! Conditions: the logical expressions of RFC 9535 (§2.3.5) over paths without wildcards.
//!
//! Any reader can send a condition, so parsing bounds the work: an evaluation reads the document a limited number of
//! times, and it cannot fail.
//!
//! | file | concept |
//! |---|---|
//! | `parse` | the grammar and its limits |
//! | `expression` | the parsed form and its evaluation |
//! | `parameters` | the values of `:NAME` |
//! | `regexp` | regular expressions (RFC 9485) |

mod expression;
mod parameters;
mod parse;
mod regexp;

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use expression::{Expression, Scope};
pub use parameters::Parameters;
use parse::Parsed;

use crate::document::alone_if_large;
use crate::object::{Members, Times};
use crate::{Document, Fields, SyntaxError};

/// The result of a condition for one document.
#[derive(Clone, Copy)]
pub(crate) struct ConditionResult {
    pub is_met: bool,
    /// Whether a comparison has met another type.
    pub has_mismatch: bool,
    /// The clock alone changes nothing before this time, microseconds; `None`: never.
    pub review_at_us: Option<u64>,
}

/// A test of a document, such as `$.temp > 30 && match(topic[-1], 'room.*')`. Cheap to clone; `==` compares texts.
#[derive(Clone)]
pub struct Condition {
    text: Arc<str>,
    parsed: Arc<Parsed>,
}

impl Condition {
    /// Parses a condition and compiles its regular expressions, which can take too long for an async task.
    ///
    /// # Errors
    /// The text is malformed or exceeds a limit. Unlike in RFC 9535, a regular expression must be a valid string literal.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        Self::parse_of_query(text)?.for_records()
    }

    /// As [`parse`](Self::parse), and also accepts parameters and `age()`.
    ///
    /// # Errors
    /// As `parse`.
    pub fn parse_of_query(text: &str) -> Result<Self, SyntaxError> {
        Ok(Self {
            parsed: Arc::new(parse::parse(text)?),
            text: text.into(),
        })
    }

    /// This condition, if a record suffices to evaluate it.
    ///
    /// # Errors
    /// It has a parameter or `age()`.
    pub fn for_records(self) -> Result<Self, SyntaxError> {
        self.parsed.needs.outside_queries.clone().map_or(Ok(self), Err)
    }

    /// Whether its result depends on the clock.
    pub fn has_age(&self) -> bool {
        self.parsed.needs.has_age
    }

    /// The name of a parameter that it uses, and that `parameters` lack.
    pub fn missing_in(&self, parameters: &Parameters) -> Option<&str> {
        let mut names = self.parsed.needs.parameters.iter();
        names.find(|name| !parameters.0.contains_key(*name)).map(|name| &**name)
    }

    pub(crate) fn members(&self) -> &Members {
        &self.parsed.needs.members
    }

    /// Whether parsing `text` may compile a regular expression. Otherwise it takes microseconds.
    pub fn may_compile(text: &str) -> bool {
        text.contains("match") || text.contains("search")
    }

    /// Approximate memory of the condition, which its clones share.
    pub fn bytes(&self) -> usize {
        size_of::<Expression>() * self.text.len().div_ceil(4) + self.parsed.expression.regexp_bytes()
    }

    /// Whether a clone of it exists.
    pub fn has_clones(&self) -> bool {
        Arc::strong_count(&self.parsed) > 1
    }

    /// The text as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Evaluates the condition.
    ///
    /// A path alone tests for presence, also of `false` and `null`. An absent value equals only another absent value, and
    /// `!=` negates `==`. Only two numbers or two strings can be less than each other (§2.3.5.2.2).
    pub fn is_met(&self, document: &Document<'_>) -> bool {
        self.evaluate(document, None).is_met
    }

    /// `query` is as in [`Scope`].
    pub(crate) fn evaluate(
        &self,
        document: &Document<'_>,
        query: Option<(&Times, &Parameters, u64)>,
    ) -> ConditionResult {
        let scope = Scope {
            document,
            query,
            has_mismatch: Cell::new(false),
            review_at_us: Cell::new(None),
        };
        ConditionResult {
            is_met: self.parsed.expression.is_met(&scope),
            has_mismatch: scope.has_mismatch.get(),
            review_at_us: scope.review_at_us.get(),
        }
    }

    /// Whether `payload` is a document that meets the condition. A large payload waits until no other one is being tested.
    pub fn is_met_by(&self, fields: Fields<'_>, payload: &[u8]) -> bool {
        let _alone = alone_if_large(payload.len());
        Document::parse(fields, payload).is_ok_and(|document| self.is_met(&document))
    }
}

impl PartialEq for Condition {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Condition {}

impl fmt::Debug for Condition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Condition").field(&self.text).finish()
    }
}
