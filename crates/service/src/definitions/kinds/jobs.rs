//! The kinds of definitions that are [jobs](crate::jobs).

use banyan_core::command::{JobChange, Operation};
use banyan_core::state::StateSnapshot;

use super::{Description, Extent, Stage, WithTenant, about};
use crate::definitions::spelling;
use crate::jobs::JobKind;
use crate::jobs::alerts::{AlertKind, conflicts};
use crate::jobs::links::{LinkName, Links};
use crate::jobs::sinks::SinkKind;
use crate::jobs::sources::{SourceKind, written_filters};
use crate::jobs::sync_jobs::{self, SyncKind};

pub(super) const SINKS: Description = Description {
    deletion: deletion::<SinkKind>,
    misspellings: |state, name| {
        Some(spelling::of_sink(
            &SinkKind::definition(state.sinks().get(name)?).ok()?.settings,
        ))
    },
    warnings: |state, _, name| {
        SinkKind::definition(state.sinks().get(name)?).ok()?.settings.mqtt?;
        Some(about_link(state, &LinkName::Sink(name.to_owned())))
    },
    with_tenant: Some(WithTenant {
        stage: Stage::BeforeValues(1),
        label: |name| format!("sink {name}"),
        extent: |state, name| {
            let sink = SinkKind::definition(state.sinks().get(name)?).ok()?;
            Some(Extent::Filters(sink.settings.filters))
        },
        advice_if_shared: Some("Delete at its target what it has sent."),
    }),
};

pub(super) const SOURCES: Description = Description {
    deletion: deletion::<SourceKind>,
    misspellings: |state, name| {
        let row = state.definitions().sources.get(name)?;
        Some(spelling::of_source(&SourceKind::definition(row).ok()?.settings))
    },
    warnings: |state, _, name| Some(about_link(state, &LinkName::Source(name.to_owned()))),
    with_tenant: Some(WithTenant {
        stage: Stage::BeforeValues(2),
        label: |name| format!("source {name}"),
        extent: |state, name| {
            let source = SourceKind::definition(state.definitions().sources.get(name)?).ok()?;
            Some(Extent::Filters(written_filters(&source.settings)))
        },
        advice_if_shared: Some("Narrow its filters, or it may write the subtree again."),
    }),
};

pub(super) const SYNC_JOBS: Description = Description {
    deletion: deletion::<SyncKind>,
    misspellings: |state, name| {
        let job = sync_jobs::describe(name, state.jobs().get(name)?).settings;
        Some(spelling::of_selection(job.filter.as_deref()))
    },
    warnings: |_, _, _| None,
    with_tenant: Some(WithTenant {
        stage: Stage::BeforeValues(4),
        label: |name| format!("sync job {name}"),
        extent: |state, name| Some(Extent::Subtree(state.jobs().get(name)?.input.clone())),
        // Its database has the warning.
        advice_if_shared: None,
    }),
};

pub(super) const ALERTS: Description = Description {
    deletion: deletion::<AlertKind>,
    misspellings: |state, name| {
        let (_, row) = AlertKind::select(state.definitions(), Some(name)).next()?;
        Some(spelling::of_alert(&AlertKind::definition(row).ok()?))
    },
    warnings: |state, _, name| {
        let row = state.definitions().alerts.get(name)?;
        let alert = AlertKind::definition(row).ok()?;
        let disclosure = conflicts::disclosure(state.definitions(), &alert, &row.input.place);
        Some(about("select", disclosure))
    },
    with_tenant: Some(WithTenant {
        stage: Stage::BeforeValues(3),
        label: |name| format!("alert {name}"),
        extent: |state, name| {
            let roots = &state.definitions().alerts.get(name)?.input.place.roots;
            Some(Extent::Filters(vec![roots.to_string()]))
        },
        advice_if_shared: None,
    }),
};

fn deletion<K: JobKind>(state: &StateSnapshot, name: &str) -> Option<Operation> {
    let job = K::all(state.definitions()).get(name)?;
    Some(K::command(name, job, JobChange::Delete).into())
}

/// The warnings about the member `mqtt` of the sink or source `name`.
fn about_link(state: &StateSnapshot, name: &LinkName) -> Vec<String> {
    about("mqtt", Links::of(state.definitions()).warnings(name))
}
