//! Raft's requests and responses.

use banyan_peer::wire::WireError;
use openraft::raft::{
    AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use super::{Fields, Format};
use crate::types::{AppendEntriesRequest, LogId, NodeId, TypeConfig, Vote};

/// A request for a vote.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Candidacy {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// Whether the leader has named this candidate as its successor, so that its lease does not count.
    pub(crate) is_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl Candidacy {
    /// The request for a node whose vote is `own`. A transfer ends only the lease of an earlier term: it may arrive late.
    pub(crate) fn into_request(self, own: Vote) -> VoteRequest<TypeConfig> {
        let ends_lease = self.is_transfer && own.leader_id.term < self.vote.leader_id.term;
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: ends_lease.then_some(own),
        }
    }
}

impl Format for Candidacy {
    type Fields = (Fields<Vote>, Option<Fields<LogId>>, bool);

    fn fields(&self) -> Self::Fields {
        (self.vote.fields(), self.last_log_id.fields(), self.is_transfer)
    }

    fn from_fields((vote, last_log_id, is_transfer): Self::Fields) -> Result<Self, WireError> {
        Ok(Self {
            vote: Format::from_fields(vote)?,
            last_log_id: Format::from_fields(last_log_id)?,
            is_transfer,
        })
    }
}

impl Format for VoteResponse<TypeConfig> {
    type Fields = (Fields<Vote>, bool, Option<Fields<LogId>>);

    fn fields(&self) -> Self::Fields {
        (self.vote.fields(), self.vote_granted, self.last_log_id.fields())
    }

    fn from_fields((vote, vote_granted, last_log_id): Self::Fields) -> Result<Self, WireError> {
        Ok(Self {
            vote: Format::from_fields(vote)?,
            vote_granted,
            last_log_id: Format::from_fields(last_log_id)?,
        })
    }
}

impl Format for TransferLeaderRequest<TypeConfig> {
    type Fields = (Fields<Vote>, NodeId, Option<Fields<LogId>>);

    fn fields(&self) -> Self::Fields {
        let last_log_id = self.last_log_id().map(LogId::fields);
        (self.from_leader().fields(), *self.to_node_id(), last_log_id)
    }

    fn from_fields((from, to, last_log_id): Self::Fields) -> Result<Self, WireError> {
        Ok(Self::new(
            Format::from_fields(from)?,
            to,
            Format::from_fields(last_log_id)?,
        ))
    }
}

/// Each variant has the expected and the actual value.
#[derive(Serialize, Deserialize)]
pub enum TransferRefusal {
    VoteChanged(Fields<Vote>, Fields<Vote>),
    LogNotFlushed(Option<Fields<LogId>>, Option<Fields<LogId>>),
}

impl Format for TransferLeaderError<TypeConfig> {
    type Fields = TransferRefusal;

    fn fields(&self) -> Self::Fields {
        match self {
            Self::VoteChanged { expected, actual } => TransferRefusal::VoteChanged(expected.fields(), actual.fields()),
            Self::LogNotFlushed { expected, actual } => {
                TransferRefusal::LogNotFlushed(expected.fields(), actual.fields())
            }
        }
    }

    fn from_fields(refusal: Self::Fields) -> Result<Self, WireError> {
        Ok(match refusal {
            TransferRefusal::VoteChanged(expected, actual) => Self::VoteChanged {
                expected: Format::from_fields(expected)?,
                actual: Format::from_fields(actual)?,
            },
            TransferRefusal::LogNotFlushed(expected, actual) => Self::LogNotFlushed {
                expected: Format::from_fields(expected)?,
                actual: Format::from_fields(actual)?,
            },
        })
    }
}

impl Format for SnapshotResponse<TypeConfig> {
    type Fields = Fields<Vote>;

    fn fields(&self) -> Self::Fields {
        self.vote.fields()
    }

    fn from_fields(vote: Self::Fields) -> Result<Self, WireError> {
        Vote::from_fields(vote).map(Self::new)
    }
}

#[derive(Serialize, Deserialize)]
pub enum AppendRefusal {
    Conflict(Fields<LogId>),
    HigherVote(Fields<Vote>),
}

impl Format for AppendError<TypeConfig> {
    type Fields = AppendRefusal;

    fn fields(&self) -> Self::Fields {
        match self {
            Self::Conflict { log_id, hint: _ } => AppendRefusal::Conflict(log_id.fields()),
            Self::HigherVote(vote) => AppendRefusal::HigherVote(vote.fields()),
        }
    }

    fn from_fields(refusal: Self::Fields) -> Result<Self, WireError> {
        Ok(match refusal {
            AppendRefusal::Conflict(log_id) => Self::Conflict {
                log_id: Format::from_fields(log_id)?,
                hint: None,
            },
            AppendRefusal::HigherVote(vote) => Self::HigherVote(Format::from_fields(vote)?),
        })
    }
}

/// The response to an AppendEntries outside of a stream. It does not repeat the log ids of the request.
#[derive(Serialize, Deserialize)]
pub(crate) enum HeartbeatResponse {
    Success,
    /// Never sent; it keeps the numbers of the later variants.
    Reserved,
    Conflict,
    HigherVote(Fields<Vote>),
}

impl From<AppendResult<TypeConfig>> for HeartbeatResponse {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.fields()),
        }
    }
}

impl HeartbeatResponse {
    pub(crate) fn into_result(self, request: &AppendEntriesRequest) -> Result<AppendResult<TypeConfig>, WireError> {
        match (self, request.prev_log_id) {
            (Self::Success, _) => Ok(Ok(request.last_log_id())),
            (Self::Conflict, Some(log_id)) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
            (Self::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(Format::from_fields(vote)?))),
            (Self::Conflict | Self::Reserved, _) => Err(WireError::new("the response does not fit the heartbeat")),
        }
    }
}
