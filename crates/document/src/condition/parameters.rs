//! The values of `:NAME`. They are never parsed as a condition, so a user's text cannot change its meaning.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::expression::Operand;
use crate::Value;

/// As long as a condition with its literals.
const TEXT_BYTES_MAX: usize = 4096;

/// Literals, by name.
#[derive(Default)]
pub struct Parameters(pub(super) BTreeMap<Box<str>, Operand>);

impl Parameters {
    /// Parses a JSON object.
    ///
    /// # Errors
    /// The remedy for another text, or for a value that is no literal.
    pub fn parse(json: &str) -> Result<Self, String> {
        if json.len() > TEXT_BYTES_MAX {
            return Err(format!("write at most {TEXT_BYTES_MAX} bytes"));
        }
        let members: BTreeMap<Box<str>, &RawValue> =
            serde_json::from_str(json).map_err(|_| r#"write a JSON object such as {"limit":20}"#)?;
        let literals = members.into_iter().map(|(name, text)| match Value::parse(text.get()) {
            Ok(number @ Value::Number(_)) => Ok((name, Operand::Number(number, text.get().into()))),
            Ok(Value::Array(_) | Value::Object(_)) | Err(_) => {
                Err(format!("write `{name}` as a string, a number, true, false or null"))
            }
            Ok(literal) => Ok((name, Operand::Literal(literal))),
        });
        literals.collect::<Result<_, _>>().map(Self)
    }
}
