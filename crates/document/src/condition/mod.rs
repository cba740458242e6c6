//! Conditions: the logical expressions of RFC 9535 (§2.3.5) over paths without wildcards.
//!
//! Any reader can send a condition, so parsing bounds the work: an evaluation reads the document a limited number of
//! times, and it cannot fail.
//!
//! | file | concept |
//! |---|---|
//! | `parse` | the grammar and its limits |
//! | `expression` | the parsed form and its evaluation |
//! | `regexp` | regular expressions (RFC 9485) |

mod expression;
mod parse;
mod regexp;

use std::fmt;
use std::sync::{Arc, Mutex};

use expression::Expression;

use crate::{Document, Fields, SyntaxError};

const LARGE_PAYLOAD_BYTES: usize = 16 * 1024;

/// A test of a document, such as `$.temp > 30 && match(topic[-1], 'room.*')`. Cheap to clone; `==` compares texts.
#[derive(Clone)]
pub struct Condition {
    text: Arc<str>,
    expression: Arc<Expression>,
}

impl Condition {
    /// Parses a condition and compiles its regular expressions, which can take too long for an async task.
    ///
    /// # Errors
    /// The text is malformed or exceeds a limit. Unlike in RFC 9535, a regular expression must be a valid string literal.
    pub fn parse(text: &str) -> Result<Self, SyntaxError> {
        let expression = Arc::new(parse::parse(text)?);
        Ok(Self {
            text: text.into(),
            expression,
        })
    }

    /// Whether parsing `text` may compile a regular expression. Otherwise it takes microseconds.
    pub fn may_compile(text: &str) -> bool {
        text.contains("match") || text.contains("search")
    }

    /// Approximate memory of the condition, which its clones share.
    pub fn bytes(&self) -> usize {
        size_of::<Expression>() * self.text.len().div_ceil(4) + self.expression.regexp_bytes()
    }

    /// Whether a clone of it exists.
    pub fn has_clones(&self) -> bool {
        Arc::strong_count(&self.expression) > 1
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
        self.expression.is_met(document)
    }

    /// Whether `payload` is a document that meets the condition. A large payload waits until no other one is being tested.
    pub fn is_met_by(&self, fields: Fields<'_>, payload: &[u8]) -> bool {
        // A parsed payload takes up to 32 times its size, and any number of readers may send conditions.
        static TESTING_LARGE: Mutex<()> = Mutex::new(());
        let _alone = (payload.len() > LARGE_PAYLOAD_BYTES).then(|| TESTING_LARGE.lock());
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
