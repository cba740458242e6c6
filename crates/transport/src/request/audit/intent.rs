//! The changes that an operation asks for, in words.

use std::fmt::Display;

use banyan_api::alert::AlertSettings;
use banyan_api::job::JobSettings;
use banyan_api::sink::Route;
use banyan_core::command::{
    ChangeGroup, ChangeJob, ChangeSync, JobChange, Operation, PolicyScope, SecurityChange, Step, SyncChange,
    TenantChange, ViewChange,
};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::keep::TopicTemplate;
use banyan_core::security::{Bounds, Tenancy};
use banyan_core::state::{Outcome, StepResult};
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicFilter;
use banyan_service::jobs::sinks::SinkDefinition;
use banyan_service::jobs::sources::SourceDefinition;

use super::End;

/// One change.
pub(super) struct Intent {
    /// The message of the line if it takes effect.
    pub(super) message: &'static str,
    pub(super) text: String,
    pub(super) filter: Option<String>,
    /// In a transaction: whether it is in the branch `then`, and its index there.
    step: Option<(bool, usize)>,
}

impl Intent {
    pub(super) const fn new(message: &'static str, text: String) -> Self {
        Self {
            message,
            text,
            filter: None,
            step: None,
        }
    }

    fn with_filter(mut self, filter: &TopicFilter) -> Self {
        self.filter = Some(filter.to_string());
        self
    }

    /// `None` if it is in the branch that has not run.
    pub(super) fn end_of(&self, mut outcome: &Outcome) -> Option<End> {
        if let (Outcome::Transacted(transacted), Some((is_then, index))) = (outcome, self.step) {
            match transacted
                .results
                .get(index)
                .filter(|_| transacted.succeeded == is_then)?
            {
                StepResult::Written(of_step) => outcome = of_step,
                _ => return None,
            }
        }
        Some(match *outcome {
            Outcome::Applied { revision, .. }
            | Outcome::Deleted { revision }
            | Outcome::Unchanged { revision }
            | Outcome::DefaultsChanged { revision }
            | Outcome::SecurityChanged { revision, .. } => End::done(Some(revision)),
            Outcome::DeletedMany { revision, count, .. } => End::Done {
                revision: Some(revision),
                counts: format!(": {count} deleted"),
            },
            Outcome::Reverted(counts) => End::Done {
                revision: Some(counts.revision),
                counts: format!(": {} written, {} deleted", counts.written, counts.deleted),
            },
            Outcome::SessionChanged | Outcome::Done | Outcome::Retried { .. } => End::done(None),
            _ => End::Failed,
        })
    }
}

