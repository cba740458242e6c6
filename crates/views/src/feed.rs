//! Follows a view for one client, with its rights. Only this node's index is read.

use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{Permit, PoolPermit};
use banyan_core::security::is_covered;
use banyan_index::{FeedCursor, FeedItem, FollowError, Followed, Follower, IndexSnapshot};
use banyan_runtime::blocking;
use banyan_security::{Access, Permissions, Readable, Refused};
use tokio::sync::watch;

use crate::{ViewError, Views, opaque};

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The copy with which a client begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Since {
    /// None: it receives all rows first.
    Beginning,
    /// It wants only later changes.
    Now,
    /// It has this copy, made with the rights of this [`Readable::mark`] if that is known.
    Cursor(FeedCursor, Option<u32>),
    /// It must discard its copy: the feed fails with [`ViewError::TooOld`].
    Unknown,
}

impl Since {
    /// Parses `0`, `now`, a revision, or a cursor of the view `name`.
    #[must_use]
    pub fn parse(name: &str, text: &str) -> Option<Self> {
        match text.parse() {
            Ok(revision) => Some(Self::of_revision(revision)),
            Err(_) if text == "now" => Some(Self::Now),
            Err(_) => opaque::decode(name, text).map(|(cursor, rights)| Self::Cursor(cursor, Some(rights))),
        }
    }

    /// The client has every change up to `revision`.
    #[must_use]
    pub const fn of_revision(revision: u64) -> Self {
        match revision {
            0 => Self::Beginning,
            _ => Self::Cursor(FeedCursor::after(revision), None),
        }
    }

    /// The newest revision in the copy.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        match self {
            Self::Cursor(cursor, _) => cursor.revision,
            Self::Beginning | Self::Now | Self::Unknown => 0,
        }
    }
}

/// Consecutive changes of a client's copy.
#[derive(Debug)]
pub struct FeedBatch {
    /// Not empty if there are `more`.
    pub items: Vec<FeedItem>,
    /// The copy after them.
    pub cursor: FeedCursor,
    /// Whether more may follow at once; otherwise the copy is exact at the revision of the cursor.
    pub more: bool,
    /// The permit with which the items were read. It limits the batches that wait to be rendered: drop it before waiting for the client.
    pub permit: Option<Permit>,
    name: String,
    rights: u32,
}

impl FeedBatch {
    /// One of its cursors as text, for [`Since::parse`].
    #[must_use]
    pub fn text_of(&self, cursor: &FeedCursor) -> String {
        opaque::encode(&self.name, &(cursor, self.rights))
    }
}

/// A follower of a view.
pub struct ViewFeed {
    views: Arc<Views>,
    access: Arc<Access>,
    name: String,
    followed: Followed,
    /// Only the rows of these topics, and groups only of a view within them, even if the client's rights grow.
    pub topics: Option<Readable>,
    /// No batch is of an older revision.
    pub revision_min: u64,
    /// The copy after the last batch.
    since: Since,
    /// Continues at `since`. It is made again after a call that has failed or was cancelled.
    follower: Option<Follower>,
    /// Also shows the worker that its index is followed.
    snapshots: Option<watch::Receiver<Option<Arc<IndexSnapshot>>>>,
    _stream_permit: PoolPermit,
}

impl Views {
    /// Whether the node has room for another follower with `access`.
    #[must_use]
    pub fn accepts_follower(&self, access: &Access) -> bool {
        self.followers.has_room_for(access)
    }

    /// Checks that a client may read the groups of the view `name`, if it exists.
    ///
    /// # Errors
    /// It may not.
    pub fn require_groups(self: &Arc<Self>, access: &Access, name: &str) -> Result<(), Refused> {
        let Ok(active) = self.active(name) else { return Ok(()) };
        let definition = active.handle.definition.as_ref();
        definition.map_or(Ok(()), |definition| access.require_whole_view(&definition.filter))
    }

    /// Follows the view `name`, which need not exist yet. The first batch is of `revision_min` or later.
    ///
    /// # Errors
    /// [`ViewError::TooManyFollowers`].
    pub fn follow(
        self: &Arc<Self>,
        access: &Arc<Access>,
        name: String,
        revision_min: u64,
        followed: Followed,
        since: Since,
    ) -> Result<ViewFeed, ViewError> {
        Ok(ViewFeed {
            _stream_permit: self.followers.try_take(access).ok_or(ViewError::TooManyFollowers)?,
            views: Arc::clone(self),
            access: Arc::clone(access),
            name,
            followed,
            topics: None,
            revision_min,
            since,
            follower: None,
            snapshots: None,
        })
    }
}

impl ViewFeed {
    /// Begins again with all rows, for a client that has discarded its copy.
    pub fn restart(&mut self) {
        (self.since, self.follower) = (Since::Beginning, None);
    }

    /// The copy after the last batch.
    #[must_use]
    pub fn position(&self) -> Since {
        self.since.clone()
    }

    /// Continues at an earlier [`position`](Self::position), because the batches since then were discarded.
    pub fn return_to(&mut self, position: Since) {
        (self.since, self.follower) = (position, None);
    }

