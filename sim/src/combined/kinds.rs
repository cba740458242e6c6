//! Counts the kinds of operations and definitions that a run has applied. Both lists are those of the product.

use banyan_core::command::{Operation, OperationKind};
use banyan_core::state::Definitions;

use super::journal::Entry;
use super::world::World;
use crate::history::RunSettings;
use crate::reference::{Reference, is_passed_over};

/// The event of each kind of operation and definition.
#[must_use]
pub fn kind_events() -> Vec<String> {
    let empty = Reference::new(&RunSettings::default());
    let definitions = kinds_in_use(&empty.state().definitions()).map(|(name, _)| definition_event(name));
    let operations = OperationKind::ALL.iter().map(|kind| operation_event(*kind));
    operations.chain(definitions).collect()
}

/// Counts the operations of `entry`, and each kind of definition that the state has for the first time.
pub(super) fn count(world: &World, entry: &Entry) {
    let mut coverage = world.coverage.borrow_mut();
    let decided = entry.effects.commands.iter();
    for (command, _) in decided.filter(|(_, outcome)| !is_passed_over(outcome)) {
        coverage.add_named(operation_event(Operation::kind(&command.operation)), 1);
    }
    for (name, is_in_use) in kinds_in_use(&world.journal.borrow().state().definitions()) {
        let event = definition_event(name);
        if is_in_use && coverage.get(&event) == 0 {
            coverage.add_named(event, 1);
        }
    }
}

fn operation_event(kind: OperationKind) -> String {
    format!("operation: {}", kind.name())
}

fn definition_event(name: &str) -> String {
    format!("definition: {name}")
}

/// Each kind of definition, and whether there is one of that kind.
fn kinds_in_use(definitions: &Definitions) -> [(&'static str, bool); 13] {
    // The pattern has no `..`, so a new kind does not compile until it has a row here.
    let Definitions {
        members,
        directory,
        defaults,
        quotas,
        keeps,
        catalog,
        databases,
        jobs,
        sinks,
        sources,
        alerts,
        lapses: _,
        histories,
        presence,
    } = definitions;
    [
        ("members", members.tokens().next().is_some()),
        ("users", !directory.users().is_empty()),
        ("defaults", !defaults.is_empty()),
        ("quotas", !quotas.is_empty()),
        ("keep rules", !keeps.rules.0.is_empty()),
        ("views", !catalog.is_empty()),
        ("databases", databases.iter().next().is_some()),
        ("sync jobs", !jobs.is_empty()),
        ("sinks", !sinks.is_empty()),
        ("sources", !sources.is_empty()),
        ("alerts", !alerts.is_empty()),
        ("histories", histories.iter().next().is_some()),
        ("presence", presence.setting.is_some()),
    ]
}
