//! Notifies the members of groups of lost messages.
//!
//! Apply stores such a gap in the session of each member, and the member's next message takes it along. A group may have no further one.

use banyan_broker::Broker;
use banyan_core::state::StateSnapshot;

/// Adds the stored gaps of the members at the node `node_id` to their outboxes, which ignore those that they have had.
pub(super) fn notify(snapshot: &StateSnapshot, broker: &Broker, node_id: u64) {
    for group in snapshot.groups_after(None) {
        for session in group.client_ids().filter_map(|client_id| snapshot.session(client_id)) {
            if let Some((gap, connection)) = session.gap.zip(session.connection)
                && connection.node_id == node_id
                && let Some(outbox) = broker.connection(connection.fence)
            {
                outbox.push_gap(gap);
            }
        }
    }
}
