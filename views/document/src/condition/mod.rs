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
use std::sync::Arc;

use crate::{Document, SyntaxError};
use expression::Expression;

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
