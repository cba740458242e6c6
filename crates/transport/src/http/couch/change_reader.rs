//! Reads the rows of `_changes` from a position, chunk by chunk. It holds no snapshot in between.

use banyan_api::problem::ProblemKind;
use banyan_core::position::MessagePosition;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::TopicName;
use banyan_couch::{FirstPass, Parts, Seq, Shown};
use serde_json::{Value, json};

use super::error::{CouchError, Result};
use super::filter::Filter;
use super::scope::ScopeSnapshot;
use crate::http::respond::problem::Failure;
use crate::http::respond::stream::{CHUNK_BYTES, CHUNK_ROWS};

/// A reader of the feed of a subtree.
pub(super) struct DocumentFeed {
    /// In descending order, the changes before its position are unread.
    pub(super) seq: Seq,
    pub(super) direction: Direction,
    /// Rows until the limit.
    pub(super) remaining: usize,
    pub(super) filter: Filter,
    /// `style=all_docs`.
    pub(super) shows_all_leaves: bool,
    /// `active_only`.
    pub(super) skips_old_deletions: bool,
    /// With `include_docs`.
    pub(super) shown: Option<Shown>,
}

/// Where a reader with the parameter `since` begins.
pub(super) fn start(snapshot: &ScopeSnapshot, since: Option<&str>, direction: Direction) -> Result<Seq> {
    let last = snapshot.last_seq();
    let from_beginning = |is_new_reader| Seq {
        position: MessagePosition::default(),
        first_pass: FirstPass {
            end: last.position,
            is_new_reader,
        },
        ..last
    };
    Ok(match since {
        _ if direction == Direction::Descending => Seq {
            position: last.position.next().unwrap_or(last.position),
            ..from_beginning(true)
        },
        None | Some("" | "0") => from_beginning(true),
        Some("now") => last,
        Some(text) => match Seq::parse(text) {
            Some(seq) if seq.feed == last.feed && seq.position <= last.position => seq,
            Some(_) => from_beginning(false),
            None => return Err(CouchError::bad_request("since: write 0, now, or a `seq` of this feed")),
        },
    })
}

impl DocumentFeed {
    /// Refuses a reader that has missed a deletion for good.
    pub(super) fn check_age(&self, snapshot: &ScopeSnapshot) -> Result<()> {
        let dropped = snapshot
            .state
            .subtree(&snapshot.database, &snapshot.root)?
            .dropped_through;
        if !self.seq.needs_deletions_through(dropped) {
            return Ok(());
        }
        let advice = "Deletions since this sequence number are no longer stored. Push your changes, then begin with a new local database.";
        Err(Failure::new(ProblemKind::SinceTooOld, advice).into())
    }

    /// The number of unread changes that the client may read, among the next `examined_max`.
    pub(super) fn pending(&self, snapshot: &ScopeSnapshot, examined_max: usize) -> Result<usize> {
        let mut unread = self.unread(snapshot).take(examined_max);
        unread.try_fold(0, |count, change| Ok(count + usize::from(snapshot.shows(&change?.1))))
    }

    /// The next rows, and whether more may follow in `snapshot`.
    pub(super) fn read(&mut self, snapshot: &ScopeSnapshot) -> Result<(Vec<(Seq, Parts)>, bool)> {
        self.check_age(snapshot)?;
        let (mut rows, mut bytes) = (Vec::new(), 0);
        // A selector can take long for each branch that it tests.
        let examined_max = match (&self.filter, self.shows_all_leaves) {
            (Filter::Selector(..), true) => 4,
            (Filter::Selector(..), false) => 16,
            _ => CHUNK_ROWS,
        };
        for (examined, change) in self.unread(snapshot).enumerate() {
            if self.remaining == 0 || examined == examined_max || bytes >= CHUNK_BYTES {
                return Ok((rows, true));
            }
            let (position, topic) = change?;
            self.seq.position = position;
            if let Some(row) = self.row(snapshot, topic)? {
                bytes += row.text_bytes();
                self.remaining -= 1;
                rows.push((self.seq, row));
            }
        }
        if self.direction == Direction::Ascending {
            self.seq.position = snapshot.database.last;
        }
        Ok((rows, false))
    }

    fn unread<'a>(
        &self,
        snapshot: &'a ScopeSnapshot,
    ) -> impl Iterator<Item = std::result::Result<(MessagePosition, TopicName), StoreError>> + use<'a> {
        let positions = match self.direction {
            Direction::Ascending => (self.seq.position, snapshot.database.last),
            Direction::Descending => (MessagePosition::default(), self.seq.position.previous()),
        };
        snapshot
            .state
            .document_changes(&snapshot.root, positions, self.direction)
    }

    fn row(&self, snapshot: &ScopeSnapshot, topic: TopicName) -> Result<Option<Parts>> {
        let is_wanted = snapshot.shows(&topic) && self.filter.admits(&topic);
        let found = if is_wanted { snapshot.find_topic(topic)? } else { None };
        let Some((found, winner)) = found.as_ref().and_then(|found| Some((found, found.tree.winner()?))) else {
            return Ok(None);
        };
        let Seq {
            position, first_pass, ..
        } = self.seq;
        let is_old_deletion = !winner.is_live && first_pass.is_new_reader && position <= first_pass.end;
        if self.skips_old_deletions && is_old_deletion {
            return Ok(None);
        }
        let leaves = found
            .tree
            .leaves()
            .filter(|leaf| self.shows_all_leaves || *leaf == winner);
        let leaves = self.filter.passing(snapshot, found, leaves.collect())?;
        if leaves.is_empty() {
            return Ok(None);
        }
        let changes: Value = leaves.iter().map(|leaf| json!({"rev": leaf.rev.to_string()})).collect();
        let mut row = Parts::default();
        row.text(format!(
            r#"{{"seq":"{}","id":{},"changes":{changes}"#,
            self.seq,
            json!(found.id)
        ));
        if !winner.is_live {
            row.text(r#","deleted":true"#);
        }
        if let Some(shown) = &self.shown {
            self.filter.render(snapshot, found, winner, shown, &mut row)?;
        }
        row.text("}");
        Ok(Some(row))
    }
}
