//! A dry run of changes of definitions, on a [`Trial`] of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_api::check::DefinitionWarning;
use banyan_api::definition::Kind;
use banyan_core::command::{Operation, SecurityChange};
use banyan_core::limits::SECURITY_USERS_MAX;
use banyan_core::security::Directory;
use banyan_core::state::{ApplyError, OpenError, Outcome, StateSnapshot, Trial};
use banyan_runtime::blocking;

use super::{joins, warnings};
use crate::clients::sessions::Inspector;

/// A copy of the definitions, with the changes so far.
pub struct DryRun<'a> {
    inspector: &'a Inspector,
    trial: Trial,
    /// The users and roles before the changes.
    former: Arc<Directory>,
    /// The users that a change has set.
    users: BTreeSet<String>,
}

/// The reason why a dry run has not applied a change.
#[derive(Debug)]
pub enum DryRunError {
    /// The cluster would refuse the change with this outcome.
    Refused(Outcome),
    /// The copy of the definitions is damaged.
    Unreadable(ApplyError),
}

impl<'a> DryRun<'a> {
    /// Copies the definitions of `state`, for `change_count` changes. `earlier_users` is the number of users that earlier requests of the
    /// same run would create.
    ///
    /// # Errors
    /// The store cannot be read, or is damaged.
    pub async fn begin(
        inspector: &'a Inspector,
        state: StateSnapshot,
        change_count: usize,
        earlier_users: usize,
    ) -> Result<Self, OpenError> {
        // Adding the earlier users takes time, and matters only if a change can reach the limit.
        let most_users = earlier_users.saturating_add(state.directory().users().len() + change_count);
        let can_reach_limit = change_count > 0 && most_users > SECURITY_USERS_MAX;
        let further_users = if can_reach_limit { earlier_users } else { 0 };
        let trial = inspector.run(&state, move |state| Trial::of(state, further_users));
        Ok(Self {
            inspector,
            trial: trial.await?,
            former: Arc::clone(state.directory()),
            users: BTreeSet::new(),
        })
    }

    /// The definitions after the changes so far.
    #[must_use]
    pub fn state(&mut self) -> StateSnapshot {
        self.trial.snapshot()
    }

    /// Applies `operation`, which sets or deletes a definition.
    ///
    /// # Errors
    /// The operation has changed nothing. The deletion of a definition that does not exist is no error.
    pub fn apply(&mut self, operation: Operation) -> Result<(), DryRunError> {
        let mut user = None;
        let mut may_read_all_users = false;
        if let Operation::Security(security) = &operation {
            match &security.change {
                SecurityChange::PutUser { name, .. } => user = Some(name.to_string()),
                _ => may_read_all_users = true,
            }
        }
        let outcome = blocking::read(may_read_all_users, || self.trial.apply(operation));
        match outcome.map_err(DryRunError::Unreadable)? {
            Outcome::Applied { .. }
            | Outcome::Unchanged { .. }
            | Outcome::Deleted { .. }
            | Outcome::NotFound
            | Outcome::DefaultsChanged { .. }
            | Outcome::SecurityChanged { .. }
            | Outcome::Done => {
                self.users.extend(user);
                Ok(())
            }
            refusal => Err(DryRunError::Refused(refusal)),
        }
    }

    /// Ends the run, and returns the warnings about its definitions. Of users, only those that a change has set have any.
    pub async fn finish(mut self) -> Vec<DefinitionWarning> {
        let state = self.state();
        let (users, former) = (self.users, self.former);
        let judge = move |state: &StateSnapshot| {
            let lost_joins = state.directory().roles().iter().filter_map(|(name, role)| {
                Some(DefinitionWarning {
                    text: joins::warning(&former.role(name)?.rules, &role.rules)?,
                    kind: Kind::Roles.table().to_owned(),
                    name: name.to_string(),
                })
            });
            lost_joins.chain(warnings::of_all(state, &users)).collect()
        };
        self.inspector.run(&state, judge).await
    }
}
