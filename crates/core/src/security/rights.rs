//! The rules of a client, and the decisions that follow from them.

use std::sync::Arc;

use super::overlap::{meet, without_covered};
use super::{Action, Actions, ClusterRight, ClusterRights, Effect, Rule, Subject};
use crate::topic::{FilterTrie, TopicFilter, TopicName};

/// The topics that `monitor` permits to read.
const STATUS_FILTER: &str = "$SYS/#";
const STATUS_ACTIONS: Actions = Actions::ALL.without(Actions::WRITE);

/// What a client may do: what every one of its sets of rules permits.
#[derive(Debug, Clone)]
pub struct Rights {
    /// The rules of the user's roles, or of anonymous clients.
    user: Arc<RuleSet>,
    /// The rules of the token, and of the tokens that it was created with.
    tokens: Vec<Arc<RuleSet>>,
}

/// Rules that are compiled for one subject, so that a decision costs a walk down the levels of the topic.
#[derive(Debug)]
pub struct RuleSet {
    cluster: ClusterRights,
    /// What may be read; no filter covers another.
    readable: Vec<TopicFilter>,
    /// The filters of the rules that allow to put or delete.
    writable: Vec<TopicFilter>,
    /// By the position of the rule.
    allowed: FilterTrie<usize, Actions>,
    denied: FilterTrie<usize, Actions>,
    /// The filters of `denied`.
    denials: Vec<(TopicFilter, Actions)>,
}

impl RuleSet {
    /// Compiles `rules` for `subject`. No rules permit nothing.
    #[must_use]
    pub fn new<'a>(rules: impl IntoIterator<Item = &'a Rule>, subject: &Subject) -> Self {
        let mut set = Self {
            cluster: ClusterRights::default(),
            readable: Vec::new(),
            writable: Vec::new(),
            allowed: FilterTrie::new(),
            denied: FilterTrie::new(),
            denials: Vec::new(),
        };
        for (position, rule) in rules.into_iter().enumerate() {
            match rule {
                Rule::Cluster(rights) => set.cluster = set.cluster.with(*rights),
                Rule::Topics {
                    effect,
                    actions,
                    filter,
                } => {
                    let Some(filter) = filter.fill(subject, *effect) else {
                        continue;
                    };
                    match effect {
                        Effect::Allow => set.allow(filter, position, *actions),
                        Effect::Deny => {
                            set.denied.insert(&filter, position, *actions);
                            set.denials.push((filter, *actions));
                        }
                    }
                }
            }
        }
        if set.cluster.include(ClusterRight::Monitor)
            && let Ok(filter) = TopicFilter::parse(STATUS_FILTER)
        {
            set.allow(filter, usize::MAX, STATUS_ACTIONS);
        }
        set.readable = without_covered(std::mem::take(&mut set.readable));
        set
    }

    fn allow(&mut self, filter: TopicFilter, position: usize, actions: Actions) {
        self.allowed.insert(&filter, position, actions);
        if actions.contains(Action::Put) || actions.contains(Action::Delete) {
            self.writable.push(filter.clone());
        }
        if actions.contains(Action::Read) {
            self.readable.push(filter);
        }
    }

    fn is_admin(&self) -> bool {
        self.cluster.include(ClusterRight::Admin)
    }

    /// The actions that are permitted with `topic`, and those that a `deny` names.
    fn decide(&self, topic: &TopicName) -> (Actions, Actions) {
        if self.is_admin() {
            return (Actions::ALL, Actions::default());
        }
        let (mut allowed, mut denied) = (Actions::default(), Actions::default());
        self.allowed
            .for_each_match(topic, &mut |_, actions| allowed = allowed.with(*actions));
        self.denied
            .for_each_match(topic, &mut |_, actions| denied = denied.with(*actions));
        (allowed.without(denied), denied)
    }

    fn permits_all(&self, action: Action, filter: &TopicFilter) -> bool {
        let is_denied =
            |(denied, actions): &(TopicFilter, Actions)| actions.contains(action) && meet(denied, filter).is_some();
        let mut concerns = |_: &usize, actions: &Actions| actions.contains(action);
        self.is_admin() || self.allowed.any_covering(filter, &mut concerns) && !self.denials.iter().any(is_denied)
    }

    fn readable(&self, filters: Vec<TopicFilter>) -> Vec<TopicFilter> {
        if self.is_admin() {
            return filters;
        }
        let common = |filter: &TopicFilter| {
            let filter = filter.clone();
            self.readable.iter().filter_map(move |readable| meet(&filter, readable))
        };
        without_covered(filters.iter().flat_map(common))
    }
}

impl Rights {
    /// The rights of a user, or of anonymous clients. With `tokens`, only what each of them permits too.
    #[must_use]
    pub fn new(user: Arc<RuleSet>, tokens: Vec<Arc<RuleSet>>) -> Self {
        Self { user, tokens }
    }

