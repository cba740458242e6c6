//! The requests that a replica answers.

use banyan_peer::{Codec, Request, kinds};
use bytes::Bytes;
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse, VoteResponse};

use crate::format::{Candidacy, HeartbeatResponse, codec, decode_append, encode_append};
use crate::members::request::MemberRequestError;
use crate::time::TimeReset;
use crate::types::{AppendEntriesRequest, TypeConfig};

pub(crate) const VOTE: Request<Candidacy, VoteResponse<TypeConfig>> = Request::new(kinds::VOTE, codec(), codec());

pub(crate) const PRE_VOTE: Request<Candidacy, VoteResponse<TypeConfig>> =
    Request::new(kinds::PRE_VOTE, codec(), codec());

pub(crate) const TRANSFER_LEADER: Request<TransferLeaderRequest<TypeConfig>, TransferLeaderResponse<TypeConfig>> =
    Request::new(kinds::TRANSFER_LEADER, codec(), codec());

pub(crate) const APPEND: Request<AppendEntriesRequest, HeartbeatResponse> = Request::new(
    kinds::APPEND,
    Codec {
        encode: encode_append,
        decode: decode_append,
    },
    Codec::BINCODE,
);

/// The response is a log index.
pub(crate) const READ_INDEX: Request<(), u64> = Request::new(kinds::READ_INDEX, Codec::EMPTY, Codec::NUMBER);

/// [`READ_INDEX`] with a body, which allows the leader to answer from its lease.
pub(crate) const CONFIRM: Request<(), u64> = Request::new(
    kinds::READ_INDEX,
    Codec {
        encode: |()| Bytes::from_static(&[1]),
        ..Codec::EMPTY
    },
    Codec::NUMBER,
);

/// The response consists of [rows](crate::data_loss::witness).
pub(crate) const WITNESSED: Request<(), Bytes> = Request::new(kinds::WITNESSED, Codec::EMPTY, Codec::RAW);

/// The body is the origin's nonce. The leader responds once it has submitted the opening.
pub const OPEN_ORIGIN: Request<u64, ()> = Request::new(kinds::OPEN_ORIGIN, Codec::NUMBER, Codec::EMPTY);

/// The body is whether it is a dry run.
pub(crate) const RESET_TIME: Request<bool, Result<TimeReset, MemberRequestError>> =
    Request::new(kinds::RESET_TIME, Codec::JSON, Codec::JSON);
