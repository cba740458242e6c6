//! Equality as in RFC 6902 §4.6: white space, escapes, the order of members and the spelling of numbers do not matter.

use super::{Content, Json, by_name, unescaped};

impl PartialEq for Json<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (&self.content, &other.content) {
            (Content::Array(ours), Content::Array(theirs)) => ours == theirs,
            (Content::Object(ours), Content::Object(theirs)) => by_name(ours) == by_name(theirs),
            _ if self.text == other.text => true,
            (Content::String, Content::String) => unescaped(self.text) == unescaped(other.text),
            (Content::Number, Content::Number) => {
                Decimal::of(self.text).is_some_and(|ours| Some(ours) == Decimal::of(other.text))
            }
            _ => false,
        }
    }
}

/// A number without rounding: `digits` times ten to the power of `exponent`. The default is zero.
#[derive(PartialEq, Default)]
struct Decimal {
    is_negative: bool,
    /// Without zeros at either end.
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// `None` if the exponent exceeds 32 bits.
    fn of(number: &str) -> Option<Self> {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let whole = whole.trim_start_matches('-');
        let all = [whole, fraction].concat();
        let significant = all.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Self::default());
        }
        Some(Self {
            is_negative: number.starts_with('-'),
            digits: significant.trim_start_matches('0').to_owned(),
            exponent: i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - significant.len() as i64,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_value_are_equal_and_no_others() {
        let values: &[&[&str]] = &[
            &["0", "-0", "0.0e9"],
            &["1", "1.0", "10e-1", "0.01E+2"],
            &["-1"],
            &["100", "1e2"],
            &["12345678901234567890"],
            &["12345678901234567891"],
            &["1e99999999999"],
            &["2e99999999999"],
            &[r#""1""#, r#""\u0031""#],
            &[r#""é😀/\n""#, r#""\u00E9\ud83d\ude00\/\u000a""#],
            &[r#""\ud800""#, r#""\uD800""#],
            &[r#""\ud801""#],
            &["null"],
            &["[1,2]", " [ 1.0 , 2 ] "],
            &["[2,1]"],
            &[r#"{"a":1,"b":[]}"#, r#"{"b":[],"a":0,"\u0061":1}"#],
            &[r#"{"a":1}"#],
        ];
        let spellings = || {
            values.iter().flat_map(|value| {
                value
                    .iter()
                    .map(move |text| (value, Json::parse(text.as_bytes()).unwrap()))
            })
        };
        for (value, one) in spellings() {
            for (other_value, other) in spellings() {
                assert_eq!(one == other, value == other_value, "{one:?} {other:?}");
            }
        }
    }
}
