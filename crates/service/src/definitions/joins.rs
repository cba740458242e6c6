//! Keeps a change of a role, or of the roles of a user, from stopping workers by accident.
//!
//! `read` is not enough to join a group. A role that is written without `join` therefore removes its users from their groups, although it
//! still lets them read. Only `deny join` shows that this is meant.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::command::SecurityChange;
use banyan_core::security::{
    Action, Credential, Directory, EVERYONE, Effect, FilterPattern, Rights, Rule, Subject, is_covered, meet,
};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_core::topic::{SharedFilter, TopicFilter};

use crate::clients::sessions::Inspector;

/// The reason to refuse `change` of `directory`: the workers of a group in `sessions` would lose the right to join.
pub async fn refusal(
    inspector: &Inspector,
    sessions: &StateSnapshot,
    directory: &Directory,
    change: &SecurityChange,
) -> Option<String> {
    let (changed, after) = match change {
        SecurityChange::PutRole { name, rules, .. } => {
            directory.role(name)?.rules.iter().find(|rule| !rules.contains(rule))?;
            (
                Changed::Role(Arc::clone(name)),
                directory.clone().with_role(name, rules.clone()),
            )
        }
        SecurityChange::PutUser { name, user, .. } => {
            directory
                .user(name)?
                .roles
                .iter()
                .find(|role| !user.roles.contains(*role))?;
            (
                Changed::User(Arc::clone(name)),
                directory.clone().with_roles_of(name, user),
            )
        }
        _ => return None,
    };
    let before = directory.clone();
    let change = Change { changed, before, after };
    inspector.run(sessions, move |state| change.refusal(state)).await
}

/// The warning that a role with `rules` has lost the right to join that it had with the `former` ones. Its workers may only be away.
#[must_use]
pub fn warning(former: &[Rule], rules: &[Rule]) -> Option<String> {
    let names = |action, filter| patterns(rules, Effect::Allow, action).any(|own| own == filter);
    let has_denial = patterns(rules, Effect::Deny, Action::Join).next().is_some();
    let lost = patterns(former, Effect::Allow, Action::Join)
        .filter(|filter| names(Action::Read, *filter) && !names(Action::Join, *filter) && !has_denial);
    let lines = Vec::from_iter(lost.map(|filter| format!("`allow join {filter}`"))).join(" and ");
    (!lines.is_empty())
        .then(|| format!("The role loses the right to join groups. If workers have this role, add {lines}."))
}

fn patterns(rules: &[Rule], effect: Effect, action: Action) -> impl Iterator<Item = &FilterPattern> {
    rules.iter().filter_map(move |rule| rule.filter_of(effect, action))
}

/// The name of what is changed.
enum Changed {
    Role(Arc<str>),
    User(Arc<str>),
}

struct Change {
    changed: Changed,
    before: Directory,
    after: Directory,
}

impl Change {
    fn refusal(&self, state: &StateSnapshot) -> Option<String> {
        for group in state.groups_after(None) {
            let mut examined = BTreeSet::new();
            for session in group.client_ids().filter_map(|id| state.session(id)) {
                let credential = session.credential.as_ref();
                if matches!(&self.changed, Changed::User(name) if credential.is_none_or(|own| own.user != *name)) {
                    continue;
                }
                let client_id = Qualified::of_bytes(&session.client_id).name;
                // The rights of a member depend on its identifier only if its credential prescribes that.
                let is_named = credential.is_some_and(|credential| self.before.names_client(credential, client_id));
                if examined.insert((credential.cloned(), is_named.then(|| client_id.to_owned())))
                    && let Some(refusal) = self.refusal_for_member(group.filter(), credential, client_id)
                {
                    return Some(refusal);
                }
            }
            if group.client_ids().next().is_none()
                && let Some(refusal) = self.refusal_for_absent_workers(group.filter())
            {
                return Some(refusal);
            }
        }
        None
    }

    fn refusal_for_member(
        &self,
        group: &SharedFilter,
        credential: Option<&Credential>,
        client_id: &str,
    ) -> Option<String> {
        let filter = group.filter();
        let may = |directory: &Directory, action| {
            let rights = directory.rights(credential, client_id);
            rights.is_some_and(|rights: Rights| rights.permit_all(action, filter))
        };
        if !may(&self.before, Action::Join) || !may(&self.after, Action::Read) || may(&self.after, Action::Join) {
            return None;
        }
        let subject = self.before.subject(credential, client_id);
        // The filter of one of the member's rules about joining, as its role spells it, that matches a topic of the group.
        let written = |directory: &Directory, effect| {
            let names = credential.and_then(|own| directory.roles_of(own)).unwrap_or_default();
            let names = names.iter().map(AsRef::as_ref).chain([EVERYONE]);
            let roles = names.filter_map(|name| directory.role(name));
            let mut patterns = roles.flat_map(|role| patterns(&role.rules, effect, Action::Join));
            let is_about_group = |own: TopicFilter| meet(&own, filter).is_some();
            let pattern = patterns.find(|pattern| pattern.fill(&subject, effect).is_some_and(is_about_group));
            pattern.map(ToString::to_string)
        };
        if written(&self.after, Effect::Deny).is_some() {
            return None;
        }
        let line = written(&self.before, Effect::Allow).unwrap_or_else(|| filter.to_string());
        let user = subject.user.as_deref().unwrap_or("a client without credentials");
        let problem = format!(
            "{user} is a member of the group {}, and would have to leave it",
            group.group()
        );
        Some(self.advice(&problem, &line))
    }

    /// A group without members does not know its workers. So any role that has let some user join it may be theirs.
    fn refusal_for_absent_workers(&self, group: &SharedFilter) -> Option<String> {
        let Changed::Role(name) = &self.changed else {
            return None;
        };
        let (before, after) = (&self.before.role(name)?.rules, &self.after.role(name)?.rules);
        // The topics that a pattern has for any user.
        let widest = |pattern: &FilterPattern| pattern.fill(&Subject::default(), Effect::Deny);
        let covers = |pattern: &&FilterPattern| is_covered(group.filter(), widest(pattern).as_slice());
        let allowing = |rules, action| patterns(rules, Effect::Allow, action).find(covers);
        let mut denied = patterns(after, Effect::Deny, Action::Join).filter_map(widest);
        let line = allowing(before, Action::Join)?;
        allowing(after, Action::Read)?;
        if allowing(after, Action::Join).is_some() || denied.any(|own| meet(&own, group.filter()).is_some()) {
            return None;
        }
        let problem = format!(
            "the group {} waits for its workers, and those with this role could not return",
            group.group()
        );
        Some(self.advice(&problem, &line.to_string()))
    }

    /// `line` is the filter of the rule that is missing.
    fn advice(&self, problem: &str, line: &str) -> String {
        let (member, addition) = match self.changed {
            Changed::Role(_) => ("rules", "the rule"),
            Changed::User(_) => ("roles", "a role with"),
        };
        format!(
            "{member}: {problem}, because `read` does not permit joining. Add {addition} `allow join {line}`. To keep such clients \
             out of the group, use `deny join {line}` instead."
        )
    }
}
