//! The definitions of views, and which of them answers. Apply does no other work for views.

use std::sync::Arc;

use bytes::Bytes;

use super::rows::Rows;
use super::{OpenError, Outcome};
use crate::command::{ChangeView, ViewChange};
use crate::keyspace::catalog::{Catalog, DefinedView, StoredDefinition, catalog_key};
use crate::keyspace::{DefinitionKind, KeyKind};
use crate::limits::{FUNCTION_VIEWS_MAX, VIEWS_MAX};
use crate::store::{Direction, StoreSnapshot};

/// The definitions of views.
pub(super) struct Views {
    /// The definitions of views. Each change replaces the [`Arc`].
    catalog: Arc<Catalog>,
}

impl Views {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let (lower, upper) = KeyKind::Catalog.range();
        let mut catalog = Catalog::new();
        for row in store.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            catalog.extend([DefinedView::parse(&key, &value)?]);
        }
        let catalog = Arc::new(catalog);
        Ok(Self { catalog })
    }

    pub(super) const fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    pub(super) fn change_view(
        &mut self,
        rows: &mut Rows,
        ChangeView {
            name,
            condition,
            change,
        }: ChangeView,
    ) -> Outcome {
        let mut catalog = Catalog::clone(&self.catalog);
        let old = catalog.remove(&name);
        let current = old.as_ref().map(|view| view.latest().revision);
        if !condition.is_met(current) {
            return Outcome::ConditionFailed {
                current: current.unwrap_or(0),
            };
        }
        let revision = rows.revision() + 1;
        let new = changed(old.clone(), change, revision);
        if new == old {
            return current.map_or(Outcome::NotFound, |revision| Outcome::Unchanged { revision });
        }
        let key = catalog_key(&name);
        catalog.extend(new.clone().map(|view| (name, view)));
        let has_function = |view: &&DefinedView| view.definitions().any(|definition| definition.has_function);
        if catalog.len() > VIEWS_MAX || catalog.values().filter(has_function).count() > FUNCTION_VIEWS_MAX {
            return Outcome::TooMany(DefinitionKind::View);
        }
        self.catalog = Arc::new(catalog);
        rows.replace_row(
            key,
            old.as_ref().map(DefinedView::encode),
            new.as_ref().map(DefinedView::encode),
        );
        rows.next_revision();
        new.map_or(Outcome::Deleted { revision }, |view| Outcome::Applied {
            revision: view.latest().revision,
            created: old.is_none(),
        })
    }
}

/// The view after `change` at `revision`.
fn changed(view: Option<DefinedView>, change: ViewChange, revision: u64) -> Option<DefinedView> {
    let activate = |active| DefinedView {
        active,
        active_since: revision,
        replacement: None,
    };
    match change {
        ViewChange::Put { text, has_function } => {
            // A copy, which does not keep the log entry in memory.
            let text = Bytes::copy_from_slice(&text);
            let new = StoredDefinition {
                revision,
                has_function,
                has_failed: false,
                text,
            };
            let Some(mut view) = view.filter(|view| !view.active.has_failed) else {
                return Some(activate(new));
            };
            if view.active.text == new.text {
                view.replacement = None;
            } else if view.latest().text != new.text || view.latest().has_failed {
                view.replacement = Some(new);
            }
            Some(view)
        }
        ViewChange::Delete => None,
        ViewChange::Activate(definition) => {
            let mut view = view?;
            let next = view
                .replacement
                .take_if(|next| next.revision == definition && !next.has_failed);
            Some(next.map_or(view, activate))
        }
        ViewChange::Fail(definition) => {
            let mut view = view?;
            for stored in std::iter::once(&mut view.active).chain(&mut view.replacement) {
                stored.has_failed |= stored.revision == definition;
            }
            Some(view)
        }
    }
}
