//! Numbers as spreadsheets write them. They become JSON digit by digit, so nothing is rounded.

/// Digits that spreadsheets and JavaScript keep.
const DIGITS_MAX: usize = 15;

/// A decimal separator. The other character separates thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decimal {
    /// `1.5`
    Point,
    /// `1,5`
    Comma,
}

/// The parts of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Number<'a> {
    sign: &'a str,
    /// With the separators of thousands.
    whole: &'a str,
    fraction: Option<&'a str>,
    exponent: Option<&'a str>,
}

impl<'a> Number<'a> {
    /// `None` if `text` is not a number with this separator.
    pub fn parse(text: &'a str, decimal: Decimal) -> Option<Self> {
        if is_digits(text) {
            return Some(Self {
                sign: "",
                whole: text,
                fraction: None,
                exponent: None,
            });
        }
        let (point, thousands) = match decimal {
            Decimal::Point => ('.', ','),
            Decimal::Comma => (',', '.'),
        };
        let unsigned = text.strip_prefix(['+', '-', '−']).unwrap_or(text);
        if !unsigned.starts_with(|first: char| first.is_ascii_digit() || first == point) {
            return None;
        }
        let (mantissa, exponent) = split(unsigned, &['e', 'E']);
        let (whole, fraction) = split(mantissa, &[point]);
        // Without a fraction, `12E3` is more often an identifier, and `555 123 456` a telephone number.
        let is_exponent = |text: &str| {
            text.strip_prefix(['+', '-'])
                .or(fraction.and(Some(text)))
                .is_some_and(is_digits)
        };
        let space = if fraction.is_some() { ' ' } else { thousands };
        let separators = [thousands, space, '\'', '’', '\u{a0}', '\u{202f}'];
        let is_whole = whole.is_empty() || is_digits(whole) || exponent.is_none() && is_grouped(whole, &separators);
        (is_whole && fraction.is_none_or(is_digits) && exponent.is_none_or(is_exponent)).then_some(Self {
            sign: &text[..text.len() - unsigned.len()],
            whole,
            fraction,
            exponent,
        })
    }

    /// Whether it contains the decimal separator.
    pub fn has_fraction(self) -> bool {
        self.fraction.is_some()
    }

    /// Whether it has a leading zero, or is an integer with a plus sign or with more digits than readers of JSON keep.
    pub fn is_code(self) -> bool {
        let is_integer = self.fraction.is_none() && self.exponent.is_none() && is_digits(self.whole);
        self.whole.len() > 1 && self.whole.starts_with('0')
            || is_integer && (self.sign == "+" || self.whole.len() > DIGITS_MAX)
    }

    /// Appends it as JSON.
    pub fn write(self, json: &mut Vec<u8>) {
        if !matches!(self.sign, "" | "+") {
            json.push(b'-');
        }
        match self.whole.trim_start_matches('0') {
            "" => json.push(b'0'),
            whole => json.extend(whole.bytes().filter(u8::is_ascii_digit)),
        }
        for (separator, part) in [(b'.', self.fraction), (b'e', self.exponent)] {
            if let Some(part) = part {
                json.push(separator);
                json.extend_from_slice(part.as_bytes());
            }
        }
    }
}

fn split<'a>(text: &'a str, separators: &[char]) -> (&'a str, Option<&'a str>) {
    text.split_once(separators)
        .map_or((text, None), |(before, after)| (before, Some(after)))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_grouped(text: &str, separators: &[char]) -> bool {
    let mut groups = text.split(separators);
    groups
        .next()
        .is_some_and(|first| is_digits(first) && first.len() <= 3 && !first.starts_with('0'))
        && groups.all(|group| group.len() == 3 && is_digits(group))
}

/// Whether `cell` is like `3.56938E+14`: spreadsheets save numbers of twelve digits or more in this form, without their last digits.
pub fn is_rounded(cell: &str) -> bool {
    let has_lost_digits = |number: Number<'_>| {
        let exponent = number.exponent.and_then(|text| text.parse::<usize>().ok());
        exponent.is_some_and(|exponent| exponent >= 11 && number.fraction.map_or(0, str::len) < exponent)
    };
    cell.contains("E+")
        && [Decimal::Point, Decimal::Comma]
            .into_iter()
            .filter_map(|decimal| Number::parse(cell.trim(), decimal))
            .any(has_lost_digits)
}