/// The changes in `operation` that have an audit line.
pub(super) fn of(operation: &Operation) -> Vec<Intent> {
    let setting = |text| Intent::new("settings changed", text);
    vec![match operation {
        Operation::Transaction(transaction) => {
            let branches = [(true, &transaction.then), (false, &transaction.otherwise)];
            return branches
                .into_iter()
                .flat_map(|(is_then, steps)| of_branch(is_then, steps))
                .collect();
        }
        Operation::DeleteFilter(delete) => {
            Intent::new("topics deleted", format!("delete of {}", delete.filter)).with_filter(&delete.filter)
        }
        Operation::Revert(revert) => {
            Intent::new("topics reverted", format!("revert of {}", revert.filter)).with_filter(&revert.filter)
        }
        Operation::Kick(kick) => {
            let text = format!("session {} ended", Qualified::of_bytes(&kick.client_id));
            Intent::new("sessions ended", text)
        }
        Operation::Security(security) => Intent::new("security changed", of_security(&security.change)),
        Operation::SetDefaults(set) => setting(match set.defaults {
            Some(defaults) => format!("defaults of {} set: expiry_s {}", set.topic, or_none(defaults.expiry_s)),
            None => format!("defaults of {} deleted", set.topic),
        }),
        Operation::SetQuota(set) => setting(match set.quota {
            Some(quota) => format!(
                "quota of {} set: bytes {}, topics {}",
                set.topic,
                or_none(quota.bytes),
                or_none(quota.topics)
            ),
            None => format!("quota of {} deleted", set.topic),
        }),
        Operation::SetKeep(set) => match &set.rule {
            Some(rule) => setting(format!(
                "keep rule {} set: skip {}, to {}, as {:?}, expiry_s {}{}{}",
                set.name,
                list(&rule.skip),
                or_none(rule.to.as_ref().map(TopicTemplate::as_str)),
                rule.form,
                or_none(rule.expiry_s),
                if rule.follows_deletes { ", follows deletes" } else { "" },
                if rule.stores_in_place() && !rule.withholds {
                    ", replays"
                } else {
                    ""
                }
            ))
            .with_filter(&rule.filter),
            None => setting(format!("keep rule {} deleted", set.name)),
        },
        Operation::Withdraw(withdraw) => Intent::new(
            "leftovers deleted",
            format!("up to {} values of a former keep rule deleted", withdraw.values.len()),
        ),
        Operation::ChangeView(view) => setting(match view.change {
            ViewChange::Delete => format!("view {} deleted", view.name),
            _ => format!("view {} set", view.name),
        }),
        Operation::ChangeHistory(history) => match &history.definition {
            Some(definition) => setting(format!(
                "history {} set: skip {}, keep_s {}, keep_changes {}, keep_bytes {}",
                history.name,
                list(&definition.skip),
                or_none(definition.keep_s),
                or_none(definition.keep_changes),
                definition.keep_bytes
            ))
            .with_filter(&definition.filter),
            None => setting(format!("history {} deleted", history.name)),
        },
        Operation::EraseHistory(erase) => {
            Intent::new("earlier values erased", format!("earlier values of {} erased", erase.0)).with_filter(&erase.0)
        }
        Operation::SetPresence(set) => setting(match &set.0 {
            Some(presence) => format!("presence set: topic {}, keep_s {}", presence.topic, presence.keep_s),
            None => "presence switched off".to_owned(),
        }),
        Operation::ChangeGroup(change) => match &**change {
            ChangeGroup::SetPolicy { scope, policy: None } => {
                setting(format!("policy of group {} deleted", PolicyScope::of(scope)))
            }
            ChangeGroup::SetPolicy {
                scope,
                policy: Some(policy),
            } => setting(format!(
                "policy of group {} set: key_levels {}, ack_timeout_s {}, max_deliveries {}, dead_letters {}{}",
                PolicyScope::of(scope),
                or_none(policy.key_levels),
                or_none(policy.ack_timeout_s),
                or_none(policy.max_deliveries),
                or_none(policy.dead_letters.as_ref()),
                if policy.is_shared { ", shared" } else { "" },
            )),
            ChangeGroup::Skip { filter, position } => {
                let text = format!("message {position} of group {} skipped", Qualified::of(filter.group()));
                Intent::new("message skipped", text).with_filter(filter.filter())
            }
        },
        Operation::RetryLetters(retry) => {
            let (kind, name) = match &retry.owner {
                LetterOwner::Group(name) => ("group", Qualified::of(name)),
                LetterOwner::Sink(name) => ("sink", Qualified::of(name)),
            };
            Intent::new(
                "dead letters retried",
                format!("{} dead letters of {kind} {name} sent again", retry.topics.len()),
            )
        }
        Operation::ChangeSource(source) => return Vec::from_iter(of_source(&source.0).map(setting)),
        Operation::ChangeAlert(alert) => return Vec::from_iter(of_alert(&alert.job).map(setting)),
        Operation::ChangeSink(sink) => return Vec::from_iter(of_sink(&sink.job).map(setting)),
        Operation::Sync(sync) => return Vec::from_iter(of_sync(sync).map(setting)),
        _ => return Vec::new(),
    }]
}

fn of_branch(is_then: bool, steps: &[Step]) -> impl Iterator<Item = Intent> {
    steps.iter().enumerate().flat_map(move |(index, step)| {
        let intents = match step {
            Step::Write(write) => of(write),
            _ => Vec::new(),
        };
        let step = Some((is_then, index));
        intents.into_iter().map(move |intent| Intent { step, ..intent })
    })
}

