//! The expected bytes are those of the released versions.

use std::collections::{BTreeMap, BTreeSet};

use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::raft::{
    AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse,
    VoteResponse,
};
use openraft::{BasicNode, EntryPayload};
use proptest::prelude::*;

use super::*;
use crate::types::{
    AppendEntriesRequest, Entry, EntryData, LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig, Vote,
};

fn log_id(index: u64) -> LogId {
    LogId::new(LeaderId { term: 3, node_id: 7 }, index)
}

fn vote() -> Vote {
    Vote::new_committed(4, 2)
}

fn membership() -> Membership {
    let nodes = BTreeMap::from([(1, BasicNode::new("a")), (2, BasicNode::new("b"))]);
    Membership::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], nodes).unwrap()
}

fn candidacy(is_transfer: bool) -> Candidacy {
    Candidacy {
        vote: vote(),
        last_log_id: Some(log_id(300)),
        is_transfer,
    }
}

fn request() -> AppendEntriesRequest {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(EntryData(Bytes::from_static(b"commands"))),
        EntryPayload::Membership(membership()),
        EntryPayload::Normal(EntryData(Bytes::new())),
        EntryPayload::Normal(EntryData(Bytes::from_static(b"more"))),
    ];
    AppendEntriesRequest {
        vote: Vote::new_committed(3, 7),
        prev_log_id: Some(log_id(9)),
        entries: (10..)
            .zip(payloads)
            .map(|(index, payload)| Entry::new(log_id(index), payload))
            .collect(),
        leader_commit: None,
    }
}

#[track_caller]
fn check<T: Format + PartialEq + std::fmt::Debug>(value: T, bytes: &[u8]) {
    assert_eq!(encode(&value), bytes);
    assert_eq!(decode(bytes), Ok(value));
    assert!(decode::<T>(&[bytes, &[0]].concat()).is_err());
}

#[test]
fn memberships_and_snapshots_keep_their_bytes() {
    let members: &[u8] = &[2, 1, 1, 2, 1, 2, 2, 1, 1, b'a', 2, 1, b'b'];
    check(membership(), members);
    let last_membership = StoredMembership::new(Some(log_id(5)), membership());
    check(last_membership.clone(), &[&[1, 3, 7, 5], members].concat());
    check(StoredMembership::default(), &[0, 0, 0]);
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(9)),
        last_membership,
    };
    check(
        (vote(), meta),
        &[&[4, 2, 1, 1, 3, 7, 9, 1, 3, 7, 5], members, &[0]].concat(),
    );
    check(SnapshotResponse::new(vote()), &[4, 2, 1]);
}

#[test]
fn elections_keep_their_bytes() {
    let last = Some(log_id(9));
    check(candidacy(true), &[4, 2, 1, 1, 3, 7, 251, 44, 1, 1]);
    check(VoteResponse::new(vote(), last, false), &[4, 2, 1, 0, 1, 3, 7, 9]);
    check(TransferLeaderRequest::new(vote(), 6, last), &[4, 2, 1, 6, 1, 3, 7, 9]);
    let check = check::<TransferLeaderResponse<TypeConfig>>;
    check(Ok(()), &[0]);
    let (expected, actual) = (vote(), Vote::new(5, 1));
    check(
        Err(TransferLeaderError::VoteChanged { expected, actual }),
        &[1, 0, 4, 2, 1, 5, 1, 0],
    );
    let (expected, actual) = (last, None);
    check(
        Err(TransferLeaderError::LogNotFlushed { expected, actual }),
        &[1, 1, 1, 3, 7, 9, 0],
    );
}

#[test]
fn transfer_ends_only_the_lease_of_an_earlier_term() {
    let (earlier, same) = (Vote::new_committed(3, 1), Vote::new_committed(4, 1));
    let ended = |is_transfer, own| candidacy(is_transfer).into_request(own).leadership_transfer_from;
    assert_eq!(ended(true, earlier), Some(earlier));
    assert_eq!((ended(true, same), ended(false, earlier)), (None, None));
}

#[test]
fn append_responses_keep_their_bytes() {
    let conflict = AppendError::Conflict {
        log_id: log_id(9),
        hint: None,
    };
    let cases: [(AppendResult<TypeConfig>, &[u8], &[u8]); 3] = [
        (Ok(Some(log_id(14))), &[0, 1, 3, 7, 14], &[0]),
        (Err(conflict), &[1, 0, 3, 7, 9], &[2]),
        (Err(AppendError::HigherVote(vote())), &[1, 1, 4, 2, 1], &[3, 4, 2, 1]),
    ];
    for (result, in_stream, of_heartbeat) in cases {
        check(result.clone(), in_stream);
        assert_eq!(wire::encode(&HeartbeatResponse::from(result.clone())), of_heartbeat);
        let response: HeartbeatResponse = wire::decode(of_heartbeat).unwrap();
        assert_eq!(response.into_result(&request()), Ok(result));
    }
}

#[test]
fn an_append_request_travels_and_its_commands_are_not_copied() {
    let request = request();
    let bytes = encode_append(&request);
    let decoded = decode_append(&bytes).unwrap();
    assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
    assert_eq!(decoded.entries, request.entries);
    let EntryPayload::Normal(data) = &decoded.entries[1].payload else {
        panic!("a normal entry")
    };
    assert!(bytes.as_ptr_range().contains(&data.0.as_ptr()));
}

#[test]
fn an_append_request_of_any_other_length_is_refused() {
    let bytes = encode_append(&request());
    for len in 0..bytes.len() {
        assert!(decode_append(&bytes.slice(..len)).is_err(), "{len}");
    }
    let mut longer = bytes.to_vec();
    longer.push(0);
    assert!(decode_append(&longer.into()).is_err());
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _ = decode::<StoredMembership>(&bytes);
        let _ = decode_append(&bytes.into());
    }

    #[test]
    fn damaged_requests_never_panic(at in 0_usize..100, byte: u8) {
        let mut bytes = encode_append(&request()).to_vec();
        let at = at % bytes.len();
        bytes[at] = byte;
        let _ = decode_append(&bytes.into());
    }
}
