//! Access rules below the level [`HAS_EXPLICIT_RULES`](crate::feature::HAS_EXPLICIT_RULES).
//!
//! There, `allow read` also permits joining groups, and `\` has no meaning. The entry that raises the level stores the rules that
//! [`converted`] returns. Until then, a node converts the stored rules whenever it compiles them.

use super::pattern::LITERAL;
use super::{Action, Effect, FilterPattern, Rule};
use crate::topic::LEVEL_SEPARATOR;

/// The rules that permit from that level on what `rules` permit below it.
pub(crate) fn converted<'a>(rules: impl IntoIterator<Item = &'a Rule>) -> Vec<Rule> {
    let mut rules = Vec::from_iter(rules.into_iter().cloned());
    let denials = rules
        .iter()
        .filter_map(|rule| rule.filter_of(Effect::Deny, Action::Join));
    let denials = Vec::from_iter(denials.cloned());
    for rule in &mut rules {
        let Rule::Topics { actions, filter, .. } = rule else {
            continue;
        };
        // Only an `allow` can name `read`.
        if actions.contains(Action::Read) && !denials.iter().any(|denial| denial.covers(filter)) {
            *actions = actions.with(Action::Join.into());
        }
        if let Some(doubled) = with_doubled_marks(filter) {
            *filter = doubled;
        }
    }
    rules
}

/// Removes the right to join from the `allow` rules, which nodes below that level cannot read. Their readers can join anyway.
pub(crate) fn lower(rules: &mut Vec<Rule>) {
    rules.retain_mut(|rule| match rule {
        Rule::Topics {
            effect: Effect::Allow,
            actions,
            ..
        } => {
            *actions = actions.without(Action::Join.into());
            !actions.is_empty()
        }
        _ => true,
    });
}

/// `filter` as the raise writes it. `None` if no level begins with [`LITERAL`], or if the filter would become too long.
#[must_use]
pub fn with_doubled_marks(filter: &FilterPattern) -> Option<FilterPattern> {
    if !filter.has_literals() {
        return None;
    }
    let text = filter.to_string();
    let levels = text
        .split(LEVEL_SEPARATOR)
        .map(|level| match level.starts_with(LITERAL) {
            true => format!("{LITERAL}{level}"),
            false => level.to_owned(),
        });
    FilterPattern::parse(&Vec::from_iter(levels).join("/")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(texts: &[&str]) -> Vec<Rule> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn readers_keep_joining_unless_that_is_denied() {
        let former = [
            "allow read,write a/#",
            "allow put b",
            "allow read c/%u/x",
            "deny join c/%u/#",
            "deny join a/private",
            r"deny put \a/b\c",
            "allow monitor",
        ];
        let mut expected = former;
        expected[0] = "allow read,join,write a/#";
        expected[5] = r"deny put \\a/b\c";
        assert_eq!(converted(&rules(&former)), rules(&expected));
    }

    #[test]
    fn a_lower_level_gets_no_allowed_join() {
        let mut lowered = rules(&["allow read,join a", "allow join b", "deny join a"]);
        lower(&mut lowered);
        assert_eq!(lowered, rules(&["allow read a", "deny join a"]));
    }
}
