//! Changes of the desired membership: decided by the leader for an operator or a joining node.

use bytes::Bytes;

use crate::limits::MEMBER_ADDRESS_BYTES_MAX;
use crate::wire::{DecodeError, FieldReader, put_field};

const ISSUE_TOKEN: u8 = 1;
const ENTER: u8 = 2;
const SET_GOAL: u8 = 3;
const REPLACE: u8 = 4;
const FORGET: u8 = 5;

/// SHA-256 of the secret of a token. The state never contains the secret itself.
pub type TokenHash = [u8; 32];

/// The goal of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum MemberGoal {
    /// Receives the log, without a vote.
    Learner = 1,
    /// Has a vote, once it has caught up.
    Voter = 2,
    /// Leaves the cluster after its clients are disconnected. This cannot be undone.
    Leaves = 3,
    /// It has left. Its id is never used again.
    Gone = 4,
}

impl MemberGoal {
    /// The goal with this byte.
    #[must_use]
    pub const fn from_u8(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Learner),
            2 => Some(Self::Voter),
            3 => Some(Self::Leaves),
            4 => Some(Self::Gone),
            _ => None,
        }
    }
}

/// A change of the desired membership. The leader refuses changes that Raft's membership does not allow, before they
/// reach the log; changes that contradict the stored rows have no effect. Repeating a change has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Creates a token that admits one node.
    IssueToken {
        /// SHA-256 of its secret.
        token: TokenHash,
        /// Its validity, microseconds of log time.
        lifetime_us: u64,
        /// Whether the node becomes a voter once it has caught up.
        voter: bool,
        /// The node to remove once the new one is a voter.
        replaces: Option<u64>,
    },
    /// Admits a node.
    Enter {
        /// SHA-256 of the presented secret.
        token: TokenHash,
        /// Its id.
        node_id: u64,
        /// The nonce of its data directory.
        nonce: u64,
        /// Its peer address.
        address: Bytes,
    },
    /// Sets the goal of a member.
    SetGoal {
        /// The member.
        node_id: u64,
        /// The goal; only [`MemberChange::Forget`] leads to [`MemberGoal::Gone`].
        goal: MemberGoal,
    },
    /// Replaces a member by another: that one becomes a voter, then the first one leaves.
    Replace {
        /// The leaving member.
        old: u64,
        /// The replacement.
        new: u64,
    },
    /// A leaving node is no longer a member: deletes its origin and connections from the state.
    Forget {
        /// The node.
        node_id: u64,
    },
}

impl MemberChange {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::IssueToken {
                token,
                lifetime_us,
                voter,
                replaces,
            } => {
                out.push(ISSUE_TOKEN);
                out.extend_from_slice(token);
                out.extend_from_slice(&lifetime_us.to_be_bytes());
                out.push(u8::from(*voter));
                out.extend_from_slice(&replaces.unwrap_or(0).to_be_bytes());
            }
            Self::Enter {
                token,
                node_id,
                nonce,
                address,
            } => {
                assert!(address.len() <= MEMBER_ADDRESS_BYTES_MAX, "an address this long");
                out.push(ENTER);
                out.extend_from_slice(token);
                out.extend_from_slice(&node_id.to_be_bytes());
                out.extend_from_slice(&nonce.to_be_bytes());
                put_field(out, address);
            }
            Self::SetGoal { node_id, goal } => {
                out.push(SET_GOAL);
                out.extend_from_slice(&node_id.to_be_bytes());
                out.push(*goal as u8);
            }
            Self::Replace { old, new } => {
                out.push(REPLACE);
                out.extend_from_slice(&old.to_be_bytes());
                out.extend_from_slice(&new.to_be_bytes());
            }
            Self::Forget { node_id } => {
                out.push(FORGET);
                out.extend_from_slice(&node_id.to_be_bytes());
            }
        }
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            ISSUE_TOKEN => Self::IssueToken {
                token: reader.array()?,
                lifetime_us: reader.u64()?,
                voter: reader.flags(1)? == 1,
                replaces: Some(reader.u64()?).filter(|id| *id != 0),
            },
            ENTER => Self::Enter {
                token: reader.array()?,
                node_id: reader.node_id()?,
                nonce: reader.u64()?,
                address: reader.member_address()?,
            },
            SET_GOAL => Self::SetGoal {
                node_id: reader.node_id()?,
                goal: reader.member_goal()?,
            },
            REPLACE => Self::Replace {
                old: reader.node_id()?,
                new: reader.node_id()?,
            },
            FORGET => Self::Forget {
                node_id: reader.node_id()?,
            },
            other => return Err(DecodeError::Kind(other)),
        })
    }
}

impl FieldReader<'_> {
    fn node_id(&mut self) -> Result<u64, DecodeError> {
        match self.u64()? {
            0 => Err(DecodeError::Member("node id must not be 0")),
            id => Ok(id),
        }
    }

    fn member_goal(&mut self) -> Result<MemberGoal, DecodeError> {
        MemberGoal::from_u8(self.u8()?)
            .filter(|goal| *goal != MemberGoal::Gone)
            .ok_or(DecodeError::Member("an unknown goal"))
    }

    fn member_address(&mut self) -> Result<Bytes, DecodeError> {
        let address = self.field()?;
        if address.len() <= MEMBER_ADDRESS_BYTES_MAX && std::str::from_utf8(&address).is_ok() {
            Ok(address)
        } else {
            Err(DecodeError::Member("invalid address"))
        }
    }
}
