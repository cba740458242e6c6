//! The subtree that a client has opened as a database, and its rights there.

use std::time::Duration;

use banyan_core::command::{ChangeSync, SyncChange};
use banyan_core::keyspace::sync::{Database, Document};
use banyan_core::planted::{Bug, planted};
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal};
use banyan_core::sync::{Leaf, Rev, RevTree};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_couch::{FirstPass, Outgoing, Part, Parts, Seq, Shown, id};
use banyan_security::{Permissions, Readable};
use banyan_service::Consistency;
use banyan_service::read::documents::ReviseError;
use tokio::time::Instant;

use super::error::{CouchError, Result};
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;

/// Ids whose topics are held at a time. Each topic repeats the name of the subtree.
const REVISED_AT_ONCE: usize = 256;

/// A database or a subtree of one, for one request.
pub(super) struct Scope {
    pub(super) http: Caller,
    pub(super) root: TopicName,
    /// `root/#`.
    pub(super) filter: TopicFilter,
    /// The enclosing database when the request arrived.
    pub(super) database: Database,
}

/// A scope in one snapshot of the state, with rights that are at least as new.
pub(super) struct ScopeSnapshot {
    pub(super) state: StateSnapshot,
    pub(super) database: Database,
    pub(super) root: TopicName,
    readable: Readable,
    cluster_id: u64,
}

/// A document that the client may read.
pub(super) struct Found {
    pub(super) id: String,
    pub(super) topic: TopicName,
    pub(super) tree: RevTree,
}

/// The topic `name`, and the filter of its subtree.
pub(super) fn parse_name(name: &str) -> Result<(TopicName, TopicFilter)> {
    let illegal = |error: &dyn std::error::Error| CouchError::illegal_name(format!("the name is a topic, and {error}"));
    let root = TopicName::parse(name).map_err(|error| illegal(&error))?;
    let filter = TopicFilter::parse(&format!("{name}/#")).map_err(|error| illegal(&error))?;
    Ok((root, filter))
}

impl Scope {
    /// Waits until this node has all acknowledged writes. A client that may read nothing there does not learn whether `name` exists.
    pub(super) async fn open(http: Caller, name: &str) -> Result<Self> {
        let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
        Self::open_in(&snapshot, http, name)
    }

    pub(super) fn open_in(snapshot: &StateSnapshot, http: Caller, name: &str) -> Result<Self> {
        let (root, filter) = parse_name(name)?;
        let authorized = http.access.require_part_of(&filter);
        authorized.map_err(|refused| Failure::refused(&http.access, &refused))?;
        let database = snapshot
            .databases()
            .enclosing(&root)
            .ok_or(SyncRefusal::NoDatabase)?
            .clone();
        Ok(Self {
            http,
            root,
            filter,
            database,
        })
    }

    /// The state that this node has applied.
    pub(super) fn snapshot(&self) -> Result<ScopeSnapshot> {
        self.within(self.http.service.reader().local())
    }

    /// As [`snapshot`](Self::snapshot), after the documents with `ids` were revised.
    pub(super) async fn revised_snapshot(&self, ids: &[&str]) -> Result<ScopeSnapshot> {
        let mut snapshot = self.snapshot()?;
        for ids in ids.chunks(REVISED_AT_ONCE) {
            let topics: Vec<_> = ids.iter().filter_map(|id| snapshot.topic_of(id)).collect();
            snapshot = self.within(self.http.service.documents().revise(snapshot.state, &topics).await?)?;
            tokio::task::consume_budget().await;
        }
        Ok(snapshot)
    }

    /// As [`snapshot`](Self::snapshot), after all documents were revised, as far as the disks have room.
    pub(super) async fn complete_snapshot(&self) -> Result<ScopeSnapshot> {
        self.revise_all(Duration::MAX).await?;
        self.snapshot()
    }

    /// Revises documents until `patience` has passed or disks are low. Returns whether all are revised.
    pub(super) async fn revise_all(&self, patience: Duration) -> Result<bool> {
        let (service, begun) = (&self.http.service, Instant::now());
        let subtree = service.documents().open_subtree(&self.root, &self.filter);
        let revision = service.reader().local().revision;
        loop {
            match service.documents().revise_step(&subtree, revision).await {
                Ok(false) if begun.elapsed() < patience => {}
                Err(ReviseError::DisksLow) => return Ok(false),
                step => return Ok(step?),
            }
        }
    }

    fn within(&self, state: StateSnapshot) -> Result<ScopeSnapshot> {
        let access = &self.http.access;
        let readable = access.readable(Some(&self.filter));
        if let Permissions::Ended(ended) = access.permissions() {
            return Err(Failure::refused(access, &ended.into()).into());
        }
        let database = state.databases().get(&self.database.name);
        let database = database.filter(|database| database.instance == self.database.instance);
        Ok(ScopeSnapshot {
            database: database.ok_or(SyncRefusal::NoDatabase)?.clone(),
            state,
            root: self.root.clone(),
            readable,
            cluster_id: self.http.service.cluster_id(),
        })
    }

