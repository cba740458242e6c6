//! The indexes of all members, and the change-over: the leader activates a replacement once the members have built it.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_api::view::{DefinitionStatus, IndexStatus, NodeIndex, ViewState, ViewStatus};
use banyan_core::command::ViewChange;
use banyan_core::keyspace::catalog::{Catalog, StoredDefinition};
use banyan_peer::{Codec, Request, Response, kinds};
use bytes::Bytes;
use futures_util::future::join_all;

use crate::{ViewError, Views};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval at which the leader checks the builds of replacements.
const CHANGE_OVER_INTERVAL: Duration = Duration::from_millis(200);

/// Largest lag at which a replacement becomes active, seconds. Queries wait until it has caught up.
const CHANGE_OVER_LAG_MAX_S: f64 = 5.0;

/// The indexes of one node, by the revision of their definition.
type Indexes = BTreeMap<u64, IndexStatus>;

const INDEXES: Request<(), Indexes> = Request::new(kinds::INDEXES, Codec::EMPTY, Codec::JSON);

/// By member; `None` if it does not answer.
type MemberIndexes = BTreeMap<u64, Option<Indexes>>;

impl Views {
    /// This node's index of the active definition of each view.
    pub fn own_indexes(&self) -> BTreeMap<String, IndexStatus> {
        let (catalog, indexes) = (self.parts.replica.catalog(), self.indexes());
        catalog
            .iter()
            .map(|(name, view)| (name.clone(), status_of(&view.active, Some(&indexes))))
            .collect()
    }

    /// The views of `catalog`, with the indexes of all members.
    pub async fn describe(&self, catalog: &Catalog) -> Vec<ViewStatus> {
        let members = self.member_indexes().await;
        let views = catalog.iter().map(|(name, view)| ViewStatus {
            name: name.clone(),
            active_since: view.active_since,
            active: describe(&view.active, &members),
            replacement: view.replacement.as_ref().map(|stored| describe(stored, &members)),
        });
        views.collect()
    }

    /// Answers [`kinds::INDEXES`].
    pub fn answer_indexes(&self, body: &Bytes) -> Response {
        INDEXES.answer(body, |()| std::future::ready(Ok(self.indexes())))
    }

    /// While this node leads, activates each replacement that is built.
    pub(crate) async fn change_over(&self) {
        let replica = &self.parts.replica;
        let mut catalog = replica.follow_catalog();
        while catalog
            .wait_for(|catalog| replacements(catalog).next().is_some())
            .await
            .is_ok()
        {
            tokio::time::sleep(CHANGE_OVER_INTERVAL).await;
            if !replica.is_leader() {
                continue;
            }
            let (members, catalog) = (self.member_indexes().await, replica.catalog());
            for (name, stored) in Vec::from_iter(replacements(&catalog)) {
                if self.is_built(&describe(stored, &members)) {
                    tracing::info!(
                        view = name,
                        definition = stored.revision,
                        "replacement built; changing over"
                    );
                    self.propose(name, ViewChange::Activate(stored.revision)).await;
                }
            }
        }
    }

    /// Members that are paused or out of touch are not waited for: they will forward their queries.
    fn is_built(&self, definition: &DefinitionStatus) -> bool {
        let is_awaited = |node: &NodeIndex| match node.index.state {
            ViewState::Building => true,
            ViewState::Unknown => self.parts.alarms.vitals_of(node.node_id).is_some(),
            ViewState::Active => node.index.lag_s > CHANGE_OVER_LAG_MAX_S,
            ViewState::Paused | ViewState::Failed => false,
        };
        definition.index.state == ViewState::Active && !definition.nodes.iter().any(is_awaited)
    }

    pub(crate) fn other_members(&self) -> Vec<u64> {
        let replica = &self.parts.replica;
        replica
            .members()
            .iter()
            .map(|member| member.node_id)
            .filter(|node_id| *node_id != replica.node_id())
            .collect()
    }

    fn indexes(&self) -> Indexes {
        self.handles
            .lock()
            .iter()
            .map(|(id, handle)| (*id, handle.status()))
            .collect()
    }

    async fn member_indexes(&self) -> MemberIndexes {
        let request = |node_id| async move {
            let indexes = INDEXES.send(&self.parts.peers, node_id, &(), REQUEST_TIMEOUT).await;
            (node_id, indexes.ok())
        };
        let others = join_all(self.other_members().into_iter().map(request)).await;
        others
            .into_iter()
            .chain([(self.parts.replica.node_id(), Some(self.indexes()))])
            .collect()
    }
}

fn replacements(catalog: &Catalog) -> impl Iterator<Item = (&String, &StoredDefinition)> {
    catalog
        .iter()
        .filter_map(|(name, view)| Some((name, view.replacement.as_ref().filter(|stored| !stored.has_failed)?)))
}

fn status_of(stored: &StoredDefinition, indexes: Option<&Indexes>) -> IndexStatus {
    let without_index = |state, reason| IndexStatus {
        state,
        reason,
        ..IndexStatus::default()
    };
    match indexes {
        _ if stored.has_failed => without_index(ViewState::Failed, Some(ViewError::Failed.to_string())),
        Some(indexes) => indexes.get(&stored.revision).cloned().unwrap_or_default(),
        None => without_index(ViewState::Unknown, None),
    }
}

fn describe(stored: &StoredDefinition, members: &MemberIndexes) -> DefinitionStatus {
    let nodes: Vec<_> = members
        .iter()
        .map(|(&node_id, indexes)| NodeIndex {
            node_id,
            index: status_of(stored, indexes.as_ref()),
        })
        .collect();
    let indexes = || {
        nodes
            .iter()
            .map(|node| &node.index)
            .filter(|index| index.state != ViewState::Unknown)
    };
    let advance = |index: &&IndexStatus| {
        (
            index.state == ViewState::Active,
            index.progress.map(|progress| progress.done),
            index.lag_s == 0.0,
        )
    };
    DefinitionStatus {
        revision: stored.revision,
        definition: serde_json::from_slice(&stored.text).unwrap_or_default(),
        index: IndexStatus {
            lag_s: indexes().map(|index| index.lag_s).fold(0.0, f64::max),
            ..indexes().max_by_key(advance).cloned().unwrap_or_default()
        },
        nodes,
    }
}
