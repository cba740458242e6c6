//! AppendEntries has its own layout around bincode's, so that commands are copied once when sent and not at all when
//! received: `length of the head u32 (big-endian), head, payloads of the entries one after the other`.

use banyan_peer::wire::{WireError, decode, encode};
use bytes::{BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use serde::{Deserialize, Serialize};

use super::{Fields, Format};
use crate::types::{AppendEntriesRequest, Entry, EntryData, LogId, Membership, Vote};

#[derive(Serialize, Deserialize)]
struct AppendHead {
    vote: Fields<Vote>,
    prev_log_id: Option<Fields<LogId>>,
    leader_commit: Option<Fields<LogId>>,
    entries: Vec<EntryHead>,
}

#[derive(Serialize, Deserialize)]
struct EntryHead {
    log_id: Fields<LogId>,
    payload: PayloadHead,
}

#[derive(Serialize, Deserialize)]
enum PayloadHead {
    Blank,
    Membership(Fields<Membership>),
    /// Number of payload bytes after the head.
    Normal(u32),
}

/// Encodes an AppendEntries request.
pub(crate) fn encode_append(request: &AppendEntriesRequest) -> Bytes {
    let mut payload_bytes = 0;
    let mut entries = Vec::with_capacity(request.entries.len());
    for entry in &request.entries {
        let payload = match &entry.payload {
            EntryPayload::Blank => PayloadHead::Blank,
            EntryPayload::Membership(membership) => PayloadHead::Membership(membership.fields()),
            EntryPayload::Normal(data) => {
                payload_bytes += data.0.len();
                PayloadHead::Normal(u32::try_from(data.0.len()).expect("entries are far below 4 GiB"))
            }
        };
        entries.push(EntryHead {
            log_id: entry.log_id.fields(),
            payload,
        });
    }
    let head = AppendHead {
        vote: request.vote.fields(),
        prev_log_id: request.prev_log_id.fields(),
        leader_commit: request.leader_commit.fields(),
        entries,
    };
    let head = encode(&head);
    let mut out = BytesMut::with_capacity(4 + head.len() + payload_bytes);
    out.put_u32(u32::try_from(head.len()).expect("entries are far below 4 GiB"));
    out.extend_from_slice(&head);
    for entry in &request.entries {
        if let EntryPayload::Normal(data) = &entry.payload {
            out.extend_from_slice(&data.0);
        }
    }
    out.freeze()
}

/// Decodes the output of [`encode_append`]. The commands are slices of `bytes`.
///
/// # Errors
/// The bytes are invalid.
pub(crate) fn decode_append(bytes: &Bytes) -> Result<AppendEntriesRequest, WireError> {
    let cut = || WireError::new("cut short");
    let (head_len, _) = bytes.split_first_chunk::<4>().ok_or_else(cut)?;
    let payloads_at = 4_usize.saturating_add(u32::from_be_bytes(*head_len) as usize);
    let head: AppendHead = decode(bytes.get(4..payloads_at).ok_or_else(cut)?)?;
    let mut payloads = bytes.slice(payloads_at..);
    let mut entries = Vec::with_capacity(head.entries.len());
    for entry in head.entries {
        let payload = match entry.payload {
            PayloadHead::Blank => EntryPayload::Blank,
            PayloadHead::Membership(membership) => EntryPayload::Membership(Format::from_fields(membership)?),
            PayloadHead::Normal(len) if len as usize <= payloads.len() => {
                EntryPayload::Normal(EntryData(payloads.split_to(len as usize)))
            }
            PayloadHead::Normal(_) => return Err(cut()),
        };
        entries.push(Entry::new(Format::from_fields(entry.log_id)?, payload));
    }
    if !payloads.is_empty() {
        return Err(WireError::new(format!("{} bytes too many", payloads.len())));
    }
    Ok(AppendEntriesRequest {
        vote: Format::from_fields(head.vote)?,
        prev_log_id: Format::from_fields(head.prev_log_id)?,
        entries,
        leader_commit: Format::from_fields(head.leader_commit)?,
    })
}
