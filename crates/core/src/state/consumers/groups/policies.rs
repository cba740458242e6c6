//! The policies of groups by their [scopes](PolicyScope), and the one that applies to a group.

use std::sync::Arc;

use crate::command::{GroupPolicy, PolicyScope};
use crate::security::is_covered;
use crate::state::DefinitionTable;
use crate::topic::{SharedFilter, TopicFilter};

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Policies(pub(super) DefinitionTable<Arc<GroupPolicy>>);

type Entry<'a> = (PolicyScope<'a>, &'a Arc<GroupPolicy>);

impl Policies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The policies for groups called `name`; the one without a filter first.
    pub(super) fn named<'a>(&'a self, name: &str) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        // `0` is the character after the slash.
        let with_filters = self.0.range(format!("{name}/")..format!("{name}0"));
        let all = self.0.get_key_value(name).into_iter().chain(with_filters);
        all.map(|(scope, policy)| (PolicyScope::of(scope), policy))
    }

    /// The policy with the narrowest filter that covers that of `group`, or else the one without a filter.
    pub(super) fn of_group(&self, group: &SharedFilter) -> Option<Entry<'_>> {
        let (mut best, mut best_filter) = (None, None);
        for entry @ (scope, _) in self.named(group.group()) {
            let filter = scope.filter.and_then(|text| TopicFilter::parse(text).ok());
            let is_better = filter.as_ref().is_none_or(|filter| {
                is_covered(group.filter(), std::slice::from_ref(filter))
                    && (best_filter.is_none() || is_covered(filter, best_filter.as_slice()))
            });
            if is_better {
                (best, best_filter) = (Some(entry), filter);
            }
        }
        best
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic::SubscriptionFilter;

    #[test]
    fn the_narrowest_scope_applies() {
        let scopes = ["g", "g/#", "g/a/#", "g/a/+/x", "g-2", "g0/a/#", "h/a/#"];
        let mut policies = Policies::default();
        for scope in scopes {
            policies.0.set(scope, Some(Arc::default())).unwrap();
        }
        for (group, expected) in [
            ("g/a/b/x", Some("g/a/+/x")),
            ("g/a/+/x", Some("g/a/+/x")),
            ("g/a/#", Some("g/a/#")),
            ("g/+/b", Some("g/#")),
            ("g/$SYS/a", Some("g")),
            ("h/#", None),
            ("i/a", None),
        ] {
            let Ok(SubscriptionFilter::Shared(filter)) = SubscriptionFilter::parse(&format!("$share/{group}")) else {
                panic!("{group}");
            };
            let scope = policies.of_group(&filter).map(|(scope, _)| scope.text());
            assert_eq!(scope.as_deref(), expected, "{group}");
        }
    }
}
