//! Renames topics on their way between two brokers.

use banyan_api::link::LinkSettings;
use banyan_core::topic::{SubscriptionFilter, TopicFilter, TopicName};

/// The settings `strip` and `prefix`, without a last `/`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Renaming {
    strip: Option<String>,
    prefix: Option<String>,
}

impl Renaming {
    /// # Errors
    /// One of them is no topic.
    pub(crate) fn of(settings: &LinkSettings) -> Result<Self, String> {
        let levels = |name, given: &Option<String>| {
            let text = given.as_deref().map(|text| text.strip_suffix('/').unwrap_or(text));
            let topic = text.map(TopicName::parse).transpose();
            topic
                .map(|topic| topic.map(|topic| topic.to_string()))
                .map_err(|error| format!("{name}: {error}"))
        };
        Ok(Self {
            strip: levels("strip", &settings.strip)?,
            prefix: levels("prefix", &settings.prefix)?,
        })
    }

    /// The levels of `text` after `strip`: `Some(None)` if there are none, and `None` if it does not begin so.
    #[expect(clippy::option_option, reason = "an empty level is not the same as none")]
    fn stripped<'a>(&self, text: &'a str) -> Option<Option<&'a str>> {
        match self.strip.as_deref().map(|strip| text.strip_prefix(strip)) {
            None => Some(Some(text)),
            Some(Some("")) => Some(None),
            Some(rest) => rest?.strip_prefix('/').map(Some),
        }
    }

    /// The topic or filter `text` at the other side. It is empty if nothing is left.
    pub(crate) fn rename(&self, text: &str) -> String {
        match (&self.prefix, self.stripped(text).unwrap_or(Some(text))) {
            (Some(prefix), Some(rest)) => [prefix, "/", rest].concat(),
            (Some(prefix), None) => prefix.clone(),
            (None, rest) => rest.unwrap_or_default().to_owned(),
        }
    }

    /// The filters of a link at the side that receives its messages.
    ///
    /// # Errors
    /// One is invalid, or does not begin with `strip`.
    pub(crate) fn filters(&self, texts: &[String]) -> Result<Vec<TopicFilter>, String> {
        let rename = |text: &String| {
            let filter = SubscriptionFilter::parse(text).map_err(|error| format!("filters: {error}"))?;
            let text = filter.filter().as_str();
            self.stripped(text).ok_or_else(|| {
                format!("strip: `{text}` does not begin with these levels; write levels that all filters begin with")
            })?;
            TopicFilter::parse(&self.rename(text))
                .map_err(|error| format!("strip and prefix leave no valid topics of `{text}`: {error}"))
        };
        texts.iter().map(rename).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_levels_are_replaced() {
        for (strip, prefix, topic, expected) in [
            (None, Some("site/7/"), "a/b", "site/7/a/b"),
            (Some("a"), None, "a/b", "b"),
            (Some("a"), None, "a//b", "/b"),
            (Some("a"), Some("x"), "a", "x"),
            (Some("a"), Some("x"), "a/", "x/"),
            (Some("a"), Some("x"), "ab/c", "x/ab/c"),
            (Some("a"), None, "a", ""),
        ] {
            let settings = LinkSettings {
                strip: strip.map(str::to_owned),
                prefix: prefix.map(str::to_owned),
                ..LinkSettings::default()
            };
            assert_eq!(Renaming::of(&settings).unwrap().rename(topic), expected, "{topic}");
        }
    }
}
