//! Keeps a change of a role from stopping workers by accident.
//!
//! `read` is not enough to join a group. A role that is written without `join` therefore removes its users from their groups, although it
//! still lets them read. Only `deny join` shows that this is meant.

use std::collections::BTreeSet;

use banyan_api::security::LOST_JOIN;
use banyan_core::security::{Action, Directory, Effect, Rights, Rule, Subject, meet};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicFilter;

use crate::clients::sessions::Inspector;

/// The reason to refuse `rules` for the role `name` of `directory`: a member of a group in `sessions` would lose the right to join.
pub async fn refusal(
    inspector: &Inspector,
    sessions: &StateSnapshot,
    directory: &Directory,
    name: &str,
    rules: &[Rule],
) -> Option<String> {
    let former = &directory.role(name)?.rules;
    if former.iter().all(|rule| rules.contains(rule)) {
        return None;
    }
    let change = RoleChange {
        name: name.to_owned(),
        before: directory.clone(),
        after: directory.clone().with_role(name, rules.to_vec()),
    };
    inspector.run(sessions, move |state| change.refusal(state)).await
}

/// The warning that a role with `rules` has lost the right to join that it had with the `former` ones. Its workers may only be away.
#[must_use]
pub fn warning(former: &[Rule], rules: &[Rule]) -> Option<String> {
    let names = |effect, action, filter| rules.iter().any(|rule| rule.filter_of(effect, action) == Some(filter));
    let has_denial = rules
        .iter()
        .any(|rule| rule.filter_of(Effect::Deny, Action::Join).is_some());
    let joined = former
        .iter()
        .filter_map(|rule| rule.filter_of(Effect::Allow, Action::Join));
    let lost = joined.filter(|filter| {
        names(Effect::Allow, Action::Read, *filter) && !names(Effect::Allow, Action::Join, *filter) && !has_denial
    });
    let lines = Vec::from_iter(lost.map(|filter| format!("`allow join {filter}`")));
    (!lines.is_empty()).then(|| format!("{LOST_JOIN} If workers have this role, add {}.", lines.join(" and ")))
}

struct RoleChange {
    name: String,
    before: Directory,
    after: Directory,
}

impl RoleChange {
    fn refusal(&self, state: &StateSnapshot) -> Option<String> {
        for group in state.groups_after(None) {
            let filter = group.filter().filter();
            let mut examined = BTreeSet::new();
            for session in group.client_ids().filter_map(|id| state.session(id)) {
                let credential = session.credential.as_ref();
                let client_id = Qualified::of_bytes(&session.client_id).name;
                // The rights of a member depend on its identifier only if its credential prescribes that.
                let is_named = credential.is_some_and(|credential| self.before.names_client(credential, client_id));
                if !examined.insert((credential.cloned(), is_named.then(|| client_id.to_owned()))) {
                    continue;
                }
                let may = |directory: &Directory, action| {
                    let rights = directory.rights(credential, client_id);
                    rights.is_some_and(|rights: Rights| rights.permit_all(action, filter))
                };
                let loses_only_join = may(&self.before, Action::Join)
                    && may(&self.after, Action::Read)
                    && !may(&self.after, Action::Join);
                if !loses_only_join {
                    continue;
                }
                let subject = self.before.subject(credential, client_id);
                if self.filter_at(&self.after, Effect::Deny, &subject, filter).is_some() {
                    continue;
                }
                let line = self.filter_at(&self.before, Effect::Allow, &subject, filter);
                let line = line.unwrap_or_else(|| filter.to_string());
                let user = subject.user.as_deref().unwrap_or("a client without credentials");
                return Some(format!(
                    "rules: {user} is a member of the group {}, and would have to leave it, because `read` does not permit joining. \
                     Add the rule `allow join {line}`. To remove such members from their groups, add `deny join {line}` instead.",
                    group.filter().group()
                ));
            }
        }
        None
    }

    /// The filter of a rule about joining, as the role in `directory` spells it, that matches a topic of `filter` for `subject`.
    fn filter_at(
        &self,
        directory: &Directory,
        effect: Effect,
        subject: &Subject,
        filter: &TopicFilter,
    ) -> Option<String> {
        let rules = directory.role(&self.name)?.rules.iter();
        let mut patterns = rules.filter_map(|rule| rule.filter_of(effect, Action::Join));
        let pattern = patterns.find(|pattern| {
            pattern
                .fill(subject, effect)
                .is_some_and(|own| meet(&own, filter).is_some())
        })?;
        Some(pattern.to_string())
    }
}
