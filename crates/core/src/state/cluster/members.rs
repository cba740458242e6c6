//! The desired membership: tokens, goals, and nodes that have left.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::Cluster;
use crate::command::{MemberChange, MemberGoal, TokenHash};
use crate::keyspace::KeyKind;
use crate::keyspace::member::{MemberKey, MemberRow, TokenRow, member_key, member_of_key, token_key};
use crate::keyspace::origin::origin_key;
use crate::limits::{JOIN_TOKENS_MAX, SESSION_CHUNK_MAX};
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, OpenError};
use crate::store::{Direction, StoreSnapshot};

/// Goals of nodes, and join tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Members {
    rows: BTreeMap<u64, MemberRow>,
    tokens: BTreeMap<TokenHash, TokenRow>,
}

/// The result of an admitted request to join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The node joins now.
    Enters(TokenRow),
    /// The node has already joined, but missed the answer.
    HasEntered,
}

/// Reason why a node may not join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EnterRefusal {
    /// The token does not exist, or has expired and was deleted.
    #[error("the join token is unknown or has expired; create a new one with `banyanctl member add`")]
    Unknown,
    /// The token has expired.
    #[error("the join token has expired; create a new one with `banyanctl member add`")]
    Expired,
    /// Another node has used it.
    #[error(
        "node {0} has already used this join token, which admits one node; create another with `banyanctl member add`"
    )]
    Used(u64),
    /// The id belongs to a node that has left.
    #[error(
        "node {0} has left the cluster, and ids are never reused; remove `node_id` from the settings, or choose another"
    )]
    Gone(u64),
    /// The id belongs to a member with another data directory.
    #[error(
        "node {0} is a member already, with another data directory; if that is lost, remove the member and give this node another \
         id (leave `node_id` out)"
    )]
    Member(u64),
}

impl Members {
    /// Reads the rows when a state is opened.
    pub(super) fn read(snapshot: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let (lower, upper) = KeyKind::Member.range();
        let mut members = Self::default();
        for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            match member_of_key(&key)? {
                MemberKey::Member(node_id) => drop(members.rows.insert(node_id, MemberRow::parse(&value)?)),
                MemberKey::Token(hash) => drop(members.tokens.insert(hash, TokenRow::parse(&value)?)),
            }
        }
        Ok(members)
    }

    /// The row of `node_id`, if it has one.
    #[must_use]
    pub fn get(&self, node_id: u64) -> Option<&MemberRow> {
        self.rows.get(&node_id)
    }

    /// All rows, by node id.
    pub fn rows(&self) -> impl Iterator<Item = (u64, &MemberRow)> {
        self.rows.iter().map(|(id, row)| (*id, row))
    }

    /// The tokens, including expired and used ones.
    pub fn tokens(&self) -> impl Iterator<Item = (&TokenHash, &TokenRow)> {
        self.tokens.iter()
    }

    /// Whether `node_id` was a member and has left.
    #[must_use]
    pub fn is_gone(&self, node_id: u64) -> bool {
        self.goal(node_id) == Some(MemberGoal::Gone)
    }

    /// Whether `node_id` is leaving or has left.
    #[must_use]
    pub fn is_leaving(&self, node_id: u64) -> bool {
        matches!(self.goal(node_id), Some(MemberGoal::Leaves | MemberGoal::Gone))
    }

    /// The goal of `node_id`, if it has one.
    #[must_use]
    pub fn goal(&self, node_id: u64) -> Option<MemberGoal> {
        self.rows.get(&node_id).map(|row| row.goal)
    }

    /// The id with which the data directory of `nonce` has joined, unless that node is leaving or has left.
    #[must_use]
    pub fn joined_with(&self, nonce: u64) -> Option<u64> {
        let joined = self
            .rows()
            .find(|(id, row)| nonce != 0 && row.nonce == nonce && !self.is_leaving(*id));
        joined.map(|(id, _)| id)
    }

    /// Decides whether the node `node_id`, whose data directory has `nonce`, may join with `token` at log time
    /// `now_us`.
    ///
    /// # Errors
    /// The reason for a refusal.
    pub fn admit(&self, token: &TokenHash, node_id: u64, nonce: u64, now_us: u64) -> Result<Admission, EnterRefusal> {
        // The node may have missed the answer for so long that its token was deleted.
        if nonce != 0 && self.get(node_id).is_some_and(|row| row.nonce == nonce) && !self.is_leaving(node_id) {
            return Ok(Admission::HasEntered);
        }
        let row = self.tokens.get(token).ok_or(EnterRefusal::Unknown)?;
        match (row.used_by, self.rows.get(&node_id)) {
            (_, Some(member)) if member.goal >= MemberGoal::Leaves => Err(EnterRefusal::Gone(node_id)),
            (_, Some(_)) => Err(EnterRefusal::Member(node_id)),
            (Some((other, _)), None) => Err(EnterRefusal::Used(other)),
            (None, None) if row.expires_at_us <= now_us => Err(EnterRefusal::Expired),
            (None, None) => Ok(Admission::Enters(*row)),
        }
    }
}

impl Cluster {
    fn enter(
        &mut self,
        rows: &mut Rows,
        token: &TokenHash,
        row: TokenRow,
        (node_id, nonce): (u64, u64),
        address: &Bytes,
    ) {
        self.set_token(
            rows,
            *token,
            Some(TokenRow {
                used_by: Some((node_id, nonce)),
                ..row
            }),
        );
        let replaces = row
            .replaces
            .filter(|old| *old != node_id && !self.members.is_leaving(*old));
        if let Some(old) = replaces {
            self.clear_replaces(rows, old);
        }
        let member = MemberRow {
            goal: if row.voter {
                MemberGoal::Voter
            } else {
                MemberGoal::Learner
            },
            since_us: rows.log_time_us(),
            nonce,
            replaces,
            // A copy, which does not keep the log entry in memory.
            address: Bytes::copy_from_slice(address),
        };
        self.set_member(rows, node_id, member);
    }

