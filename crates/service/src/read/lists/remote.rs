//! Pages of snapshots on other nodes: a node that receives a cursor requests its pages from the node that holds the snapshot.
//!
//! ```text
//! request  version u8 | rows_max u32 | bytes_max u32 | filters in version 2 | position (see `cursor`)
//! filters  count u16 | (length u16 | filter)*        the topics that the client may read; version 1: all
//! answer   version=1 u8 | status u8: 0 page, 1 expired, 2 failed | more u8 | count u32 | row*
//! row      topic length u16 | topic | record length u32 | stored record
//! ```

use banyan_core::keyspace::TopicRecord;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_peer::{Codec, Request, kinds};
use banyan_security::Readable;
use bytes::Bytes;

use super::cursor::{CursorReader, ListPosition, put_text};
use super::page::{LocalPages, PAGE_BYTES_MAX, Page};
use super::{ListError, ListSnapshots, Lists};

pub(crate) const PAGE: Request<Bytes, Bytes> = Request::new(kinds::PAGE, Codec::RAW, Codec::RAW);

/// Largest number of rows in a page for another node.
const REMOTE_ROWS_MAX: usize = 10_000;

const VERSION: u8 = 1;
/// A request for a client that may not read everything.
const VERSION_NARROWED: u8 = 2;
const STATUS_PAGE: u8 = 0;
const STATUS_EXPIRED: u8 = 1;
const STATUS_FAILED: u8 = 2;

/// Requests the pages of a snapshot on another node.
pub(super) struct RemotePages {
    /// The node that holds the snapshot.
    pub(super) node_id: u64,
    /// The position to continue from.
    pub(super) position: ListPosition,
}

