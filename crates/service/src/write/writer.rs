//! Proposes commands, and returns their outcomes once this node has applied them.

use std::sync::Arc;

use banyan_alarms::Alarms;
use banyan_consensus::Replica;
use banyan_core::command::{ChangeSync, Command, Operation};
use banyan_core::state::Outcome;
use banyan_origin::{Completion, Origin, ProposeError, Reply};
use banyan_runtime::trace::context;
use banyan_security::Access;

use crate::layers::Layers;
use crate::write::deletes::Deletes;
use crate::write::keeps::attributed;

/// Writes to the state of the cluster.
pub struct Writer {
    origin: Origin,
    replica: Arc<Replica>,
    alarms: Alarms,
    deletes: Deletes,
}

impl Writer {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            origin: layers.origin.clone(),
            replica: Arc::clone(&layers.replica),
            alarms: layers.alarms.clone(),
            deletes: Deletes::new(layers),
        }
    }

    /// Prepares deletes by filter.
    #[must_use]
    pub const fn deletes(&self) -> &Deletes {
        &self.deletes
    }

    /// Proposes `command` for a client with `access`. `completion` gets the outcome within the write timeout, when this node
    /// applies the command. Never blocks.
    ///
    /// While disk space is low, commands that add to the state are refused; those that delete or end something are not. Writes count
    /// against the rates of their user.
    pub fn propose(&self, access: &Arc<Access>, command: impl Into<Command>, completion: Completion) {
        let mut command: Command = command.into();
        if let Some(rules) = self.replica.keep_rules() {
            command.operation = attributed(command.operation, &rules, access);
        }
        if command.adds_data()
            && let Some(refusal) = self.alarms.refusal()
        {
            return self
                .origin
                .refuse(&command.operation, completion, ProposeError::Full(refusal));
        }
        // After that check, so that a write for which the disks have no room does not count against the rates.
        match access.charge(&command.operation) {
            Ok(()) => self.origin.propose_as(Some(access), command, completion),
            Err(refused) => self
                .origin
                .refuse(&command.operation, completion, ProposeError::Refused(refused)),
        }
    }

    /// Proposes `command` for a client with `access`, and waits for its outcome.
    ///
    /// # Errors
    /// The command had no effect, or its outcome is unknown.
    pub async fn write(&self, access: &Arc<Access>, command: impl Into<Command>) -> Reply {
        let (completion, reply) = Completion::oneshot();
        self.propose(access, command, completion.beneath(context::current()));
        // A dropped completion also sends a result, so the channel never closes without one.
        reply
            .await
            .unwrap_or_else(|_| Err(ProposeError::Unknown("the node is stopping".to_owned())))
    }

    /// Proposes `operation` with all rights, and waits for its outcome.
    pub(crate) async fn write_as_node(&self, operation: Operation) -> Reply {
        match operation {
            Operation::Sync(change) => self.change_sync(&Access::free(), *change).await,
            other => self.write(&Access::free(), other).await,
        }
    }

    /// Proposes `change` until it is not deferred, and returns its outcome.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn change_sync(&self, access: &Arc<Access>, change: ChangeSync) -> Reply {
        loop {
            match self.write(access, Operation::from(change.clone())).await {
                Ok(Outcome::Deferred) => {}
                reply => return reply,
            }
        }
    }
}
