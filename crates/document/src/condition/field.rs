//! One value of an object, by which a query sorts, groups or adds up, or which it returns.

use std::fmt;

use super::operand::Operand;
use super::parse::{self, Parsed};
use super::{Binding, Parameters, Scope};
use crate::datum::Datum;
use crate::exact::{is_long, long_of};
use crate::input::{Input, Source};

/// A path that selects at most one value, or a function.
pub struct Field {
    text: Box<str>,
    parsed: Box<Parsed<Operand>>,
}

impl Field {
    /// # Errors
    /// The remedy for a text that is no field.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed = Box::new(parse::field(text).map_err(|error| error.message)?);
        if let Some(error) = &parsed.needs.misfit {
            return Err(error.message.clone());
        }
        if parsed.needs.has_age {
            return Err(
                "`age()` is available only in `where`: write `time()`, the timestamp from which it counts".to_owned(),
            );
        }
        if parsed.root.is_constant() {
            return Err("write a path such as `$.name`, or a function".to_owned());
        }
        let text = text.into();
        Ok(Self { text, parsed })
    }

    /// This field, if a record suffices to evaluate it.
    pub(crate) fn for_records(self) -> Result<Self, String> {
        match &self.parsed.needs.outside_queries {
            Some(error) => Err(error.message.clone()),
            None => Ok(self),
        }
    }

    /// The text as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn is_function(&self) -> bool {
        !self.parsed.root.is_path()
    }

    /// Whether its type can differ between objects.
    pub(crate) const fn has_any_type(&self) -> bool {
        self.parsed.root.is_path() && matches!(self.parsed.root, Operand::Input(..))
    }

    /// Appends its inputs to `inputs`.
    pub(crate) fn bind(&self, parameters: &Parameters, inputs: &mut Vec<Input>) -> Result<Binding, String> {
        super::bind(&self.parsed.needs, parameters, inputs)
    }

    /// The place of the field among the inputs of its query, unless it is computed from them.
    pub(crate) const fn column(&self, binding: &Binding) -> Option<usize> {
        self.parsed.root.column(binding)
    }

    #[inline]
    pub(crate) fn value<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>) -> Datum<'a> {
        self.parsed.root.value(scope, None)
    }

    /// Calls `put` with its value, whose integers are exact.
    #[inline]
    pub(crate) fn put_exact<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, put: impl FnOnce(Datum<'_>)) {
        let root = &self.parsed.root;
        match self.value(scope) {
            Datum::Number(number) if is_long(number) => {
                let sign = if number < 0.0 { "-" } else { "" };
                let text = root.digits(scope, None).map(|digits| [sign, digits].concat());
                put(Datum::Compound(&long_of(number, text.as_deref())));
            }
            Datum::Compound(value)
                if value.has_long()
                    && let Some(spelled) = root.spelled(scope, None) =>
            {
                put(Datum::Compound(&value.with_digits(spelled)));
            }
            other => put(other),
        }
    }
}

impl fmt::Debug for Field {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Field").field(&self.text).finish()
    }
}
