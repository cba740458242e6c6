//! Groups the rows of a list into objects. The topics of an object are adjacent there, so one object is held at a time.

use banyan_budget::Permit;
use banyan_core::topic::TopicName;
use banyan_document::Object;
use banyan_document::query::Evaluation;
use banyan_runtime::blocking;

use super::{Needs, ObjectRows, Objects, QueryError};
use crate::read::lists::{List, Page, branch};

/// Topics that are read at a time, and their approximate size in bytes.
const CHUNK_ROWS: usize = 2_048;
const CHUNK_BYTES: usize = 256 * 1024;

/// See the module.
pub(super) struct Folder {
    pub evaluation: Evaluation,
    needs: Needs,
    levels: u16,
    /// The object that may continue in the next chunk, and the length of its root.
    open: ObjectRows,
    root_bytes: usize,
    /// A topic of the last object, once a page is full before the end of the list.
    pub continues_after: Option<TopicName>,
}

impl Folder {
    /// Roots have so many `levels`.
    pub fn new(evaluation: Evaluation, levels: u16) -> Self {
        Self {
            needs: Needs::of(evaluation.query()),
            evaluation,
            levels,
            open: ObjectRows::default(),
            root_bytes: 0,
            continues_after: None,
        }
    }

    pub fn take(&mut self, chunk: Page) -> Result<(), QueryError> {
        assert!(self.continues_after.is_none(), "a full page takes no further chunk");
        for row in chunk.rows {
            if !self.is_of_open(&row.0) {
                self.close()?;
                if self.evaluation.is_full() {
                    self.continues_after = self.open.topic().cloned();
                    return Ok(());
                }
                self.open.clear();
                self.root_bytes = branch(&row.0, self.levels).len();
            }
            self.open.push(row, self.root_bytes, &self.needs);
        }
        if chunk.more { Ok(()) } else { self.close() }
    }

    fn is_of_open(&self, topic: &TopicName) -> bool {
        let root = (self.open.topic()).and_then(|first| first.as_bytes().get(..self.root_bytes));
        let rest = root.and_then(|root| topic.as_bytes().strip_prefix(root));
        rest.is_some_and(|rest| rest.starts_with(b"/"))
    }

    fn close(&mut self) -> Result<(), QueryError> {
        let root = (self.open.topic()).and_then(|topic| topic.as_str().get(..self.root_bytes));
        let add = |object: Option<Object<'_>>| object.map_or(Ok(()), |object| self.evaluation.add(object));
        Ok(self.open.with_object(root.unwrap_or_default(), add)?)
    }
}

impl Objects {
    /// Passes the rest of `list` to `folder`, until that is full. Each chunk takes a permit for pages.
    pub(super) async fn fold_rest(&self, list: &mut List, mut folder: Folder) -> Result<Folder, QueryError> {
        let mut next = Some(self.next_chunk(list, None).await?);
        while folder.continues_after.is_none()
            && let Some(chunk) = next
        {
            let permit = self.budgets.pages.take(list.access()).await;
            let has_more = chunk.more;
            let folding = blocking::run_in_background(move || {
                let _permit = permit;
                folder.take(chunk).map(|()| folder)
            });
            // Reading takes about as long as folding, so they overlap.
            let reading = async {
                if !has_more {
                    return Ok(None);
                }
                self.next_chunk(list, None).await.map(Some)
            };
            (folder, next) = tokio::try_join!(biased; folding, reading)?;
        }
        Ok(folder)
    }

    pub(super) async fn next_chunk(&self, list: &mut List, permit: Option<&mut Permit>) -> Result<Page, QueryError> {
        let chunk = list.next(CHUNK_ROWS, CHUNK_BYTES, permit).await?;
        self.counts.add_rows(chunk.rows.len() as u64);
        Ok(chunk)
    }
}
