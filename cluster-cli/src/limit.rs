//! Options that set a limit, or remove it with `none`.

use std::num::NonZeroU64;

use banyan_settings::parse_bytes;

/// `None` removes a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limit(pub(crate) Option<NonZeroU64>);

impl Limit {
    fn parse(text: &str, number: Option<u64>, example: &str) -> Result<Self, String> {
        match number.and_then(NonZeroU64::new) {
            None if text != "none" => Err(format!("write {example}, at least 1; or none")),
            limit => Ok(Self(limit)),
        }
    }
}

/// A count.
pub(crate) fn number(text: &str) -> Result<Limit, String> {
    Limit::parse(text, text.parse().ok(), "a whole number")
}

/// A count a second.
pub(crate) fn rate(text: &str) -> Result<Limit, String> {
    Limit::parse(
        text,
        text.trim_end_matches("/s").parse().ok(),
        "a whole number a second such as 10/s",
    )
}

/// A size a second.
pub(crate) fn size_rate(text: &str) -> Result<Limit, String> {
    Limit::parse(
        text,
        parse_bytes(text.trim_end_matches("/s")),
        "a size a second such as 64K/s",
    )
}

/// A size.
pub(crate) fn size(text: &str) -> Result<Limit, String> {
    Limit::parse(text, parse_bytes(text), "a size such as 1G")
}
