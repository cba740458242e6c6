//! The values that a changed or deleted rule has left: it has written them, and no current rule would.

use super::{KeepRule, KeepRules, KeptAs, TopicTemplate};
use crate::security::{is_covered, meet};
use crate::topic::{TopicFilter, TopicName};

/// The settings of a former rule that determine the topics of its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormerRule {
    /// The topics of its messages.
    pub filter: TopicFilter,
    /// Exceptions from `filter`.
    pub skip: Vec<TopicFilter>,
    /// The topic of a copy.
    pub to: Option<TopicTemplate>,
    /// Its values up to this revision have no [mark](crate::keyspace::TopicRecord::is_kept).
    pub unmarked_through: u64,
}

/// Whether a rule with these settings writes `topic` for some message.
fn writes(filter: &TopicFilter, skip: &[TopicFilter], to: Option<&TopicTemplate>, topic: &TopicName) -> bool {
    match to.map(|to| to.originals_of(topic)) {
        None => filter.matches(topic) && !skip.iter().any(|skip| skip.matches(topic)),
        Some(originals) => {
            let originals = originals.and_then(|originals| match originals.has_leading_wildcard() {
                // The template does not use the first level, so that may begin with `$`.
                true => {
                    let root = filter.as_str().split('/').next().filter(|root| *root != "#");
                    let text = format!("{}{}", root.unwrap_or("+"), &originals.as_str()[1..]);
                    meet(&TopicFilter::parse(&text).ok()?, filter)
                }
                false => meet(&originals, filter),
            });
            originals.is_some_and(|originals| !is_covered(&originals, skip))
        }
    }
}

fn storing(rules: &KeepRules) -> impl Iterator<Item = &KeepRule> {
    rules.0.values().filter(|rule| rule.form != KeptAs::Event)
}

impl FormerRule {
    /// Filters that match all values that it has left. A successor that only skips more narrows them to those topics.
    #[must_use]
    pub fn candidates(&self, rules: &KeepRules) -> Vec<TopicFilter> {
        let successor = storing(rules)
            .filter(|rule| rule.to == self.to && is_covered(&self.filter, std::slice::from_ref(&rule.filter)))
            .min_by_key(|rule| rule.skip.len());
        let mut originals = match successor {
            Some(rule) => Vec::from_iter(rule.skip.iter().filter_map(|skip| meet(skip, &self.filter))),
            None => vec![self.filter.clone()],
        };
        originals.retain(|originals| !is_covered(originals, &self.skip));
        match &self.to {
            Some(to) => originals.iter().filter_map(|filter| to.copies_of(filter)).collect(),
            None => originals,
        }
    }

    /// Whether it would have written `topic`, and none of `rules` would.
    #[must_use]
    pub fn has_abandoned(&self, rules: &KeepRules, topic: &TopicName) -> bool {
        writes(&self.filter, &self.skip, self.to.as_ref(), topic)
            && !storing(rules).any(|rule| writes(&rule.filter, &rule.skip, rule.to.as_ref(), topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_traced_back_to_its_originals() {
        for (filter, skip, to, copy, is_written) in [
            ("z/+", "z/b", "y/%2", "y/a", true),
            ("z/+", "z/b", "y/%2", "y/b", false),
            ("z/+", "z/b", "y/%2", "x/a", false),
            ("z/+", "z/b", "y/%2", "y/a/b", false),
            ("$z/+", "$z/b", "y/%2", "y/a", true),
            ("z/#", "z/+/set", "c/%t/%u", "c/z/a/get/ann", true),
            ("z/#", "z/+/set", "c/%t/%u", "c/z/a/set/ann", false),
            ("z/#", "z/b", "c/%2/%t", "c/a/z/other", false),
            ("z/+/+", "z/1/#", "y/%3", "y/shared", true),
        ] {
            let (to, copy) = (TopicTemplate::parse(to).unwrap(), copy.parse().unwrap());
            let (filter, skip) = (filter.parse().unwrap(), [skip.parse().unwrap()]);
            assert_eq!(writes(&filter, &skip, Some(&to), &copy), is_written, "{copy}");
            assert!(!is_written || to.copies_of(&filter).unwrap().matches(&copy), "{copy}");
        }
    }
}
