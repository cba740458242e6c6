//! Sets, opens and reads the [policies](super::policies) of groups.

use std::sync::Arc;

use crate::command::{ChangeGroup, GroupPolicy, PolicyMark, PolicyScope};
use crate::feature::DROPS_MARKS;
use crate::state::consumers::Consumers;
use crate::state::former::MARKS_MEANINGS;
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, DefinitionTable, OpenError, Outcome, StateSnapshot};
use crate::store::StoreSnapshot;
use crate::topic::SharedFilter;

impl Consumers {
    fn set_policy(
        &mut self,
        rows: &mut Rows,
        scope: &str,
        mut policy: Option<GroupPolicy>,
    ) -> Result<Outcome, ApplyError> {
        let (policies, is_set) = (&mut self.groups.policies.0, policy.is_some());
        if rows.level() >= DROPS_MARKS {
            policy = policy.as_ref().map(GroupPolicy::unmarked);
        } else if let Some(policy) = policy.as_mut().filter(|_| rows.level() >= MARKS_MEANINGS) {
            let former = policies.get(scope).map_or(Some(PolicyMark::V0_5), |former| former.mark);
            policy.mark = policy.mark.or(former);
        }
        let created = match policies.set(scope, policy.map(Arc::new)) {
            Ok(former) => former.is_none(),
            Err(refusal) => return Ok(refusal),
        };
        policies.write_rows(rows)?;
        let name = PolicyScope::of(scope).name;
        let scope_count = self.groups.policies.named(name).count();
        for filter in Vec::from_iter(self.groups.named(name).map(|group| group.filter.clone())) {
            let text = filter.as_bytes().clone();
            let policy = self
                .groups
                .policies
                .of_group(&filter)
                .map(|(_, policy)| Arc::clone(policy));
            let Some(group) = self.groups.get_mut(&text) else {
                continue;
            };
            let former_levels = group.key_levels();
            group.policy = policy;
            if group.key_levels() != former_levels {
                (group.is_handing_over, group.awaited) = (group.key_levels().is_some(), None);
            }
            rows.add_work(ROW_WORK * scope_count.max(1));
            self.cut_exhausted_pauses(rows, &text);
            self.touch_group(&text);
        }
        let revision = rows.next_revision();
        Ok(match is_set {
            true => Outcome::Applied { revision, created },
            false => Outcome::Deleted { revision },
        })
    }

    /// Marks all policies as those of version 0.4. None has a filter, because that needs a higher level.
    pub(in crate::state) fn mark_policies_of_0_4(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        for name in Vec::from_iter(self.groups.policies.0.keys().cloned()) {
            let Some(policy) = self.groups.policies.0.get_mut(&name) else {
                continue;
            };
            Arc::make_mut(policy).mark = Some(PolicyMark::V0_4);
            let policy = Arc::clone(policy);
            for text in Vec::from_iter(self.groups.named(&name).map(|group| group.filter.as_bytes().clone())) {
                if let Some(group) = self.groups.get_mut(&text) {
                    group.policy = Some(Arc::clone(&policy));
                }
            }
        }
        self.groups.policies.0.write_rows(rows)
    }

    /// Replaces the marks of all policies with settings that have the same effect.
    pub(in crate::state) fn drop_marks_of_policies(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        for scope in Vec::from_iter(self.groups.policies.0.keys().cloned()) {
            let Some(policy) = self.groups.policies.0.get_mut(&scope) else {
                continue;
            };
            let unmarked = Arc::new(policy.unmarked());
            *policy = Arc::clone(&unmarked);
            let groups = self.groups.named(PolicyScope::of(&scope).name);
            for filter in Vec::from_iter(groups.map(|group| group.filter.clone())) {
                let applied = self.groups.policies.of_group(&filter);
                if applied.is_some_and(|(own, _)| own == PolicyScope::of(&scope))
                    && let Some(group) = self.groups.get_mut(filter.as_bytes())
                {
                    group.policy = Some(Arc::clone(&unmarked));
                }
            }
        }
        self.groups.policies.0.write_rows(rows)
    }

    /// Reads the policies of a state that is being opened.
    pub(in crate::state::consumers) fn open_policies(&mut self, rows: &dyn StoreSnapshot) -> Result<(), OpenError> {
        self.groups.policies.0 = DefinitionTable::read(rows)?;
        Ok(())
    }
}

impl Writer<'_> {
    pub(in crate::state) fn change_group(
        &mut self,
        change: ChangeGroup,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        match change {
            ChangeGroup::SetPolicy { scope, policy } => self.consumers.set_policy(self.rows, &scope, policy),
            ChangeGroup::Skip { filter, position } => self.skip(filter.as_bytes(), position, applied),
        }
    }
}

impl StateSnapshot {
    /// The policy that applies to the group `filter`, which need not exist.
    #[must_use]
    pub fn policy_of_group(&self, filter: &SharedFilter) -> Option<(PolicyScope<'_>, &GroupPolicy)> {
        self.groups
            .policies
            .of_group(filter)
            .map(|(scope, policy)| (scope, &**policy))
    }

    /// The policies for groups called `name`; the one without a filter first.
    pub fn policies_named<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (PolicyScope<'a>, &'a GroupPolicy)> + use<'a> {
        self.groups
            .policies
            .named(name)
            .map(|(scope, policy)| (scope, &**policy))
    }

    /// All policies, in the order of their scopes.
    pub fn group_policies(&self) -> impl Iterator<Item = (PolicyScope<'_>, &GroupPolicy)> {
        let policies = self.groups.policies.0.iter();
        policies.map(|(scope, policy)| (PolicyScope::of(scope), &**policy))
    }
}
