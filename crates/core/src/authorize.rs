//! Authorizes requests that change something. Requests that read are given narrowed filters instead; see [`Rights::readable`].

use crate::command::{
    ChangeGroup, ChangeSync, Condition, DocumentWrite, Operation, Step, SyncChange, Transaction, Will,
};
use crate::dead_letter::LetterOwner;
use crate::planted::{Bug, planted};
use crate::security::{Action, Actions, ClusterRight, Rights};
use crate::topic::{SubscriptionFilter, TopicFilter, TopicName, ViewFilter, is_of_replies, is_query, is_reply};

/// The right that a client lacks for a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The right to do something with a topic or filter.
    #[error("no right to {} {topic}", action.name())]
    Topic {
        /// What the client wants to do.
        action: Action,
        /// The topic or filter.
        topic: String,
    },
    /// A right over the cluster.
    #[error("the right `{0}` is missing")]
    Cluster(ClusterRight),
    /// A reply topic has no owner, or one of another tenant.
    #[error("{0} is not a reply topic of this tenant; begin a Response Topic with the Response Information of CONNACK")]
    Reply(String),
}

/// The terms on which a request is permitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permit {
    /// Without any.
    Full,
    /// The writer may not read the topic: the answer must not depend on its value.
    WriteOnly,
    /// A `deny put` matches the topic of the event: no keep rule may store the event there.
    EventOnly,
}

impl Rights {
    /// Authorizes `operation` of the user `user`.
    ///
    /// # Errors
    /// The right that is missing.
    pub fn authorize(&self, operation: &Operation, user: Option<&str>) -> Result<Permit, Denied> {
        match operation {
            Operation::Put(put) => self.authorize_write(Action::Put, &put.topic, put.condition),
            Operation::Delete(delete) => self.authorize_write(Action::Delete, &delete.topic, delete.condition),
            Operation::Event(event) => self.authorize_event(&event.topic),
            Operation::DeleteFilter(delete) => self.authorize_all(&[Action::Read, Action::Delete], &delete.filter),
            Operation::Revert(revert) => {
                self.authorize_all(&[Action::Read, Action::Put, Action::Delete], &revert.filter)
            }
            Operation::Connect(connect) => match &connect.will {
                // The answer to CONNECT says nothing about the topic of the will.
                Some(will) => self.authorize_will(will).map(|_| Permit::Full),
                None => Ok(Permit::Full),
            },
            Operation::Subscribe(subscribe) => {
                let shared = subscribe.subscriptions.iter().map(|subscription| &subscription.filter);
                for filter in shared {
                    self.authorize_shared(filter)?;
                }
                Ok(Permit::Full)
            }
            Operation::Transaction(transaction) => self.authorize_transaction(transaction),
            Operation::SetDefaults(_)
            | Operation::SetQuota(_)
            | Operation::SetKeep(_)
            | Operation::Withdraw(_)
            | Operation::CountUnstored(_)
            | Operation::ChangeHistory(_)
            | Operation::EraseHistory(_)
            | Operation::CancelPending(_)
            | Operation::SetPresence(_)
            | Operation::ChangeSink(_)
            | Operation::ChangeSource(_)
            | Operation::Import(_)
            | Operation::ChangeAlert(_)
            | Operation::Transitions(_)
            | Operation::ChangeView(_) => self.require(ClusterRight::Admin),
            Operation::Sync(sync) => self.authorize_sync(sync),
            Operation::Kick(_) | Operation::Shed(_) => self.require(ClusterRight::Operate),
            Operation::ChangeGroup(change) => self.require(match **change {
                ChangeGroup::SetPolicy { .. } => ClusterRight::Admin,
                ChangeGroup::Skip { .. } => ClusterRight::Operate,
            }),
            Operation::RetryLetters(retry) => self.require(match retry.owner {
                LetterOwner::Sink(_) => ClusterRight::Admin,
                LetterOwner::Group(_) => ClusterRight::Operate,
            }),
            Operation::Security(change) => match change.is_about(user) {
                true => Ok(Permit::Full),
                false => self.require(ClusterRight::Admin),
            },
            Operation::WriteOnly(operation) => self.authorize(operation, user),
            Operation::Attributed(_) if planted(Bug::UnauthorizedCopy) => Ok(Permit::Full),
            Operation::Attributed(attributed) => self.authorize(&attributed.message, user),
            Operation::Disconnect(_)
            | Operation::Unsubscribe(_)
            | Operation::Redirect(_)
            | Operation::Release(_)
            | Operation::Progress(_)
            | Operation::CaughtUp(_)
            | Operation::Delivered(_) => Ok(Permit::Full),
        }
    }

    /// Authorizes the publication of `will`.
    ///
    /// # Errors
    /// The right that is missing.
    pub fn authorize_will(&self, will: &Will) -> Result<Permit, Denied> {
        match (will.retain, will.payload.is_empty()) {
            (false, _) => self.authorize_event(&will.topic),
            (true, true) => self.authorize_write(Action::Delete, &will.topic, Condition::None),
            (true, false) => self.authorize_write(Action::Put, &will.topic, Condition::None),
        }
    }

