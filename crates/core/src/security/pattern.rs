//! Topic filters with placeholders, each for a whole level.
//!
//! A level that begins with `\` is *literal*: it stands for the rest of its text, even if that looks like a mistake or a placeholder.

use std::collections::BTreeMap;
use std::fmt;

use super::{Effect, RuleError, is_covered, is_name};
use crate::planted::{Bug, planted};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter};

/// The beginning of a literal level.
pub const LITERAL: char = '\\';

/// The values of placeholders for one client. A value that is missing fills no placeholder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subject {
    /// `%u`: the name of the user.
    pub user: Option<String>,
    /// `%c`: the client identifier, if the credentials prescribe it. Any other client could choose it freely.
    pub client_id: Option<String>,
    /// `%{NAME}`: the attributes of the user, or the claims of the JWT.
    pub attributes: BTreeMap<String, String>,
}

/// A topic filter in which `%u`, `%c` and `%{NAME}` stand for levels that differ by client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterPattern {
    /// As it is written, with its placeholders and each [`LITERAL`].
    filter: TopicFilter,
    has_placeholders: bool,
    has_literals: bool,
}

/// A level that a [`Subject`] fills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placeholder<'a> {
    /// `%u`
    User,
    /// `%c`
    ClientId,
    /// `%{NAME}`
    Attribute(&'a str),
}

impl FilterPattern {
    /// # Errors
    /// `text` is no topic filter, or a level contains a placeholder and other text.
    pub fn parse(text: &str) -> Result<Self, RuleError> {
        let filter = TopicFilter::parse(text)?;
        let (mut has_placeholders, mut has_literals) = (false, false);
        for level in text.split(LEVEL_SEPARATOR) {
            if level.starts_with(LITERAL) {
                has_literals = true;
            } else if Placeholder::parse(level).is_some() {
                has_placeholders = true;
            } else if ["%u", "%c", "%{"].iter().any(|begin| level.contains(begin)) {
                return Err(RuleError::Placeholder(level.to_owned()));
            }
        }
        Ok(Self {
            filter,
            has_placeholders,
            has_literals,
        })
    }

    /// Whether a level begins with [`LITERAL`].
    pub(crate) const fn has_literals(&self) -> bool {
        self.has_literals
    }

    /// Whether it matches all topics of `other`, for every client.
    pub(super) fn covers(&self, other: &Self) -> bool {
        is_covered(&other.filter, std::slice::from_ref(&self.filter))
    }

    /// Whether the filter differs by client.
    #[must_use]
    pub fn has_placeholders(&self) -> bool {
        self.has_placeholders
    }

    /// Its placeholders, in their order.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = Placeholder<'_>> {
        let text = if self.has_placeholders {
            self.filter.as_str()
        } else {
            ""
        };
        text.split(LEVEL_SEPARATOR).filter_map(Placeholder::parse)
    }

    /// The name in the first placeholder that never has a value, because no attribute can have that name.
    #[must_use]
    pub fn impossible_attribute(&self) -> Option<&str> {
        self.placeholders().find_map(|placeholder| match placeholder {
            Placeholder::Attribute(name) if !is_name(name) => Some(name),
            _ => None,
        })
    }

    /// The filter for `subject`. Without a usable value, an `allow` matches nothing, which is `None`, and a `deny` matches
    /// every value of that level.
    #[must_use]
    pub fn fill(&self, subject: &Subject, effect: Effect) -> Option<TopicFilter> {
        if !self.has_placeholders && !self.has_literals {
            return Some(self.filter.clone());
        }
        let fill = |subject: &Subject| {
            let mut levels = Vec::new();
            for level in self.filter.as_str().split(LEVEL_SEPARATOR) {
                levels.push(match Placeholder::parse(level) {
                    None => text_of(level),
                    Some(placeholder) => match (subject.value(placeholder), effect) {
                        (Some(value), _) => value,
                        (None, Effect::Deny) if !planted(Bug::P58) => "+",
                        (None, _) => return None,
                    },
                });
            }
            TopicFilter::parse(&levels.join("/")).ok()
        };
        match (fill(subject), effect) {
            // The value makes the filter too long, but `+` could match a shorter one.
            (None, Effect::Deny) => fill(&Subject::default()),
            (filled, _) => filled,
        }
    }
}

impl fmt::Display for FilterPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.fmt(f)
    }
}

