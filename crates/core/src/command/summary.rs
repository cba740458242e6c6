//! Describes an entry for the log of a node.

use std::collections::BTreeMap;

use super::{Batch, Entry, Item};

impl Entry {
    /// Its kinds of commands and housekeeping, with their numbers, such as `1 delete filter, 12 put`. Contains no text of users.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        for name in self.items().map_while(Result::ok).flat_map(names_of) {
            *counts.entry(name).or_default() += 1;
        }
        let parts: Vec<_> = counts.iter().map(|(name, count)| format!("{count} {name}")).collect();
        parts.join(", ")
    }
}

fn names_of(item: Item) -> Vec<&'static str> {
    vec![match item {
        Item::Batch(bytes) => {
            let batch = Batch::parse(bytes);
            let commands = batch.iter().flat_map(Batch::commands).flatten();
            return commands.map(|command| command.operation.kind().name()).collect();
        }
        Item::OpenOrigin { .. } => "start of a node",
        Item::Expire { .. } => "expiry",
        Item::Compact { .. } => "removal of tombstones",
        Item::EndDue { .. } => "end of sessions",
        Item::LoseNode { .. } => "loss of a node",
        Item::Trim { .. } => "trim of messages",
        Item::Assign { .. } => "assignment to groups",
        Item::TendDatabases => "housekeeping of databases",
        Item::TrimHistories => "trim of histories",
        Item::SweepPresence => "sweep of presence",
        Item::IndexNames => "indexing of names",
        Item::CountQuotas => "counting for quotas",
        Item::Resume { .. } => "end of an outage",
        Item::Refuse => "start of an outage",
        Item::Jump { .. } => "jump of the clock",
        Item::DropReceipts { .. } => "removal of receipts",
        Item::ResetTime | Item::RaiseLevel(_) | Item::MemberChange(_) => "change of the cluster",
    }]
}
