//! The misspelled filters and topics in each kind of definition.
//!
//! A handler refuses a definition with a [certain](Misspelling::is_certain) mistake, and one that is stored nevertheless raises an alarm.
//! The other findings are warnings. All three call the same function of this module.

use banyan_api::alert::AlertSettings;
use banyan_api::link::LinkSettings;
use banyan_api::sink::SinkSettings;
use banyan_api::source::SourceSettings;
use banyan_core::command::{GroupPolicy, HistoryDefinition, PolicyScope, Presence};
use banyan_core::keep::KeepRule;
use banyan_core::security::is_covered;
use banyan_core::security::warnings::{Misspelling, of_filter, of_name, of_subtree, of_template};
use banyan_core::sync::DatabaseSettings;
use banyan_core::tenant::Qualified;
use banyan_core::topic::{TopicFilter, TopicName};

/// For defaults and quotas, whose name is the `root` of a subtree.
#[must_use]
pub fn of_root(root: &str) -> Vec<Misspelling> {
    Vec::from_iter(of_subtree(root))
}

/// For views and sync jobs, which have only a `filter`.
#[must_use]
pub fn of_selection(filter: Option<&str>) -> Vec<Misspelling> {
    in_filters("filter", filter)
}

/// For a history.
#[must_use]
pub fn of_history(history: &HistoryDefinition) -> Vec<Misspelling> {
    in_filter_and_skip(&history.filter, &history.skip)
}

/// For the synced database at `root`.
#[must_use]
pub fn of_database(root: &str, settings: &DatabaseSettings) -> Vec<Misspelling> {
    let skip = settings.skip.iter().map(TopicFilter::as_str);
    [of_root(root), in_filters("skip", skip)].concat()
}

/// For the policy of the groups in `scope`.
#[must_use]
pub fn of_policy(scope: PolicyScope<'_>, policy: &GroupPolicy) -> Vec<Misspelling> {
    let Qualified { tenant, name } = Qualified::of(scope.name);
    let mut texts = Vec::new();
    if name.contains('*') {
        texts.push(format!(
            "`{name}` is taken literally: the name of a group has no wildcards."
        ));
    }
    texts.extend(tenant.and_then(of_name));
    texts.extend(of_name(name));
    let mut found = Vec::from_iter(texts.into_iter().map(Misspelling::certain));
    found.extend(scope.filter.and_then(of_filter));
    found.extend(in_subtree(
        "dead_letters",
        policy.dead_letters.as_ref().map(TopicName::as_str),
    ));
    found
}

/// For presence.
#[must_use]
pub fn of_presence(presence: &Presence) -> Vec<Misspelling> {
    in_member("topic", of_template(presence.topic.as_str()))
}

/// For a keep rule.
#[must_use]
pub fn of_keep_rule(rule: &KeepRule) -> Vec<Misspelling> {
    let in_copies = rule.to.as_ref().and_then(|to| of_template(to.as_str()));
    [in_filter_and_skip(&rule.filter, &rule.skip), in_member("to", in_copies)].concat()
}

/// For a sink.
#[must_use]
pub fn of_sink(sink: &SinkSettings) -> Vec<Misspelling> {
    let mut found = in_filters("filters", sink.filters.iter().map(String::as_str));
    found.extend(in_subtree("dead_letters", sink.dead_letters.as_deref()));
    found.extend(sink.mqtt.iter().flat_map(in_link));
    found
}

/// For a source.
#[must_use]
pub fn of_source(source: &SourceSettings) -> Vec<Misspelling> {
    let filters = source.filters.iter().map(String::as_str);
    [in_filters("filters", filters), in_link(&source.mqtt)].concat()
}

/// For an alert.
#[must_use]
pub fn of_alert(alert: &AlertSettings) -> Vec<Misspelling> {
    let in_topic = in_subtree("topic", alert.topic.as_deref());
    [in_filters("filter", [alert.filter.as_str()]), in_topic].concat()
}

fn in_link(link: &LinkSettings) -> Vec<Misspelling> {
    in_subtree(
        "mqtt",
        link.prefix.as_deref().map(|prefix| prefix.trim_end_matches('/')),
    )
}

fn in_filter_and_skip(filter: &TopicFilter, skip: &[TopicFilter]) -> Vec<Misspelling> {
    let mut found = in_filters("filter", [filter.as_str()]);
    found.extend(in_filters("skip", skip.iter().map(TopicFilter::as_str)));
    if is_covered(filter, skip) {
        found.push(Misspelling::certain(format!(
            "skip: no topic of `{filter}` is left. Skip fewer topics."
        )));
    }
    found
}

fn in_filters<'a>(member: &str, filters: impl IntoIterator<Item = &'a str>) -> Vec<Misspelling> {
    in_member(member, filters.into_iter().filter_map(of_filter))
}

fn in_subtree(member: &str, root: Option<&str>) -> Vec<Misspelling> {
    in_member(member, root.and_then(of_subtree))
}

/// Puts the name of the `member` in front of the texts.
fn in_member(member: &str, found: impl IntoIterator<Item = Misspelling>) -> Vec<Misspelling> {
    let subject = format!("{member}:");
    found.into_iter().map(|found| found.about(&subject)).collect()
}
