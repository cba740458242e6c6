//! The policies of groups. One is stored for a name, and applies to all groups of that name, whatever their filters.

use std::sync::Arc;

use super::work::ROW_WORK;
use super::{Applied, ApplyError, OpenError, Outcome, State, StateSnapshot};
use crate::command::{ChangeGroup, GroupPolicy};
use crate::keyspace::backlog::BACKLOG_PREFIX;
use crate::keyspace::group::{POLICY_PREFIX, encode_policy, parse_policy, policy_key};
use crate::limits::GROUP_POLICIES_MAX;
use crate::store::{Direction, StoreSnapshot};

impl State {
    pub(super) fn change_group(&mut self, change: ChangeGroup, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        match change {
            ChangeGroup::SetPolicy { name, policy } => Ok(self.set_policy(&name, policy.map(Arc::new).as_ref())),
            ChangeGroup::Skip { filter, position } => self.skip(filter.as_bytes(), position, applied),
        }
    }

    fn set_policy(&mut self, name: &str, policy: Option<&Arc<GroupPolicy>>) -> Outcome {
        let policies = &mut self.groups.policies;
        let former = match (policy, policies.contains_key(name)) {
            (None, false) => return Outcome::NotFound,
            (None, true) => policies.remove(name),
            (Some(_), false) if policies.len() >= GROUP_POLICIES_MAX => return Outcome::TooManyPolicies,
            (Some(policy), _) => policies.insert(name.to_owned(), Arc::clone(policy)),
        };
        let [old, new] = [former.as_ref(), policy].map(|policy| policy.map(|policy| encode_policy(policy)));
        self.replace_row(policy_key(name), old, new);
        let texts = Vec::from_iter(self.groups.named(name).map(|group| group.filter.as_bytes().clone()));
        for text in texts {
            let Some(group) = self.groups.get_mut(&text) else {
                continue;
            };
            let former_levels = group.key_levels();
            group.policy = policy.cloned();
            if group.key_levels() != former_levels {
                (group.is_handing_over, group.awaited) = (group.key_levels().is_some(), None);
            }
            self.scratch.work.add(ROW_WORK);
            self.cut_exhausted_pauses(&text);
            self.touch_group(&text);
        }
        let revision = self.next_revision();
        match policy {
            Some(_) => Outcome::Applied {
                revision,
                created: former.is_none(),
            },
            None => Outcome::Deleted { revision },
        }
    }

    /// Reads the policies of a state that is being opened.
    pub(super) fn open_policies(&mut self, rows: &dyn StoreSnapshot) -> Result<(), OpenError> {
        for row in rows.range(&POLICY_PREFIX, Some(&BACKLOG_PREFIX), Direction::Ascending) {
            let (key, value) = row?;
            let (name, policy) = parse_policy(&key, &value)?;
            self.groups.policies.insert(name, Arc::new(policy));
        }
        Ok(())
    }
}

impl StateSnapshot {
    /// The policy of the groups called `name`.
    #[must_use]
    pub fn group_policy(&self, name: &str) -> Option<&GroupPolicy> {
        self.groups.policies.get(name).map(Arc::as_ref)
    }

    /// All policies, in the order of their names.
    pub fn group_policies(&self) -> impl Iterator<Item = (&str, &GroupPolicy)> {
        self.groups
            .policies
            .iter()
            .map(|(name, policy)| (name.as_str(), &**policy))
    }
}