impl Subject {
    /// A client that has a value for each placeholder of `rules`, which is the text of that placeholder.
    #[must_use]
    pub fn example_for<'a>(rules: impl Iterator<Item = &'a super::Rule>) -> Self {
        let patterns = rules.filter_map(|rule| match rule {
            super::Rule::Topics { filter, .. } => Some(filter),
            super::Rule::Cluster(_) => None,
        });
        let attributes = patterns
            .flat_map(FilterPattern::placeholders)
            .filter_map(|placeholder| match placeholder {
                Placeholder::Attribute(name) => Some((name.to_owned(), placeholder.to_string())),
                Placeholder::User | Placeholder::ClientId => None,
            });
        Self {
            user: Some(Placeholder::User.to_string()),
            client_id: Some(Placeholder::ClientId.to_string()),
            attributes: attributes.collect(),
        }
    }

    /// The value of `placeholder`, if it [can be a level](is_level).
    pub(crate) fn value(&self, placeholder: Placeholder<'_>) -> Option<&str> {
        let value = match placeholder {
            Placeholder::User => self.user.as_deref(),
            Placeholder::ClientId => self.client_id.as_deref(),
            Placeholder::Attribute(name) => self.attributes.get(name).map(String::as_str),
        };
        value.filter(|value| is_level(value))
    }
}

/// The level of a topic for which a `level` that is no placeholder stands.
pub(super) fn text_of(level: &str) -> &str {
    level.strip_prefix(LITERAL).unwrap_or(level)
}

/// Whether `value` can fill a placeholder: a value such as `+` would match the topics of all others.
pub(super) fn is_level(value: &str) -> bool {
    !value.is_empty() && !value.starts_with('$') && !value.contains(['/', '+', '#'])
}

impl fmt::Display for Placeholder<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User => f.write_str("%u"),
            Self::ClientId => f.write_str("%c"),
            Self::Attribute(name) => write!(f, "%{{{name}}}"),
        }
    }
}

impl<'a> Placeholder<'a> {
    pub(crate) fn parse(level: &'a str) -> Option<Self> {
        match level {
            "%u" => Some(Self::User),
            "%c" => Some(Self::ClientId),
            _ => {
                let name = level.strip_prefix("%{")?.strip_suffix('}')?;
                let is_name = !name.is_empty() && !name.contains(['{', '}']);
                is_name.then_some(Self::Attribute(name))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(pattern: &str, subject: &Subject, effect: Effect) -> Option<String> {
        let filled = FilterPattern::parse(pattern).unwrap().fill(subject, effect);
        filled.map(|filter| filter.as_str().to_owned())
    }

    #[test]
    fn placeholders_are_whole_levels() {
        let subject = Subject {
            user: Some("ann".to_owned()),
            client_id: Some("oven 7".to_owned()),
            attributes: BTreeMap::from([("plant".to_owned(), "north".to_owned())]),
        };
        for effect in [Effect::Allow, Effect::Deny] {
            let filled = fill("%{plant}/%u/%c/+/100%/#", &subject, effect);
            assert_eq!(filled.as_deref(), Some("north/ann/oven 7/+/100%/#"));
        }
        for wrong in ["a%u/b", "%{}", "%{a", "%u%c", "x/%{a}b"] {
            let level = wrong.trim_start_matches("x/").trim_end_matches("/b").to_owned();
            assert_eq!(FilterPattern::parse(wrong), Err(RuleError::Placeholder(level)));
        }
    }

    #[test]
    fn a_literal_level_stands_for_its_rest() {
        let filled = fill(r"\*/\%u/\\a/b\c/+", &Subject::default(), Effect::Allow);
        assert_eq!(filled.as_deref(), Some(r"*/%u/\a/b\c/+"));
    }

    /// A client whose name is a wildcard must not match the patterns of everybody (CVE-2017-7650).
    #[test]
    fn an_unusable_value_allows_nothing_and_denies_everything() {
        let names = ["", "+", "#", "a/b", "$SYS", "a#"].map(|name| Some(name.to_owned()));
        for user in names.into_iter().chain([None]) {
            let subject = Subject {
                user,
                ..Subject::default()
            };
            assert_eq!(fill("home/%u/#", &subject, Effect::Allow), None, "{subject:?}");
            assert_eq!(fill("home/%u/#", &subject, Effect::Deny).as_deref(), Some("home/+/#"));
        }
    }
}
