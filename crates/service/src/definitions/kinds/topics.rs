//! The kinds of definitions that determine how the cluster stores, indexes and delivers topics.

use banyan_core::command::{
    ChangeGroup, ChangeHistory, ChangeSync, ChangeView, Condition, PolicyScope, SetDefaults, SetKeep, SetPresence,
    SetQuota, SyncChange, ViewChange,
};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicName;

use super::{Description, Extent, Stage, WithTenant, about};
use crate::definitions::spelling;

pub(super) const DEFAULTS: Description = Description {
    deletion: |_, root| {
        let topic = TopicName::parse(root).ok()?;
        Some(SetDefaults { topic, defaults: None }.into())
    },
    misspellings: |state, root| state.defaults().get(root).map(|_| spelling::of_root(root)),
    warnings: |_, _, _| None,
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
    misspellings: |state, root| state.definitions().quotas.get(root).map(|_| spelling::of_root(root)),
    warnings: |_, _, _| None,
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
    misspellings: |state, name| Some(spelling::of_history(&state.histories().named(name)?.definition)),
    warnings: |_, _, _| None,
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
    misspellings: |state, root| {
        let database = state.databases().get(&TopicName::parse(root).ok()?)?;
        Some(spelling::of_database(root, &database.settings))
    },
    warnings: |_, _, _| None,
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
    misspellings: |state, name| {
        let view: serde_json::Value = serde_json::from_slice(&state.catalog().get(name)?.latest().text).ok()?;
        Some(spelling::of_selection(view["filter"].as_str()))
    },
    warnings: |_, _, _| None,
    // The rows of the tenant disappear with its values.
    with_tenant: None,
};

pub(super) const POLICIES: Description = Description {
    deletion: |_, scope| {
        let scope = scope.to_owned();
        Some(ChangeGroup::SetPolicy { scope, policy: None }.into())
    },
    misspellings: |state, scope| {
        let scope = PolicyScope::of(scope);
        let mut policies = state.policies_named(scope.name);
        let (_, policy) = policies.find(|(own, _)| own.filter == scope.filter)?;
        Some(spelling::of_policy(scope, policy))
    },
    warnings: |_, _, _| None,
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
    misspellings: |state, _| Some(spelling::of_presence(state.presence()?)),
    warnings: |state, accounts, _| Some(about("topic", accounts.of_template(state.presence()?.topic.as_str()))),
    // The removal deletes the presence topics of the tenant instead.
    with_tenant: None,
};

pub(super) const KEEPS: Description = Description {
    deletion: |_, name| {
        let name = name.to_owned();
        Some(SetKeep { name, rule: None }.into())
    },
    misspellings: |state, name| Some(spelling::of_keep_rule(&state.definitions().keeps.table.get(name)?.rule)),
    warnings: |state, accounts, name| {
        let rule = &state.definitions().keeps.table.get(name)?.rule;
        let mut warnings = Vec::new();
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
