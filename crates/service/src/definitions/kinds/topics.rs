//! The kinds of definitions that determine how the cluster stores, indexes and delivers topics.

use banyan_core::command::{
    ChangeGroup, ChangeHistory, ChangeSync, ChangeView, Condition, PolicyScope, SetDefaults, SetKeep, SetPresence,
    SetQuota, SyncChange, ViewChange,
};
use banyan_core::security::warnings::{of_filter, of_name, of_subtree};
use banyan_core::security::{Mode, is_covered};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_core::topic::{TopicFilter, TopicName};

use super::{Description, Extent, Stage, WithTenant, about, about_filters, about_subtree};
use crate::jobs::meanings;

pub(super) const DEFAULTS: Description = Description {
    deletion: |_, root| {
        let topic = TopicName::parse(root).ok()?;
        Some(SetDefaults { topic, defaults: None }.into())
    },
    warnings: |state, _, root| {
        state.defaults().get(root)?;
        Some(Vec::from_iter(of_subtree(root)))
    },
    with_tenant: Some(WithTenant {
        stage: Stage::AfterValues(3),
        label: |root| format!("defaults {root}"),
        extent: subtree,
        advice_if_shared: None,
    }),
};

pub(super) const QUOTAS: Description = Description {
    deletion: |_, root| {
        let topic = TopicName::parse(root).ok()?;
        Some(SetQuota { topic, quota: None }.into())
    },
    warnings: |state, _, root| {
        state.definitions().quotas.get(root)?;
        Some(Vec::from_iter(of_subtree(root)))
    },
    with_tenant: Some(WithTenant {
        stage: Stage::AfterValues(2),
        label: |root| format!("quota {root}"),
        extent: subtree,
        advice_if_shared: None,
    }),
};

pub(super) const HISTORIES: Description = Description {
    deletion: |_, name| {
        let change = ChangeHistory {
            name: name.to_owned(),
            condition: Condition::None,
            definition: None,
        };
        Some(change.into())
    },
    warnings: |state, _, name| {
        let history = &state.histories().named(name)?.definition;
        Some(about_selection(&history.filter, &history.skip))
    },
    // The removal erases the earlier values of the tenant instead.
    with_tenant: None,
};

pub(super) const DATABASES: Description = Description {
    deletion: |state, root| {
        let topic = TopicName::parse(root).ok()?;
        let change = SyncChange::DropDatabase {
            instance: state.databases().get(&topic)?.instance,
            deletes_topics: false,
        };
        Some(ChangeSync { topic, change }.into())
    },
    warnings: |state, _, root| {
        let skip = &state.databases().get(&TopicName::parse(root).ok()?)?.settings.skip;
        let mut warnings = Vec::from_iter(of_subtree(root));
        warnings.extend(about_filters("skip", skip.iter().map(TopicFilter::as_str)));
        Some(warnings)
    },
    with_tenant: Some(WithTenant {
        stage: Stage::BeforeValues(5),
        label: |root| format!("database {root}"),
        extent: subtree,
        advice_if_shared: Some("Its clients get the names of the deleted documents."),
    }),
};

pub(super) const VIEWS: Description = Description {
    deletion: |_, name| {
        let change = ChangeView {
            name: name.to_owned(),
            condition: Condition::None,
            change: ViewChange::Delete,
        };
        Some(change.into())
    },
    warnings: |state, _, name| {
        let view: serde_json::Value = serde_json::from_slice(&state.catalog().get(name)?.latest().text).ok()?;
        Some(about_filters("filter", view["filter"].as_str()))
    },
    // The rows of the tenant disappear with its values.
    with_tenant: None,
};

pub(super) const POLICIES: Description = Description {
    deletion: |_, scope| {
        let scope = scope.to_owned();
        Some(ChangeGroup::SetPolicy { scope, policy: None }.into())
    },
    warnings: |state, _, scope| {
        let scope = PolicyScope::of(scope);
        let mut policies = state.policies_named(scope.name);
        let (_, policy) = policies.find(|(own, _)| own.filter == scope.filter)?;
        let Qualified { tenant, name } = Qualified::of(scope.name);
        let mut warnings = Vec::new();
        if name.contains('*') {
            warnings.push(format!(
                "`{name}` is taken literally: the name of a group has no wildcards."
            ));
        }
        warnings.extend(tenant.and_then(of_name));
        warnings.extend(of_name(name));
        warnings.extend(scope.filter.and_then(of_filter));
        warnings.extend(about_subtree(
            "dead_letters",
            policy.dead_letters.as_ref().map(TopicName::as_str),
        ));
        let is_enforced = state.directory().mode() == Mode::Enforce;
        warnings.extend(meanings::policy_warnings(scope, policy, is_enforced));
        Some(warnings)
    },
    with_tenant: Some(WithTenant {
        // A policy names the place of its dead letters, so it stays until they are deleted.
        stage: Stage::AfterValues(1),
        label: |scope| format!("policy of group {}", PolicyScope::of(scope)),
        extent: |_, scope| {
            let tenant = Qualified::of(PolicyScope::of(scope).name).tenant?;
            Some(Extent::Tenant(tenant.to_owned()))
        },
        advice_if_shared: None,
    }),
};

pub(super) const PRESENCE: Description = Description {
    deletion: |_, _| Some(SetPresence(None).into()),
    warnings: |state, accounts, _| Some(about("topic", accounts.of_template(state.presence()?.topic.as_str()))),
    // The removal deletes the presence topics of the tenant instead.
    with_tenant: None,
};

pub(super) const KEEPS: Description = Description {
    deletion: |_, name| {
        let name = name.to_owned();
        Some(SetKeep { name, rule: None }.into())
    },
    warnings: |state, accounts, name| {
        let rule = &state.definitions().keeps.table.get(name)?.rule;
        let mut warnings = about_selection(&rule.filter, &rule.skip);
        if let Some(to) = &rule.to {
            warnings.extend(about("to", accounts.of_template(to.as_str())));
            if rule.follows_deletes && to.is_shared_within(&rule.filter) {
                let text = "follow_deletes: several topics of the filter can have the same copy, and the deletion of any of them \
                            deletes it. To keep their copies apart, use each wildcard level in `to`";
                warnings.push(text.to_owned());
            }
        }
        Some(warnings)
    },
    // A rule writes only while clients publish.
    with_tenant: None,
};

/// The extent of a definition whose name is the root of a subtree.
fn subtree(_: &StateSnapshot, root: &str) -> Option<Extent> {
    TopicName::parse(root).ok().map(Extent::Subtree)
}

/// The warnings about the members `filter` and `skip`.
fn about_selection(filter: &TopicFilter, skip: &[TopicFilter]) -> Vec<String> {
    let mut warnings = about_filters("filter", [filter.as_str()]);
    warnings.extend(about_filters("skip", skip.iter().map(TopicFilter::as_str)));
    if is_covered(filter, skip) {
        warnings.push(format!("skip: no topic of `{filter}` is left."));
    }
    warnings
}
