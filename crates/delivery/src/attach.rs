//! Starts the delivery to a client that the replicated state has registered.

use std::sync::Arc;

use banyan_broker::Outbox;
use banyan_core::store::StoreError;
use banyan_mqtt::connection::effect::{Authenticated, Registered};
use banyan_mqtt::connection::packet_ids;
use banyan_security::Access;

use crate::session::{LOST, Registry};
use crate::{Context, DeliverySettings, Driver, Recording, resume};

/// Attaches the connection that the state has registered as `fence`. `None` if the client has connected again since.
/// `session_present`: whether the client had a session before.
///
/// # Errors
/// The state could not be read.
pub fn attach(
    context: &Arc<Context>,
    registry: &Registry,
    fence: u64,
    session_present: bool,
    client: &Authenticated,
    access: &Arc<Access>,
    settings: &DeliverySettings,
) -> Result<Option<(Driver, Registered)>, StoreError> {
    // A resumed session can have waiting messages even if it ends with this connection.
    let replicated = session_present || client.session_expiry_s > 0;
    let broker = &context.broker;
    let new_outbox = if replicated { Outbox::persistent } else { Outbox::new };
    let backlog = Arc::clone(broker.backlog());
    let rules = access.revision();
    let outbox = new_outbox(
        fence,
        client.client_id.clone(),
        access,
        settings.outbox_bytes_max,
        backlog,
    );
    outbox.count_in(&settings.queued);
    let snapshot = registry.register(&outbox, || context.state.snapshot());
    let session = snapshot.session(&client.client_id);
    let Some(session) = session.filter(|session| resume::is_of(session, fence)) else {
        registry.depart(fence, LOST);
        return Ok(None);
    };
    if let Some(gap) = session.gap {
        outbox.push_gap(gap);
    }
    if let Err(error) = resume::begin_assigned(&session, &outbox, &snapshot, Vec::new()) {
        registry.depart(fence, LOST);
        return Err(error);
    }
    broker.traffic().connected();
    let mut driver = if replicated {
        resume::resume(context, &session, &outbox, settings).resume_views(&session, snapshot.revision)
    } else {
        broker.attach(&outbox, [], []);
        Driver::new(context, outbox, Recording::SharedExactlyOnce, settings)
    }
    .authorized_by(rules, session.reads);
    if let Some(takeover) = registry.takeover_of(&client.client_id) {
        driver.await_report(takeover);
    }
    if replicated && let Err(error) = broker.catch_up(driver.outbox(), &snapshot) {
        registry.depart(fence, LOST);
        return Err(error);
    }
    let registered = Registered {
        fence,
        replicated,
        last_packet_id: packet_ids::before_first(fence),
        resumed: session_present.then(|| resume::resumed(&session)),
        ..Registered::default()
    };
    Ok(Some((driver, registered)))
}
