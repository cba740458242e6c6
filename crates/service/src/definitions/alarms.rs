//! The alarms about stored rules that do not apply. Nodes refuse to store such rules, so they come from an upgrade or a backup.
//!
//! The details contain no topics or filters, which their readers may have no right to see.

use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_api::definition::Kind;
use banyan_core::command::PolicyScope;
use banyan_core::security::Directory;
use banyan_core::security::warnings::of_rules;
use banyan_core::state::StateSnapshot;
use banyan_runtime::blocking;

use super::kinds;
use crate::counts::{quoted, summary};
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);

/// Something stored that has filters or topics.
enum Stored {
    Definition(Kind, String),
    Token(String),
}

/// All nodes find the same, so only the leader raises the alarms.
pub(crate) async fn keep_watching(Layers { replica, alarms, .. }: Layers) -> ! {
    let mut searched_at = None;
    let mut misspelled = Vec::new();
    loop {
        let level = replica.is_leader().then(|| replica.feature_level());
        let unenforced = level.and_then(|_| unenforced(&replica.directory()));
        alarms.set(AlarmKind::RulesUnenforced, replica.node_id(), unenforced);

        // Only a node of a lower level can store a further mistake. So one search at each level finds all of them.
        let is_searched = std::mem::replace(&mut searched_at, level) == level;
        if level.is_none() {
            misspelled.clear();
        } else if !is_searched || !misspelled.is_empty() {
            let state = replica.snapshot();
            misspelled = blocking::run(move || {
                let mut candidates = if is_searched { misspelled } else { Stored::all(&state) };
                candidates.retain(|stored| stored.is_misspelled(&state));
                candidates
            })
            .await;
        }
        let details = Vec::from_iter(misspelled.iter().map(Stored::detail));
        alarms.set(AlarmKind::Misspelled, replica.node_id(), summary(&details));
        tokio::time::sleep(INTERVAL).await;
    }
}

fn unenforced(directory: &Directory) -> Option<String> {
    if directory.has_rules() && directory.administrators().is_empty() {
        return Some("the cluster has users, roles or issuers, but no administrator".to_owned());
    }
    let detail = "the cluster has users, and no administrator has chosen its mode";
    directory.is_mode_provisional().then(|| detail.to_owned())
}

impl Stored {
    fn all(state: &StateSnapshot) -> Vec<Self> {
        // Users have no filters, and there may be a million of them.
        let kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::Users);
        let definitions = kinds.flat_map(|&kind| {
            let names = kinds::names(state, kind).into_iter();
            names.map(move |name| Self::Definition(kind, name))
        });
        let tokens = state.directory().tokens().keys();
        definitions
            .chain(tokens.map(|id| Self::Token(id.to_string())))
            .collect()
    }

    fn is_misspelled(&self, state: &StateSnapshot) -> bool {
        let directory = state.directory();
        let found = match self {
            Self::Definition(Kind::Roles, name) => directory.role(name).map(|role| of_rules(&role.rules)),
            Self::Definition(kind, name) => (kinds::of(*kind).misspellings)(state, name),
            Self::Token(id) => directory.token(id).map(|token| of_rules(&token.rules)),
        };
        found.into_iter().flatten().any(|found| found.is_certain)
    }

    fn detail(&self) -> String {
        let place = match self {
            Self::Token(id) => format!("the token {id}"),
            // Their names are topics.
            Self::Definition(kind @ (Kind::Defaults | Kind::Quotas | Kind::Databases), _) => {
                format!("one of the {}", kind.table())
            }
            Self::Definition(Kind::Policies, scope) => {
                format!("a policy of the group {}", quoted(PolicyScope::of(scope).name))
            }
            Self::Definition(kind, _) if kind.is_single() => kind.table().to_owned(),
            Self::Definition(kind, name) => format!("{}.{name}", kind.table()),
        };
        format!("{place} has a filter or topic that cannot work")
    }
}