fn of_sync(ChangeSync { topic, change }: &ChangeSync) -> Option<String> {
    Some(match change {
        SyncChange::PutDatabase { settings, .. } => format!(
            "database {topic} set: skip {}, pace_s {}, keep_deletions_s {}, shared_local {}",
            list(settings.skip.iter()),
            settings.pace_s,
            settings.keep_deletions_s,
            settings.shares_locals
        ),
        SyncChange::DropDatabase {
            deletes_topics: true, ..
        } => format!("database {topic} deleted with its topics"),
        SyncChange::DropDatabase { .. } => format!("database {topic} deleted"),
        SyncChange::Job(job) => match &job.change {
            JobChange::Put {
                definition,
                is_paused,
                starts_over,
                ..
            } => {
                let settings = serde_json::from_slice::<JobSettings>(definition).ok();
                let route = through_proxy(settings.as_ref().is_some_and(|settings| settings.proxy));
                let remote = or_none(settings.map(|settings| settings.remote));
                format!(
                    "job {} set: database {topic}, remote {remote}{route}, paused {is_paused}, from_start {starts_over}",
                    job.name
                )
            }
            JobChange::Delete => format!("job {} deleted", job.name),
            JobChange::Assign(_) | JobChange::Report(..) => return None,
        },
        _ => return None,
    })
}

const fn through_proxy(is_named: bool) -> &'static str {
    if is_named { ", through a proxy" } else { "" }
}

fn of_sink(ChangeJob { name, change, .. }: &ChangeJob) -> Option<String> {
    Some(match change {
        JobChange::Put {
            definition,
            is_paused,
            starts_over,
            ..
        } => {
            let SinkDefinition {
                settings, skip, route, ..
            } = serde_json::from_slice(definition).unwrap_or_default();
            format!(
                "sink {name} set: filters {}, to {}, table {}, skip_refused {}, paused {is_paused}, from_start {starts_over}, skip {}{}",
                list(&settings.filters),
                settings.to,
                or_none(settings.table),
                settings.skip_refused,
                or_none(skip),
                through_proxy(route == Some(Route::Proxy))
            )
        }
        JobChange::Delete => format!("sink {name} deleted"),
        JobChange::Assign(_) | JobChange::Report(..) => return None,
    })
}

fn of_source(ChangeJob { name, change, .. }: &ChangeJob) -> Option<String> {
    Some(match change {
        JobChange::Put {
            definition, is_paused, ..
        } => {
            let SourceDefinition { settings, .. } = serde_json::from_slice(definition).unwrap_or_default();
            format!(
                "source {name} set: filters {}, from {}, strip {}, prefix {}, paused {is_paused}",
                list(&settings.filters),
                settings.from,
                or_none(settings.mqtt.strip),
                or_none(settings.mqtt.prefix),
            )
        }
        JobChange::Delete => format!("source {name} deleted"),
        JobChange::Assign(_) | JobChange::Report(..) => return None,
    })
}

fn of_alert(ChangeJob { name, change, .. }: &ChangeJob) -> Option<String> {
    Some(match change {
        JobChange::Put { definition, .. } => {
            let alert: AlertSettings = serde_json::from_slice(definition).unwrap_or_default();
            format!(
                "alert {name} set: filter {}, where {}, for {} s, until {}, select {}, topic {}",
                alert.filter,
                alert.condition,
                alert.for_s,
                or_none(alert.until),
                list(&alert.select),
                or_none(alert.topic),
            )
        }
        JobChange::Delete => format!("alert {name} deleted"),
        JobChange::Assign(_) | JobChange::Report(..) => return None,
    })
}

