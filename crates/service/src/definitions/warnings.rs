//! The warnings about definitions of all kinds. The answers to changes and the dry run both get them here.

use banyan_api::check::DefinitionWarning;
use banyan_api::link::LinkSettings;
use banyan_core::command::PolicyScope;
use banyan_core::security::warnings::{Accounts, of_filter, of_name, of_subtree};
use banyan_core::security::{Mode, is_covered};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::blocking;

use crate::jobs::JobKind;
use crate::jobs::alerts::{AlertKind, conflicts};
use crate::jobs::links::{LinkName, Links};
use crate::jobs::sinks::SinkKind;
use crate::jobs::sources::SourceKind;
use crate::jobs::{meanings, sync_jobs};

/// One definition, by its name.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the kinds of definitions")]
pub enum Defined<'a> {
    Defaults(&'a str),
    Quota(&'a str),
    History(&'a str),
    Database(&'a TopicName),
    View(&'a str),
    Policy(PolicyScope<'a>),
    Sink(&'a str),
    Presence,
    Keep(&'a str),
    Source(&'a str),
    Job(&'a str),
    Alert(&'a str),
    Role(&'a str),
    Issuer(&'a str),
    User(&'a str),
}

/// The warnings about one definition in `state`; none if it does not exist.
#[must_use]
pub fn of(state: &StateSnapshot, defined: Defined<'_>) -> Vec<String> {
    let may_read_all_users = matches!(defined, Defined::Role(_) | Defined::Presence | Defined::Keep(_));
    blocking::read(may_read_all_users, || {
        judge(state, &Accounts::new(state.directory()), defined).unwrap_or_default()
    })
}

/// The warnings about the `users`, and about all definitions of other kinds. Blocks.
#[must_use]
pub fn of_all<'a>(state: &'a StateSnapshot, users: impl Iterator<Item = &'a str>) -> Vec<DefinitionWarning> {
    let (all, mut defined) = (state.definitions(), Vec::new());
    defined.extend(all.defaults.keys().map(|root| Defined::Defaults(root)));
    defined.extend(all.quotas.keys().map(|root| Defined::Quota(root)));
    defined.extend(all.histories.iter().map(|history| Defined::History(&history.name)));
    defined.extend(all.databases.iter().map(|database| Defined::Database(&database.name)));
    defined.extend(all.catalog.keys().map(|name| Defined::View(name)));
    defined.extend(state.group_policies().map(|(scope, _)| Defined::Policy(scope)));
    defined.extend(all.sinks.keys().map(|name| Defined::Sink(name)));
    defined.push(Defined::Presence);
    defined.extend(all.keeps.table.keys().map(|name| Defined::Keep(name)));
    defined.extend(all.sources.keys().map(|name| Defined::Source(name)));
    defined.extend(all.jobs.keys().map(|name| Defined::Job(name)));
    defined.extend(AlertKind::select(all, None).map(|(name, _)| Defined::Alert(name)));
    defined.extend(all.directory.roles().keys().map(|name| Defined::Role(name)));
    defined.extend(all.directory.issuers().keys().map(|name| Defined::Issuer(name)));
    defined.extend(users.map(Defined::User));
    let accounts = Accounts::new(&all.directory);
    let of_one = |defined: Defined<'a>| {
        let texts = judge(state, &accounts, defined).unwrap_or_default();
        texts.into_iter().map(move |text| {
            let (kind, name) = defined.table_and_name();
            let kind = kind.to_owned();
            DefinitionWarning { kind, name, text }
        })
    };
    defined.into_iter().flat_map(of_one).collect()
}

impl Defined<'_> {
    /// As in a file of definitions.
    fn table_and_name(self) -> (&'static str, String) {
        let (table, name) = match self {
            Self::Defaults(root) => ("defaults", root),
            Self::Quota(root) => ("quotas", root),
            Self::History(name) => ("histories", name),
            Self::Database(root) => ("databases", root.as_str()),
            Self::View(name) => ("views", name),
            Self::Policy(scope) => {
                let Qualified { tenant, name } = Qualified::of(scope.name);
                let tenant = tenant.map(|tenant| format!("{tenant}+")).unwrap_or_default();
                return ("policies", tenant + &PolicyScope { name, ..scope }.text());
            }
            Self::Sink(name) => ("sinks", name),
            Self::Presence => ("presence", ""),
            Self::Keep(name) => ("keeps", name),
            Self::Source(name) => ("sources", name),
            Self::Job(name) => ("jobs", name),
            Self::Alert(name) => ("alerts", name),
            Self::Role(name) => ("roles", name),
            Self::Issuer(name) => ("issuers", name),
            Self::User(name) => ("users", name),
        };
        (table, name.to_owned())
    }
}

fn judge(state: &StateSnapshot, accounts: &Accounts<'_>, defined: Defined<'_>) -> Option<Vec<String>> {
    let (all, mut found) = (state.definitions(), Found::default());
    match defined {
        Defined::Defaults(root) => found.0.extend(all.defaults.get(root).and_then(|_| of_subtree(root))),
        Defined::Quota(root) => found.0.extend(all.quotas.get(root).and_then(|_| of_subtree(root))),
        Defined::History(name) => {
            let history = &all.histories.named(name)?.definition;
            found.selection(&history.filter, &history.skip);
        }
        Defined::Database(root) => {
            let skip = &all.databases.get(root)?.settings.skip;
            found.0.extend(of_subtree(root.as_str()));
            found.filters("skip", skip.iter().map(TopicFilter::as_str));
        }
        Defined::View(name) => {
            let view: serde_json::Value = serde_json::from_slice(&all.catalog.get(name)?.latest().text).ok()?;
            found.filters("filter", view["filter"].as_str());
        }
        Defined::Policy(scope) => {
            let mut policies = state.policies_named(scope.name);
            let (_, policy) = policies.find(|(own, _)| own.filter == scope.filter)?;
            let Qualified { tenant, name } = Qualified::of(scope.name);
            let has_wildcard = name.contains('*');
            found.0.extend(
                has_wildcard.then(|| format!("`{name}` is taken literally: the name of a group has no wildcards.")),
            );
            found.0.extend(tenant.into_iter().chain([name]).filter_map(of_name));
            found.0.extend(scope.filter.and_then(of_filter));
            found.subtree("dead_letters", policy.dead_letters.as_ref().map(TopicName::as_str));
            let is_enforced = all.directory.mode() == Mode::Enforce;
            found.0.extend(meanings::policy_warnings(scope, policy, is_enforced));
        }
        Defined::Sink(name) => {
            let row = all.sinks.get(name)?;
            let definition = SinkKind::definition(row).ok()?.effective(Some(row));
            let sink = definition.settings;
            found.0 = meanings::sink_warnings(&sink, definition.route);
            found.filters("filters", sink.filters.iter().map(String::as_str));
            found.subtree("dead_letters", sink.dead_letters.as_deref());
            if let Some(link) = &sink.mqtt {
                found.link(link);
                found.add("mqtt", Links::of(all).warnings(&LinkName::Sink(name.to_owned())));
            }
        }
        Defined::Presence => found.add("topic", accounts.of_template(state.presence()?.topic.as_str())),
        Defined::Keep(name) => {
            let rule = &all.keeps.table.get(name)?.rule;
            found.selection(&rule.filter, &rule.skip);
            found.add("to", rule.to.iter().flat_map(|to| accounts.of_template(to.as_str())));
            let is_shared = rule.to.as_ref().is_some_and(|to| to.is_shared_within(&rule.filter));
            let text = "several topics of the filter can have the same copy, and the deletion of any of them deletes it. To keep \
                        their copies apart, use each wildcard level in `to`";
            found.add(
                "follow_deletes",
                (rule.follows_deletes && is_shared).then(|| text.to_owned()),
            );
        }
        Defined::Source(name) => {
            let source = SourceKind::definition(all.sources.get(name)?).ok()?.settings;
            found.filters("filters", source.filters.iter().map(String::as_str));
            found.link(&source.mqtt);
            found.add("mqtt", Links::of(all).warnings(&LinkName::Source(name.to_owned())));
        }
        Defined::Job(name) => {
            let job = sync_jobs::describe(name, all.jobs.get(name)?).settings;
            found.filters("filter", job.filter.as_deref());
        }
        Defined::Alert(name) => {
            let row = all.alerts.get(name)?;
            let alert = AlertKind::definition(row).ok()?;
            found.filters("filter", [alert.filter.as_str()]);
            found.subtree("topic", alert.topic.as_deref());
            found.add("select", conflicts::disclosure(all, &alert, &row.input.place));
        }
        Defined::Role(name) => found.0 = accounts.of_role(name, all.directory.role(name)?),
        Defined::Issuer(name) => found.0 = accounts.of_issuer(all.directory.issuer(name)?),
        Defined::User(name) => found.0 = accounts.of_user(name, all.directory.user(name)?),
    }
    Some(found.0)
}

/// The warnings about one definition.
#[derive(Default)]
struct Found(Vec<String>);

impl Found {
    fn add(&mut self, member: &str, texts: impl IntoIterator<Item = String>) {
        self.0.extend(texts.into_iter().map(|text| format!("{member}: {text}")));
    }

    fn filters<'a>(&mut self, member: &str, filters: impl IntoIterator<Item = &'a str>) {
        self.add(member, filters.into_iter().filter_map(of_filter));
    }

    fn subtree(&mut self, member: &str, root: Option<&str>) {
        self.add(member, root.and_then(of_subtree));
    }

    fn selection(&mut self, filter: &TopicFilter, skip: &[TopicFilter]) {
        self.filters("filter", [filter.as_str()]);
        self.filters("skip", skip.iter().map(TopicFilter::as_str));
        let leaves_none = is_covered(filter, skip);
        self.add("skip", leaves_none.then(|| format!("no topic of `{filter}` is left.")));
    }

    fn link(&mut self, link: &LinkSettings) {
        let prefix = link.prefix.as_deref();
        self.subtree("mqtt", prefix.map(|prefix| prefix.trim_end_matches('/')));
    }
}