    fn sets(&self) -> impl Iterator<Item = &RuleSet> {
        std::iter::once(&self.user).chain(&self.tokens).map(AsRef::as_ref)
    }

    /// Whether the client has `right`.
    #[must_use]
    pub fn include(&self, right: ClusterRight) -> bool {
        self.sets().all(|set| set.cluster.include(right))
    }

    /// Whether the client may do `action` with `topic`.
    #[must_use]
    pub fn permit(&self, action: Action, topic: &TopicName) -> bool {
        self.actions(topic).contains(action)
    }

    /// What the client may do with `topic`.
    #[must_use]
    pub fn actions(&self, topic: &TopicName) -> Actions {
        self.decide(topic).0
    }

    /// What the client may do with `topic`, and what a `deny` of its roles or tokens names. Other actions only lack an `allow`.
    pub(crate) fn decide(&self, topic: &TopicName) -> (Actions, Actions) {
        let decisions = self.sets().map(|set| set.decide(topic));
        decisions.fold((Actions::ALL, Actions::default()), |all, one| {
            (all.0.and(one.0), all.1.with(one.1))
        })
    }

    /// Whether the client may do everything.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.sets().all(RuleSet::is_admin)
    }

    /// Whether the client may do `action` with every topic that matches `filter`. Several rules that only together permit
    /// it do not suffice.
    #[must_use]
    pub fn permit_all(&self, action: Action, filter: &TopicFilter) -> bool {
        self.sets().all(|set| set.permits_all(action, filter))
    }

    /// Whether rules allow the client to put or delete some topic of `filter`. Denials are not considered.
    #[must_use]
    pub fn allow_some_write(&self, filter: &TopicFilter) -> bool {
        let overlaps = |writable: &TopicFilter| meet(writable, filter).is_some();
        self.sets()
            .all(|set| set.is_admin() || set.writable.iter().any(overlaps))
    }

    /// What the client may read of `filter`: filters of which none covers another, though topics may match several.
    #[must_use]
    pub fn readable(&self, filter: &TopicFilter) -> Vec<TopicFilter> {
        self.sets()
            .fold(vec![filter.clone()], |filters, set| set.readable(filters))
    }
}