    /// Authorizes an event. A keep rule needs no `allow put` of the publisher, but it must not defeat a `deny`.
    ///
    /// # Errors
    /// The client may not publish events of `topic`.
    pub fn authorize_event(&self, topic: &TopicName) -> Result<Permit, Denied> {
        match self.decide(topic) {
            _ if is_reply(topic.as_str()) => Ok(Permit::Full),
            (permitted, _) if !permitted.contains(Action::Event) => Err(denied(Action::Event, topic)),
            (_, denied) if denied.contains(Action::Put) => Ok(Permit::EventOnly),
            _ => Ok(Permit::Full),
        }
    }

    /// Authorizes a shared subscription, which must lie within the rules: its group hands a message to one member only. Others
    /// are narrowed.
    ///
    /// # Errors
    /// A part of the filter may not be read, or not in a group.
    pub fn authorize_shared(&self, filter: &SubscriptionFilter) -> Result<(), Denied> {
        match filter {
            SubscriptionFilter::Shared(_) => self
                .authorize_all(&[Action::Read, Action::Join], filter.filter())
                .map(drop),
            _ => Ok(()),
        }
    }

    /// Authorizes any subscription: a part of it must be readable. For a view, the right to read records suffices.
    ///
    /// # Errors
    /// No matching topic is readable, or a shared filter is only partly readable.
    pub fn authorize_subscription(&self, filter: &SubscriptionFilter) -> Result<(), Denied> {
        self.authorize_shared(filter)?;
        let records =
            ViewFilter::of(filter.filter()).and_then(|view| view.rows.or_else(|| TopicFilter::parse("#").ok()));
        let mut filters = records.iter().chain([filter.filter()]);
        // A query reads with the rights of its client, and replies are narrowed to its own.
        let needs_rule = !is_query(filter.filter()) && !is_of_replies(filter.filter());
        match needs_rule && filters.all(|filter| self.readable(filter).is_empty()) {
            true => Err(denied(Action::Read, filter.filter())),
            false => Ok(()),
        }
    }

    /// # Errors
    /// The client does not have `right`.
    pub fn require(&self, right: ClusterRight) -> Result<Permit, Denied> {
        match self.include(right) {
            true => Ok(Permit::Full),
            false => Err(Denied::Cluster(right)),
        }
    }

    /// Authorizes every part of both branches, so that a refusal does not depend on the state.
    fn authorize_transaction(&self, transaction: &Transaction) -> Result<Permit, Denied> {
        let read = |topic: &TopicName| match self.permit(Action::Read, topic) {
            true => Ok(()),
            false => Err(denied(Action::Read, topic)),
        };
        transaction.tests.iter().try_for_each(|test| read(&test.topic))?;
        let mut permit = Permit::Full;
        for step in transaction.steps() {
            match step {
                Step::Write(write) => {
                    if self.authorize(write, None)? == Permit::WriteOnly {
                        permit = Permit::WriteOnly;
                    }
                }
                Step::Get(topic) => read(topic)?,
                Step::Patch(patch) => {
                    self.authorize_write(Action::Put, &patch.topic, Condition::Present)?;
                }
                Step::List(list) => {
                    if let Some(filter) = list
                        .filters
                        .iter()
                        .find(|filter| !self.permit_all(Action::Read, filter))
                    {
                        return Err(denied(Action::Read, filter));
                    }
                }
            }
        }
        Ok(permit)
    }

    /// An edit needs the right to read too, since its outcome depends on the stored revisions.
    fn authorize_sync(&self, ChangeSync { topic, change }: &ChangeSync) -> Result<Permit, Denied> {
        let authorize = |action| self.authorize_write(action, topic, Condition::Present);
        match change {
            SyncChange::PutDatabase { .. }
            | SyncChange::DropDatabase { .. }
            | SyncChange::Revise { .. }
            | SyncChange::Job(_) => self.require(ClusterRight::Admin),
            SyncChange::PutLocal { .. } => self.authorize_some_write(topic).map(|()| Permit::Full),
            SyncChange::Write { write, .. } if !matches!(write, DocumentWrite::Resolve { .. }) => {
                for revision in write.revs() {
                    authorize(if revision.is_live { Action::Put } else { Action::Delete })?;
                }
                Ok(Permit::Full)
            }
            SyncChange::Write { .. } | SyncChange::PutPiece { .. } => authorize(Action::Put),
        }
    }

    /// # Errors
    /// The client may write nothing in `subtree`.
    pub fn authorize_some_write(&self, subtree: &TopicName) -> Result<(), Denied> {
        let text = format!("{subtree}/#");
        match TopicFilter::parse(&text).is_ok_and(|filter| self.allow_some_write(&filter)) {
            true => Ok(()),
            false => Err(denied(Action::Put, &text)),
        }
    }

    fn authorize_all(&self, actions: &[Action], filter: &TopicFilter) -> Result<Permit, Denied> {
        let lacking = actions.iter().find(|action| !self.permit_all(**action, filter));
        lacking.map_or(Ok(Permit::Full), |action| Err(denied(*action, filter)))
    }

    fn authorize_write(&self, action: Action, topic: &TopicName, condition: Condition) -> Result<Permit, Denied> {
        let permitted: Actions = self.actions(topic);
        let may_read = permitted.contains(Action::Read);
        if !permitted.contains(action) {
            Err(denied(action, topic))
        } else if condition != Condition::None && !may_read {
            Err(denied(Action::Read, topic))
        } else if may_read {
            Ok(Permit::Full)
        } else {
            Ok(Permit::WriteOnly)
        }
    }
}

fn denied(action: Action, topic: &impl ToString) -> Denied {
    Denied::Topic {
        action,
        topic: topic.to_string(),
    }
}
