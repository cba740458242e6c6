//! The topic of a copy: literal levels, levels of the message's topic, and the placeholders of access rules.

use crate::security::{Placeholder, Subject};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter, TopicName, TopicNameError};

/// A topic in which `%1`, `%2`, …, `%t`, `%u`, `%c` and `%{NAME}` each stand for whole levels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicTemplate(TopicName);

/// Why a text is no template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// It is no topic.
    #[error(transparent)]
    Topic(#[from] TopicNameError),
    /// This level has a `%`, but is no placeholder.
    #[error("`{0}` is no placeholder; write a whole level as %1 to %32, %t, %u, %c or %{{NAME}}")]
    Level(String),
}

enum Level<'a> {
    Literal(&'a str),
    /// The level of the message's topic with this index, from 0.
    Of(usize),
    Topic,
    Client(Placeholder<'a>),
}

impl<'a> Level<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let number = text.strip_prefix('%').and_then(|digits| digits.parse::<usize>().ok());
        match (text, number) {
            _ if !text.contains('%') => Some(Self::Literal(text)),
            ("%t", _) => Some(Self::Topic),
            (_, Some(number @ 1..=32)) => Some(Self::Of(number - 1)),
            _ => Placeholder::parse(text).map(Self::Client),
        }
    }
}

impl TopicTemplate {
    /// # Errors
    /// `text` is no topic, or a level has a `%` without being a placeholder.
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        let topic = TopicName::parse(text)?;
        match text.split(LEVEL_SEPARATOR).find(|level| Level::parse(level).is_none()) {
            Some(level) => Err(TemplateError::Level(level.to_owned())),
            None => Ok(Self(topic)),
        }
    }

    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    fn levels(&self) -> impl Iterator<Item = Level<'_>> {
        self.0.levels().filter_map(Level::parse)
    }

    /// The placeholders that differ by client.
    pub fn placeholders(&self) -> impl Iterator<Item = Placeholder<'_>> {
        self.levels().filter_map(|level| match level {
            Level::Client(placeholder) => Some(placeholder),
            _ => None,
        })
    }

    /// The number of levels that a message's topic must have.
    #[must_use]
    pub fn levels_min(&self) -> usize {
        let of_level = |level| match level {
            Level::Of(index) => index + 1,
            _ => 1,
        };
        self.levels().map(of_level).max().unwrap_or(1)
    }

    /// The topic for a message of `topic` from `subject`; `None` if a level has no usable value. Only a literal first level can begin
    /// with `$`, because the publisher chooses the others.
    #[must_use]
    pub fn fill(&self, topic: &TopicName, subject: &Subject) -> Option<TopicName> {
        let mut text = String::with_capacity(self.0.len() + topic.len());
        for level in self.levels() {
            text.push_str(match level {
                Level::Literal(literal) => literal,
                Level::Of(index) => topic.levels().nth(index)?,
                Level::Topic => topic.as_str(),
                Level::Client(placeholder) => subject.value(placeholder)?,
            });
            text.push(LEVEL_SEPARATOR);
        }
        text.pop();
        let filled = TopicName::from_utf8(text.into()).ok();
        filled.filter(|filled| !filled.is_reserved() || self.0.is_reserved())
    }

    /// Whether different topics of `filter` can have the same copy.
    #[must_use]
    pub fn is_shared_within(&self, filter: &TopicFilter) -> bool {
        let is_used = |at| {
            self.levels()
                .any(|level| matches!(level, Level::Of(index) if index == at))
        };
        let mut levels = filter.as_str().split(LEVEL_SEPARATOR).enumerate();
        !self.levels().any(|level| matches!(level, Level::Topic))
            && levels.any(|(at, level)| level == "#" || level == "+" && !is_used(at))
    }

    /// A filter that matches the copies of all topics of `originals`.
    pub(super) fn copies_of(&self, originals: &TopicFilter) -> Option<TopicFilter> {
        let known = Vec::from_iter(originals.as_str().split(LEVEL_SEPARATOR));
        let mut levels = Vec::new();
        for level in self.levels() {
            match level {
                Level::Literal(literal) => levels.push(literal),
                Level::Of(index) => levels.push(known.get(index).copied().filter(|level| *level != "#").unwrap_or("+")),
                Level::Topic => levels.extend(&known),
                Level::Client(_) => levels.push("+"),
            }
            if levels.last() == Some(&"#") {
                break;
            }
        }
        TopicFilter::parse(&levels.join("/")).ok()
    }

    /// The filter of the topics whose copy is `copy` for some client; `None` if there are none.
    pub(super) fn originals_of(&self, copy: &TopicName) -> Option<TopicFilter> {
        let of_copy = Vec::from_iter(copy.levels());
        let whole_count = self.levels().filter(|level| matches!(level, Level::Topic)).count();
        let spare = of_copy.len().checked_sub(self.levels().count() - whole_count)?;
        // The number of levels of the original, if the template contains all of them.
        let length = spare.checked_div(whole_count);
        if length.map_or(spare != 0, |length| {
            length < self.levels_min() || length * whole_count != spare
        }) {
            return None;
        }
        let mut original = vec!["+"; length.unwrap_or_else(|| self.levels_min())];
        let mut rest = of_copy.into_iter();
        for level in self.levels() {
            let indexes = match level {
                Level::Of(index) => index..index + 1,
                Level::Topic => 0..original.len(),
                Level::Literal(_) | Level::Client(_) => {
                    let text = rest.next()?;
                    if matches!(level, Level::Literal(literal) if literal != text) {
                        return None;
                    }
                    continue;
                }
            };
            for index in indexes {
                let text = rest.next()?;
                if !["+", text].contains(&std::mem::replace(&mut original[index], text)) {
                    return None;
                }
            }
        }
        original.extend(length.is_none().then_some("#"));
        TopicFilter::parse(&original.join("/")).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_filled_or_the_copy_has_no_topic() {
        let subject = Subject {
            user: Some("ann".to_owned()),
            client_id: None,
            attributes: [("plant", "north"), ("wild", "a/b")]
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
        };
        for (template, topic, expected) in [
            ("devices/%u/%{plant}/%2", "v1/me", Some("devices/ann/north/me")),
            ("$births/%t", "a//b", Some("$births/a//b")),
            ("x/%2/y", "a/", Some("x//y")),
            ("x/%3", "a/b", None),
            ("x/%c", "a", None),
            ("x/%{wild}", "a", None),
            ("%2/x", "a/$SYS", None),
            ("%2", "a/", None),
        ] {
            let filled = TopicTemplate::parse(template)
                .unwrap()
                .fill(&topic.parse().unwrap(), &subject);
            assert_eq!(filled.as_ref().map(TopicName::as_str), expected, "{template}");
        }
        for wrong in ["a%1", "%0", "%33", "%x", "%{}", "100%", "a/+", ""] {
            assert!(TopicTemplate::parse(wrong).is_err(), "{wrong}");
        }
    }
}
