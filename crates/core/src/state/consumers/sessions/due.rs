//! The leader's housekeeping: due sessions and wills, and lost nodes.

use std::sync::Arc;

use super::will::take_will;
use crate::keyspace::Session;
use crate::limits::SESSION_CHUNK_MAX;
use crate::state::cluster::Cluster;
use crate::state::consumers::Consumers;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, State};

impl Consumers {
    /// A session whose connection belongs to an earlier incarnation of the node. Fences grow with incarnations, so only
    /// the oldest needs checking.
    fn stale_session(&self, cluster: &Cluster, node_id: u64) -> Option<Arc<Session>> {
        let (_, session) = self.oldest_connection(node_id)?;
        let incarnation = cluster.origins().get(&node_id)?.incarnation;
        let connection = session.connection?;
        (connection.incarnation != incarnation).then_some(session)
    }

    fn oldest_connection(&self, node_id: u64) -> Option<(u64, Arc<Session>)> {
        let fence = self.sessions.fences_of(node_id).next()?;
        let session = self.sessions.get(self.sessions.client_of(fence)?)?;
        Some((fence, session))
    }
}

impl Writer<'_> {
    /// Publishes due wills and ends expired sessions, up to `limit`, earliest first. First ends remaining connections
    /// of nodes' earlier incarnations. A session with many subscriptions counts for more.
    pub(in crate::state) fn end_due(
        &mut self,
        cluster: &Cluster,
        limit: u32,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let mut left = limit.min(SESSION_CHUNK_MAX);
        let nodes: Vec<u64> = cluster.origins().keys().copied().collect();
        for node_id in nodes {
            left = self.end_former_life(cluster, node_id, left, applied)?;
        }
        let now_us = self.rows.log_time_us();
        while left > 0 && !self.rows.is_item_full() {
            let due = self
                .consumers
                .sessions
                .first_due()
                .filter(|(due_us, _)| *due_us <= now_us);
            let Some(session) = due.and_then(|(_, client_id)| self.consumers.sessions.get(client_id)) else {
                break;
            };
            left = left.saturating_sub(cost(&session));
            if session
                .expires_at_us()
                .is_some_and(|expires_at_us| expires_at_us <= now_us)
            {
                self.end_session(&session, applied)?;
            } else {
                let will = take_will(self.rows, &session.client_id)?;
                let without_will = Session {
                    has_will: false,
                    will_due_us: None,
                    ..Session::clone(&session)
                };
                self.consumers
                    .replace_session(self.rows, Some(&session), Some(without_will))?;
                self.publish_will(session.client_id.clone(), session.credential.as_ref(), will, applied)?;
            }
        }
        Ok(())
    }

    /// Ends the connections of a node up to a fence, up to `limit`, oldest first.
    pub(in crate::state) fn lose_node(
        &mut self,
        node_id: u64,
        through_fence: u64,
        limit: u32,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let mut left = limit.min(SESSION_CHUNK_MAX);
        while left > 0 && !self.rows.is_item_full() {
            let Some(session) = self
                .consumers
                .oldest_connection(node_id)
                .filter(|(fence, _)| *fence <= through_fence)
            else {
                break;
            };
            left = left.saturating_sub(cost(&session.1));
            self.lose_connection(&session.1, applied)?;
        }
        Ok(())
    }

    /// Ends connections of a node's earlier incarnations, up to `limit`; returns the remaining limit. Such connections
    /// send nothing any more, because batches of that incarnation are refused.
    pub(in crate::state) fn end_former_life(
        &mut self,
        cluster: &Cluster,
        node_id: u64,
        limit: u32,
        applied: &mut Applied,
    ) -> Result<u32, ApplyError> {
        let mut left = limit;
        while left > 0 && !self.rows.is_item_full() {
            let Some(session) = self.consumers.stale_session(cluster, node_id) else {
                break;
            };
            left = left.saturating_sub(cost(&session));
            self.lose_connection(&session, applied)?;
        }
        Ok(left)
    }
}

impl State {
    /// Time of the next work for an [`EndDue`](crate::command::Item::EndDue), microseconds of log time; it may already
    /// have passed.
    #[must_use]
    pub fn next_due_us(&self) -> Option<u64> {
        let due_us = self.consumers.sessions.first_due().map(|(due_us, _)| due_us);
        match self
            .cluster
            .origins()
            .keys()
            .any(|node_id| self.consumers.stale_session(&self.cluster, *node_id).is_some())
        {
            true => Some(0),
            false => due_us,
        }
    }

    /// Nodes with connections, and the greatest fence of each: the maximum that a
    /// [`LoseNode`](crate::command::Item::LoseNode) decided now may end.
    #[must_use]
    pub fn holders(&self) -> Vec<(u64, u64)> {
        let nodes = self.cluster.origins().keys();
        nodes
            .filter_map(|node_id| Some((*node_id, self.consumers.sessions.fences_of(*node_id).next_back()?)))
            .collect()
    }

    /// The last assigned fence; 0 before the first.
    #[must_use]
    pub const fn fence(&self) -> u64 {
        self.consumers.fence
    }
}

/// Cost of ending a session or its connection, in rows.
fn cost(session: &Session) -> u32 {
    u32::try_from(session.subscriptions.len()).map_or(u32::MAX, |count| count.saturating_add(1))
}
