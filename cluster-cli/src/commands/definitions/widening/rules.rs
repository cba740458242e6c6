//! Compares what two lists of rules permit.

use std::collections::BTreeMap;

use banyan_core::security::{Action, ClusterRight, ClusterRights, Effect, Rule, Subject, is_covered, meet};
use banyan_core::topic::TopicFilter;

/// Rules whose placeholders are filled as far as their values are known.
#[derive(Default)]
pub(super) struct Permitted {
    cluster: ClusterRights,
    allowed: BTreeMap<Action, Vec<TopicFilter>>,
    denied: BTreeMap<Action, Vec<TopicFilter>>,
}

impl Permitted {
    /// Without a `subject`, each placeholder stays a level that equals only itself.
    pub(super) fn new<'a>(rules: impl IntoIterator<Item = &'a Rule>, subject: Option<&Subject>) -> Self {
        let mut permitted = Self::default();
        for rule in rules {
            match rule {
                Rule::Cluster(rights) => permitted.cluster = permitted.cluster.with(*rights),
                Rule::Topics {
                    effect,
                    actions,
                    filter,
                } => {
                    let filled = match subject {
                        Some(subject) => filter.fill(subject, *effect),
                        None => TopicFilter::parse(&filter.to_string()).ok(),
                    };
                    let filters = match effect {
                        Effect::Allow => &mut permitted.allowed,
                        Effect::Deny => &mut permitted.denied,
                    };
                    for action in Action::ALL {
                        if actions.contains(action) {
                            filters.entry(action).or_default().extend(filled.clone());
                        }
                    }
                }
            }
        }
        permitted
    }

    pub(super) const fn is_admin(&self) -> bool {
        self.cluster.include(ClusterRight::Admin)
    }

    /// The rights over the cluster that `before` lacks.
    pub(super) fn cluster_gains(&self, before: &Self) -> Vec<String> {
        let is_gained = |right: &ClusterRight| self.cluster.include(*right) && !before.cluster.include(*right);
        let gained = ClusterRight::ALL.into_iter().filter(is_gained);
        let named = gained.filter(|right| !self.is_admin() || *right == ClusterRight::Admin);
        named.map(|right| format!("allows {right}")).collect()
    }

    /// Everything that `before` does not permit, for a client that has no further rules.
    pub(super) fn gains(&self, before: &Self) -> Vec<String> {
        self.gains_where(before, |action, lifted| {
            let mut allowed = self.allowed.get(&action).into_iter().flatten();
            allowed.any(|allowed| match meet(allowed, lifted) {
                Some(common) => !covers(&self.denied, action, &common),
                None => meet(&with_wildcards(allowed), &with_wildcards(lifted)).is_some(),
            })
        })
    }

    /// As [`gains`](Self::gains), for a client whose further rules may allow anything.
    pub(super) fn gains_beside_others(&self, before: &Self) -> Vec<String> {
        self.gains_where(before, |_, _| true)
    }

    /// `is_allowed` decides whether a topic of a lifted `deny` is allowed.
    fn gains_where(&self, before: &Self, is_allowed: impl Fn(Action, &TopicFilter) -> bool) -> Vec<String> {
        let mut gains = self.cluster_gains(before);
        if before.is_admin() || self.is_admin() {
            return gains;
        }
        let is_monitored = |action, filter: &TopicFilter| {
            let is_status = filter.as_str().split('/').next() == Some("$SYS");
            matches!(action, Action::Read | Action::Join) && is_status && before.cluster.include(ClusterRight::Monitor)
        };
        gains.extend(described("allows", &self.allowed, |action, filter| {
            !covers(&before.allowed, action, filter)
                && !covers(&self.denied, action, filter)
                && !is_monitored(action, filter)
        }));
        gains.extend(described("no longer denies", &before.denied, |action, filter| {
            !covers(&self.denied, action, filter) && is_allowed(action, filter)
        }));
        gains
    }
}

fn covers(filters: &BTreeMap<Action, Vec<TopicFilter>>, action: Action, filter: &TopicFilter) -> bool {
    let filters = filters.get(&action);
    filters.is_some_and(|filters| filters.contains(filter) || is_covered(filter, filters))
}

/// The filter of all topics that `filter` can match once its placeholders are filled.
fn with_wildcards(filter: &TopicFilter) -> TopicFilter {
    let levels = filter.as_str().split('/');
    let levels = Vec::from_iter(levels.map(|level| if level.starts_with('%') { "+" } else { level }));
    TopicFilter::parse(&levels.join("/")).unwrap_or_else(|_| filter.clone())
}

/// One text for each filter, with its selected actions as a rule spells them.
fn described(
    verb: &str,
    filters: &BTreeMap<Action, Vec<TopicFilter>>,
    is_selected: impl Fn(Action, &TopicFilter) -> bool,
) -> Vec<String> {
    let mut actions = BTreeMap::<&TopicFilter, Vec<&str>>::new();
    for (action, filters) in filters {
        for filter in filters.iter().filter(|filter| is_selected(*action, filter)) {
            actions.entry(filter).or_default().push(action.name());
        }
    }
    let texts = actions.into_iter().map(|(filter, mut names)| {
        names.dedup();
        format!(
            "{verb} {} {filter}",
            names.join(",").replace("put,delete,event", "write")
        )
    });
    texts.collect()
}
