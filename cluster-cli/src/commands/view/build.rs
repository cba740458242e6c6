//! Waits until a definition answers queries.

use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Instant;

use banyan_api::view::{NodeIndex, ViewState, ViewStatus};

use super::View;
use super::status::state_text;
use crate::client::{Call, Client};
use crate::commands::waiting::Waiting;
use crate::error::CliError;
use crate::output::{Output, counted};

/// Waits for the definition of `revision`, and prints the result.
pub(super) fn wait(
    client: &Client,
    view: &View,
    revision: u64,
    waiting: &Waiting,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let (name, started) = (&view.name, Instant::now());
    let status = waiting.poll(&format!("view show {name}"), || {
        progress(client.fetch(&Call::get(&view.path("")))?, revision)
    })?;
    if output.is_json() {
        return output.json(&status);
    }
    let (index, nodes) = (&status.active.index, &status.active.nodes);
    let missing: Vec<_> = nodes
        .iter()
        .filter(|node| node.index.state != ViewState::Active)
        .collect();
    output.line(&format!(
        "{name}: {}, {}, built by {} of {} in {:.1} s",
        counted(index.rows, "row"),
        counted(index.errors, "error"),
        nodes.len() - missing.len(),
        counted(nodes.len() as u64, "node"),
        started.elapsed().as_secs_f64()
    ))?;
    if index.errors > 0 {
        output.line(&format!(
            "! records with errors have no rows: see `banyanctl view errors {name}`"
        ))?;
    }
    missing
        .into_iter()
        .try_for_each(|node| output.line(&format!("! {}", node_text(node))))
}

/// Continues only while a node builds or the change-over is due: the other states can last indefinitely.
fn progress(view: ViewStatus, revision: u64) -> Result<ControlFlow<ViewStatus, String>, CliError> {
    let name = &view.name;
    let mut definitions = view.replacement.iter().chain(Some(&view.active));
    let Some(definition) = definitions.find(|definition| definition.revision == revision) else {
        return Err(CliError::Failed(format!(
            "another client has replaced the definition of revision {revision}: see `banyanctl view show {name}`"
        )));
    };
    let in_state = |state| definition.nodes.iter().filter(move |node| node.index.state == state);
    let done = |node: &&NodeIndex| node.index.progress.map(|progress| progress.done);
    if let Some(slowest) = in_state(ViewState::Building).min_by_key(done) {
        return Ok(Continue(node_text(slowest)));
    }
    let is_replacement = view.active.revision != revision;
    if in_state(ViewState::Active).next().is_none() {
        let previous = if is_replacement {
            "; the previous definition stays in use"
        } else {
            ""
        };
        let nodes: Vec<_> = definition.nodes.iter().map(node_text).collect();
        return Err(CliError::Failed(format!(
            "{name} is defined, but no node can build it{previous}\n{}",
            nodes.join("\n")
        )));
    }
    Ok(if is_replacement {
        Continue("built; changing over".to_owned())
    } else {
        Break(view)
    })
}

fn node_text(node: &NodeIndex) -> String {
    match node.index.state {
        ViewState::Unknown => format!("node {} does not answer", node.node_id),
        _ => format!("node {}: {}", node.node_id, state_text(&node.index)),
    }
}

#[cfg(test)]
mod tests {
    use banyan_api::view::ViewState::{Active, Building, Failed, Paused, Unknown};
    use banyan_api::view::{DefinitionStatus, IndexStatus, ViewDefinition};

    use super::*;

    fn definition(revision: u64, states: &[ViewState]) -> DefinitionStatus {
        let node = |(node_id, &state)| NodeIndex {
            node_id,
            index: IndexStatus {
                state,
                ..IndexStatus::default()
            },
        };
        let nodes = (1..).zip(states).map(node).collect();
        DefinitionStatus {
            revision,
            definition: ViewDefinition::default(),
            index: IndexStatus::default(),
            nodes,
        }
    }

    /// Whether the wait for revision 7 is over; `None` if it has failed.
    fn is_done(active: DefinitionStatus, replacement: Option<DefinitionStatus>) -> Option<bool> {
        let view = ViewStatus {
            name: "v".into(),
            active_since: 1,
            active,
            replacement,
        };
        progress(view, 7).ok().map(|flow| flow.is_break())
    }

    #[test]
    fn only_builds_and_the_change_over_are_awaited() {
        assert_eq!(is_done(definition(7, &[Active, Building]), None), Some(false));
        assert_eq!(is_done(definition(7, &[Active, Paused, Unknown]), None), Some(true));
        assert_eq!(is_done(definition(7, &[Paused, Unknown]), None), None);
        let replacing = |revision, state| is_done(definition(1, &[Active]), Some(definition(revision, &[state])));
        assert_eq!(replacing(7, Active), Some(false));
        assert_eq!(replacing(7, Failed), None);
        assert_eq!(replacing(8, Building), None);
    }
}