impl RemotePages {
    /// Requests a page of at most `rows_max` rows and about `bytes_max` bytes.
    pub(super) async fn next(
        &mut self,
        lists: &Lists,
        readable: &Readable,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Page, ListError> {
        let request = encode_request(rows_max, bytes_max, readable.among(), &self.position);
        let answer = match PAGE
            .send(&lists.peers, self.node_id, &request, lists.read_timeout)
            .await
        {
            Ok(answer) => answer,
            // For the client the snapshot is lost with its node.
            Err(error) => {
                tracing::debug!(node_id = self.node_id, %error, "list cursor expired: its node is unreachable");
                return Err(ListError::Expired);
            }
        };
        let page = decode_answer(&answer)?;
        if let Some((topic, _)) = page.rows.last() {
            self.position.after = topic.clone();
            self.position.branch_levels = 0;
        }
        Ok(page)
    }
}

impl Lists {
    /// Answers [`PAGE`]. The answer is at most about 5 MiB long. An invalid request is answered as an expired
    /// cursor.
    pub(crate) async fn answer_page(&self, request: Bytes) -> Bytes {
        answer(&self.leases, &request).await
    }
}

async fn answer(snapshots: &ListSnapshots, request: &Bytes) -> Bytes {
    let Some((rows_max, bytes_max, among, position)) = decode_request(request) else {
        return status(STATUS_EXPIRED);
    };
    let Some(snapshot) = snapshots.get(position.revision) else {
        return status(STATUS_EXPIRED);
    };
    let rows_max = rows_max.min(REMOTE_ROWS_MAX);
    let bytes_max = bytes_max.min(PAGE_BYTES_MAX);
    let scan = position.scan(&snapshot);
    let scan = match &among {
        Some(filters) => scan.among(filters),
        None => scan,
    };
    let mut pages = LocalPages::new(scan);
    loop {
        match pages.next(rows_max, bytes_max).await {
            Ok(page) if page.is_fruitless() => {}
            Ok(page) => return encode_page(&page),
            Err(error) => {
                tracing::error!(%error, "cannot read a page for another node");
                return status(STATUS_FAILED);
            }
        }
    }
}

fn encode_request(rows_max: usize, bytes_max: usize, among: Option<&[TopicFilter]>, position: &ListPosition) -> Bytes {
    let mut request = vec![if among.is_some() { VERSION_NARROWED } else { VERSION }];
    for bound in [rows_max, bytes_max] {
        request.extend_from_slice(&u32::try_from(bound).unwrap_or(u32::MAX).to_be_bytes());
    }
    if let Some(filters) = among {
        request.extend_from_slice(&u16::try_from(filters.len()).unwrap_or(0).to_be_bytes());
        for filter in filters {
            put_text(&mut request, filter.as_str());
        }
    }
    position.encode(&mut request);
    Bytes::from(request)
}

/// Numbers of rows and bytes, the filters of what may be read, and the position.
type PageRequest = (usize, usize, Option<Vec<TopicFilter>>, ListPosition);

fn decode_request(request: &Bytes) -> Option<PageRequest> {
    let mut reader = CursorReader(request);
    let is_narrowed = match reader.u8()? {
        VERSION => false,
        VERSION_NARROWED => true,
        _ => return None,
    };
    let rows_max = reader.u32()? as usize;
    let bytes_max = reader.u32()? as usize;
    let among = if is_narrowed {
        let count = reader.u16()?;
        let filters = (0..count).map(|_| TopicFilter::parse(reader.text()?).ok());
        Some(filters.collect::<Option<Vec<_>>>()?)
    } else {
        None
    };
    let position = ListPosition::decode(&mut reader)?;
    reader.0.is_empty().then_some((rows_max, bytes_max, among, position))
}

/// An answer without a page.
fn status(status: u8) -> Bytes {
    Bytes::copy_from_slice(&[VERSION, status, 0, 0, 0, 0, 0])
}

fn encode_page(page: &Page) -> Bytes {
    let mut out = vec![VERSION, STATUS_PAGE, u8::from(page.more)];
    out.extend_from_slice(&u32::try_from(page.rows.len()).unwrap_or(0).to_be_bytes());
    for (topic, record) in &page.rows {
        out.extend_from_slice(&u16::try_from(topic.len()).unwrap_or(0).to_be_bytes());
        out.extend_from_slice(topic.as_bytes());
        out.extend_from_slice(&u32::try_from(record.as_bytes().len()).unwrap_or(0).to_be_bytes());
        out.extend_from_slice(record.as_bytes());
    }
    Bytes::from(out)
}

fn decode_answer(answer: &Bytes) -> Result<Page, ListError> {
    let mut reader = CursorReader(answer);
    match (reader.u8(), reader.u8()) {
        (Some(VERSION), Some(STATUS_PAGE)) => decode_rows(&mut reader, answer).ok_or(ListError::InvalidAnswer),
        (Some(VERSION), Some(STATUS_EXPIRED)) => Err(ListError::Expired),
        (Some(VERSION), Some(STATUS_FAILED)) => Err(ListError::HolderFailed),
        _ => Err(ListError::InvalidAnswer),
    }
}

/// Decodes the rows. Their records share the memory of `answer`.
fn decode_rows(reader: &mut CursorReader<'_>, answer: &Bytes) -> Option<Page> {
    let more = reader.u8()? != 0;
    let count = reader.u32()?;
    let mut rows = Vec::new();
    for _ in 0..count {
        let topic = TopicName::parse(reader.text()?).ok()?;
        let length = reader.u32()? as usize;
        let record = TopicRecord::parse(answer.slice_ref(reader.bytes(length)?)).ok()?;
        rows.push((topic, record));
    }
    reader.0.is_empty().then_some(Page { rows, more })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use banyan_core::keyspace::Selection;
    use banyan_core::party::Party;
    use banyan_core::state::State;
    use banyan_core::store::{Direction, MemoryStore};

    use super::super::cursor::Listing;
    use super::super::node_topics::record;
    use super::*;

    fn position() -> ListPosition {
        ListPosition {
            revision: 42,
            listing: Listing {
                selection: Selection::Filter(TopicFilter::parse("a/+").unwrap()),
                direction: Direction::Descending,
                values: true,
            },
            after: TopicName::parse("a/b").unwrap(),
            branch_levels: 0,
        }
    }

    /// Nodes of different versions exchange these bytes.
    #[test]
    fn messages_have_a_fixed_format() {
        let request = encode_request(7, usize::MAX, None, &position());
        let expected = b"\x01\0\0\0\x07\xff\xff\xff\xff\0\0\0\0\0\0\0\x2a\x01\x01\0\x03a/+\0\x03a/b";
        assert_eq!(request[..], expected[..]);
        assert_eq!(decode_request(&request), Some((7, u32::MAX as usize, None, position())));
        let among = vec![TopicFilter::parse("a/b").unwrap()];
        let request = encode_request(7, 8, Some(&among), &position());
        assert_eq!(request[..16], *b"\x02\0\0\0\x07\0\0\0\x08\0\x01\0\x03a/b");
        assert_eq!(decode_request(&request), Some((7, 8, Some(among), position())));

        let record = record(1, &Bytes::from_static(b"on"));
        let page = Page {
            rows: vec![(TopicName::parse("a/b").unwrap(), record.clone())],
            more: true,
        };
        let answer = encode_page(&page);
        let mut expected = b"\x01\0\x01\0\0\0\x01\0\x03a/b\0\0\0".to_vec();
        expected.push(u8::try_from(record.as_bytes().len()).unwrap());
        expected.extend_from_slice(record.as_bytes());
        assert_eq!(answer[..], expected[..]);
        assert_eq!(decode_answer(&answer).unwrap(), page);
    }

    #[tokio::test]
    async fn requests_without_a_snapshot_are_answered_as_expired() {
        let snapshots = ListSnapshots::new(Duration::from_secs(3600), 1, |_| 0);
        let snapshot = State::open(std::sync::Arc::new(MemoryStore::new())).unwrap().snapshot();
        let mut kept = position();
        kept.revision = snapshot.revision;
        snapshots.keep(snapshot.revision, snapshot, Party::Administrator, 0);
        for (request, is_expired) in [
            (encode_request(1, 1, None, &kept), false),
            (encode_request(1, 1, None, &position()), true),
            (Bytes::from_static(b"\x02"), true),
            (Bytes::new(), true),
        ] {
            let answered = decode_answer(&answer(&snapshots, &request).await);
            assert_eq!(matches!(answered, Err(ListError::Expired)), is_expired, "{answered:?}");
        }
    }
}