    fn set_goal(&mut self, rows: &mut Rows, node_id: u64, goal: MemberGoal) {
        if self.members.is_leaving(node_id) || self.members.goal(node_id) == Some(goal) {
            return;
        }
        if goal >= MemberGoal::Leaves {
            self.clear_replaces(rows, node_id);
        }
        let now_us = rows.log_time_us();
        self.change_member(rows, node_id, |row| {
            row.goal = goal;
            row.since_us = now_us;
            if goal != MemberGoal::Voter {
                row.replaces = None;
            }
        });
    }

    /// Removes `old` as the node that others replace.
    fn clear_replaces(&mut self, rows: &mut Rows, old: u64) {
        let heirs: Vec<u64> = self
            .members
            .rows()
            .filter(|(_, row)| row.replaces == Some(old))
            .map(|(id, _)| id)
            .collect();
        for heir in heirs {
            self.change_member(rows, heir, |row| row.replaces = None);
        }
    }

    fn change_member(&mut self, rows: &mut Rows, node_id: u64, change: impl FnOnce(&mut MemberRow)) {
        let mut row = self.members.get(node_id).cloned().unwrap_or(MemberRow {
            goal: MemberGoal::Learner,
            since_us: 0,
            nonce: 0,
            replaces: None,
            address: Bytes::new(),
        });
        change(&mut row);
        self.set_member(rows, node_id, row);
    }

    fn set_member(&mut self, rows: &mut Rows, node_id: u64, row: MemberRow) {
        let new = Some(row.encode());
        let old = Arc::make_mut(&mut self.members)
            .rows
            .insert(node_id, row)
            .map(|row| row.encode());
        if old != new {
            rows.replace_row(member_key(node_id), old, new);
        }
    }

    fn set_token(&mut self, rows: &mut Rows, hash: TokenHash, row: Option<TokenRow>) {
        let tokens = &mut Arc::make_mut(&mut self.members).tokens;
        let old = match row {
            Some(row) => tokens.insert(hash, row),
            None => tokens.remove(&hash),
        };
        if old != row {
            rows.replace_row(
                token_key(&hash),
                old.map(|row| row.encode()),
                row.map(|row| row.encode()),
            );
        }
    }

    /// Removes the row of an origin.
    fn remove_origin(&mut self, rows: &mut Rows, node_id: u64) {
        let Some(row) = Arc::make_mut(&mut self.origins).remove(&node_id) else {
            return;
        };
        let key = origin_key(node_id);
        rows.replace_origin_hash(&key, Some(&row.encode()), None);
        self.changed_origins.insert(node_id);
    }

    pub(in crate::state) fn change_members(
        &mut self,
        writer: &mut Writer<'_>,
        change: &MemberChange,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let now_us = writer.rows.log_time_us();
        let expired: Vec<TokenHash> = self
            .members
            .tokens
            .iter()
            .filter(|(_, row)| row.expires_at_us <= now_us)
            .map(|(hash, _)| *hash)
            .collect();
        match change {
            MemberChange::IssueToken {
                token,
                lifetime_us,
                voter,
                replaces,
            } => {
                expired.iter().for_each(|hash| self.set_token(writer.rows, *hash, None));
                if !self.members.tokens.contains_key(token) && self.members.tokens.len() < JOIN_TOKENS_MAX {
                    let row = TokenRow {
                        voter: *voter,
                        expires_at_us: now_us.saturating_add(*lifetime_us),
                        replaces: *replaces,
                        used_by: None,
                    };
                    self.set_token(writer.rows, *token, Some(row));
                }
            }
            MemberChange::Enter {
                token,
                node_id,
                nonce,
                address,
            } => {
                if let Ok(Admission::Enters(row)) = self.members.admit(token, *node_id, *nonce, now_us) {
                    self.enter(writer.rows, token, row, (*node_id, *nonce), address);
                }
            }
            MemberChange::SetGoal { node_id, goal } => self.set_goal(writer.rows, *node_id, *goal),
            MemberChange::Replace { old, new } => {
                if !self.members.is_leaving(*old) && !self.members.is_leaving(*new) && old != new {
                    self.set_goal(writer.rows, *new, MemberGoal::Voter);
                    self.clear_replaces(writer.rows, *old);
                    self.change_member(writer.rows, *new, |row| row.replaces = Some(*old));
                }
            }
            MemberChange::Forget { node_id } => self.remove_node(writer, *node_id, applied)?,
        }
        Ok(())
    }

    /// Deletes the state of a node that leaves: its connections, and after the last one its origin row. Later batches
    /// of the node are refused.
    fn remove_node(&mut self, writer: &mut Writer<'_>, node_id: u64, applied: &mut Applied) -> Result<(), ApplyError> {
        if self.members.goal(node_id) != Some(MemberGoal::Leaves) {
            return Ok(());
        }
        writer.lose_node(node_id, writer.consumers.fence(), SESSION_CHUNK_MAX, applied)?;
        if writer.consumers.sessions().fences_of(node_id).next().is_some() {
            return Ok(());
        }
        self.remove_origin(writer.rows, node_id);
        let now_us = writer.rows.log_time_us();
        self.change_member(writer.rows, node_id, |row| {
            row.goal = MemberGoal::Gone;
            row.since_us = now_us;
            row.address = Bytes::new();
        });
        Ok(())
    }
}