fn of_security(change: &SecurityChange) -> String {
    match change {
        SecurityChange::SetMode(mode) => format!("mode {}", mode.name()),
        SecurityChange::PutUser {
            name,
            user,
            keeps_password,
        } => format!(
            "user {} set: roles {}, password {}, certificate {}, disabled {}, attributes {}, {}",
            Qualified {
                tenant: user.tenant.as_deref(),
                name
            },
            list(&user.roles),
            match (keeps_password, &user.password) {
                (true, _) => "kept",
                (false, Some(_)) => "set",
                (false, None) => "none",
            },
            user.certificate,
            user.disabled,
            list(user.attributes.iter().map(|(name, value)| format!("{name}={value}"))),
            of_bounds(&user.bounds)
        ),
        SecurityChange::SetPassword { name, .. } => format!("password of {name} set"),
        SecurityChange::DeleteUser(name) => format!("user {name} deleted"),
        SecurityChange::PutRole { name, rules, limits } => {
            let limits = limits.map(|limits| {
                let texts = limits.named().map(|(name, limit)| format!("{name} {}", or_none(limit)));
                format!(
                    "limits: {}",
                    Vec::from_iter(texts.into_iter().take(limits.stored_count())).join(", ")
                )
            });
            let parts = limits.into_iter().chain(rules.iter().map(ToString::to_string));
            format!("role {name} set: {}", Vec::from_iter(parts).join("; "))
        }
        SecurityChange::DeleteRole(name) => format!("role {name} deleted"),
        SecurityChange::AddToken { id, token } => format!(
            "token {id} for {} created: {}; {}",
            token.user,
            of_bounds(&token.bounds),
            Vec::from_iter(token.rules.iter().map(ToString::to_string)).join("; ")
        ),
        SecurityChange::DeleteToken(id) => format!("token {id} deleted"),
        SecurityChange::PutIssuer {
            name,
            issuer,
            clears_denied,
            login_secret,
            login_default,
        } => format!(
            "issuer {name} set: {}{}{}, roles {}, claim_roles {}, not_before {}, deny {}{}",
            match (&issuer.login, &issuer.ca) {
                (Some(login), _) if login_secret.is_empty() => format!("logins at {}", login.url),
                (Some(login), _) => format!("logins at {} with a new secret", login.url),
                (None, Some(_)) => "a CA".to_owned(),
                (None, None) => issuer.issuer.clone(),
            },
            through_proxy(issuer.uses_proxy),
            login_default
                .map(|is| format!(", login_default {is}"))
                .unwrap_or_default(),
            list(&issuer.roles),
            list(&issuer.claim_roles),
            or_none(issuer.not_before_us),
            if issuer.denied.is_empty() && !clears_denied {
                "kept".to_owned()
            } else {
                list(&issuer.denied)
            },
            match &issuer.tenancy {
                Some(Tenancy::Fixed(tenant)) => format!(", tenant {tenant}"),
                Some(Tenancy::Claimed(path)) => format!(", tenant_from {path}"),
                None => String::new(),
            }
        ),
        SecurityChange::DeleteIssuer(name) => format!("issuer {name} deleted"),
        SecurityChange::Tenant(name, TenantChange::Suspend) => format!("tenant {name} suspended"),
        SecurityChange::Tenant(name, TenantChange::Resume) => format!("tenant {name} resumed"),
        SecurityChange::Tenant(name, TenantChange::Remove) => format!("users of tenant {name} deleted"),
        SecurityChange::UseTokens(ids) => format!("{} tokens used", ids.len()),
        SecurityChange::SetKeys { name, .. } => format!("keys of issuer {name} set"),
        SecurityChange::Rehash(users) => format!("{} hashes replaced", users.len()),
    }
}

fn of_bounds(bounds: &Bounds) -> String {
    let [client_ids, networks] =
        [&bounds.client_ids, &bounds.networks].map(|texts| texts.as_ref().map_or_else(|| "any".to_owned(), list));
    format!("client_ids {client_ids}, networks {networks}")
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let texts = Vec::from_iter(items.into_iter().map(|item| item.to_string()));
    or_none((!texts.is_empty()).then(|| texts.join(",")))
}

fn or_none(value: Option<impl Display>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}