    pub(super) fn require_some_write(&self) -> std::result::Result<(), Failure> {
        let authorized = self.http.access.require_some_write(&self.root);
        authorized.map_err(|refused| Failure::refused(&self.http.access, &refused))
    }

    /// As [`require_some_write`](Self::require_some_write), but records no refusal.
    pub(super) fn may_only_read(&self) -> bool {
        match self.http.access.permissions() {
            Permissions::Limited(rights) => rights.authorize_some_write(&self.root).is_err(),
            Permissions::Unrestricted | Permissions::Ended(_) => false,
        }
    }

    /// 32 random hexadecimal digits.
    pub(super) fn random_id(&self) -> String {
        super::random_id(&self.http)
    }

    /// Commits `change` of `topic`.
    pub(super) async fn change(&self, topic: TopicName, change: SyncChange) -> Result<()> {
        match self.http.change_sync(ChangeSync { topic, change }).await? {
            Outcome::Done => Ok(()),
            other => Err(CouchError::of_outcome(&other)),
        }
    }
}

impl ScopeSnapshot {
    /// Whether `topic`, which lies in the scope, is a document that the client may read.
    pub(super) fn shows(&self, topic: &TopicName) -> bool {
        (self.shows_all() || self.readable.contains(topic) || planted(Bug::P49)) && self.database.holds(topic)
    }

    /// Whether the client may read all documents, and so their counts.
    pub(super) fn shows_all(&self) -> bool {
        self.readable.among().is_none()
    }

    /// The sequence number of a reader that has everything.
    pub(super) fn last_seq(&self) -> Seq {
        let (instance, rights) = (self.database.instance, self.readable.mark());
        let feed = format!("{} {instance} {rights} {}", self.cluster_id, self.root);
        Seq {
            position: self.database.last,
            feed: xxhash_rust::xxh3::xxh3_64(feed.as_bytes()) as u32,
            first_pass: FirstPass::default(),
        }
    }

    /// The document `id`. Invalid, unreadable and unknown ids are alike.
    pub(super) fn find(&self, id: &str) -> Result<Option<Found>> {
        self.topic_of(id).map_or(Ok(None), |topic| self.find_topic(topic))
    }

    pub(super) fn find_topic(&self, topic: TopicName) -> Result<Option<Found>> {
        Ok(self
            .state
            .document(&topic)?
            .and_then(|document| self.found(topic, document)))
    }

    pub(super) fn found(&self, topic: TopicName, Document { tree, .. }: Document) -> Option<Found> {
        let id = id::id_of(&self.root, &topic).filter(|_| self.shows(&topic))?;
        Some(Found { id, topic, tree })
    }

    fn topic_of(&self, id: &str) -> Option<TopicName> {
        id::topic_of(&self.root, id).ok().filter(|topic| self.shows(topic))
    }

    /// Appends a leaf of `found` as JSON, or as a MIME part with this `boundary` for its attachments.
    pub(super) fn render(
        &self,
        found: &Found,
        leaf: Leaf<'_>,
        shown: &Shown,
        boundary: Option<&str>,
        out: &mut Parts,
    ) -> Result<()> {
        let (id, tree, content) = (&found.id, &found.tree, &self.state.content(&found.topic, leaf.rev)?);
        let outgoing = Outgoing {
            id,
            tree,
            leaf,
            content,
            shown,
        };
        match boundary {
            Some(boundary) => outgoing.mime_part(boundary, out),
            None => outgoing.json(out),
        }
        Ok(())
    }

    /// A leaf of `found` as JSON, between two texts.
    pub(super) fn json(
        &self,
        found: &Found,
        leaf: Leaf<'_>,
        shown: &Shown,
        [before, after]: [&str; 2],
    ) -> Result<Parts> {
        let mut parts = Parts::default();
        parts.text(before);
        self.render(found, leaf, shown, None, &mut parts)?;
        parts.text(after);
        Ok(parts)
    }

    /// A leaf of `found` as JSON. `shown` must not include the data of attachments.
    pub(super) fn text(&self, found: &Found, leaf: Leaf<'_>, shown: &Shown) -> Result<String> {
        match self.json(found, leaf, shown, ["", ""])?.into_iter().next() {
            Some(Part::Text(document)) => Ok(document),
            _ => Err(CouchError::missing()),
        }
    }
}

impl Found {
    /// The leaves that a request for `rev` selects: all without one; with `latest` those that have replaced it.
    pub(super) fn leaves(&self, rev: Option<&Rev>, latest: bool) -> Vec<Leaf<'_>> {
        let is_alias = |stored: &&Rev| stored.couchdb_alias().as_ref() == rev;
        let rev = rev.map(|rev| match self.tree.contains(rev) {
            true => rev,
            false => self.tree.revs().find(is_alias).unwrap_or(rev),
        });
        match rev.map(|rev| (rev, self.tree.leaf(rev))) {
            None => self.tree.leaves().collect(),
            Some((rev, None)) if latest => self.tree.leaves_after(rev),
            Some((_, leaf)) => leaf.into_iter().collect(),
        }
    }
}
