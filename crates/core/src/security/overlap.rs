//! What two topic filters have in common: again one topic filter, or nothing.

use std::collections::BTreeSet;

use crate::topic::{FilterTrie, LEVEL_SEPARATOR, TopicFilter};

/// The filter of the topics that both `a` and `b` match; `None` if there are none.
#[must_use]
pub fn meet(a: &TopicFilter, b: &TopicFilter) -> Option<TopicFilter> {
    if a.has_leading_wildcard() && b.is_reserved() || b.has_leading_wildcard() && a.is_reserved() {
        return None; // [MQTT-4.7.2-1]
    }
    let mut of_a = a.as_str().split(LEVEL_SEPARATOR);
    let mut of_b = b.as_str().split(LEVEL_SEPARATOR);
    let mut common = Vec::new();
    loop {
        match (of_a.next(), of_b.next()) {
            // `a/#` also matches `a` (§4.7.1.2).
            (None, None | Some("#")) | (Some("#"), None) => break,
            (Some("#"), Some(level)) => {
                common.push(level);
                common.extend(of_b);
                break;
            }
            (Some(level), Some("#")) => {
                common.push(level);
                common.extend(of_a);
                break;
            }
            (Some("+"), Some(level)) | (Some(level), Some("+")) => common.push(level),
            (Some(of_a), Some(of_b)) if of_a == of_b => common.push(of_a),
            _ => return None,
        }
    }
    // The result can be invalid only if no topic matches it: `+` and `/#` have the empty topic in common.
    TopicFilter::parse(&common.join("/")).ok()
}

/// Whether one of `filters` matches every topic that `filter` matches.
#[must_use]
pub fn is_covered(filter: &TopicFilter, filters: &[TopicFilter]) -> bool {
    filters.iter().any(|wide| meet(wide, filter).as_ref() == Some(filter))
}

/// Whether [`is_covered`] is true for each of `narrow`, at a cost that grows with the sum of both numbers.
#[must_use]
pub fn are_covered(narrow: &[TopicFilter], filters: &[TopicFilter]) -> bool {
    if narrow == filters {
        return true;
    }
    let mut trie = FilterTrie::new();
    for filter in filters {
        trie.insert(filter, (), ());
    }
    narrow
        .iter()
        .all(|filter| trie.any_covering(filter, &mut |(), ()| true))
}

/// Removes the filters whose topics another one matches too.
pub(super) fn without_covered(filters: impl IntoIterator<Item = TopicFilter>) -> Vec<TopicFilter> {
    let mut trie = FilterTrie::new();
    let mut distinct = BTreeSet::new();
    for filter in filters {
        trie.insert(&filter, filter.clone(), ());
        distinct.insert(filter);
    }
    distinct.retain(|filter| !trie.any_covering(filter, &mut |wide, ()| wide != filter));
    distinct.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::topic::testing::{filter_text, naive_matches, topic_text};

    fn filter(text: &str) -> TopicFilter {
        TopicFilter::parse(text).unwrap()
    }

    #[test]
    fn examples() {
        for (a, b, common) in [
            ("#", "a/b", Some("a/b")),
            ("a/#", "a", Some("a")),
            ("a/#", "+/b/#", Some("a/b/#")),
            ("a/+", "+/b", Some("a/b")),
            ("a/+/c", "a/b/#", Some("a/b/c")),
            ("a/b", "a/c", None),
            ("a/+", "a", None),
            ("#", "$SYS/#", None),
            ("+/x", "$a/x", None),
            ("$a/#", "$a/+", Some("$a/+")),
            ("+", "/#", None),
        ] {
            let common = common.map(filter);
            assert_eq!(meet(&filter(a), &filter(b)), common, "{a} and {b}");
            assert_eq!(meet(&filter(b), &filter(a)), common, "{b} and {a}");
        }
    }

    #[test]
    fn a_filter_is_covered_by_wider_ones() {
        let wide = [filter("a/+"), filter("b/#")];
        for (text, expected) in [
            ("a/+", true),
            ("a/x", true),
            ("b", true),
            ("a/#", false),
            ("#", false),
            ("c", false),
        ] {
            assert_eq!(is_covered(&filter(text), &wide), expected, "{text}");
            assert_eq!(are_covered(&[filter(text)], &wide), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn common_topics_are_those_that_both_match(a in filter_text(), b in filter_text(), topic in topic_text()) {
            let common = meet(&filter(&a), &filter(&b));
            let matches = common.is_some_and(|common| naive_matches(common.as_str(), &topic));
            prop_assert_eq!(matches, naive_matches(&a, &topic) && naive_matches(&b, &topic));
        }

        #[test]
        fn covered_filters_are_not_needed(texts in prop::collection::vec(filter_text(), 0..6), topic in topic_text()) {
            let matches = texts.iter().any(|text| naive_matches(text, &topic));
            let kept = without_covered(texts.iter().map(|text| filter(text)));
            prop_assert_eq!(kept.iter().any(|filter| naive_matches(filter.as_str(), &topic)), matches);
            let narrower = |a: &TopicFilter, b: &TopicFilter| a != b && meet(a, b).as_ref() == Some(a);
            prop_assert!(!kept.iter().any(|a| kept.iter().any(|b| narrower(a, b))), "{:?}", kept);
        }
    }
}