/// The rule that decides whether `subject` may do `action` with `topic`, for explanations; `None` if no rule is about it,
/// so that the answer is no.
#[must_use]
pub fn deciding_rule<'a>(
    rules: impl IntoIterator<Item = &'a Rule, IntoIter: Clone>,
    subject: &Subject,
    action: Action,
    topic: &TopicName,
) -> Option<&'a Rule> {
    let rules = rules.into_iter();
    let decides = |rule: &&Rule, wanted: Effect| match rule {
        Rule::Cluster(rights) => {
            let is_status = STATUS_ACTIONS.contains(action)
                && TopicFilter::parse(STATUS_FILTER).is_ok_and(|all| all.matches(topic));
            wanted == Effect::Allow && is_status && rights.include(ClusterRight::Monitor)
        }
        Rule::Topics {
            effect,
            actions,
            filter,
        } => {
            let matches = || {
                filter
                    .fill(subject, *effect)
                    .is_some_and(|filter| filter.matches(topic))
            };
            *effect == wanted && actions.contains(action) && matches()
        }
    };
    let is_admin = |rule: &&Rule| matches!(rule, Rule::Cluster(rights) if rights.include(ClusterRight::Admin));
    let first = |test: &dyn Fn(&&'a Rule) -> bool| rules.clone().find(test);
    first(&is_admin)
        .or_else(|| first(&|rule| decides(rule, Effect::Deny)))
        .or_else(|| first(&|rule| decides(rule, Effect::Allow)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::topic::testing::{filter_text, naive_matches, topic_text};

    fn rules(texts: &[&str]) -> Vec<Rule> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn rights(sets: &[&[&str]]) -> Rights {
        let mut sets = sets
            .iter()
            .map(|texts| Arc::new(RuleSet::new(&rules(texts), &Subject::default())));
        Rights::new(sets.next().unwrap(), sets.collect())
    }

    fn topic(text: &str) -> TopicName {
        TopicName::parse(text).unwrap()
    }

    fn readable(rights: &Rights, filter: &str) -> Vec<String> {
        let readable = rights.readable(&TopicFilter::parse(filter).unwrap());
        readable.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn no_rules_permit_nothing() {
        let none = rights(&[&[]]);
        assert!(!none.permit(Action::Read, &topic("a")) && !none.include(ClusterRight::Monitor));
        assert_eq!(readable(&none, "#"), [""; 0]);
        // Nor do they in a token of an administrator.
        assert!(!rights(&[&["allow admin"], &[]]).permit(Action::Put, &topic("a")));
    }

    #[test]
    fn a_denial_wins_except_over_an_administrator() {
        let texts = ["allow read,write plant/#", "deny put,delete plant/+/limits"];
        let plant = rights(&[&texts]);
        let limits = topic("plant/7/limits");
        assert_eq!(
            Action::ALL.map(|action| plant.permit(action, &limits)),
            [true, false, false, true, false]
        );
        assert!(plant.permit(Action::Put, &topic("plant")));
        let admin = rights(&[&[texts[0], texts[1], "allow admin"]]);
        assert!(admin.permit(Action::Put, &limits) && admin.permit(Action::Read, &topic("$SYS/uptime")));
    }

    #[test]
    fn a_token_has_at_most_the_rights_of_its_user() {
        let both = rights(&[
            &["allow read plant/#", "allow monitor"],
            &["allow read +/7/#", "allow admin"],
        ]);
        assert_eq!(readable(&both, "#"), ["plant/#"]);
        let narrow = rights(&[&["allow read plant/#"], &["allow read +/7/#"]]);
        assert_eq!(readable(&narrow, "#"), ["plant/7/#"]);
        assert!(both.include(ClusterRight::Monitor) && !both.include(ClusterRight::Operate));
    }

    #[test]
    fn a_filter_is_narrowed_to_what_is_readable() {
        let rights = rights(&[&["allow read a/#", "allow read a/b", "allow read +/x", "allow monitor"]]);
        assert_eq!(readable(&rights, "#"), ["+/x", "a/#"]);
        assert_eq!(readable(&rights, "a/b"), ["a/b"]);
        assert_eq!(readable(&rights, "c/+"), ["c/x"]);
        assert_eq!(readable(&rights, "$SYS/broker/#"), ["$SYS/broker/#"]);
        assert_eq!(readable(&rights, "c/d"), [""; 0]);
    }

    /// `+/#` must not pass where `#` does not (emqx/emqx#13024).
    #[test]
    fn a_whole_filter_needs_a_rule_that_covers_it() {
        let rights = rights(&[&["allow read,delete a/#", "deny delete a/+/limits"]]);
        let all = |action, filter| rights.permit_all(action, &TopicFilter::parse(filter).unwrap());
        for filter in ["#", "+/#", "+/b", "a/+/limits"] {
            assert!(!all(Action::Delete, filter), "{filter}");
        }
        assert!(all(Action::Delete, "a/b") && all(Action::Read, "a/#") && all(Action::Read, "a/+/limits"));
        assert!(!all(Action::Delete, "a/#") && !all(Action::Read, "#"));
    }

    fn rule() -> impl Strategy<Value = Rule> {
        let actions = prop::sample::select(vec![
            "read",
            "write",
            "put",
            "read,delete",
            "event",
            "put,delete",
            "join",
            "read,join",
        ]);
        let filter = prop_oneof![4 => filter_text(), 1 => Just("%u/#".to_owned()), 1 => Just("a/%c".to_owned())];
        let topics = (any::<bool>(), actions, filter).prop_map(|(denies, actions, filter)| {
            let effect = if denies && !actions.contains("read") {
                "deny"
            } else {
                "allow"
            };
            format!("{effect} {actions} {filter}").parse().unwrap()
        });
        prop_oneof![20 => topics, 1 => Just("allow monitor".parse().unwrap()), 1 => Just("allow admin".parse().unwrap())]
    }

    proptest! {
        /// Against the rules as written, one by one.
        #[test]
        fn decisions_follow_from_the_rules(
            user in prop::collection::vec(rule(), 0..8),
            token in prop::option::of(prop::collection::vec(rule(), 0..5)),
            topic in topic_text(),
            filter in filter_text(),
        ) {
            let subject = Subject { user: Some("a".to_owned()), ..Subject::default() };
            let sets: Vec<_> = std::iter::once(&user).chain(&token).collect();
            let mut compiled = sets.iter().map(|rules| Arc::new(RuleSet::new(rules.iter(), &subject)));
            let rights = Rights::new(compiled.next().unwrap(), compiled.collect());
            let name = TopicName::parse(&topic).unwrap();
            let asked = TopicFilter::parse(&filter).unwrap();
            for action in Action::ALL {
                let permits = |rules: &&Vec<Rule>| {
                    let rule = deciding_rule(*rules, &subject, action, &name);
                    rule.is_some_and(|rule| !rule.is_denial())
                };
                let permitted = sets.iter().all(permits);
                prop_assert_eq!(rights.permit(action, &name), permitted, "{:?}", action);
                if rights.permit_all(action, &asked) && naive_matches(&filter, &topic) {
                    prop_assert!(permitted);
                }
            }
            let readable = rights.readable(&asked);
            prop_assert_eq!(
                readable.iter().any(|filter| filter.matches(&name)),
                rights.permit(Action::Read, &name) && naive_matches(&filter, &topic)
            );
        }
    }
}