    /// Continues with all changes after `revision`, including those that it has returned already.
    pub fn rewind(&mut self, revision: u64) {
        self.revision_min = self.since.revision();
        (self.since, self.follower) = (
            Since::Cursor(FeedCursor::after(revision.min(self.revision_min)), None),
            None,
        );
    }

    /// The revision of this node's state, which the index follows.
    #[must_use]
    pub fn applied_revision(&self) -> u64 {
        self.views.parts.replica.follow_applied().borrow().revision
    }

    /// Waits until the view has a definition that became active after `revision`.
    pub async fn redefined_after(&self, revision: u64) {
        // The catalog may be ahead of the applied revision, and the caller must not spin meanwhile.
        tokio::time::sleep(RETRY_PAUSE).await;
        let mut catalog = self.views.parts.replica.follow_catalog();
        let _ = catalog
            .wait_for(|catalog| catalog.get(&self.name).is_some_and(|view| view.active_since > revision))
            .await;
    }

    /// Waits until [`next`](Self::next) may have another result than last time. Cancel safe.
    pub async fn changed(&mut self) {
        let Some(snapshots) = &mut self.snapshots else {
            // After an error, whose causes end in many ways.
            return tokio::time::sleep(RETRY_PAUSE).await;
        };
        let revision = self.since.revision();
        let _ = snapshots
            .wait_for(|latest| latest.as_ref().is_none_or(|latest| latest.revision() > revision))
            .await;
    }

    /// Returns the changes that the index has now: of at most `topics_max` topics, or of all groups. No change is lost if it fails or is
    /// cancelled.
    ///
    /// # Errors
    /// See [`ViewError`].
    pub async fn next(&mut self, topics_max: usize) -> Result<FeedBatch, ViewError> {
        let _still_following = self.snapshots.take();
        // The topics of an earlier tenant of the same name must not appear, not even as deletions.
        let removed_at = self.access.tenant_removed_at().unwrap_or(0);
        let revision_min = self.revision_min.max(self.since.revision()).max(removed_at);
        let (active, snapshot) = self
            .views
            .snapshot(&self.access, &self.name, revision_min)
            .await
            .map_err(|error| self.unless_replaced(error))?;
        let rights = self.readable(&snapshot)?.mark();
        let cursor = match &self.since {
            Since::Beginning => FeedCursor::default(),
            Since::Now => FeedCursor::at(&snapshot),
            Since::Cursor(cursor, former)
                if cursor.revision >= active.since
                    && !cursor.is_behind(removed_at)
                    && former.is_none_or(|former| former == rights) =>
            {
                cursor.clone()
            }
            Since::Cursor(..) | Since::Unknown => return Err(ViewError::TooOld),
        };
        let mut follower = self
            .follower
            .take()
            .unwrap_or_else(|| Follower::new(self.followed.clone(), cursor));
        let (mut items, mut more) = (Vec::new(), !follower.skip_to(&snapshot));
        let mut permit = None;
        while more && items.is_empty() {
            drop(permit);
            permit = Some(self.views.feed_permits.take(&self.access).await);
            let (readable, topics, read) = (self.readable(&snapshot)?, self.topics.clone(), Arc::clone(&snapshot));
            // The thread holds the permit, since it continues if the client disconnects.
            let reading = blocking::run_in_background(move || {
                let visible =
                    |topic: &_| readable.contains(topic) && topics.as_ref().is_none_or(|topics| topics.contains(topic));
                follower
                    .read(&read, &visible, topics_max, &mut items)
                    .map(|more| (follower, items, more, permit))
            });
            (follower, items, more, permit) = reading.await.map_err(|error| match error {
                FollowError::TooOld => ViewError::TooOld,
                FollowError::TooManyGroups => ViewError::TooManyGroups,
                FollowError::Store(error) => self.views.on_damage(active.handle.id, error),
            })?;
            if self.readable(&snapshot)?.mark() != rights {
                return Err(ViewError::TooOld);
            }
        }
        let cursor = follower.cursor().clone();
        (self.since, self.follower) = (Since::Cursor(cursor.clone(), Some(rights)), Some(follower));
        self.snapshots = Some(active.handle.snapshot.subscribe());
        Ok(FeedBatch {
            items,
            cursor,
            more,
            permit,
            name: self.name.clone(),
            rights,
        })
    }

    /// A node may lack the new index for long after a change-over. Its clients must not keep the former rows meanwhile.
    fn unless_replaced(&self, error: ViewError) -> ViewError {
        match (&self.since, self.views.active(&self.name)) {
            (Since::Cursor(cursor, _), Ok(active)) if error.is_temporary() && cursor.revision < active.since => {
                ViewError::TooOld
            }
            _ => error,
        }
    }

    /// The topics of the view that the client may read at present.
    fn readable(&self, snapshot: &IndexSnapshot) -> Result<Readable, ViewError> {
        if let Permissions::Ended(ended) = self.access.permissions() {
            return Err(ViewError::Refused(ended.into()));
        }
        if self.followed.group_level.is_some() {
            self.access.require_whole_view(&snapshot.filter)?;
            let among = self.topics.as_ref().and_then(Readable::among);
            if among.is_some_and(|among| !is_covered(&snapshot.filter, among)) {
                return Err(ViewError::Unavailable("the rights have changed; try again".to_owned()));
            }
        }
        Ok(self.access.readable(Some(&snapshot.filter)))
    }
}
