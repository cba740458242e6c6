//! Conditions: the logical expressions of RFC 9535 (§2.3.5) over paths without wildcards, with some further functions.
//!
//! Any reader can send a condition, so parsing bounds the work: an evaluation reads the document a limited number of
//! times, and it cannot fail.
//!
//! | file | concept |
//! |---|---|
//! | `parse` | the grammar and its limits |
//! | `expression`, `comparison`, `operand` | the parsed form and its evaluation |
//! | `equality` | `==` and `includes()` for arrays and objects |
//! | `evidence` | the evaluation with three values, for alerts |
//! | `mask` | the evaluation of many rows at a time |
//! | `scope` | the input of an evaluation |
//! | `field` | a single operand, outside a condition |
//! | `constant` | literals |
//! | `parameters` | the values of `:NAME` |
//! | `regexp` | regular expressions (RFC 9485) |

mod comparison;
mod constant;
mod equality;
mod evidence;
mod expression;
mod field;
mod mask;
mod operand;
mod parameters;
mod parse;
mod regexp;
mod scope;

use std::fmt;
use std::sync::Arc;

pub(crate) use self::comparison::Operator;
pub(crate) use self::evidence::{Evidence, PathSet, Truth, Watched};
use self::expression::Expression;
pub use self::field::Field;
pub(crate) use self::mask::{Masker, compare};
pub use self::parameters::Parameters;
use self::parse::{Needs, Parsed};
pub(crate) use self::scope::{Binding, Findings, Mismatch, Scope, excerpt};
use crate::document::alone_if_large;
use crate::input::{self, Input, Source};
use crate::{Document, Fields, SyntaxError};

/// The most memory of a parsed condition for each byte of its text, without regular expressions.
const PARSED_FACTOR: usize = 64;

/// A test of a document, such as `$.temp > 30 && match(topic[-1], 'room.*')`. Cheap to clone; `==` compares texts.
#[derive(Clone)]
pub struct Condition {
    text: Arc<str>,
    parsed: Arc<Parsed<Expression>>,
}

impl Condition {
    /// Parses a condition and compiles its regular expressions, which can take too long for an async task.
    ///
    /// # Errors
    /// The text is malformed or exceeds a limit. Unlike in RFC 9535, a regular expression must be a valid string literal.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        Self::parse_syntax(text)?.for_records()
    }

    /// As [`parse`](Self::parse), and also accepts parameters, `age()` and `time()`.
    ///
    /// # Errors
    /// As `parse`. Also, a literal should be a time or a duration, and is none. A stored view may have such a literal.
    pub fn parse_of_query(text: &str) -> Result<Self, SyntaxError> {
        let condition = Self::parse_syntax(text)?;
        condition.parsed.needs.misfit.clone().map_or(Ok(condition), Err)
    }

    fn parse_syntax(text: &str) -> Result<Self, SyntaxError> {
        Ok(Self {
            parsed: Arc::new(parse::condition(text)?),
            text: text.into(),
        })
    }

    /// This condition, if a record suffices to evaluate it.
    ///
    /// # Errors
    /// The condition has a parameter, `age()` or `time()`.
    pub fn for_records(self) -> Result<Self, SyntaxError> {
        self.parsed.needs.outside_queries.clone().map_or(Ok(self), Err)
    }

    /// Whether its result depends on the clock.
    pub fn has_age(&self) -> bool {
        self.parsed.needs.has_age
    }

    /// Appends its inputs to `inputs`.
    pub(crate) fn bind(&self, parameters: &Parameters, inputs: &mut Vec<Input>) -> Result<Binding, String> {
        bind(&self.parsed.needs, parameters, inputs)
    }

    pub(crate) fn masker<'a>(&'a self, binding: &'a Binding) -> Masker<'a> {
        Masker::of(&self.parsed.root, binding)
    }

    /// Whether parsing `text` may compile a regular expression. Otherwise it takes microseconds.
    pub fn may_compile(text: &str) -> bool {
        text.contains("match") || text.contains("search")
    }

    /// Approximate memory of the condition, which its clones share.
    pub fn bytes(&self) -> usize {
        PARSED_FACTOR * self.text.len() + self.parsed.root.regexp_bytes()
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
    /// `!=` negates `==`. Only two numbers or two strings have an order. Unlike in §2.3.5.2.2, that also holds for `<=` and `>=`, and
    /// a string that spells a number is that number beside one.
    pub fn is_met(&self, document: &Document<'_>) -> bool {
        self.is_met_in(&Scope {
            source: &input::Parsed::of_record(document),
            binding: &Binding::default(),
            now_us: 0,
            lapses: &[],
            findings: &Findings::default(),
        })
    }

    #[inline]
    pub(crate) fn is_met_in<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>) -> bool {
        self.parsed.root.is_met(scope, None)
    }

    /// See [`evidence`]. `bits` has the path of each input, by its column.
    pub(crate) fn weigh<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        bits: &[PathSet],
        watched: Watched,
    ) -> Evidence {
        self.parsed.root.weigh(scope, bits, watched)
    }

    /// Whether each of its tests that can matter finds the same in both `scopes`.
    pub(crate) fn is_alike<'a, S: Source<'a>>(&'a self, scopes: [&Scope<'_, 'a, S>; 2], bits: &[PathSet]) -> bool {
        self.parsed.root.alike(scopes, bits, Truth::True).is_some()
    }

    /// Whether `payload` is a document that meets the condition. A large payload waits until no other one is being tested.
    pub fn is_met_by(&self, fields: Fields<'_>, payload: &[u8]) -> bool {
        let _alone = alone_if_large(payload.len());
        Document::parse(fields, payload).is_ok_and(|document| self.is_met(&document))
    }
}

fn bind(needs: &Needs, parameters: &Parameters, inputs: &mut Vec<Input>) -> Result<Binding, String> {
    let arguments = needs.parameters.iter().map(|used| parameters.get(used));
    let binding = Binding {
        arguments: arguments.collect::<Result<_, _>>()?,
        first_column: inputs.len(),
    };
    inputs.extend_from_slice(&needs.inputs);
    Ok(binding)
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
